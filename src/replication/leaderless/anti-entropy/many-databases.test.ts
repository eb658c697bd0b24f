import { afterEach, expect, it, vi } from 'vitest';
import { buildLeaderlessSettings } from '../../../../simulation/leaderless/settings.ts';
import {
  closeLeaderlessNodes,
  type LeaderlessTestNode,
  startLeaderlessNode,
} from '../../../../test/support/leaderless-nodes.ts';
import { documentEdit, writtenRevisionOf } from '../../../../test/support/memory-database.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import { systemRandom } from '../../../core/runtime/system-random.ts';
import { peerMessageRegistry } from '../../peers/messages.ts';
import { PeerRequestRefusal } from '../../peers/peer-acceptor.ts';
import { AntiEntropyScheduler } from './anti-entropy-scheduler.ts';

afterEach(closeLeaderlessNodes);
afterEach(() => void vi.restoreAllMocks());

const hourMs = 3_600_000;
const waitOptions = { timeout: 20_000, interval: 5 };
const names = ['n1', 'n2'];
const settings = buildLeaderlessSettings(
  { w: 2, r: 2, hints: false, tombstoneHorizonMs: hourMs, writeTimeoutMs: 20_000, readTimeoutMs: 20_000 },
  2,
);
const people = Array.from({ length: 100 }, (_, at) => `person-${at}`);
const alone = { coordinator: 'client' } as const;

function create({ databases }: LeaderlessTestNode, name: string) {
  const owners = names.map((node) => ({ node, disk: '00000000' }));
  const replication = { strategy: 'leaderless', reference: 2, identity: name, settings, owners } as const;
  return databases.create(name, { incarnation: systemRandom.hex(8), replication });
}

/** A clock on which the test decides when anti-entropy runs. The rounds after the return of a peer begin with `peerReturns`. */
function steppedClock() {
  let aheadMs = 0;
  let dueRound: (() => void) | undefined;
  let returnRound: (() => void) | undefined;
  const clock: Clock = {
    // The failure detector suspects no peer, however busy the machine is.
    monotonic: () => 0,
    now: () => systemClock.now() + aheadMs,
    after: (delayMs, callback) => {
      if (delayMs < 1_000) return systemClock.after(delayMs, callback);
      if (delayMs > 20_000 && delayMs < 60_000) dueRound = callback;
      if (delayMs > 1_000 && delayMs < 3_000) returnRound = callback;
      return () => {};
    },
  };
  async function runRound(): Promise<void> {
    const due = dueRound!;
    dueRound = undefined;
    due();
    await vi.waitUntil(() => dueRound, waitOptions);
  }
  const hourPasses = () => {
    aheadMs += 1.1 * hourMs;
  };
  const peerReturns = async () => (await vi.waitUntil(() => returnRound, waitOptions))();
  return { clock, runRound, hourPasses, peerReturns };
}

/** Two nodes with a database for each person. Only n1 runs anti-entropy, and `asked` has the kinds of its requests. */
async function started() {
  const { clock, hourPasses, peerReturns, runRound } = steppedClock();
  const asked: number[] = [];
  const refused = new Set<number>();
  const onRequest = (kind: number) => {
    asked.push(kind);
    if (refused.has(kind)) throw new PeerRequestRefusal('not now');
  };
  const n1 = await startLeaderlessNode('n1', { names, settings, clock });
  const n2 = await startLeaderlessNode('n2', { names, settings, clock: steppedClock().clock, onRequest });
  for (const name of people) await Promise.all([create(n1, name), create(n2, name)]);
  return { asked, clock, hourPasses, n1, n2, onRequest, peerReturns, refused, runRound };
}

it('compares all databases in one message, and then neither asks about them nor looks at them', async () => {
  const { asked, n1, runRound } = await started();
  await runRound();
  expect(asked.splice(0)).toEqual([peerMessageRegistry.replicaRoots.kind]);
  const looks = vi.spyOn(n1.databases, 'replication');
  await runRound();
  await runRound();
  expect(asked).toEqual([]);
  expect(looks).not.toHaveBeenCalled();
});

