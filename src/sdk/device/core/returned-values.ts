/**
 * Finds the fields that a person changed and changed back in edits whose field versions are missing, mostly because the device had
 * not heard of the rule. A node compares such an edit with its base, would miss these writes, and would let a concurrent value replace
 * them. The entry's `ownWrites` still know them.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import {
  findRevisionGraphNode,
  type RevisionGraph,
  type RevisionGraphNode,
} from '../../../core/document/graph/revision-graph.ts';
import { isJsonObject, ownFieldIfJsonObject } from '../../../core/document/json/json-values.ts';
import type { KnownWrite } from '../../../core/document/merge/edit-field-versions.ts';
import { encodeFieldVersions, initialFieldVersions } from '../../../core/document/merge/field-versions.ts';
import { fieldVersionsForLocalEdit } from '../../../core/document/merge/recorded-field-versions.ts';
import { parseRevisionHistory } from '../../../core/sync/synced-document.ts';
import { fieldNamesOfPath, hashOfFieldValue, writableFieldsOf } from './changed-fields.ts';
import {
  type DeviceDocumentEntry,
  type DeviceDocumentVersion,
  type DeviceWriteContext,
  findRevisionInDeviceEntry,
  recordsFieldVersions,
} from './document-entry.ts';
import type { DeviceEdit } from './edits.ts';
import { deviceHistoryReaderOf } from './history-reader.ts';

/** Gives field versions to the unsent sides that have such fields. The revisions stay as they are, so a node may have them already. */
export function recordReturnedValues(entry: DeviceDocumentEntry, context: DeviceWriteContext): DeviceDocumentEntry {
  const { sides, unsent = [] } = entry;
  if (!recordsFieldVersions(context) || unsent.length < 2) return entry;
  const versions = entry.versions.map((version, at) => {
    const fieldVersions = at < sides && !version.marks && fieldVersionsOfSide(entry, version, context);
    return fieldVersions ? { ...version, marks: fieldVersions } : version;
  });
  return versions.some((version, at) => version !== entry.versions[at]) ? { ...entry, versions } : entry;
}

/**
 * An edit that takes the place of several, with those of their writes that its difference may miss.
 * @param edits in a row, the latest first
 */
export function withReturnedValues(
  entry: DeviceDocumentEntry,
  edits: readonly RevisionGraphNode[],
  edit: DeviceEdit,
  context: DeviceWriteContext,
): DeviceEdit {
  const fields = writableFieldsOf(edit);
  const hasValueOf = ({ after, path }: OwnWrite) =>
    after === hashOfFieldValue(path.reduce(ownFieldIfJsonObject, fields), context);
  const hidden = ownWritesIn(entry, edits, context).filter((write) => write.isHidden && hasValueOf(write));
  return { ...edit, knownWrites: hidden.map(({ path }) => ({ path })) };
}

interface OwnWrite extends KnownWrite {
  /** The hash of its value. */
  readonly after: string;
  /** A comparison with the base of the edits may miss it. */
  readonly isHidden: boolean;
}

/** @param edits in a row, the latest first */
function ownWritesIn(
  entry: DeviceDocumentEntry,
  edits: readonly RevisionGraphNode[],
  context: DeviceWriteContext,
): OwnWrite[] {
  const own = new Set(edits.map(({ revision }) => revision));
  const base = findRevisionInDeviceEntry(entry, edits.at(-1)?.parents[0]);
  const fields = base && writableFieldsOf(base);
  return (entry.ownWrites ?? []).flatMap(([text, { after, before, rev }]) => {
    if (!own.has(rev)) return [];
    const path = fieldNamesOfPath(text);
    const first = path.reduce(ownFieldIfJsonObject, fields);
    // Only a base that was created here may be gone. The own writes then began with it.
    const hasReturned = after === (base ? hashOfFieldValue(first, context) : before);
    // An object that was replaced as a whole may have got some of its values back.
    return { path, after, ancestor: rev, isHidden: hasReturned || isJsonObject(first) };
  });
}

/** Undefined when the difference from its base shows all its writes. */
function fieldVersionsOfSide(
  entry: DeviceDocumentEntry,
  { rev }: DeviceDocumentVersion,
  context: DeviceWriteContext,
): string | undefined {
  const graph = parseRevisionHistory(entry.history);
  const edits = unversionedEditsUpTo(entry, graph, rev);
  const knownWrites = ownWritesIn(entry, edits, context);
  if (!knownWrites.some(({ isHidden }) => isHidden) && !edits.some(({ deleted }) => deleted)) return undefined;
  const { digest } = context;
  // Under `fields`, the node adds tallies and times, as for each edit that was made without the rules.
  const history = deviceHistoryReaderOf(entry, graph, { digest });
  // The field versions must begin at a revision that the node has.
  const [base] = edits.at(-1)!.parents;
  const fieldVersionsOf = (each: RevisionId) =>
    history.fieldVersionsOf(each) ??
    (each === base ? encodeFieldVersions(initialFieldVersions(base, digest)) : undefined);
  return fieldVersionsForLocalEdit({ ...history, fieldVersionsOf }, rev, { digest, knownWrites });
}

function unversionedEditsUpTo(entry: DeviceDocumentEntry, graph: RevisionGraph, last: RevisionId): RevisionGraphNode[] {
  const unsent = new Set(entry.unsent);
  const edits: RevisionGraphNode[] = [];
  let node = findRevisionGraphNode(graph, last);
  while (
    node?.parents.length === 1 &&
    unsent.has(node.revision) &&
    !findRevisionInDeviceEntry(entry, node.revision)?.marks
  ) {
    edits.push(node);
    node = findRevisionGraphNode(graph, node.parents[0]!);
  }
  return edits;
}
