/**
 * Chooses and reads the leaf revisions of a conflicted document that a rule resolves together, for the two conflict
 * resolvers (in-batch and background). Replicas with the same leaves choose alike, and so make the same revision.
 */

import { generationOf, type RevisionId, revisionGenerationMax } from '../../../core/document/graph/revision.ts';
import type { RevisionGraphNode } from '../../../core/document/graph/revision-graph.ts';
import { parseHlcStampAuthor } from '../../../core/document/hlc-stamp.ts';
import type { ConflictResolverName, ResolvableLeaf } from '../../../core/document/merge/conflict-resolution.ts';
import { resolverOfDocument } from '../../../core/document/merge/document-resolver.ts';
import { leafSubsetsToTryMerging } from '../../../core/document/text/text-ancestry.ts';
import { assert } from '../../../core/errors/errors.ts';
import type { DocumentHead, RevisionBodyRecord } from '../storage/records.ts';
import type { WriteBatch } from '../writing/write-batch.ts';
import { isExplicitDeletion } from './conflict-list.ts';
import { mergeBudgetError } from './merge-queue.ts';
import { mergeContentBytesMax } from './merge-sides.ts';

/** A document may gather any number of tombstones, and each of its writes would read them all. */
const deletionsMax = 32;
/** The greatest number of sides in one part, and the approximate limit of their bytes. */
const sidesTogether = 500;
const bytesTogether = 16_000_000;
const noContent: RevisionBodyRecord = { attachments: [], body: new Uint8Array(0) };

export function chooseLeavesToResolve(head: DocumentHead, rule: ConflictResolverName): readonly RevisionGraphNode[] {
  const { leaves } = head.graph;
  if (leaves.some(isOfLastGeneration)) return [];
  if (leaves.length < 2 || rule === 'last-write-wins') return leaves;
  return leaves[0]!.deleted ? [] : [...leaves.filter(({ deleted }) => !deleted), ...deletionsOf(head)];
}

/**
 * Reads the leaves of {@link chooseLeavesToResolve}, and may pause after each. Last-write-wins gets no bodies, because together they may not
 * fit into memory; see {@link withLazyLeafRevisionBody}.
 * @returns nothing when a leaf has been replaced meanwhile
 */
export function* readAllConflictSides(
  head: DocumentHead,
  rule: ConflictResolverName,
  read: (revision: RevisionId) => RevisionBodyRecord | undefined,
): Generator<void, readonly ResolvableLeaf[]> {
  const leaves: ResolvableLeaf[] = [];
  let bytes = 0;
  for (const { deleted, revision } of chooseLeavesToResolve(head, rule)) {
    const record = read(revision);
    if (record === undefined) return [];
    const { attachments, body } = rule === 'last-write-wins' ? noContent : record;
    bytes += body.length;
    if (bytes > mergeContentBytesMax) throw mergeBudgetError('mergeHeapMegabytesMax');
    leaves.push({ revision, deleted, attachments, body, stamp: record.stamp });
    yield;
  }
  return leaves;
}

/** The content is read when the rule asks for it, which last-write-wins does for few leaves. */
export function withLazyLeafRevisionBody(batch: WriteBatch, head: DocumentHead, leaf: ResolvableLeaf): ResolvableLeaf {
  return {
    ...leaf,
    get attachments() {
      return readLeafForConflictResolution(batch, head, leaf).attachments;
    },
    get body() {
      return readLeafForConflictResolution(batch, head, leaf).body;
    },
  };
}

/**
 * Reads the best live leaves, as many as fit into one part, with the deletions beside them.
 * @returns the sets of these leaves that the rule should try, in order. Only texts have more than one
 */
export function readLeafSetsToTryMerging(
  batch: WriteBatch,
  head: DocumentHead,
  rule: ConflictResolverName,
): readonly ResolvableLeaf[][] {
  const live: ResolvableLeaf[] = [];
  let bytes = 0;
  for (const leaf of head.graph.leaves) {
    if (leaf.deleted || live.length === sidesTogether || (live.length > 1 && bytes > bytesTogether)) break;
    live.push(readLeafForConflictResolution(batch, head, leaf));
    bytes += live.at(-1)!.body.length;
  }
  const deletions = deletionsOf(head)
    .map((leaf) => readLeafForConflictResolution(batch, head, leaf))
    .filter((leaf) => rule !== 'last-write-wins' || deletesDocument(leaf));
  if (live.length === 0 || live.length + deletions.length < 2 || live.some(isOfLastGeneration)) return [];
  const choices = resolverOfDocument(rule, live) === 'text' ? leafSubsetsToTryMerging(live) : [live];
  return choices.map((choice) => [...choice, ...deletions]);
}

export function readLeafForConflictResolution(
  batch: WriteBatch,
  head: DocumentHead,
  { deleted, revision }: Leaf,
): ResolvableLeaf {
  const record = revision === head.winner ? head : batch.body(head.id, revision);
  assert(record !== undefined, 'every leaf has a body');
  const { attachments, body, stamp } = record;
  return { revision, deleted, attachments, body, stamp };
}

type Leaf = Pick<RevisionGraphNode, 'deleted' | 'revision'>;

/** The best leaves that are deletions. */
function deletionsOf({ graph }: DocumentHead): readonly RevisionGraphNode[] {
  return graph.leaves.filter(isExplicitDeletion).slice(0, deletionsMax);
}

/** A tombstone without this flag may only end a losing side, beside a document that people have used ever since. */
function deletesDocument({ stamp }: ResolvableLeaf): boolean {
  return stamp !== undefined && parseHlcStampAuthor(stamp).deletes === 'document';
}

/** Such a revision cannot have a child. Only a malicious replicator can make one. */
function isOfLastGeneration({ revision }: Leaf): boolean {
  return generationOf(revision) >= revisionGenerationMax;
}
