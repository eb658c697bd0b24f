/**
 * The record that the browser's offline replica (the device) stores for one document: revision graph, bodies, and
 * unsent and refused edits. The device's writes, pulls and pushes each make a new entry from an old one.
 *
 * Invariants:
 * 1. Every live leaf has a version.
 * 2. A revision that was made here stays in `unsent` until a node has it, it is in `refused`, another revision with its changes
 *    replaces it, or the program discards it.
 * 3. The versions from which unsent revisions come are kept: they are the base of a merge, and readers see them after a refusal.
 * 4. The last edit before an unsent deletion keeps its version. No node gets that edit, so a refusal of the deletion has to list it.
 * 5. Where an unsent merge follows an unsent edit, or the reverse, both keep their versions. Only these tell the person's edits from
 *    merges, which are dropped when a node refuses them.
 */

import type { AttachmentStub } from '../../../core/document/document.ts';
import { revisionWithAncestors } from '../../../core/document/graph/ancestors.ts';
import { purgeLeafRevisions, stemRevisionGraph } from '../../../core/document/graph/graph-trimming.ts';
import { branchCutoffForRevisionLimit, forgetOldMergedBranches } from '../../../core/document/graph/old-branches.ts';
import {
  type DigestFunction,
  formatRevisionId,
  generationOf,
  type RevisionId,
} from '../../../core/document/graph/revision.ts';
import {
  isLeafRevision,
  type RevisionGraph,
  type RevisionGraphNode,
} from '../../../core/document/graph/revision-graph.ts';
import { descendantLeavesOf, revisionPathOf } from '../../../core/document/graph/revision-path.ts';
import type { FieldWriteIdAllocator } from '../../../core/document/merge/edit-field-versions.ts';
import { wasMadeUnderFieldRules } from '../../../core/document/merge/field-rule-flags.ts';
import type { FieldRules } from '../../../core/document/merge/field-rules.ts';
import type { MovedField } from '../../../core/document/merge/renamed-fields.ts';
import { isDefaultRevision } from '../../../core/document/merge/yielding-roots.ts';
import type { TextMergeFunctions } from '../../../core/document/text/text-merge-rule.ts';
import { assert } from '../../../core/errors/errors.ts';
import {
  conflictAncestorOf,
  formatRevisionHistory,
  liveLeafRevisionsOf,
  parseRevisionHistory,
  type SyncedDocument,
  type SyncedRevision,
} from '../../../core/sync/synced-document.ts';
import { type DroppedEdits, droppedOutside } from './dropped-edits.ts';
import type { OwnRevisions } from './own-revisions.ts';

export interface DeviceDocumentVersion extends SyncedRevision {
  readonly isOwn?: boolean | undefined;
  /** The rule made it, and no person. */
  readonly isMerge?: boolean | undefined;
  /** A deletion that left no side here: it was meant for the document, and not for one side of a conflict. */
  readonly endsAll?: boolean | undefined;
  /** Only of the tombstone of one side: the best sides that stayed. A node that has lost them must not delete the document. */
  readonly keeps?: readonly RevisionId[] | undefined;
  /** Only with several parents: the key in its id, without which a node cannot check these parents. */
  readonly key?: string | undefined;
  /** The other sides of a conflict that the person's edit or deletion has taken along. */
  readonly ends?: readonly RevisionId[];
  /** Under `last-write-wins`: it repeats a revision that a node has, and must not count as later than that one. */
  readonly isUnchanged?: boolean | undefined;
  /** The draft whose next save may replace it, because no node can know it yet. */
  readonly draft?: string | undefined;
  /** So many edits in a row, up to this one, were made without rules and offered to no node; see unruled-edits.ts. */
  readonly unoffered?: number | undefined;
  /** The revision whose place it has taken, and that a program may still name. */
  readonly formerRev?: RevisionId | undefined;
  /** The nodes had it once. Others may have it too, so it returns as the same revision or not at all. */
  readonly isLost?: boolean;
}

