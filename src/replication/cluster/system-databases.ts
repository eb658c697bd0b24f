/**
 * Creates the system databases `_users` and `_replicator` in the background; open-cluster-log.ts starts it on every
 * node. `_users` belongs to the group, so that a user who signs up at one node is known at all of them, whichever node
 * fails. Each leader looks for these databases once it is ready, and tries again until they exist.
 *
 * `_replicator` belongs to the group once every member is known to run a release after 0.3.0. A node of 0.3.0 would stop its own
 * replications, and run all those of the group.
 */

import { usesLogReplication } from '../../core/config/strategies.ts';
import { BackgroundTask, type NextTaskRun } from '../../core/runtime/background-task.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import type { Databases } from '../../storage/database/databases.ts';
import type { RaftGroup } from '../log/group/raft-group.ts';
import type { ClusterNode } from './cluster.ts';
import type { MemberReleases } from './member-releases.ts';

const retryMs = 1_000;
const upgradePollMs = 100;

export interface SystemDatabaseCreatorContext {
  readonly cluster: ClusterNode;
  readonly group: Pick<RaftGroup, 'status' | 'onChange'>;
  readonly databases: Databases;
  /** Absent: the cluster is opened without replications. */
  readonly releases?: Pick<MemberReleases, 'runsAtLeast'> | undefined;
  readonly clock: Clock;
  readonly log: Logger;
}

/** A node without peers leads already, so its databases exist before the first request. */
export async function startSystemDatabaseCreator(
  context: SystemDatabaseCreatorContext,
): Promise<SystemDatabaseCreator> {
  const opened = new SystemDatabaseCreator(context);
  opened.wake();
  await opened.idle();
  return opened;
}

class SystemDatabaseCreator extends BackgroundTask {
  readonly #context: SystemDatabaseCreatorContext;
  readonly #stopListening: () => void;

  constructor(context: SystemDatabaseCreatorContext) {
    super({
      clock: context.clock,
      run: () => this.#createMissing(),
      onFailure: (err) => context.log.warn({ err }, 'a system database could not be created yet'),
      backoff: { firstMs: retryMs },
    });
    this.#context = context;
    this.#stopListening = context.group.onChange(() => this.wake());
  }

  override close(): Promise<void> {
    this.#stopListening();
    return super.close();
  }

  get #leads(): boolean {
    return !this.isClosed && this.#context.group.status().leaderReady;
  }

  /** False: a member may still run 0.3.0. */
  async #shareReplicator(): Promise<boolean> {
    const { cluster, databases, releases } = this.#context;
    const name = '_replicator';
    if (releases === undefined || usesLogReplication(databases.replication(name))) return true;
    if (!cluster.status().members.every((member) => releases.runsAtLeast(member.name, '0.4.0'))) return false;
    // A restore makes it multi-leader while it is each node's own. Each node keeps its documents at this drop.
    if (cluster.isInCatalog(name)) await cluster.deleteDatabase(name);
    await cluster.createSystemDatabase(name);
    return true;
  }

  async #createMissing(): Promise<NextTaskRun | undefined> {
    const { cluster } = this.#context;
    const waitsForUpgrade = this.#leads && !(await this.#shareReplicator());
    if (this.#leads && !cluster.isInCatalog('_users')) await cluster.createSystemDatabase('_users');
    return this.#leads && waitsForUpgrade ? { afterMs: upgradePollMs } : undefined;
  }
}
