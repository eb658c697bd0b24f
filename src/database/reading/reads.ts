/** Reads documents. Reads are synchronous, and each answer shows one moment of the committed state. */

import { horizonOf } from '../../document/graph/old-branches.ts';
import { type Digest, generationOf, parseRevision, type Revision } from '../../document/graph/revision.ts';
import { emptyGraph, indexOfRevision, nodeOf, type RevisionGraph } from '../../document/graph/revision-graph.ts';
import {
  endsWithoutWayBack,
  latestLeavesOf,
  missing,
  pathOf,
  pathOfDerived,
} from '../../document/graph/revision-path.ts';
import {
  hasDerivedForm,
  isDerivedTombstone,
  mergedParentOf,
  treeLeaves,
} from '../../document/graph/tree-projection.ts';
import { unlessLost } from '../../store/changed-on-disk.ts';
import type { DatabaseKeys } from '../../store/keys.ts';
import { keyKinds } from '../../store/keys.ts';
import type { Store } from '../../store/store.ts';
import type {
  DocumentRevision,
  OpenRevision,
  ReadOptions,
  ReadOutcome,
  RevisionDifference,
  RevisionInfo,
} from '../model.ts';
import type { BodyRecord, Head } from '../storage/records.ts';
import { decodeBody, decodeHead, decodeHeadBody, decodeHeadSummary, decodeNodeCount } from '../storage/records.ts';
import { readMarks } from '../storage/stored-marks.ts';

const EMPTY_BODY = new TextEncoder().encode('{}');
const keptHeadBytesMax = 65_536;
/** The empty content of a derived tombstone. It only ends a merged branch for clients that know trees. */
const DERIVED: BodyRecord = { attachments: [], body: EMPTY_BODY };

/** The sources for reading single documents. */
export interface DocumentContext {
  readonly store: Pick<Store, 'get'>;
  readonly keys: DatabaseKeys;
  readonly digest: Digest;
  /** See Database.keepsMarks. Absent: revisions are read without marks. */
  readonly keepsMarks?: () => boolean;
  /** Among how many revisions merged branches are remembered; see old-branches.ts. Undefined: they are never forgotten. */
  readonly branchesLimit?: () => number | undefined;
}

export interface ReadContext extends DocumentContext {
  readonly store: Store;
}

export function readDocument(context: DocumentContext, id: string, options: ReadOptions): ReadOutcome {
  const record = context.store.get(context.keys.ofText(keyKinds.head, id));
  if (record === undefined) return { kind: 'missing' };
  if (!needsGraph(options)) {
    const { winner, deleted } = decodeHeadSummary(record);
    if (deleted) return { kind: 'deleted' };
    return { kind: 'found', document: { id, revision: winner, deleted, ...decodeHeadBody(record) } };
  }
  const head = decodeHead(id, record);
  if (options.revision === undefined) {
    if (head.deleted) return { kind: 'deleted' };
    return { kind: 'found', document: describe(context, head, head.winner, head, options) };
  }
  const revision = options.latest === true ? latestOf(head, options.revision) : options.revision;
  const body = revision === undefined ? undefined : bodyOf(context, head, revision);
  if (revision === undefined || body === undefined) return { kind: 'missing' };
  return { kind: 'found', document: describe(context, head, revision, body, options) };
}

/** The winner, deleted or not, as lists with documents show it. */
export function readWinner(record: Uint8Array, id: string): DocumentRevision {
  const { winner, deleted } = decodeHeadSummary(record);
  return { id, revision: winner, deleted, ...decodeHeadBody(record) };
}

/**
 * The revision that a feed has listed as the winner, deleted or not. It may have been replaced since. The present winner stands in
 * when a compaction has removed its content.
 */
export function readListed(
  context: DocumentContext,
  id: string,
  revision: Revision,
  { conflicts, skipsReplaced }: { readonly conflicts: boolean; readonly skipsReplaced?: boolean },
): DocumentRevision | undefined {
  const record = context.store.get(context.keys.ofText(keyKinds.head, id));
  if (record === undefined) return undefined;
  if (decodeHeadSummary(record).winner === revision)
    return conflicts ? withConflicts(context, record, id) : readWinner(record, id);
  if (skipsReplaced === true) return undefined;
  const head = decodeHead(id, record);
  const body = bodyOf(context, head, revision);
  return describe(context, head, body ? revision : head.winner, body ?? head, { conflicts });
}

export function withConflicts(context: DocumentContext, record: Uint8Array, id: string): DocumentRevision {
  const head = decodeHead(id, record);
  return describe(context, head, head.winner, head, { conflicts: true });
}

export interface OpenOptions {
  readonly latest?: boolean;
  readonly path?: boolean;
  /** The path ends at the first of these revisions, whose own way back the reader gets with another leaf. */
  readonly pathUntil?: ReadonlySet<Revision> | undefined;
  /**
   * Keeps the last head between calls, for a caller that asks for many revisions of one document. The caller must drop it
   * whenever other work has run.
   */
  readonly last?: { head?: Head | undefined } | undefined;
}

