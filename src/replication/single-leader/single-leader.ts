/**
 * The single-leader replication strategy, which node.ts registers beside the other two. It routes the writes of such databases
 * through the cluster's Raft log, and recovers writes that only a deposed leader had.
 */

import { leaderWaitTimeoutMs } from '../../core/config/config.ts';
import { usesLogReplication } from '../../core/config/strategies.ts';
import { failure, TercetError } from '../../core/errors/errors.ts';
import { isSystemDatabase, type WritePathFactory } from '../../storage/database/databases.ts';
import type { DocumentEdit } from '../../storage/database/model.ts';
import { emptyRepairCopyFetcher, type RepairCopyFetcher } from '../../storage/database/repair/replica-repairer.ts';
import type { DatabaseWriteOptions, DatabaseWritePath } from '../../storage/database/writing/write-path.ts';
import type { ClusterNode } from '../cluster/cluster.ts';
import type { OpenClusterRaftLogOptions } from '../cluster/open-cluster-log.ts';
import type { RaftLogSubsystemContext, RaftLogSubsystemHandle } from '../log/replicated-log.ts';
import { RaftDatabaseWritePath } from '../log/writes/raft-log-write-path.ts';
import { sendPeerRequest } from '../peers/typed-requests.ts';
import type { ReplicationStrategy } from '../services/strategy.ts';
import { RecoveredWriteReceiver } from './recovery/recovered-write-receiver.ts';
import { recoverDeposedLeaderWrites } from './recovery/recovered-write-sender.ts';
import {
  type DeposedLeaderWrite,
  type DeposedLeaderWriteResponse,
  deposedLeaderWritesPeerRequest,
} from './recovery/recovery-codec.ts';

export interface SingleLeaderStrategyContext
  extends Pick<RaftLogSubsystemContext, 'databases' | 'store' | 'log' | 'transport' | 'inbox'> {
  readonly cluster: ClusterNode;
  readonly replicated: RaftLogSubsystemHandle;
}

export class SingleLeaderStrategy implements ReplicationStrategy {
  readonly #context: SingleLeaderStrategyContext;

  constructor(context: SingleLeaderStrategyContext) {
    this.#context = context;
  }

  /** Routes the writes of a single-leader database; undefined for any other. */
  readonly routeWrites = (
    ...[database, replication, local]: Parameters<WritePathFactory>
  ): DatabaseWritePath | undefined => {
    if (!usesLogReplication(replication)) return undefined;
    const { reference } = replication;
    const { cluster, replicated } = this.#context;
    const ack = () => cluster.ackSettings(database.name);
    const forward = async (edits: readonly DocumentEdit[], options: DatabaseWriteOptions) =>
      replicated.forward({ name: database.name, reference, settings: ack(), edits }, options);
    const acksAfterApply = isSystemDatabase(database.name);
    return new RaftDatabaseWritePath({ database, reference, ack, log: cluster.log, forward, local, acksAfterApply });
  };

  /** A node alone has no copies. Otherwise the leader sends the whole database again: see log/damaged-replica-refetcher.ts. */
  get copies(): RepairCopyFetcher | undefined {
    return this.#context.cluster.status().members.length === 1 ? emptyRepairCopyFetcher : undefined;
  }

  /** Has nothing to do: the log brings every revision here, in order. */
  async fetchMissing(): Promise<void> {}

  async catchUp(): Promise<readonly string[]> {
    try {
      await this.#context.cluster.readBarrier();
      return [];
    } catch (cause) {
      if (!(cause instanceof TercetError)) throw cause;
      return [`the last writes of single-leader databases: ${cause.reason}`];
    }
  }

  readonly openRecovery: OpenClusterRaftLogOptions['openRecovery'] = (catalog) => {
    const { cluster, databases, inbox, log, replicated, store, transport } = this.#context;
    const receiver = new RecoveredWriteReceiver({ catalog, databases, log: cluster.log });
    async function sendToLeader(write: DeposedLeaderWrite): Promise<DeposedLeaderWriteResponse> {
      const leader = await cluster.leader(leaderWaitTimeoutMs);
      if (leader.kind === 'none' || leader.kind === 'removed') throw failure('no_leader');
      if (leader.kind === 'here') return receiver.take(write);
      return sendPeerRequest(transport, leader.name, deposedLeaderWritesPeerRequest, write);
    }
    inbox.handleRequest(deposedLeaderWritesPeerRequest, (_, write) => receiver.take(write));
    return async (entries, epoch) =>
      recoverDeposedLeaderWrites({ catalog, databases, store, log, sendToLeader }, entries, {
        epoch,
        lineage: replicated.group.status().lineage,
      });
  };
}
