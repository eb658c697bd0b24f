import fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import {
  anyFates,
  anyWrites,
  type LiveNode,
  liveNode,
  makeWrite,
  readerOf,
} from '../../../test/support/live-copy-nodes.ts';
import { openTestDatabases, write } from '../../../test/support/memory-database.ts';
import { failure } from '../../errors/errors.ts';
import { databaseNumberOf, databaseRange, keyName, suffixOf } from '../../store/keys.ts';
import { createMemoryStore } from '../../store/memory-store.ts';
import type { Store } from '../../store/store.ts';
import { reachedCopy } from '../catalog/reached-copies.ts';
import { LiveCopy } from './live-copy.ts';

type Records = Map<string, string>;

async function recordsIn(store: Store, number: number): Promise<Records> {
  const records: Records = new Map();
  for await (const entries of store.scan(databaseRange(number)))
    for (const { key, value } of entries) records.set(keyName(suffixOf(key)), keyName(value));
  return records;
}

const recordsOf = ({ databases, store }: LiveNode) => recordsIn(store, databases.numberOf('notes'));
const textOf = (records: Records) => JSON.stringify([...records].sort());
const replicaAt = ({ database: { incarnation, name } }: LiveNode) => ({ from: 'n1', name, incarnation });

/** The states that the replica has after each of its batches from now on. */
async function statesOf(base: LiveNode): Promise<ReadonlySet<string>> {
  const records = await recordsOf(base);
  const states = new Set([textOf(records)]);
  base.databases.store.watch((operations = []) => {
    for (const operation of operations.filter(({ key }) => databaseNumberOf(key) !== undefined)) {
      const name = keyName(suffixOf(operation.key));
      if (operation.kind === 'put') records.set(name, keyName(operation.value));
      else records.delete(name);
    }
    states.add(textOf(records));
  });
  return states;
}

async function copied(base: LiveNode, store = createMemoryStore()) {
  const databases = await openTestDatabases(store);
  const copy = new LiveCopy({ ...readerOf(() => base.inbox), databases }, replicaAt(base));
  return { copy, databases, store };
}

describe('a copy of a replica that is being written', () => {
  it('is in a state that the replica had whenever it is whole, and equal in the end', async () => {
    const sizes = fc.record({
      pieceBytes: fc.constantFrom(20, 300, 5_000),
      changesBytesMax: fc.constantFrom(2_000, 1_000_000),
    });
    const strategies = fc.constantFrom('leaderless', 'multi-leader');
    let wholeMeanwhile = 0;
    await fc.assert(
      fc.asyncProperty(
        strategies,
        sizes,
        anyWrites(),
        anyWrites(),
        anyFates,
        async (strategy, settings, before, meanwhile, fates) => {
          const base = await liveNode(strategy, settings);
          for (const each of before.slice(0, 10)) await makeWrite(base.database, each);
          const states = await statesOf(base);
          const databases = await openTestDatabases();
          const unknown: string[] = [];
          let isWriting = true;
          const reader = readerOf(async () => {
            const { counters, number } = copy.standing();
            if (counters === undefined) return base.inbox;
            const state = textOf(await recordsIn(databases.store, number!));
            if (!states.has(state)) unknown.push(state);
            if (isWriting) wholeMeanwhile += 1;
            return base.inbox;
          }, fates);
          const copy: LiveCopy = new LiveCopy({ ...reader, databases }, replicaAt(base));
          try {
            for (const each of meanwhile) await makeWrite(base.database, each);
            isWriting = false;
            while (!(await copy.catchUp())) expect(reader.defects).toEqual([]);
            expect(await recordsIn(databases.store, copy.standing().number!)).toEqual(await recordsOf(base));
            expect(copy.standing().counters?.lastSequence).toBe(base.database.place);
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
    const base = await liveNode('leaderless');
    await write(base.database, 'a', {});
    const { copy, store } = await copied(base);
    expect(await copy.catchUp()).toBe(true);
    const scan = vi.spyOn(base.store, 'scan');
    for (const kind of ['attach', 'local', 'purge'] as const)
      await makeWrite(base.database, { kind, id: 'a', value: 1 });
    expect(await copy.catchUp()).toBe(true);
    expect(scan).not.toHaveBeenCalled();
    expect(await recordsIn(store, copy.standing().number!)).toEqual(await recordsOf(base));
    await copy.abandon();
    base.source.close();
  });

  it('has not caught up by an answer that the source repeats because it was lost', async () => {
    const base = await liveNode('multi-leader');
    const databases = await openTestDatabases();
    let questions = 0;
    const reader = readerOf(async () => {
      questions += 1;
      if (questions === 2) await write(base.database, 'after the first answer', {});
      return base.inbox;
    }, ['answer_lost']);
    const copy = new LiveCopy({ ...reader, databases }, replicaAt(base));
    await expect.poll(() => copy.catchUp()).toBe(true);
    expect(copy.standing().counters?.documents).toBe(1);
    await copy.abandon();
    base.source.close();
  });

  it('says that its disk is full, and goes on when there is room', async () => {
    const base = await liveNode('multi-leader');
    await write(base.database, 'a', {});
    let isFull = true;
    const sync = async () => {
      if (isFull) throw failure('insufficient_storage');
    };
    const { copy, store } = await copied(base, createMemoryStore({ sync }));
    expect(await copy.catchUp()).toBe(false);
    expect(copy.standing()).toMatchObject({
      counters: undefined,
      hindrance: expect.stringMatching(/^cannot copy from n1/),
    });
    isFull = false;
    await expect.poll(() => copy.catchUp()).toBe(true);
    expect(await recordsIn(store, copy.standing().number!)).toEqual(await recordsOf(base));
    await copy.abandon();
    base.source.close();
  });

  it.each([
    ['held', true],
    ['following', false],
    ['following again', false],
    ['abandoned', false],
  ])('that is %s outlives a restart: %s', async (state, outlives) => {
    const base = await liveNode('multi-leader');
    await write(base.database, 'a', {});
    const { copy, store } = await copied(base);
    await copy.catchUp();
    const number = copy.standing().number!;
    if (state !== 'following') await copy.hold({ prepared: 5, closed: 7 });
    await copy.resumeUnless(state === 'following again' ? undefined : 7);
    await (state === 'abandoned' ? copy.abandon() : copy.close());
    base.source.close();

    // Closing waits for the removal that the start has begun.
    await (await openTestDatabases(store)).close();
    const at = { incarnation: base.database.incarnation, place: 1 };
    expect(reachedCopy(store, 5, at)?.number).toBe(outlives ? number : undefined);
    expect(reachedCopy(store, 5, { ...at, place: 2 })).toBeUndefined();
    expect(await recordsIn(store, number)).toEqual(outlives ? await recordsOf(base) : new Map());
  });
});
