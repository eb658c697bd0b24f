/**
 * Tells whether this node now has the multi-leader documents that its replication link to a peer has skipped. The removal of
 * that peer from the cluster waits for the result, because documents that are still missing would be lost with the peer.
 *
 * The stream tries missing documents again by itself, but its next round may be minutes away. So each question of an operator
 * begins a recheck at once.
 */

import type { SkippedDocumentsNotice } from '../../../core/replication/feed-progress.ts';
import type { Database } from '../../../storage/database/database.ts';
import { countMissingDocuments } from '../../replicator/core/missing-documents.ts';
import type { MissingStreamDocuments } from '../core/stream-model.ts';
import type { MultiLeaderReplicationStream } from '../stream/leader-stream.ts';
import type { MultiLeaderReplicaRegistry } from '../stream/replica-registry.ts';

const listedMax = 3;

type RecheckedStream = Pick<MultiLeaderReplicationStream, 'missingOf' | 'recheckNow'>;

export class SkippedDocumentRecheck {
  readonly #stream: RecheckedStream;
  readonly #copied: MultiLeaderReplicaRegistry;
  /** The replicas whose recheck has begun for a caller, with the revisions that they then had of the missing documents. */
  readonly #begun = new WeakMap<Database, string>();

  constructor(stream: RecheckedStream, copied: MultiLeaderReplicaRegistry) {
    this.#stream = stream;
    this.#copied = copied;
  }

  /**
   * Starts a check, or returns its result; undefined when nothing is missing. The result of a finished check is given
   * only once: the next call checks again, because the operator may have removed the cause. A result may also wait until
   * then, if another node's result has ended the removal. So it does not count after an edit or a deletion of a missing document.
   */
  check(database: string): SkippedDocumentsNotice | undefined {
    const identity = this.#copied.identityOf(database);
    if (identity === undefined) return undefined;
    const replica = this.#copied.replicas.get(identity)!;
    const named = this.#stream.missingOf(identity)?.missing.documents ?? [];
    const revisions = String(named.flatMap(({ id }) => replica.leaves(id).map(({ revision }) => revision)));
    if (this.#begun.get(replica) !== revisions) this.#stream.recheckNow(identity);
    const state = this.#stream.missingOf(identity);
    if (state?.isRechecking === true) this.#begun.set(replica, revisions);
    else this.#begun.delete(replica);
    return state && noticeOf(state, database);
  }
}

function noticeOf(
  { isRechecking, missing, recheckFailure }: MissingStreamDocuments,
  database: string,
): SkippedDocumentsNotice {
  const what = `documents of ${database} that it had passed over`;
  if (isRechecking) return { text: `looks again for ${what}`, isMissing: false };
  if (recheckFailure !== undefined)
    return { text: `could not look again for ${what}: ${recheckFailure}`, isMissing: false };
  const named = missing.documents.slice(0, listedMax).map(({ id, reason }) => `${JSON.stringify(id)} (${reason})`);
  const others = countMissingDocuments(missing) - named.length;
  return {
    text: `lacks ${named.join(', ')}${others > 0 ? `, and ${others} more` : ''} of ${database}`,
    isMissing: true,
  };
}
