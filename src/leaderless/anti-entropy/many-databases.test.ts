import { afterEach, expect, it, vi } from 'vitest';
import { closeReplicaNodes, type ReplicaNode, startReplica } from '../../../test/support/leaderless-nodes.ts';
import { edit, revisionOf } from '../../../test/support/memory-database.ts';
import { messages } from '../../peers/messages.ts';
import { PeerRefusal } from '../../peers/peer-acceptor.ts';
import type { Clock } from '../../runtime/ports.ts';
import { systemClock } from '../../runtime/system-clock.ts';
import { systemRandom } from '../../runtime/system-random.ts';
import { settingsFrom } from '../core/presets.ts';

afterEach(closeReplicaNodes);

const hourMs = 3_600_000;
const patience = { timeout: 20_000, interval: 5 };
const names = ['n1', 'n2'];
const settings = settingsFrom(
  { w: 2, r: 2, hints: false, tombstoneHorizonMs: hourMs, writeTimeoutMs: 20_000, readTimeoutMs: 20_000 },
  2,
);
const people = Array.from({ length: 100 }, (_, at) => `person-${at}`);
const alone = { coordinator: 'client' } as const;

function create({ databases }: ReplicaNode, name: string) {
  const owners = names.map((node) => ({ node, disk: '00000000' }));
  const replication = { strategy: 'leaderless', reference: 2, identity: name, settings, owners } as const;
  return databases.create(name, { incarnation: systemRandom.hex(8), replication });
}

/** A clock on which the test decides when anti-entropy takes a turn. The rounds after the return of a peer never begin. */
function steppedClock() {
  let aheadMs = 0;
  let takeTurn: (() => void) | undefined;
  const clock: Clock = {
    // The failure detector suspects no peer, however busy the machine is.
    monotonic: () => 0,
    now: () => systemClock.now() + aheadMs,
    after: (delayMs, callback) => {
      if (delayMs < 1_000) return systemClock.after(delayMs, callback);
      if (delayMs > 20_000 && delayMs < 60_000) takeTurn = callback;
      return () => {};
    },
  };
  async function turn(): Promise<void> {
    const due = takeTurn!;
    takeTurn = undefined;
    due();
    await vi.waitUntil(() => takeTurn, patience);
  }
  const hourPasses = () => {
    aheadMs += 1.1 * hourMs;
  };
  return { clock, turn, hourPasses };
}

/** Two nodes with a database for each person. Only n1 takes turns, and `asked` has the kinds of its requests. */
async function started() {
  const { clock, hourPasses, turn } = steppedClock();
  const asked: number[] = [];
  const refused = new Set<number>();
  const onRequest = (kind: number) => {
    asked.push(kind);
    if (refused.has(kind)) throw new PeerRefusal('not now');
  };
  const n1 = await startReplica('n1', { names, settings, clock });
  const n2 = await startReplica('n2', { names, settings, clock: steppedClock().clock, onRequest });
  for (const name of people) await Promise.all([create(n1, name), create(n2, name)]);
  return { asked, clock, hourPasses, n1, n2, refused, turn };
}

it('compares all databases in one message, and then neither asks about them nor looks at them', async () => {
  const { asked, n1, turn } = await started();
  await turn();
  expect(asked.splice(0)).toEqual([messages.replicaRoots.kind]);
  n1.replicas.sets.unfilled();
  const looks = vi.spyOn(n1.databases, 'replication');
  await turn();
  await turn();
  expect(asked).toEqual([]);
  expect(looks).not.toHaveBeenCalled();
});

it('repairs what nobody reads, also after a round that failed', async () => {
  const { asked, n1, n2, refused, turn } = await started();
  await turn();
  await n1.databases.get('person-7').edit([edit('note', {})], alone);
  refused.add(messages.replicaInsert.kind);
  await turn();
  expect(n2.databases.get('person-7').documentCount()).toBe(0);
  refused.delete(messages.replicaInsert.kind);
  await turn();
  expect(n2.databases.get('person-7').documentCount()).toBe(1);
  await turn();
  asked.length = 0;
  await turn();
  expect(asked).toEqual([]);
});

it('finds after a restart what the node had not compared yet, and what only the other one has', async () => {
  const { clock, n1, n2, turn } = await started();
  await turn();
  await n1.databases.get('person-1').edit([edit('here', {})], alone);
  await n2.databases.get('person-2').edit([edit('there', {})], alone);
  await n1.close();
  const back = await startReplica('n1', { names, settings, clock, store: n1.store });
  await turn();
  expect(n2.databases.get('person-1').documentCount()).toBe(1);
  expect(back.databases.get('person-2').documentCount()).toBe(1);
});

it.each([
  ['no reader', undefined],
  ['a reader that never came back', '_local/phone'],
])('forgets a deletion that grows old in an unused database with %s', async (_, checkpoint) => {
  const { asked, hourPasses, n1, turn } = await started();
  const database = n1.databases.get('person-3');
  const [made] = await database.edit([edit('note', {})]);
  const place = Buffer.from(JSON.stringify({ last_seq: database.currentSequence() }));
  if (checkpoint !== undefined) await database.writeLocal(checkpoint, undefined, place);
  await database.edit([edit('note', {}, revisionOf(made), true)]);
  await turn();
  asked.length = 0;
  await turn();
  expect([asked, database.tombstoneCount()]).toEqual([[], 1]);
  hourPasses();
  await turn();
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
  const n1 = await startReplica('n1', { names, settings });
  const n2: ReplicaNode = await startReplica('n2', { names, settings, cluster, clock: steppedClock().clock });
  const onQuorum = vi.fn();
  unheard.push('written');
  await (await create(n1, 'written')).edit([edit('note', {})], { onQuorum });
  expect(onQuorum).toHaveBeenCalledWith(expect.objectContaining({ met: true, reached: 2 }));
  unheard.push('read');
  await create(n1, 'read');
  expect((await n1.replicas.read('read', 'note', {})).from.toSorted()).toEqual(names);
});
