/**
 * Turns a document into a conflict with given losing sides, for an overwrite from a backup under the rules `merge` and `text`. Each side
 * becomes an edit of the winner that writes all fields in which the sides differ, and the winner's own content is one of them:
 *
 *     {title: A, votes: 7} ── fork ── {title: A, votes: 7}        both write `title`, and neither writes `votes`
 *                                 └── {title: Z, votes: 7}
 *
 * So those fields are contested, and all sides go on taking the changes of other fields, as in any conflict.
 *
 * The fork repeats the winner. PouchDB passes the sides on without their field versions, and a receiver with their parent's content
 * would take Z for the only change. It never gets the fork's content, because replicators copy only leaves.
 */

import { assert } from '../../errors/errors.ts';
import { type RevisionId, revisionDigestOf } from '../graph/revision.ts';
import { addRevision } from '../graph/revision-graph.ts';
import { canonicalStoredJson } from '../json/canonical-json.ts';
import { hasSameContent } from '../same-content.ts';
import { createMergeRevision, type MultiParentRevision, type ResolvableLeaf } from './conflict-resolution.ts';
import type { KnownWrite } from './edit-field-versions.ts';
import { diffDocumentFields } from './field-differences.ts';
import { revisionDigestUnderRules } from './field-rule-flags.ts';
import { mergeableFieldsOf, parseRevisionBody } from './field-versions.ts';
import { type LeafMergeInput, mergeConflictingLeaves } from './merge-leaves.ts';
import { fieldVersionsForLocalEdit } from './recorded-field-versions.ts';

/**
 * The fork and the sides, the winner's first. None if the rule would merge them, as it does when they differ in a counter or a text.
 * @param losers keep the digests of their ids, which have to lose against that of an edit
 */
export function forkIntoSides(
  losers: readonly ResolvableLeaf[],
  { history: before, leaves: [winner], rule }: LeafMergeInput,
): readonly MultiParentRevision[] {
  assert(winner, 'only a live document is forked');
  const { digest, rules } = before;
  const made = new Map<RevisionId, MultiParentRevision>();
  const history = {
    ...before,
    contentOf: (revision: RevisionId) => made.get(revision) ?? before.contentOf(revision),
    fieldVersionsOf: (revision: RevisionId) => made.get(revision)?.marks ?? before.fieldVersionsOf(revision),
  };
  const addEdit = (parent: ResolvableLeaf, content: ResolvableLeaf, knownWrites: readonly KnownWrite[]) => {
    const digestOfId = content === winner ? digest : () => revisionDigestOf(content.revision);
    const flagged = revisionDigestUnderRules(digestOfId, rules);
    const edit = createMergeRevision([parent], content, content.stamp, flagged, losers[0]?.revision);
    if (edit.kind !== 'merged') return undefined;
    const { parents, revision } = edit.revision;
    made.set(revision, edit.revision);
    history.graph = addRevision(history.graph, { revision, parents, deleted: false, stored: true }).graph;
    const fieldVersions = fieldVersionsForLocalEdit(history, revision, { digest, knownWrites });
    made.set(revision, { ...edit.revision, marks: fieldVersions });
    return fieldVersions === undefined ? undefined : edit.revision;
  };
  const contents = [winner, ...losers.map((loser) => withTextStateOf(winner, loser))];
  const contested = [...diffDocumentFields({}, contents.map(mergeableFieldsOf))];
  const fork = addEdit(winner, winner, []);
  if (!fork || !contents.every((content) => addEdit(fork, content, contested))) return [];
  const merge = () => mergeConflictingLeaves({ history, rule, leaves: [...made.values()].slice(1) });
  // Sides that agree on a written value, or write into one object, have to know each other's writes before they are at rest.
  const exchange = merge();
  if (exchange.kind !== 'merged') return exchange.kind === 'kept' ? [...made.values()] : [];
  for (const step of [exchange.revision, ...(exchange.further ?? [])]) {
    const side = made.get(step.parents[0]!);
    if (side === undefined) continue;
    if (step.marks === undefined || !hasSameContent(step, side)) return [];
    made.set(side.revision, { ...side, marks: step.marks });
  }
  return merge().kind === 'kept' ? [...made.values()] : [];
}

/** Equal words with another Yjs state would count as a change of the text. */
function withTextStateOf(winner: ResolvableLeaf, loser: ResolvableLeaf): ResolvableLeaf {
  const [{ text, yjs }, own] = [parseRevisionBody(winner), parseRevisionBody(loser)];
  // A whiteboard has no words, and its state is its content.
  if (typeof yjs !== 'string' || own.text !== text || (!text && own.yjs !== undefined)) return loser;
  return { ...loser, body: new TextEncoder().encode(canonicalStoredJson({ ...own, yjs })) };
}
