/**
 * Turns a batch of documents that a device has pulled from a node into one local write, for sync/pulling.ts. It takes three steps:
 * it adapts the entries to news about the database, joins the documents, and after the last batch looks for those that did not come.
 *
 * A pull has the documents that the device has asked for by id, and then those of the node's changes feed. Only an answer by id has
 * the whole history, and tells why something is missing. So wherever the feed leaves a doubt, the entry becomes *stale*, and the next
 * pull asks for it. A *refill* is a pull that begins at the first document, as a first sync does.
 * lost-revisions.ts explains *comparisons*, and partial-entries.ts the `cut` of an entry.
 *
 * The answer to a push is stored from here too. It sets `takenFrom`, the local sequence after which the next pull has to confirm own edits.
 */

import { findRevisionGraphNode } from '../../../core/document/graph/revision-graph.ts';
import {
  parseRevisionHistory,
  type SyncCheckpointLine,
  type SyncedDocument,
  type SyncedDocumentRemovalInfo,
  type SyncResponseFirstLine,
} from '../../../core/sync/synced-document.ts';
import {
  clearDeviceEntryRevisions,
  type DeviceDocumentEntry,
  type DeviceEntryChange,
  type DeviceWriteContext,
  flagAsUnseenByRefill,
  flagDeviceEntryUnconfirmed,
  hasUnsentRevisions,
  liveLeavesKeyOf,
  neverAcknowledgedRevisions,
  recordsFieldVersions,
} from './document-entry.ts';
import { flagAsFormer, setFormerTalliesApart } from './former-tallies.ts';
import { reconcileLostRevisions } from './lost-revisions.ts';
import {
  type DeviceReplicaChange,
  type DeviceReplicaPageIndex,
  type DeviceSyncMetadata,
  sequenceOfStoredEntry,
} from './pages.ts';
import { completePartialEntry } from './partial-entries.ts';
import { applyPulledDocument } from './pulled-documents.ts';
import type { DocumentPushOffer } from './push-offers.ts';
import { recordReturnedValues } from './returned-values.ts';
import { redoUnruledEdits, withTalliesOfNewRules } from './unruled-edits.ts';

export interface PulledDocumentBatch
  extends SyncResponseFirstLine,
    SyncCheckpointLine,
    Pick<DeviceSyncMetadata, 'clockOffsetMs'> {
  readonly documents: readonly (SyncedDocument & SyncedDocumentRemovalInfo)[];
  /** So many of the first documents were asked for by their ids. */
  readonly asked: number;
  /** No pull has come to its end since the tab was opened or the connection broke. */
  readonly isResumed: boolean;
  /** People share the database, and may create it again under its name. */
  readonly isShared?: boolean;
  /** All offers of edits were recorded; see unruled-edits.ts. */
  readonly mayRedo?: boolean;
  readonly selectors?: DeviceSyncMetadata['selectors'];
}

/**
 * The rules of fields after this first line, with the offset of the clocks that they need. The node read its clock between the
 * request and the answer. An offset that fits this stays, so a slow answer changes nothing.
 */
export function fieldRulesFromPull(
  { clockOffsetMs = 0, ...known }: DeviceSyncMetadata,
  { fields, instance, nowMs }: SyncResponseFirstLine,
  [askedMs, answeredMs]: readonly [number, number],
): Pick<DeviceSyncMetadata, 'clockOffsetMs' | 'fields'> {
  // A node of 0.4.0 tells neither.
  if (nowMs === undefined) return { fields: instance === known.instance ? known.fields : undefined, clockOffsetMs };
  return { fields, clockOffsetMs: fields && Math.min(Math.max(clockOffsetMs, nowMs - answeredMs), nowMs - askedMs) };
}

/** A batch, and what its first line means for this replica. */
interface Pull extends PulledDocumentBatch, Pick<DeviceSyncMetadata, 'comparison' | 'refillsFrom' | 'takenFrom'> {
  /** The database was deleted and created again. */
  readonly isAnotherDatabase: boolean;
}

