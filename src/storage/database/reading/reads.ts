/**
 * Reads single documents and revisions from the key-value store, for `Database`, the changes feed and replication: a
 * GET, `open_revs` and `_revs_diff`. Reads are synchronous, and each result shows one moment of the committed state.
 */

import { branchCutoffForRevisionLimit } from '../../../core/document/graph/old-branches.ts';
import {
  type DigestFunction,
  generationOf,
  parseRevision,
  type RevisionId,
} from '../../../core/document/graph/revision.ts';
import {
  emptyRevisionGraph,
  findRevisionGraphNode,
  indexOfRevision,
  isLeafRevision,
  type RevisionGraph,
} from '../../../core/document/graph/revision-graph.ts';
import {
  derivedTombstonePathOf,
  descendantLeavesOf,
  revisionPathOf,
  revisionsMissingFromGraph,
  tombstonesMissingAncestry,
} from '../../../core/document/graph/revision-path.ts';
import {
  isDerivedTombstone,
  looksLikeDerivedTombstone,
  parentOfDerivedTombstone,
  revisionTreeLeavesOf,
} from '../../../core/document/graph/tree-projection.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import { type DatabaseKeyBuilder, databaseKeyKinds } from '../../store/keys.ts';
import type { KeyValueStore } from '../../store/store.ts';
import type {
  DocumentReadOptions,
  DocumentReadOutcome,
  DocumentRevision,
  OpenRevsReadOutcome,
  RevisionInfo,
  RevsDiffResult,
} from '../model.ts';
import {
  type DocumentHead,
  decodeDocumentHead,
  decodeDocumentHeadSummary,
  decodeRevisionBody,
  decodeRevisionCount,
  decodeWinnerBody,
  type RevisionBodyRecord,
} from '../storage/records.ts';
import { readFieldVersionsRecord } from '../storage/stored-field-versions.ts';

const keptHeadBytesMax = 65_536;
/** The empty content of a derived tombstone. It only ends a merged branch for clients that know trees. */
const DERIVED: RevisionBodyRecord = { attachments: [], body: new TextEncoder().encode('{}') };

export interface DocumentReadContext {
  readonly store: Pick<KeyValueStore, 'get'>;
  readonly keys: DatabaseKeyBuilder;
  readonly digest: DigestFunction;
  /** See Database.keepsFieldVersions. Absent: revisions are read without field versions. */
  readonly keepsFieldVersions?: () => boolean;
  /** Among how many revisions merged branches are remembered; see old-branches.ts. Undefined: they are never forgotten. */
  readonly branchesLimit?: () => number | undefined;
}

type RecordSource = Pick<DocumentReadContext, 'keys' | 'store'>;

export interface DatabaseScanContext extends DocumentReadContext {
  readonly store: KeyValueStore;
}

export function readDocument(
  context: DocumentReadContext,
  id: string,
  options: DocumentReadOptions,
): DocumentReadOutcome {
  const record = readDocumentHeadRecord(context, id);
  if (record === undefined) return { kind: 'missing' };
  if (!needsGraph(options)) {
    const document = decodeWinningRevision(record, id);
    return document.deleted ? { kind: 'deleted' } : { kind: 'found', document };
  }
  const head = decodeDocumentHead(id, record);
  if (options.revision === undefined) {
    if (head.deleted) return { kind: 'deleted' };
    return { kind: 'found', document: toDocumentRevision(context, head, head.winner, head, options) };
  }
  const revision =
    options.latest === true ? descendantLeavesOf(head.graph, options.revision)[0]?.revision : options.revision;
  const body = revision === undefined ? undefined : bodyOf(context, head, revision);
  if (revision === undefined || body === undefined) return { kind: 'missing' };
  return { kind: 'found', document: toDocumentRevision(context, head, revision, body, options) };
}

