/**
 * Finds out what a call of `save` means, for `DeviceReplica`. A program may call it again and again with the document that it once
 * showed. Each save goes on from the one before it, as those of a draft do:
 *
 *     seen {title: A, votes: 1}     save {title: B}     save {votes: 2}     save {title: A, votes: 1}       save {votes: 1}
 *                                   A → B               1 → 2               B → A, and the vote stays       2 → 1
 *
 * 1. A field gets the value that the last save names. Its change counts from the revision that was read, even if the program has
 *    changed its `seen`.
 * 2. A counter that is named as it was read keeps its count, if the save also names a field that the counting save did not. Such a save
 *    comes from another form, which only repeats the number that it has read.
 * 3. Each read has its own saves. A copy goes on with the latest saves from its revision.
 *
 * The memory ends with the tab, like the document that the program holds.
 */

import { generationOf } from '../../../core/document/graph/revision.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import type { SyncedRevision } from '../../../core/sync/synced-document.ts';
import { fieldNamesOfPath, listChangedPaths } from './changed-fields.ts';
import {
  type DeviceDocumentEntry,
  type DeviceWriteContext,
  findDescendantLeaf,
  findRevisionInDeviceEntry,
  presentRevisionOf,
  type RefusedDocumentVersion,
  refusedVersionsOf,
} from './document-entry.ts';
import { applyDraftSaveToDeviceEntry, type DraftSave, type EarlierSave } from './draft-saves.ts';
import { withDroppedAncestors } from './dropped-edits.ts';
import { findRefusedEditWith, revisionWithChangesOf, shareOfSaveIn } from './earlier-saves.ts';
import { canonicalDocumentBodyOf } from './edits.ts';
import { fieldRuleAtPath, withFieldsOf } from './own-values.ts';
import { reinstateRefusedEdit } from './pulled-documents.ts';
import { dismissRefusedEdit } from './push-offers.ts';

export interface SaveCall extends DraftSave {
  readonly named: readonly string[];
  /** The `seen` itself, if it is no copy. `shown` is then its version. */
  readonly reader: object | undefined;
}

interface RememberedSave extends EarlierSave, Pick<SaveCall, 'shown' | 'wanted'> {
  /** Whether it has changed a counter. */
  readonly counts: boolean;
  /** It has made no revision, so `version` is one that it has found. */
  readonly isUnchanged: boolean;
  /** By path: the fields that were named by the last save that gave it another value than the one that was read. */
  readonly namedWith: ReadonlyMap<string, readonly string[]>;
  /** The paths that a refusal of `version` takes away. Undefined if it takes other edits away too. */
  readonly unsentPaths: readonly string[] | undefined;
}

interface SavesOfRead extends Pick<SaveCall, 'rev'> {
  hasReader?: boolean;
  /** The latest first. */
  saves: readonly RememberedSave[];
}

/** For each document. Only a copy needs this list to find its saves. */
const recentReadsMax = 8;
const countingSavesMax = 32;

/** Rule 3. */
export class SaveMemory {
  readonly #byReader = new WeakMap<object, SavesOfRead>();
  readonly #recentById = new Map<string, readonly SavesOfRead[]>();

