/** A node gives space back without a request: old bodies above its budget, and contents within two hours. */

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  collectBatches,
  documentEdit,
  openTestDatabases,
  readBodyValue,
  replicatedRevision,
  writeDocument,
  writtenRevisionOf,
} from '../../../../test/support/memory-database.ts';
import { TestClock } from '../../../../test/support/test-clock.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { databaseKeyKindOf, databaseKeyKinds, databaseNumberOfKey } from '../../store/keys.ts';
import { createMemoryStore } from '../../store/memory-store.ts';
import type { StoreKeyRange } from '../../store/store.ts';
import type { Database } from '../database.ts';
import type { Databases } from '../databases.ts';
import type { AttachmentEdit } from '../model.ts';

const minuteMs = 60_000;
const allKeys = { from: Uint8Array.of(0), to: Uint8Array.of(255) };

/** The databases of one node, whose disk counts the work. */
class Node {
  readonly clock = new TestClock();
  readonly work = { reads: 0, commits: 0, reclaimed: [] as StoreKeyRange[] };
  store = createMemoryStore();
  databases!: Databases;
  #oldRevisionsBytesMax = 0;

  static async start(oldRevisionsBytesMax = 1e9): Promise<Node> {
    const node = new Node();
    node.#oldRevisionsBytesMax = oldRevisionsBytesMax;
    await node.#open();
    return node;
  }

  async #open(): Promise<void> {
    const { store, work } = this;
    const [get, scan, commit] = [store.get.bind(store), store.scan.bind(store), store.commit.bind(store)];
    store.get = (key) => {
      work.reads += 1;
      return get(key);
    };
    store.scan = (range, options) => {
      const chunks = scan(range, options);
      return (async function* () {
        for await (const entries of chunks) {
          work.reads += entries.length;
          yield entries;
        }
      })();
    };
    store.commit = (operations) => {
      work.commits += 1;
      return commit(operations);
    };
    store.reclaim = async (range) => void work.reclaimed.push(range);
    this.databases = await openTestDatabases(store, this.clock);
    const rules = { oldRevisionsBytesMax: this.#oldRevisionsBytesMax, doAllLeadersLogContents: async () => true };
    this.databases.compactions.start(rules);
  }

  /** @param isOfEarlierRelease the disk has only the records that 0.4.0 knows */
  async restart(isOfEarlierRelease = false): Promise<void> {
    const records = await collectBatches(this.store.scan(allKeys));
    await this.databases.close();
    this.store = createMemoryStore();
    const kept = records.filter(({ key }) => !isOfEarlierRelease || !'QBV'.includes(String.fromCharCode(key[0]!)));
    await this.store.commit(kept.map((record) => ({ kind: 'put', ...record })));
    await this.#open();
  }

  /** The clock jumps, and the node then runs for a few seconds. */
  async pass(ms: number): Promise<void> {
    for (const step of [ms, 1_000, 1_000, 1_000]) {
      this.clock.jump(step);
      for (let [before, quietTicks] = [-1, 0]; quietTicks < 4;) {
        await new Promise((resolve) => setImmediate(resolve));
        const done = this.work.reads + this.work.commits;
        [before, quietTicks] = [done, done === before ? quietTicks + 1 : 0];
      }
    }
  }

  /** The first letters of the stored chunks. */
  async contents(): Promise<string> {
    const records = await collectBatches(this.store.scan(allKeys));
    const chunks = records.filter(
      ({ key }) => databaseNumberOfKey(key) !== undefined && databaseKeyKindOf(key) === databaseKeyKinds.chunk,
    );
    return String.fromCharCode(...chunks.map(({ value }) => value[0]!).sort());
  }
}

async function upload(database: Database, letter: string, length = 1_000): Promise<AttachmentEdit> {
  const content = async function* () {
    yield Buffer.alloc(length, letter);
  };
  return { kind: 'stored', name: letter, contentType: 'a/b', blob: await database.storeBlob(content(), length) };
}

async function attach(database: Database, id: string, letters: string, base?: string): Promise<RevisionId> {
  const attachments = await Promise.all([...letters].map((letter) => upload(database, letter)));
  return writtenRevisionOf((await database.edit([{ ...documentEdit(id, { letters }, base), attachments }]))[0]);
}

function leavesOf(database: Database, id: string) {
  return database.readOpenRevisions(id, 'all').flatMap((leaf) => (leaf.kind === 'found' ? leaf.document : []));
}

