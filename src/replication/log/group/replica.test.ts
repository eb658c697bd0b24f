import { expect, it } from 'vitest';
import type { NodeId } from '../../../core/replication/replication-core.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import { systemRandom } from '../../../core/runtime/system-random.ts';
import { createMemoryStore } from '../../../storage/store/memory-store.ts';
import { clusterRaftGroupNumber } from './group-numbers.ts';
import { decodeRaftLog } from './log-storage.ts';
import {
  asLogIndex,
  asRaftTerm,
  type RaftLogEntry,
  type RaftMember,
  type RaftSnapshotMetadata,
} from './raft/log-entry.ts';
import { raftDefaults } from './raft/state.ts';
import { RaftInstance, type RaftLogWithDurableState } from './replica.ts';

const [self, other] = ['n1#00000001', 'n2#00000001'] as NodeId[] as [NodeId, NodeId];
const lineage = asRaftTerm(1_000_000);
const members: readonly RaftMember[] = [
  { id: self, kind: 'voter' },
  { id: other, kind: 'voter' },
];

/** A log through index 5, all of it applied. */
function writtenLog(): RaftLogWithDurableState {
  const start: RaftSnapshotMetadata = {
    index: asLogIndex(0),
    term: asRaftTerm(0),
    membership: { members, lineage: asRaftTerm(0) },
    epochs: [],
  };
  const entries = [1, 2, 3, 4, 5].map((index): RaftLogEntry => {
    return { index: asLogIndex(index), term: asRaftTerm(1), body: { kind: 'data', data: new Uint8Array([index]) } };
  });
  const hardState = { term: asRaftTerm(1), vote: undefined, lineage: asRaftTerm(0) };
  const bounds = { start: asLogIndex(0), last: asLogIndex(5) };
  return { ...decodeRaftLog([]), bounds, durable: { hardState, start, entries } };
}

function startReplica() {
  const gate = { isOpen: true, open: () => {} };
  const opened = new Promise<void>((resolve) => {
    gate.open = resolve;
  });
  const store = createMemoryStore({ sync: async () => (gate.isOpen ? undefined : opened) });
  const replica = new RaftInstance({
    group: clusterRaftGroupNumber,
    self,
    raft: raftDefaults,
    tickMs: 1_000,
    store,
    clock: systemClock,
    random: systemRandom,
    stateMachine: { appliedIndex: () => 5, enterLineage: async () => {}, apply: async () => {} },
    read: writtenLog(),
    send: () => {},
    notice: () => {},
    isApplyAwaited: () => false,
    becomesVisible: () => {},
    applied: () => {},
    failed: (error) => {
      throw error;
    },
    broken: (error) => {
      throw error;
    },
  });
  replica.start();
  return { gate, replica };
}

const forced: RaftSnapshotMetadata = {
  index: asLogIndex(3),
  term: lineage,
  membership: { members, lineage },
  epochs: [],
};

function fence(replica: RaftInstance): void {
  const stamp = { term: lineage, lineage };
  replica.receive(other, { kind: 'heartbeat_request', ...stamp, commit: asLogIndex(0), round: 0 });
}

it('does not count what a forced membership went on without, from the moment the core takes a snapshot for it', async () => {
  const { gate, replica } = startReplica();
  fence(replica);
  expect(replica.appliedIndex).toBe(5);
  gate.isOpen = false;
  const installing = replica.installSnapshot({ point: forced, scope: 'whole' }, []);
  // The core knows the forced membership by now, and would confirm reads at index 3 or 4.
  expect(replica.raft.memberships.at(-1)?.membership.lineage).toBe(lineage);
  expect(replica.appliedIndex).toBe(0);
  gate.open();
  const visible = await installing;
  expect(replica.appliedIndex).toBe(0);
  visible?.();
  expect(replica.appliedIndex).toBe(3);
  await replica.stop();
});

it('installs nothing that the core has no place for any more', async () => {
  const { replica } = startReplica();
  expect(await replica.installSnapshot({ point: forced, scope: 'whole' }, [])).toBeUndefined();
  expect(await replica.installSnapshot({ point: forced, scope: 'changes' }, [])).toBeUndefined();
  fence(replica);
  expect(await replica.installSnapshot({ point: forced, scope: 'changes' }, [])).toBeUndefined();
  expect(replica.appliedIndex).toBe(5);
  expect(await replica.installSnapshot({ point: forced, scope: 'whole' }, [])).toBeDefined();
  await replica.stop();
});
