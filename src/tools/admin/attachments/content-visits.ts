/** Visits the contents of all members and gathers the findings, for `tercet attachments move` and `check`. */

import { forEachConcurrently } from '../../../core/runtime/bounded-concurrency.ts';
import type {
  ContentOutcome,
  ContentPlace,
  ContentRecordRow,
} from '../../../replication/services/bucket-maintenance.ts';
import { AttachmentCommandBlocker, type BucketAdminClient, damagedRecordBlocker } from './bucket-admin-client.ts';

const contentsAtOnce = 4;

export type DatabaseContentRow = Extract<ContentRecordRow, { holder: 'database' }>;

/** Counts a content once, however many replicas have it. */
export class ContentTally {
  bytes = 0;
  readonly #counted = new Set<string>();

  get contents(): number {
    return this.#counted.size;
  }

  add({ blob, database, length }: DatabaseContentRow): void {
    const { size } = this.#counted;
    if (this.#counted.add(`${database} ${blob}`).size > size) this.bytes += length;
  }
}

export class ContentVisits {
  /** A line for each attachment whose content is lost or changed. */
  readonly damaged = new Map<string, string>();
  readonly blockers: AttachmentCommandBlocker[] = [];
  readonly #client: BucketAdminClient;

  constructor(client: BucketAdminClient) {
    this.#client = client;
  }

  /** A member that fails is a blocker, and does not hold up the others. */
  async visit(member: string, place: ContentPlace, visit: (row: ContentRecordRow) => Promise<void>): Promise<void> {
    await this.attempt(async () => {
      for await (const { damaged, rows } of this.#client.records(member, place)) {
        for (const description of damaged) this.blockers.push(damagedRecordBlocker(member, description));
        await forEachConcurrently(rows, contentsAtOnce, visit);
      }
    });
  }

  /** Undefined: the work has met a blocker. */
  async attempt<Result>(work: () => Promise<Result>): Promise<Result | undefined> {
    try {
      return await work();
    } catch (error) {
      if (!(error instanceof AttachmentCommandBlocker)) throw error;
      this.blockers.push(error);
      return undefined;
    }
  }

  noteDamage({ database }: DatabaseContentRow, outcome: ContentOutcome): void {
    if (outcome.kind !== 'damaged') return;
    for (const { id, name } of outcome.attachments) {
      const attachment = `${database}, document ${JSON.stringify(id)}, attachment ${JSON.stringify(name)}`;
      this.damaged.set(attachment, `${attachment}: ${outcome.reason}`);
    }
  }
}
