import { expect, test } from 'vitest';
import { SeededRandom } from '../../../../simulation/random.ts';
import { type NextReadinessStageInput, nextReadinessStage } from '../../../core/replication/readiness.ts';
import { createMemoryStore } from '../../../storage/store/memory-store.ts';
import { PeerInbox } from '../../peers/inbox.ts';
import { BootstrapProgressPoller, type BootstrapProgressPollerContext } from './bootstrap-source-poller.ts';
import { ReadinessStageTracker } from './stage-tracker.ts';

const pageSize = 1_000;

/** An emptied n2 that copies from n1. A database that is missing in `places` is missing at n1. */
function emptiedNode(names: readonly string[]) {
  const places = new Map(names.map((name) => [name, 5]));
  const copied = new Map(names.map((name) => [name, 0]));
  const asked = { rows: 0, rowsAtOnceMax: 0 };
  const inbox = new PeerInbox('n1');
  const context: BootstrapProgressPollerContext = {
    self: 'n2',
    stage: new ReadinessStageTracker(createMemoryStore(), 'copying'),
    databases: {
      names: () => [...copied.keys()],
      replication: (name) =>
        copied.has(name) ? { strategy: 'multi-leader', reference: 1, identity: name } : { strategy: 'multi-leader' },
    },
    copyProgress: {
      progressFrom: async (_, page) => {
        asked.rows += page.length;
        asked.rowsAtOnceMax = Math.max(asked.rowsAtOnceMax, page.length);
        const rowOf = (database: string) => ({
          database,
          place: places.get(database)!,
          copied: copied.get(database) ?? 0,
        });
        return new Map(page.filter((name) => places.has(name)).map((name) => [name, rowOf(name)]));
      },
    },
    inbox: new PeerInbox('n2'),
    transport: {
      request: async (_, kind, bytes) => inbox.onRequest('n2', kind, Buffer.concat([bytes].flat())),
      reportMalformed: (error) => expect.unreachable(error.message),
    },
    members: () => ['n1', 'n2'].map((name) => ({ name, kind: 'voter' })),
    region: {
      place: 'alone',
      leadership: { readBarrier: () => expect.unreachable() },
      knowsJoinState: () => true,
      regionOf: () => undefined,
      others: () => new Map(),
    },
  };
  new BootstrapProgressPoller({ ...context, inbox, stage: new ReadinessStageTracker(createMemoryStore(), 'whole') });
  const poller = new BootstrapProgressPoller(context);
  return { asked, copied, places, poll: async () => (await poller.survey())?.sources[0]?.progress };
}

test.each([1, 2, 3])(
  'a source counts as copied as soon as its first positions are here, and a poll costs one page (seed %i)',
  async (seed) => {
    const random = new SeededRandom(seed);
    const names = Array.from({ length: 3.5 * pageSize }, (_, at) => `person-${at}`);
    const { asked, copied, places, poll } = emptiedNode(names);
    let polls = 0;
    for (let behind = names; behind.length > 0; polls += 1) {
      expect(await poll()).toBe('behind');
      // Clients write faster than this node copies.
      for (const name of names) places.set(name, places.get(name)! + 2);
      for (const name of behind) if (random.next() < 0.6) copied.set(name, copied.get(name)! + 1);
      behind = behind.filter((name) => copied.get(name)! < 5);
    }
    expect(await poll()).toBe('copied');
    expect(asked.rowsAtOnceMax).toBe(pageSize);
    expect(asked.rows).toBeLessThanOrEqual(2 * names.length + polls * pageSize);
  },
);

test('a source that lacks a database fails until it has it, or until the database is deleted', async () => {
  const { copied, places, poll } = emptiedNode(['late', 'deleted']);
  places.clear();
  expect(await poll()).toBe('failing');
  places.set('late', 1);
  copied.delete('deleted');
  expect(await poll()).toBe('behind');
  copied.set('late', 1);
  expect(await poll()).toBe('copied');
});

test('a returning node is not ready while it still applies the log that it has missed', () => {
  const facts: NextReadinessStageInput = {
    ...{ sinceStartMs: 600_000, sinceAppliedMs: 250, isCatalogCurrent: false, knowsLeader: true },
    ...{ knowsJoinState: true, hasPulledDatabases: false, isRegionCurrent: false, sources: undefined },
  };
  expect(nextReadinessStage('returning', facts)).toBe('returning');
  expect(nextReadinessStage('returning', { ...facts, knowsLeader: false })).toBe('returning');
  expect(nextReadinessStage('returning', { ...facts, sinceAppliedMs: 600_000 })).toBe('whole');
});
