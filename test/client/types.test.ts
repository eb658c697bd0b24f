/** Types that catch mistakes. The compiler runs these cases: each `@ts-expect-error` fails when its mistake passes. */

import { afterAll, beforeAll, describe, expect, expectTypeOf, it, onTestFinished } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import {
  type ChangesOptions,
  connect,
  type Database,
  type Doc,
  type LiveResult,
  type Query,
  type Schema,
  SchemaError,
  type Selector,
} from '../../src/sdk/client/client.ts';
import { type DeviceDatabase, openDevice } from '../../src/sdk/device/device.ts';
import { collect } from './scene.ts';

interface Task {
  type: 'task';
  done: boolean;
  due?: string;
  tags: string[];
  owner: { name: string; age: number };
}
interface List {
  type: 'list';
  title: string;
  children: List[];
}

it('refuses selectors that no document can match', () =>
  (db: Database<Task | List>, device: DeviceDatabase<Task>, value: unknown) => {
    // @ts-expect-error a text for a boolean
    db.find({ selector: { done: 'yes' } });
    // @ts-expect-error no such operator
    db.find({ selector: { due: { $gt: 'a', $eqq: 'b' } } });
    // @ts-expect-error no such field
    db.find({ selector: { type: 'task', dnoe: true } });
    // @ts-expect-error no such kind
    db.find({ selector: { type: 'tsak' } });
    // @ts-expect-error a number for a text, within a combination
    db.live({ selector: { $or: [{ done: true }, { title: 1 }] } });
    // @ts-expect-error a text for a number, behind a path
    db.find({ selector: { 'owner.age': { $gt: 'old' } } });
    // @ts-expect-error no such nested field
    db.find({ selector: { owner: { nmae: 'anna' } } });
    // @ts-expect-error a number among texts
    db.find({ selector: { tags: { $elemMatch: { $eq: 1 } } } });
    // @ts-expect-error no such member of a query
    db.find({ selector: {}, limt: 1 });
    // @ts-expect-error a feed has the same selectors
    db.changes({ selector: { done: 'yes' } });
    // @ts-expect-error and so has a device
    device.live({ selector: { done: 'yes' } });
    // @ts-expect-error a wrong value beside one that the compiler cannot judge
    db.find({ selector: { due: value, done: 'yes' } });
    // @ts-expect-error no such field, whatever its value
    db.find({ selector: { dnoe: value } });
    // @ts-expect-error nor in a feed
    db.changes({ selector: { dnoe: value } });
    // @ts-expect-error nor among the documents that a device fetches
    openDevice('').database<Task>('tasks', { selector: { dnoe: true } });
    // @ts-expect-error nor in a query that is kept
    ({ selector: { dnoe: true } }) satisfies Query<Task>;
    // @ts-expect-error a wrong value in a selector that is kept
    ({ done: 'yes' }) satisfies Selector<Task>;
  });

it('narrows a union by the selector', () => async (db: Database<Task | List>, word: string) => {
  expectTypeOf(await collect(db.find({ selector: { type: 'task' } }))).toEqualTypeOf<Doc<Task>[]>();
  expectTypeOf(await collect(db.live({ selector: { type: { $in: ['list'] } } }))).toEqualTypeOf<LiveResult<List>[]>();
  for (const found of [
    db.find({}),
    db.find({ selector: { type: word } }),
    db.find({ selector: { type: { $ne: 'task' } } }),
  ])
    expectTypeOf(await collect(found)).toEqualTypeOf<Doc<Task | List>[]>();
});

it('takes the selectors that it cannot judge', () => {
  async function ofOwner<Body extends { owner: string }>(db: Database<Body>, query: Query<Body>, owner: string) {
    const found: Doc<Body>[] = await collect(db.find({ selector: { owner, _id: { $gt: 'a' } } }));
    return [found.map((each) => each.owner), db.live(query), db.changes({ selector: { owner } })];
  }
  return (
    db: Database<Task>,
    loose: Database<Record<string, unknown>>,
    built: Record<string, unknown>,
    some: object,
    name: string,
    options: ChangesOptions,
    kept: Selector<Task>,
  ) => [
    ofOwner,
    db.find({ selector: built }),
    db.find({ selector: kept }),
    { selector: kept } satisfies Query<Task>,
    openDevice('').database<Task>('tasks', { selector: kept }),
    db.find({ selector: { [name]: 1 } }),
    db.find({ selector: { $and: [some, built, { _deleted: { $exists: false } }] } }),
    db.find({ selector: { done: name ? true : undefined, due: { $gt: null, $lt: {}, $lte: new Date() } } }),
    db.find({
      selector: { tags: { $in: ['a'], $size: 1 }, 'tags.0': 'a', owner: { name: { $regex: '^a' } } },
    }),
    db.find({ selector: { type: { $in: [] }, tags: ['a'], _id: { $gt: name } }, sort: [{ due: 'desc' }] }),
    db.changes({ selector: some }),
    db.changes(options),
    loose.find({ selector: { any: { $gt: 1 }, 'a.b': 'c', $or: [{ x: 1 }] } }),
  ];
});

