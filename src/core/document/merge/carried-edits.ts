/**
 * Under `last-write-wins`, a merge carries the content of one edit, and its id names that edit. So a replica can tell that
 * another side descends from that edit, even if the merge has the later time:
 *
 *     n1  E at 10 ── F at 11
 *     n2  E at 12, a retry ── M at 12, the merge of E and C        M names E, and F was made from E: M loses to F
 *
 * The name is in the id, because a replica knows most ancestors by their ids alone. The 32 digits of a merge's digest:
 *
 *     6 own · 4 of the edit's generation · 8 of the digest of the edit's id · 6 of the flag · 8 own
 */

import { type DigestFunction, generationOf, type RevisionId, revisionDigestOf } from '../graph/revision.ts';
import { countRevisionsAboveGeneration, type RevisionGraph } from '../graph/revision-graph.ts';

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

/** Whether a revision has the id that its content gives, apart from the name of an edit. */
export function matchesDerivedId(revision: RevisionId, derived: RevisionId): boolean {
  if (nameInId(revision) === undefined) return revision === derived;
  const ownDigits = (id: RevisionId) => {
    const start = id.indexOf('-') + 1;
    return id.slice(0, start + nameStart) + id.slice(start + flagStart + flag.length);
  };
  return ownDigits(revision) === ownDigits(derived);
}

/** The leaves that carry an edit which descends from that of `merge`. None if `merge` names no edit. */
export function leavesEditedFrom(
  graph: RevisionGraph,
  merge: RevisionId,
  digest: DigestFunction,
): ReadonlySet<RevisionId> {
  const name = nameInId(merge);
  if (name === undefined) return new Set();
  const named = Number.parseInt(name.slice(0, generationDigits), 16);
  const generation = generationOf(merge) - ((generationOf(merge) + generationsNamed - named) % generationsNamed);
  const later = graph.nodes.slice(0, countRevisionsAboveGeneration(graph.nodes, generation));
  const [descendants, edits] = [new Set<RevisionId>(), new Set([name])];
  const carriesEdit = (revision: RevisionId) => edits.has(editNameOf(revision, digest));
  for (const { parents, revision } of later.reverse()) {
    if (!parents.some((parent) => descendants.has(parent) || carriesEdit(parent))) continue;
    descendants.add(revision);
    if (nameInId(revision) === undefined) edits.add(editNameOf(revision, digest));
  }
  edits.delete(name);
  return new Set(edits.size === 0 ? [] : graph.leaves.map(({ revision }) => revision).filter(carriesEdit));
}

/** A revision that names no edit is one itself. */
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
