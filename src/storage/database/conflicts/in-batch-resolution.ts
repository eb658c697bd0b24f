/**
 * Resolves a document conflict within the write batch that makes it, where conflict-policy.ts says so. apply-writes.ts
 * and the write paths call it. A conflict that costs too much for a batch is left to background-resolver.ts.
 */

import type { DigestFunction, RevisionId } from '../../../core/document/graph/revision.ts';
import { isInConflict } from '../../../core/document/graph/revision-graph.ts';
import { exceedsJsonDepth } from '../../../core/document/json/nesting.ts';
import type { ConflictResolution, ResolvableLeaf } from '../../../core/document/merge/conflict-resolution.ts';
import { resolverOfDocument } from '../../../core/document/merge/document-resolver.ts';
import { mergeByLastWriteWins } from '../../../core/document/merge/last-write-wins.ts';
import { planLeafMerge } from '../../../core/document/merge/merge-leaves.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import type { EditOutcome } from '../model.ts';
import type { DocumentHead, RevisionBodyRecord } from '../storage/records.ts';
import type { RevisionWriteSettings } from '../writing/apply-writes.ts';
import type { WriteBatch } from '../writing/write-batch.ts';
import { takeUntilBatchFull, writeBatchCostMax, writeCostWeights } from '../writing/write-batch-cost.ts';
import { documentHistoryInWriteBatch } from './batch-field-versions.ts';
import type { ConflictResolutionPolicy } from './conflict-policy.ts';
import { chooseLeavesToResolve, readLeafForConflictResolution } from './conflict-sides.ts';
import { revisionContentBytes } from './merge-sides.ts';
import { storeConflictResolution } from './store-resolution.ts';

/** A batch that is full may go on up to this cost, to finish its documents. */
const finishingCostMax = 4 * writeBatchCostMax;
/** A merge passes over a value once for each object around it. */
const [plainDepthMax, deepFactor] = [8, 32];

/**
 * Runs work that joins revisions which belong together, and resolves siblings after it. Otherwise, after the first of
 * two revisions, the rule would merge in a branch that the second one ends, and removed content would return to the
 * document.
 */
export function withDeferredSiblingResolution<Result>(
  batch: WriteBatch,
  settings: RevisionWriteSettings,
  work: () => Result,
): Result {
  const { leaderless } = batch;
  if (leaderless === undefined) return work();
  const { result, unresolved } = leaderless.withResolutionDeferred(work);
  for (const id of unresolved) resolveSiblingsInBatch(batch, id, settings);
  return result;
}

/**
 * The first of the revisions that fit into a batch. Where a rule resolves siblings, those of one document stay
 * together; see {@link withDeferredSiblingResolution}.
 */
export function takeRevisionsUntilWriteBatchFull<Item>(
  batch: WriteBatch,
  arrivals: Iterable<Item>,
  idOf: (arrival: Item) => string,
): Iterable<Item> {
  const resolvesInWrite = batch.policy?.inWrite === 'all';
  return takeUntilBatchFull(
    batch,
    arrivals,
    (arrival, before) => resolvesInWrite && batch.cost < finishingCostMax && idOf(arrival) === idOf(before),
  );
}

/** Adds the merge that the rule makes of a document's leaves, if any. Readers see it like any other change. */
export function resolveSiblingsInBatch(batch: WriteBatch, id: string, settings: RevisionWriteSettings): void {
  const { leaderless, policy } = batch;
  if (policy?.inWrite !== 'all' || leaderless?.defersResolution(id) === true) return;
  const head = batch.head(id);
  if (head === undefined || chooseLeavesToResolve(head, policy.rule).length < 2) return;
  const resolution = resolveInBatch(batch, head, policy, settings.digest);
  if (resolution === undefined) leaderless?.putOff.add(id);
  else storeConflictResolution(batch, id, resolution, settings);
}

/**
 * Merges the sides that a leader has just joined, before anybody can read them. A side that wins unmerged hides the last write of
 * this node, whose author would then write again without having seen it. The background does all that is left.
 */
export function mergeReplicatedConflict(batch: WriteBatch, id: string, settings: RevisionWriteSettings): void {
  const [head, policy] = [batch.head(id), batch.policy];
  if (policy === undefined || head === undefined || !isInConflict(head.graph)) return;
  const resolution = readUnlessDamaged(() => resolveInBatch(batch, head, policy, settings.digest));
  if (resolution?.kind === 'merged') storeConflictResolution(batch, id, resolution, settings);
}

export function idsToMergeAfterReplication(batch: WriteBatch, outcomes: readonly EditOutcome[]): Iterable<string> {
  if (batch.policy?.inWrite !== 'arrivals') return [];
  return new Set(outcomes.flatMap(({ id, kind }) => (kind === 'written' && !batch.isDamaged(id) ? id : [])));
}

/** Undefined when the batch cannot afford it. */
function resolveInBatch(
  batch: WriteBatch,
  head: DocumentHead,
  policy: ConflictResolutionPolicy,
  digest: DigestFunction,
): ConflictResolution | undefined {
  if (batch.lacksFieldRulesOf(head)) return { kind: 'kept' };
  const { joinsAllSides, rule } = policy;
  const leaves: ResolvableLeaf[] = [];
  for (const side of chooseLeavesToResolve(head, rule)) {
    if (batch.cost >= finishingCostMax) return undefined;
    leaves.push(readLeafForConflictResolution(batch, head, side));
  }
  if (rule !== 'merge') return mergeByLastWriteWins(leaves, digest, batch.graphForLastWriteWins(head));
  // Texts take too long for a write.
  if (resolverOfDocument(rule, leaves) === 'text') return undefined;
  const costLeft = finishingCostMax - batch.cost;
  const stored = documentHistoryInWriteBatch(batch, head, digest);
  let cost = costOfMerge(leaves, costLeft);
  const contentOf = (revision: RevisionId) => {
    const leaf = leaves.find((each) => each.revision === revision);
    if (leaf !== undefined || cost > costLeft) return leaf;
    const ancestor = stored.contentOf(revision);
    cost += writeCostWeights.document + (ancestor ? costOfMerge([ancestor], costLeft) * leaves.length : 0);
    return cost > costLeft ? undefined : ancestor;
  };
  const fieldVersionsOf = (revision: RevisionId) => {
    const fieldVersions = cost > costLeft ? undefined : stored.fieldVersionsOf(revision);
    cost += writeCostWeights.document + (fieldVersions?.length ?? 0) * writeCostWeights.versionedByte;
    return fieldVersions;
  };
  if (cost > costLeft) return undefined;
  const merge = planLeafMerge({ rule, leaves, joinsAllSides, history: { ...stored, contentOf, fieldVersionsOf } });
  batch.spend(Math.min(cost, costLeft));
  return cost > costLeft ? undefined : merge();
}

/** Counts no further than beyond `costMax`. A merge looks for each field of each content in all the other ones. */
function costOfMerge(contents: readonly RevisionBodyRecord[], costMax: number): number {
  let cost = 0;
  for (const content of contents) {
    const plain = revisionContentBytes(content) * writeCostWeights.mergedByte * contents.length;
    cost += plain <= costMax && exceedsJsonDepth(content.body, plainDepthMax) ? plain * deepFactor : plain;
    if (cost > costMax) break;
  }
  return cost;
}