it('repairs what nobody reads, also after a round that failed', async () => {
  const { asked, n1, n2, refused, runRound } = await started();
  await runRound();
  await n1.databases.get('person-7').edit([documentEdit('note', {})], alone);
  refused.add(peerMessageRegistry.replicaInsert.kind);
  await runRound();
  expect(n2.databases.get('person-7').documentCount()).toBe(0);
  refused.delete(peerMessageRegistry.replicaInsert.kind);
  await runRound();
  expect(n2.databases.get('person-7').documentCount()).toBe(1);
  await runRound();
  asked.length = 0;
  await runRound();
  expect(asked).toEqual([]);
});

it('finds after a restart what the node had not compared yet, and what only the other one has', async () => {
  const { clock, n1, n2, runRound } = await started();
  await runRound();
  await n1.databases.get('person-1').edit([documentEdit('here', {})], alone);
  await n2.databases.get('person-2').edit([documentEdit('there', {})], alone);
  await n1.close();
  const back = await startLeaderlessNode('n1', { names, settings, clock, store: n1.store });
  await runRound();
  expect(n2.databases.get('person-1').documentCount()).toBe(1);
  expect(back.databases.get('person-2').documentCount()).toBe(1);
});

it('neither scans nor writes an unchanged database when a peer returns, also one with tombstones', async () => {
  const { asked, n1, n2, onRequest, peerReturns, runRound } = await started();
  for (const name of people) {
    const [made] = await n1.databases.get(name).edit([documentEdit('note', {})]);
    await n1.databases.get(name).edit([documentEdit('note', {}, writtenRevisionOf(made), true)]);
  }
  await runRound();
  // Metrics make the failure detector look at the links.
  n1.replicas.metrics();
  await n2.close();
  await vi.waitUntil(() => n1.replicas.reachableOwners('carts').length === 0, waitOptions);
  n1.replicas.metrics();
  await startLeaderlessNode('n2', { names, settings, clock: steppedClock().clock, onRequest, store: n2.store });
  asked.length = 0;
  const uses = [vi.spyOn(n1.store, 'scan'), vi.spyOn(n1.store, 'commit')];
  const { equal } = n1.replicas.metrics().rounds;
  await peerReturns();
  await vi.waitUntil(() => n1.replicas.metrics().rounds.equal > equal + people.length, waitOptions);
  expect(asked).toEqual([peerMessageRegistry.replicaRoots.kind]);
  for (const use of uses) expect(use).not.toHaveBeenCalled();
});

it('leaves the copying to an emptied node, which scans each small database once', async () => {
  const { asked, n1, n2, onRequest, runRound } = await started();
  const notes = ['a', 'b', 'c'].map((id) => documentEdit(id, {}));
  for (const name of people) await n1.databases.get(name).edit(notes);
  await n2.close();
  let isReplaying = true;
  const own = steppedClock();
  const disk = '11111111';
  const emptied = await startLeaderlessNode('n2', {
    ...{ names, settings, onRequest, disk },
    clock: own.clock,
    isReplaying: () => isReplaying,
  });
  for (const isCatalogHere of [false, true]) {
    if (isCatalogHere) for (const name of people) await create(emptied, name);
    asked.length = 0;
    await vi.waitUntil(() => runRound().then(() => asked.length > 0), waitOptions);
    expect(asked).toEqual([peerMessageRegistry.replicaRoots.kind]);
  }
  await own.runRound();
  expect(emptied.replicas.bootstrappingReplicas()?.count).toBe(people.length + 1);
  expect(emptied.databases.get('person-1').documentCount()).toBe(0);

  const scans = vi.spyOn(emptied.store, 'scan');
  isReplaying = false;
  await vi.waitUntil(() => emptied.replicas.bootstrappingReplicas() === undefined, waitOptions);
  expect(people.filter((name) => emptied.databases.get(name).documentCount() !== notes.length)).toEqual([]);
  expect(scans.mock.calls.length).toBeLessThanOrEqual(people.length);
});