  find({ id, reader, rev }: SaveCall): SavesOfRead | undefined {
    const isSameRead = (each: SavesOfRead) => each.rev === rev && !(reader && each.hasReader);
    return (reader && this.#byReader.get(reader)) ?? this.#recentById.get(id)?.find(isSameRead);
  }

  remember(saving: SaveCall, saves: readonly RememberedSave[]): void {
    const { id, reader, rev } = saving;
    const read = Object.assign(this.find(saving) ?? { rev }, { saves }, reader && { hasReader: true });
    if (reader) this.#byReader.set(reader, read);
    const others = this.#recentById.get(id)?.filter((each) => each !== read) ?? [];
    this.#recentById.set(id, [read, ...others].slice(0, recentReadsMax));
  }
}

/** The caller gives `remembered` to the memory once the entry is stored. */
export function applySaveCall(
  stored: DeviceDocumentEntry,
  saving: SaveCall,
  memory: SaveMemory,
  context: DeviceWriteContext,
) {
  const { named, rev } = saving;
  const saves = (rev || stored.sides > 0 ? memory.find(saving)?.saves : undefined) ?? [];
  const [latest] = saves;
  const shown = saving.shown ?? latest?.shown ?? findRevisionInDeviceEntry(stored, presentRevisionOf(stored, rev));
  const known = latest?.first ?? (shown && shownBodyOf(stored, shown, context));
  const first = known ?? saving.seen;
  const given = withNamedFields(first, saving.wanted, named);
  const changed = listChangedPaths(first, given);
  const isCounter = (path: string) => fieldRuleAtPath(path, context) === 'counter';
  const isKeptCounter = (path: string) =>
    isCounter(path) && !changed.includes(path) && named.some((name) => !latest?.namedWith.get(path)?.includes(name));
  const writes = (path: string) => named.includes(fieldNamesOfPath(path)[0]!) && !isKeptCounter(path);
  const rest = latest?.unsentPaths?.every(writes) ? withoutRefusalOf(stored, latest) : stored;
  const vote = findRefusedVote(rest, saves, context);
  const countersOf = ({ namedWith }: RememberedSave) => [...namedWith.keys()].filter(isCounter);
  const entry = vote && countersOf(vote.save).some(writes) ? withRefusedSave(rest, vote.save, vote.holder) : rest;

  const earlier = findLastStoredSave(entry, saves, context);
  const before = earlier?.wanted ?? first;
  // A later save lacks the votes that were refused at its time.
  const counted = saves.find(({ counts, version }) => counts && shareOfSaveIn(entry, version, context) !== 'none');
  const seen = counted ? withFieldsOf(before, counted.wanted, new Set(countersOf(counted))) : before;
  const kept = listChangedPaths(first, seen).filter(isKeptCounter);
  const wanted = withFieldsOf(withNamedFields(seen, given, named), seen, new Set(kept));
  // Without the revision, nobody can tell whether the program has changed `seen`, or somebody else the document.
  const isClash = !known && given === first && differsFromPresent(entry, given, saving, context);
  const next = { ...saving, seen, shown, wanted, earlier: earlier ?? counted, isClash };
  const saved = applyDraftSaveToDeviceEntry(entry, next, context);
  const { version } = saved;
  if (!version) return { ...saved, remembered: undefined };

  const pathsBefore = unsentPathsOf(entry, earlier);
  const unsentPaths = pathsBefore && [...new Set([...pathsBefore, ...listChangedPaths(seen, wanted)])];
  const namedWith = new Map([...(latest?.namedWith ?? []), ...changed.map((path) => [path, named] as const)]);
  const counts = listChangedPaths(seen, wanted).some(isCounter);
  const isUnchanged = entry.history.includes(version.rev);
  const save = { counts, first, isUnchanged, shown, wanted, version, namedWith, unsentPaths };
  return { ...saved, remembered: [save, ...savesToKeep(entry, saves, context)] };
}

/** A retry may have stored an older save on top of the version that a later one has left unchanged. */
function findLastStoredSave(entry: DeviceDocumentEntry, saves: readonly RememberedSave[], context: DeviceWriteContext) {
  const isStored = ({ version }: RememberedSave) => shareOfSaveIn(entry, version, context) === 'all';
  const generationOfSave = ({ version }: RememberedSave) => generationOf(revisionWithChangesOf(entry, version.rev));
  const last = saves.find(isStored);
  if (!last?.isUnchanged) return last;
  return saves.find((each) => generationOfSave(each) > generationOfSave(last) && isStored(each)) ?? last;
}

/**
 * A node may take one save and refuse the next. So the latest that a node has stays, beside those that have counted and those that a
 * retry may bring back.
 */
function savesToKeep(entry: DeviceDocumentEntry, saves: readonly RememberedSave[], context: DeviceWriteContext) {
  const isSent = ({ version }: RememberedSave) => !entry.unsent?.includes(revisionWithChangesOf(entry, version.rev));
  const taken = entry.history && findLastStoredSave(entry, saves.filter(isSent), context);
  const counting = saves.filter(({ counts }) => counts).slice(0, countingSavesMax);
  const refused = new Set(refusedVersionsOf(entry).map(({ rev }) => rev));
  const retriable = withDroppedAncestors(entry, (revision) => refused.has(revision));
  return saves.filter(
    (each) =>
      each === taken || counting.includes(each) || retriable.has(revisionWithChangesOf(entry, each.version.rev)),
  );
}

function differsFromPresent(
  entry: DeviceDocumentEntry,
  given: string,
  { named, rev }: SaveCall,
  context: DeviceWriteContext,
): boolean {
  const side = findDescendantLeaf(entry, rev);
  const present = side && shownBodyOf(entry, side, context);
  return present !== undefined && withNamedFields(present, given, named) !== present;
}

/** For a refused save whose fields are all written anew. Its retry would count its votes again. */
function withoutRefusalOf(entry: DeviceDocumentEntry, { version }: RememberedSave): DeviceDocumentEntry {
  const isRefused = entry.refused?.some(({ history, rev }) => rev === version.rev && !history);
  return isRefused ? dismissRefusedEdit(entry, version.rev) : entry;
}

/** The last save that has counted, if only a refused edit has it. A save that repeated its votes would count them twice at a retry. */
function findRefusedVote(entry: DeviceDocumentEntry, saves: readonly RememberedSave[], context: DeviceWriteContext) {
  for (const save of saves.filter(({ counts }) => counts)) {
    if (shareOfSaveIn(entry, save.version, context) !== 'none') return undefined;
    const holder = findRefusedEditWith(entry, save.version, context);
    if (holder) return { holder, save };
  }
  return undefined;
}

/** Makes the save unsent again. The later edits of the holder stay refused, unless the save cannot be parted from them. */
function withRefusedSave(entry: DeviceDocumentEntry, { version }: RememberedSave, holder: RefusedDocumentVersion) {
  const at = holder.path!.indexOf(version.rev);
  const edit = at > 0 ? { ...version, base: holder.base, path: holder.path!.slice(at) } : holder;
  const refused = entry.refused?.map((each) => (each === edit ? { ...each, isContinued: true } : each));
  return { ...reinstateRefusedEdit(entry, edit), refused };
}

/** Undefined when the entry has other unsent edits than the saves of this read. */
function unsentPathsOf({ unsent = [] }: DeviceDocumentEntry, earlier: RememberedSave | undefined) {
  if (unsent.length === 0) return [];
  return unsent[0] === earlier?.version.rev ? earlier?.unsentPaths : undefined;
}

/** With long numbers rounded, as the program has read it. */
function shownBodyOf({ id }: DeviceDocumentEntry, version: SyncedRevision, context: DeviceWriteContext): string {
  const rounded = JSON.stringify(JSON.parse(context.upgradedBodyOf?.(id, version) ?? version.body));
  return canonicalDocumentBodyOf(JSON.parse(rounded));
}

function withNamedFields(body: string, other: string, named: readonly string[]): string {
  const given: JsonObject = JSON.parse(other);
  const fields = named.map((name) => [name, Object.hasOwn(given, name) ? given[name] : undefined]);
  return canonicalDocumentBodyOf({ ...JSON.parse(body), ...Object.fromEntries(fields) });
}
