/**
 * Applies a save of an edited document to the browser's offline replica, although the document may have changed since
 * the person saw it. `DeviceReplica` calls it for drafts (autosave) and for `save`.
 *
 *     seen {title: A, n: 1}   changed title: B   present {title: A, n: 2}  →  {title: B, n: 2} follows the present revision
 *                                                present {title: C, n: 1}  →  {title: B, n: 1} follows the seen one: a conflict
 *
 * A draft saves several times a second. Each save replaces the one before it until that is offered to a node, so an hour of
 * typing without a network makes one revision. A save that takes a change back follows it instead, or its write would leave no trace.
 *
 * Counters and sets take the difference between the seen and the wanted value. Under `latest`, a save counts as later than the present value.
 *
 * A repeated save is dropped first, and one from a refused edit is put in that edit's place. A draft's save from a version that the
 * nodes have lost stays aside with that version. `SaveOutcome` lists all other cases.
 */

import { generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import { buildRevisionGraph, revisionGraphNodeOf } from '../../../core/document/graph/revision-graph.ts';
import { parseStoredJson } from '../../../core/document/json/stored-json.ts';
import { isDefaultRevision } from '../../../core/document/merge/yielding-roots.ts';
import { parseRevisionHistory, type SyncedRevision } from '../../../core/sync/synced-document.ts';
import { resolveDeviceConflict } from './conflict-resolution.ts';
import { contextOfDocument } from './document-context.ts';
import {
  type DeviceDocumentEntry,
  type DeviceDocumentVersion,
  type DeviceWriteContext,
  encodeLeafHistory,
  findDescendantLeaf,
  findRevisionInDeviceEntry,
  presentRevisionOf,
  type RefusedDocumentVersion,
  recordsFieldVersions,
  replaceDeviceEntryGraph,
} from './document-entry.ts';
import { withRedone } from './dropped-edits.ts';
import { shareOfSaveIn } from './earlier-saves.ts';
import { applyDeviceEdit, canonicalDocumentBodyOf, type DeviceEdit, parentRevisionsForEdit } from './edits.ts';
import { flagAsFormer } from './former-tallies.ts';
import { applyOwnEdit, changesNothing } from './own-edits.ts';
import {
  listPlainWrites,
  seenWithOverwrittenValues,
  seenWithOwnValues,
  takesWriteBack,
  withValuesOf,
} from './own-values.ts';
import { reinstateRefusedEdit } from './pulled-documents.ts';
import { applyRevival } from './revivals.ts';
import { mergedInto, unrounded } from './save-merge.ts';
import { upgraded } from './upgraded-parents.ts';

export interface DraftSave {
  readonly id: string;
  /** The revision and the body that the person saw. */
  readonly rev: RevisionId | undefined;
  readonly seen: string;
  readonly wanted: string;
  /** A save of a draft counts once, although another tab may repeat it. */
  readonly step?: readonly [draft: string, number: number];
  /** The fields that a call of `save` has given. */
  readonly named?: readonly string[];
  readonly earlier?: EarlierSave | undefined;
  /** The version that the person saw, which the replica loses when the document leaves its selector. */
  readonly shown?: SyncedRevision | undefined;
  /** Nobody can tell what the save changes, so it must not be merged into the present version. */
  readonly isClash?: boolean;
}

/** The last save since the person saw `rev`. The `seen` of the next one has its changes. */
export interface EarlierSave {
  /** The body of `rev`. */
  readonly first: string;
  /** It may also have changes of others, which the person has not seen. */
  readonly version: DeviceDocumentVersion;
}

interface Saved {
  readonly entry: DeviceDocumentEntry;
  /** The revision that has the changes, or an ancestor of it. */
  readonly rev: RevisionId | undefined;
  /** Whether it also has changes that the person has not seen. */
  readonly isMerged?: boolean;
  readonly version?: DeviceDocumentVersion | undefined;
}

const draftsMax = 8;

export function applyDraftSaveToDeviceEntry(
  before: DeviceDocumentEntry,
  given: DraftSave,
  ofDatabase: DeviceWriteContext,
): Saved {
  const context = contextOfDocument(ofDatabase, before, given.wanted);
  const saving = { ...given, rev: presentRevisionOf(before, given.rev) };
  const { step } = saving;
  const { saves = [] } = before;
  const isRepeat = step && saves.some(([draft, number]) => draft === step[0] && number >= step[1]);
  if (isRepeat) return { entry: before, rev: saving.rev };
  const lost = step && lostVersionAfter(before, saving.rev);
  const saved = lost ? applyToLostVersion(before, lost, saving, context) : applySave(before, saving, context);
  const { entry, rev, version = findRevisionInDeviceEntry(entry, rev) } = saved;
  const isMerged = plainBody(version?.body) !== plainBody(saving.wanted);
  const others = saves.filter(([draft]) => draft !== step?.[0]);
  const counted = step ? { ...entry, saves: [step, ...others].slice(0, draftsMax) } : entry;
  // Only the program has kept the version that it saves from, which may be one of a former database of this name.
  const mayBeFormer = context.wasCompared && context.rules && saving.rev && !before.history;
  return {
    entry: resolveDeviceConflict(mayBeFormer ? flagAsFormer(counted) : counted, context),
    rev,
    isMerged,
    version,
  };
}

function plainBody(body = '{}'): string {
  return canonicalDocumentBodyOf({ ...JSON.parse(body), yjs: undefined });
}

/** The lost version that is this revision, or that has come from it. */
function lostVersionAfter(
  { history: present, refused }: DeviceDocumentEntry,
  rev: RevisionId | undefined,
): RefusedDocumentVersion | undefined {
  if (!rev || present.includes(rev)) return undefined;
  return refused?.find(({ deleted, error, history }) => error === 'lost' && !deleted && history?.includes(rev));
}

/** A key in an open editor must not undo a restore. So the save is lost too, until the app retries it. */
function applyToLostVersion(
  entry: DeviceDocumentEntry,
  lost: RefusedDocumentVersion,
  saving: DraftSave,
  context: DeviceWriteContext,
): Saved {
  const { base, deleted, error, history: path, reason, ...before } = lost;
  const saved = applyToDocument({ id: entry.id, history: path!, sides: 1, versions: [before] }, saving, context);
  const version = findRevisionInDeviceEntry(saved.entry, saved.rev) ?? before;
  const graph = parseRevisionHistory(saved.entry.history);
  const history = encodeLeafHistory(graph, revisionGraphNodeOf(graph, version.rev));
  const others = entry.refused!.filter(({ rev }) => !history.includes(rev));
  const refused = [...others, { ...version, draft: undefined, base, deleted, error, history, reason }];
  return { entry: { ...entry, refused }, rev: version.rev, version };
}

/** A save from a refused edit takes that edit's place, and so has its changes too. */
function applySave(entry: DeviceDocumentEntry, saving: DraftSave, context: DeviceWriteContext): Saved {
  const refused = entry.refused?.find(({ rev }) => rev === saving.rev);
  if (!refused || lastSaveIn(entry, saving)) return applyToDocument(entry, saving, context);
  const { attachments, base, body, path } = refused;
  const flagged = entry.refused?.map((each) => (each === refused ? { ...each, isContinued: true } : each));
  // The save of a refused edit with a path follows that edit, and not its base.
  if (path && entry.history.includes(base ?? '')) {
    const saved = applyToDocument({ ...reinstateRefusedEdit(entry, refused), refused: [] }, saving, context);
    return { ...saved, entry: { ...saved.entry, refused: flagged } };
  }
  const parents = deletionOf(entry) ?? (base ? [base] : []);
  const next = { ...entry, refused: flagged };
  // As a first revision, a lost document would add its counters to those of its copy. After a deletion they conflict.
  const needsDeletion = context.rules && refused.history && parents.length === 0;
  const start = needsDeletion ? applyDeviceEdit(next, { parents, body: '{}', deleted: true }, context) : undefined;
  // The edit names no draft, whose next save would replace the revision in which a form looks for its changes.
  const edit = { parents: start ? [start.rev] : parents, body: unrounded(saving.wanted, body), attachments };
  const made = applyOwnEdit(start?.entry ?? next, edit, { ...context, runs: undefined });
  return { ...made, entry: withRedone(made.entry, [refused.rev], made.rev) };
}

/** The parents of an edit that brings a deleted document back. */
function deletionOf(entry: DeviceDocumentEntry): readonly RevisionId[] | undefined {
  return entry.history ? parentRevisionsForEdit(entry, undefined) : undefined;
}

function lastSaveIn({ history }: DeviceDocumentEntry, { earlier }: DraftSave): DeviceDocumentVersion | undefined {
  return earlier && (!history || history.includes(earlier.version.rev)) ? earlier.version : undefined;
}

/** Where a save goes. The *present* version is the document's live leaf. In a conflict, `findDescendantLeaf` chooses one. */
type SaveOutcome =
  /** The save changes nothing, or the present version has its changes already. */
  | { readonly kind: 'unchanged'; readonly rev: RevisionId }
  /** The usual case: the changes fit into the present version. */
  | { readonly kind: 'follows_present'; readonly edit: DeviceEdit }
  /** They fit, and the present version is a save of the same draft that was not offered to a node. */
  | { readonly kind: 'replaces_present'; readonly edit: DeviceEdit; readonly present: SyncedRevision }
  /** The document is deleted, and the save brings it back. */
  | { readonly kind: 'follows_deletion'; readonly parents: readonly RevisionId[] }
  /**
   * The changes clash with the present version, or the document has left the replica. They fit into a version that the tab
   * remembers: the person's last save, or the version on the screen.
   */
  | { readonly kind: 'follows_remembered'; readonly edit: DeviceEdit; readonly remembered: SyncedRevision }
  /** The changes fit nowhere, and make a conflict with the present version. A new document begins in this way, too. */
  | { readonly kind: 'follows_seen'; readonly present: SyncedRevision | undefined };

function applyToDocument(entry: DeviceDocumentEntry, saving: DraftSave, context: DeviceWriteContext): Saved {
  const outcome = outcomeOfSave(entry, saving, context);
  switch (outcome.kind) {
    case 'unchanged':
      return { entry, rev: outcome.rev };
    case 'follows_present':
      return applyOwnEdit(entry, outcome.edit, context);
    case 'replaces_present':
      return replace(entry, outcome.edit, outcome.present, context);
    case 'follows_deletion':
      return revive(entry, outcome.parents, saving, context);
    case 'follows_remembered':
      return applyOwnEdit({ ...entry, versions: [...entry.versions, outcome.remembered] }, outcome.edit, context);
    case 'follows_seen':
      return applyOwnEdit(
        withShownVersion(entry, saving),
        editOfSeen(entry, outcome.present, saving, context),
        context,
      );
  }
}

function outcomeOfSave(entry: DeviceDocumentEntry, saving: DraftSave, context: DeviceWriteContext): SaveOutcome {
  const { isClash, rev } = saving;
  const last = lastSaveIn(entry, saving);
  const present = findDescendantLeaf(entry, last?.rev ?? rev);
  const edit = present && !isClash && editOf(entry, present, saving, context);
  if (edit) {
    if (edit.body === present.body) return { kind: 'unchanged', rev: present.rev };
    return edit.draft && present.draft === edit.draft
      ? { kind: 'replaces_present', edit, present }
      : { kind: 'follows_present', edit };
  }
  if (rev && !asksForWrite(entry, saving)) return { kind: 'unchanged', rev };
  const deletion = deletionOf(entry);
  if (deletion) return { kind: 'follows_deletion', parents: deletion };
  const remembered = last ?? shownIfGone(entry, saving);
  const branch = remembered && editOf(entry, remembered, saving, context);
  return branch ? { kind: 'follows_remembered', edit: branch, remembered } : { kind: 'follows_seen', present };
}

/** A call of `save` without changes still undoes a deletion, if it names no field or the deletion is the person's own. */
function asksForWrite(entry: DeviceDocumentEntry, { isClash, named, seen, wanted }: DraftSave): boolean {
  if (seen !== wanted || isClash) return true;
  if (!deletionOf(entry) || !named) return false;
  return named.length === 0 || findRevisionInDeviceEntry(entry, deletionOf(entry)?.[0])?.isOwn === true;
}

function versionRead(entry: DeviceDocumentEntry, saving: DraftSave): SyncedRevision | undefined {
  const { rev, shown } = saving;
  return lastSaveIn(entry, saving) ?? (rev && shown?.rev === rev && entry.history.includes(rev) ? shown : undefined);
}

function shownIfGone({ history }: DeviceDocumentEntry, { rev, shown }: DraftSave): SyncedRevision | undefined {
  return !history && shown?.rev === rev ? shown : undefined;
}

/** The save as an edit of `parent`. Undefined when their changes clash. */
function editOf(
  entry: DeviceDocumentEntry,
  parent: SyncedRevision,
  saving: DraftSave,
  context: DeviceWriteContext,
): DeviceEdit | undefined {
  const stored = upgraded(entry.id, parent, context).body;
  const own = stored === saving.seen ? stored : seenWithOwnValues(entry, stored, saving, context);
  const isAllOwn = own !== stored && context.ownRevisions?.continues(entry, { base: saving.rev, rev: parent.rev });
  const seen = isAllOwn ? seenWithOverwrittenValues(stored, { ...saving, seen: own }, context) : own;
  const body = mergedInto(stored, { seen, wanted: saving.wanted }, context);
  if (body === undefined) return undefined;
  return { parents: [parent.rev], body, attachments: parent.attachments, draft: saving.step?.[0] };
}

/** The save is written over the last version before the deletion, so that the changes of others in that version come back too. */
function revive(
  entry: DeviceDocumentEntry,
  parents: readonly RevisionId[],
  saving: DraftSave,
  context: DeviceWriteContext,
): Saved {
  const { rev, shown, step, wanted } = saving;
  const last = versionBeforeDeletion(entry, saving, context);
  const edit = { parents, attachments: last ? last.attachments : rev && entry.beforeDeletion?.attachments };
  for (const deleted of [last, versionRead(entry, saving)]) {
    const body = deleted && writtenOver(entry, deleted, saving, context);
    if (body) return applyRevival(entry, { ...edit, body }, deleted, context);
  }
  return applyOwnEdit(entry, { ...edit, body: unrounded(wanted, shown?.body), draft: step?.[0] }, context);
}

function writtenOver(
  { id }: DeviceDocumentEntry,
  version: SyncedRevision,
  saving: DraftSave,
  context: DeviceWriteContext,
): string | undefined {
  const stored = upgraded(id, version, context).body;
  return mergedInto(
    stored,
    { seen: seenWithOverwrittenValues(stored, saving, context), wanted: saving.wanted },
    context,
  );
}

function versionBeforeDeletion(
  entry: DeviceDocumentEntry,
  saving: DraftSave,
  { deleted }: DeviceWriteContext,
): SyncedRevision | undefined {
  const { rev } = saving;
  const before = deleted?.get(entry.id);
  if (!rev || !before) return undefined;
  const live = findDescendantLeaf(before, lastSaveIn(entry, saving)?.rev ?? rev);
  // The document may have been purged and written anew since, or have come back while this tab was frozen.
  return live && entry.history.includes(live.rev) && generationOf(live.rev) >= generationOf(rev) ? live : undefined;
}

/** Without the parent a device makes no field versions, and those of a node would miss a write that takes an earlier save back. */
function withShownVersion(entry: DeviceDocumentEntry, { rev, shown }: DraftSave): DeviceDocumentEntry {
  const isMissing = rev && entry.history.includes(rev) && !findRevisionInDeviceEntry(entry, rev);
  return isMissing && shown?.rev === rev ? { ...entry, versions: [...entry.versions, shown] } : entry;
}

function editOfSeen(
  entry: DeviceDocumentEntry,
  present: SyncedRevision | undefined,
  saving: DraftSave,
  context: DeviceWriteContext,
): DeviceEdit {
  const { earlier, rev, seen, step, wanted } = saving;
  const source = findRevisionInDeviceEntry(entry, rev) ?? present;
  // A merge adds up the changes of counters, sets and texts. So the branch leaves out those that the earlier saves have.
  const stillCounts = earlier && shareOfSaveIn(entry, earlier.version, context) !== 'none';
  const first = stillCounts && recordsFieldVersions(context) && earlier.first;
  const rest = first && mergedInto(first, { seen: withValuesOf(seen, first, context), wanted }, context);
  const body = unrounded(rest || wanted, source?.body);
  // The sync has taken the default back, because its id was used. As its edit, the save would let the other defaults win.
  if (present && rev && isDefaultRevision(rev) && !entry.history.includes(rev))
    return { parents: [], yields: 'edited_default', body, attachments: source?.attachments };
  // A save that takes an earlier one back does not differ from `rev` in that field.
  const knownWrites = earlier ? listPlainWrites(seen, wanted, context).map((path) => ({ path })) : [];
  return { parents: rev ? [rev] : [], body, attachments: source?.attachments, draft: step?.[0], knownWrites };
}

function replace(
  entry: DeviceDocumentEntry,
  next: DeviceEdit,
  side: SyncedRevision,
  context: DeviceWriteContext,
): Saved {
  const graph = parseRevisionHistory(entry.history);
  const { parents } = revisionGraphNodeOf(graph, side.rev);
  const parent = findRevisionInDeviceEntry(entry, parents[0]);
  const isReplaceable = parent ? !takesWriteBack([parent, side, next], context) : parents.length === 0;
  if (!isReplaceable) return applyOwnEdit(entry, next, context);
  const fields = parseStoredJson(next.body);
  // The state of a plain text starts again from the parent's, or it would keep a trace of each replaced save.
  const isPlain = typeof context.rule === 'object' && context.rule.isTextEdit(fields, side.body);
  const body = isPlain
    ? canonicalDocumentBodyOf({ ...fields, yjs: parent && parseStoredJson(parent.body).yjs })
    : next.body;
  const without = replaceDeviceEntryGraph(
    entry,
    buildRevisionGraph(graph.nodes.filter(({ revision }) => revision !== side.rev)),
  );
  const edit = { ...next, body, parents, replaces: side.rev };
  if (changesNothing(without, edit)) return { entry: without, rev: parents[0] };
  return applyOwnEdit(without, edit, context);
}
