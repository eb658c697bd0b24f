/**
 * Applies client edits and replicated revisions to their documents within a write batch, by the rules of CouchDB's
 * `new_edits` true and false. The write paths of all replication strategies call it.
 *
 * An edit must name the leaf that it replaces, and adds one revision to it. A replicated revision is joined into the
 * graph unchanged. In both cases the graph only grows. Then this code decides which revision wins, and where bodies are
 * stored: the winner's in the head (one read answers a GET), every other stored revision's in a record of its own.
 */

import type { AttachmentStub } from '../../../core/document/document.ts';
import {
  flagRevisionBodiesCompacted,
  purgeLeafRevisions,
  stemRevisionGraph,
} from '../../../core/document/graph/graph-trimming.ts';
import {
  deriveRevisionId,
  generationOf,
  parseRevision,
  type RevisionId,
} from '../../../core/document/graph/revision.ts';
import {
  addRevision,
  emptyRevisionGraph,
  findRevisionGraphNode,
  highestGenerationOf,
  isLeafRevision,
  type RevisionGraph,
  revisionCountOf,
} from '../../../core/document/graph/revision-graph.ts';
import { addRevisionPath } from '../../../core/document/graph/revision-path.ts';
import { looksLikeDerivedTombstone } from '../../../core/document/graph/tree-projection.ts';
import { backdateHlcStamp, type HlcStamp, isValidHlcStamp, mergeHlcStamps } from '../../../core/document/hlc-stamp.ts';
import { revisionDigestUnderRules } from '../../../core/document/merge/field-rule-flags.ts';
import { assert, failure, TercetError } from '../../../core/errors/errors.ts';
import { decideRevisionQuarantine } from '../../../core/leaderless/graves.ts';
import { isDamagedDataError, readUnlessDamaged } from '../../store/damaged-values.ts';
import { checkAttachmentCountLimit, checkRevisionGraphLimits } from '../admission/document-limits.ts';
import { checkLoneTombstone } from '../admission/ends-of-sides.ts';
import { checkOutdatedCopy } from '../admission/outdated-copies.ts';
import {
  fieldVersionsForIncomingRevision,
  fieldVersionsForNewEdit,
  findLeafAutoMergedFromRevision,
  hlcStampOfDeviceMerge,
  keepCompactedFieldVersions,
} from '../conflicts/batch-field-versions.ts';
import { resolveSiblingsInBatch, withDeferredSiblingResolution } from '../conflicts/in-batch-resolution.ts';
import { documentHeadFromGrave, restoreTombstonesFromGrave } from '../leaderless/forgetting.ts';
import type { QuarantinedRevival } from '../leaderless/quarantine.ts';
import type { DocumentEdit, EditOutcome, KeepAttachmentEdit, ReplicatedRevision } from '../model.ts';
import type { DocumentHead, RevisionBodyRecord } from '../storage/records.ts';
import { tombstoneOfStemmedLeaf } from '../storage/stemmed-revisions.ts';
import { findRepeatedRecord, isCreationOvertaken, stampsOfRevisions, stampUnderLastWriteWins } from './edit-stamps.ts';
import {
  buildRevisionFromEdit,
  findIdempotentEditOutcome,
  isLastWriteWins,
  isRepeatableEdit,
  missingAttachmentStubError,
  type RevisionCreationSettings,
  type RevisionFromEditResult,
  readRevisionBodyInBatch,
  resolveAttachmentStubs,
  wouldRecogniseRepetition,
} from './edited-revision.ts';
import { checkHiddenEdit } from './hidden-edits.ts';
import { endsSideOfPurgedHistory, isCoveredByPurge } from './purge-fence.ts';
import { fencedWriteError, hasRetryFence } from './retry-fence.ts';
import {
  deleteRemovedRevisionBodies,
  recordStemmedRevisions,
  storeNewRevision,
  storeWinnerInDocumentHead,
} from './store-revision.ts';
import { retryAfterValidationOutcome } from './validation-pending.ts';
import type { WriteBatch } from './write-batch.ts';
import { writeCostOfDocument, writeCostWeights } from './write-batch-cost.ts';

export interface RevisionWriteSettings extends RevisionCreationSettings {
  readonly revisionsLimit: number;
  /** What an entry of a log says in place of WriteBatch.forgetsBranches. */
  readonly forgetsBranches?: boolean;
  /** Whether an entry of a log is applied. Its leader has given each revision a sequence, so every replica must. */
  readonly isEntry?: boolean;
  /** Whether a client brings the replicated revisions. Its old copies are refused, and its new writes pass a purge. */
  readonly isOfClient?: boolean;
}

