/**
 * Single-leader databases of a node. Their writes go through the group's log. Writes that only a deposed leader had come back
 * through the present one.
 */

import type { Cluster } from '../cluster/cluster.ts';
import type { ContentParts, LoggedContent } from '../cluster/open-cluster.ts';
import { leaderWaitMs } from '../config.ts';
import { isSystemDatabase, type RouteWrites } from '../database/databases.ts';
import { type CopySource, noCopies } from '../database/mending.ts';
import type { DocumentEdit } from '../database/model.ts';
import type { WriteOptions, Writes } from '../database/writes.ts';
import { failure, TercetError } from '../errors.ts';
import { ForwardedEdits, type ForwardedEditsContext } from '../log/writes/forwarded-edits.ts';
import { LoggedWrites } from '../log/writes/logged-writes.ts';
import { PeerRefusal } from '../peers/peer-acceptor.ts';
import type { Clock } from '../runtime/ports.ts';
import type { Strategy } from '../services/strategy.ts';
import { isLogged } from '../strategies.ts';
import { bringBack } from './recovery/bringing-back.ts';
import { RecoveredArrivals } from './recovery/recovered-arrivals.ts';
import {
  decodeLate,
  decodeLateAnswer,
  encodeLate,
  encodeLateAnswer,
  type Late,
  type LateAnswer,
} from './recovery/recovery-codec.ts';

/**
 * Kind of the request that brings late writes of a deposed leader to the present one. Kind 32 was an earlier form, which no node
 * answers any more: it did not say enough to tell databases apart.
 */
export const RECOVERED_KIND = 36;
const recoveryPatience = { timeoutMs: 15_000 };
/**
 * Kind of the request that brings edits of a follower to the leader. Kind 34 was an earlier form, which no node answers any more.
 */
const EDIT_KIND = 35;

export interface SingleLeaderContext {
  readonly cluster: Cluster;
  readonly clock: Clock;
  readonly requireWriter: ForwardedEditsContext['requireWriter'];
}

export class SingleLeader implements Strategy {
  readonly #context: SingleLeaderContext;
  #forwarded: ForwardedEdits | undefined;

  constructor(context: SingleLeaderContext) {
    this.#context = context;
  }

  /** Routes the writes of a single-leader database; undefined for any other. */
  readonly routeWrites = (...[database, replication, local]: Parameters<RouteWrites>): Writes | undefined => {
    if (!isLogged(replication)) return undefined;
    const { reference } = replication;
    const { cluster } = this.#context;
    const ack = () => cluster.ackSettings(database.name);
    const forward = async (edits: readonly DocumentEdit[], options: WriteOptions) => {
      if (this.#forwarded === undefined) throw failure('not_leader');
      return this.#forwarded.forward({ name: database.name, reference, settings: ack(), edits }, options);
    };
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

  /** Opens the content of these databases in the node's group: see {@link LoggedContent}. */
  readonly openContent = (parts: ContentParts): LoggedContent => {
    const { catalog, databases, group, log, onDefect, request, store } = parts;
    const { clock, cluster, requireWriter } = this.#context;
    const arrivals = new RecoveredArrivals({ catalog, databases, log: cluster.log });
    async function ask(late: Late): Promise<LateAnswer> {
      const place = await cluster.leader(leaderWaitMs);
      if (place.kind === 'none' || place.kind === 'removed') throw failure('no_leader');
      if (place.kind === 'here') return arrivals.take(late);
      return decodeLateAnswer(await request(place.name, RECOVERED_KIND, encodeLate(late), recoveryPatience));
    }

    return {
      begin: () => {
        this.#forwarded = new ForwardedEdits({
          clock,
          databases: () => databases,
          requireWriter,
          onDefect,
          request: (peer, bytes, timeoutMs) => request(peer, EDIT_KIND, bytes, { timeoutMs }),
          leader: () => group().standing().leader,
          requireLeading: () => cluster.log.requireLeading(),
          onLeaderChange: (listener) => cluster.onLeaderChange(listener),
        });
      },
      serve: (kind, bytes) => {
        if (kind === EDIT_KIND) return this.#forwarded?.serve(bytes);
        return kind === RECOVERED_KIND ? serveRecovery(arrivals, bytes) : undefined;
      },
      onRecovered: (entries, epoch) =>
        bringBack({ catalog, databases, store, log, ask }, entries, {
          epoch,
          lineage: group().status().lineage,
        }),
      close: () => this.#forwarded?.close(),
    };
  };
}

async function serveRecovery(arrivals: RecoveredArrivals, bytes: Uint8Array): Promise<Uint8Array> {
  // The bytes are a view of a larger buffer. The copy can be kept until it is logged.
  return encodeLateAnswer(await arrivals.take(decodeLate(bytes.slice())).catch(notTaken));
}

/** The deposed leader offers refused writes again, which does no harm. Any other error is a defect. */
function notTaken(cause: unknown): never {
  throw cause instanceof TercetError ? new PeerRefusal(cause.reason, { cause }) : cause;
}