/** The entries that one batch has changed so far, by id. */
type ChangedEntries = Map<string, DeviceDocumentEntry>;

/** Undefined when nothing changes. */
export function replicaChangeFromPull(
  pages: DeviceReplicaPageIndex,
  batch: PulledDocumentBatch,
  context: DeviceWriteContext,
): DeviceReplicaChange | undefined {
  const { facts } = pages;
  const pull = assessPull(facts, batch);
  const changed = adaptToDatabase(pages, pull, context);
  joinDocuments(changed, pages, pull, context);
  if (pull.end === 'all') finishPull(changed, pages, pull);

  const { clockOffsetMs, comparison, end, fields, instance, isPartial, isTimed, position, purges, refillsFrom, rule } =
    pull;
  const selectors = end === 'all' ? pull.selectors : facts.selectors;
  const answered = new Set(pull.documents.slice(0, Math.max(0, pull.asked)).map(({ id }) => id));
  const lookups = end === 'all' ? undefined : facts.lookups?.filter((id) => !answered.has(id));
  const told = {
    clockOffsetMs,
    fields,
    isTimed,
    lookups,
    position,
    purges,
    rule,
    selectors,
    takesKeys: pull.takesKeys,
  };
  const progress = end === 'all' ? { isFilled: true, refillsFrom: undefined, takenFrom: undefined } : { refillsFrom };
  const isSame = JSON.stringify({ ...facts, ...told, ...progress, takenFrom: undefined }) === JSON.stringify(facts);
  if (changed.size === 0 && isSame) return undefined;
  return { entries: [...changed.values()], facts: { ...told, instance, isPartial, comparison, ...progress } };
}

function assessPull(facts: DeviceSyncMetadata, batch: PulledDocumentBatch): Pull {
  const isAnotherDatabase = facts.instance !== undefined && facts.instance !== batch.instance;
  const mayLackRevisions = batch.rewound || batch.doubted || isAnotherDatabase;
  return {
    ...batch,
    isAnotherDatabase,
    isPartial: facts.isPartial ?? batch.isPartial,
    comparison: mayLackRevisions ? (facts.comparison ?? 0) + 1 : facts.comparison,
    refillsFrom: batch.anew || mayLackRevisions ? facts.sequence : facts.refillsFrom,
    // A node can have lost an acknowledged edit only while the connection was broken.
    takenFrom: batch.isResumed ? facts.takenFrom : undefined,
  };
}

function adaptToDatabase(
  { entries, facts, pending }: DeviceReplicaPageIndex,
  pull: Pull,
  context: DeviceWriteContext,
): ChangedEntries {
  const changed: ChangedEntries = new Map();
  const adapt = (some: typeof entries, change: (entry: DeviceDocumentEntry) => DeviceDocumentEntry) => {
    for (const [id, stored] of some) {
      const next = change(changed.get(id) ?? stored);
      if (next !== stored) changed.set(id, next);
    }
  };
  const withPresentRules = (entry: DeviceDocumentEntry) => {
    const redone = pull.mayRedo ? redoUnruledEdits(entry, context) : undefined;
    const mayLackFieldVersions = pull.isResumed || pull.rule !== facts.rule;
    return redone ?? (mayLackFieldVersions ? recordReturnedValues(entry, context) : entry);
  };
  if (pull.isAnotherDatabase && pull.isShared) adapt(entries, disownAcknowledgedRevisions);
  if (recordsFieldVersions(context)) adapt(pending, withPresentRules);
  if (pull.fields && JSON.stringify(pull.fields) !== JSON.stringify(facts.fields))
    adapt(pending, (entry) => withTalliesOfNewRules(entry, context));
  if (pull.isAnotherDatabase && pull.fields) adapt(entries, flagAsFormer);
  if (pull.isPartial !== facts.isPartial) adapt(pending, flagAsPartial);
  if (pull.purges !== facts.purges) adapt(entries, forgetThatNodeHasIt);
  return changed;
}