interface ValidEdit {
  readonly kind: 'valid';
  readonly head: DocumentHead | undefined;
  readonly made: Extract<RevisionFromEditResult, { readonly kind: 'made' }>;
}

/** The outcome of an edit, as far as it is certain before anything is written. */
export function prepareDocumentEdit(
  batch: WriteBatch,
  edit: DocumentEdit,
  settings: RevisionWriteSettings,
): EditOutcome | ValidEdit {
  batch.spend(writeCostOfDocument(edit));
  if (isLocal(edit.id)) return failed(edit.id, localIsNoDocument());
  const head = batch.head(edit.id) ?? documentHeadFromGrave(batch, edit.id);
  const tooMany = checkAttachmentCountLimit(edit, head);
  if (tooMany !== undefined) return failed(edit.id, tooMany);
  // Looking for a repetition, and for the sides of a conflict, takes a pass over the graph even if nothing is written.
  if (edit.idempotencyKey !== undefined || edit.sides !== undefined) spendPass(batch, head);
  const repeated = head && findIdempotentEditOutcome(batch, head, edit, settings);
  if (repeated !== undefined) return repeated;
  const named =
    isLastWriteWins(batch, settings) && isCreationOvertaken(batch, head, edit) ? 'conflict' : baseOf(head, edit);
  const isOvertaken = named === 'conflict' && edit.deleted && head !== undefined && edit.base !== undefined;
  const base = (isOvertaken && findLeafAutoMergedFromRevision(batch, head, edit.base, settings.digest)) || named;
  if (base === 'conflict') {
    const isLasting = edit.base !== undefined || hasRetryFence(batch, edit);
    const coversEarlierAttempts = isLasting && wouldRecogniseRepetition(batch, head, edit, settings);
    return failed(edit.id, failure('conflict', undefined, { coversEarlierAttempts }));
  }
  if (!hasSeenAllSides(head, edit)) return failed(edit.id, failure('conflict'));
  if (isFencedCreation(batch, head, edit))
    return failed(edit.id, fencedWriteError(wouldRecogniseRepetition(batch, head, edit, settings)));
  const hidden = checkHiddenEdit(batch, edit, head);
  if (hidden !== undefined) return failed(edit.id, hidden);
  const made = buildRevisionFromEdit(batch, head, { edit, base }, settings);
  return made.kind === 'failed' ? failed(edit.id, made.error) : { kind: 'valid', head, made };
}

export function applyDocumentEdit(batch: WriteBatch, edit: DocumentEdit, settings: RevisionWriteSettings): EditOutcome {
  const prepared = prepareDocumentEdit(batch, edit, settings);
  if (prepared.kind !== 'valid') return prepared;
  if (!batch.isValidated(edit)) return retryAfterValidationOutcome(edit.id);
  const { head, made } = prepared;
  const { body, parents, revision, stubs } = made;
  const grown = addRevision(head?.graph ?? emptyRevisionGraph, {
    revision,
    parents,
    deleted: edit.deleted,
    stored: true,
  });
  // Another replica has made the same revision in the meantime, so the base is no longer a leaf.
  if (grown.outcome === 'known') return failed(edit.id, failure('conflict'));
  // The full document can always be deleted. That adds one revision for each live leaf at most.
  const endsLeaf =
    edit.deleted && head !== undefined && findRevisionGraphNode(head.graph, parents[0]!)?.deleted === false;
  const tooLong = endsLeaf ? undefined : checkRevisionGraphLimits(edit, head, grown.graph, settings);
  if (tooLong !== undefined) {
    spendPass(batch, head, writeCostWeights.comparedRevision);
    return failed(edit.id, tooLong);
  }
  // A deletion that is made under another rule says nothing of its meaning. So a later change of the rule deletes no document.
  const stamp = isLastWriteWins(batch, settings)
    ? stampUnderLastWriteWins(batch, edit, { head, graph: grown.graph, made })
    : batch.newStamp(edit);
  const record = { attachments: stubs, body, stamp };
  const author = {
    digest: settings.digest,
    isRepeatable: isRepeatableEdit(batch, edit),
    follows: edit.follows,
    upgrade: edit.upgrade,
    isValidated: edit.passed !== undefined,
  };
  const fieldVersions = fieldVersionsForNewEdit(batch, { head, graph: grown.graph, revision, record }, author);
  storeNewRevision(batch, edit.id, head, grown.graph, { revision, record, fieldVersions, isOfClient: true }, settings);
  resolveSiblingsInBatch(batch, edit.id, settings);
  return { kind: 'written', id: edit.id, revision };
}

