/**
 * Finds the base for a three-way merge of a collaborative text, for the conflict rule `text` and for live documents.
 * The conflicting revisions may have several nearest common ancestors, each with a part of that base.
 *
 *     A, B1 → M1     A, B2 → M2     B2 follows B1, so M1 and M2 share the merge of A and B1
 *
 * Replication hides that an earlier revision was a merge, and only the Yjs state tells (text-provenance.ts). A client that drops the state
 * may have pulled a merge with a word of the other side, and deleted that word. So the node has to have every revision of such a side.
 * The exception is a plain text on a branch without a merge (text-merge-flag.ts), or PouchDB alone could not edit twice offline.
 */

import { type Doc, emptySnapshot, snapshot } from 'yjs';
import { findCommonAncestorRevision } from '../graph/ancestors.ts';
import { generationOf, type RevisionId } from '../graph/revision.ts';
import { findRevisionGraphNode, hasKnownAncestry, type RevisionGraph } from '../graph/revision-graph.ts';
import { looksLikeDerivedTombstone } from '../graph/tree-projection.ts';
import type { JsonObject } from '../json/json-values.ts';
import { mayHaveUnrecordedInferredTextEdit } from './legacy-inferred-edits.ts';
import { decodeStoredYjsState, textFieldOfDocumentBody, yjsDocHasAllEditsOf } from './shared-text.ts';
import type { TextMergeAncestry } from './text-merge.ts';
import { descendsFromTextMerge } from './text-merge-flag.ts';
import { listYjsTextPieces } from './text-pieces.ts';
import { inferredTextEditKeysOf, listRevisionsMergedIntoText } from './text-provenance.ts';
import { wasTextEditedLive } from './text-versions.ts';
import { threeWayMergeByWords } from './word-merge.ts';
import { unionYjsSnapshots } from './yjs-snapshots.ts';

/** The number of merges of merges that are followed back. */
const depthMax = 8;
const pairedSidesMax = 4;

/** Gives the bodies of the sides, too, and undefined for one that is not stored. */
type BodyLookup = (revision: RevisionId) => JsonObject | undefined;

interface Branch {
  readonly side: RevisionId;
  /** See {@link ancestorsWithSources}. */
  readonly ancestors: ReadonlySet<RevisionId>;
}

/** The place where the branches have parted. */
interface Fork {
  /** The nearest common ancestors, and the bodies of those that are stored. */
  readonly nearest: readonly RevisionId[];
  readonly bodies: readonly JsonObject[];
  /** The revisions since, each with the number of sides that descend from it. */
  readonly descendantCounts: ReadonlyMap<RevisionId, number>;
}

interface BranchTrace {
  /**
   *     complete            the node has each revision, and none has words from outside the branch
   *     has_gap             the node lacks the body of a revision, which may have been a merge
   *     may_have_mixed      a revision has merged a source of which the side does not know, or was edited live
   *     may_have_absorbed   the side may never have had the words of the fork (absorbed-ancestors.ts)
   */
  readonly kind: 'complete' | 'has_gap' | 'may_have_mixed' | 'may_have_absorbed';
  readonly side: RevisionId;
  readonly sources: readonly RevisionId[];
}

/** The result has a `text` only if the sides certainly share that text, and nothing more. */
export function findTextMergeAncestry(
  graph: RevisionGraph,
  sides: readonly RevisionId[],
  bodyOf: BodyLookup,
  depth = 0,
): TextMergeAncestry {
  const branches = sides.map((side) => ({ side, ancestors: ancestorsWithSources(graph, side, bodyOf(side)) }));
  const fork = findFork(graph, branches, bodyOf);
  const { bodies, nearest } = fork;
  const text = mayShareMore(graph, fork) ? undefined : textAtFork(graph, fork, bodyOf, depth);
  if (text === undefined) return { bodies };
  const continues = createContinuesPredicate(nearest, bodies);
  const sharesState = bodies.some(decodeStoredYjsState);
  // No trace ends early, so that a caller learns at once which bodies it has to read.
  const traces = branches.map((branch) => traceBranch(graph, branch, fork, bodyOf, continues));
  const isCertain = ({ kind, side }: BranchTrace) =>
    kind === 'complete' || (kind === 'has_gap' && !sharesState && !mayHideMerge(graph, side));
  return traces.every(isCertain) ? { bodies, text, sources: traces.flatMap(({ sources }) => sources) } : { bodies };
}

