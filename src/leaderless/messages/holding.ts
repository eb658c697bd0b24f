/**
 * The state of a document on this node's replica, for other replicas and for reads: its leaves, or the grave that is left of
 * it.
 */

import type { Database } from '../../database/database.ts';
import { committedOf } from '../../database/leaderless/leaderless.ts';
import type { OpenOptions } from '../../database/reading/reads.ts';
import {
  leafRevisions,
  shownLeaves,
  type WholeRevision,
  wholeDocument,
} from '../../database/reading/whole-documents.ts';
import { type Revision, revisionOf } from '../../document/graph/revision.ts';
import { hasDerivedForm } from '../../document/graph/tree-projection.ts';
import { batchBytesMax } from '../core/batches.ts';
import { digestOfLeaves } from '../core/hash-buckets.ts';
import type { Steps } from '../core/steps.ts';
import { loadOf } from './delivery.ts';
import type { DocumentPart } from './document-parts.ts';
import type { HeldDocument } from './revision-codec.ts';

/** A leaf takes time, however small it is. */
const partLeavesMax = 1_000;
/** Where a document has more leaves, the ends of merged branches do not repeat the revisions that other paths have. */
const wholePathsMax = 16;

/** Undefined when this replica knows nothing of the document. A grave has the digest of its tombstones. */
export function digestHere(database: Database, id: string): string | undefined {
  const { digest } = committedOf(database);
  const leaves = leafRevisions(committedOf(database), id);
  const held = leaves.length > 0 ? leaves : tombstonesOf(database, id);
  return held && digestOfLeaves(held, digest);
}

/** Reads one part in each step. The document may change in between, so the result has the leaves that the last part names. */
export function* documentHere(database: Database, id: string): Steps<HeldDocument> {
  const gathered = new Map<Revision, WholeRevision>();
  for (;;) {
    const { isLast, leaves, revisions } = partHere(database, id, gathered);
    for (const revision of revisions) gathered.set(revision.revision, revision);
    if (isLast) {
      const grave = leaves.length > 0 ? [] : (tombstonesOf(database, id) ?? []);
      return { revisions: leaves.flatMap((leaf) => gathered.get(leaf) ?? []), grave };
    }
    yield;
  }
}

/** The next part of a document: leaves that the asker does not know, as many as fit together, and at least one. */
export function partHere(database: Database, id: string, known: Pick<ReadonlySet<Revision>, 'has'>): DocumentPart {
  const committed = committedOf(database);
  const leaves = shownLeaves(committed, id);
  const revisions: WholeRevision[] = [];
  const last: OpenOptions['last'] = {};
  const told = leaves.length > wholePathsMax ? new Set<Revision>() : undefined;
  let bytes = 0;
  for (const leaf of leaves) {
    if (known.has(leaf)) continue;
    const found = wholeDocument(committed, id, [leaf], {
      last,
      pathUntil: hasDerivedForm(leaf) ? told : undefined,
    });
    bytes += loadOf(found);
    const isFull = bytes > batchBytesMax || revisions.length >= partLeavesMax;
    if (revisions.length > 0 && isFull) return { isLast: false, leaves, revisions };
    revisions.push(...found);
    for (const { path } of told === undefined ? [] : found)
      for (const [back, digest] of path.ids.entries()) told?.add(revisionOf(path.start - back, digest));
  }
  return { isLast: true, leaves, revisions };
}

/** Tombstones of the grave, when only a grave is left of the document. */
function tombstonesOf({ leaderless }: Database, id: string): readonly Revision[] | undefined {
  return leaderless?.grave(id)?.leaves.map(({ revision }) => revision);
}