/** Applies edits one after the other. Each sees the revisions of those before it, and how siblings were resolved. */
export function applyDocumentEdits(
  batch: WriteBatch,
  edits: Iterable<DocumentEdit>,
  settings: RevisionWriteSettings,
): EditOutcome[] {
  return Array.from(edits, (edit) => applyDocumentEdit(batch, edit, settings));
}

/** Joins a revision that was made elsewhere. A known revision changes nothing, but new facts about it are recorded. */
export function applyReplicatedRevision(
  batch: WriteBatch,
  arrival: ReplicatedRevision,
  settings: RevisionWriteSettings,
): EditOutcome {
  const { id, revision } = arrival;
  batch.spend(costOfArrival(arrival));
  if (isLocal(id)) return failed(id, localIsNoDocument());
  if (!hasValidParentsAndStamp(arrival)) return failed(id, failure('bad_request', 'Malformed parents or stamp.'));
  if (arrival.stamp !== undefined) batch.seeStamp(arrival.stamp);
  const isCopy = !settings.isEntry && !settings.isOfClient;
  if (isCopy && isCoveredByPurge(batch, id, arrival)) return taken(arrival);
  const present = readDocumentHeadForReplication(batch, id);
  if (present instanceof TercetError) return failed(id, present);
  const head =
    present ?? (batch.leaderless === undefined ? restoreTombstonesFromGrave : documentHeadFromGrave)(batch, id);
  if (head !== undefined && isKnownRevision(head, revision)) return applyKnownRevision(batch, head, arrival, settings);
  const outdated = settings.isOfClient ? checkOutdatedCopy(batch, present, arrival) : undefined;
  if (outdated !== undefined) return failed(id, outdated);
  if (isCopy && endsSideOfPurgedHistory(batch, head, arrival)) return taken(arrival);
  const end = endOfStemmedArrival(batch, arrival, settings);
  if (end === undefined) return applyNewRevision(batch, head, arrival, settings);
  const ended = applyReplicatedRevision(batch, end, settings);
  return ended.kind === 'failed' ? ended : taken(arrival);
}

/**
 * The tombstone that is stored in place of a revision which this replica has stemmed. It tells the sender that its leaf was replaced.
 * Members of a log keep their records for different times, so the leader decides, and logs the tombstone.
 */
export function endOfStemmedArrival(
  batch: WriteBatch,
  { deleted, id, revision }: ReplicatedRevision,
  { digest, isEntry }: RevisionWriteSettings,
): ReplicatedRevision | undefined {
  const head = deleted || isEntry ? undefined : batch.head(id);
  const leaf = head && { id, revision, reached: highestGenerationOf(head.graph) };
  if (leaf === undefined || leaf.reached <= generationOf(revision)) return undefined;
  return batch.stemmed.has(leaf) ? tombstoneOfStemmedLeaf(leaf, digest) : undefined;
}

/** A leaf of which the graph has only the id still needs its body, and so counts as new. */
function isKnownRevision({ graph }: DocumentHead, revision: RevisionId): boolean {
  const node = findRevisionGraphNode(graph, revision);
  return node !== undefined && (node.stored || !isLeafRevision(graph, revision));
}

function applyKnownRevision(
  batch: WriteBatch,
  head: DocumentHead,
  arrival: ReplicatedRevision,
  settings: RevisionWriteSettings,
): EditOutcome {
  const { id } = arrival;
  if (batch.isDamaged(id) && !restoreBody(batch, head, arrival))
    return failed(id, failure('missing_stub', 'The content of an attachment is not here.'));
  const tooLong = completeKnown(batch, head, arrival, settings);
  return tooLong === undefined ? taken(arrival) : failed(id, tooLong);
}

