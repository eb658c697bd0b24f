/**
 * A log without elections, for the tests of `src/replication/cluster`: each proposal is committed, and a test says where and when it is
 * applied.
 */

import { randomUUID } from 'node:crypto';
import { failure } from '../../src/core/errors/errors.ts';
import type { NodeId } from '../../src/core/replication/replication-core.ts';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { systemRandom } from '../../src/core/runtime/system-random.ts';
import { NodeAddressBook } from '../../src/replication/cluster/address-book.ts';
import { ClusterNode } from '../../src/replication/cluster/cluster.ts';
import {
  CatalogStateMachine,
  type CatalogStateMachineContext,
} from '../../src/replication/log/catalog/catalog-state-machine.ts';
import type { AckPolicyWithTimeout } from '../../src/replication/log/group/raft/ack-policy.ts';
import { asLogIndex, asRaftTerm } from '../../src/replication/log/group/raft/log-entry.ts';
import type {
  CommittedLogEntry,
  RaftGroup,
  RaftMemberStatus,
  RaftNodeStatus,
  RaftProposalResult,
} from '../../src/replication/log/group/raft-group.ts';
import type { RaftStatusSummary } from '../../src/replication/log/group/status.ts';
import type { RaftLogSubsystemHandle } from '../../src/replication/log/replicated-log.ts';
import { RaftCommandProposer } from '../../src/replication/log/writes/command-proposer.ts';
import { PeerInbox } from '../../src/replication/peers/inbox.ts';
import { noopPeerTransport } from '../../src/replication/peers/peer-transport.ts';
import { SingleLeaderStrategy } from '../../src/replication/single-leader/single-leader.ts';
import type { Databases } from '../../src/storage/database/databases.ts';
import type { MemoryStore } from '../../src/storage/store/memory-store.ts';
import { createMemoryStore } from '../../src/storage/store/memory-store.ts';
import { createTestDatabases, openTestDatabases } from './memory-database.ts';

export interface ScriptedLogReplica {
  readonly store: MemoryStore;
  readonly databases: Databases;
  readonly catalog: CatalogStateMachine;
}

/** One leader and any number of followers over one shared log. */
export class ScriptedRaftLog {
  readonly entries: CommittedLogEntry[] = [];
  /** The answer to proposals; the default acknowledges them. */
  answer: (entry: CommittedLogEntry, ack: AckPolicyWithTimeout) => RaftProposalResult = acknowledged;
  leads = true;
  /** False: a majority does not confirm that it still leads. */
  confirms = true;
  /** False: entries are not applied while a caller waits for them. */
  catchesUp = true;
  lineage = 0;
  members: readonly RaftMemberStatus[] = voters;
  readonly #waiting = new Set<() => void>();
  #leader: ScriptedLogReplica | undefined;
  #applying: Promise<void> = Promise.resolve();

  /** Opens the replica that applies proposals at once. */
  async openLeader(): Promise<ScriptedLogReplica & { readonly cluster: ClusterNode }> {
    const store = createMemoryStore();
    const databases = createTestDatabases(store);
    const group = this.#group();
    const common = {
      store,
      databases,
      clock: systemClock,
      random: systemRandom,
      transport: noopPeerTransport,
      group: () => group,
      removal: () => undefined,
      addresses: new NodeAddressBook({ self: 'n1', url: undefined, fixed: [], learned: [] }),
    };
    const replicated: RaftLogSubsystemHandle = {
      group,
      removal: common.removal,
      commands: new RaftCommandProposer({ ...common, isOpen: () => true, tickMs: 50 }),
      forward: () => Promise.reject(failure('not_leader')),
    };
    const cluster = new ClusterNode(replicated, {
      ...common,
      hasSecret: false,
      followerWrites: 'forward',
      leaderChoice: 'elected',
      readLease: false,
      peerHeaders: () => ({}),
      placeOwners: ({ n, nodes }) => nodes.slice(0, n),
    });
    const singleLeader = new SingleLeaderStrategy({
      ...common,
      cluster,
      replicated,
      inbox: new PeerInbox('n1'),
      log: console,
    });
    await databases.open((...routed) => singleLeader.routeWrites(...routed) ?? cluster.routeWrites(...routed));
    const replica = replicaOver(store, databases);
    this.#leader = replica;
    return { ...replica, cluster };
  }

  /** Resolves when the leader has applied everything. */
  async whenApplied(): Promise<void> {
    await this.#applying;
  }

