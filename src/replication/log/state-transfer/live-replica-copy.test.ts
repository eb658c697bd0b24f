import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import {
  anyRandomWrites,
  anyRequestOutcomes,
  applyRandomWrite,
  createLossyReaderContext,
  openReplicaStreamNode,
  type ReplicaStreamTestNode,
} from '../../../../test/support/live-copy-nodes.ts';
import { openTestDatabases, writeDocument } from '../../../../test/support/memory-database.ts';
import { failure } from '../../../core/errors/errors.ts';
import {
  databaseKeyRange,
  databaseNumberOfKey,
  storeKeyToString,
  stripDatabaseKeyPrefix,
} from '../../../storage/store/keys.ts';
import { createMemoryStore } from '../../../storage/store/memory-store.ts';
import type { KeyValueStore } from '../../../storage/store/store.ts';
import { findStrategySwitchCopy } from '../catalog/caught-up-copies.ts';
import { LiveReplicaCopier } from './live-replica-copy.ts';

type Records = Map<string, string>;

async function recordsIn(store: KeyValueStore, number: number): Promise<Records> {
  const records: Records = new Map();
  for await (const entries of store.scan(databaseKeyRange(number)))
    for (const { key, value } of entries)
      records.set(storeKeyToString(stripDatabaseKeyPrefix(key)), storeKeyToString(value));
  return records;
}

const recordsOf = ({ databases, store }: ReplicaStreamTestNode) => recordsIn(store, databases.numberOf('notes'));
const textOf = (records: Records) => JSON.stringify([...records].sort());
const replicaAt = ({ database: { incarnation, name } }: ReplicaStreamTestNode) => ({ from: 'n1', name, incarnation });

/** The states that the replica has after each of its batches from now on. */
async function statesOf(base: ReplicaStreamTestNode): Promise<ReadonlySet<string>> {
  const records = await recordsOf(base);
  const states = new Set([textOf(records)]);
  base.databases.store.watch((operations = []) => {
    for (const operation of operations.filter(({ key }) => databaseNumberOfKey(key) !== undefined)) {
      const name = storeKeyToString(stripDatabaseKeyPrefix(operation.key));
      if (operation.kind === 'put') records.set(name, storeKeyToString(operation.value));
      else records.delete(name);
    }
    states.add(textOf(records));
  });
  return states;
}

async function copied(base: ReplicaStreamTestNode, store = createMemoryStore()) {
  const databases = await openTestDatabases(store);
  const copy = new LiveReplicaCopier({ ...createLossyReaderContext(() => base.inbox), databases }, replicaAt(base));
  return { copy, databases, store };
}

