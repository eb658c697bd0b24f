/**
 * Sends revisions to another leaderless replica and finds out whether it stored them: for quorum writes, read repair, hints
 * and anti-entropy. When the receiver lacks a path or attachment contents, the sender supplies them and asks again.
 */

import type { ReplicaWriteReply } from '../../../core/leaderless/write-coordinator.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { RevisionWithHistory } from '../../../storage/database/reading/full-revisions.ts';
import type { LeaderlessDatabaseHandle, LeaderlessReplicaSet } from '../owners/replica-sets.ts';
import { blobsThatReplaceRecords, type PeerAttachmentSender } from './attachment-transfer.ts';
import type { BatchedPeerReply } from './peer-call-batcher.ts';
import type { ReplicaRpcClient } from './replica-rpc-client.ts';
import type { ReplicaInsertResult } from './response-codec.ts';

export interface RevisionDeliveryRequest<Leaf = RevisionWithHistory, Own extends LeaderlessDatabaseHandle = Database> {
  readonly to: string;
  readonly set: Pick<LeaderlessReplicaSet<Own>, 'identity' | 'database'>;
  readonly revisions: readonly Leaf[];
  /** The owner for which the receiver stands in. */
  readonly owner?: string | undefined;
}

/**
 * - `durable`: the receiver has all revisions on disk.
 * - `rejected`: the receiver will never join the revisions that it lacks.
 * - `refused`: the receiver has none of them, and may be asked again.
 * - `unknown`: the receiver may have them.
 */
export type RevisionDeliveryOutcome = ReplicaWriteReply['kind'] | 'rejected';

/** Calls back once, never before it returns. */
export type SendRevisionsToReplica<Leaf = RevisionWithHistory, Own extends LeaderlessDatabaseHandle = Database> = (
  request: RevisionDeliveryRequest<Leaf, Own>,
  done: (outcome: RevisionDeliveryOutcome) => void,
) => void;

/** Approximate bytes of a revision without its body, its path and its list of attachments. */
const revisionBytes = 200;
const idBytes = 17;

export function estimateRevisionWireBytes(revisions: readonly RevisionWithHistory[]): number {
  return revisions.reduce((sum, { attachments, body, id, marks: fieldVersions, path }) => {
    const overhead = revisionBytes * (1 + attachments.length) + id.length + idBytes * path.ids.length;
    return sum + overhead + body.length + (fieldVersions?.length ?? 0);
  }, 0);
}

/** Reading an id from a graph and writing it into a frame takes as long as copying this many more bytes of a body. */
const idLoadBytes = 150;

/** The size by which frames with whole paths are cut, so that none takes long to make or to read. */
export function estimateRevisionEncodingCost(revisions: readonly RevisionWithHistory[]): number {
  return revisions.reduce((sum, { path }) => sum + idLoadBytes * path.ids.length, estimateRevisionWireBytes(revisions));
}

/** How often the sender supplies a missing path or missing contents. */
const resendsMax = 2;

export class ReplicaRevisionSender {
  readonly #caller: ReplicaRpcClient;
  readonly #contents: PeerAttachmentSender;

  constructor(caller: ReplicaRpcClient, contents: PeerAttachmentSender) {
    this.#caller = caller;
    this.#contents = contents;
  }

  readonly send: SendRevisionsToReplica = (request, done) => {
    const { revisions, set, to } = request;
    const blobs = blobsThatReplaceRecords(set.database, revisions);
    this.#contents.send(to, set, blobs, () => this.#send(request, resendsMax, done));
  };

  #send(request: RevisionDeliveryRequest, resendsLeft: number, done: (outcome: RevisionDeliveryOutcome) => void): void {
    const { owner, revisions, set, to } = request;
    const hasFullPath = resendsLeft < resendsMax;
    const items = revisions.map((revision) => ({ identity: set.identity, revision, hasFullPath, owner }));
    this.#caller.insert(to, items, (reply) => {
      const outcome = outcomeOf(reply, resendsLeft);
      if (outcome !== 'supply') return done(outcome);
      const answers = reply.kind === 'answered' ? reply.answers : [];
      const blobs = answers.flatMap((result) => (result.kind === 'lacks_contents' ? result.blobs : []));
      const missing = revisions.filter((_, at) => answers[at]?.kind !== 'kept');
      this.#contents.send(to, set, blobs, () => {
        this.#send({ ...request, revisions: missing }, resendsLeft - 1, (later) => {
          // The revisions that it took in the first answer are there, whatever happened to the rest.
          done(later === 'refused' && missing.length < revisions.length ? 'unknown' : later);
        });
      });
    });
  }
}

function outcomeOf(
  reply: BatchedPeerReply<ReplicaInsertResult>,
  resendsLeft: number,
): RevisionDeliveryOutcome | 'supply' {
  if (reply.kind === 'unanswered') return reply.delivery === 'not_delivered' ? 'refused' : 'unknown';
  const { answers } = reply;
  if (answers.every(({ kind }) => kind === 'kept')) return 'durable';
  if (answers.some(({ kind }) => kind.startsWith('lacks_')) && resendsLeft > 0) return 'supply';
  if (answers.every(({ kind }) => kind === 'kept' || kind === 'rejected')) return 'rejected';
  // The receiver keeps the revisions that it took, even if it rejected others.
  const isNowhere = answers.every((result) => result.kind === 'refused' && !result.mayBeKept);
  return isNowhere ? 'refused' : 'unknown';
}
