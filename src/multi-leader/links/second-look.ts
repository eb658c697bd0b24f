/**
 * Checks, before a peer leaves the cluster, whether this node now has the documents of that peer that it once skipped.
 *
 * The link to a peer skips a document that cannot be read there or written here (document-retries.ts), and does not return to
 * it. In the meantime the document may have arrived from another node, or the hindrance may be gone. So everything is
 * compared once more from the beginning, and missing documents are fetched. Documents that are still missing after that
 * would be lost with the peer.
 */

import type { Database } from '../../database/database.ts';
import type { Refusal } from '../../replicator/endpoint.ts';
import type { Stream, StreamContext } from '../stream/stream.ts';

const shownMax = 3;

/** The reason why the peer cannot leave yet: documents are missing, or may be. */
export interface Shortage {
  /** Continues a sentence that begins with the name of this node. */
  readonly text: string;
  /** Whether documents cannot be fetched, as opposed to being checked still. */
  readonly isMissing: boolean;
}

interface Look {
  /** The number of revisions that the stream had skipped when the check began. */
  readonly passedOver: number;
  /** The first revisions that the check has skipped too, and the number of all. */
  readonly shown: Refusal[];
  missing: number;
  pending?: number;
  end?: { readonly failure: string | undefined };
}

export class SecondLooks {
  readonly #stream: Pick<Stream, 'compareAgain' | 'progress'>;
  readonly #context: Pick<StreamContext, 'copied' | 'onDefect'>;
  readonly #looks = new WeakMap<Database, Look>();

  constructor(stream: Pick<Stream, 'compareAgain' | 'progress'>, context: Pick<StreamContext, 'copied' | 'onDefect'>) {
    this.#stream = stream;
    this.#context = context;
  }

  /**
   * Starts a check, or returns its result; undefined when nothing is missing. The result of a finished check is given
   * only once: the next call checks again, because the operator may have removed the cause.
   */
  look(database: string): Shortage | undefined {
    const { copied } = this.#context;
    const identity = copied.identityOf(database);
    const passedOver = identity === undefined ? 0 : this.#stream.progress(identity).tally.passedOver;
    if (identity === undefined || passedOver === 0) return undefined;
    const replica = copied.replicas.get(identity)!;
    const known = this.#looks.get(replica);
    const isOver = known?.end !== undefined && known.passedOver !== passedOver;
    const look = known === undefined || isOver ? this.#begin(identity, passedOver) : known;
    this.#looks.set(replica, look);
    const shortage = shortageOf(look, database);
    if (look.end !== undefined && shortage !== undefined) this.#looks.delete(replica);
    return shortage;
  }

  #begin(identity: string, passedOver: number): Look {
    const look: Look = { passedOver, shown: [], missing: 0 };
    const comparison = this.#stream.compareAgain(identity, {
      onPending: (pending) => {
        look.pending = pending;
      },
      onRefused: (refusal) => {
        look.missing += 1;
        if (look.shown.length < shownMax) look.shown.push(refusal);
      },
    });
    comparison.then((failure) => {
      look.end = { failure };
    }, this.#context.onDefect);
    return look;
  }
}

function shortageOf({ end, missing, pending, shown }: Look, database: string): Shortage | undefined {
  const what = `documents of ${database} that it had passed over`;
  if (end === undefined) {
    const toGo = pending === undefined ? '' : `, ${pending} changes to go`;
    return { text: `looks again for ${what}${toGo}`, isMissing: false };
  }
  if (end.failure !== undefined) return { text: `could not look again for ${what}: ${end.failure}`, isMissing: false };
  if (missing === 0) return undefined;
  const named = shown.map(({ id, reason }) => `${JSON.stringify(id)} (${reason})`);
  const more = missing > shown.length ? `, and ${missing - shown.length} more` : '';
  return { text: `lacks ${named.join(', ')}${more} of ${database}`, isMissing: true };
}
