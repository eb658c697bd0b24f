import { expect, test, vi } from 'vitest';
import { failure } from '../../core/errors/errors.ts';
import { type LeavingNodeWriteGate, leavingNodeWriteBlockMs } from '../../core/replication/node-removal.ts';
import { systemClock } from '../../core/runtime/system-clock.ts';
import { systemRandom } from '../../core/runtime/system-random.ts';
import { leavingNodeGateKey } from '../../storage/store/keys.ts';
import { createMemoryStore } from '../../storage/store/memory-store.ts';
import { PeerInbox } from '../peers/inbox.ts';
import { PeerRequestError } from '../peers/peer-link.ts';
import type { AntiEntropyResult } from '../services/leaderless-services.ts';
import { PullFromPeersProgress, type PullFromPeersProgressContext } from './copy-progress-tracker.ts';
import { NodeRemovalDriver, type NodeRemovalDriverContext } from './node-removal-driver.ts';
import { openLeavingNodeWriteGate } from './stored-write-gate.ts';

/** Nodes that hold `calendar`. `copied` says how far each has copied n1; undefined: the node does not answer. */
function cluster(copied: Readonly<Record<string, number | undefined>>, changes = 9_000) {
  const nodes = new Map<
    string,
    { departures: NodeRemovalDriver; progress: PullFromPeersProgress; gate: LeavingNodeWriteGate }
  >();
  /** Called before a node answers a request of another one. */
  const onRequest = vi.fn<(request: Readonly<Record<string, unknown>>) => void>();
  const written = { changes };
  /** The outcome for documents that each node had passed over. */
  const passedOver: Record<string, ReturnType<PullFromPeersProgressContext['recheckSkipped']>> = {};
  const clock = { ...systemClock, after: vi.fn(systemClock.after) };
  const copies = { ...copied };
  /** The voters of n1's region. */
  const region: Record<'voters' | 'silent', readonly string[]> = { voters: [], silent: [] };
  /** Databases that only n1 has. */
  const kept: string[] = [];
  /** The answers about a leaderless database that n1 may have. */
  const carts: {
    place?: ReturnType<NodeRemovalDriverContext['leaderless']['placementOf']>;
    rounds: readonly AntiEntropyResult[];
  } = { rounds: [] };
  const names = ['n1', ...Object.keys(copied)];
  const inboxes = new Map<string, PeerInbox>();
  const storeLiveTexts = vi.fn<NodeRemovalDriverContext['storeLiveTexts']>(async () => []);
  const stores = new Map(names.map((name) => [name, createMemoryStore()]));
  const start = (self: string) => {
    const store = stores.get(self)!;
    inboxes.set(self, new PeerInbox(self));
    const databases = {
      names: () => ['calendar', ...(self === 'n1' ? kept : [])],
      nameOf: () => undefined,
      replication: () =>
        region.voters.length > 0
          ? ({ strategy: 'multi-leader', reference: 1, identity: 'f00', region: 'n1#a' } as const)
          : ({ strategy: 'multi-leader' } as const),
      has: () => true,
      get: () => ({ place: written.changes }) as never,
    };
    const context = {
      self,
      clock,
      databases,
      applied: () => 1,
      region: () =>
        self === 'n1' && region.voters.length > 0
          ? {
              group: 'n1#a',
              voters: region.voters,
              answering: region.voters.filter((name) => !region.silent.includes(name)),
              leader: 'n1',
            }
          : undefined,
      leaderless: {
        placementOf: () => carts.place,
        compareAll: async (owned: readonly string[]) => new Map(owned.map((name) => [name, carts.rounds])),
        readinessOfOwners: async (): ReturnType<NodeRemovalDriverContext['leaderless']['readinessOfOwners']> =>
          new Map(names.map((node) => [node, { isWhole: true }])),
      },
      members: () => names.map((name) => ({ name, kind: 'voter' as const })),
      copiedFrom: () => [
        { database: 'calendar', through: `${copies[self]}-0123456789abcdef`, pending: 0, error: undefined },
      ],
      wantLink: () => undefined,
      random: systemRandom,
      recheckSkipped: () => passedOver[self],
      inbox: inboxes.get(self)!,
      transport: {
        linkState: () => ({ kind: 'up' as const, sinceMs: 0 }),
        reportMalformed: (error: Error) => expect.unreachable(error.message),
        request: async (peer: string, kind: number, bytes: Uint8Array) => {
          if (peer !== 'n1' && copies[peer] === undefined) throw new PeerRequestError('timed_out', 'unknown', peer);
          onRequest(JSON.parse(Buffer.from(bytes).toString()));
          return inboxes.get(peer)!.onRequest(self, kind, bytes);
        },
      },
    };
    const [progress, gate] = [
      new PullFromPeersProgress(context),
      openLeavingNodeWriteGate(store, clock, (error) => expect.unreachable(String(error))),
    ];
    nodes.set(self, {
      progress,
      gate,
      departures: new NodeRemovalDriver({
        ...context,
        copyProgress: progress,
        gate,
        ownersWanted: () => new Map(),
        store,
        storeLiveTexts,
      }),
    });
    return gate;
  };
  for (const name of names) start(name);
  return {
    carts,
    clock,
    copies,
    kept,
    passedOver,
    region,
    names,
    onRequest,
    start,
    store: stores.get('n1')!,
    storeLiveTexts,
    written,
    gate: nodes.get('n1')!.gate,
    leaving: nodes.get('n1')!.departures,
    progress: nodes.get('n2')!.progress,
    remove: (change = async () => {}) => nodes.get('n2')!.departures.remove('n1', change),
  };
}