/**
 * Reads each revision when the caller asks for it, because a document may have many large ones. A revision that was
 * replaced and compacted in the meantime is missing.
 */
export function* openRevisions(
  context: DocumentContext,
  id: string,
  wanted: 'all' | readonly string[],
  options: OpenOptions,
): Generator<OpenRevision> {
  const { last } = options;
  const source = { id, head: last?.head?.id === id ? last.head : headOf(context, id) };
  if (last !== undefined) last.head = source.head;
  const revisions = source.head === undefined ? wanted : revisionsToOpen(context, source.head, wanted, options);
  if (revisions === 'all') return;
  for (const revision of revisions) yield openNext(context, source, revision, options);
}

/** The requested revisions, in the order of the answer. */
function revisionsToOpen(
  context: DocumentContext,
  { graph }: Head,
  wanted: 'all' | readonly string[],
  { latest }: { readonly latest?: boolean },
): readonly string[] {
  if (wanted === 'all') return treeLeaves(graph, context.digest).map((leaf) => leaf.revision);
  if (latest !== true) return wanted;
  // Several requested revisions may have become one leaf, which is answered once.
  const leaves = new Set<string>();
  for (const text of wanted) {
    const revision = parseRevision(text);
    const known = revision === undefined ? [] : latestLeavesOf(graph, revision);
    for (const leaf of known.length > 0 ? known : [{ revision: text }]) leaves.add(leaf.revision);
  }
  return [...leaves];
}

/** Reads the next revision. A large head is not kept in memory until then. */
function openNext(
  context: DocumentContext,
  source: { readonly id: string; head: Head | undefined },
  revision: string,
  options: OpenOptions,
): OpenRevision {
  const head = source.head ?? headOf(context, source.id);
  source.head = head === undefined || head.body.length > keptHeadBytesMax ? undefined : head;
  return head === undefined ? { kind: 'missing', revision } : openIn(context, head, revision, options);
}

export function headOf(context: DocumentContext, id: string): Head | undefined {
  const record = context.store.get(context.keys.ofText(keyKinds.head, id));
  return record === undefined ? undefined : decodeHead(id, record);
}

/** Reads nothing in a database that keeps no marks, and nothing for a first revision, whose marks follow from its id. */
export function marksOf(context: DocumentContext, id: string, revision: Revision): string | undefined {
  return context.keepsMarks?.() === true && generationOf(revision) > 1 ? readMarks(context, id, revision) : undefined;
}

/** See old-branches.ts. */
export function horizonIn(context: DocumentContext, graph: RevisionGraph): number {
  const limit = context.branchesLimit?.();
  return limit === undefined ? 0 : horizonOf(graph, limit);
}

/** The revisions in all branches of a document. A document that the disk lost has none. */
export function countRevisions({ keys, store }: DocumentContext, id: string): number {
  const record = unlessLost(() => store.get(keys.ofText(keyKinds.head, id)));
  return record === undefined ? 0 : decodeNodeCount(record);
}

export interface DifferenceOptions {
  /** Also asks for tombstones of merged branches whose ancestors are not known here, because another replica may know them. */
  readonly waysBack?: boolean;
}

export function revisionsDifference(
  context: DocumentContext,
  wanted: ReadonlyMap<string, readonly string[]>,
  graveOf: (id: string) => RevisionGraph | undefined,
  { waysBack = false }: DifferenceOptions = {},
): Map<string, RevisionDifference> {
  const differences = new Map<string, RevisionDifference>();
  for (const [id, revisions] of wanted) {
    // A document that the disk lost counts as missing here.
    const record = unlessLost(() => context.store.get(context.keys.ofText(keyKinds.head, id)));
    if (record === undefined) {
      const buried = missing(graveOf(id) ?? emptyGraph, revisions as readonly Revision[], context.digest);
      // A forgotten document has no attachments left, so a stub cannot refer to them.
      if (buried.missing.length > 0) differences.set(id, { ...buried, possibleAncestors: [] });
      continue;
    }
    // In most cases the winner is requested, which needs no graph.
    if (revisions.length === 1 && decodeHeadSummary(record).winner === revisions[0]) continue;
    const known = decodeHead(id, record).graph;
    const asked = withoutOldEnds(context, known, revisions as readonly Revision[]);
    const difference = missing(known, asked, context.digest);
    const ends = waysBack ? endsWithoutWayBack(known, asked, context.digest) : [];
    if (difference.missing.length + ends.length > 0)
      differences.set(id, { ...difference, missing: [...difference.missing, ...ends] });
  }
  return differences;
}

