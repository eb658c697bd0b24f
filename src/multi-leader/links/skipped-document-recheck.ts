/**
 * Checks whether this node now has the multi-leader documents that its replication link to a peer once skipped. The
 * removal of that peer from the cluster waits for the result.
 *
 * The link to a peer skips a document that cannot be read there or written here (document-retries.ts), and does not
 * return to it. In the meantime the document may have arrived from another node, or the cause may be gone. So
 * everything is compared once more from the beginning, and missing documents are fetched. Documents that are still
 * missing after that would be lost with the peer.
 */

import type { Database } from '../../database/database.ts';
import type { SkippedDocumentsNotice } from '../../replication/feed-progress.ts';
import type { RevisionSkippedByReplication } from '../../replicator/replication-endpoint.ts';
import type { MultiLeaderReplicationStream, MultiLeaderStreamContext } from '../stream/leader-stream.ts';

const listedMax = 3;

interface Recheck {
  /** The number of revisions that the stream had skipped when the check began. */
  readonly passedOver: number;
  /** The first revisions that the check has skipped too, and the number of all. */
  readonly listed: RevisionSkippedByReplication[];
  missing: number;
  pending?: number;
  end?: { readonly failure: string | undefined };
}

export class SkippedDocumentRecheck {
  readonly #stream: Pick<MultiLeaderReplicationStream, 'compareAgain' | 'progress'>;
  readonly #context: Pick<MultiLeaderStreamContext, 'copied' | 'onDefect'>;
  readonly #rechecks = new WeakMap<Database, Recheck>();

  constructor(
    stream: Pick<MultiLeaderReplicationStream, 'compareAgain' | 'progress'>,
    context: Pick<MultiLeaderStreamContext, 'copied' | 'onDefect'>,
  ) {
    this.#stream = stream;
    this.#context = context;
  }

  /**
   * Starts a check, or returns its result; undefined when nothing is missing. The result of a finished check is given
   * only once: the next call checks again, because the operator may have removed the cause.
   */
  check(database: string): SkippedDocumentsNotice | undefined {
    const { copied } = this.#context;
    const identity = copied.identityOf(database);
    const passedOver = identity === undefined ? 0 : this.#stream.progress(identity).counts.passedOver;
    if (identity === undefined || passedOver === 0) return undefined;
    const replica = copied.replicas.get(identity)!;
    const known = this.#rechecks.get(replica);
    const isOver = known?.end !== undefined && known.passedOver !== passedOver;
    const recheck = known === undefined || isOver ? this.#begin(identity, passedOver) : known;
    this.#rechecks.set(replica, recheck);
    const blocker = blockerOf(recheck, database);
    if (recheck.end !== undefined && blocker !== undefined) this.#rechecks.delete(replica);
    return blocker;
  }

  #begin(identity: string, passedOver: number): Recheck {
    const recheck: Recheck = { passedOver, listed: [], missing: 0 };
    const comparison = this.#stream.compareAgain(identity, {
      onPending: (pending) => {
        recheck.pending = pending;
      },
      onRefused: (refusal) => {
        recheck.missing += 1;
        if (recheck.listed.length < listedMax) recheck.listed.push(refusal);
      },
    });
    comparison.then((failure) => {
      recheck.end = { failure };
    }, this.#context.onDefect);
    return recheck;
  }
}

function blockerOf({ end, missing, pending, listed }: Recheck, database: string): SkippedDocumentsNotice | undefined {
  const what = `documents of ${database} that it had passed over`;
  if (end === undefined) {
    const toGo = pending === undefined ? '' : `, ${pending} changes to go`;
    return { text: `looks again for ${what}${toGo}`, isMissing: false };
  }
  if (end.failure !== undefined) return { text: `could not look again for ${what}: ${end.failure}`, isMissing: false };
  if (missing === 0) return undefined;
  const named = listed.map(({ id, reason }) => `${JSON.stringify(id)} (${reason})`);
  const more = missing > listed.length ? `, and ${missing - listed.length} more` : '';
  return { text: `lacks ${named.join(', ')}${more} of ${database}`, isMissing: true };
}