export interface RefusedDocumentVersion extends DeviceDocumentVersion {
  readonly deleted: boolean;
  /** The newest ancestor that a node has. */
  readonly base: RevisionId | undefined;
  readonly error: string;
  readonly reason: string;
  /** An unsent revision has all of it, and takes its place once a node has answered. */
  readonly isContinued?: boolean;
  /** Only of a version that the nodes have lost: its path, with which it can return as the same revision. */
  readonly history?: string;
  /** Only if a new edit of `base` would not tell all its writes: it and its first parents after `base`, from which a retry goes on. */
  readonly path?: readonly RevisionId[] | undefined;
  /** The names of the attachments that neither the device nor the node had at the refusal, and that may come back. */
  readonly missingAttachments?: readonly string[] | undefined;
  /** Those of the revision, if the device has since replaced some that nobody has. */
  readonly formerAttachments?: SyncedRevision['attachments'];
  /** Only of a deletion; see invariant 4. */
  readonly deletedEdit?: RefusedDocumentVersion | undefined;
}

/** This device's latest writes of one field in a row. The values are hashes. */
interface OwnWrite {
  /** The generation and the value that the first of them replaced. */
  readonly since: number;
  readonly before: string;
  /** The revision and the value of the last one. */
  readonly rev: RevisionId;
  readonly after: string;
  /** The tab that has made the last one. Releases up to 0.5.0 store none. */
  readonly tab?: string | undefined;
}

export interface DeviceDocumentEntry extends SyncedDocument, DroppedEdits {
  readonly versions: readonly DeviceDocumentVersion[];
  readonly unsent?: readonly RevisionId[] | undefined;
  readonly refused?: readonly RefusedDocumentVersion[] | undefined;
  /** An edit of this device may be part of a conflict: no node has shown it in a document with a single side yet. */
  readonly isParty?: boolean | undefined;
  /** The sides whose merge a node has refused; see refused-merges.ts. */
  readonly keptApart?: string | undefined;
  /** The device has to ask a node for the full history. */
  readonly isStale?: boolean | undefined;
  /** A node's answer by id since its last purge: whether it lacks the document, which otherwise is deleted or outside the selector. */
  readonly isGoneAtNode?: boolean | undefined;
  /** It comes from a former database of this name, and waits for an answer by id; see former-tallies.ts. */
  readonly isFormer?: boolean | undefined;
  /** The comparison in which a node has confirmed it; see lost-revisions.ts. */
  readonly comparison?: number | undefined;
  /** The latest drafts, each with the number of its last save. */
  readonly saves?: readonly (readonly [draft: string, number: number])[] | undefined;
  /** By the path of the field; see own-edits.ts. */
  readonly ownWrites?: readonly (readonly [path: string, OwnWrite])[] | undefined;
  /** The attachments that a deleted document had, until a node has taken it back. */
  readonly beforeDeletion?: { readonly rev: RevisionId; readonly attachments: readonly AttachmentStub[] } | undefined;
  /** The local sequence of its last change. */
  readonly sequence?: number;
}

/** The settings and the time of one write to the replica. */
export interface DeviceWriteContext {
  readonly digest: DigestFunction;
  readonly rule: 'merge' | TextMergeFunctions | undefined;
  /** The rule is `text`, and its code has failed to load. */
  readonly lacksTextRule?: boolean;
  /** The setting `fields` of the database. */
  readonly rules?: FieldRules | undefined;
  /** The database may have rules of which the device has not heard. */
  readonly isOutOfTouch?: boolean | undefined;
  /** The database may once have been restored or created again; see lost-revisions.ts. */
  readonly wasCompared?: boolean;
  /** When a version was made, by the clocks of the nodes. Undefined when that is not known. */
  readonly timeOf?: ((version: DeviceDocumentVersion) => number | undefined) | undefined;
  readonly user: string | undefined;
  readonly ms: number;
  /** Names this tab until it closes. */
  readonly tab?: string | undefined;
  /** Differs between all writes of all devices. */
  readonly writer: string;
  /** See `SyncResponseFirstLine`. */
  readonly isTimed?: boolean | undefined;
  readonly takesKeys?: boolean | undefined;
  /** The runs of writes that this tab has begun. Without them, field versions remember fewer writes. */
  readonly runs?: FieldWriteIdAllocator | undefined;
  readonly ownRevisions?: OwnRevisions | undefined;
  /** By id: the entries that the latest deleted documents had before. */
  readonly deleted?: ReadonlyMap<string, DeviceDocumentEntry>;
  /** The fields of a version in the shape in which the program shows them. */
  readonly upgradedBodyOf?: ((id: string, version: SyncedRevision) => string) | undefined;
  /** The old fields whose values the program's `upgrade` would move in this version. */
  readonly movedFieldsOf?: ((id: string, version: SyncedRevision) => readonly MovedField[]) | undefined;
}

