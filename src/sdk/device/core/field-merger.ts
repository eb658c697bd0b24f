/** The field-by-field merge code, which each write of a `DeviceReplica` gets in its context. It remembers that replica's runs. */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import type { RevisionGraph } from '../../../core/document/graph/revision-graph.ts';
import { FieldWriteIdAllocator } from '../../../core/document/merge/edit-field-versions.ts';
import { mergeConflictingLeaves } from '../../../core/document/merge/merge-leaves.ts';
import { fieldVersionsForLocalEdit } from '../../../core/document/merge/recorded-field-versions.ts';
import { parseRevisionHistory } from '../../../core/sync/synced-document.ts';
import { resolveDeviceConflict } from './conflict-resolution.ts';
import type { DeviceDocumentEntry, DeviceWriteContext } from './document-entry.ts';
import { type DeviceEdit, decodeUtf8 } from './edits.ts';
import { setFormerTalliesApart } from './former-tallies.ts';
import { deviceHistoryReaderOf, toResolvableLeaf } from './history-reader.ts';
import { findOverwrittenSides, seenWithOverwrittenValues, seenWithOwnValues, withValuesOf } from './own-values.ts';
import { applySaveCall } from './repeated-saves.ts';
import { recordReturnedValues } from './returned-values.ts';
import { redoUnruledEdits } from './unruled-edits.ts';
import { withUpgradedParents } from './upgraded-parents.ts';

export interface FieldMerger {
  readonly redo: typeof redoUnruledEdits;
  readonly recordReturned: typeof recordReturnedValues;
  readonly upgrade: typeof withUpgradedParents;
  readonly setApart: typeof setFormerTalliesApart;
  readonly overwrittenSides: typeof findOverwrittenSides;
  readonly seenWithOwnValues: typeof seenWithOwnValues;
  readonly withValuesOf: typeof withValuesOf;
  readonly seenWithOverwrittenValues: typeof seenWithOverwrittenValues;
  readonly save: typeof applySaveCall;
  readonly mergeSave: typeof mergeSave;
  readonly resolveConflict: typeof resolveDeviceConflict;
  /** The entry and the graph have the new revision already. */
  fieldVersionsOf(
    entry: DeviceDocumentEntry,
    graph: RevisionGraph,
    made: readonly [RevisionId, DeviceEdit],
    context: DeviceWriteContext,
  ): string | undefined;
}

/** @param writer differs between all tabs and devices. Without one, the field versions have no runs. */
export function createFieldMerger(writer?: string): FieldMerger {
  const runs = writer === undefined ? undefined : new FieldWriteIdAllocator(writer);
  return {
    redo: redoUnruledEdits,
    recordReturned: recordReturnedValues,
    upgrade: withUpgradedParents,
    setApart: setFormerTalliesApart,
    overwrittenSides: findOverwrittenSides,
    seenWithOwnValues,
    withValuesOf,
    seenWithOverwrittenValues,
    save: applySaveCall,
    mergeSave,
    resolveConflict: resolveDeviceConflict,
    fieldVersionsOf(entry, graph, [revision, { isUpgrade, parents, replaces, knownWrites }], context) {
      const { digest } = context;
      // Only an edit with several parents has an id that another device may make, too.
      const author = isUpgrade
        ? { digest, isUpgrade }
        : { digest, runs, replaces, knownWrites, isRepeatable: parents.length > 1 };
      return fieldVersionsForLocalEdit(deviceHistoryReaderOf(entry, graph, context), revision, author);
    },
  };
}

/**
 * Merges a save as a document of its own with two sides, of which the save is the later one. Undefined when they clash.
 * @param bodies the wanted one, the present one, and the seen one
 */
function mergeSave(
  bodies: readonly string[],
  { digest, lacksTextRule, rule = 'merge', rules }: DeviceWriteContext,
): string | undefined {
  // `latest` would choose one of two texts, which a node can merge.
  if (lacksTextRule && new Set(bodies.map((body) => JSON.parse(body).text)).size > 2) return undefined;
  const graph = parseRevisionHistory('2-b<1-a 2-a 1-a');
  const versions = bodies.map((body, at) => ({ rev: graph.nodes[at]!.revision, body }));
  const history = deviceHistoryReaderOf({ id: '', history: '', sides: 2, versions }, graph, { digest, rules });
  const timeOf = (revision: RevisionId) => versions.length - versions.findIndex(({ rev }) => rev === revision);
  const merge = mergeConflictingLeaves({
    rule,
    history: { ...history, isSynthetic: true, timeOf },
    leaves: versions.slice(0, 2).map(toResolvableLeaf),
    joinsAllSides: true,
  });
  return merge.kind === 'merged' && merge.revision.parents.length > 1 ? decodeUtf8(merge.revision.body) : undefined;
}
