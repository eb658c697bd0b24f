/**
 * Under `last-write-wins`, a merge carries the content of one edit, and its id names that edit. So a replica can tell that
 * somebody has edited this content since, even if the merge has the later time:
 *
 *     n1  E at 10 ── F at 11
 *     n2  E at 12, a retry ── M at 12, the merge of E and C        M names E, and F was made from E: M loses to F
 *
 * The name is in the id, because a replica knows most ancestors by their ids alone. The 32 digits of a merge's digest:
 *
 *     6 own · 4 of the edit's generation · 8 of the digest of the edit's id · 6 of the flag · 8 own
 */

import { type DigestFunction, generationOf, type RevisionId, revisionDigestOf } from '../graph/revision.ts';
import {
  countRevisionsAboveGeneration,
  isLeafRevision,
  type RevisionGraph,
  type RevisionGraphNode,
} from '../graph/revision-graph.ts';

/** It stands in the place of the flag for `fields` (field-rule-flags.ts), so no id has both. */
const flag = '000004';
const [nameStart, generationDigits, flagStart] = [6, 4, 18];
const generationsNamed = 16 ** generationDigits;
const namingDigest = new RegExp(`^[0-9a-f]{${flagStart}}${flag}`);
const encoder = new TextEncoder();

/** The digest for the id of a merge that takes the content of `winner`. */
export function digestNamingEditOf(winner: RevisionId, digest: DigestFunction): DigestFunction {
  const named = editNameOf(winner, digest) + flag;
  return (...bytes) => {
    const plain = digest(...bytes);
    return plain.slice(0, nameStart) + named + plain.slice(nameStart + named.length);
  };
}

/** A revision that names no edit counts as an edit itself. */
export function generationOfCarriedEdit(revision: RevisionId): number {
  const [own, name] = [generationOf(revision), nameInId(revision)];
  if (name === undefined) return own;
  const named = Number.parseInt(name.slice(0, generationDigits), 16);
  return own - ((own + generationsNamed - named) % generationsNamed);
}

/**
 * Makes a test of whether a merge carries an edit from which another one was made. All its calls together pass the graph once.
 *
 * Replicas that judge differently would go on merging each other's merges. So only those parents count that travel to every replica:
 * all of a leaf, and the tree parent of an ancestor.
 * @param timedLeaves no other leaf counts as an edit, because it may only end one of two merges that carry the same edit
 */
export function createReplacedEditTest(
  graph: RevisionGraph,
  timedLeaves: ReadonlySet<RevisionId>,
  digest: DigestFunction,
): (merge: RevisionId) => boolean {
  const replacedBy = ({ parents, revision }: RevisionGraphNode) => {
    if (nameInId(revision) !== undefined) return [];
    if (timedLeaves.has(revision)) return parents;
    return isLeafRevision(graph, revision) ? [] : parents.slice(0, 1);
  };
  const replaced = new Set<string>();
  let passed = 0;
  return (merge) => {
    const name = nameInId(merge);
    if (name === undefined) return false;
    const later = countRevisionsAboveGeneration(graph.nodes, generationOfCarriedEdit(merge));
    for (; passed < later; passed += 1)
      for (const parent of replacedBy(graph.nodes[passed]!)) replaced.add(editNameOf(parent, digest));
    return replaced.has(name);
  };
}

function editNameOf(revision: RevisionId, digest: DigestFunction): string {
  const carried = nameInId(revision);
  if (carried !== undefined) return carried;
  const generation = (generationOf(revision) % generationsNamed).toString(16).padStart(generationDigits, '0');
  return (generation + digest(encoder.encode(revision))).slice(0, flagStart - nameStart);
}

function nameInId(revision: RevisionId): string | undefined {
  const digits = revisionDigestOf(revision);
  return namingDigest.test(digits) ? digits.slice(nameStart, flagStart) : undefined;
}