describe('the content of an attachment', () => {
  const [id, letters] = [fc.constantFrom('a', 'b', 'c'), fc.subarray([...'vwxyz'], { maxLength: 2 })];
  const step = fc.oneof(
    {
      weight: 5,
      arbitrary: fc.record({ kind: fc.constantFrom('edit', 'branch', 'purge'), id, letters, leaf: fc.nat() }),
    },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant('abandon'), letters }) },
    { weight: 3, arbitrary: fc.record({ kind: fc.constant('pass'), minutes: fc.constantFrom(9, 30, 59, 121, 5_000) }) },
    { weight: 2, arbitrary: fc.record({ kind: fc.constantFrom('restart', 'compact') }) },
  );

  it('stays while a leaf names it, and is gone two hours after that, whatever restarts come between', async () => {
    const law = fc.property(fc.array(step, { minLength: 10, maxLength: 30 }), async (steps) => {
      const node = await Node.start();
      await node.databases.create('photos');
      const neededAtMs = new Map<string, number>();
      for (const [at, each] of [...steps, { kind: 'pass', minutes: 120 } as const].entries()) {
        const database = node.databases.get('photos');
        const named = () =>
          ['a', 'b', 'c'].flatMap((one) => leavesOf(database, one)).flatMap(({ attachments }) => attachments);
        const needed = [...named().map(({ name }) => name), ...('letters' in each ? each.letters : [])];
        for (const letter of needed) neededAtMs.set(letter, node.clock.now());
        if (each.kind === 'pass') await node.pass(each.minutes * minuteMs);
        else if (each.kind === 'abandon') for (const letter of each.letters) await upload(database, letter);
        else if ('id' in each) {
          const leaves = leavesOf(database, each.id);
          const base = leaves[each.leaf % leaves.length]?.revision;
          if (each.kind === 'edit') await attach(database, each.id, each.letters.join(''), base);
          else if (each.kind === 'purge') await database.purge(new Map([[each.id, base ? [base] : []]]));
          else {
            const attachments = await Promise.all(each.letters.map((letter) => upload(database, letter)));
            await database.insert([{ ...replicatedRevision(each.id, 1, [`${at}`.padStart(32, '0')]), attachments }]);
          }
        } else if (each.kind === 'compact') await database.compactor.request();
        const kept = named().map(({ name }) => name);
        if (each.kind === 'restart') await node.restart();
        const stored = await node.contents();
        for (const letter of kept) expect(stored).toContain(letter);
        for (const letter of stored)
          if (!kept.includes(letter)) expect(node.clock.now() - neededAtMs.get(letter)!).toBeLessThan(120 * minuteMs);
      }
      expect(node.databases.compactions.unnamed.bytes).toBe(0);
      await node.databases.close();
    });
    await fc.assert(law, { numRuns: 60 });
  });

  it('goes without the body of its revision, which a merge may need', async () => {
    const node = await Node.start();
    const database = await node.databases.create('photos');
    const first = await attach(database, 'a', 'x');
    await attach(database, 'a', 'y', first);
    expect(node.databases.compactions.reclaimableBytes).toBeGreaterThan(1_000);
    await node.pass(59 * minuteMs);
    expect(await node.contents()).toBe('xy');
    await node.pass(minuteMs);
    expect(await node.contents()).toBe('y');
    expect(node.databases.compactions.reclaimableBytes).toBeLessThan(1_000);
    expect(readBodyValue(database, 'a', first)).toEqual({ letters: 'x' });
    expect(database.readOpenRevisions('a', [first])).toMatchObject([{ kind: 'missing' }]);
  });

  it('goes after a crash in the middle of its upload, and stays while a slow upload goes on', async () => {
    const node = await Node.start();
    const arriving = (await node.databases.create('photos')).blobs.arriving(1e6);
    await arriving.write(Buffer.alloc(300_000, 'x'));
    await node.pass(120 * minuteMs);
    expect(await node.contents()).toBe('x');
    const restarted = node.restart();
    await node.pass(0);
    await arriving.close();
    await restarted;
    expect(await node.contents()).toBe('x');
    await node.pass(0);
    expect(await node.contents()).toBe('');
  });

  it('goes when an earlier release has left it, on a node that restarts every half hour', async () => {
    const node = await Node.start();
    const database = await node.databases.create('photos');
    await attach(database, 'a', 'y', await attach(database, 'a', 'x'));
    await upload(database, 'z');
    await node.restart(true);
    for (let halfHours = 0; halfHours < 4; halfHours += 1) {
      await node.pass(30 * minuteMs);
      await node.restart();
    }
    expect(await node.contents()).toBe('y');
  });

  it('waits for a backup', async () => {
    const node = await Node.start();
    const database = await node.databases.create('photos');
    const first = await attach(database, 'a', 'x');
    const release = await database.holdCompaction();
    await attach(database, 'a', 'y', first);
    await node.pass(120 * minuteMs);
    expect(await node.contents()).toBe('xy');
    release();
    await node.pass(10 * minuteMs);
    expect(await node.contents()).toBe('y');
  });

  it('leaves no note behind when its database is deleted', async () => {
    const node = await Node.start();
    const database = await node.databases.create('photos');
    const second = await attach(database, 'a', 'y', await attach(database, 'a', 'x'));
    await node.pass(60 * minuteMs);
    await attach(database, 'a', 'yz', second);
    await upload(database, 'w');
    await node.databases.delete('photos');
    await node.pass(0);
    const left = (await collectBatches(node.store.scan(allKeys))).map(({ key }) => Buffer.from(key).toString());
    // The erasure task takes the last note, when it has rewritten the files.
    expect([left.map((key) => key[0]), node.databases.compactions.reclaimableBytes]).toEqual([['N', 'Q', 'Z'], 0]);
  });
});