test('a node goes when all others have what it has, and takes no writes from then on', async () => {
  const { leaving, remove } = cluster({ n2: 9_000, n3: 9_000 });
  expect(await remove()).toBe('copied');
  expect(leaving.isLeaving()).toBe(true);
});

test.each([
  { code: 'no_leader', isLeaving: false },
  { code: 'write_outcome_unknown', isLeaving: true },
] as const)(
  'it takes writes again only if the change of members has certainly failed: $code',
  async ({ code, isLeaving }) => {
    const { leaving, remove } = cluster({ n2: 9_000, n3: 9_000 });
    await expect(remove(() => Promise.reject(failure(code)))).rejects.toMatchObject({ code });
    expect(leaving.isLeaving()).toBe(isLeaving);
  },
);

test('an attempt that fails does not open the node for another one', async () => {
  const { leaving, remove } = cluster({ n2: 9_000, n3: 9_000 });
  const refused = () => remove(() => Promise.reject(failure('service_unavailable')));
  await remove(() => expect(refused()).rejects.toMatchObject({ code: 'service_unavailable' }));
  expect(leaving.isLeaving()).toBe(true);
});

test('it stores its live texts before it closes its gate, and stays if it cannot', async () => {
  const { clock, gate, leaving, onRequest, remove, storeLiveTexts } = cluster({ n2: 9_000, n3: 9_000 });
  // Each request takes a second, so that the wait for the last changes ends soon.
  clock.monotonic = () => onRequest.mock.calls.length * 1_000;
  const seen: boolean[] = [];
  storeLiveTexts.mockImplementation(async () => {
    seen.push(leaving.isLeaving(), gate.isClosed);
    return ['carts'];
  });
  await expect(remove()).rejects.toMatchObject({ reason: expect.stringContaining('a live text') });
  expect(seen).toEqual([true, false]);
  expect(leaving.isLeaving()).toBe(false);
});

test('it takes no writes after a restart during the change of members, until its time is over', async () => {
  const { clock, remove, start, store } = cluster({ n2: 9_000, n3: 9_000 });
  await remove(async () => expect(start('n1').beginWrite()).toBe(false));
  clock.now = () => Date.now() + leavingNodeWriteBlockMs + 1;
  expect(start('n1').beginWrite()).toBe(true);
  await expect.poll(() => store.get(leavingNodeGateKey)).toBeUndefined();
});

test('it starts closed if its note about a removal is damaged', () => {
  const { start, store } = cluster({ n2: 9_000, n3: 9_000 });
  vi.spyOn(store, 'get').mockImplementationOnce(() => {
    throw failure('damaged_data');
  });
  expect(start('n1').beginWrite()).toBe(false);
});

test('it takes writes after a restart if its removal was refused', async () => {
  const { remove, start } = cluster({ n2: 9_000, n3: 9_000 });
  await expect(remove(() => Promise.reject(failure('no_leader')))).rejects.toMatchObject({ code: 'no_leader' });
  expect(start('n1').beginWrite()).toBe(true);
});

test('it stays open if its disk fails at the closing, and goes at the next attempt', async () => {
  const { gate, leaving, store } = cluster({ n2: 9_000, n3: 9_000 });
  vi.spyOn(store, 'commit').mockRejectedValue(failure('insufficient_storage'));
  await expect(leaving.remove('n1', async () => {})).rejects.toMatchObject({ code: 'insufficient_storage' });
  expect(gate.isClosed).toBe(false);
  vi.spyOn(store, 'health').mockReturnValue({ kind: 'read_only', cause: 'disk_full', detail: 'ENOSPC' });
  expect(await leaving.remove('n1', async () => {})).toBe('copied');
});

test('it stays if its time was over before its last answer', async () => {
  const { clock, onRequest, remove } = cluster({ n2: 9_000, n3: 9_000 });
  let isClosed = false;
  onRequest.mockImplementation(({ op }) => {
    if (isClosed && op === 'copied') clock.monotonic = () => systemClock.monotonic() + leavingNodeWriteBlockMs;
    isClosed ||= op === 'close';
  });
  const change = vi.fn(async () => {});
  await expect(remove(change)).rejects.toMatchObject({
    code: 'still_filling',
    reason: expect.stringContaining('n1 has taken writes again'),
  });
  expect(change).not.toHaveBeenCalled();
});

test('it stays if a member has joined that was not asked', async () => {
  const { names, onRequest, remove } = cluster({ n2: 9_000, n3: 9_000 });
  onRequest.mockImplementation(({ attempt, op }) => op === 'extent' && attempt !== undefined && names.push('n4'));
  const reason = expect.stringContaining('n4 has just joined');
  await expect(remove()).rejects.toMatchObject({ code: 'still_filling', reason });
});

