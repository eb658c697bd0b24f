/** The types of `GET /{db}/_refusals`, which the console shows on a database's page. */

export const writeRefusers = ['quota', 'validation'] as const;

/** The refusals of one user's writes to one document, for one cause. */
export interface WriteRefusal {
  /** The time of the last one. */
  readonly at: string;
  readonly by: (typeof writeRefusers)[number];
  /** The `error` that the client got. Its `reason` is left out, because a validation function may quote the document in it. */
  readonly error: string;
  readonly count: number;
  /** Absent for the content of an attachment, which may come before its document. */
  readonly id?: string | undefined;
  /** Absent for an anonymous user, and for the content of an attachment. */
  readonly user?: string | undefined;
}

export interface QuotaUsage {
  readonly bytes_max: number;
  readonly bytes_used: number;
}

export interface DatabaseRefusalsResponse {
  /** Null: the database may have any size. */
  readonly quota: QuotaUsage | null;
  /** Newest first. */
  readonly rows: readonly (WriteRefusal & { readonly node: string })[];
  /** The nodes at which revisions wait in quarantine, with their number. */
  readonly quarantined: Readonly<Record<string, number>>;
  /** The nodes whose refusals are missing, because they do not answer or run an older release. */
  readonly unreached: readonly string[];
}

/** A quota refuses a write before its last byte is used. A database with more room has only met a large write. */
export function isQuotaUsedUp({ bytes_max: max, bytes_used: used }: QuotaUsage): boolean {
  return used >= 0.9 * max;
}
