/**
 * Computes the version vector of each field of a new revision (document/merge/field-versions.ts) within a write batch,
 * so that conflicts can be merged field by field. apply-writes.ts, compaction and the conflict resolvers call it. A
 * revision that is too large goes without them. A merge then derives them from its ancestors, in a thread.
 */

import { randomUUID } from 'node:crypto';
import {
  type DigestFunction,
  formatRevisionId,
  generationOf,
  type RevisionId,
} from '../../../core/document/graph/revision.ts';
import {
  findRevisionGraphNode,
  indexOfRevision,
  isInConflict,
  isLeafRevision,
  type RevisionGraph,
} from '../../../core/document/graph/revision-graph.ts';
import { looksLikeDerivedTombstone } from '../../../core/document/graph/tree-projection.ts';
import { clockSkewMsMax, editTimeOfHlcStamp, type HlcStamp } from '../../../core/document/hlc-stamp.ts';
import type { ClaimedUpgrade } from '../../../core/document/merge/claimed-upgrade.ts';
import { fieldVersionsOfCreation } from '../../../core/document/merge/creation-links.ts';
import { FieldWriteIdAllocator, type FieldWriteIdOptions } from '../../../core/document/merge/edit-field-versions.ts';
import {
  type RevisionBodyAndAttachments,
  withoutFutureTimes,
  writeIdOfRevision,
} from '../../../core/document/merge/field-versions.ts';
import {
  fieldVersionsAfterCompaction,
  fieldVersionsForForeignRevision,
  fieldVersionsForLocalEdit,
} from '../../../core/document/merge/recorded-field-versions.ts';
import type { DocumentHistoryReader } from '../../../core/document/merge/traced-field-versions.ts';
import type { ReplicatedRevision } from '../model.ts';
import type { DocumentHead, RevisionBodyRecord } from '../storage/records.ts';
import type { RevisionWriteSettings } from '../writing/apply-writes.ts';
import { readRevisionBodyInBatch } from '../writing/edited-revision.ts';
import type { WriteBatch } from '../writing/write-batch.ts';
import { writeBatchCostMax, writeCostWeights } from '../writing/write-batch-cost.ts';

/** The latest revisions of a document that keep an outline through a compaction. */
const outlinesMax = 200;
const versioningCostMax = 3 * writeBatchCostMax;
const [quote, colon, arrayStart, backslash, arrayEnd] = [34, 58, 91, 92, 93];
const shortStringBytesMax = 32;
/** So many merges in a row are followed back to the edit that they continue. */
const mergesInRowMax = 16;

const writeIds = new FieldWriteIdAllocator(randomUUID());

/** A revision that is not stored yet, in the graph that has it. */
interface Grown {
  readonly head: DocumentHead | undefined;
  readonly graph: RevisionGraph;
  readonly revision: RevisionId;
  readonly record: RevisionBodyRecord;
}

export function documentHistoryInWriteBatch(
  batch: WriteBatch,
  head: DocumentHead,
  digest: DigestFunction,
): DocumentHistoryReader {
  const contentOf = (revision: RevisionId) => readRevisionBodyInBatch(batch, head, revision);
  return {
    graph: head.graph,
    digest,
    contentOf,
    fieldVersionsOf: (revision) => batch.fieldVersionsOf(head.id, revision),
    rules: batch.fieldRules,
    timeOf: (revision) => editTimeOfHlcStamp(contentOf(revision)?.stamp),
  };
}

