/**
 * Chooses the leaf that a document shows when the client names none. Every node and every CouchDB client must make the
 * same choice without communication, so no other code in Tercet may choose.
 */

import { compareRevisions, type Revision } from './revision.ts';

interface Leaf {
  readonly revision: Revision;
  readonly deleted: boolean;
}

/** Orders leaves best first: not deleted, then highest generation, then highest digest. */
export function compareLeaves(a: Leaf, b: Leaf): number {
  if (a.deleted !== b.deleted) return a.deleted ? 1 : -1;
  return compareRevisions(b.revision, a.revision);
}