it('catches up after a start without waiting for the bootstrap of an emptied peer', async () => {
  const { n1, n2 } = await started();
  for (const name of people) await n1.databases.get(name).edit([documentEdit('note', {})], alone);
  await n2.close();
  const options = { names, settings, clock: steppedClock().clock, disk: '11111111', isReplaying: () => true };
  const emptied = await startLeaderlessNode('n2', options);
  for (const name of people) await create(emptied, name);
  const caughtUp = vi.fn();
  void n1.catchUp().then(caughtUp);
  await vi.waitFor(() => expect(caughtUp).toHaveBeenCalled(), waitOptions);
  expect(emptied.databases.get('person-1').documentCount()).toBe(0);
});

it('lets other work run while it looks for the databases that lack their first round', async () => {
  const { n1, runRound } = await started();
  await runRound();
  const looks = vi.spyOn(AntiEntropyScheduler.prototype, 'lacksFirstRound');
  // Each look takes a millisecond.
  const beganAt = performance.now();
  vi.spyOn(performance, 'now').mockImplementation(() => beganAt + looks.mock.calls.length);
  let looksBeforeOtherWork = 0;
  looks.mockImplementationOnce(() => {
    setImmediate(() => {
      looksBeforeOtherWork = looks.mock.calls.length;
    });
    return false;
  });
  await n1.catchUp();
  expect(await vi.waitUntil(() => looksBeforeOtherWork, waitOptions)).toBeLessThan(people.length / 2);
});

it.each([
  ['no reader', undefined],
  ['a reader that never came back', '_local/phone'],
])('forgets a deletion that grows old in an unused database with %s', async (_, checkpoint) => {
  const { asked, hourPasses, n1, runRound } = await started();
  const database = n1.databases.get('person-3');
  const [made] = await database.edit([documentEdit('note', {})]);
  const place = Buffer.from(JSON.stringify({ last_seq: database.currentSequence() }));
  if (checkpoint !== undefined) await database.writeLocal(checkpoint, undefined, place);
  await database.edit([documentEdit('note', {}, writtenRevisionOf(made), true)]);
  await runRound();
  asked.length = 0;
  await runRound();
  expect([asked, database.tombstoneCount()]).toEqual([[], 1]);
  hourPasses();
  await runRound();
  expect(database.tombstoneCount()).toBe(0);
});

it('tells a backup in one line that a node is away', async () => {
  const { n1, n2 } = await started();
  await n2.close();
  expect(await n1.replicas.catchUp(people)).toEqual([
    'writes to person-0, person-1, person-10, person-11, person-12 and 95 more that only n2 has',
  ]);
});

it('reaches the quorum with a write and a read that overtake the creation of their database', async () => {
  const unheard: string[] = [];
  const cluster = {
    leader: async () => ({ kind: 'here' }) as const,
    readBarrier: async () => {
      for (const name of unheard.splice(0)) await create(n2, name);
      return { index: 1 } as never;
    },
  };
  const n1 = await startLeaderlessNode('n1', { names, settings });
  const n2: LeaderlessTestNode = await startLeaderlessNode('n2', {
    names,
    settings,
    cluster,
    clock: steppedClock().clock,
  });
  const onQuorum = vi.fn();
  unheard.push('written');
  await (await create(n1, 'written')).edit([documentEdit('note', {})], { onQuorum });
  expect(onQuorum).toHaveBeenCalledWith(expect.objectContaining({ met: true, reached: 2 }));
  unheard.push('read');
  await create(n1, 'read');
  expect((await n1.replicas.read('read', 'note', {})).from.toSorted()).toEqual(names);
});
