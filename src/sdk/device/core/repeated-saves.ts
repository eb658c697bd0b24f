/**
 * Finds out what a call of `save` means, for `DeviceReplica`. A program may call it again and again with the document that it once
 * showed, and several parts of a page may hold that document. Each save goes on from the one before it, as those of a draft do:
 *
 *     seen {title: A, votes: 1}     save {title: B}     save {votes: 2}     save {title: C, votes: 1}     save {title: A}
 *                                   A → B               1 → 2               B → C, and the vote stays     C → A
 *
 * 1. A save changes the named fields that differ from the revision that was read, even if the program has changed its `seen`.
 * 2. Each read has its own saves. A copy goes on with the latest saves from its revision.
 * 3. A value as it was read takes back an earlier save only if that one named all that this one names, and changed all that is new in it.
 *
 * The memory ends with the tab, like the document that the program holds.
 */

import type { JsonObject } from '../../../core/document/json/json-values.ts';
import type { SyncedRevision } from '../../../core/sync/synced-document.ts';
import { fieldNamesOfPath, listChangedFields } from './changed-fields.ts';
import {
  type DeviceDocumentEntry,
  type DeviceWriteContext,
  findDescendantLeaf,
  findRevisionInDeviceEntry,
  presentRevisionOf,
} from './document-entry.ts';
import { applyDraftSaveToDeviceEntry, type DraftSave, type EarlierSave } from './draft-saves.ts';
import { canonicalDocumentBodyOf } from './edits.ts';
import { fieldRuleAtPath, withFieldsOf } from './own-values.ts';
import { dismissRefusedEdit } from './push-offers.ts';

export interface SaveCall extends DraftSave {
  readonly named: readonly string[];
  /** The `seen` itself, if it is no copy. `shown` is then its version. */
  readonly reader: object | undefined;
}

/** One call: the fields that it named, and the JSON of the values that it changed, by their paths. */
interface GivenFields {
  readonly named: readonly string[];
  readonly values: ReadonlyMap<string, string | undefined>;
}

export interface RememberedSave extends EarlierSave, Pick<SaveCall, 'reader' | 'rev' | 'wanted'> {
  /** The last call that changed each path. */
  readonly calls: ReadonlyMap<string, GivenFields>;
  /** The paths that a refusal of `version` takes away. Undefined if it takes other edits away too. */
  readonly unsentPaths: readonly string[] | undefined;
}

/** For each document. */
const rememberedMax = 8;

/** @param remembered the latest first */
export function applySaveCall(
  entry: DeviceDocumentEntry,
  saving: SaveCall,
  remembered: readonly RememberedSave[],
  context: DeviceWriteContext,
) {
  const { named, rev } = saving;
  const { earlier, own, reader } = savesOfRead(entry, saving, remembered);
  const [latest] = own;
  const known = latest?.first ?? bodyThatWasRead(entry, saving, context);
  const first = known ?? saving.seen;
  const seen = earlier?.wanted ?? first;
  const given = withNamedFields(first, saving.wanted, named);
  const call = { named, values: changedValues(first, given) };
  const wanted = earlier ? addToEarlierSave(earlier, call, saving, context) : given;
  // Without the revision, nobody can tell whether the program has changed `seen`, or somebody else the document.
  const isClash = !known && given === first && differsFromPresent(entry, given, saving, context);

  const before = latest ? withoutCorrectedRefusal(entry, latest, call) : entry;
  const saved = applyDraftSaveToDeviceEntry(before, { ...saving, seen, wanted, earlier, isClash }, context);
  const { version } = saved;
  if (!version) return { ...saved, remembered };

  const pathsBefore = unsentPathsOf(entry, earlier);
  const unsentPaths = pathsBefore && [...new Set([...pathsBefore, ...changedValues(seen, wanted).keys()])];
  const calls = new Map(earlier?.calls);
  for (const path of call.values.keys()) calls.set(path, call);
  // Of the earlier saves, one stays: the latest that a node has, and so cannot refuse any more.
  const taken = own.find(({ version }) => entry.history.includes(version.rev) && !entry.unsent?.includes(version.rev));
  const others = remembered.filter((each) => each === taken || !own.includes(each));
  const made = { reader, rev, first, wanted, version, calls, unsentPaths };
  return { ...saved, remembered: [made, ...others].slice(0, rememberedMax) };
}

