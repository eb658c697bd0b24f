import { setImmediate as nextTick } from 'node:timers/promises';
import * as fc from 'fast-check';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  collectChanges,
  documentEdit,
  readBodyValue,
  replicatedRevision,
  writeDocument,
  writtenRevisionOf,
} from '../../../../test/support/memory-database.ts';
import {
  applyEntriesInBatches,
  openScriptedFollower,
  type ScriptedLogReplica,
  ScriptedRaftLog,
} from '../../../../test/support/scripted-log.ts';
import { dumpDatabaseRecords, transferSnapshot } from '../../../../test/support/state-transfer.ts';
import { failure } from '../../../core/errors/errors.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { AckSettings } from '../../../storage/database/model.ts';
import { purgeRetentionMs } from '../../../storage/database/storage/purge-records.ts';
import { databaseKeyKindOf, databaseKeyKinds, databaseKeyRange } from '../../../storage/store/keys.ts';
import type { MemoryStore } from '../../../storage/store/memory-store.ts';

const ack: AckSettings = { policy: 'semi-sync', followers: 'majority', onTimeout: 'block', timeoutMs: 1_000 };

async function opened(...names: readonly string[]) {
  const log = new ScriptedRaftLog();
  const leader = await log.openLeader();
  for (const name of names) await leader.cluster.createDatabase(name, { strategy: 'single-leader', ack });
  return { log, leader, ledger: leader.databases.get(names[0]!) };
}

type Leader = Awaited<ReturnType<typeof opened>>['leader'];

/** A follower that has applied the present log. */
async function followerOf(log: ScriptedRaftLog): Promise<ScriptedLogReplica> {
  await log.whenApplied();
  const follower = await openScriptedFollower();
  await applyEntriesInBatches(follower, log.entries, [3]);
  return follower;
}

/** Writes some of everything that a database can have. */
async function fill(database: Database, tag: string): Promise<void> {
  for (let n = 0; n < 30; n += 1) await writeDocument(database, `${tag}-${n}`, { n, text: 'x'.repeat(200) });
  const base = await writeDocument(database, `${tag}-gone`, { n: 1 });
  await database.edit([documentEdit(`${tag}-gone`, {}, base, true)]);
  const digests = ['a', 'b', 'c'].map((letter) => letter.repeat(32));
  await database.insert([
    replicatedRevision(`${tag}-both`, 1, [digests[0]!], { by: 1 }),
    replicatedRevision(`${tag}-both`, 2, [digests[1]!, digests[0]!], { by: 2 }),
    replicatedRevision(`${tag}-both`, 2, [digests[2]!, digests[0]!], { by: 3 }),
  ]);
  await database.writeLocal(`${tag}-checkpoint`, undefined, Buffer.from('{"at":1}'));
  await attach(database, `${tag}-file`, Buffer.alloc(600_000, tag));
}

async function* streamOf(content: Buffer) {
  yield content;
}

async function attach(database: Database, id: string, content: Buffer): Promise<void> {
  const blob = await database.storeBlob(streamOf(content), 1e9);
  const attachments = [{ kind: 'stored', name: 'file', contentType: 'text/plain', blob }] as const;
  writtenRevisionOf((await database.edit([{ ...documentEdit(id, {}), attachments }]))[0]);
}

async function purge(database: Database, id: string): Promise<void> {
  const leaves = database.readOpenRevisions(id, 'all');
  const revisions = leaves.map((leaf) => (leaf.kind === 'found' ? leaf.document.revision : leaf.revision));
  await database.purge(new Map([[id, revisions]]));
}

async function expectEqual(follower: ScriptedLogReplica, leader: ScriptedLogReplica): Promise<void> {
  expect([...follower.catalog.names()].sort()).toEqual([...leader.catalog.names()].sort());
  expect(follower.catalog.appliedIndex()).toBe(leader.catalog.appliedIndex());
  for (const name of leader.catalog.names().values()) {
    expect(await dumpDatabaseRecords(follower, name)).toEqual(await dumpDatabaseRecords(leader, name));
    expect(await feedOf(follower, name)).toEqual(await feedOf(leader, name));
    expect(follower.databases.replication(name)).toEqual(leader.databases.replication(name));
    expect(await countsOf(follower, name)).toEqual(await countsOf(leader, name));
  }
}

