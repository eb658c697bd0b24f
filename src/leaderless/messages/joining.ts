/** Joins revisions of other replicas into this node's replica, contents of attachments first. */

import { togetherWhileRoom } from '../../database/conflicts/siblings.ts';
import { committedOf } from '../../database/leaderless/leaderless.ts';
import type { WholeRevision } from '../../database/reading/whole-documents.ts';
import { applyTogether } from '../../database/writing/apply.ts';
import { inTurns } from '../../database/writing/turn-cost.ts';
import type { Revision } from '../../document/graph/revision.ts';
import { TercetError } from '../../errors/errors.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import { type PeerRequester, requestPeer } from '../../peers/typed-requests.ts';
import type { Log } from '../../runtime/log.ts';
import type { Clock } from '../../runtime/ports.ts';
import { within } from '../../runtime/within.ts';
import { isLost } from '../../store/changed-on-disk.ts';
import { graveOf, tombstonesGraph } from '../core/graves.ts';
import { idDigestOf } from '../core/hash-buckets.ts';
import type { ReplicaSet } from '../owners/replica-sets.ts';
import { replicaQuestionMessage, toldGrave } from './questions.ts';
import type { ReplicaCaller } from './replica-caller.ts';
import type { ToldDocument } from './revision-codec.ts';

export interface JoiningOptions {
  readonly self: string;
  readonly transport: PeerRequester;
  readonly caller: ReplicaCaller;
  readonly clock: Clock;
  readonly log: Log;
}

export type JoinOutcome = 'durable' | 'rejected' | 'not_now';

type Joinable = Pick<ReplicaSet, 'database' | 'identity'>;

const contentsMsMax = 60_000;
/** How long a write waits for the other replicas to send the revision that it is based on. */
const catchUpMsMax = 1_000;

export class Joining {
  readonly #options: JoiningOptions;

  constructor(options: JoiningOptions) {
    this.#options = options;
  }

  /** `rejected`: this replica will never take some of the revisions. `not_now`: a later try may succeed. */
  async joinHere({ database }: Joinable, revisions: readonly WholeRevision[]): Promise<JoinOutcome> {
    try {
      const settings = database.applySettings();
      const outcomes = await inTurns(revisions, (rest) =>
        database.submit((turn) =>
          applyTogether(
            turn,
            togetherWhileRoom(turn, rest, ({ id }) => id),
            settings,
          ),
        ),
      );
      const failed = outcomes.filter((outcome) => outcome.kind === 'failed');
      if (failed.some(({ error }) => error.code === 'missing_stub' || isLost(error))) return 'not_now';
      return failed.length === 0 ? 'durable' : 'rejected';
    } catch (error) {
      if (!(error instanceof TercetError)) throw error;
      this.#options.log.warn({ err: error }, 'revisions of another replica cannot be joined');
      return 'not_now';
    }
  }

  /** Fetches contents that revisions name and that are not here. The join notices contents that could not be fetched. */
  async fetchContents(
    from: string,
    { database, identity }: Joinable,
    revisions: readonly WholeRevision[],
  ): Promise<void> {
    const named = revisions.flatMap(({ attachments }) => attachments.map(({ blob }) => blob.blob));
    const blobs = [...new Set(named)].filter((blob) => !database.blobs.isWhole(blob));
    if (blobs.length === 0) return;
    const question = { op: 'contents', identity, blobs } as const;
    try {
      await requestPeer(this.#options.transport, from, replicaQuestionMessage, question, contentsMsMax);
    } catch (error) {
      if (!(error instanceof PeerRequestError)) throw error;
      this.#options.log.warn({ err: error, from }, 'contents of attachments cannot be had from a replica');
    }
  }

  /**
   * Tells a replica, this one or another, that a document is forgotten elsewhere. Resolves with whether the replica knows that
   * now.
   */
  async bury(
    to: string,
    { database, identity }: Joinable,
    id: string,
    tombstones: readonly Revision[],
  ): Promise<boolean> {
    const { log, self, transport } = this.#options;
    const grave = graveOf(idDigestOf(id, committedOf(database).digest), tombstonesGraph(tombstones));
    try {
      if (to === self) return (await database.leaderless?.bury([grave])) === 0;
      const question = { op: 'bury', identity, graves: [toldGrave(grave)] } as const;
      await requestPeer(transport, to, replicaQuestionMessage, question);
      return true;
    } catch (error) {
      if (!(error instanceof TercetError || error instanceof PeerRequestError)) throw error;
      log.warn({ err: error, to }, 'a replica cannot be told that a document is forgotten');
      return false;
    }
  }

  /** Joins the revisions of these documents from all other owners that answer in time. */
  catchUp(set: ReplicaSet, ids: readonly string[]): Promise<void> {
    return this.#ofOthers(set, ids, async (node, answers) => {
      const revisions = answers.flatMap((told) => (typeof told === 'string' ? [] : told.revisions));
      if (revisions.length === 0) return;
      await this.fetchContents(node, set, revisions);
      await this.joinHere(set, revisions);
    });
  }

  /** Takes over the graves of this document from all other owners that answer in time. Resolves with whether there is one. */
  async hearGraves(set: ReplicaSet, id: string): Promise<boolean> {
    let isBuried = false;
    await this.#ofOthers(set, [id], async (_, [told]) => {
      if (told === undefined || typeof told === 'string' || told.grave.length === 0) return;
      if (await this.bury(this.#options.self, set, id, told.grave)) isBuried = true;
    });
    return isBuried;
  }

  async #ofOthers(
    set: ReplicaSet,
    ids: readonly string[],
    take: (node: string, answers: readonly ToldDocument[]) => Promise<void>,
  ): Promise<void> {
    const { caller, clock, self } = this.#options;
    const others = set.owners.filter((node) => node !== self);
    const names = ids.map((id) => ({ identity: set.identity, id }));
    const asking = others.map(async (node) => {
      const answers = await new Promise<readonly ToldDocument[]>((resolve) => {
        caller.documents(node, names, (reply) => resolve(reply.kind === 'answered' ? reply.answers : []));
      });
      await take(node, answers);
    });
    await within(clock, catchUpMsMax, Promise.all(asking));
  }
}