let node: TercetNode;
beforeAll(async () => {
  node = await openNode({ memory: true, listen: false, logLevel: 'error' });
});
afterAll(() => node.close());

/** It takes no other member than `n`, and its output has none at all. */
function counter(wait: <Result>(result: Result) => Result | Promise<Result>): Schema<{ n: number }> {
  const issues = [{ message: 'must be a number', path: [{ key: 'n' }] }];
  const isValid = ({ n, ...others }: { n?: unknown }) => typeof n === 'number' && Object.keys(others).length === 0;
  return {
    '~standard': { validate: (value) => wait(isValid(value as object) ? { value: {} } : { issues }) },
  };
}

describe.each([
  ['the client', 'at once', counter((result) => result)],
  ['the client', 'later', counter(async (result) => result)],
  ['a device', 'at once', counter((result) => result)],
  ['a device', 'later', counter(async (result) => result)],
] as const)('%s with a schema that answers %s', (kind, _, schema) => {
  const bad = { n: { toJSON: () => null } as never as number };
  async function open() {
    const name = `d${crypto.randomUUID()}`;
    await connect(node).createDatabase(name);
    const device = openDevice(node);
    onTestFinished(() => device.close());
    const db = kind === 'a device' ? device.database(name, { schema }) : connect(node).database(name, { schema });
    return { db, written: await db.put({ _id: 'a', n: 1 }) };
  }

  it('checks every write as it would be stored', async () => {
    const { db, written } = await open();
    const seen = (await db.get('a'))!;
    expectTypeOf(seen.n).toEqualTypeOf<number>();
    const conflict = {
      id: 'a',
      sides: [{ rev: written.rev, document: seen }],
      ancestor: undefined,
      differences: [],
    };
    const writes: (() => Promise<unknown>)[] = [
      () => db.put({ ...seen, ...bad }),
      () => db.add(bad),
      () => db.update('a', () => bad),
      () => db.settle(conflict, { merged: bad }),
      ...('save' in db ? [() => db.save(seen, bad)] : [() => db.transact((tx) => [tx.add({ n: 2 }), tx.add(bad)])]),
    ];
    for (const write of writes) {
      const error = await write().catch((failure) => failure);
      expect(error).toBeInstanceOf(SchemaError);
      expect(error).toMatchObject({ reason: 'n: must be a number', writeOutcome: 'did_not_happen' });
    }
    expect(await db.bulk([bad, { _id: 'b', n: 2 }])).toMatchObject([{ error: 'invalid_document' }, { id: 'b' }]);
    expect(await collect(db.all())).toMatchObject([seen, { n: 2 }]);
  });

  it('takes a document or the result of a write to name a revision', async () => {
    const { db, written } = await open();
    const file = new Blob(['x']);
    await db.attach(written, 'one', file);
    const seen = (await db.get('a'))!;
    const second = await db.attach({ ...seen, id: 'own', rev: 'own' }, 'two', file);
    await db.remove(await db.attach({ ...seen, ...second }, 'three', file));
    expect(await db.get('a')).toBeUndefined();
  });

  if (kind === 'a device')
    it('keeps a draft unsaved while it is invalid', async () => {
      const db = (await open()).db as DeviceDatabase<{ n: number }>;
      const draft = db.draft('a');
      await draft.ready;
      draft.change(bad);
      await expect(draft.flush()).rejects.toBeInstanceOf(SchemaError);
      expect([draft.isSaved, draft.error?.name, (await db.get('a'))?.n]).toEqual([false, 'RequestError', 1]);
      draft.change({ n: 2 });
      await draft.close();
      expect((await db.get('a'))?.n).toBe(2);
    });
});