async function feedOf({ databases }: ScriptedLogReplica, name: string) {
  const query = { since: '0', style: 'all_docs', includeDocuments: true } as const;
  const { rows, lastSequence, pending } = await collectChanges(databases.get(name).changes(query));
  return { rows, lastSequence, pending };
}

async function countsOf({ databases }: ScriptedLogReplica, name: string) {
  const { documentCount, deletedDocumentCount, incarnation } = await databases.get(name).info();
  return { documentCount, deletedDocumentCount, incarnation };
}

/** Counts records that belong to no database. */
async function strayRecords({ databases, store }: ScriptedLogReplica): Promise<number> {
  const numbers = new Set(databases.names().map((name) => databases.numberOf(name)));
  let count = 0;
  for (let number = 1; number < 20; number += 1) {
    if (numbers.has(number)) continue;
    for await (const entries of store.scan(databaseKeyRange(number))) count += entries.length;
  }
  return count;
}

describe('A replica that the log no longer reaches', () => {
  it('gets everything when it is empty, in pieces, and goes on with the log', async () => {
    const { log, leader, ledger } = await opened('ledger', 'orders');
    await fill(ledger, 'a');
    await fill(leader.databases.get('orders'), 'b');
    await purge(ledger, 'a-3');
    await leader.cluster.setReplication('orders', { strategy: 'single-leader', ack: { ...ack, policy: 'async' } });
    await ledger.setRevisionsLimit(9);
    await log.whenApplied();
    const follower = await openScriptedFollower();
    const { answerBytes, opened: states } = await transferSnapshot({ from: leader, to: follower });
    expect(states[0]?.databases.map(({ scope }) => scope)).toEqual(['whole', 'whole']);
    expect(Math.max(...answerBytes)).toBeLessThan(1_000_000);
    expect(answerBytes.length).toBeGreaterThan(5);
    await expectEqual(follower, leader);
    expect(follower.databases.get('ledger').revisionsLimit()).toBe(9);
    await fill(ledger, 'later');
    await log.whenApplied();
    await applyEntriesInBatches(follower, log.entries.slice(follower.catalog.appliedIndex()), [4]);
    await expectEqual(follower, leader);
  });

  it('gets what changed since its sequence, and only that', async () => {
    const { log, leader, ledger } = await opened('ledger', 'orders', 'dropped');
    await fill(ledger, 'a');
    await ledger.writeLocal('goes', undefined, Buffer.from('{}'));
    const follower = await followerOf(log);
    await change(ledger);
    await leader.cluster.deleteDatabase('dropped');
    await leader.cluster.createDatabase('new', { strategy: 'single-leader', ack });
    await fill(leader.databases.get('new'), 'n');
    await log.whenApplied();
    const { opened: states, answerBytes, requests } = await transferSnapshot({ from: leader, to: follower });
    expect(Object.fromEntries(states[0]!.databases.map(({ name, scope }) => [name, scope]))).toEqual({
      ledger: 'changes',
      new: 'whole',
    });
    expect(requests.filter(({ op }) => op === 'contents')).toHaveLength(1);
    expect(Math.max(...answerBytes)).toBeLessThan(1_000_000);
    await expectEqual(follower, leader);
    expect(follower.databases.has('dropped')).toBe(false);
  });

  it('gets every database that an entry has changed, and keeps the others open', async () => {
    const changes: Record<string, (database: Database, leader: Leader) => Promise<unknown>> = {
      document: (database) => writeDocument(database, 'b', {}),
      local: (database) => database.writeLocal('b', undefined, Buffer.from('{}')),
      'local-gone': (database) => database.deleteLocal('a', '0-1'),
      settings: (database) => database.setRevisionsLimit(7),
      purge: (database) => purge(database, 'a'),
      upload: (database) => database.storeBlob(streamOf(Buffer.from('not named yet')), 1e9),
      policy: ({ name }, { cluster }) =>
        cluster.setReplication(name, { strategy: 'single-leader', ack: { ...ack, policy: 'sync' } }),
      dropped: ({ name }, { cluster }) => cluster.deleteDatabase(name),
    };
    const names = Object.keys(changes);
    await fc.assert(
      fc.property(fc.subarray(names), fc.boolean(), async (changed, isSourceOld) => {
        const { log, leader } = await opened(...names, 'idle');
        for (const name of names) {
          await writeDocument(leader.databases.get(name), 'a', {});
          await leader.databases.get(name).writeLocal('a', undefined, Buffer.from('{}'));
        }
        const follower = await followerOf(log);
        const before = new Map(names.map((name) => [name, follower.databases.get(name)]));
        for (const name of changed) await changes[name]!(leader.databases.get(name), leader);
        await writeDocument(leader.databases.get('idle'), 'so that there is an entry', {});
        await log.whenApplied();
        await transferSnapshot({ from: leader, to: follower, isSourceOld });
        await expectEqual(follower, leader);
        expect(names.filter((name) => before.get(name)!.isRetired)).toEqual(isSourceOld ? names : changed);
      }),
      { numRuns: 12, examples: [[names, false]] },
    );
  });

  it('reads as much behind 1,200 unchanged databases as behind one, but for their settings', async () => {
    const cost = async (count: number) => {
      const { log, leader, ledger } = await opened('ledger', ...Array.from({ length: count }, (_, at) => `idle-${at}`));
      const follower = await followerOf(log);
      await writeDocument(ledger, 'a', {});
      await log.whenApplied();
      const snapshot = leader.store.snapshot();
      vi.spyOn(leader.store, 'snapshot').mockReturnValue(snapshot);
      const scans = [snapshot, leader.store, follower.store].map((reader) => vi.spyOn(reader, 'scan'));
      const reads = [snapshot, leader.store, follower.store].map((reader) => vi.spyOn(reader, 'get'));
      const loads = vi.spyOn(follower.databases, 'load');
      const { requests } = await transferSnapshot({ from: leader, to: follower });
      expect(follower.databases.count).toBe(count + 1);
      expect(requests.filter(({ op }) => op === 'compare')).toHaveLength(Math.ceil(count / 1_000));
      const callsOf = (spies: typeof scans | typeof reads) =>
        spies.flatMap(({ mock }) => mock.calls.map(() => 1)).length;
      return { scans: callsOf(scans), reads: callsOf(reads) - 2 * count, loads: loads.mock.calls.length };
    };
    expect(await cost(1_200)).toEqual({ ...(await cost(1)), loads: 1 });
  });

  it('gets the list of databases in pages when it is empty, and their records by one scan', async () => {
    const { log, leader } = await opened(...Array.from({ length: 1_001 }, (_, at) => `person-${at}`));
    for (const name of ['person-0', 'person-1000']) await writeDocument(leader.databases.get(name), name, {});
    await log.whenApplied();
    const snapshot = leader.store.snapshot();
    vi.spyOn(leader.store, 'snapshot').mockReturnValue(snapshot);
    const scan = vi.spyOn(snapshot, 'scan');
    const follower = await openScriptedFollower();
    const { requests } = await transferSnapshot({ from: leader, to: follower });
    expect(requests.filter(({ op }) => op === 'list')).toHaveLength(2);
    expect(scan).toHaveBeenCalledTimes(1);
    expect(follower.databases.names()).toEqual(leader.databases.names());
    expect(readBodyValue(follower.databases.get('person-1000'), 'person-1000')).toEqual({});
  });

  it('gets nothing but positions when nothing changed', async () => {
    const { log, leader, ledger } = await opened('ledger');
    await fill(ledger, 'a');
    const follower = await followerOf(log);
    await leader.cluster.setReplication('ledger', { strategy: 'single-leader', ack: { ...ack, policy: 'sync' } });
    await log.whenApplied();
    const { answerBytes } = await transferSnapshot({ from: leader, to: follower });
    expect(answerBytes.reduce((sum, bytes) => sum + bytes, 0)).toBeLessThan(3_000);
    await expectEqual(follower, leader);
  });

  it('gets a database in full where documents were purged, or more changed than memory should hold', async () => {
    const { log, leader, ledger } = await opened('ledger', 'orders');
    await fill(ledger, 'a');
    const follower = await followerOf(log);
    await purge(ledger, 'a-5');
    await fill(leader.databases.get('orders'), 'b');
    await log.whenApplied();
    const settings = { changesBytesMax: 5_000 };
    const { opened: states } = await transferSnapshot({ from: leader, to: follower, settings });
    expect(states[0]?.databases.map(({ scope }) => scope)).toEqual(['whole', 'whole']);
    await expectEqual(follower, leader);
    expect(follower.databases.get('ledger').read('a-5')).toEqual({ kind: 'missing' });
  });

  it('has counted a purged document that came in the same batch', async () => {
    const { log, leader, ledger } = await opened('ledger');
    await writeDocument(ledger, 'a', {});
    await log.whenApplied();
    await purge(ledger, 'a');
    await log.whenApplied();
    const follower = await openScriptedFollower();
    await applyEntriesInBatches(follower, log.entries, [log.entries.length]);
    for (const { databases } of [leader, follower]) expect(databases.get('ledger').feed.indexedNow().purged).toBe(1);
  });

  it('forgets the purges that the leader has forgotten, although it gets only changes', async () => {
    const { log, leader, ledger } = await opened('ledger');
    for (const id of ['a', 'b']) {
      await writeDocument(ledger, id, {});
      await log.whenApplied();
      await purge(ledger, id);
    }
    const follower = await followerOf(log);
    const later = vi.spyOn(systemClock, 'now').mockReturnValue(Date.now() + 2 * purgeRetentionMs);
    onTestFinished(() => later.mockRestore());
    await ledger.setPurgedInfosLimit(1);
    await log.whenApplied();
    const { opened: states } = await transferSnapshot({ from: leader, to: follower });
    expect(states[0]?.databases.map(({ scope }) => scope)).toEqual(['changes']);
    expect(['a', 'b'].map((id) => follower.databases.get('ledger').purgeFencesOf(id).length)).toEqual([0, 1]);
    await expectEqual(follower, leader);
  });

  it('gets a full snapshot in place of a state that was never the group’s', async () => {
    const { log, leader, ledger } = await opened('ledger');
    await writeDocument(ledger, 'x', { of: 'the group' });
    await log.whenApplied();
    const other = await opened('ledger', 'elsewhere');
    await writeDocument(other.ledger, 'x', { of: 'nobody' });
    await writeDocument(other.ledger, 'y', {});
    await other.log.whenApplied();
    await transferSnapshot({ from: leader, to: other.leader, scope: 'whole' });
    await expectEqual(other.leader, leader);
    const nodeLocal = other.leader.databases.names().filter((name) => name.includes('-local-'));
    expect(nodeLocal).toEqual([expect.stringMatching(/^elsewhere-/), expect.stringMatching(/^ledger-/)]);
    expect(readBodyValue(other.leader.databases.get(nodeLocal[1]!), 'y')).toEqual({});
  });

  it('takes a name from a database of its own, whose data stays under another', async () => {
    const { log, leader, ledger } = await opened('ledger');
    await writeDocument(ledger, 'x', { of: 'the group' });
    await log.whenApplied();
    const follower = await openScriptedFollower();
    await writeDocument(await follower.databases.create('ledger'), 'x', { of: 'this node' });
    await transferSnapshot({ from: leader, to: follower });
    await expectEqual(follower, leader);
    const moved = follower.databases.names().find((name) => name.startsWith('ledger-local-'));
    expect(readBodyValue(follower.databases.get(moved!), 'x')).toEqual({ of: 'this node' });
  });
});