export type DeviceEntryChange = (entry: DeviceDocumentEntry, context: DeviceWriteContext) => DeviceDocumentEntry;

/** The `cut` of an id that may have a deleted past; see partial-entries.ts. */
export const unknownPastCut = -1;
/** The `cut` of an id that may have any past, and whose revisions no node has; see blind-creations.ts. */
export const blindCut = -2;
/** As on a node that has the default setting. */
export const revisionsLimit = 1_000;
/** A device tells no other replica which branches have ended, so it remembers fewer of them than a node. */
const branchesLimit = 250;
/** A side that arrives late often comes from one of the last versions. */
const recentVersions = 3;
/** Once a node has all edits, `ownWrites` serve only the person's next saves. */
const sentWritesMax = 64;

export function findRevisionInDeviceEntry(
  { versions }: DeviceDocumentEntry,
  revision: string | undefined,
): DeviceDocumentVersion | undefined {
  return versions.find(({ rev }) => rev === revision);
}

/** For a revision that the entry must be able to show: a live leaf, or one that was just made. */
export function versionInDeviceEntry(entry: DeviceDocumentEntry, revision: RevisionId): DeviceDocumentVersion {
  const version = findRevisionInDeviceEntry(entry, revision);
  assert(version, 'a revision that is edited or merged has a version');
  return version;
}

/** The id that a revision has now. */
export function presentRevisionOf<Named extends string | undefined>(
  { versions }: DeviceDocumentEntry,
  named: Named,
): Named | RevisionId {
  return (named && versions.find(({ formerRev }) => formerRev === (named as string))?.rev) ?? named;
}

export function deviceEntryLiveLeaves({ sides, versions }: DeviceDocumentEntry): readonly DeviceDocumentVersion[] {
  return versions.slice(0, sides);
}

export function liveLeavesKeyOf(entry: DeviceDocumentEntry): string {
  return String(deviceEntryLiveLeaves(entry).map(({ rev }) => rev));
}

/** The leaf on which a person who saw this revision goes on: a descendant of it, or else any live leaf. Among several, an own one comes first. */
export function findDescendantLeaf(
  entry: DeviceDocumentEntry,
  seen: string | undefined,
): DeviceDocumentVersion | undefined {
  const sides = deviceEntryLiveLeaves(entry);
  const descendants =
    sides.length > 1 && seen ? descendantLeavesOf(parseRevisionHistory(entry.history), seen as RevisionId) : [];
  const following = sides.filter(({ rev }) => descendants.some(({ revision }) => revision === rev));
  const choice = following.length > 0 ? following : sides;
  return choice.find(({ isOwn }) => isOwn) ?? choice[0];
}

export function recordsFieldVersions({ lacksTextRule, rule }: DeviceWriteContext): boolean {
  return Boolean(rule || lacksTextRule);
}

export function hasUnsentRevisions(entry: DeviceDocumentEntry): boolean {
  return Boolean(entry.unsent?.length);
}

/** False also for the retry of an edit whose base the replica has lost. */
export function isCreatedHere({ unsent = [] }: DeviceDocumentEntry): boolean {
  return unsent.some((revision) => generationOf(revision) === 1);
}

/** Whether the entry cannot go on before a node has answered for its id. Other unsent entries may be stale until they are sent. */
export function awaitsAnswerById(entry: DeviceDocumentEntry): boolean {
  return Boolean(hasUnsentRevisions(entry) ? entry.cut : entry.isStale);
}