function applyNewRevision(
  batch: WriteBatch,
  head: DocumentHead | undefined,
  arrival: ReplicatedRevision,
  settings: RevisionWriteSettings,
): EditOutcome {
  const { id, revision } = arrival;
  const tooMany = checkAttachmentCountLimit(arrival, head);
  if (tooMany !== undefined) return failed(id, tooMany);
  const find = createAncestorAttachmentFinder(batch, head, arrival);
  const attachments = resolveAttachmentStubs(batch, arrival.attachments, generationOf(revision), find);
  if (attachments.kind === 'missing') return failed(id, missingAttachmentStubError(attachments.stub));
  // This check comes second: no function can validate a revision that lacks an attachment, so it would stay pending for ever.
  if (!batch.isValidated(arrival)) return retryAfterValidationOutcome(id);
  const placement = choosePlacement(batch, head, arrival);
  if (placement === 'dropped') return taken(arrival);
  const lone = checkLoneTombstone(head?.graph ?? emptyRevisionGraph, arrival);
  if (lone !== undefined) return failed(id, lone);
  const stamp = stampOfNewRevision(batch, head, arrival, attachments.stubs, settings);
  const record = { attachments: attachments.stubs, body: arrival.body, stamp };
  switch (placement) {
    case 'quarantined':
      return failed(id, quarantine(batch, { ...arrival, ...record }));
    case 'joined':
    case 'joined_to_grave': {
      const tooLong = joinIntoGraph(batch, head, arrival, record, settings);
      if (tooLong !== undefined) return failed(id, tooLong);
      if (placement === 'joined_to_grave') leaveQuarantine(batch, arrival);
      resolveSiblingsInBatch(batch, id, settings);
      return taken(arrival);
    }
  }
}

/**
 * Where a new and valid revision goes. A grave is all that a leaderless replica keeps of a deletion that it has forgotten.
 *
 *     the document is    the revision                                  outcome
 *     new or stored      is any                                        joined
 *     in a grave         is the derived tombstone of a merged branch   dropped
 *     in a grave         may undo the deletion by accident             quarantined
 *     in a grave         is any other                                  joined_to_grave
 */
function choosePlacement(batch: WriteBatch, head: DocumentHead | undefined, arrival: ReplicatedRevision) {
  if (head === undefined || batch.head(arrival.id) !== undefined) return 'joined';
  // Replicas that have not forgotten the document yet send these tombstones. A grave does not need them.
  if (looksLikeDerivedTombstone(arrival.revision)) return 'dropped';
  return decideRevisionQuarantine(arrival, leavesOf(head)) === 'quarantine' ? 'quarantined' : 'joined_to_grave';
}

/** Where the later edit wins, a device's edit that changes nothing keeps the stamp of the revision that it repeats. */
function stampOfNewRevision(
  batch: WriteBatch,
  head: DocumentHead | undefined,
  arrival: ReplicatedRevision,
  attachments: readonly AttachmentStub[],
  settings: RevisionWriteSettings,
): HlcStamp | undefined {
  if (head !== undefined && isLastWriteWins(batch, settings)) {
    const repeated = recordRepeatedByDevice(batch, head, arrival, { attachments, body: arrival.body });
    if (repeated !== undefined) return repeated.stamp;
  }
  return (
    hlcStampOfDeviceMerge(batch, head, arrival, settings.digest) ??
    originStamp(batch, head, arrival) ??
    arrivalStamp(batch, arrival)
  );
}

function costOfArrival({ attachments, parents = [], path }: ReplicatedRevision): number {
  const revisions = path.ids.length + parents.length;
  return (
    writeCostWeights.document + attachments.length * writeCostWeights.attachment + revisions * writeCostWeights.revision
  );
}

/** Counts a pass over a graph that may leave it unchanged. */
function spendPass(
  batch: WriteBatch,
  head: DocumentHead | undefined,
  each: number = writeCostWeights.passedRevision,
): void {
  batch.spend(revisionCountOf(head?.graph) * each);
}

/** Edits in between may have changed the document and changed it back, unless the device dates the last one before the ancestor. */
function recordRepeatedByDevice(
  batch: WriteBatch,
  head: DocumentHead,
  { ageMs, deleted, from, parents = [], path }: ReplicatedRevision,
  content: RevisionBodyRecord,
): RevisionBodyRecord | undefined {
  if (ageMs === undefined || deleted || parents.length > 1) return undefined;
  const [nearest] = storedAncestors(head, path);
  const record = nearest!.isOfAncestor ? findRepeatedRecord(batch, head, nearest!.revision, content) : undefined;
  const isParent = generationOf(nearest!.revision) === path.start - 1;
  return isParent || (from?.madeMs ?? 0) < (record?.stamp?.ms ?? 0) ? record : undefined;
}

