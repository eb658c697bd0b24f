/**
 * Finds the marks of revisions that have none: PouchDB, CouchDB and earlier releases bring such revisions. The contents of their
 * ancestors tell what they changed. Compaction leaves an outline of a content for this, with a short hash in place of each value.
 *
 * Nothing is guessed. If the content of a revision from which two branches start is missing, there are no marks. Another replica
 * may have that content, and then merges.
 */

import { type Digest, generationOf, type Revision } from '../graph/revision.ts';
import { nodeOf, type RevisionGraph } from '../graph/revision-graph.ts';
import { isJsonObject, type JsonObject } from '../json/json-values.ts';
import { type Author, marksOfEdit, type Runs } from './edit-marks.ts';
import { keyOf, ownWrites } from './joined-members.ts';
import {
  type Content,
  type DocumentMarks,
  firstMarks,
  hashOf,
  lineOf,
  type Marks,
  type Member,
  markOf,
  membersOf,
  readMarks,
  writeMarks,
} from './marks.ts';

/** What a replica has of a document. */
export interface History {
  readonly graph: RevisionGraph;
  /** Undefined when the content is not stored. */
  readonly contentOf: (revision: Revision) => Content | undefined;
  readonly marksOf: (revision: Revision) => string | undefined;
  readonly digest: Digest;
  /** The revisions exist only for one merge, so a text must not name them as its sources. */
  readonly isMadeUp?: boolean;
}

export interface Marked extends Member<DocumentMarks> {
  readonly value: JsonObject;
  readonly isOutline?: boolean;
}

/** The contents that are compared one after the other. */
const lineLengthMax = 8;
const comparedSidesMax = 16;
const noMembers = { _attachments: {} };

function outlineOf(value: JsonObject, digest: Digest): JsonObject {
  const outlined = (each: unknown) =>
    isJsonObject(each) ? outlineOf(each, digest) : hashOf(keyOf(each), digest).slice(0, 10);
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, outlined(each)]));
}

export function storedMarks({ digest, marksOf }: History, revision: Revision): DocumentMarks | undefined {
  const text = marksOf(revision);
  const stored = text === undefined ? undefined : readMarks(text);
  // A first revision needs no stored marks.
  return stored ?? (generationOf(revision) === 1 ? firstMarks(revision, digest) : undefined);
}

/** A revision as the first one that has marks. Undefined when neither its content nor its outline is here. */
export function asOrigin(history: History, revision: Revision): Marked | undefined {
  const { contentOf, digest, graph } = history;
  const content = contentOf(revision);
  const isDeleted = nodeOf(graph, revision)?.deleted;
  const fields = isDeleted ? noMembers : content && membersOf(content);
  const value = fields ?? storedMarks(history, revision)?.outline;
  if (!isJsonObject(value)) return undefined;
  const descendsFrom = lineOf(graph, revision, digest);
  return { value, descendsFrom, isOutline: !fields, marks: firstMarks(revision, digest) };
}

/**
 * A further parent that is not known, or whose marks have another origin, is left out. The revision then counts as the writer of what
 * it took from there.
 * @param own the revision, whose marks do not count
 */
function madeFrom(
  [first, ...others]: readonly [Marked, ...(Marked | undefined)[]],
  [revision, own]: readonly [Revision, Marked],
  author: Author,
): Marked {
  const parents = [first, ...others].flatMap((each) =>
    each && each.marks.origin === first.marks.origin ? [each] : [],
  );
  const hasOutline = [own, ...parents].some(({ isOutline }) => isOutline);
  const compared = ({ isOutline, value }: Marked) =>
    hasOutline && !isOutline ? outlineOf(value, author.digest) : value;
  const before = parents.map((parent) => ({ ...parent, value: compared(parent) }));
  return { ...own, marks: marksOfEdit(before, revision, compared(own), author) };
}

/** The tree path from a revision back to the nearest one that has marks. Empty when none is near. */
export function lineToMarks(
  { graph, marksOf }: Pick<History, 'graph' | 'marksOf'>,
  revision: Revision,
): readonly Revision[] {
  const line: Revision[] = [];
  let contents = 0;
  for (let next: Revision | undefined = revision; next && contents <= lineLengthMax; ) {
    line.push(next);
    if (generationOf(next) === 1 || marksOf(next) !== undefined) return line;
    const node = nodeOf(graph, next);
    contents += Number(node?.stored);
    next = node?.parents[0];
  }
  return [];
}

/** A revision with its own marks, or with those that follow from the nearest ancestor that has some. */
export function traced(history: History, revision: Revision, runs?: Runs): Marked | undefined {
  const { digest, graph } = history;
  const [start, ...later] = lineToMarks(history, revision).toReversed();
  let marked = start && asStored(history, start);
  let forks: ReadonlySet<Revision> | undefined;
  for (const each of later) {
    if (marked === undefined) break;
    const own = asOrigin(history, each);
    if (own === undefined) {
      forks ??= forksOf(graph);
      if (each === revision || forks.has(each)) return undefined;
      continue;
    }
    const [, ...sides] = nodeOf(graph, each)!.parents;
    const merged = sides.map((side) => asStored(history, side));
    if (merged.includes(undefined)) return undefined;
    marked = madeFrom([marked, ...merged], [each, own], { digest, runs });
  }
  return marked;
}

