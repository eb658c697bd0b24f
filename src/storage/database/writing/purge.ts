/**
 * Plans and applies purges within a write batch, for the write paths of all strategies.
 *
 * A client's request becomes a {@link ReplicatedPurge} for each document. It names the ancestors that go with the leaves, because a
 * replica that lags has one of them as its leaf. Each replica that hears of it removes the leaves that it covers (purge-fence.ts), and
 * records it, so that it drops later copies and passes the purge on. An edit that was made from a purged revision stays.
 */

import { flagRevisionBodiesCompacted, purgeLeafRevisions } from '../../../core/document/graph/graph-trimming.ts';
import { type DigestFunction, parseRevision, type RevisionId } from '../../../core/document/graph/revision.ts';
import {
  isLeafRevision,
  type RevisionGraph,
  type RevisionGraphNode,
} from '../../../core/document/graph/revision-graph.ts';
import { looksLikeDerivedTombstone, revisionTreeLeavesOf } from '../../../core/document/graph/tree-projection.ts';
import { TercetError } from '../../../core/errors/errors.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import type { PurgeOutcome, ReplicatedPurge } from '../model.ts';
import type { DatabaseSettings } from '../settings.ts';
import { recordPurge } from '../storage/purge-records.ts';
import type { DocumentHead } from '../storage/records.ts';
import { purgeDocumentRevisions, type RevisionWriteSettings, readDocumentHeadForReplication } from './apply-writes.ts';
import { readRevisionBodyInBatch } from './edited-revision.ts';
import { purgeCovers } from './purge-fence.ts';
import type { WriteBatch } from './write-batch.ts';

export type PurgeRequest = ReadonlyMap<string, readonly string[]>;

export interface PurgePlan {
  /** The leaves to remove. A node of an earlier release does only that. */
  readonly request: PurgeRequest;
  /** The purges to record. */
  readonly purges: readonly ReplicatedPurge[];
}

interface PurgePlanOptions {
  readonly digest: DigestFunction;
  /** The time of a requested purge, unless a leaf has a later stamp. Default: that of the batch. */
  readonly nowMs?: number | undefined;
  /** The purges of another replica, in place of a request. */
  readonly purges?: readonly ReplicatedPurge[] | undefined;
}

export function planPurge(batch: WriteBatch, request: PurgeRequest, options: PurgePlanOptions): PurgePlan {
  const { digest, purges } = options;
  return purges === undefined ? planRequested(batch, request, options) : planReplicated(batch, purges, digest);
}

function planRequested(batch: WriteBatch, request: PurgeRequest, options: PurgePlanOptions): PurgePlan {
  const { digest, nowMs = batch.latestTimeMs } = options;
  const purges = [...request].flatMap(([id, texts]): ReplicatedPurge | [] => {
    const wanted = parseRevisions(texts);
    const head = readUnlessDamaged(() => batch.head(id));
    const isLost = head === undefined && batch.isDamaged(id);
    const isLeaf = (revision: RevisionId) => head !== undefined && isLeafRevision(head.graph, revision);
    const quarantined = (revision: RevisionId) => batch.leaderless?.quarantine.get(id, revision);
    const revisions = wanted.filter((revision) => isLost || isLeaf(revision) || quarantined(revision) !== undefined);
    if (revisions.length === 0) return [];
    const stamps = revisions.map((revision) => stampOf(batch, head, revision) ?? quarantined(revision)?.stamp);
    const timeMs = stamps.reduce((latest, stamp) => Math.max(latest, stamp?.ms ?? 0), nowMs);
    return {
      id,
      revisions,
      ancestors: head === undefined ? [] : ancestorsOnlyOf(head.graph, revisions, digest),
      timeMs,
    };
  });
  return { request, purges };
}

/**
 * Leaves out the purges that the replica has already, and adds the ancestors that go only here. When two replicas each purge one side of a
 * conflict, neither purge names the common ancestors.
 */
function planReplicated(batch: WriteBatch, arrived: readonly ReplicatedPurge[], digest: DigestFunction): PurgePlan {
  const request = new Map<string, readonly RevisionId[]>();
  const complete = (purge: ReplicatedPurge): ReplicatedPurge => {
    const { id } = purge;
    const head = readDocumentHeadForReplication(batch, id);
    // The repair of a damaged document drops the covered revisions.
    if (head === undefined || head instanceof TercetError) return purge;
    const covered = head.graph.leaves
      .map(({ revision }) => revision)
      .filter((revision) => purgeCovers(purge, { revision, stamp: stampOf(batch, head, revision) }));
    if (covered.length === 0) return purge;
    const named = [...new Set([...(request.get(id) ?? []), ...covered])];
    const ends = endsLeftAloneBy(head.graph.leaves, named);
    const leaves = [...named, ...ends];
    request.set(id, leaves);
    return {
      ...purge,
      ancestors: [...new Set([...purge.ancestors, ...ends, ...ancestorsOnlyOf(head.graph, leaves, digest)])],
    };
  };
  return { request, purges: arrived.filter((purge) => !isRecorded(batch, purge)).map(complete) };
}