/** The winner, deleted or not, as lists with documents show it. */
export function decodeWinningRevision(record: Uint8Array, id: string): DocumentRevision {
  const { winner, deleted } = decodeDocumentHeadSummary(record);
  const { attachments, body, stamp } = decodeWinnerBody(record);
  return { id, revision: winner, deleted, attachments, body, stamp };
}

/**
 * The revision that a feed has listed as the winner, deleted or not. It may have been replaced since. The present winner stands in
 * when a compaction has removed its content.
 */
export function readRevisionListedInFeed(
  context: DocumentReadContext,
  id: string,
  revision: RevisionId,
  { conflicts, skipsReplaced }: { readonly conflicts: boolean; readonly skipsReplaced?: boolean },
): DocumentRevision | undefined {
  const record = readDocumentHeadRecord(context, id);
  if (record === undefined) return undefined;
  if (decodeDocumentHeadSummary(record).winner === revision)
    return conflicts ? decodeWinnerWithConflicts(context, record, id) : decodeWinningRevision(record, id);
  if (skipsReplaced === true) return undefined;
  const head = decodeDocumentHead(id, record);
  const body = bodyOf(context, head, revision);
  return toDocumentRevision(context, head, body ? revision : head.winner, body ?? head, { conflicts });
}

export function decodeWinnerWithConflicts(
  context: DocumentReadContext,
  record: Uint8Array,
  id: string,
): DocumentRevision {
  const head = decodeDocumentHead(id, record);
  return toDocumentRevision(context, head, head.winner, head, { conflicts: true });
}

export interface OpenRevisionsOptions {
  readonly latest?: boolean;
  readonly path?: boolean;
  /** The path ends at the first of these revisions, whose own ancestry the reader gets with another leaf. */
  readonly pathUntil?: ReadonlySet<RevisionId> | undefined;
  /**
   * Keeps the last head between calls, for a caller that asks for many revisions of one document. The caller must drop it
   * whenever other work has run.
   */
  readonly last?: { head?: DocumentHead | undefined } | undefined;
}

/**
 * Reads each revision when the caller asks for it, because a document may have many large ones. A revision that was
 * replaced and compacted in the meantime is missing.
 */
export function* iterateOpenRevisions(
  context: DocumentReadContext,
  id: string,
  wanted: 'all' | readonly string[],
  options: OpenRevisionsOptions,
): Generator<OpenRevsReadOutcome> {
  const { last } = options;
  const source = { id, head: last?.head?.id === id ? last.head : readDocumentHead(context, id) };
  if (last !== undefined) last.head = source.head;
  const revisions = source.head === undefined ? wanted : revisionsToOpen(context, source.head, wanted, options);
  if (revisions === 'all') return;
  for (const revision of revisions) yield openNext(context, source, revision, options);
}

/** The requested revisions, in the order of the response. */
function revisionsToOpen(
  context: DocumentReadContext,
  { graph }: DocumentHead,
  wanted: 'all' | readonly string[],
  { latest }: { readonly latest?: boolean },
): readonly string[] {
  if (wanted === 'all') return revisionTreeLeavesOf(graph, context.digest).map((leaf) => leaf.revision);
  if (latest !== true) return wanted;
  // Several requested revisions may have become one leaf, which is answered once.
  const leaves = new Set<string>();
  for (const text of wanted) {
    const revision = parseRevision(text);
    const known = revision === undefined ? [] : descendantLeavesOf(graph, revision);
    for (const leaf of known.length > 0 ? known : [{ revision: text }]) leaves.add(leaf.revision);
  }
  return [...leaves];
}

/** Reads the next revision. A large head is not kept in memory until then. */
function openNext(
  context: DocumentReadContext,
  source: { readonly id: string; head: DocumentHead | undefined },
  revision: string,
  options: OpenRevisionsOptions,
): OpenRevsReadOutcome {
  const head = source.head ?? readDocumentHead(context, source.id);
  source.head = head === undefined || head.body.length > keptHeadBytesMax ? undefined : head;
  return head === undefined
    ? { kind: 'missing', revision }
    : readOpenRevsEntryFromHead(context, head, revision, options);
}