function findFork(graph: RevisionGraph, branches: readonly Branch[], bodyOf: BodyLookup): Fork {
  const descendantCounts = new Map<RevisionId, number>();
  for (const { ancestors } of branches)
    for (const revision of ancestors) descendantCounts.set(revision, (descendantCounts.get(revision) ?? 0) + 1);
  const nearest: RevisionId[] = [];
  const bodies: JsonObject[] = [];
  // The newest revisions come first, and each takes its own ancestors off the list.
  for (const { revision } of graph.nodes) {
    if (descendantCounts.get(revision) !== branches.length) continue;
    const body = bodyOf(revision);
    nearest.push(revision);
    if (body !== undefined) bodies.push(body);
    for (const older of ancestorsWithSources(graph, revision, body)) descendantCounts.delete(older);
  }
  return { nearest, bodies, descendantCounts };
}

/** Whether some of the sides share a revision after the fork, or a history breaks off before it gets there. */
function mayShareMore(graph: RevisionGraph, { descendantCounts }: Fork): boolean {
  return [...descendantCounts].some(([revision, count]) => count > 1 || !hasKnownAncestry(graph, revision));
}

/** The merged text of the nearest common ancestors. Undefined when one is not stored, or when their merge is not certain. */
function textAtFork(
  graph: RevisionGraph,
  { bodies, nearest }: Fork,
  bodyOf: BodyLookup,
  depth: number,
): string | undefined {
  if (bodies.length < nearest.length) return undefined;
  if (bodies.length < 2) return textFieldOfDocumentBody(bodies[0] ?? {});
  const before = depth < depthMax ? findTextMergeAncestry(graph, nearest, bodyOf, depth + 1).text : undefined;
  return before === undefined ? undefined : threeWayMergeByWords(before, bodies.map(textFieldOfDocumentBody));
}

/** Walks back from a side to the fork. A state that was passed on since the fork knows its own past, so the walk stops there. */
function traceBranch(
  graph: RevisionGraph,
  { ancestors, side }: Branch,
  { descendantCounts, nearest }: Fork,
  bodyOf: BodyLookup,
  continues: (state: Doc) => boolean,
): BranchTrace {
  const sources: RevisionId[] = [];
  let [hasGap, wasLive, hasAbsorbed] = [false, false, false];
  const toVisit = new Set([side]);
  for (const revision of toVisit) {
    const body = bodyOf(revision);
    const state = body && decodeStoredYjsState(body);
    if (revision !== side) {
      sources.push(...sourcesIn(graph, state));
      hasGap ||= body === undefined;
      wasLive ||= state !== undefined && wasTextEditedLive(state);
    }
    if (state && continues(state)) continue;
    if (nearest.some((ancestor) => mayHaveAbsorbed(graph, { merge: revision, ancestor }, bodyOf))) hasAbsorbed = true;
    for (const parent of findRevisionGraphNode(graph, revision)?.parents ?? [])
      if (descendantCounts.has(parent)) toVisit.add(parent);
  }
  if (hasAbsorbed) return { kind: 'may_have_absorbed', side, sources };
  // An editor may have brought words of another side into its live document.
  if (wasLive || !sources.every((source) => ancestors.has(source))) return { kind: 'may_have_mixed', side, sources };
  return { kind: hasGap ? 'has_gap' : 'complete', side, sources };
}

