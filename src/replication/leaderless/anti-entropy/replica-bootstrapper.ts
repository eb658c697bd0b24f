/**
 * The background task that bootstraps a leaderless replica after a lost disk or on a new owner. It runs anti-entropy
 * with the other owners, even where that is switched off, until the replica may count for reads (core/leaderless/bootstrap.ts).
 * `openLeaderlessStrategy` starts it. Progress is kept in memory only, so a restart begins again.
 */

import { TercetError } from '../../../core/errors/errors.ts';
import {
  type BootstrapSourceReport,
  bootstrapSourcesNeeded,
  canBootstrapFromOwner,
  ReplicaBootstrapState,
} from '../../../core/leaderless/bootstrap.ts';
import { BackgroundTask } from '../../../core/runtime/background-task.ts';
import { forEachConcurrently } from '../../../core/runtime/bounded-concurrency.ts';
import type { Logger } from '../../../core/runtime/logger.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import { type PeerRequester, sendPeerRequest } from '../../peers/typed-requests.ts';
import type { ReplicaBootstrapProgress } from '../../services/leaderless-services.ts';
import { type ReplicaCaughtUpStatus, replicaControlPeerRequest } from '../messages/control-messages.ts';
import type { PeerLivenessMonitor } from '../owners/liveness-monitor.ts';
import type { LeaderlessReplicaSet, LeaderlessReplicaSetRegistry } from '../owners/replica-sets.ts';
import type { AntiEntropyScheduler } from './anti-entropy-scheduler.ts';

export interface ReplicaBootstrapperOptions {
  readonly sets: LeaderlessReplicaSetRegistry;
  readonly antiEntropy: Pick<AntiEntropyScheduler, 'compare'>;
  readonly liveness: Pick<PeerLivenessMonitor, 'isSuspected'>;
  /** Whether the node still replays the cluster's log, and so may know the owners of long ago. */
  readonly isReplaying: () => boolean;
  /** The nodes on which a check has found an odd copy in this database. */
  readonly oddNodesOf: (database: string) => readonly string[];
  readonly transport: PeerRequester;
  readonly clock: Clock;
  readonly log: Logger;
  readonly onDefect: (error: unknown) => void;
  /** Time between two attempts. */
  readonly retryMs: number;
}

/** Small databases that bootstrap at the same time share their frames and fsyncs. */
const bootstrappedAtOnce = 128;

interface Bootstrap {
  readonly startedAtMs: number;
  readonly state: ReplicaBootstrapState;
  currentSource: string | null;
  expected: number | null;
  error: string | null;
}

export class ReplicaBootstrapper extends BackgroundTask {
  readonly #options: ReplicaBootstrapperOptions;
  /** By identity of the database. */
  readonly #bootstraps = new Map<string, Bootstrap>();

  constructor(options: ReplicaBootstrapperOptions) {
    const { clock, onDefect, retryMs } = options;
    super({ clock, run: () => this.#bootstrapAll(), onFailure: onDefect, pace: { beatMs: retryMs } });
    this.#options = options;
  }

  /** Undefined: the replica has everything that it once acknowledged, or this node is no owner. */
  progress(set: LeaderlessReplicaSet): ReplicaBootstrapProgress | undefined {
    if (!set.isOwner || set.isCaughtUp) return undefined;
    const { error, expected, state, currentSource, startedAtMs } = this.#bootstrapOf(set);
    const taken = state.copiedSources();
    const needed = Math.max(0, bootstrapSourcesNeeded(set.settings) - taken.filter(({ isWhole }) => isWhole).length);
    const documents = set.database.documentCount();
    return { startedAtMs, present: currentSource, taken, needed, documents, expected, error };
  }

  /** Whether the replica bootstraps, and has still to take everything from that owner. */
  willFetch(set: LeaderlessReplicaSet | undefined, peer: string): boolean {
    if (set === undefined || !set.isOwner || set.isCaughtUp || !set.owners.includes(peer)) return false;
    const state = this.#bootstraps.get(set.identity)?.state;
    return state?.isFor(set) !== true || state.needsCopyFrom(peer);
  }

  async #bootstrapAll(): Promise<void> {
    const { isReplaying, log, sets } = this.#options;
    if (isReplaying()) return;
    await forEachConcurrently(sets.bootstrapping(), bootstrappedAtOnce, async (name) => {
      const set = sets.of(name);
      if (this.isClosed || set === undefined || !set.isOwner || set.isCaughtUp) return;
      const bootstrap = this.#bootstrapOf(set);
      try {
        await this.#bootstrap(set, bootstrap);
      } catch (error) {
        // The database was deleted, the disk refuses, or the peer went away: the next attempt tries again.
        if (!(error instanceof TercetError || error instanceof PeerRequestError)) throw error;
        bootstrap.error = error.message;
        log.warn({ err: error, database: set.database.name }, 'a replica cannot bootstrap yet');
      } finally {
        bootstrap.currentSource = null;
      }
    });
  }

  #bootstrapOf(set: LeaderlessReplicaSet): Bootstrap {
    const known = this.#bootstraps.get(set.identity);
    if (known?.state.isFor(set) === true) return known;
    const startedAtMs = this.#options.clock.now();
    const state = new ReplicaBootstrapState(set);
    const bootstrap: Bootstrap = { startedAtMs, state, currentSource: null, expected: null, error: null };
    this.#bootstraps.set(set.identity, bootstrap);
    return bootstrap;
  }

