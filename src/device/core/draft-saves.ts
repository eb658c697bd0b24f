/**
 * Applies a save of an edited document to the browser's offline replica, although the document may have changed since
 * the person saw it. `DeviceReplica` calls it for drafts (autosave) and for `save`.
 *
 *     seen {title: A, n: 1}   changed title: B   present {title: A, n: 2}  →  {title: B, n: 2} follows the present revision
 *                                                present {title: C, n: 1}  →  {title: B, n: 1} follows the seen one: a conflict
 *
 * A draft saves several times a second. Each save replaces the one before it until that is offered to a node, so an hour of
 * typing without a network makes one revision.
 */

import type { RevisionId } from '../../document/graph/revision.ts';
import { buildRevisionGraph, findRevisionGraphNode } from '../../document/graph/revision-graph.ts';
import type { JsonObject } from '../../document/json/json-values.ts';
import { parseStoredJson } from '../../document/json/stored-json.ts';
import { parseRevisionHistory, type SyncedRevision } from '../../document/synced-document.ts';
import { resolveDeviceConflict } from './conflict-resolution.ts';
import {
  type DeviceDocumentEntry,
  type DeviceWriteContext,
  findDescendantLeaf,
  findRevisionInDeviceEntry,
  replaceDeviceEntryGraph,
} from './document-entry.ts';
import {
  applyDeviceEdit,
  canonicalDocumentBodyOf,
  type DeviceEdit,
  decodeUtf8,
  deviceHistoryReaderOf,
  parentRevisionsForEdit,
  toResolvableLeaf,
} from './edits.ts';
import { reinstateRefusedEdit } from './pulled-documents.ts';

export interface DraftSave {
  readonly id: string;
  /** The revision and the body that the person saw. */
  readonly rev: RevisionId | undefined;
  readonly seen: string;
  readonly wanted: string;
  /** A save of a draft counts once, although another tab may repeat it. */
  readonly step?: readonly [draft: string, number: number];
}

interface Saved {
  readonly entry: DeviceDocumentEntry;
  /** The revision that has the changes, or an ancestor of it. */
  readonly rev: RevisionId | undefined;
  /** Whether it also has changes that the person has not seen. */
  readonly isMerged?: boolean;
}

const draftsMax = 8;

export function applyDraftSaveToDeviceEntry(
  before: DeviceDocumentEntry,
  saving: DraftSave,
  context: DeviceWriteContext,
): Saved {
  const { step } = saving;
  const { saves = [] } = before;
  const isRepeat = step && saves.some(([draft, number]) => draft === step[0] && number >= step[1]);
  if (isRepeat) return { entry: before, rev: saving.rev };
  const { entry, rev } = applyAfterRefusal(before, saving, context) ?? applyToSide(before, saving, context);
  const isMerged = plainBody(findRevisionInDeviceEntry(entry, rev)?.body) !== plainBody(saving.wanted);
  const others = saves.filter(([draft]) => draft !== step?.[0]);
  return {
    entry: resolveDeviceConflict(step ? { ...entry, saves: [step, ...others].slice(0, draftsMax) } : entry, context),
    rev,
    isMerged,
  };
}

/** Under `fields`, the save of a refused edit follows that edit, and not its base. */
function applyAfterRefusal(entry: DeviceDocumentEntry, saving: DraftSave, context: DeviceWriteContext) {
  const refused = entry.refused?.find(({ rev }) => rev === saving.rev);
  if (!refused?.path || !entry.history.includes(refused.base ?? '')) return undefined;
  const saved = applyToSide({ ...reinstateRefusedEdit(entry, refused), refused: [] }, saving, context);
  const flagged = entry.refused!.map((each) => (each === refused ? { ...each, isContinued: true } : each));
  return { ...saved, entry: { ...saved.entry, refused: flagged } };
}

function plainBody(body = '{}'): string {
  return canonicalDocumentBodyOf({ ...JSON.parse(body), yjs: undefined });
}

