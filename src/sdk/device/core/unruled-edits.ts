/**
 * Makes edits again that a device made before it knew the database's `fields`, for pulled-batch.ts.
 * Such edits have no tallies and no times, and in earlier releases two people's equal votes were one revision.
 *
 *     base ── 2-a ── 3-b     becomes     base ── 2-c         with the content and the time of 3-b
 *
 * A node that had the former revisions would count their changes twice. So this needs an entry whose unsent revisions were all
 * never offered. The others stay as they are, and a node counts them by their difference.
 */

import { buildRevisionGraph, revisionGraphNodeOf } from '../../../core/document/graph/revision-graph.ts';
import { isDefaultRevision } from '../../../core/document/merge/yielding-roots.ts';
import { parseRevisionHistory } from '../../../core/sync/synced-document.ts';
import {
  type DeviceDocumentEntry,
  type DeviceWriteContext,
  findRevisionInDeviceEntry,
  recordsFieldVersions,
  replaceDeviceEntryGraph,
} from './document-entry.ts';
import { applyOwnEdit } from './own-edits.ts';
import { withReturnedValues } from './returned-values.ts';

/** Undefined when the entry stays as it is. */
export function redoUnruledEdits(
  entry: DeviceDocumentEntry,
  context: DeviceWriteContext,
): DeviceDocumentEntry | undefined {
  const unsent = entry.unsent?.filter((revision) => !isDefaultRevision(revision)) ?? [];
  const last = findRevisionInDeviceEntry(entry, unsent[0]);
  if (!context.rules || !recordsFieldVersions(context) || last?.unoffered !== unsent.length) return undefined;
  const graph = parseRevisionHistory(entry.history);
  const { parents } = revisionGraphNodeOf(graph, unsent.at(-1)!);
  const own = new Set(unsent);
  const rest = buildRevisionGraph(graph.nodes.filter(({ revision }) => !own.has(revision)));
  const { attachments, body, draft, ms = context.ms, rev: formerRev } = last;
  const edits = graph.nodes.filter(({ revision }) => own.has(revision));
  const edit = withReturnedValues(entry, edits, { parents, body, attachments, draft, formerRev }, context);
  return applyOwnEdit(replaceDeviceEntryGraph(entry, rest), edit, { ...context, ms }).entry;
}