/** An edit of a device counts as later than its parents. The nearest ancestor that is stored here stands for a parent that is not. */
function originStamp(
  batch: WriteBatch,
  head: DocumentHead | undefined,
  arrival: ReplicatedRevision,
): HlcStamp | undefined {
  const { ageMs, deleted, parents = [], path, stamp } = arrival;
  if (stamp === undefined || ageMs === undefined) return stamp;
  const [nearest] = head === undefined ? [] : storedAncestors(head, path);
  const before = nearest?.isOfAncestor ? [nearest.revision, ...parents] : parents;
  return backdateHlcStamp(stamp, { ageMs, deleted }, stampsOfRevisions(batch, head, before));
}

/**
 * The stamp of a revision that a client brings without one. In a leaderless database it gets none: replicas receive the
 * revision at different times, but must agree on its stamp.
 */
function arrivalStamp(batch: WriteBatch, { from }: ReplicatedRevision): HlcStamp | undefined {
  return from === undefined || batch.leaderless !== undefined
    ? undefined
    : batch.newStamp({ user: from.user, isArrivalTime: true });
}

/** Joins revisions that arrived together, in their order. Siblings are resolved after all of them are joined. */
export function applyReplicatedRevisions(
  batch: WriteBatch,
  arrivals: Iterable<ReplicatedRevision>,
  settings: RevisionWriteSettings,
): EditOutcome[] {
  return withDeferredSiblingResolution(batch, settings, () =>
    Array.from(arrivals, (arrival) => applyReplicatedRevision(batch, arrival, settings)),
  );
}

/** Accepts a revision from quarantine: joins it, and merges it with the tombstone of the forgotten document. */
export function acceptQuarantinedRevival(
  batch: WriteBatch,
  { id, revision }: Pick<ReplicatedRevision, 'id' | 'revision'>,
  settings: RevisionWriteSettings,
): EditOutcome {
  const kept = batch.leaderless?.quarantine.get(id, revision);
  if (batch.leaderless === undefined || kept === undefined) return failed(id, failure('not_found'));
  if (!kept.attachments.every((stub) => batch.willNameBlob(stub.blob))) {
    return failed(id, failure('missing_stub', 'The content of an attachment is not here any more.'));
  }
  batch.leaderless.quarantine.remove(id, revision);
  const known = batch.head(id);
  const buried = known === undefined ? documentHeadFromGrave(batch, id) : undefined;
  const head = known ?? buried;
  const { attachments, body, deleted, stamp } = kept;
  if (head === undefined || findRevisionGraphNode(head.graph, revision) === undefined) {
    joinIntoGraph(batch, head, kept, { attachments, body, stamp }, settings);
  }
  if (buried === undefined) return { kind: 'written', id, revision };
  // The tree parent must be one generation before its child, so that paths are consistent.
  const parents = [revision, ...leavesOf(buried)].sort((a, b) => generationOf(b) - generationOf(a));
  const attachmentDigests = attachments.map((stub) => [stub.name, stub.blob] as const);
  const [{ digest }, { fieldRules }] = [settings, batch];
  const content = { parents, deleted, body, attachmentDigests };
  const merge = deriveRevisionId(content, revisionDigestUnderRules(digest, fieldRules));
  // The revision was not joined when the tombstone turned out to be made from it.
  const joined = batch.head(id) ?? buried;
  const { graph } = addRevision(joined.graph, { revision: merge, parents, deleted, stored: true });
  const record = { attachments, body, stamp: batch.leaderless.newStamp() };
  const grown = { head: joined, graph, revision: merge, record };
  const fieldVersions = fieldRules && fieldVersionsForNewEdit(batch, grown, { digest, isRepeatable: true });
  storeNewRevision(batch, id, joined, graph, { revision: merge, record, fieldVersions }, settings);
  return { kind: 'written', id, revision: merge };
}

/** Removes revisions for good. Returns those that were here and are gone. */
export function purgeDocumentRevisions(
  batch: WriteBatch,
  id: string,
  revisions: readonly RevisionId[],
): readonly RevisionId[] {
  if (batch.replaceLost(id)) {
    batch.setHead(id, undefined);
    return revisions;
  }
  const head = batch.head(id);
  if (head === undefined) return [];
  const purged = revisions.filter((revision) => isLeafRevision(head.graph, revision));
  if (purged.length === 0) return [];
  const graph = purgeLeafRevisions(head.graph, purged);
  deleteRemovedRevisionBodies(batch, head, head.graph, graph);
  // An earlier rule for conflicts may have left field versions, which name the fields and hash their values.
  for (const { revision } of batch.keepsFieldVersions ? [] : head.graph.nodes)
    if (findRevisionGraphNode(graph, revision) === undefined && batch.fieldVersionsOf(id, revision) !== undefined)
      batch.setFieldVersions(id, revision, undefined);
  if (revisionCountOf(graph) === 0) {
    batch.setHead(id, undefined);
    batch.countRemoved(head);
  } else storeWinnerInDocumentHead(batch, head, graph, undefined);
  return purged;
}

