/**
 * Carries the field versions of a revision between two databases that merge by field. Without them, a merge of the other database would
 * look like an edit of every field that it took from its other sides. The rules of `fields` also need the time of the revision.
 *
 * The replicator and the handlers of `_bulk_get` and `_bulk_docs` call it. An origin has the form that a backup gives it, and travels
 * beside its document, where CouchDB, PouchDB and earlier releases do not look:
 *
 *     _bulk_get?origins=true    {"ok":{…},"origin":{"stamp":…,"marks":…}}
 *     _bulk_docs                {"new_edits":false,"docs":[…],"origins":[{"stamp":…,"marks":…},null,…]}
 *
 * The parents of a merge stay behind. Derived tombstones end its other sides, and its field versions say what it has seen.
 */

import { looksLikeDerivedTombstone } from '../../../core/document/graph/tree-projection.ts';
import { type HlcStamp, parseHlcStamp, parseHlcStampAuthor } from '../../../core/document/hlc-stamp.ts';
import { isJsonObject } from '../../../core/document/json/json-values.ts';
import { checkedIfOfCreation } from '../../../core/document/merge/creation-links.ts';
import { fieldVersionsLengthMax } from '../../../core/document/merge/field-versions.ts';
import type { Database } from '../database.ts';
import type { DocumentRevision, ReplicatedRevision } from '../model.ts';

export interface RevisionOrigin {
  readonly stamp?: HlcStamp | undefined;
  readonly marks?: string | undefined;
}

/** Whether a database with this resolver gives and takes origins. A database with `fields` has such a resolver. */
export function exchangesOrigins(resolver: string | undefined): boolean {
  return resolver === 'merge' || resolver === 'text';
}

/** Call it in the tick that has read the revision: a compaction shortens the field versions. */
export function readRevisionOrigin(source: Database, document: DocumentRevision): RevisionOrigin | undefined {
  if (!exchangesOrigins(source.resolver()) || looksLikeDerivedTombstone(document.revision)) return undefined;
  const fieldVersions = source.fieldVersionsOf(document);
  if (source.fieldRules() !== undefined) return { stamp: document.stamp, marks: fieldVersions };
  return fieldVersions === undefined ? undefined : { marks: fieldVersions };
}

/** Leaves out a malformed part. The revision then arrives as it would from PouchDB. */
export function parseRevisionOrigin(value: unknown): RevisionOrigin | undefined {
  if (!isJsonObject(value)) return undefined;
  const { marks: fieldVersions, stamp } = value;
  const isValid = typeof fieldVersions === 'string' && fieldVersions.length <= fieldVersionsLengthMax;
  return { stamp: parseHlcStamp(stamp), marks: isValid ? fieldVersions : undefined };
}

/** Trusts the sender as far as a device: it cannot name an author or a future time, nor add to a known revision. */
export function withForeignOrigin(
  target: Database,
  revision: ReplicatedRevision,
  origin: RevisionOrigin | undefined,
): ReplicatedRevision {
  if (origin === undefined || !exchangesOrigins(target.resolver())) return revision;
  const fieldVersions = checkedIfOfCreation(revision.revision, origin.marks, target.applySettings().digest);
  if (target.fieldRules() === undefined) return { ...revision, marks: fieldVersions };
  const user = revision.from?.user;
  const stamp = target.arrivalStamp(user);
  const isTimeKnown = origin.stamp !== undefined && !parseHlcStampAuthor(origin.stamp).isArrivalTime;
  const madeMs = isTimeKnown ? Math.min(origin.stamp.ms, stamp.ms) : undefined;
  return {
    ...revision,
    stamp,
    from: { user, madeMs },
    // The age of a tombstone counts from its arrival.
    ageMs: madeMs === undefined || revision.deleted ? undefined : stamp.ms - madeMs,
    parents: undefined,
    isRecorded: true,
    marks: fieldVersions,
  };
}