/** A new shared database of the same name may have other readers. So nothing of the old one goes there unasked. */
function disownAcknowledgedRevisions(entry: DeviceDocumentEntry): DeviceDocumentEntry {
  const unsent = neverAcknowledgedRevisions(entry);
  return { ...entry, unsent, versions: entry.versions.map((each) => ({ ...each, isOwn: unsent?.includes(each.rev) })) };
}

/** An unsent revision may equal an ancestor of a deletion that the feed leaves out. So the device asks by id before it pushes. */
function flagAsPartial(entry: DeviceDocumentEntry): DeviceDocumentEntry {
  return { cut: 1, ...entry, isStale: true };
}

/** No feed tells of the purge of a document that is deleted or outside the selector. A draft that cares asks again. */
function forgetThatNodeHasIt(entry: DeviceDocumentEntry): DeviceDocumentEntry {
  return entry.isGoneAtNode === false ? flagAsUnseenByRefill({ ...entry, isGoneAtNode: undefined }) : entry;
}

function joinDocuments(
  changed: ChangedEntries,
  pages: DeviceReplicaPageIndex,
  pull: Pull,
  context: DeviceWriteContext,
) {
  const { asked, comparison, documents, lag, refillsFrom } = pull;
  for (const [at, document] of documents.entries()) {
    const before = changed.get(document.id) ?? pages.entry(document.id);
    let entry: DeviceDocumentEntry;
    switch (outcomeOfDocument(before, document, { wasAsked: at < asked, nodeLags: Boolean(lag) })) {
      case 'ignore':
        continue;
      case 'reconcile':
        entry = applyRequestedDocument(completePartialEntry(before, document, context), document, comparison, context);
        break;
      case 'ask_by_id':
        entry = { ...before, isStale: true };
        break;
      case 'join':
        entry = applyFeedDocument({ ...before, cut: undefined }, document, comparison, context);
    }
    if (isDeviceEntryChanged(before, entry, refillsFrom !== undefined)) changed.set(entry.id, entry);
  }
}

type DocumentOutcome =
  /** A node that is up to date has answered by id. Only this answer can show that the node has lost a revision. */
  | 'reconcile'
  /** A node that lags lacks the document. That proves nothing, so the entry stays stale. */
  | 'ignore'
  /** The entry lacks a part of its history, so an ancestor could pass for a side (invariant 2 of partial-entries.ts). */
  | 'ask_by_id'
  /** The usual case: the entry gets the node's revisions beside its own. */
  | 'join';

function outcomeOfDocument(
  entry: DeviceDocumentEntry,
  document: SyncedDocument,
  { nodeLags, wasAsked }: { readonly wasAsked: boolean; readonly nodeLags: boolean },
): DocumentOutcome {
  if (wasAsked && !nodeLags) return 'reconcile';
  if (wasAsked && !document.history) return 'ignore';
  return entry.cut && (entry.history || nodeLags) ? 'ask_by_id' : 'join';
}

function finishPull(changed: ChangedEntries, pages: DeviceReplicaPageIndex, pull: Pull): void {
  // A refill from the sequence 0 has found the replica empty.
  if (!pull.refillsFrom && pull.takenFrom === undefined) return;
  for (const [id, stored] of pages.entries) {
    const entry = changed.get(id) ?? stored;
    switch (outcomeAtEnd({ entry, stored }, pull)) {
      case 'keep':
        break;
      case 'doubt':
        changed.set(id, flagDeviceEntryUnconfirmed(entry));
        break;
      case 'ask_after_push':
        changed.set(id, { ...entry, isStale: true });
        break;
      case 'forget':
        changed.set(id, clearDeviceEntryRevisions(entry));
    }
  }
}

type EndOutcome =
  | 'keep'
  /** The node may have lost one of its revisions. The device keeps them all, and asks by id. */
  | 'doubt'
  /** The refill has not brought the document, so it is deleted, purged or outside the selector. */
  | 'forget'
  /** The device would forget the document, but has an unsent edit of it. */
  | 'ask_after_push';