/** Rule 2. `own` are the saves from the same read, and `earlier` is the latest of them that still counts. */
function savesOfRead(entry: DeviceDocumentEntry, saving: SaveCall, remembered: readonly RememberedSave[]) {
  const { history, refused, sides } = entry;
  const { rev } = saving;
  const reader = saving.reader ?? remembered.find((each) => each.rev === rev)?.reader;
  const own = remembered.filter((each) => each.rev === rev && (each.reader ?? reader) === reader && (rev || sides));
  // A refused or discarded save has left the history. So has one that was made again under another id.
  const earlier = own.find(({ version }) =>
    history ? history.includes(presentRevisionOf(entry, version.rev)) : !refused?.length,
  );
  return { reader, own, earlier };
}

function bodyThatWasRead(entry: DeviceDocumentEntry, { rev, shown }: SaveCall, context: DeviceWriteContext) {
  const read = shown ?? findRevisionInDeviceEntry(entry, presentRevisionOf(entry, rev));
  return read && shownBodyOf(entry, read, context);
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

/** Dismisses the latest save if it was refused and this call writes all its fields anew. A retry would count its votes again. */
function withoutCorrectedRefusal(
  entry: DeviceDocumentEntry,
  latest: RememberedSave,
  call: GivenFields,
): DeviceDocumentEntry {
  const isCorrected = (path: string) => {
    const former = latest.calls.get(path);
    return call.values.has(path) || (former !== undefined && isRepeatedBy(former, call.named, []));
  };
  const failed = entry.refused?.find(({ history, rev }) => rev === latest.version.rev && !history);
  return failed && latest.unsentPaths?.every(isCorrected) ? dismissRefusedEdit(entry, failed.rev) : entry;
}

/** Undefined when the entry has other unsent edits than the saves of this read. */
function unsentPathsOf({ unsent = [] }: DeviceDocumentEntry, earlier: RememberedSave | undefined) {
  if (unsent.length === 0) return [];
  return unsent[0] === earlier?.version.rev ? earlier?.unsentPaths : undefined;
}

function addToEarlierSave(
  { calls, first, wanted }: RememberedSave,
  { named, values }: GivenFields,
  saving: SaveCall,
  context: DeviceWriteContext,
): string {
  const paths = [...values.keys()];
  const news = paths.filter((path) => !calls.has(path) || calls.get(path)!.values.get(path) !== values.get(path));
  const changedInSeen = changedValues(first, saving.seen);
  const body = JSON.parse(withNamedFields(wanted, saving.wanted, named));
  const kept = new Set<string>();
  for (const [path, read, earlier] of listChangedFields(JSON.parse(first), JSON.parse(wanted))) {
    const call = calls.get(path);
    if (!paths.some((each) => `${each},`.startsWith(`${path},`))) {
      if (!call || !isRepeatedBy(call, named, news)) kept.add(path);
    } else if (values.has(path) && fieldRuleAtPath(path, context) === 'set' && !changedInSeen.has(path)) {
      const names = fieldNamesOfPath(path);
      const name = names.pop()!;
      const holder = names.reduce((outer, each) => outer[each], body);
      if (!news.includes(path)) kept.add(path);
      else if (holder) holder[name] = addToEarlierItems(read ?? [], earlier, holder[name]);
    }
  }
  return withFieldsOf(canonicalDocumentBodyOf(body), wanted, kept);
}

/** Rule 3. */
function isRepeatedBy(earlier: GivenFields, named: readonly string[], news: readonly string[]): boolean {
  return named.every((name) => earlier.named.includes(name)) && news.every((path) => earlier.values.has(path));
}

/** A set that adds or removes a further item keeps the earlier changes. Any other takes back those that it lacks. */
function addToEarlierItems(...sets: [read: unknown, earlier: unknown, given: unknown]): unknown {
  if (!sets.every(Array.isArray)) return sets[2];
  const keysOf = (set: unknown) => new Set((set as unknown[]).map((item) => JSON.stringify(item)));
  const [read, earlier, given] = [keysOf(sets[0]), keysOf(sets[1]), keysOf(sets[2])];
  const all = [...new Set([...read, ...earlier, ...given])];
  const isNew = (item: string) => given.has(item) !== read.has(item) && given.has(item) !== earlier.has(item);
  if (!all.some(isNew)) return sets[2];
  return all.filter((item) => (isNew(item) ? given : earlier).has(item)).map((item) => JSON.parse(item));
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

function changedValues(before: string, after: string): GivenFields['values'] {
  const changes = listChangedFields(JSON.parse(before), JSON.parse(after));
  return new Map(changes.map(([path, , value]) => [path, JSON.stringify(value)]));
}