/** Forgets the bodies of revisions that are no longer leaves, and the ancestors beyond the limit. */
export function compactDocument(
  batch: WriteBatch,
  id: string,
  { digest, revisionsLimit }: RevisionWriteSettings,
): void {
  const head = batch.head(id);
  if (head === undefined) return;
  const graph = stemRevisionGraph(
    flagRevisionBodiesCompacted(head.graph, () => false),
    revisionsLimit,
  );
  const old = head.graph.nodes.flatMap(({ revision, stored }) =>
    stored && !isLeafRevision(head.graph, revision) ? [revision] : [],
  );
  if (batch.keepsFieldVersions) keepCompactedFieldVersions(batch, head, old, digest);
  for (const revision of old) batch.setBody(id, revision, undefined);
  recordStemmedRevisions(batch, id, graph, deleteRemovedRevisionBodies(batch, head, head.graph, graph));
  if (graph !== head.graph) batch.keepSequence(id, { ...head, graph });
  if (revisionCountOf(graph) < revisionCountOf(head.graph)) batch.recordUnlistedChange(id);
}

function baseOf(head: DocumentHead | undefined, edit: DocumentEdit): RevisionId | undefined | 'conflict' {
  if (head === undefined) return edit.base === undefined ? undefined : 'conflict';
  if (edit.base === undefined) return head.deleted && !edit.deleted ? head.winner : 'conflict';
  return isLeafRevision(head.graph, edit.base) ? edit.base : 'conflict';
}

/** A document that has never existed has caused no refusal, so most creations need no further read. */
function isFencedCreation(batch: WriteBatch, head: DocumentHead | undefined, edit: DocumentEdit): boolean {
  if (edit.base !== undefined) return false;
  return (head !== undefined || batch.purgeFencesOf(edit.id).length > 0) && hasRetryFence(batch, edit);
}

/** Whether the edit names all present sides of the conflict, so that its author knew what it resolves. */
function hasSeenAllSides(head: DocumentHead | undefined, { sides }: DocumentEdit): boolean {
  if (sides === undefined) return true;
  const live = head?.graph.leaves.filter((leaf) => !leaf.deleted) ?? [];
  const seen = new Set(sides);
  return live.length === seen.size && live.every((leaf) => seen.has(leaf.revision));
}

/** Returns the refusal when the arrival's author may not make the graph so large. */
function joinIntoGraph(
  batch: WriteBatch,
  head: DocumentHead | undefined,
  arrival: Pick<
    ReplicatedRevision,
    'id' | 'revision' | 'path' | 'deleted' | 'parents' | 'author' | 'marks' | 'isRecorded'
  >,
  record: RevisionBodyRecord,
  settings: RevisionWriteSettings,
): TercetError | undefined {
  const { deleted, id, path, revision } = arrival;
  const before = head?.graph ?? emptyRevisionGraph;
  const compare = () => spendPass(batch, head, writeCostWeights.comparedRevision);
  const grown = addRevisionPath(before, path, { deleted, stored: true }, settings.digest, compare).graph;
  const graph = grown === before ? grown : withParents(grown, arrival);
  // The end of a branch that a merge here has ended already is no change.
  if (graph === before && settings.isEntry !== true) return undefined;
  if (graph !== grown) compare();
  batch.spend((revisionCountOf(graph) - revisionCountOf(before)) * writeCostWeights.revision);
  const tooLong = checkRevisionGraphLimits(arrival, head, graph, settings);
  if (tooLong !== undefined) {
    compare();
    return tooLong;
  }
  const fieldVersions = fieldVersionsForIncomingRevision(batch, { head, graph, revision, record }, arrival, settings);
  storeNewRevision(
    batch,
    id,
    head,
    graph,
    { revision, record, fieldVersions, isOfClient: settings.isOfClient },
    settings,
  );
  return undefined;
}

