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
import { hasDefaultValues } from '../merge/yielding-roots.ts';
import { mayHaveUnrecordedInferredTextEdit } from './legacy-inferred-edits.ts';
import { decodeStoredYjsState, textFieldOfDocumentBody, yjsDocHasAllEditsOf } from './shared-text.ts';
import type { TextMergeAncestry } from './text-merge.ts';
import { descendsFromTextMerge } from './text-merge-flag.ts';
import { listYjsTextPieces } from './text-pieces.ts';
import { inferredTextEditKeysOf, listRevisionsMergedIntoText } from './text-provenance.ts';
import { wasTextEditedLive } from './text-versions.ts';
import { listTextWriters, type TextHistory } from './text-writers.ts';
import { threeWayMergeByWords } from './word-merge.ts';
import { unionYjsSnapshots } from './yjs-snapshots.ts';

/** The number of merges of merges that are followed back. */
const depthMax = 8;
const pairedSidesMax = 4;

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

interface BranchRevision {
  readonly branch: Branch;
  readonly revision: RevisionId;
  /** Those that its own state names. */
  readonly sources: readonly RevisionId[];
}

interface BranchTrace {
  /**
   *     complete            the node has each revision, and none has words from outside the branch
   *     has_gap             the node lacks the body of a revision, which may have been a merge
   *     may_have_mixed      a revision has merged a source of which the side does not know, or was edited live
   *     may_have_taken      a revision may have a text that was not made from that of the fork
   */
  readonly kind: 'complete' | 'has_gap' | 'may_have_mixed' | 'may_have_taken';
  readonly side: RevisionId;
  readonly sources: readonly RevisionId[];
}

/** The result has a `text` only if the sides certainly share that text, and nothing more. */
export function findTextMergeAncestry(
  history: TextHistory,
  sides: readonly RevisionId[],
  depth = 0,
): TextMergeAncestry {
  const { bodyOf, graph } = history;
  const branches = sides.map((side) => ({ side, ancestors: ancestorsWithSources(graph, side, bodyOf(side)) }));
  const fork = findFork(history, branches);
  const { bodies, nearest } = fork;
  const text = mayShareMore(graph, fork) || mayShareDefaults(fork) ? undefined : textAtFork(history, fork, depth);
  if (text === undefined) return { bodies };
  const continues = createContinuesPredicate(nearest, bodies);
  const sharesState = bodies.some(decodeStoredYjsState);
  // No trace ends early, so that a caller learns at once which bodies it has to read.
  const traces = branches.map((branch) => traceBranch(history, branch, fork, continues));
  const isCertain = ({ kind, side }: BranchTrace) =>
    kind === 'complete' || (kind === 'has_gap' && !sharesState && !mayHideMerge(graph, side));
  return traces.every(isCertain) ? { bodies, text, sources: traces.flatMap(({ sources }) => sources) } : { bodies };
}

function findFork({ bodyOf, graph }: TextHistory, branches: readonly Branch[]): Fork {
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

/** Sides without a common ancestor may both have begun with a default's words. A merge from an empty text would add those again. */
function mayShareDefaults({ descendantCounts, nearest }: Fork): boolean {
  return nearest.length === 0 && [...descendantCounts.keys()].some(hasDefaultValues);
}

/** The merged text of the nearest common ancestors. Undefined when one is not stored, or when their merge is not certain. */
function textAtFork(history: TextHistory, { bodies, nearest }: Fork, depth: number): string | undefined {
  if (bodies.length < nearest.length) return undefined;
  if (bodies.length < 2) return textFieldOfDocumentBody(bodies[0] ?? {});
  const before = depth < depthMax ? findTextMergeAncestry(history, nearest, depth + 1).text : undefined;
  return before === undefined ? undefined : threeWayMergeByWords(before, bodies.map(textFieldOfDocumentBody));
}

/** Walks back from a side to the fork. A state that was passed on since the fork knows its own past, so the walk stops there. */
function traceBranch(
  history: TextHistory,
  branch: Branch,
  { descendantCounts, nearest }: Fork,
  continues: (state: Doc) => boolean,
): BranchTrace {
  const [{ bodyOf, graph }, { ancestors, side }] = [history, branch];
  const sources: RevisionId[] = [];
  let [hasGap, wasLive, hasTaken] = [false, false, false];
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
    const visited = { branch, revision, sources: sourcesIn(graph, state) };
    if (nearest.some((ancestor) => mayHaveTakenText(history, visited, ancestor))) hasTaken = true;
    for (const parent of findRevisionGraphNode(graph, revision)?.parents ?? [])
      if (descendantCounts.has(parent)) toVisit.add(parent);
  }
  if (hasTaken) return { kind: 'may_have_taken', side, sources };
  // An editor may have brought words of another side into its live document.
  if (wasLive || !sources.every((source) => ancestors.has(source))) return { kind: 'may_have_mixed', side, sources };
  return { kind: hasGap ? 'has_gap' : 'complete', side, sources };
}

/**
 * Whether a revision has a text that nobody made from that of the ancestor. The rule `merge` takes a text as a whole, from a further
 * parent or from another side. Compared with the ancestor, such a text would seem to delete words that its writer has never had.
 */
function mayHaveTakenText(
  history: TextHistory,
  { branch, revision, sources }: BranchRevision,
  ancestor: RevisionId,
): boolean {
  const { bodyOf, graph } = history;
  const textOf = (each: RevisionId) => {
    const body = bodyOf(each);
    return body && textFieldOfDocumentBody(body);
  };
  const parents = findRevisionGraphNode(graph, revision)?.parents ?? [];
  const [text, shared] = [textOf(revision), textOf(ancestor)];
  const equal = parents.filter((parent) => text === undefined || text === (textOf(parent) ?? text));
  const includesPast = parents.some((parent) => bodyOf(parent) === undefined);
  // A merge by words has many writers, and is an edit of the parents that it names.
  const isOfWords = sources.some((source) => parents.includes(source));
  const writers = isOfWords ? [] : listTextWriters(history, { revision, since: ancestor, includesPast });
  const givers = [...(parents.length > 1 ? equal : []), ...writers];
  if (givers.length === 0 || text === shared) return false;
  const descends = (each: RevisionId) => ancestorsWithSources(graph, each, bodyOf(each)).has(ancestor);
  const keepsText = (parent: RevisionId) => text !== undefined && textOf(parent) === text && descends(parent);
  if (!parents.some(descends) || parents.some(keepsText)) return false;
  const isForeign = (giver: RevisionId | undefined) => {
    // The other side may have gone on from a writer outside this branch, and deleted its words.
    if (giver === undefined || !branch.ancestors.has(giver)) return true;
    if (descends(giver)) return false;
    // An ancestor that has left the text alone has no words to lose.
    const base = findCommonAncestorRevision(graph, [ancestor, giver]);
    return base === 'none' || base === 'stemmed' || textOf(base) !== shared;
  };
  return givers.some(isForeign);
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