/**
 * The derived tombstones that would be all that a purge leaves of a document. They go too, because nobody sees them as sides,
 * and they would keep the contents of their branches, and hide a revision that is written again.
 */
export function endsLeftAloneBy(
  leaves: readonly RevisionGraphNode[],
  purged: readonly string[],
): readonly RevisionId[] {
  const named = new Set(purged);
  const isEnd = ({ deleted, revision }: RevisionGraphNode) => deleted && looksLikeDerivedTombstone(revision);
  const left = leaves.filter(({ revision }) => !named.has(revision));
  return left.every(isEnd) && !leaves.every(isEnd) ? left.map(({ revision }) => revision) : [];
}

/** Returns the revisions of the request that were here and are gone. */
export function applyPurgePlan(
  batch: WriteBatch,
  { purges, request }: PurgePlan,
  settings: RevisionWriteSettings & DatabaseSettings,
): PurgeOutcome {
  const purged = new Map<string, readonly RevisionId[]>();
  const replicated = new Set(purges.map(({ id }) => id));
  for (const [id, texts] of request) {
    const wanted = parseRevisions(texts);
    const revisions = [...purgeDocumentRevisions(batch, id, wanted), ...removeFromQuarantine(batch, id, wanted)];
    purged.set(id, revisions);
    if (revisions.length > 0 && !replicated.has(id)) recordPurge(batch, { id, revisions }, settings);
  }
  for (const purge of purges) {
    const { ancestors, id, revisions } = purge;
    // The document has never been here, but a device may have it from another replica.
    if (revisions.length > 0 && !purged.get(id)?.length && readUnlessDamaged(() => batch.head(id)) === undefined)
      batch.countRemoved({ id, deleted: false, sequence: 0 });
    removeFromQuarantine(batch, id, [...revisions, ...ancestors]);
    deleteBodiesOfAncestors(batch, id, new Set([...revisions, ...ancestors]));
    recordPurge(batch, purge, settings);
  }
  return purged;
}

/** An outcome also names the documents that have lost no revision. */
export function countPurgedDocuments(purged: PurgeRequest): number {
  return [...purged.values()].filter((revisions) => revisions.length > 0).length;
}

function parseRevisions(texts: readonly string[]): readonly RevisionId[] {
  return texts.map((text) => parseRevision(text)).filter((revision) => revision !== undefined);
}

function stampOf(batch: WriteBatch, head: DocumentHead | undefined, revision: RevisionId) {
  return head && readUnlessDamaged(() => readRevisionBodyInBatch(batch, head, revision))?.stamp;
}

function isRecorded(batch: WriteBatch, { ancestors, id, revisions, timeMs }: ReplicatedPurge): boolean {
  const fences = batch.purgeFencesOf(id).filter((fence) => fence.timeMs >= timeMs);
  const named = new Set(fences.flatMap((fence) => [...fence.revisions, ...fence.ancestors]));
  return [...revisions, ...ancestors].every((revision) => named.has(revision));
}

/** Includes parents that are known only by name, and the tombstones by which other replicas know merged branches. */
function ancestorsOnlyOf(graph: RevisionGraph, leaves: readonly RevisionId[], digest: DigestFunction): RevisionId[] {
  const namedBy = (each: RevisionGraph) => [
    ...each.nodes.flatMap(({ parents }) => parents),
    ...revisionTreeLeavesOf(each, digest).map(({ revision }) => revision),
  ];
  const others = new Set([...leaves, ...namedBy(purgeLeafRevisions(graph, leaves))]);
  return [...new Set(namedBy(graph))].filter((revision) => !others.has(revision));
}

function removeFromQuarantine({ leaderless }: WriteBatch, id: string, revisions: readonly RevisionId[]) {
  if (leaderless === undefined || leaderless.quarantine.isEmpty) return [];
  return revisions.filter((revision) => leaderless.quarantine.remove(id, revision));
}

/** An edit that was made from a purged revision keeps its id in the graph, but not its content. */
function deleteBodiesOfAncestors(batch: WriteBatch, id: string, purged: ReadonlySet<RevisionId>): void {
  const head = readUnlessDamaged(() => batch.head(id));
  if (head === undefined) return;
  for (const { revision, stored } of head.graph.nodes) {
    if (!purged.has(revision) || isLeafRevision(head.graph, revision)) continue;
    if (stored) batch.setBody(id, revision, undefined);
    if (batch.keepsFieldVersions) batch.setFieldVersions(id, revision, undefined);
  }
  const graph = flagRevisionBodiesCompacted(head.graph, ({ revision }) => !purged.has(revision));
  if (graph !== head.graph) batch.keepSequence(id, { ...head, graph });
}
