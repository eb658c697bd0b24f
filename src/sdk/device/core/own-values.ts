/**
 * Keeps a person from conflicting with himself, by the writes that own-edits.ts has remembered. It serves saves
 * (draft-saves.ts) and edits of a document in conflict.
 *
 *     sides {at: Ann 1} and {at: Ben 1}      Ben writes `at` on Ann's side      his edit has both as parents, so one side is left
 *
 * Counters, sets and shared texts hold the changes of everybody, so their values are never a person's own. Nor does a save replace
 * the value of another tab: a form that has been open for a day would wipe out the words that the person has typed elsewhere since.
 */

import { generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import { descendantLeavesOf } from '../../../core/document/graph/revision-path.ts';
import { canonicalStoredJson } from '../../../core/document/json/canonical-json.ts';
import { isJsonObject, type JsonObject, ownFieldIfJsonObject } from '../../../core/document/json/json-values.ts';
import { parseStoredJson } from '../../../core/document/json/stored-json.ts';
import { documentRuleScope, ruleScopeAtPath } from '../../../core/document/merge/field-rules.ts';
import { hasSameAttachments } from '../../../core/document/same-content.ts';
import { parseRevisionHistory, type SyncedRevision } from '../../../core/sync/synced-document.ts';
import {
  type ChangedField,
  fieldNamesOfPath,
  hashOfFieldValue,
  isObjectOrMissing,
  listChangedFields,
  listChangedPaths,
  pathInside,
} from './changed-fields.ts';
import {
  type DeviceDocumentEntry,
  type DeviceDocumentVersion,
  type DeviceWriteContext,
  deviceEntryLiveLeaves,
} from './document-entry.ts';
import type { DraftSave } from './draft-saves.ts';
import { talliesOfVersion } from './edits.ts';

type HasBody = Pick<SyncedRevision, 'body'>;

/** The other sides that differ from `parent` only in values which this tab wrote, and which the edit writes anew. */
export function findOverwrittenSides(
  entry: DeviceDocumentEntry,
  parent: DeviceDocumentVersion | undefined,
  changes: readonly ChangedField[],
  context: DeviceWriteContext,
): RevisionId[] {
  if (!context.rule || !parent || entry.sides < 2) return [];
  const [graph, writes] = [parseRevisionHistory(entry.history), new Map(entry.ownWrites)];
  const changed = new Set(changes.map(([path]) => path));
  const isOverwritten = (side: SyncedRevision) => {
    const differences = listChangedFields(JSON.parse(parent.body), JSON.parse(side.body));
    const isOwn = ([path, , value]: ChangedField) => {
      const write = writes.get(path);
      if (write?.after !== hashOfFieldValue(value, context) || !changed.has(path) || isShared(path, context))
        return false;
      // The sides may be the texts of two tabs, between which the person has to choose. A parent that is a node's merge or
      // somebody else's edit may still have this tab's text.
      if (write.tab !== context.tab) return false;
      // Otherwise somebody else has written the same value since.
      const holders = descendantLeavesOf(graph, write.rev).map(({ revision }) => revision);
      return holders.includes(side.rev) && !holders.includes(parent.rev);
    };
    return differences.length > 0 && differences.every(isOwn) && hasSameHiddenState(side, parent);
  };
  // The first parent of a revision has the highest generation.
  return deviceEntryLiveLeaves(entry)
    .filter((side) => generationOf(side.rev) <= generationOf(parent.rev) && isOverwritten(side))
    .map(({ rev }) => rev);
}

/** Sides may be in conflict about these although their bodies are equal. */
function hasSameHiddenState(a: SyncedRevision, b: SyncedRevision): boolean {
  return talliesOfVersion(a) === talliesOfVersion(b) && hasSameAttachments(a.attachments, b.attachments);
}

/** The body that the person saw, with the values that nobody but this tab has written since, in fields that the save sets. */
export function seenWithOwnValues(
  entry: DeviceDocumentEntry,
  present: string,
  { earlier, named, rev, seen, wanted }: DraftSave,
  context: DeviceWriteContext,
): string {
  const writes = new Map(entry.ownWrites);
  const first = earlier?.first ?? seen;
  const repeated = listChangedPaths(first, wanted).filter((path) => named?.includes(fieldNamesOfPath(path)[0]!));
  const set = new Set([...listChangedPaths(seen, wanted), ...repeated]);
  const generation = rev ? generationOf(rev) : 0;
  const values = new Map(
    listChangedFields(JSON.parse(first), JSON.parse(present)).map(([path, ...two]) => [path, two]),
  );
  return withValuesOf(seen, present, context, (path, value) => {
    const write = writes.get(path);
    if (!write || !set.has(path) || !entry.history.includes(write.rev) || generationOf(write.rev) <= generation)
      return false;
    if (write.tab !== context.tab) return false;
    const [before] = values.get(path) ?? [value];
    const isUnbroken = write.since <= generation || write.before === hashOfFieldValue(before, context);
    return isUnbroken && write.after === hashOfFieldValue(value, context);
  });
}

/** `body` with the values of `other` in those fields that `takes` chooses, but never in a shared one. */
export function withValuesOf(
  body: string,
  other: string,
  context: DeviceWriteContext,
  takes: (path: string, value: unknown) => boolean = () => true,
): string {
  const taken = listChangedFields(JSON.parse(body), JSON.parse(other)).filter(
    ([path, , value]) => !isShared(path, context) && takes(path, value),
  );
  return withFieldsOf(body, other, new Set(taken.map(([path]) => path)));
}

/** `body` with the values of `other` at these paths. */
export function withFieldsOf(body: string, other: string, paths: ReadonlySet<string>): string {
  const choose = (own: unknown, theirs: unknown, path: string): unknown => {
    if (paths.has(path)) return theirs;
    if (![own, theirs].every(isObjectOrMissing)) return own;
    const fields = Object.keys({ ...(own as JsonObject), ...(theirs as JsonObject) }).flatMap((name) => {
      const inner = [own, theirs].map((each) => ownFieldIfJsonObject(each, name));
      const value = choose(inner[0], inner[1], pathInside(path, name));
      return value === undefined ? [] : [[name, value] as const];
    });
    const wasEmptied = fields.length === 0 && !(isJsonObject(own) && (theirs || Object.keys(own).length === 0));
    return wasEmptied ? undefined : Object.fromEntries(fields);
  };
  return paths.size === 0 ? body : canonicalStoredJson(choose(parseStoredJson(body), parseStoredJson(other), ''));
}

/** The body that the person saw, with the values of `other` wherever the save changes one. The save then cannot clash with `other`. */
export function seenWithOverwrittenValues(other: string, { seen, wanted }: DraftSave, context: DeviceWriteContext) {
  const changed = listChangedPaths(seen, wanted);
  return withValuesOf(seen, other, context, (path) => changed.includes(path));
}

/** The fields that differ, apart from counters, sets and shared texts. */
export function listPlainWrites(before: string, after: string, context: DeviceWriteContext): string[][] {
  return listChangedPaths(before, after).flatMap((path) => (isShared(path, context) ? [] : [fieldNamesOfPath(path)]));
}

/** Whether the last of three bodies may have a write that only the second one shows. An item can return to a set that still differs. */
export function takesWriteBack(
  [first, second, last]: readonly [HasBody, HasBody, HasBody],
  context: DeviceWriteContext,
): boolean {
  const changed = new Set(listChangedPaths(first.body, second.body));
  const shown = new Set(listChangedPaths(first.body, last.body));
  return listChangedPaths(second.body, last.body).some((path) =>
    fieldRuleAtPath(path, context) === 'set' ? changed.has(path) : !shown.has(path) && !isShared(path, context),
  );
}

export function isShared(path: string, context: DeviceWriteContext): boolean {
  const [[name], ofField] = [fieldNamesOfPath(path), fieldRuleAtPath(path, context)];
  const isText = typeof context.rule === 'object' && (name === 'text' || name === 'yjs');
  return isText || ofField === 'counter' || ofField === 'set';
}

export function fieldRuleAtPath(path: string, { rules }: DeviceWriteContext) {
  return ruleScopeAtPath(documentRuleScope(rules), fieldNamesOfPath(path)).rule;
}
