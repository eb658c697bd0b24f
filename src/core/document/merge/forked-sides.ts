/**
 * Turns a document into a conflict with given losing sides, for an overwrite from a backup under the rules `merge` and `text`. Each side
 * becomes an edit of the winner that writes all fields in which the sides differ, and the winner's own content is one of them:
 *
 *     {title: A, votes: 7} ── {title: A, votes: 7}        both write `title`, and neither writes `votes`
 *                         └── {title: Z, votes: 7}
 *
 * So those fields are contested, and all sides go on taking the changes of other fields, as in any conflict.
 */

import { assert } from '../../errors/errors.ts';
import { type RevisionId, revisionDigestOf } from '../graph/revision.ts';
import { addRevision } from '../graph/revision-graph.ts';
import { canonicalStoredJson } from '../json/canonical-json.ts';
import { hasSameContent } from '../same-content.ts';
import { createMergeRevision, type MultiParentRevision, type ResolvableLeaf } from './conflict-resolution.ts';
import { diffDocumentFields } from './field-differences.ts';
import { revisionDigestUnderRules } from './field-rule-flags.ts';
import { mergeableFieldsOf, parseRevisionBody } from './field-versions.ts';
import { type LeafMergeInput, mergeConflictingLeaves } from './merge-leaves.ts';
import { fieldVersionsForLocalEdit } from './recorded-field-versions.ts';

/**
 * The new revisions, the winner's first. None if the rule would merge them, as it does when they differ in a counter or a text.
 * @param losers keep the digests of their ids, which have to lose against that of an edit
 */
export function forkIntoSides(
  losers: readonly ResolvableLeaf[],
  { history: before, leaves: [winner], rule }: LeafMergeInput,
): readonly MultiParentRevision[] {
  assert(winner, 'only a live document is forked');
  const { digest, rules } = before;
  const sides = new Map<RevisionId, MultiParentRevision>();
  let { graph } = before;
  for (const side of [winner, ...losers.map((loser) => withTextStateOf(winner, loser))]) {
    const digestOfId = side === winner ? digest : () => revisionDigestOf(side.revision);
    const flagged = revisionDigestUnderRules(digestOfId, rules);
    const made = createMergeRevision([winner], side, side.stamp, flagged, losers[0]?.revision);
    if (made.kind !== 'merged') return [];
    const { parents, revision } = made.revision;
    sides.set(revision, made.revision);
    ({ graph } = addRevision(graph, { revision, parents, deleted: false, stored: true }));
  }
  const history = {
    ...before,
    graph,
    contentOf: (revision: RevisionId) => sides.get(revision) ?? before.contentOf(revision),
    fieldVersionsOf: (revision: RevisionId) => sides.get(revision)?.marks ?? before.fieldVersionsOf(revision),
  };
  const knownWrites = [...diffDocumentFields({}, Array.from(sides.values(), mergeableFieldsOf))];
  for (const [revision, side] of sides) {
    const fieldVersions = fieldVersionsForLocalEdit(history, revision, { digest, knownWrites });
    if (fieldVersions === undefined) return [];
    sides.set(revision, { ...side, marks: fieldVersions });
  }
  const merge = () => mergeConflictingLeaves({ history, rule, leaves: [...sides.values()] });
  // Sides that agree on a written value, or write into one object, have to know each other's writes before they are at rest.
  const exchange = merge();
  for (const step of exchange.kind === 'merged' ? [exchange.revision, ...(exchange.further ?? [])] : []) {
    const side = sides.get(step.parents[0]!);
    if (side === undefined) continue;
    if (step.marks === undefined || !hasSameContent(step, side)) return [];
    sides.set(side.revision, { ...side, marks: step.marks });
  }
  return merge().kind === 'kept' ? [...sides.values()] : [];
}

/** Equal words with another Yjs state would count as a change of the text. */
function withTextStateOf(winner: ResolvableLeaf, loser: ResolvableLeaf): ResolvableLeaf {
  const [{ text, yjs }, own] = [parseRevisionBody(winner), parseRevisionBody(loser)];
  // A whiteboard has no words, and its state is its content.
  if (typeof yjs !== 'string' || own.text !== text || (!text && own.yjs !== undefined)) return loser;
  return { ...loser, body: new TextEncoder().encode(canonicalStoredJson({ ...own, yjs })) };
}