test('a write that is on its way to the disk at the closing is copied too', async () => {
  const { copies, gate, onRequest, remove, written } = cluster({ n2: 9_000, n3: 9_000 });
  gate.beginWrite();
  const change = vi.fn(async () => {});
  const removal = remove(change);
  await expect.poll(() => gate.isClosed).toBe(true);
  written.changes += 1;
  gate.endWrite();
  onRequest.mockClear();
  await expect.poll(() => onRequest.mock.calls.length).toBeGreaterThan(1);
  expect(change).not.toHaveBeenCalled();
  Object.assign(copies, { n2: 9_001, n3: 9_001 });
  expect(await removal).toBe('copied');
});

test('it stays, and takes writes, while one of them lacks much, or does not say what it has', async () => {
  const { copies, leaving, remove } = cluster({ n2: 9_000, n4: 45 });
  const reason = expect.stringContaining('n4 lacks 8955 of 9000 changes of calendar');
  await expect(remove()).rejects.toMatchObject({ code: 'still_filling', reason });
  copies.n4 = undefined;
  const silent = expect.stringContaining('does not answer');
  await expect(remove()).rejects.toMatchObject({ code: 'still_filling', reason: silent });
  expect(leaving.isLeaving()).toBe(false);
});

test('it stays while one of them lacks documents that a copy passed over, and says whether it helps to ask again', async () => {
  const { leaving, passedOver, remove } = cluster({ n2: 9_000, n3: 9_000 });
  passedOver.n3 = { text: 'looks again for documents of calendar', isMissing: false };
  const looking = { code: 'still_filling', reason: expect.stringContaining('n3 looks again for documents') };
  await expect(remove()).rejects.toMatchObject(looking);
  passedOver.n3 = { text: 'lacks "big" (too deep) of calendar', isMissing: true };
  const missing = { code: 'precondition_failed', reason: expect.stringMatching(/n3 lacks "big".*--force/) };
  await expect(remove()).rejects.toMatchObject(missing);
  expect(leaving.isLeaving()).toBe(false);
  passedOver.n3 = undefined;
  expect(await remove()).toBe('copied');
});

test('it stays while all other owners of a leaderless database reject what it has', async () => {
  const { carts, leaving, remove } = cluster({ n2: 9_000, n3: 9_000 });
  const owners = ['n1', 'n2', 'n3'];
  carts.place = { isOwner: true, isCaughtUp: true, owners, fallbackNodes: [], settings: {} as never };
  const counts = { startedAtMs: 0, elapsedMs: 0, fetched: 0, sent: 1, comparedBytes: 0 };
  const round = { ...counts, outcome: 'repaired', isRejected: true } as const;
  carts.rounds = ['n2', 'n3'].map((peer) => ({ ...round, peer }));
  const reason = expect.stringContaining('n1 has some in calendar that no other owner takes');
  await expect(remove()).rejects.toMatchObject({ code: 'precondition_failed', reason });
  expect(leaving.isLeaving()).toBe(false);
  carts.rounds = [
    { ...round, peer: 'n2' },
    { ...round, peer: 'n3', isRejected: false },
  ];
  expect(await remove()).toBe('copied');
});

test('it stays while nobody else is sure to have the writes of its region', async () => {
  const { copies, region, remove } = cluster({ n2: 45 });
  // n2 is on its way into the region, and has no vote yet.
  region.voters = ['n1'];
  await expect(remove()).rejects.toMatchObject({ code: 'still_filling' });
  // n3 has left the cluster. It and n1 are a majority, and may have writes that n2 lacks.
  region.voters = ['n1', 'n2', 'n3'];
  await expect(remove()).rejects.toMatchObject({ code: 'still_filling' });
  region.voters = ['n1', 'n2'];
  expect(await remove()).toBe('copied');
  region.voters = ['n1'];
  copies.n2 = 9_000;
  expect(await remove()).toBe('copied');
});

test('it stays while its region would have no majority without it', async () => {
  const { region, remove } = cluster({ n2: 9_000, n3: undefined, n4: 9_000 });
  region.voters = ['n1', 'n2', 'n3'];
  region.silent = ['n3'];
  const reason = expect.stringContaining('no majority without it: bring back n3');
  await expect(remove()).rejects.toMatchObject({ code: 'still_filling', reason });
  region.voters = ['n1', 'n2', 'n3', 'n4'];
  expect(await remove()).toBe('copied');
});

test('neither a removal nor a backup waits for a database that no other node copies', async () => {
  const { clock, kept, progress, remove } = cluster({ n2: 9_000, n3: 9_000 });
  kept.push('notes-local-7f');
  const reason = expect.stringContaining('n1 has notes-local-7f, which other nodes do not copy');
  await expect(remove()).rejects.toMatchObject({ code: 'precondition_failed', reason });
  expect(await progress.catchUp()).toEqual(['n1']);
  expect(clock.after).not.toHaveBeenCalled();
});