export function readDocumentHeadRecord({ keys, store }: RecordSource, id: string): Uint8Array | undefined {
  return store.get(keys.ofText(databaseKeyKinds.head, id));
}

export function readDocumentHead(context: RecordSource, id: string): DocumentHead | undefined {
  const record = readDocumentHeadRecord(context, id);
  return record === undefined ? undefined : decodeDocumentHead(id, record);
}

/** Reads nothing in a database that keeps no field versions. */
export function fieldVersionsOfRevision(
  context: DocumentReadContext,
  id: string,
  revision: RevisionId,
): string | undefined {
  return context.keepsFieldVersions?.() === true ? readFieldVersionsRecord(context, id, revision) : undefined;
}

export function configuredBranchCutoffOf(context: DocumentReadContext, graph: RevisionGraph): number {
  const limit = context.branchesLimit?.();
  return limit === undefined ? 0 : branchCutoffForRevisionLimit(graph, limit);
}

/** The revisions in all branches of a document. A document that the disk lost has none. */
export function countRevisions(context: DocumentReadContext, id: string): number {
  const record = readUnlessDamaged(() => readDocumentHeadRecord(context, id));
  return record === undefined ? 0 : decodeRevisionCount(record);
}

export interface RevsDiffOptions {
  /** Also asks for tombstones of merged branches whose ancestors are not known here, because another replica may know them. */
  readonly includesUnknownTombstones?: boolean;
}

export function computeRevsDiff(
  context: DocumentReadContext,
  wanted: ReadonlyMap<string, readonly string[]>,
  graveOf: (id: string) => RevisionGraph | undefined,
  { includesUnknownTombstones = false }: RevsDiffOptions = {},
): Map<string, RevsDiffResult> {
  const differences = new Map<string, RevsDiffResult>();
  for (const [id, revisions] of wanted) {
    // A document that the disk lost counts as missing here.
    const record = readUnlessDamaged(() => readDocumentHeadRecord(context, id));
    if (record === undefined) {
      const grave = graveOf(id) ?? emptyRevisionGraph;
      const buried = revisionsMissingFromGraph(grave, revisions as readonly RevisionId[], context.digest);
      // A forgotten document has no attachments left, so a stub cannot refer to them.
      if (buried.missing.length > 0) differences.set(id, { ...buried, possibleAncestors: [] });
      continue;
    }
    // In most cases the winner is requested, which needs no graph.
    if (revisions.length === 1 && decodeDocumentHeadSummary(record).winner === revisions[0]) continue;
    const known = decodeDocumentHead(id, record).graph;
    const requested = withoutOldTombstones(context, known, revisions as readonly RevisionId[]);
    const difference = revisionsMissingFromGraph(known, requested, context.digest);
    const tombstones = includesUnknownTombstones ? tombstonesMissingAncestry(known, requested, context.digest) : [];
    if (difference.missing.length + tombstones.length > 0)
      differences.set(id, { ...difference, missing: [...difference.missing, ...tombstones] });
  }
  return differences;
}

/**
 * Other replicas may keep the ends of branches that are forgotten here, and name them with every change. Such an end is
 * needed only if it may end a live leaf.
 */
function withoutOldTombstones(
  context: DocumentReadContext,
  graph: RevisionGraph,
  revisions: readonly RevisionId[],
): readonly RevisionId[] {
  const cutoff = configuredBranchCutoffOf(context, graph);
  if (cutoff === 0) return revisions;
  const oldestSide = graph.leaves.findLast(({ deleted }) => !deleted) ?? graph.leaves[0]!;
  const through = Math.min(cutoff + 1, generationOf(oldestSide.revision));
  return revisions.filter((revision) => !(looksLikeDerivedTombstone(revision) && generationOf(revision) <= through));
}