describe('A snapshot on its way', () => {
  it('is of one log index, however much is written meanwhile', async () => {
    const { log, leader, ledger } = await opened('ledger', 'orders');
    await fill(ledger, 'a');
    const follower = await followerOf(log);
    await change(ledger);
    await fill(leader.databases.get('orders'), 'b');
    await log.whenApplied();
    let n = 0;
    const others: Promise<unknown>[] = [];
    const before = async () => {
      n += 1;
      // Some of these writes are on their way while the request is answered.
      for (let more = 0; more < 20; more += 1) others.push(writeDocument(ledger, `more-${n}-${more}`, { n }));
      const racing = ['a-1', `b-${n}`].map((id) => documentEdit(id, { n }, winnerOf(ledger, id)));
      await Promise.all([ledger.edit(racing), writeDocument(leader.databases.get('orders'), `now-${n}`, { n })]);
    };
    const { opened: states } = await transferSnapshot({ from: leader, to: follower, before });
    await Promise.all(others);
    await log.whenApplied();
    const { index } = states.at(-1)!.point;
    expect(follower.catalog.appliedIndex()).toBe(index);
    expect(index).toBeLessThan(log.entries.length);
    const reference = await openScriptedFollower();
    await applyEntriesInBatches(reference, log.entries.slice(0, index), [5]);
    await expectEqual(follower, reference);
    await applyEntriesInBatches(follower, log.entries.slice(index), [3]);
    await expectEqual(follower, leader);
  });

  it('is not taken in the middle of what is being applied', async () => {
    const { log, leader, ledger } = await opened('ledger');
    await fill(ledger, 'a');
    await log.whenApplied();
    let isApplying = true;
    const applying = leader.catalog.log.runExclusive(async () => {
      for (let tick = 0; tick < 300; tick += 1) await nextTick();
      isApplying = false;
    });
    const seen: boolean[] = [];
    const before = async ({ op }: { readonly op: string }) => {
      if (op === 'next') seen.push(isApplying);
    };
    await transferSnapshot({ from: leader, to: await openScriptedFollower(), before });
    await applying;
    expect(new Set(seen)).toEqual(new Set([false]));
  });

  it('leaves no trace when the node stops at any point, and arrives the next time', async () => {
    const { log, leader, ledger } = await opened('ledger', 'orders');
    await fill(ledger, 'a');
    const follower = await followerOf(log);
    await change(ledger);
    await purge(leader.databases.get('orders'), 'none');
    await leader.cluster.createDatabase('new', { strategy: 'single-leader', ack });
    await fill(leader.databases.get('new'), 'n');
    await log.whenApplied();
    const { requests } = await transferSnapshot({ from: leader, to: await copyOf(follower) });
    const old = await dumpDatabaseRecords(follower, 'ledger');
    for (let at = 1; at <= requests.length; at += 3) {
      const doomed = await copyOf(follower);
      const crashed = await crashAt(at, { from: leader, to: doomed });
      const back = await openScriptedFollower(crashed);
      expect(back.catalog.appliedIndex()).toBe(follower.catalog.appliedIndex());
      expect(withoutChunks(await dumpDatabaseRecords(back, 'ledger'))).toEqual(withoutChunks(old));
      expect(back.databases.has('new')).toBe(false);
      await transferSnapshot({ from: leader, to: back });
      await expectEqual(back, leader);
      await back.databases.close();
      expect(await strayRecords(back)).toBe(0);
      await expectEqual(await openScriptedFollower(back.store.crash()), leader);
    }
  });

  it.each(['head', 'sequence'] as const)(
    'is fetched again when the disk refuses a piece with a %s while others are stored',
    async (kind) => {
      const { log, leader, ledger } = await opened('ledger');
      await fill(ledger, 'a');
      await log.whenApplied();
      const follower = await openScriptedFollower();
      const commit = follower.store.commit.bind(follower.store);
      let hasRefused = false;
      follower.store.commit = async (operations, options) => {
        if (hasRefused || !operations.some(({ key }) => databaseKeyKindOf(key) === databaseKeyKinds[kind]))
          return commit(operations, options);
        hasRefused = true;
        throw failure('insufficient_storage');
      };
      const { opened: states } = await transferSnapshot({ from: leader, to: follower });
      expect(states).toHaveLength(2);
      await expectEqual(follower, leader);
    },
  );

  it('is not laid over a state that has changed since it was asked for', async () => {
    const { log, leader, ledger } = await opened('ledger');
    await fill(ledger, 'a');
    const follower = await followerOf(log);
    const applied = follower.catalog.appliedIndex();
    await change(ledger);
    await log.whenApplied();
    let isFirst = true;
    const before = async (request: { readonly op: string }) => {
      if (!isFirst || request.op !== 'next') return;
      isFirst = false;
      await applyEntriesInBatches(follower, log.entries.slice(applied, applied + 3), [3]);
    };
    const { opened: states } = await transferSnapshot({ from: leader, to: follower, before });
    expect(states).toHaveLength(2);
    await expectEqual(follower, leader);
  });

  it('is not fetched when the log reached back far enough after all', async () => {
    const { log, leader } = await opened('ledger');
    const follower = await followerOf(log);
    const { requests } = await transferSnapshot({ from: leader, to: follower });
    expect(requests).toEqual([]);
  });

  it('ends feeds with an error that says to try again, and goes on under the same tokens', async () => {
    const { log, leader, ledger } = await opened('ledger');
    await fill(ledger, 'a');
    const follower = await followerOf(log);
    const before = follower.databases.get('ledger');
    const since = before.currentSequence();
    const live = collectChanges(before.changes({ since, style: 'main_only', live: true }));
    const ended = expect(live).rejects.toMatchObject({ status: 503 });
    await writeDocument(ledger, 'news', {});
    await log.whenApplied();
    await transferSnapshot({ from: leader, to: follower });
    await ended;
    const { rows } = await collectChanges(follower.databases.get('ledger').changes({ since, style: 'main_only' }));
    expect(rows.map(({ id, sequence }) => [id, sequence])).toEqual([['news', ledger.currentSequence()]]);
  });

  it('skips entries that were on their way here when it came', async () => {
    const { log, leader, ledger } = await opened('ledger');
    await fill(ledger, 'a');
    const follower = await followerOf(log);
    const applied = follower.catalog.appliedIndex();
    await change(ledger);
    await log.whenApplied();
    await transferSnapshot({ from: leader, to: follower });
    const late = log.entries.slice(applied, applied + 4);
    await applyEntriesInBatches(follower, late, [2]);
    await expectEqual(follower, leader);
  });
});