export function fieldVersionsForNewEdit(
  batch: WriteBatch,
  grown: Grown,
  {
    digest,
    follows,
    isRepeatable,
    isValidated,
    upgrade,
  }: FieldWriteIdOptions & { readonly upgrade?: ClaimedUpgrade | undefined },
): string | undefined {
  const { record, revision } = grown;
  if (upgrade && batch.keepsFieldVersions) {
    // The upgrade is a second comparison, and each name on a moved path copies the vectors of an object.
    const cost = preciseCostOfVersioning(record);
    const names = upgrade.moved.reduce((sum, { from }) => sum + from.length, 0);
    batch.spend(Math.min(cost, versioningCostMax) + names * writeCostWeights.movedName);
    if (generationOf(revision) === 1)
      return cost > versioningCostMax ? undefined : fieldVersionsOfCreation(revision, record, upgrade.moved, digest);
  }
  return withinBudget(batch, grown, digest, (history) =>
    fieldVersionsForLocalEdit(
      history,
      revision,
      { digest, follows, isRepeatable, isValidated, runs: writeIds },
      upgrade,
    ),
  );
}

/**
 * The field versions of a revision that was made elsewhere. Under `fields`, those that a client brings may lack tallies, or have
 * a time in the future. Those of a peer or a log stay as they are, because the replicas must agree on them.
 */
export function fieldVersionsForIncomingRevision(
  batch: WriteBatch,
  grown: Grown,
  { isRecorded, marks: brought }: Pick<ReplicatedRevision, 'isRecorded' | 'marks'>,
  { digest, isOfClient }: Pick<RevisionWriteSettings, 'digest' | 'isOfClient'>,
): string | undefined {
  if (brought !== undefined && !(isOfClient && batch.fieldRules)) return brought;
  if (looksLikeDerivedTombstone(grown.revision)) return brought;
  const given = brought && withoutFutureTimes(brought, batch.latestTimeMs + clockSkewMsMax);
  if (isRecorded && given) return given;
  const complete = (history: DocumentHistoryReader) =>
    fieldVersionsForForeignRevision(history, grown.revision, writeIds, given);
  return withinBudget(batch, grown, digest, complete) ?? given;
}

/**
 * The side that merges have made of a revision, while they only gave it the changes of other sides. CouchDB's way to
 * resolve a conflict is to write the winner and then to delete the other revisions that were read, which must still
 * work after the first step.
 */
export function findLeafAutoMergedFromRevision(
  batch: WriteBatch,
  { graph, id }: DocumentHead,
  base: RevisionId,
  digest: DigestFunction,
): RevisionId | undefined {
  if (!batch.keepsFieldVersions || !isInConflict(graph)) return undefined;
  return graph.leaves.slice(0, mergesInRowMax).find(({ deleted, revision: leaf }) => {
    const steps = generationOf(leaf) - generationOf(base);
    const fieldVersions =
      !deleted && steps > 0 && steps <= mergesInRowMax ? batch.fieldVersionsOf(id, leaf) : undefined;
    let next: RevisionId | undefined = leaf;
    for (
      let left = steps;
      left > 0 && next && fieldVersions?.includes(writeIdOfRevision(next, digest)) === false;
      left--
    )
      next = findRevisionGraphNode(graph, next)?.parents[0];
    return next === base;
  })?.revision;
}

/** A device's merge writes nothing itself. It keeps the author of the side that it continues, as the merge of a node does. */
export function hlcStampOfDeviceMerge(
  batch: WriteBatch,
  head: DocumentHead | undefined,
  { from, marks: fieldVersions, path }: ReplicatedRevision,
  digest: DigestFunction,
): HlcStamp | undefined {
  if (!head || !from || fieldVersions === undefined) return undefined;
  for (const [back, id] of path.ids.slice(0, mergesInRowMax).entries()) {
    const revision = formatRevisionId(path.start - back, id);
    const stored = back > 0 ? readRevisionBodyInBatch(batch, head, revision) : undefined;
    if (stored !== undefined || fieldVersions.includes(writeIdOfRevision(revision, digest))) return stored?.stamp;
  }
  return undefined;
}

export function compactionKeepsFieldVersions(graph: RevisionGraph, revision: RevisionId): boolean {
  const index = indexOfRevision(graph.nodes, revision);
  return index >= 0 && (index < outlinesMax || isLeafRevision(graph, revision));
}

