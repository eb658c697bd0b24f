/**
 * Fills replicas whose disk was lost: compares them with the other owners until they may count for reads again
 * (leaderless/core/rejoining.ts), even where anti-entropy is switched off. Progress is kept in memory only, so a restart begins
 * again.
 */

import { TercetError } from '../../errors/errors.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import { type PeerRequester, requestPeer } from '../../peers/typed-requests.ts';
import { BackgroundTask } from '../../runtime/background-task.ts';
import type { Log } from '../../runtime/log.ts';
import type { Clock } from '../../runtime/ports.ts';
import { eachSideBySide } from '../../runtime/side-by-side.ts';
import type { FillProgress } from '../../services/leaderless-services.ts';
import { type AskedOwner, Filling, mayFill, peersToRejoin } from '../core/rejoining.ts';
import { replicaQuestionMessage, type ToldStanding } from '../messages/questions.ts';
import type { Liveness } from '../owners/liveness.ts';
import type { ReplicaSet, ReplicaSets } from '../owners/replica-sets.ts';
import type { AntiEntropy } from './anti-entropy.ts';

export interface RejoiningOptions {
  readonly sets: ReplicaSets;
  readonly antiEntropy: Pick<AntiEntropy, 'compare'>;
  readonly liveness: Pick<Liveness, 'isSuspected'>;
  /** Whether the node still replays the cluster's log, and so may know the owners of long ago. */
  readonly isReplaying: () => boolean;
  readonly transport: PeerRequester;
  readonly clock: Clock;
  readonly log: Log;
  readonly onDefect: (error: unknown) => void;
  /** Time between two attempts. */
  readonly retryMs: number;
}

/** Small databases that are filled at the same time share their frames and fsyncs. */
const filledAtOnce = 32;

/** See FillProgress. */
interface Fill {
  readonly startedAtMs: number;
  readonly filling: Filling;
  present: string | null;
  expected: number | null;
  error: string | null;
}

export class Rejoining extends BackgroundTask {
  readonly #options: RejoiningOptions;
  /** By identity of the database. */
  readonly #fills = new Map<string, Fill>();

  constructor(options: RejoiningOptions) {
    const { clock, onDefect, retryMs } = options;
    super({ clock, run: () => this.#fillAll(), onFailure: onDefect, pace: { beatMs: retryMs } });
    this.#options = options;
  }

  /** Undefined: the replica has everything that it once acknowledged, or this node is no owner. */
  progress(set: ReplicaSet): FillProgress | undefined {
    if (!set.isOwner || set.isWhole) return undefined;
    const { error, expected, filling, present, startedAtMs } = this.#fillOf(set);
    const taken = filling.taken();
    const needed = Math.max(0, peersToRejoin(set.settings) - taken.filter(({ isWhole }) => isWhole).length);
    const documents = set.database.documentCount();
    return { startedAtMs, present, taken, needed, documents, expected, error };
  }

  async #fillAll(): Promise<void> {
    const { isReplaying, log, sets } = this.#options;
    if (isReplaying()) return;
    await eachSideBySide(sets.unfilled(), filledAtOnce, async (set) => {
      if (this.isClosed) return;
      const fill = this.#fillOf(set);
      try {
        await this.#fill(set, fill);
      } catch (error) {
        // The database was deleted, the disk refuses, or the peer went away: the next attempt tries again.
        if (!(error instanceof TercetError || error instanceof PeerRequestError)) throw error;
        fill.error = error.message;
        log.warn({ err: error, database: set.database.name }, 'a replica cannot bootstrap yet');
      } finally {
        fill.present = null;
      }
    });
  }

  #fillOf(set: ReplicaSet): Fill {
    const known = this.#fills.get(set.identity);
    if (known?.filling.isFor(set) === true) return known;
    const startedAtMs = this.#options.clock.now();
    const filling = new Filling(set);
    const fill: Fill = { startedAtMs, filling, present: null, expected: null, error: null };
    this.#fills.set(set.identity, fill);
    return fill;
  }

  async #fill(set: ReplicaSet, fill: Fill): Promise<void> {
    const { antiEntropy, liveness, log, sets } = this.#options;
    const { filling } = fill;
    const isEnough = () => filling.isEnough(set.settings, sets.byIdentity(set.identity) ?? set);
    for (const peer of set.owners) {
      if (peer === sets.self || !filling.mayGain(peer) || liveness.isSuspected(peer)) continue;
      fill.present = peer;
      const { documents, ...asked } = await this.#standing(set, peer);
      if (!mayFill(asked, sets.self)) continue;
      fill.expected = Math.max(fill.expected ?? 0, documents);
      const { error = null, outcome } = await antiEntropy.compare(set, peer);
      fill.error = error;
      if (outcome !== 'failed') filling.took(asked);
      if (isEnough()) break;
    }
    if (!isEnough()) return;
    if (filling.findsLoss(sets.beganEmpty(set))) {
      await set.database.noteLostData();
      log.warn({ database: set.database.name }, 'all copies of a database were lost: restore it from a backup');
    }
    await set.database.leaderless?.noteWhole(set.since);
    sets.notedWhole(set);
    set.database.settleConflicts();
    this.#fills.delete(set.identity);
    log.info({ database: set.database.name, from: filling.taken().map(({ node }) => node) }, 'a replica has caught up');
  }

  /** Has to be asked before the comparison, which then finds everything that the peer had when it answered. */
  async #standing({ identity }: ReplicaSet, node: string): Promise<AskedOwner & { readonly documents: number }> {
    const { sets, transport } = this.#options;
    const told = await askStanding(transport, { peer: node, identity });
    const { documents = 0, hasLostData = false, isWhole = false, owners = [sets.self] } = told ?? {};
    return { node, documents, hasLostData, isWhole, owners };
  }
}

/** Undefined: the peer sent another kind of answer. @throws PeerRequestError */
export async function askStanding(
  transport: PeerRequester,
  { identity, peer }: Readonly<Record<'identity' | 'peer', string>>,
  timeoutMs?: number,
): Promise<ToldStanding | undefined> {
  const question = { op: 'standing', identity } as const;
  const answer = await requestPeer(transport, peer, replicaQuestionMessage, question, timeoutMs);
  return answer.kind === 'standing' ? answer : undefined;
}