/** Adds all parents of a merge, because a path names only the tree parent. */
function withParents(
  graph: RevisionGraph,
  { parents = [], revision }: Pick<ReplicatedRevision, 'parents' | 'revision'>,
): RevisionGraph {
  const node = parents.length > 1 ? findRevisionGraphNode(graph, revision) : undefined;
  return node === undefined ? graph : addRevision(graph, { ...node, parents }).graph;
}

/** The document's head; an error when the disk lost the document and other replicas have not been asked for it yet. */
export function readDocumentHeadForReplication(batch: WriteBatch, id: string): DocumentHead | undefined | TercetError {
  try {
    return batch.headToJoin(id);
  } catch (error) {
    // An entry of a log must not fail because of this. It waits until the database is restored.
    if (error instanceof TercetError && isDamagedDataError(error) && batch.isDamaged(id)) return error;
    throw error;
  }
}

/** Restores the body of a known revision if the disk lost it. False when the contents of its attachments are not here. */
function restoreBody(batch: WriteBatch, head: DocumentHead, arrival: ReplicatedRevision): boolean {
  const { attachments, body, id, revision, stamp } = arrival;
  if (readUnlessDamaged(() => [readRevisionBodyInBatch(batch, head, revision)]) !== undefined) return true;
  const resolved = resolveAttachmentStubs(batch, attachments, generationOf(revision), () => undefined);
  if (resolved.kind === 'missing') return false;
  batch.setBody(id, revision, { attachments: resolved.stubs, body, stamp });
  return true;
}

/** Adds what is new about a known revision: merge parents, a merged branch's ancestry, a stamp, field versions. */
function completeKnown(
  batch: WriteBatch,
  head: DocumentHead,
  arrival: ReplicatedRevision,
  { digest }: RevisionWriteSettings,
): TercetError | undefined {
  const { path, revision } = arrival;
  // A grave stores neither parents nor stamps.
  if (head.sequence === 0) return undefined;
  const known = findRevisionGraphNode(head.graph, revision);
  const isMergeTombstone = known?.deleted === true && looksLikeDerivedTombstone(revision);
  const compare = () => spendPass(batch, head, writeCostWeights.comparedRevision);
  if (isMergeTombstone) spendPass(batch, head);
  const grown = isMergeTombstone ? addRevisionPath(head.graph, path, known, digest, compare).graph : head.graph;
  const graph = withParents(grown, arrival);
  if (graph !== head.graph) {
    compare();
    // This graph is stored without stemming.
    const tooLong = checkRevisionGraphLimits(arrival, head, graph, { revisionsLimit: Number.POSITIVE_INFINITY });
    if (tooLong !== undefined) return tooLong;
    storeWinnerInDocumentHead(batch, head, graph, undefined);
  }
  takeMissingFieldVersions(batch, graph, arrival);
  keepEarlierStamp(batch, graph === head.graph ? head : batch.head(head.id), arrival);
  return undefined;
}

function takeMissingFieldVersions(
  batch: WriteBatch,
  graph: RevisionGraph,
  { from, id, marks: fieldVersions, revision }: ReplicatedRevision,
): void {
  // No function validates a known revision, so a client cannot add to it.
  if (fieldVersions === undefined || from !== undefined) return;
  if (!isLeafRevision(graph, revision) || batch.fieldVersionsOf(id, revision) !== undefined) return;
  batch.setFieldVersions(id, revision, fieldVersions);
  batch.recordAmendment(id);
}

function keepEarlierStamp(
  batch: WriteBatch,
  head: DocumentHead | undefined,
  { id, revision, stamp }: ReplicatedRevision,
): void {
  const record = head && readRevisionBodyInBatch(batch, head, revision);
  if (stamp === undefined || head === undefined || record === undefined) return;
  const merged = mergeHlcStamps(record.stamp, stamp);
  if (merged === record.stamp || isCoveredByPurge(batch, id, { revision, stamp })) return;
  batch.recordAmendment(id);
  if (revision === head.winner) batch.keepSequence(id, { ...head, stamp: merged });
  else batch.setBody(id, revision, { ...record, stamp: merged });
}

function hasValidParentsAndStamp({ parents, path, revision, stamp }: ReplicatedRevision): boolean {
  if (stamp !== undefined && !isValidHlcStamp(stamp)) return false;
  if (parents === undefined || parents.length < 2) return true;
  const generation = generationOf(revision);
  const treeParent = `${path.start - 1}-${path.ids[1]}`;
  return (
    parents[0] === treeParent &&
    parents.every((parent) => parseRevision(parent) !== undefined && generationOf(parent) < generation)
  );
}