describe('old bodies', () => {
  const text = 'x'.repeat(1_000);
  async function edit(database: Database, times: number, value: object = { text }): Promise<RevisionId> {
    const first = await writeDocument(database, 'a', value, leavesOf(database, 'a')[0]?.revision);
    for (let [left, last] = [times, first]; left > 0; left -= 1) last = await writeDocument(database, 'a', value, last);
    return first;
  }

  it('stay within the budget of the node, and the databases with the most lose theirs first', async () => {
    const node = await Node.start(100_000);
    const firsts: RevisionId[] = [];
    for (let at = 0; at < 30; at += 1)
      firsts.push(await edit(await node.databases.create(`d${at}`), at % 3 === 0 ? 6 : 1));
    const kept = () => firsts.map((first, at) => readBodyValue(node.databases.get(`d${at}`), 'a', first) !== undefined);
    await node.restart();
    await node.pass(5_000 * minuteMs);
    expect(kept()).not.toContain(false);
    for (let at = 30; at < 40; at += 1) await edit(await node.databases.create(`d${at}`), 4);
    await node.pass(0);
    expect(node.databases.compactions.reclaimableBytes).toBeLessThan(100_000);
    expect(kept().filter((_, at) => at % 3 > 0)).not.toContain(false);
    expect(kept().filter((isKept) => !isKept).length).toBeGreaterThan(3);
    // The ranges of all these databases lie close together.
    expect(node.work.reclaimed).toHaveLength(1);
  });

  it('of one busy database do not cost the others theirs, however tiny they are', async () => {
    const node = await Node.start(10_000);
    const [quiet, busy] = [await node.databases.create('quiet'), await node.databases.create('busy')];
    const [kept, gone] = [await edit(quiet, 1, {}), await edit(busy, 200, {})];
    await node.pass(0);
    expect([readBodyValue(quiet, 'a', kept), readBodyValue(busy, 'a', gone)]).toEqual([{}, undefined]);
    expect(busy.counters.supersededBytes).toBeLessThan(1_250);
  });

  it('count when they stop being leaves, or arrive as ancestors', async () => {
    const database = await (await Node.start()).databases.create('notes');
    const [a, b, c] = ['a', 'b', 'c'].map((letter) => letter.repeat(32)) as [string, string, string];
    await database.insert([replicatedRevision('x', 1, [a], { text }), replicatedRevision('x', 1, [b], { text })]);
    expect(database.counters.supersededBytes).toBe(0);
    await database.insert([replicatedRevision('x', 2, [c, a], { text }), replicatedRevision('x', 3, [b, c, a])]);
    expect(Math.floor(database.counters.supersededBytes / 1_000)).toBe(2);
  });
});

it('the work follows the garbage and not the database, and an idle node does none', async () => {
  const node = await Node.start(10_000);
  const database = await node.databases.create('photos');
  await database.edit(Array.from({ length: 2_000 }, (_, at) => documentEdit(`${at}`, { at })));
  let last = await attach(database, 'a', 'a');
  const readsOfRound = async (letter: string) => {
    const before = node.work.reads;
    last = await attach(database, 'a', letter, last);
    last = await writeDocument(database, 'a', { text: 'x'.repeat(11_000) }, last);
    await node.pass(120 * minuteMs);
    return node.work.reads - before;
  };
  expect(await readsOfRound('b')).toBeGreaterThan(2_000);
  for (const letter of 'cde') expect(await readsOfRound(letter)).toBeLessThan(100);
  expect(await node.contents()).toBe('');
  expect(database.counters.supersededBytes).toBeLessThan(1_000);
  const before = { ...node.work };
  await node.pass(5_000 * minuteMs);
  expect([node.work.reads, node.work.commits]).toEqual([before.reads, before.commits]);
});
