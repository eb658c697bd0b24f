/**
 * Single-leader databases of a node. Their writes go through the group's log. Writes that only a deposed leader had come back
 * through the present one.
 */

import type { Cluster } from '../cluster/cluster.ts';
import type { OpenClusterOptions } from '../cluster/open-cluster.ts';
import { leaderWaitMs } from '../config/config.ts';
import { isLogged } from '../config/strategies.ts';
import { isSystemDatabase, type RouteWrites } from '../database/databases.ts';
import type { DocumentEdit } from '../database/model.ts';
import { type CopySource, noCopies } from '../database/repair/mending.ts';
import type { WriteOptions, Writes } from '../database/writing/writes.ts';
import { failure, TercetError } from '../errors/errors.ts';
import type { LogContext, UsedLog } from '../log/replicated-log.ts';
import { LoggedWrites } from '../log/writes/logged-writes.ts';
import { requestPeer } from '../peers/typed-requests.ts';
import type { Strategy } from '../services/strategy.ts';
import { bringBack } from './recovery/bringing-back.ts';
import { RecoveredArrivals } from './recovery/recovered-arrivals.ts';
import { type Late, type LateAnswer, lateWritesMessage } from './recovery/recovery-codec.ts';

export interface SingleLeaderContext extends Pick<LogContext, 'databases' | 'store' | 'log' | 'transport' | 'inbox'> {
  readonly cluster: Cluster;
  readonly replicated: UsedLog;
}

export class SingleLeader implements Strategy {
  readonly #context: SingleLeaderContext;

  constructor(context: SingleLeaderContext) {
    this.#context = context;
  }

  /** Routes the writes of a single-leader database; undefined for any other. */
  readonly routeWrites = (...[database, replication, local]: Parameters<RouteWrites>): Writes | undefined => {
    if (!isLogged(replication)) return undefined;
    const { reference } = replication;
    const { cluster, replicated } = this.#context;
    const ack = () => cluster.ackSettings(database.name);
    const forward = async (edits: readonly DocumentEdit[], options: WriteOptions) =>
      replicated.forward({ name: database.name, reference, settings: ack(), edits }, options);
    const tellsApplied = isSystemDatabase(database.name);
    return new LoggedWrites({ database, reference, ack, log: cluster.log, forward, local, tellsApplied });
  };

  /** A node alone has no copies. Otherwise the leader sends the whole database again: see log/damage-repair.ts. */
  get copies(): CopySource | undefined {
    return this.#context.cluster.status().members.length === 1 ? noCopies : undefined;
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

  readonly openRecovery: OpenClusterOptions['openRecovery'] = (catalog) => {
    const { cluster, databases, inbox, log, replicated, store, transport } = this.#context;
    const arrivals = new RecoveredArrivals({ catalog, databases, log: cluster.log });
    async function ask(late: Late): Promise<LateAnswer> {
      const place = await cluster.leader(leaderWaitMs);
      if (place.kind === 'none' || place.kind === 'removed') throw failure('no_leader');
      if (place.kind === 'here') return arrivals.take(late);
      return requestPeer(transport, place.name, lateWritesMessage, late);
    }
    inbox.answer(lateWritesMessage, (_, late) => arrivals.take(late));
    return async (entries, epoch) =>
      bringBack({ catalog, databases, store, log, ask }, entries, {
        epoch,
        lineage: replicated.group.status().lineage,
      });
  };
}