/** Puts a revision that would revive a forgotten document into quarantine. Returns the error for the sender. */
function quarantine(batch: WriteBatch, arrival: Omit<QuarantinedRevival, 'sinceMs'>): TercetError {
  assert(batch.leaderless !== undefined, 'only leaderless databases have graves');
  const { attachments, body, deleted, id, marks: fieldVersions, parents, path, revision, stamp } = arrival;
  const sinceMs = batch.leaderless.nowMs();
  const content = { attachments, body, deleted, marks: fieldVersions, parents, path, stamp };
  const isKept = batch.leaderless.quarantine.add({ id, revision, sinceMs, ...content });
  const dead = 'The document was deleted and forgotten everywhere, and this revision was not made from the deletion. ';
  return failure('forbidden', dead + (isKept ? keptInQuarantine : quarantineIsFull));
}

const keptInQuarantine = 'It is kept in quarantine, see _quarantine.';
const quarantineIsFull = 'Quarantine is full, so it is not kept.';

/** Removes the ancestors of an accepted revision from quarantine. */
function leaveQuarantine(batch: WriteBatch, { id, parents = [], path }: ReplicatedRevision): void {
  const waiting = batch.leaderless?.quarantine;
  if (waiting === undefined || waiting.isEmpty) return;
  for (const [back, digest] of path.ids.entries()) waiting.remove(id, `${path.start - back}-${digest}`);
  for (const parent of parents) waiting.remove(id, parent);
}

function leavesOf({ graph }: DocumentHead): readonly RevisionId[] {
  return graph.leaves.map((leaf) => leaf.revision);
}

/**
 * Finds the attachments for the stubs of a replicated revision: those that an ancestor stored here already has. For text,
 * CouchDB's digest covers the compressed bytes, so an attachment that was written in the same generation counts as well.
 */
export function createAncestorAttachmentFinder(
  batch: WriteBatch,
  head: DocumentHead | undefined,
  { path }: ReplicatedRevision,
): (stub: KeepAttachmentEdit) => AttachmentStub | undefined {
  if (head === undefined) return () => undefined;
  // Each ancestor is read once for all stubs, and only when a stub needs it.
  const unread = storedAncestors(head, path);
  const read = new Map<string, { readonly stub: AttachmentStub; readonly isOfAncestor: boolean }[]>();
  return ({ digest, name, revpos, statedType }) => {
    for (let tried = 0; ;) {
      const candidates = read.get(name) ?? [];
      for (; tried < candidates.length; tried++) {
        const { isOfAncestor, stub } = candidates[tried]!;
        if (digest !== undefined && stub.digest !== digest && !(stub.revpos === revpos && isOfAncestor)) continue;
        // A merge may have taken the same content with another type from another side.
        const contentType = statedType ?? stub.contentType;
        // A replicator leaves out a content that is older than a revision which its target has, even if that is a tombstone.
        const isNew = revpos === undefined && (head.deleted || contentType !== stub.contentType);
        return { ...stub, contentType, revpos: isNew ? path.start : stub.revpos };
      }
      const next = unread.next();
      if (next.done === true) return undefined;
      const { isOfAncestor, revision } = next.value;
      for (const stub of readRevisionBodyInBatch(batch, head, revision)?.attachments ?? []) {
        const named = read.get(stub.name) ?? [];
        named.push({ stub, isOfAncestor });
        read.set(stub.name, named);
      }
    }
  };
}

/** The revisions of a path that have their bodies here, newest first, and then the winner. */
function* storedAncestors({ graph, winner }: DocumentHead, { ids, start }: ReplicatedRevision['path']) {
  for (const [back, id] of ids.entries()) {
    const revision = `${start - back}-${id}` as RevisionId;
    if (findRevisionGraphNode(graph, revision)?.stored === true) yield { revision, isOfAncestor: true };
  }
  yield { revision: winner, isOfAncestor: false };
}

/** Local documents have no revision graph and are never replicated; see local-documents.ts. */
function isLocal(id: string): boolean {
  return id.startsWith('_local/');
}

function localIsNoDocument(): TercetError {
  return failure('illegal_docid', 'A local document cannot be written as an ordinary one.');
}

/** The sender need not send the revision again, whether or not this replica has stored it. */
function taken({ id, revision }: ReplicatedRevision): EditOutcome {
  return { kind: 'written', id, revision };
}

function failed(id: string, error: TercetError): EditOutcome {
  return { kind: 'failed', id, error };
}
