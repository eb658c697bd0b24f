/**
 * Checks, before a peer leaves the cluster, whether this node now has the documents of that peer that it once skipped.
 *
 * The link to a peer skips a document that cannot be read there or written here (patience.ts), and does not return to
 * it. In the meantime the document may have arrived from another node, or the hindrance may be gone. So everything is
 * compared once more from the beginning, and missing documents are fetched. Documents that are still missing after that
 * would be lost with the peer.
 */

import { runOf } from '../core/replicator-attempt.ts';
import type { JobEnd } from '../job.ts';
import type { ReplicationRequest } from '../replication-request.ts';
import type { ScheduledJob, Scheduler } from '../scheduler.ts';

const shownMax = 3;

/** The reason why the peer cannot leave yet: documents are missing, or may be. */
export interface Shortage {
  /** Continues a sentence that begins with the name of this node. */
  readonly text: string;
  /** Whether documents cannot be fetched, as opposed to being checked still. */
  readonly isMissing: boolean;
}

/** A link that has skipped revisions of a database, and the replication that would copy the same. */
export interface PassingLink {
  readonly passedOver: number;
  readonly request: ReplicationRequest;
}

type FindLink = (peer: string, database: string) => PassingLink | undefined;

interface Look {
  /** The number of revisions that had been skipped when the check began. */
  readonly passedOver: number;
  readonly job: ScheduledJob;
  end: JobEnd | undefined;
}

export class SecondLooks {
  readonly #scheduler: Pick<Scheduler, 'add'>;
  readonly #passingOver: FindLink;
  /** The present checks, by peer and database. */
  readonly #looks = new Map<string, Look>();

  constructor(scheduler: Pick<Scheduler, 'add'>, passingOver: FindLink) {
    this.#passingOver = passingOver;
    this.#scheduler = scheduler;
  }

  /**
   * Starts a check, or returns its result; undefined when nothing is missing. The result of a finished check is given
   * only once: the next call checks again, because the operator may have removed the cause.
   */
  look(peer: string, database: string): Shortage | undefined {
    const link = this.#passingOver(peer, database);
    if (link === undefined) return undefined;
    const { passedOver } = link;
    const name = `${peer}/${database}`;
    const known = this.#looks.get(name);
    const isOver = known?.end !== undefined && known.passedOver !== passedOver;
    const look = known === undefined || isOver ? this.#begin(link.request, passedOver) : known;
    this.#looks.set(name, look);
    const shortage = shortageOf(look, database);
    if (look.end !== undefined && shortage !== undefined) this.#looks.delete(name);
    return shortage;
  }

  #begin(link: ReplicationRequest, passedOver: number): Look {
    const request = { ...link, continuous: false, useCheckpoints: false };
    const look: Look = {
      passedOver,
      job: this.#scheduler.add(request, { kind: 'request' }, (end) => {
        look.end = end;
      }),
      end: undefined,
    };
    return look;
  }
}

function shortageOf({ end, job }: Look, database: string): Shortage | undefined {
  const what = `documents of ${database} that it had passed over`;
  if (end === undefined) {
    const pending = job.job && runOf(job.job.state)?.pending;
    const toGo = pending === undefined ? '' : `, ${pending} changes to go`;
    return { text: `looks again for ${what}${toGo}`, isMissing: false };
  }
  if (end.outcome.kind !== 'completed') {
    const why = end.outcome.kind === 'failed' ? end.outcome.reason : 'it was stopped';
    return { text: `could not look again for ${what}: ${why}`, isMissing: false };
  }
  const missing = end.report?.history[0]?.doc_write_failures ?? 0;
  if (missing === 0) return undefined;
  const shown = job.refusals.slice(0, shownMax).map(({ id, reason }) => `${JSON.stringify(id)} (${reason})`);
  const more = missing > shown.length ? `, and ${missing - shown.length} more` : '';
  return { text: `lacks ${shown.join(', ')}${more} of ${database}`, isMissing: true };
}