/** Puts outlines in the place of contents that a compaction is about to remove. */
export function keepCompactedFieldVersions(
  batch: WriteBatch,
  head: DocumentHead,
  revisions: readonly RevisionId[],
  digest: DigestFunction,
): void {
  const history = documentHistoryInWriteBatch(batch, head, digest);
  const costMax = batch.cost + versioningCostMax;
  for (const revision of revisions) {
    const content =
      compactionKeepsFieldVersions(head.graph, revision) && batch.cost < costMax
        ? history.contentOf(revision)
        : undefined;
    const cost = content && costOfVersioning(content);
    const fits = cost !== undefined && cost < versioningCostMax;
    if (fits) batch.spend(cost);
    batch.setFieldVersions(head.id, revision, fits ? fieldVersionsAfterCompaction(history, revision) : undefined);
  }
}

/** Work that would read too much has no result, because field versions from a part of the history would be worse than none. */
function withinBudget(
  batch: WriteBatch,
  { graph, head, record, revision }: Grown,
  digest: DigestFunction,
  work: (history: DocumentHistoryReader) => string | undefined,
): string | undefined {
  if (!batch.keepsFieldVersions || head === undefined || generationOf(revision) === 1) return undefined;
  const stored = documentHistoryInWriteBatch(batch, head, digest);
  let cost = 0;
  const contentOf = (each: RevisionId) => {
    if (cost > versioningCostMax) return undefined;
    const content = each === revision ? record : stored.contentOf(each);
    cost += content === undefined ? 0 : (stored.rules ? preciseCostOfVersioning : costOfVersioning)(content);
    return cost > versioningCostMax ? undefined : content;
  };
  // Tallies are long, and the rules ask for them several times. An edit that lost them would cause a conflict.
  const counted = stored.rules && new Set<RevisionId>();
  const fieldVersionsOf = (each: RevisionId) => {
    const fieldVersions = stored.fieldVersionsOf(each);
    const length = counted?.has(each) ? 0 : (fieldVersions?.length ?? 0);
    counted?.add(each);
    cost += writeCostWeights.document + length * writeCostWeights.versionedByte;
    return fieldVersions;
  };
  const timeOf = (each: RevisionId) => (each === revision ? editTimeOfHlcStamp(record.stamp) : stored.timeOf?.(each));
  const fieldVersions = work({ graph, digest, contentOf, fieldVersionsOf, rules: stored.rules, timeOf });
  batch.spend(Math.min(cost, versioningCostMax));
  return cost > versioningCostMax ? undefined : fieldVersions;
}

/** Each field has a colon. Counting stops when the cost is too high anyway. */
function costOfVersioning({ attachments, body }: RevisionBodyAndAttachments): number {
  let cost = body.length * writeCostWeights.versionedByte + attachments.length * writeCostWeights.versionedField;
  for (let at = body.indexOf(colon); at >= 0 && cost <= versioningCostMax; at = body.indexOf(colon, at + 1))
    cost += writeCostWeights.versionedField;
  return cost;
}

/**
 * Under `fields`, an edit without field versions stays in conflict. So it is worth a pass over the body to find out that
 * a long text costs little, and that a colon in a string or in an array is no field.
 */
function preciseCostOfVersioning({ attachments, body }: RevisionBodyAndAttachments): number {
  const { versionedByte, versionedField, versionedTextByte } = writeCostWeights;
  let cost = attachments.length * versionedField;
  let openArrays = 0;
  for (let at = 0; at < body.length && cost <= versioningCostMax; at++) {
    const byte = body[at];
    cost += byte === colon && openArrays === 0 ? versionedField : versionedByte;
    openArrays += Number(byte === arrayStart) - Number(byte === arrayEnd);
    if (byte !== quote) continue;
    const start = at++;
    while (at < body.length && body[at] !== quote) at += body[at] === backslash ? 2 : 1;
    const short = Math.min(at - start, shortStringBytesMax);
    cost += short * versionedByte + (at - start - short) * versionedTextByte;
  }
  return cost;
}