describe('a copy of a replica that is being written', () => {
  it('is in a state that the replica had whenever it is complete, and equal in the end', async () => {
    const sizes = fc.record({
      pieceBytes: fc.constantFrom(20, 300, 5_000),
      changesBytesMax: fc.constantFrom(2_000, 1_000_000),
    });
    const strategies = fc.constantFrom('leaderless', 'multi-leader');
    let wholeMeanwhile = 0;
    await fc.assert(
      fc.property(
        strategies,
        sizes,
        anyRandomWrites(),
        anyRandomWrites(),
        anyRequestOutcomes,
        async (strategy, settings, before, meanwhile, outcomes) => {
          const base = await openReplicaStreamNode(strategy, settings);
          for (const each of before.slice(0, 10)) await applyRandomWrite(base.database, each);
          const states = await statesOf(base);
          const databases = await openTestDatabases();
          const unknown: string[] = [];
          let isWriting = true;
          const reader = createLossyReaderContext(async () => {
            const { counters, number } = copy.progress();
            if (counters === undefined) return base.inbox;
            const state = textOf(await recordsIn(databases.store, number!));
            if (!states.has(state)) unknown.push(state);
            if (isWriting) wholeMeanwhile += 1;
            return base.inbox;
          }, outcomes);
          const copy: LiveReplicaCopier = new LiveReplicaCopier({ ...reader, databases }, replicaAt(base));
          try {
            for (const each of meanwhile) await applyRandomWrite(base.database, each);
            isWriting = false;
            while (!(await copy.catchUp())) expect(reader.defects).toEqual([]);
            expect(await recordsIn(databases.store, copy.progress().number!)).toEqual(await recordsOf(base));
            expect(copy.progress().counters?.lastSequence).toBe(base.database.place);
            expect(unknown).toEqual([]);
          } finally {
            await copy.abandon();
            base.source.close();
          }
        },
      ),
      { numRuns: 60 },
    );
    expect(wholeMeanwhile).toBeGreaterThan(0);
  });

  it('catches up without a scan of the replica, whatever has changed', async () => {
    const base = await openReplicaStreamNode('leaderless');
    await writeDocument(base.database, 'a', {});
    const { copy, store } = await copied(base);
    expect(await copy.catchUp()).toBe(true);
    const scan = vi.spyOn(base.store, 'scan');
    for (const kind of ['attach', 'local', 'purge'] as const)
      await applyRandomWrite(base.database, { kind, id: 'a', value: 1 });
    expect(await copy.catchUp()).toBe(true);
    expect(scan).not.toHaveBeenCalled();
    expect(await recordsIn(store, copy.progress().number!)).toEqual(await recordsOf(base));
    await copy.abandon();
    base.source.close();
  });

  it('has not caught up by an answer that the source repeats because it was lost', async () => {
    const base = await openReplicaStreamNode('multi-leader');
    const databases = await openTestDatabases();
    let requests = 0;
    const reader = createLossyReaderContext(async () => {
      requests += 1;
      if (requests === 2) await writeDocument(base.database, 'after the first answer', {});
      return base.inbox;
    }, ['answer_lost']);
    const copy = new LiveReplicaCopier({ ...reader, databases }, replicaAt(base));
    await expect.poll(() => copy.catchUp()).toBe(true);
    expect(copy.progress().counters?.documents).toBe(1);
    await copy.abandon();
    base.source.close();
  });

  it('says that its disk is full, and goes on when there is space', async () => {
    const base = await openReplicaStreamNode('multi-leader');
    await writeDocument(base.database, 'a', {});
    let isFull = true;
    const sync = async () => {
      if (isFull) throw failure('insufficient_storage');
    };
    const { copy, store } = await copied(base, createMemoryStore({ sync }));
    expect(await copy.catchUp()).toBe(false);
    expect(copy.progress()).toMatchObject({
      counters: undefined,
      blocker: expect.stringMatching(/^cannot copy from n1/),
    });
    isFull = false;
    await expect.poll(() => copy.catchUp()).toBe(true);
    expect(await recordsIn(store, copy.progress().number!)).toEqual(await recordsOf(base));
    await copy.abandon();
    base.source.close();
  });

  it.each([
    ['held', true],
    ['following', false],
    ['following again', false],
    ['abandoned', false],
  ])('that is %s outlives a restart: %s', async (state, outlives) => {
    const base = await openReplicaStreamNode('multi-leader');
    await writeDocument(base.database, 'a', {});
    const { copy, store } = await copied(base);
    await copy.catchUp();
    const number = copy.progress().number!;
    if (state !== 'following') await copy.hold({ prepared: 5, closed: 7 });
    await copy.resumeUnless(state === 'following again' ? undefined : 7);
    await (state === 'abandoned' ? copy.abandon() : copy.close());
    base.source.close();

    // Closing waits for the removal that the start has begun.
    await (await openTestDatabases(store)).close();
    const at = { incarnation: base.database.incarnation, place: 1 };
    expect(findStrategySwitchCopy(store, 5, at)?.number).toBe(outlives ? number : undefined);
    expect(findStrategySwitchCopy(store, 5, { ...at, place: 2 })).toBeUndefined();
    expect(await recordsIn(store, number)).toEqual(outlives ? await recordsOf(base) : new Map());
  });
});