/**
 * Other replicas may keep the ends of branches that are forgotten here, and name them with every change. Such an end is
 * needed only if it may end a live leaf.
 */
function withoutOldEnds(
  context: DocumentContext,
  graph: RevisionGraph,
  revisions: readonly Revision[],
): readonly Revision[] {
  const horizon = horizonIn(context, graph);
  if (horizon === 0) return revisions;
  const oldestSide = graph.leaves.findLast(({ deleted }) => !deleted) ?? graph.leaves[0]!;
  const through = Math.min(horizon + 1, generationOf(oldestSide.revision));
  return revisions.filter((revision) => !(hasDerivedForm(revision) && generationOf(revision) <= through));
}

export function openIn(context: DocumentContext, head: Head, text: string, options: OpenOptions): OpenRevision {
  const revision = parseRevision(text);
  const body = revision === undefined ? undefined : bodyOf(context, head, revision);
  if (revision === undefined || body === undefined) return { kind: 'missing', revision: text };
  return {
    kind: 'found',
    document: describe(context, head, revision, body, { path: options.path === true }, options.pathUntil),
  };
}

function latestOf(head: Head, revision: Revision): Revision | undefined {
  return latestLeavesOf(head.graph, revision)[0]?.revision;
}

/** The content of a revision; undefined when it is not stored. */
export function recordIn(context: DocumentContext, head: Head, revision: Revision): BodyRecord | undefined {
  if (revision === head.winner) return head;
  if (nodeOf(head.graph, revision)?.stored !== true) return undefined;
  const record = context.store.get(context.keys.body(head.id, revision));
  return record && decodeBody(record);
}

function bodyOf(context: DocumentContext, head: Head, revision: Revision): BodyRecord | undefined {
  if (revision === head.winner || nodeOf(head.graph, revision)) return recordIn(context, head, revision);
  // A derived tombstone leaves the tree when its branch goes on, but a replicator may have listed it before.
  return isDerivedTombstone(head.graph, revision, context.digest) ? DERIVED : undefined;
}

function describe(
  context: DocumentContext,
  head: Head,
  revision: Revision,
  { attachments, body, stamp }: BodyRecord,
  options: ReadOptions,
  pathUntil?: ReadonlySet<Revision>,
): DocumentRevision {
  const { graph, id } = head;
  const node = nodeOf(graph, revision);
  const deleted = node?.deleted ?? true;
  const parents = node?.parents ?? [];
  const others = options.conflicts === true || options.deletedConflicts === true ? othersOf(context, head) : [];
  const conflicts = others.filter((leaf) => !leaf.deleted).map((leaf) => leaf.revision);
  const deletedConflicts = others.filter((leaf) => leaf.deleted).map((leaf) => leaf.revision);
  const showsPath = options.path === true;
  const path = showsPath || options.revisionsInfo === true ? treePath(context, graph, revision, pathUntil) : undefined;
  return {
    id,
    revision,
    deleted,
    attachments,
    body,
    stamp,
    path: showsPath ? path : undefined,
    parents: showsPath && parents.length > 1 ? parents : undefined,
    revisionsInfo: path && options.revisionsInfo === true ? revisionsInfo(graph, path.start, path.ids) : undefined,
    conflicts: options.conflicts === true && conflicts.length > 0 ? conflicts : undefined,
    deletedConflicts: options.deletedConflicts === true && deletedConflicts.length > 0 ? deletedConflicts : undefined,
    localSequence: options.localSequence === true ? head.sequence : undefined,
  };
}

function treePath(context: DocumentContext, graph: RevisionGraph, revision: Revision, until?: ReadonlySet<Revision>) {
  const parent = nodeOf(graph, revision) !== undefined ? undefined : mergedParentOf(graph, revision, context.digest);
  return parent === undefined ? pathOf(graph, revision, until) : pathOfDerived(graph, revision, parent, until);
}

function othersOf(context: DocumentContext, head: Head) {
  return treeLeaves(head.graph, context.digest).filter((leaf) => leaf.revision !== head.winner);
}

function revisionsInfo(graph: RevisionGraph, start: number, ids: readonly string[]): RevisionInfo[] {
  let place = -1;
  return ids.map((id, index) => {
    const revision = `${start - index}-${id}` as Revision;
    place = indexOfRevision(graph.nodes, revision, place + 1);
    const node = graph.nodes[place];
    if (node?.deleted === true) return { revision, status: 'deleted' };
    return { revision, status: node?.stored === true ? 'available' : 'missing' };
  });
}

function needsGraph(options: ReadOptions): boolean {
  return (
    options.revision !== undefined ||
    options.path === true ||
    options.revisionsInfo === true ||
    options.conflicts === true ||
    options.deletedConflicts === true ||
    options.localSequence === true
  );
}

/** Ends a scan that was not read. It releases its snapshot only after one read. */
export async function endScan(scan: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of scan) return;
}
