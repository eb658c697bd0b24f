/**
 * Turns batches of changes from the waiting connection into one write of the browser's offline replica, for sync/batch-receiver.ts.
 * Each document is decoded, and then joined as one that was pulled. On any doubt nothing is written, and the device pulls.
 *
 * A pull never overtakes a push, but batches travel beside them. A batch may be older than an acknowledgement:
 *
 *     the device sends 42 and 43   ─►   both are acknowledged   ─►   a batch shows 42   ─►   a batch shows 43
 *
 * So an own revision counts as unsent here until a batch has shown it, as if its acknowledgement came after the batch. The entry
 * may have dropped 41 and 42 by then, so the device also remembers the versions that the node last showed of the documents that it edits.
 *
 * Invariants:
 * 1. After a batch, each entry is as pulls and acknowledgements in some order could have left it.
 * 2. `takenFrom` stays below each entry with an acknowledged revision that neither a pull nor a batch has shown.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { derivedTombstoneIdOf, looksLikeDerivedTombstone } from '../../../core/document/graph/tree-projection.ts';
import { assert } from '../../../core/errors/errors.ts';
import { type DocumentDelta, decodeDocumentDelta } from '../../../core/sync/document-delta.ts';
import { parseRevisionHistory, type SyncedDocument, type SyncedRevision } from '../../../core/sync/synced-document.ts';
import type { BatchStoreWork } from './batch-schedule.ts';
import {
  type DeviceDocumentEntry,
  type DeviceWriteContext,
  findRevisionInDeviceEntry,
  hasUnsentRevisions,
} from './document-entry.ts';
import type { DeviceReplicaChange, DeviceReplicaPageIndex } from './pages.ts';
import { applyFeedDocument, isDeviceEntryChanged } from './pulled-batch.ts';
import { applyPushAcknowledgement } from './push-offers.ts';

/** A document in the middle of a write. */
interface FollowedDocument {
  readonly entry: DeviceDocumentEntry;
  /** Acknowledged, and not yet shown. */
  readonly unshown: readonly RevisionId[];
  readonly shown: readonly SyncedRevision[];
}

export interface ChangeFromBatches extends DeviceReplicaChange {
  readonly followed: readonly FollowedDocument[];
}

/** A node shows nothing of a revision that it had before, or has not kept. After this time a pull tells which it was. */
const unshownMsMax = 10_000;
const shownDocumentsMax = 64;

export class BatchApplier {
  /** By id: the own revisions that no node has shown, each with the time of its acknowledgement, or with infinity before that. */
  readonly #unshown = new Map<string, Map<RevisionId, number>>();
  /** By id, the latest last. The field versions of an own revision may differ from those in the entry. */
  readonly #shown = new Map<string, readonly SyncedRevision[]>();

  /** Takes note of a complete pull. False when a node has taken edits since, of which nobody can tell the revisions. */
  pulled({ facts, pending }: DeviceReplicaPageIndex, ms: number): boolean {
    this.#unshown.clear();
    for (const entry of pending.values()) this.written(entry, ms);
    return facts.takenFrom === undefined;
  }

