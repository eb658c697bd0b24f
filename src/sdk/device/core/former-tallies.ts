/**
 * Keeps the counters and sets of a deleted database from being added to a copy of their document, for pulled-batch.ts,
 * retry-refused.ts and draft-saves.ts.
 *
 *     1-a {votes: 3} ── 2-b {votes: 10}        on the device, from the former database
 *     1-x {votes: 10}                          imported into the new one
 *
 * Two first revisions both count, which would give 20. So the device's tallies get a base that no other first revision has, and the
 * sides stay in conflict. All devices choose the same base, so their edits still merge with each other.
 */

import { revisionWithAncestors } from '../../../core/document/graph/ancestors.ts';
import { generationOf } from '../../../core/document/graph/revision.ts';
import { unionRevisionGraphs } from '../../../core/document/graph/revision-graph.ts';
import {
  encodeFieldVersions,
  type FieldVersions,
  type FieldVersionVector,
} from '../../../core/document/merge/field-versions.ts';
import { withStoredTallies } from '../../../core/document/merge/ruled-revisions.ts';
import {
  readStoredFieldVersions,
  withInitialFieldVersions,
} from '../../../core/document/merge/traced-field-versions.ts';
import { parseRevisionHistory } from '../../../core/sync/synced-document.ts';
import type { DeviceDocumentEntry, DeviceWriteContext } from './document-entry.ts';
import { deviceHistoryReaderOf } from './history-reader.ts';

const formerBase = 'former';

/** The entry is not sent before a node has told whether it has a copy of the document. */
export function flagAsFormer(entry: DeviceDocumentEntry): DeviceDocumentEntry {
  return entry.history ? { ...entry, cut: entry.cut || 1, isStale: true, isFormer: true } : entry;
}

/** @param present the history of the document at the node. The entry stays as it is unless that has a first revision of its own */
export function setFormerTalliesApart(
  entry: DeviceDocumentEntry,
  present: string,
  context: DeviceWriteContext,
): DeviceDocumentEntry {
  const [ours, theirs] = [parseRevisionHistory(entry.history), parseRevisionHistory(present)];
  const all = unionRevisionGraphs(ours, theirs);
  const pasts = ours.leaves.map(({ revision }) => revisionWithAncestors(all, revision));
  // A replica may know the further parent of a merge by its id alone, as after a restore. That revision begins no history.
  const onPaths = new Set([
    ...theirs.leaves.map(({ revision }) => revision),
    ...theirs.nodes.map(({ parents }) => parents[0]),
  ]);
  const isCopy = theirs.nodes.some(
    ({ parents, revision }) =>
      parents.length === 0 &&
      (generationOf(revision) === 1 || onPaths.has(revision)) &&
      !pasts.some((past) => past.has(revision)),
  );
  if (!context.rules || !isCopy) return entry;
  const history = deviceHistoryReaderOf(entry, ours, context);
  const versions = entry.versions.map((version) => {
    const vector = readStoredFieldVersions(history, version.rev);
    if (vector === undefined) return version;
    const own = { ...withInitialFieldVersions(history, version.rev)!, vector };
    // The time of the import says nothing about the age of its values, so `latest` must not compare with it.
    const apart: FieldVersions = { ...withFormerBase(withStoredTallies(history, version.rev, own).vector), times: {} };
    return { ...version, marks: encodeFieldVersions(apart) };
  });
  return { ...entry, versions };
}

function withFormerBase<Of extends FieldVersionVector>(vector: Of): Of {
  const { members, tally } = vector;
  const inner = Object.entries(members ?? {}).map(([name, each]) => [name, withFormerBase(each)]);
  return {
    ...vector,
    tally: tally && { ...tally, base: tally.base ?? formerBase },
    members: members && Object.fromEntries(inner),
  };
}
