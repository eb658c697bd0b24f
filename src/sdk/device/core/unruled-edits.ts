/**
 * Makes edits again that a device made before it knew how the database merges, for pulled-batch.ts. Such edits have no field versions,
 * tallies or times. Their difference would count the changes of `upgrade` and of an undone deletion as the person's, and in earlier
 * releases two people's equal votes were one revision.
 *
 *     base ── 2-a ── 3-b     becomes     base ── 2-c         with the content and the time of 3-b
 *
 * A deletion of 3-b becomes one of 2-c, so that its tombstone has the counts.
 *
 * A node that had the former revisions would count their changes twice. So this needs an entry whose unsent revisions were all
 * never offered. The others stay as they are, and a node counts them by their difference.
 */

import { buildRevisionGraph } from '../../../core/document/graph/revision-graph.ts';
import { decodeFieldVersions, encodeFieldVersions } from '../../../core/document/merge/field-versions.ts';
import { ruledOutdatedEdit } from '../../../core/document/merge/ruled-revisions.ts';
import { isDefaultRevision } from '../../../core/document/merge/yielding-roots.ts';
import { parseRevisionHistory } from '../../../core/sync/synced-document.ts';
import {
  blindCut,
  type DeviceDocumentEntry,
  type DeviceWriteContext,
  editDeletedBy,
  findRevisionInDeviceEntry,
  recordsFieldVersions,
  replaceDeviceEntryGraph,
  versionInDeviceEntry,
} from './document-entry.ts';
import { deviceHistoryReaderOf } from './history-reader.ts';
import { applyOwnEdit } from './own-edits.ts';
import { withReturnedValues } from './returned-values.ts';
import { canUpgrade, upgraded } from './upgraded-parents.ts';

export function hasUnofferedEdits({ versions }: DeviceDocumentEntry): boolean {
  return versions.some(({ unoffered }) => unoffered);
}

/** Undefined when the entry stays as it is. */
export function redoUnruledEdits(
  entry: DeviceDocumentEntry,
  given: DeviceWriteContext,
): DeviceDocumentEntry | undefined {
  if (!recordsFieldVersions(given) || !hasUnofferedEdits(entry)) return undefined;
  const graph = parseRevisionHistory(entry.history);
  const own = new Set(entry.unsent?.filter((revision) => !isDefaultRevision(revision)));
  const edits = graph.nodes.filter(({ revision }) => own.has(revision));
  const deletion = edits[0]?.deleted ? edits.shift() : undefined;
  const last = deletion ? editDeletedBy(entry, deletion) : findRevisionInDeviceEntry(entry, edits[0]?.revision);
  // The count of unoffered edits begins anew after a deletion, but a blind creation waits as a whole.
  const isRevived = entry.cut === blindCut && graph.leaves.length === 1 && edits.some(({ deleted }) => deleted);
  if (!last?.unoffered || (last.unoffered !== edits.length && !isRevived)) return undefined;
  const { parents } = edits.at(-1)!;
  // Without `fields`, all that an edit can lack are field versions, and a first revision needs none.
  if (!given.rules && (last.marks || parents.length === 0)) return undefined;
  const context = canUpgrade(entry.id, [last, findRevisionInDeviceEntry(entry, parents[0])], given)
    ? given
    : { ...given, upgradedBodyOf: undefined };
  const rest = buildRevisionGraph(graph.nodes.filter(({ revision }) => !own.has(revision)));
  const { attachments, draft, ms = context.ms, rev: formerRev } = last;
  // An earlier version of the app may have made the edit. In its old shape, it would undo the upgrade of its parent.
  const { body } = upgraded(entry.id, last, context);
  const edit = withReturnedValues(entry, edits, { parents, body, attachments, draft, formerRev }, context);
  const made = applyOwnEdit(replaceDeviceEntryGraph(entry, rest), edit, { ...context, ms });
  if (!deletion) return made.entry;
  const tombstone = versionInDeviceEntry(entry, deletion.revision);
  const again = { parents: [made.rev], body: tombstone.body, deleted: true, formerRev: tombstone.rev };
  return applyOwnEdit(made.entry, again, { ...context, ms: tombstone.ms ?? ms }).entry;
}

/** Gives the unsent sides the tallies of fields that have become counters or sets. A node does the same, if it gets them first. */
export function withTalliesOfNewRules(entry: DeviceDocumentEntry, context: DeviceWriteContext): DeviceDocumentEntry {
  const { sides, unsent } = entry;
  if (!unsent) return entry;
  const history = deviceHistoryReaderOf(entry, parseRevisionHistory(entry.history), context);
  const versions = entry.versions.map((version, at) => {
    const recorded = at < sides && unsent.includes(version.rev) && decodeFieldVersions(version.marks ?? '');
    const ruled = recorded && ruledOutdatedEdit(history, version.rev, recorded, (each) => !unsent.includes(each));
    return ruled ? { ...version, marks: encodeFieldVersions(ruled) ?? version.marks } : version;
  });
  return { ...entry, versions };
}
