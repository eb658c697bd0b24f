/** Programs that compiled against 0.3.0. The compiler runs these cases. */

import { it } from 'vitest';
import type { ChangesOptions, Database, Doc, Found, Query } from '../../src/sdk/client/client.ts';
import type { DatabaseOptions, Device, DeviceDatabase } from '../../src/sdk/device/device.ts';
import type * as hooks from '../../src/sdk/react/react.ts';

declare const useLive: typeof hooks.useLive;

interface Task {
  type: 'task';
  done: boolean;
  due?: string;
  tags: string[];
  owner: { name: string; age: number };
}
type Both = Task | { type: 'list'; title: string };

it('takes values of the type `unknown`', () =>
  function useUnknownValues(db: Database<Both>, notes: DeviceDatabase<Task>, device: Device, value: unknown) {
    const kept = { done: value };
    const query: Query<Task> = { selector: { done: value, 'owner.age': { $gt: value } } };
    const feed: ChangesOptions = { selector: { done: value } };
    const options: DatabaseOptions<Task> = { selector: { done: value } };
    const found: Found<Both> = db.find({ selector: { type: value } });
    return [
      found,
      query.selector?.done,
      db.find({ selector: { type: 'task', done: value }, sort: ['due'], limit: 1 }),
      db.find({ selector: { due: { $gt: value }, tags: { $in: [value] }, owner: { name: value } } }),
      db.find({ selector: { 'owner.name': value, _id: value, 'tags.0': value } }),
      db.find({ selector: { $or: [{ done: true }, { $and: [{ due: { $lt: value } }] }], $not: value } }),
      db.find({ selector: { tags: { $all: value as unknown[] } } }),
      db.find({ selector: kept }),
      db.live({ selector: { ...(value ? { due: value } : {}), done: false } }),
      db.find(value ? { selector: { done: value } } : {}),
      db.changes({ selector: { done: value }, live: true }),
      db.changes(feed),
      db.changes(),
      notes.find(query),
      notes.live({ ...query, selector: { ...query.selector, type: 'task' } }),
      notes.changes({ selector: { done: value } }),
      useLive(notes, { selector: { done: value } }),
      useLive(notes, query),
      device.database<Task>('a', { selector: { done: value, $or: [{ due: value }] } }),
      device.database<Task>('b', options),
    ];
  });

it('takes wide values, records and computed keys', () =>
  function useWideValues(db: Database<Task>, word: string | number | boolean, name: string, key: keyof Task) {
    const byName: Record<string, unknown> = {};
    const texts: Record<string, string> = {};
    const some: Partial<Task> = {};
    const conditions: Partial<Record<keyof Task, unknown>> = {};
    const argument: Parameters<typeof db.find>[0] = { selector: { done: name as unknown } };
    return [
      db.find({ selector: { due: word, 'owner.age': { $gt: word } } }),
      db.find({ selector: { due: new URL(name), owner: byName } }),
      db.find({ selector: { done: byName.done, due: JSON.parse(name) } }),
      db.find({ selector: { ...byName, done: true } }),
      db.find({ selector: { [name]: byName.value, done: true } }),
      db.find({ selector: { [key]: word } }),
      db.find({ selector: { [`owner.${name}`]: word, due: { [name]: word } } }),
      db.find({ selector: { $or: [name].map((each) => ({ [each]: byName[each] })) } }),
      db.find({ selector: Object.fromEntries([[name, word]]) }),
      db.find(argument),
      ...[byName, texts, some, conditions].map((selector) => db.find({ selector })),
      db.find({ selector: texts }),
      db.find({ selector: some }),
      db.find({ selector: conditions }),
    ];
  });

it('takes values and queries whose type is a parameter', () =>
  function useGenericValues<
    Value,
    Text extends string,
    Name extends keyof Task,
    Asked extends Query<Task>,
    Chosen extends NonNullable<Query<Task>['selector']>,
  >(db: Database<Task>, value: Value, text: Text, name: Name, of: Task[Name], asked: Asked, chosen: Chosen) {
    const found: Found<Task>[] = [
      db.find({ selector: { done: value } }),
      db.find({ selector: { due: { $gt: value }, $or: [{ done: value }] } }),
      db.find({ selector: { due: text } }),
      db.find({ selector: { [name]: of } }),
      db.find({ selector: chosen }),
      db.find(asked),
    ];
    return [found, db.changes({ selector: { done: value } }), useLive(db, { selector: { due: text } })];
  });

it('takes selectors for documents whose type is a parameter', () =>
  function useGenericDocuments<Body extends { owner: string }>(
    db: Database<Body>,
    device: Device,
    query: Query<Body>,
    name: keyof Body & string,
    value: unknown,
  ) {
    const found: AsyncIterable<Doc<Body>>[] = [
      db.find(query),
      db.find({ ...query, limit: 1 }),
      db.find({ selector: { _id: value } as NonNullable<Query<Body>['selector']> }),
    ];
    return [
      found,
      useLive(db, query).documents?.[0]?.owner,
      db.changes({ selector: { owner: value, [name]: value } }),
      device.database<Body>('a', { selector: { owner: value } }),
    ];
  });

it('takes mocks and wrappers of the calls', () =>
  function useStandIns<Body extends object>(db: Database<Body>, all: Found<Body>, both: Found<Both>) {
    const mock: Pick<Database<Both>, 'find'> = { find: (_: Query<Both>) => both };
    const wrapper: Pick<Database<Body>, 'changes' | 'find' | 'live'> = {
      find: (_: Query<Body>) => all,
      live: (query, call) => db.live(query, call),
      changes: (options?: ChangesOptions) => db.changes(options),
    };
    const plain: (query: Query<Body>) => Found<Body> = db.find;
    return [mock, wrapper, plain];
  });