/** `stored` is the entry as it was before this batch. */
function outcomeAtEnd(
  { entry, stored }: Record<'entry' | 'stored', DeviceDocumentEntry>,
  { comparison, refillsFrom, takenFrom = Infinity }: Pull,
): EndOutcome {
  if (!entry.history) return 'keep';
  const sequence = sequenceOfStoredEntry(stored);
  const mayHaveUnshownEdit = sequence > takenFrom && entry.versions.some(({ isOwn }) => isOwn);
  if (mayHaveUnshownEdit) return 'doubt';
  if (!refillsFrom) return 'keep';
  if (entry.comparison !== comparison) return 'doubt';
  const wasWrittenInRefill = entry !== stored || sequence > refillsFrom;
  if (wasWrittenInRefill) return 'keep';
  return hasUnsentRevisions(entry) ? 'ask_after_push' : 'forget';
}

/** Undefined when batches have shown all offered revisions before the answer, so that the position covers them. */
export function replicaChangeFromPush(
  pages: DeviceReplicaPageIndex,
  answers: readonly (readonly [DocumentPushOffer, DeviceEntryChange])[],
  context: DeviceWriteContext,
): DeviceReplicaChange | undefined {
  const { sequence, takenFrom = sequence } = pages.facts;
  const entries = answers.flatMap(([{ id, unsent }, change]) => {
    const entry = pages.entry(id);
    return unsent.some((revision) => entry.unsent?.includes(revision)) ? change(entry, context) : [];
  });
  return entries[0] && { entries, facts: { takenFrom } };
}

/** @param isRefill each document that a node has is written again, so that those left over can be told by their sequence */
export function isDeviceEntryChanged(
  before: DeviceDocumentEntry,
  entry: DeviceDocumentEntry,
  isRefill?: boolean,
): boolean {
  if (!(entry.history || entry.isStale || before.history || before.isStale)) return false;
  return isRefill || entry.history !== before.history || JSON.stringify(entry) !== JSON.stringify(before);
}

/** A document of the feed. When it differs from the entry, only an answer by id tells why. */
export function applyFeedDocument(
  entry: DeviceDocumentEntry,
  document: SyncedDocument,
  comparison: DeviceSyncMetadata['comparison'],
  context: DeviceWriteContext,
): DeviceDocumentEntry {
  if (entry.history && entry.comparison !== comparison && !hasAllLeaves(document, entry))
    return flagDeviceEntryUnconfirmed(entry);
  const next = applyPulledDocument(entry, document, context, 'feed');
  if (next.isStale || (!hasUnsentRevisions(next) && liveLeavesKeyOf(next) !== liveLeavesKeyOf(document)))
    return { ...next, isStale: true };
  return next.comparison === comparison ? next : { ...next, comparison };
}

function applyRequestedDocument(
  stored: DeviceDocumentEntry,
  answer: SyncedDocument & SyncedDocumentRemovalInfo,
  comparison: DeviceSyncMetadata['comparison'],
  context: DeviceWriteContext,
): DeviceDocumentEntry {
  const { known, purged, removed, ...document } = answer;
  const entry = stored.isFormer ? setFormerTalliesApart(stored, answer.history || (known ?? ''), context) : stored;
  // A lost merge may have come back in another revision's path, which names only one parent. Its other sides are then open at the node.
  const mayLackParents = comparison && !hasUnsentRevisions(entry) && hasAllLeaves(document, entry);
  const mayLack = entry.comparison !== comparison || purged === 'yes' || known === '' || mayLackParents;
  return {
    ...applyPulledDocument(mayLack ? reconcileLostRevisions(entry, answer) : entry, document, context),
    comparison,
    isFormer: undefined,
    isGoneAtNode: document.sides > 0 ? undefined : known === '',
  };
}

function hasAllLeaves(document: SyncedDocument, entry: DeviceDocumentEntry): boolean {
  const theirs = parseRevisionHistory(document.history);
  return parseRevisionHistory(entry.history).leaves.every(({ revision }) => findRevisionGraphNode(theirs, revision));
}