  #group(): RaftGroup {
    const status = () => this.#status();
    return {
      status,
      statusSummary: () => this.#statusSummary(),
      renewedDisk: () => undefined,
      propose: (data, ack) => this.#propose(data, ack),
      readBarrier: async () => {
        if (!this.confirms) throw failure('service_unavailable');
        return { index: this.entries.length, by: 'quorum' };
      },
      appliedThrough: async (index) => {
        if (!this.catchesUp) throw failure('service_unavailable');
        await this.#appliedThrough(index);
      },
      whenAppliedOrDeposed: (index, callback) => {
        if (this.leads) void this.#appliedThrough(index).then(callback);
        else callback();
      },
      expedite: () => () => undefined,
      peerGone: () => undefined,
      handOver: async () => undefined,
      committedMembership: () => ({
        founders: [],
        index: 0,
        lineage: 0,
        members: this.members.map(({ id }) => id as NodeId),
      }),
      stalenessMs: () => 0,
      onChange: () => () => undefined,
      snapshotMetadataAt: () => undefined,
      installSnapshot: async () => undefined,
      receive: () => undefined,
      serve: () => undefined,
      close: async () => undefined,
      ...membership,
    };
  }

  #statusSummary(): RaftStatusSummary {
    const { applied, epochs, leader, leaderReady, term } = this.#status();
    return {
      epochs,
      visible: { index: asLogIndex(applied), term: asRaftTerm(term) },
      leader,
      term,
      leaderReady,
      removal: undefined,
    };
  }

  #status(): RaftNodeStatus {
    const applied = this.#leader?.catalog.appliedIndex() ?? 0;
    const last = this.entries.length;
    const epochs = [{ term: asRaftTerm(1), leader: 'n1#0' as never, firstIndex: asLogIndex(1) }];
    return {
      self: 'n1',
      id: 'n1#0',
      role: 'leader',
      term: 1,
      lineage: this.lineage,
      leader: 'n1',
      commit: last,
      applied,
      lastIndex: last,
      lastTerm: 1,
      epochs,
      members: this.members,
      leaderReady: this.leads,
      founded: true,
      awaitsAdmission: false,
      fencedOut: false,
      stopped: false,
    };
  }

  async #propose(data: Uint8Array, ack: AckPolicyWithTimeout): Promise<RaftProposalResult> {
    const entry: CommittedLogEntry = { index: asLogIndex(this.entries.length + 1), term: asRaftTerm(1), data };
    const result = this.answer(entry, ack);
    if (result.kind === 'rejected') return result;
    this.entries.push(entry);
    this.#applying = this.#applying.then(async () => {
      await this.#leader!.catalog.apply([entry], entry, () => true);
      for (const wake of [...this.#waiting]) wake();
    });
    return result;
  }

  async #appliedThrough(index: number): Promise<void> {
    while (this.#leader!.catalog.appliedIndex() < index) {
      await new Promise<void>((resolve) => {
        const wake = () => {
          this.#waiting.delete(wake);
          resolve();
        };
        this.#waiting.add(wake);
      });
    }
  }
}

const voters = ['n1#00000001', 'n2#00000002', 'n3#00000003'].map((id) => {
  return { id, name: id.slice(0, 2), kind: 'voter', url: undefined } as const;
});

const membership: Pick<
  RaftGroup,
  'transferLeadership' | 'promote' | 'forcePromotion' | 'survey' | 'addMember' | 'promoteLearner' | 'removeMember'
> = {
  survey: async () => [],
  transferLeadership: async () => 'done',
  promote: async () => 'already_leader',
  forcePromotion: async () => 'elected',
  addMember: async () => 'committed',
  promoteLearner: async () => 'committed',
  removeMember: async () => 'committed',
};

function acknowledged({ index, term }: CommittedLogEntry, { policy }: AckPolicyWithTimeout): RaftProposalResult {
  const receipt = { index, term, policy, durableOn: [], committed: true };
  return { kind: 'acknowledged', outcome: 'met', receipt, index, term };
}

/** Opens a replica that follows: a test applies the log's entries to it. */
export async function openScriptedFollower(
  store: MemoryStore = createMemoryStore(),
  keepsDropped?: CatalogStateMachineContext['keepsDropped'],
): Promise<ScriptedLogReplica> {
  return replicaOver(store, await openTestDatabases(store), keepsDropped);
}

function replicaOver(
  store: MemoryStore,
  databases: Databases,
  keepsDropped?: CatalogStateMachineContext['keepsDropped'],
): ScriptedLogReplica {
  const onMovedAside = () => undefined;
  return {
    store,
    databases,
    catalog: new CatalogStateMachine({
      self: 'n1',
      store,
      databases,
      diskUuid: randomUUID(),
      onMovedAside,
      keepsDropped,
    }),
  };
}

/** Applies entries in batches of these sizes, the last one repeated as often as needed. */
export async function applyEntriesInBatches(
  { catalog }: ScriptedLogReplica,
  entries: readonly CommittedLogEntry[],
  sizes: readonly number[],
): Promise<void> {
  let left = entries;
  for (let batch = 0; left.length > 0; batch += 1) {
    const size = sizes[Math.min(batch, sizes.length - 1)]!;
    const part = left.slice(0, size);
    await catalog.apply(part, part.at(-1)!, () => true);
    left = left.slice(size);
  }
}