function asStored(history: History, revision: Revision): Marked | undefined {
  const own = asOrigin(history, revision);
  const marks = storedMarks(history, revision);
  return own && marks && { ...own, marks };
}

/** The revisions with several children. */
function forksOf({ nodes }: RevisionGraph): ReadonlySet<Revision> {
  const named = new Set<Revision>();
  const forks = new Set<Revision>();
  for (const parent of nodes.flatMap(({ parents }) => parents)) {
    if (named.has(parent)) forks.add(parent);
    named.add(parent);
  }
  return forks;
}

/**
 * Gives new marks to leaves whose own ones cannot be compared. It uses the revisions where their histories part, back to one from
 * which all come. Merges that crossed have several of them:
 *
 *     O ── A1 ── A2 ── M1        M1 merges A2 and B1        O is the origin, A1 and B1 are made from it,
 *      └── B1 ── B2 ── M2        M2 merges B2 and A1        and both M1 and M2 from A1 and B1
 */
export function tracedTogether(history: History, leaves: readonly Revision[]): readonly Marked[] | undefined {
  const sources = sourcesOf(history.graph, leaves);
  // Each content is asked for, also after one was missing, so that a caller can fetch all at once.
  const contents = [...(sources?.keys() ?? [])].map((each) => [each, asOrigin(history, each)] as const);
  const marked = new Map<Revision, Marked>();
  for (const [revision, own] of contents.reverse()) {
    if (own === undefined) return undefined;
    const [first, ...others] = sources!.get(revision)!.map((source) => marked.get(source));
    marked.set(revision, first ? madeFrom([first, ...others], [revision, own], history) : own);
  }
  return sources && leaves.map((leaf) => marked.get(leaf)!);
}

/** The leaves and the revisions where histories part, each with the nearest such ancestors. Undefined when history is missing. */
function sourcesOf(graph: RevisionGraph, leaves: readonly Revision[]): Map<Revision, Revision[]> | undefined {
  const sources = new Map<Revision, Revision[]>();
  const heirs = new Map(leaves.map((leaf) => [leaf, new Set<Revision>()]));
  let hasRoot = false;
  for (const { parents, revision } of graph.nodes) {
    let own = heirs.get(revision);
    if (own === undefined) continue;
    heirs.delete(revision);
    if (own.size !== 1) {
      for (const heir of own) sources.get(heir)!.push(revision);
      sources.set(revision, []);
      if (heirs.size === 0 && !hasRoot) break;
      own = new Set([revision]);
    }
    if (parents.length === 0 && generationOf(revision) > 1) return undefined;
    hasRoot ||= parents.length === 0;
    for (const parent of parents) heirs.set(parent, new Set([...(heirs.get(parent) ?? []), ...own]));
  }
  return heirs.size === 0 ? sources : undefined;
}

/**
 * The marks of a revision that was made on this replica, and is in the history already. A parent without marks becomes their origin.
 */
export function marksOfOwn(history: History, revision: Revision, author: Author): string | undefined {
  const { graph } = history;
  const [first, ...others] = nodeOf(graph, revision)!.parents.map(
    (parent) => traced(history, parent, author.runs) ?? asOrigin(history, parent),
  );
  const own = first && asOrigin(history, revision);
  if (!own) return undefined;
  const { marks } = madeFrom([first, ...others], [revision, own], author);
  const isDeletion = graph.leaves[0]!.deleted || undefined;
  return writeMarks({ ...marks, isDeletion, dropped: droppedBy(history, revision) });
}

/** The marks of a revision that a client has brought without any. */
export function marksOfBrought(history: History, revision: Revision, runs: Runs): string | undefined {
  const marked = traced(history, revision, runs);
  return marked && writeMarks({ ...marked.marks, dropped: droppedBy(history, revision) });
}

/** The writes that a deletion settles, if it ends one side of a conflict. */
function droppedBy(history: History, revision: Revision): Marks | undefined {
  const { digest, graph } = history;
  const { deleted, parents } = nodeOf(graph, revision)!;
  const [parent] = parents;
  if (!deleted || parent === undefined || graph.leaves[0]!.deleted) return undefined;
  const others = graph.leaves
    .slice(0, comparedSidesMax)
    .filter((leaf) => !leaf.deleted && !lineOf(graph, leaf.revision, digest)(markOf(parent, digest)))
    .map((leaf) => asOrigin(history, leaf.revision)?.value);
  const side = others.length > 0 && !others.includes(undefined) ? traced(history, parent) : undefined;
  return side && ownWrites(side, side.isOutline ? others.map((other) => outlineOf(other!, digest)) : others);
}

/** What stays of a revision whose content goes. Its past is left out: the replica has a later revision, which knows it. */
export function outlinedMarks(history: History, revision: Revision): string | undefined {
  const own = asOrigin(history, revision);
  if (own === undefined) return undefined;
  const marks = storedMarks(history, revision) ?? own.marks;
  return writeMarks({ ...withoutPast(marks), outline: outlineOf(own.value, history.digest) });
}

function withoutPast<Of extends Marks>(marks: Of): Of {
  const members = Object.entries(marks.members ?? {}).map(([name, each]) => [name, withoutPast(each)]);
  return { ...marks, past: [], members: marks.members && Object.fromEntries(members) };
}