function applyToSide(entry: DeviceDocumentEntry, saving: DraftSave, context: DeviceWriteContext): Saved {
  const draft = saving.step?.[0];
  const refused = entry.refused?.find(({ rev }) => rev === saving.rev);
  const side = findDescendantLeaf(entry, saving.rev);
  const body = side && !refused ? mergedInto(upgraded(entry.id, side, context), saving, context) : undefined;
  if (side && body !== undefined) {
    if (body === side.body) return { entry, rev: side.rev };
    const next = { parents: [side.rev], body, attachments: side.attachments, draft };
    return draft && side.draft === draft ? replace(entry, next, side, context) : applyDeviceEdit(entry, next, context);
  }
  const base = refused ? refused.base : saving.rev;
  const { attachments, body: stored = '{}' } = refused ?? findRevisionInDeviceEntry(entry, base) ?? side ?? {};
  // An edit of a deleted document brings it back.
  const parents = (entry.history && parentRevisionsForEdit(entry, undefined)) || (base ? [base] : []);
  const flagged = entry.refused?.map((each) => (each === refused ? { ...each, isContinued: true } : each));
  return applyDeviceEdit(
    { ...entry, refused: flagged },
    { parents, body: unrounded(saving.wanted, stored), attachments, draft },
    context,
  );
}

function upgraded(id: string, side: SyncedRevision, { upgradedBodyOf }: DeviceWriteContext): SyncedRevision {
  return upgradedBodyOf ? { ...side, body: unrounded(upgradedBodyOf(id, side), side.body) } : side;
}

/** A program has read `stored` with its long numbers rounded. Fields that it has not changed get their digits back. */
function unrounded(body: string, stored: string): string {
  const [given, rounded, exact] = [JSON.parse(body), JSON.parse(stored), parseStoredJson(stored)];
  for (const name of Object.keys(given))
    if (JSON.stringify(given[name]) === JSON.stringify(rounded[name])) given[name] = exact[name];
  return canonicalDocumentBodyOf(given);
}

/** The side's body with the person's changes. Undefined when they clash. */
function mergedInto(
  side: SyncedRevision,
  saving: DraftSave,
  { digest, merger, rule = 'merge' }: DeviceWriteContext,
): string | undefined {
  if (side.body === saving.seen) return saving.wanted;
  const seen = parseStoredJson(saving.seen);
  const wanted = parseStoredJson(saving.wanted);
  const present = parseStoredJson(side.body);
  // Only the changed fields take part. So a text that was typed without a state of Yjs is merged as a plain one.
  const names = Object.keys({ ...seen, ...wanted }).filter(
    (name) =>
      canonicalDocumentBodyOf({ value: seen[name] }) !== canonicalDocumentBodyOf({ value: wanted[name] }) ||
      (name === 'text' && seen.yjs !== wanted.yjs),
  );
  const changedOf = (body: JsonObject) => Object.fromEntries(names.map((name) => [name, body[name]]));
  if (canonicalDocumentBodyOf(changedOf(seen)) === canonicalDocumentBodyOf(changedOf(present)))
    return canonicalDocumentBodyOf({ ...present, ...changedOf(wanted) });
  // The three bodies as a document of their own, with two sides.
  const graph = parseRevisionHistory('2-b<1-a 2-a 1-a');
  const versions = [wanted, present, seen].map((body, at) => ({
    rev: graph.nodes[at]!.revision,
    body: canonicalDocumentBodyOf(changedOf(body)),
  }));
  const history = deviceHistoryReaderOf({ id: saving.id, history: '', sides: 2, versions }, graph, { digest });
  const merge = merger?.mergeLeaves({
    rule,
    history: { ...history, isSynthetic: true },
    leaves: versions.slice(0, 2).map(toResolvableLeaf),
    joinsAllSides: true,
  });
  if (merge?.kind !== 'merged' || merge.revision.parents.length < 2) return undefined;
  return canonicalDocumentBodyOf({ ...present, ...changedOf(parseStoredJson(decodeUtf8(merge.revision.body))) });
}

function replace(
  entry: DeviceDocumentEntry,
  next: DeviceEdit,
  side: SyncedRevision,
  context: DeviceWriteContext,
): Saved {
  const graph = parseRevisionHistory(entry.history);
  const { parents } = findRevisionGraphNode(graph, side.rev)!;
  const parent = findRevisionInDeviceEntry(entry, parents[0]);
  if (parents.length > 0 && parent === undefined) return applyDeviceEdit(entry, next, context);
  const fields = parseStoredJson(next.body);
  // The state of a plain text starts again from the parent's, or it would keep a trace of each replaced save.
  const isPlain =
    typeof context.rule === 'object' &&
    fields.yjs === parseStoredJson(side.body).yjs &&
    fields.text !== parseStoredJson(side.body).text;
  const body = isPlain
    ? canonicalDocumentBodyOf({ ...fields, yjs: parent && parseStoredJson(parent.body).yjs })
    : next.body;
  const without = replaceDeviceEntryGraph(
    entry,
    buildRevisionGraph(graph.nodes.filter(({ revision }) => revision !== side.rev)),
  );
  return applyDeviceEdit(without, { ...next, body, parents, replaces: side.rev }, context);
}