  async #bootstrap(set: LeaderlessReplicaSet, bootstrap: Bootstrap): Promise<void> {
    const { antiEntropy, liveness, log, oddNodesOf, sets } = this.#options;
    const { state } = bootstrap;
    const isEnough = () => state.isComplete(set.settings, sets.byIdentity(set.identity) ?? set);
    // A replica keeps the first bytes that it gets for a revision, and would show the odd ones to readers.
    const odd = oddNodesOf(set.database.name);
    const owners = set.owners.toSorted((one, other) => Number(odd.includes(one)) - Number(odd.includes(other)));
    for (const peer of owners) {
      if (peer === sets.self || !state.needsCopyFrom(peer) || liveness.isSuspected(peer)) continue;
      bootstrap.currentSource = peer;
      const { documents, ...source } = await this.#requestReadiness(set, peer);
      if (!canBootstrapFromOwner(source, sets.self)) continue;
      bootstrap.expected = Math.max(bootstrap.expected ?? 0, documents);
      const { error = null, outcome } = await antiEntropy.compare(set, peer);
      bootstrap.error = error;
      if (outcome !== 'failed') state.recordCopied(source);
      if (isEnough()) break;
    }
    if (!isEnough()) return;
    if (state.isDataLost(sets.beganEmpty(set))) {
      await set.database.recordLostData();
      log.warn({ database: set.database.name }, 'all copies of a database were lost: restore it from a backup');
    }
    await set.database.leaderless?.noteWhole(set.since);
    sets.onCaughtUp(set);
    set.database.resolveConflicts();
    this.#bootstraps.delete(set.identity);
    log.info(
      { database: set.database.name, from: state.copiedSources().map(({ node }) => node) },
      'a replica has caught up',
    );
  }

  /** Has to be asked before the comparison, which then finds everything that the peer had when it answered. */
  async #requestReadiness(
    { identity }: LeaderlessReplicaSet,
    node: string,
  ): Promise<BootstrapSourceReport & { readonly documents: number }> {
    const { sets, transport } = this.#options;
    const report = await requestCaughtUpStatus(transport, { peer: node, identity });
    const { documents = 0, hasLostData = false, isWhole = false, owners = [sets.self] } = report ?? {};
    return { node, documents, hasLostData, isWhole, owners };
  }
}

/** Undefined: the peer sent another kind of answer. @throws PeerRequestError */
export async function requestCaughtUpStatus(
  transport: PeerRequester,
  { identity, peer }: Readonly<Record<'identity' | 'peer', string>>,
  timeoutMs?: number,
): Promise<ReplicaCaughtUpStatus | undefined> {
  const request = { op: 'standing', identity } as const;
  const response = await sendPeerRequest(transport, peer, replicaControlPeerRequest, request, timeoutMs);
  return response.kind === 'standing' ? response : undefined;
}