/** A few changes of each kind, to a database that was filled with `a`. */
async function change(database: Database): Promise<void> {
  await writeDocument(database, 'a-1', { changed: true }, winnerOf(database, 'a-1'));
  const second = await writeDocument(database, 'a-2', { changed: 1 }, winnerOf(database, 'a-2'));
  await writeDocument(database, 'a-2', { changed: 2 }, second);
  await database.edit([documentEdit('a-4', {}, winnerOf(database, 'a-4'), true)]);
  await writeDocument(database, 'a-both', { settled: true }, winnerOf(database, 'a-both'));
  await writeDocument(database, 'c-new', { n: 1 });
  const checkpoint = database.readLocal('a-checkpoint');
  await database.writeLocal('a-checkpoint', checkpoint?.revision, Buffer.from('{"at":2}'));
  if (database.readLocal('goes') !== undefined) await database.deleteLocal('goes', '0-1');
  await attach(database, 'c-file', Buffer.alloc(300_000, 'c'));
}

function winnerOf(database: Database, id: string): string | undefined {
  const outcome = database.read(id);
  return outcome.kind === 'found' ? outcome.document.revision : undefined;
}

async function copyOf(replica: ScriptedLogReplica): Promise<ScriptedLogReplica> {
  const copy = await openScriptedFollower();
  const all = { from: Uint8Array.of(1), to: Uint8Array.of(255) };
  for await (const entries of replica.store.scan(all)) {
    await copy.store.commit(entries.map(({ key, value }) => ({ kind: 'put', key, value })));
  }
  return openScriptedFollower(copy.store.crash());
}

/** The content of the disk after a power failure at the n-th request of a transfer, which never ends. */
function crashAt(
  count: number,
  { from, to }: { readonly from: ScriptedLogReplica; readonly to: ScriptedLogReplica },
): Promise<MemoryStore> {
  return new Promise((resolve) => {
    let asked = 0;
    const before = async () => {
      asked += 1;
      if (asked < count) return;
      resolve(to.store.crash());
      await new Promise<never>(() => {});
    };
    void transferSnapshot({ from, to, before });
  });
}

/** Leaves out chunks: those that no document names yet may stay behind. */
function withoutChunks(records: Record<string, string>): Record<string, string> {
  return Object.fromEntries(Object.entries(records).filter(([suffix]) => !suffix.startsWith('A')));
}