export function hasUnsentOrRefusedEdits(entry: DeviceDocumentEntry): boolean {
  return hasUnsentRevisions(entry) || Boolean(entry.refused?.length);
}

/** A leaf and its first parents, in the form of `history`. */
export function encodeLeafHistory(graph: RevisionGraph, { deleted, revision }: RevisionGraphNode): string {
  const { ids, start } = revisionPathOf(graph, revision);
  return (deleted ? '!' : '') + ids.map((digest, back) => formatRevisionId(start - back, digest)).join(' ');
}

/** The unsent revisions that a node needs with their content, oldest first. The others are only names in their paths. */
export function unsentRevisionsToPush(
  { leaves, nodes }: RevisionGraph,
  entry: DeviceDocumentEntry,
): RevisionGraphNode[] {
  const own = new Set(entry.unsent);
  const needed = new Set(leaves.map(({ revision }) => revision));
  const isMerge = (revision?: RevisionId) => findRevisionInDeviceEntry(entry, revision)?.isMerge;
  for (const { parents, revision } of nodes) {
    if (parents.length > 1) for (const each of [revision, ...parents]) needed.add(each);
    // Other devices edit the same default, so the node needs it as their base.
    if (isDefaultRevision(revision)) needed.add(revision);
    // A node counts an edit without the flag by its difference, and an edit with the flag only by its own field versions.
    if (!wasMadeUnderFieldRules(revision) && parents.some(wasMadeUnderFieldRules)) needed.add(parents[0]!);
    // A validation function has to see a person's edit without the changes that a merge has added to it.
    const isMergeOfEdit = own.has(revision) && isMerge(revision) && !isMerge(parents[0]);
    if (isMergeOfEdit && findRevisionInDeviceEntry(entry, parents[0])) needed.add(parents[0]!);
  }
  return nodes.filter(({ revision }) => own.has(revision) && needed.has(revision)).reverse();
}

/** The unsent edit that this leaf deletes, unless the device has created the document, which then is gone as the person wants. */
export function editDeletedBy(entry: DeviceDocumentEntry, leaf: RevisionGraphNode): DeviceDocumentVersion | undefined {
  const { unsent = [] } = entry;
  const [parent, ...others] = leaf.parents;
  // A node gets all parents of a revision that has several.
  if (!leaf.deleted || !parent || others.length > 0 || !unsent.includes(parent)) return undefined;
  const isCreation = unsent.some((revision) => generationOf(revision) === 1 && !isDefaultRevision(revision));
  return isCreation || isDefaultRevision(parent) ? undefined : findRevisionInDeviceEntry(entry, parent);
}

/** Each refused version, also the edits that refused deletions have. */
export function refusedVersionsOf({ refused = [] }: DeviceDocumentEntry): RefusedDocumentVersion[] {
  return refused.flatMap((each) => (each.deletedEdit ? [each, each.deletedEdit] : each));
}