/** Whether a merge has taken its text from a parent that has never had the words of the ancestor. */
function mayHaveAbsorbed(
  graph: RevisionGraph,
  { ancestor, merge }: Readonly<Record<'ancestor' | 'merge', RevisionId>>,
  bodyOf: BodyLookup,
): boolean {
  const parents = findRevisionGraphNode(graph, merge)?.parents ?? [];
  if (parents.length < 2) return false;
  const unaware = parents.filter((parent) => !ancestorsWithSources(graph, parent, bodyOf(parent)).has(ancestor));
  if (unaware.length === 0 || unaware.length === parents.length) return false;
  const textOf = (revision: RevisionId) => {
    const body = bodyOf(revision);
    return body && textFieldOfDocumentBody(body);
  };
  const [merged, shared] = [textOf(merge), textOf(ancestor)];
  if (merged === shared) return false;
  return unaware.some((parent) => {
    if (merged !== undefined && merged !== (textOf(parent) ?? merged)) return false;
    // An ancestor that has left the text alone has no words to lose.
    const base = findCommonAncestorRevision(graph, [ancestor, parent]);
    return base === 'none' || base === 'stemmed' || textOf(base) !== shared;
  });
}

/** A merge by hand, by a live document or by release 0.3.0 has no flag. Only the end of the merged side tells of it. */
function mayHideMerge(graph: RevisionGraph, side: RevisionId): boolean {
  return descendsFromTextMerge(graph, side) || graph.leaves.some(({ revision }) => looksLikeDerivedTombstone(revision));
}

/** Tells whether a state was passed on since these ancestors. A later beginning does not know what was merged before it. */
function createContinuesPredicate(
  revisions: readonly RevisionId[],
  bodies: readonly JsonObject[],
): (state: Doc) => boolean {
  const states = bodies.map(decodeStoredYjsState);
  const known = unionYjsSnapshots(states.map((own) => (own ? snapshot(own) : emptySnapshot)));
  return (state) => {
    const [edits, sources] = [snapshot(state), listRevisionsMergedIntoText(state)];
    // Releases before 0.3.0 named no sources either.
    if (
      sources.length === 0 &&
      inferredTextEditKeysOf(state).size === 0 &&
      mayHaveUnrecordedInferredTextEdit(state, edits, known)
    )
      return false;
    if (bodies.length === 0) return inferredTextEditKeysOf(state).size === 0;
    return states.every((own, at) =>
      own !== undefined && (own.store.clients.size > 0 || edits.sv.size === 0)
        ? yjsDocHasAllEditsOf(state, own)
        : sources.includes(revisions[at]!) || beginsWith(state, textFieldOfDocumentBody(bodies[at]!)),
    );
  };
}

/** The first text of a state is the work of one author. */
function beginsWith(state: Doc, text: string): boolean {
  const written = new Map<number, string>();
  for (const { id, text } of listYjsTextPieces(state)) written.set(id.client, (written.get(id.client) ?? '') + text);
  return [...written.values()].includes(text);
}

/** A revision, the sources of its text, and their ancestors. The graph may lack some of them. */
function ancestorsWithSources(
  graph: RevisionGraph,
  revision: RevisionId,
  body: JsonObject | undefined,
): ReadonlySet<RevisionId> {
  const known = new Set([revision, ...sourcesIn(graph, body && decodeStoredYjsState(body))]);
  for (const each of known) for (const parent of findRevisionGraphNode(graph, each)?.parents ?? []) known.add(parent);
  return known;
}

/** A state outlasts the revisions that were stemmed. */
function sourcesIn({ nodes }: RevisionGraph, state: Doc | undefined): readonly RevisionId[] {
  const oldest = nodes.length > 0 ? generationOf(nodes.at(-1)!.revision) : 0;
  return state ? listRevisionsMergedIntoText(state).filter((source) => generationOf(source) >= oldest) : [];
}

/** The sides to merge, in the order to try them. Three sides have no one ancestor when two of them share more than the third. */
export function leafSubsetsToTryMerging<Side>(sides: readonly Side[]): readonly (readonly Side[])[] {
  const best = sides.length > 2 ? sides.slice(0, pairedSidesMax) : [];
  return [sides, ...best.flatMap((side, at) => best.slice(at + 1).map((other) => [side, other]))];
}
