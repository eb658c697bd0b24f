/**
 * CouchDB's rule for the winning revision among the leaves of a document. The revision graph, the conflict rules and
 * leaderless reads all sort by it, because every replica must choose the same winner without communication.
 */

import { compareRevisions, type RevisionId } from './revision.ts';

interface Leaf {
  readonly revision: RevisionId;
  readonly deleted: boolean;
}

/** Orders leaves best first: not deleted, then highest generation, then highest digest. */
export function compareLeavesByWinnerRule(a: Leaf, b: Leaf): number {
  if (a.deleted !== b.deleted) return a.deleted ? 1 : -1;
  return compareRevisions(b.revision, a.revision);
}
