/** Turns a batch of documents that a browser replica has pulled from a node into one local write, for pulling.ts. */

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
  flagDeviceEntryUnconfirmed,
  hasUnsentRevisions,
  liveLeavesKeyOf,
  neverAcknowledgedRevisions,
  recordsFieldVersions,
} from './document-entry.ts';
import { setFormerTalliesApart } from './former-tallies.ts';
import { reconcileLostRevisions } from './lost-revisions.ts';
import type { DeviceReplicaChange, DeviceReplicaPageIndex, DeviceSyncMetadata } from './pages.ts';
import { completePartialEntry } from './partial-entries.ts';
import { applyPulledDocument } from './pulled-documents.ts';
import type { DocumentPushOffer } from './push-offers.ts';
import { recordReturnedValues } from './returned-values.ts';
import { redoUnruledEdits } from './unruled-edits.ts';

export interface PulledDocumentBatch
  extends SyncResponseFirstLine,
    SyncCheckpointLine,
    Pick<DeviceSyncMetadata, 'clockOffsetMs'> {
  readonly documents: readonly (SyncedDocument & SyncedDocumentRemovalInfo)[];
  /** So many of the first documents were asked for by their ids. */
  readonly asked: number;
  /** No pull has come to its end since the tab was opened or the connection broke. */
  readonly isResumed: boolean;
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

/** Undefined when nothing changes. */
export function replicaChangeFromPull(
  pages: DeviceReplicaPageIndex,
  pulled: PulledDocumentBatch,
  context: DeviceWriteContext,
): DeviceReplicaChange | undefined {
  const { anew, asked, clockOffsetMs, documents, end, fields, instance, isTimed, lag, position, purges, rule } = pulled;
  const { facts } = pages;
  const isPartial = facts.isPartial ?? pulled.isPartial;
  const isAnother = (facts.instance ?? instance) !== instance;
  const mayLack = pulled.rewound || pulled.doubted || isAnother;
  const comparison = mayLack ? (facts.comparison ?? 0) + 1 : facts.comparison;
  const refillsFrom = anew || mayLack ? facts.sequence : facts.refillsFrom;
  const changed = new Map<string, DeviceDocumentEntry>();
  // A new shared database of the same name may have other readers. So nothing of the old one goes there unasked.
  for (const [id, entry] of isAnother && pulled.isShared ? pages.entries : []) {
    const unsent = neverAcknowledgedRevisions(entry);
    const versions = entry.versions.map((each) => ({ ...each, isOwn: unsent?.includes(each.rev) }));
    changed.set(id, { ...entry, unsent, versions });
  }
  const mayBeUnrecorded = pulled.isResumed || rule !== facts.rule;
  for (const [id, stored] of recordsFieldVersions(context) ? pages.pending : []) {
    const entry = changed.get(id) ?? stored;
    const ruled =
      (pulled.mayRedo && redoUnruledEdits(entry, context)) ||
      (mayBeUnrecorded ? recordReturnedValues(entry, context) : entry);
    if (ruled !== entry) changed.set(id, ruled);
  }
  for (const [id, stored] of isAnother && fields ? pages.entries : []) {
    const entry = changed.get(id) ?? stored;
    if (entry.history) changed.set(id, { ...entry, cut: entry.cut || 1, isStale: true, isFormer: true });
  }
  // A node may know these unsent revisions as the past of a deletion, which would then never come.
  for (const [id, entry] of isPartial === facts.isPartial ? [] : pages.pending)
    changed.set(id, { cut: 1, ...(changed.get(id) ?? entry), isStale: true });
  // No feed tells of the purge of a document that is deleted or outside the selector. A draft that cares asks again.
  for (const [id, entry] of purges === facts.purges ? [] : pages.entries)
    if (entry.isGoneAtNode === false) changed.set(id, { ...(changed.get(id) ?? entry), isGoneAtNode: undefined });
  for (const [at, document] of documents.entries()) {
    const before = changed.get(document.id) ?? pages.entry(document.id);
    // A node that lags cannot tell that a version is lost, so the entry stays stale.
    if (lag && at < asked && !document.history) continue;
    const entry =
      at < asked && !lag
        ? applyRequestedDocument(completePartialEntry(before, document, context), document, comparison, context)
        : before.cut && (before.history || lag)
          ? { ...before, isStale: true }
          : applyFeedDocument({ ...before, cut: undefined }, document, comparison, context);
    if (isDeviceEntryChanged(before, entry, refillsFrom !== undefined)) changed.set(entry.id, entry);
  }
  const takenFrom = pulled.isResumed ? facts.takenFrom : undefined;
  if (end === 'all' && (refillsFrom || takenFrom !== undefined))
    for (const [id, stored] of pages.entries) {
      const entry = changed.get(id) ?? stored;
      if (!entry.history) continue;
      const isLeftOver = entry === stored && stored.sequence! <= refillsFrom!;
      const isUnproven = stored.sequence! > takenFrom! && entry.versions.some(({ isOwn }) => isOwn);
      if (isUnproven || (refillsFrom && entry.comparison !== comparison))
        changed.set(id, flagDeviceEntryUnconfirmed(entry));
      else if (isLeftOver)
        changed.set(id, hasUnsentRevisions(entry) ? { ...entry, isStale: true } : clearDeviceEntryRevisions(entry));
    }
  const selectors = end === 'all' ? pulled.selectors : facts.selectors;
  const told = { clockOffsetMs, fields, isTimed, position, purges, rule, selectors };
  const progress = end === 'all' ? { isFilled: true, refillsFrom: undefined, takenFrom: undefined } : { refillsFrom };
  const isSame = JSON.stringify({ ...facts, ...told, ...progress, takenFrom: undefined }) === JSON.stringify(facts);
  if (changed.size === 0 && isSame) return undefined;
  return {
    entries: [...changed.values()],
    facts: { ...told, instance, isPartial, comparison, ...progress },
  };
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
  const next = applyPulledDocument(entry, document, context);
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