/** The entry with another graph, and with only the versions that it needs. Of two versions of one revision the later one counts. */
export function replaceDeviceEntryGraph(entry: DeviceDocumentEntry, grown: RevisionGraph): DeviceDocumentEntry {
  const known = new Map(entry.versions.map((version) => [version.rev, version]));
  const own = new Set(entry.unsent);
  const unreadable = liveLeafRevisionsOf(grown).filter((side) => !known.has(side));
  const readable = purgeLeafRevisions(grown, unreadable);
  const horizon = [...own].reduce(
    (least, revision) => Math.min(least, generationOf(revision) - 2),
    branchCutoffForRevisionLimit(readable, branchesLimit),
  );
  const graph = stemRevisionGraph(
    horizon > 0 ? forgetOldMergedBranches(readable, horizon) : readable,
    revisionsLimit + own.size,
  );
  const sides = liveLeafRevisionsOf(graph);
  const unsent = graph.nodes.filter(({ revision }) => own.has(revision));
  assert(
    sides.every((side) => known.has(side)),
    'each live leaf has a version (invariant 1)',
  );
  assert(
    readable.leaves.every(({ revision }) => !own.has(revision) || isLeafRevision(graph, revision)),
    'a shorter history keeps each unsent leaf (invariant 2)',
  );
  const recent = graph.nodes.filter(({ revision }) => sides.length > 0 && known.has(revision));
  const besideMerges = unsent.flatMap(({ parents: [parent], revision }) => {
    const [child, before] = [known.get(revision), parent && own.has(parent) ? known.get(parent) : undefined];
    return child && before && !child.isMerge !== !before.isMerge ? [child.rev, before.rev] : [];
  });
  const kept = new Set([
    // The live leaves come first. The version of a tombstone tells that the deletion was made here.
    ...graph.leaves.map(({ revision }) => revision),
    ...conflictAncestorOf(graph),
    ...unsent.flatMap(({ parents }) => parents.filter((parent) => !own.has(parent))),
    ...graph.leaves.flatMap((leaf) => editDeletedBy(entry, leaf)?.rev ?? []),
    ...besideMerges,
    ...[...unsentRevisionsToPush(graph, entry), ...recent.slice(0, recentVersions)].map(({ revision }) => revision),
  ]);
  const [former] = entry.sides > 0 && sides.length === 0 && graph.leaves.length > 0 ? entry.versions : [];
  const removed = former
    ? former.attachments?.[0] && { rev: former.rev, attachments: former.attachments }
    : entry.beforeDeletion;
  return {
    ...entry,
    beforeDeletion: sides.length === 0 || unsent.length > 0 ? removed : undefined,
    history: formatRevisionHistory(graph.nodes),
    sides: sides.length,
    dropped: entry.dropped && droppedOutside(entry, grown),
    refused: entry.refused?.filter(({ isContinued }) => !isContinued || unsent.length > 0),
    ownWrites: unsent.length > 0 ? entry.ownWrites : entry.ownWrites?.slice(-sentWritesMax),
    versions: [...kept].flatMap((revision) => known.get(revision) ?? []),
    unsent: unsent.length > 0 ? unsent.map(({ revision }) => revision) : undefined,
  };
}

export function requeueLostRevisions(
  entry: DeviceDocumentEntry,
  revisions: readonly RevisionId[],
): DeviceDocumentEntry {
  return {
    ...entry,
    versions: entry.versions.map((version) =>
      revisions.includes(version.rev) ? { ...version, isLost: true } : version,
    ),
    unsent: [...(entry.unsent ?? []), ...revisions],
  };
}

/** The unsent revisions that no node is known to have had. The others are only sent again. */
export function neverAcknowledgedRevisions({
  history,
  unsent,
  versions,
}: DeviceDocumentEntry): RevisionId[] | undefined {
  if (!unsent) return undefined;
  const graph = parseRevisionHistory(history);
  const taken = versions
    .filter(({ isLost, rev }) => isLost || !unsent.includes(rev))
    .map(({ rev }) => revisionWithAncestors(graph, rev));
  return unsent.filter((revision) => !taken.some((lineage) => lineage.has(revision)));
}

/**
 * For an entry that is written in a refill, but not from a node's answer. It would pass for one that the refill has brought, and so
 * outlive a purge.
 */
export function flagAsUnseenByRefill(entry: DeviceDocumentEntry): DeviceDocumentEntry {
  return entry.history ? { ...entry, isStale: true } : entry;
}

/** The entry waits for a node to confirm it. No comparison has this number. */
export function flagDeviceEntryUnconfirmed(entry: DeviceDocumentEntry): DeviceDocumentEntry {
  return { ...entry, isStale: true, comparison: -1 };
}

/** Keeps only the refused edits and the records of saves. Unsent revisions go too, so the caller has to see to invariant 2. */
export function clearDeviceEntryRevisions(entry: DeviceDocumentEntry): DeviceDocumentEntry {
  const { dropped, id, redone, refused, saves } = entry;
  return { id, history: '', sides: 0, versions: [], dropped, redone, refused, saves };
}
