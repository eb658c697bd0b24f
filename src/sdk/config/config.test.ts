import { expect, expectTypeOf, it } from 'vitest';
import { type Definition, define, defineApp } from './config.ts';

type Item = {
  name: string;
  count: number;
  tags?: string[];
  poll: Record<string, number>;
  shop: { city: string; visits: number };
};

it('gives the app its version, and each definition under its name and type', () => {
  const list = define<Item>({ upgrade: (item) => ({ ...item, count: item.count ?? 0 }) });
  const app = defineApp({ name: 'shopping', templates: { list } });
  expect(app).toEqual({ name: 'shopping', version: 1, templates: { list }, databases: {} });
  expectTypeOf(app.templates.list).toExtend<Definition<Item>>();
});

it('compiles only the rules, paths and settings that fit', () => {
  const fitting = [
    define<Item>({ fields: { count: 'counter', tags: 'set', 'poll.*': 'counter', '*': 'latest', _deleted: 'latest' } }),
    define<Item>({ fields: { poll: 'counter', 'shop.visits': 'counter' }, indexes: [['shop.city', '_id']] }),
    define<Item | { title: string }>({ fields: { title: 'latest', count: 'counter' }, indexes: [['title']] }),
    define<Item>({ fields: { 'label.text -> name': 'conflict' } }),
    define({ fields: { 'any.path': 'counter' }, strategy: 'leaderless', w: 3 }),
    define<Item>({ validate: (item, old, user) => (item?.name !== old?.name && !user.name ? 'No.' : undefined) }),
    define<Item>({
      views: { sum: { map: (item, emit) => emit(item.name), reduce: (_, values: number[]) => Math.max(...values) } },
    }),
  ];
  // @ts-expect-error a misspelt field
  define<Item>({ fields: { cuont: 'counter' } });
  // @ts-expect-error a misspelt nested field
  define<Item>({ fields: { 'shop.cty': 'latest' } });
  // @ts-expect-error a move to a misspelt field
  define<Item>({ fields: { 'label -> nmae': 'conflict' } });
  // @ts-expect-error a counter on a string
  define<Item>({ fields: { name: 'counter' } });
  // @ts-expect-error a counter on a nested string
  define<Item>({ fields: { 'shop.city': 'counter' } });
  // @ts-expect-error a set on a number
  define<Item>({ fields: { count: 'set' } });
  // @ts-expect-error an index of a misspelt field
  define<Item>({ indexes: [['nmae']] });
  // @ts-expect-error a setting of another strategy
  define<Item>({ strategy: 'multi-leader', ack: 'sync' });
  // @ts-expect-error a deletion has no document
  define<Item>({ validate: (item) => (item.name ? undefined : 'No.') });
  // @ts-expect-error a misspelt setting of the app
  defineApp({ name: 'shopping', singUp: true });
  expectTypeOf(fitting).toBeArray();
});