  /** Takes note of each entry that any write has changed. */
  written({ history, id, unsent = [], versions }: DeviceDocumentEntry, ms: number): void {
    const former = this.#unshown.get(id);
    if (!former && unsent.length === 0) return;
    const unshown = new Map(unsent.map((revision) => [revision, Infinity]));
    if (!former) {
      const shown = this.#shown.get(id) ?? [];
      const ofNode = versions.filter(({ rev }) => !unshown.has(rev));
      this.#remember(
        id,
        ofNode.map((held) => shown.find(({ rev }) => rev === held.rev) ?? held),
      );
    }
    // A draft's next save, and a refusal, take a revision out of the history.
    for (const [revision, since] of former ?? [])
      if (!unshown.has(revision) && history.includes(revision)) unshown.set(revision, Math.min(since, ms));
    this.#unshown.set(id, unshown);
  }

  /** Undefined on any doubt. Nothing changes here before {@link stored}. */
  changeFrom(
    pages: DeviceReplicaPageIndex,
    { batches, position }: BatchStoreWork,
    context: DeviceWriteContext,
  ): ChangeFromBatches | undefined {
    const { facts } = pages;
    const last = batches.at(-1);
    assert(last, 'a write is started only for batches');
    // Another tab has pulled, or the replica was emptied.
    if (facts.position !== position) return undefined;
    const documents = new Map<string, FollowedDocument>();
    for (const delta of batches.flatMap(({ changes }) => changes)) {
      const before = documents.get(delta.id) ?? this.#follow(pages.entry(delta.id));
      const after = applyDelta(before, delta, facts.comparison, context);
      if (!after) return undefined;
      documents.set(delta.id, after);
    }
    let oldest = Infinity;
    for (const [id, unshown] of this.#unshown)
      for (const [revision, ms] of unshown) {
        if (ms === Infinity || documents.get(id)?.unshown.includes(revision) === false) continue;
        if (ms < context.ms - unshownMsMax) return undefined;
        oldest = Math.min(oldest, pages.entry(id).sequence ?? 0);
      }
    const followed = [...documents.values()];
    const takenFrom = facts.takenFrom === undefined || oldest === Infinity ? undefined : oldest - 1;
    return {
      followed,
      entries: followed.map(({ entry }) => entry).filter((entry) => isDeviceEntryChanged(pages.entry(entry.id), entry)),
      facts: { position: last.position, takenFrom },
    };
  }

  stored({ followed }: ChangeFromBatches): void {
    for (const { entry, shown, unshown } of followed) {
      const { id, unsent = [], versions } = entry;
      const left = new Set([...unshown, ...unsent]);
      const revisions = [...(this.#unshown.get(id) ?? [])].filter(([revision]) => left.has(revision));
      if (revisions.length > 0) this.#unshown.set(id, new Map(revisions));
      else this.#unshown.delete(id);
      if (left.size > 0 || versions.some(({ isOwn }) => isOwn)) this.#remember(id, shown);
      else this.#shown.delete(id);
    }
  }

  #follow(entry: DeviceDocumentEntry): FollowedDocument {
    const unsent = new Set(entry.unsent);
    const unshown = [...(this.#unshown.get(entry.id)?.keys() ?? [])].filter((revision) => !unsent.has(revision));
    return { entry, unshown, shown: this.#shown.get(entry.id) ?? [] };
  }

  #remember(id: string, versions: readonly SyncedRevision[]): void {
    const all = this.#shown;
    all.delete(id);
    all.set(id, versions);
    if (all.size > shownDocumentsMax) all.delete(all.keys().next().value!);
  }
}

function applyDelta(
  before: FollowedDocument,
  delta: DocumentDelta,
  comparison: number | undefined,
  context: DeviceWriteContext,
): FollowedDocument | undefined {
  const document = decode(before, delta, context);
  if (!document) return undefined;
  const earlier = beforeAcknowledgement(before);
  // A side from below the history of a partial entry may be one of its ancestors. Only a short history then leaves a gap.
  const cut = earlier.history ? earlier.cut : undefined;
  if (cut && (hasUnsentRevisions(earlier) || !document.cut)) return undefined;
  // A document that was created here since the last comparison has nothing that a node could have lost.
  const isNew = parseRevisionHistory(earlier.history).nodes.length === earlier.unsent?.length;
  const next = applyFeedDocument({ ...earlier, cut, ...(isNew && { comparison }) }, document, comparison, context);
  if (next.isStale) return undefined;
  const implied = next.unsent?.some(looksLikeDerivedTombstone) ? tombstonesImpliedBy(document, context) : [];
  const unshown = before.unshown.filter((revision) => next.unsent?.includes(revision) && !implied.includes(revision));
  const taken = [...unshown, ...implied];
  const entry = taken.length > 0 ? applyPushAcknowledgement(next, { unsent: taken }) : next;
  return { entry, unshown, shown: document.versions };
}

/** A node has the end of each side that a merge has ended, and never shows it. */
function tombstonesImpliedBy({ history }: SyncedDocument, { digest }: DeviceWriteContext): RevisionId[] {
  const sides = parseRevisionHistory(history).nodes.flatMap(({ parents }) => parents.slice(1));
  return sides.map((side) => derivedTombstoneIdOf(side, digest));
}

function decode(
  { entry, shown }: FollowedDocument,
  delta: DocumentDelta,
  { digest, rules }: DeviceWriteContext,
): SyncedDocument | undefined {
  const contentOf = (revision: RevisionId) =>
    shown.find(({ rev }) => rev === revision) ?? findRevisionInDeviceEntry(entry, revision);
  // An entry keeps its own content of a revision that it knows, except that it takes a node's field versions under rules.
  return decodeDocumentDelta(delta, contentOf, digest, (facts) => {
    const held = findRevisionInDeviceEntry(entry, facts.rev);
    if (held) return rules ? undefined : [{ ...facts, body: held.body, marks: held.marks }];
    return entry.history.includes(facts.rev) ? [] : undefined;
  });
}

/** The entry then still had the versions from which its unsent revisions come. */
function beforeAcknowledgement({ entry, shown, unshown }: FollowedDocument): DeviceDocumentEntry {
  if (unshown.length === 0) return entry;
  const dropped = shown.filter(({ rev }) => !findRevisionInDeviceEntry(entry, rev));
  return { ...entry, unsent: [...(entry.unsent ?? []), ...unshown], versions: [...entry.versions, ...dropped] };
}