export function readOpenRevsEntryFromHead(
  context: DocumentReadContext,
  head: DocumentHead,
  text: string,
  options: OpenRevisionsOptions,
): OpenRevsReadOutcome {
  const revision = parseRevision(text);
  const body = revision === undefined ? undefined : bodyOf(context, head, revision);
  if (revision === undefined || body === undefined) return { kind: 'missing', revision: text };
  // A replaced revision may outlast its contents. A replicator would fail on it, and takes the leaf in place of a missing one.
  const isSwept = ({ blob }: { readonly blob: string }) => context.store.get(context.keys.blob(blob)) === undefined;
  if (body.attachments.length > 0 && !isLeafRevision(head.graph, revision) && body.attachments.some(isSwept))
    return { kind: 'missing', revision: text };
  return {
    kind: 'found',
    document: toDocumentRevision(context, head, revision, body, { path: options.path === true }, options.pathUntil),
  };
}

/** The content of a revision; undefined when it is not stored. */
export function readRevisionBody(
  context: DocumentReadContext,
  head: DocumentHead,
  revision: RevisionId,
): RevisionBodyRecord | undefined {
  if (revision === head.winner) return head;
  if (findRevisionGraphNode(head.graph, revision)?.stored !== true) return undefined;
  const record = context.store.get(context.keys.body(head.id, revision));
  return record && decodeRevisionBody(record);
}

function bodyOf(
  context: DocumentReadContext,
  head: DocumentHead,
  revision: RevisionId,
): RevisionBodyRecord | undefined {
  if (revision === head.winner || findRevisionGraphNode(head.graph, revision))
    return readRevisionBody(context, head, revision);
  // A derived tombstone leaves the tree when its branch goes on, but a replicator may have listed it before.
  return isDerivedTombstone(head.graph, revision, context.digest) ? DERIVED : undefined;
}

function toDocumentRevision(
  context: DocumentReadContext,
  head: DocumentHead,
  revision: RevisionId,
  { attachments, body, stamp }: RevisionBodyRecord,
  options: DocumentReadOptions,
  pathUntil?: ReadonlySet<RevisionId>,
): DocumentRevision {
  const { graph, id } = head;
  const node = findRevisionGraphNode(graph, revision);
  const deleted = node?.deleted ?? true;
  const parents = node?.parents ?? [];
  const others = options.conflicts === true || options.deletedConflicts === true ? losingLeavesOf(context, head) : [];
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

function treePath(
  context: DocumentReadContext,
  graph: RevisionGraph,
  revision: RevisionId,
  until?: ReadonlySet<RevisionId>,
) {
  const isInGraph = findRevisionGraphNode(graph, revision) !== undefined;
  const parent = isInGraph ? undefined : parentOfDerivedTombstone(graph, revision, context.digest);
  return parent === undefined
    ? revisionPathOf(graph, revision, until)
    : derivedTombstonePathOf(graph, revision, parent, until);
}

function losingLeavesOf(context: DocumentReadContext, head: DocumentHead) {
  return revisionTreeLeavesOf(head.graph, context.digest).filter((leaf) => leaf.revision !== head.winner);
}

function revisionsInfo(graph: RevisionGraph, start: number, ids: readonly string[]): RevisionInfo[] {
  let nodeIndex = -1;
  return ids.map((id, index) => {
    const revision = `${start - index}-${id}` as RevisionId;
    nodeIndex = indexOfRevision(graph.nodes, revision, nodeIndex + 1);
    const node = graph.nodes[nodeIndex];
    if (node?.deleted === true) return { revision, status: 'deleted' };
    return { revision, status: node?.stored === true ? 'available' : 'missing' };
  });
}

function needsGraph(options: DocumentReadOptions): boolean {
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
export async function closeUnreadStoreScan(scan: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of scan) return;
}
