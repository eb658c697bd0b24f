/**
 * Keeps the changes of the option `upgrade` out of a person's edit where documents merge by field, for own-edits.ts.
 * Otherwise each device would count a renamed counter again, and a default would stand against a person's value.
 *
 *     {likes: 10} ── {votes: 10} ── {votes: 11}        Ann's edit
 *                         └──────── {votes: 12}        Ben's edit; both devices have made the same revision in between
 *
 * The writes of an upgrade have no time, and the counters and sets that it changes begin a new tally. So it replaces no concurrent
 * value, and the upgrades of two different revisions do not add up.
 */

import { generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import { findRevisionGraphNode } from '../../../core/document/graph/revision-graph.ts';
import { parseStoredJson } from '../../../core/document/json/stored-json.ts';
import { parseRevisionHistory, type SyncedRevision } from '../../../core/sync/synced-document.ts';
import { findConvertedFields } from './converted-fields.ts';
import {
  type DeviceDocumentEntry,
  type DeviceWriteContext,
  findRevisionInDeviceEntry,
  recordsFieldVersions,
  versionInDeviceEntry,
} from './document-entry.ts';
import { applyDeviceEdit, canonicalDocumentBodyOf, type DeviceEdit, type DeviceEditResult } from './edits.ts';
import { unrounded } from './save-merge.ts';

/** The entry with the upgrades of the edit's parents, and the edit that follows those. */
export function withUpgradedParents(
  before: DeviceDocumentEntry,
  edit: DeviceEdit,
  context: DeviceWriteContext,
): readonly [DeviceDocumentEntry, DeviceEdit] {
  const { rule } = context;
  // A save that replaces another one takes its parent, which is upgraded already.
  if (!recordsFieldVersions(context) || edit.deleted || edit.replaces) return [before, edit];
  let [entry, { body }] = [before, edit];
  const parents = edit.parents.map((parent) => {
    const made = upgradeOf(entry, parent, context);
    if (made === undefined) return parent;
    entry = made.entry;
    const [old, next] = [findRevisionInDeviceEntry(before, parent), versionInDeviceEntry(entry, made.rev)];
    const fields = parseStoredJson(body);
    // The upgrade has recorded its change of a shared text, and the edit must not record it again.
    if (typeof rule === 'object' && fields.yjs && fields.yjs === parseStoredJson(old!.body).yjs)
      body = canonicalDocumentBodyOf({ ...fields, yjs: parseStoredJson(next.body).yjs });
    return made.rev;
  });
  // The first parent of a revision has the highest generation.
  return [entry, { ...edit, body, parents: parents.sort((a, b) => generationOf(b) - generationOf(a)) }];
}

/** Undefined when the revision stays as it is. */
function upgradeOf(
  entry: DeviceDocumentEntry,
  revision: RevisionId,
  context: DeviceWriteContext,
): DeviceEditResult | undefined {
  const old = findRevisionInDeviceEntry(entry, revision);
  const { upgradedBodyOf } = context;
  if (!old || !upgradedBodyOf) return undefined;
  if (findRevisionGraphNode(parseRevisionHistory(entry.history), revision)?.deleted) return undefined;
  const { attachments, body } = upgraded(entry.id, old, context);
  const fields = parseStoredJson(old.body);
  if (body === canonicalDocumentBodyOf(fields)) return undefined;
  // Nodes never get this revision. Their merge would take the words that it adds to a text for a line that both people have changed.
  const changesText = typeof context.rule === 'object' && fields.text && fields.text !== parseStoredJson(body).text;
  if (changesText && !context.rules) return undefined;
  const converted = findConvertedFields(old.body, (each) => upgradedBodyOf(entry.id, { ...old, body: each }));
  const edit = { parents: [revision], body, attachments, converted, isUpgrade: true };
  // With the body in place of this device's name, all devices that upgrade alike make one revision.
  const applyTo = (each: DeviceDocumentEntry) => applyDeviceEdit(each, edit, { ...context, writer: body });
  const made = applyTo(entry);
  if (findRevisionInDeviceEntry(made.entry, made.rev)) return made;
  // Another device's edit has brought the revision without its content.
  const version = versionInDeviceEntry(applyTo({ ...entry, history: revision }).entry, made.rev);
  return { ...made, entry: { ...entry, versions: [...entry.versions, version] } };
}

export function upgraded(id: string, side: SyncedRevision, { upgradedBodyOf }: DeviceWriteContext): SyncedRevision {
  return upgradedBodyOf ? { ...side, body: unrounded(upgradedBodyOf(id, side), side.body) } : side;
}

/** The app gets the error of its `upgrade` when it reads the document. Here it would stop the sync of all documents. */
export function canUpgrade(
  id: string,
  versions: readonly (SyncedRevision | undefined)[],
  context: DeviceWriteContext,
): boolean {
  try {
    for (const version of versions) if (version) upgraded(id, version, context);
    return true;
  } catch {
    return false;
  }
}
