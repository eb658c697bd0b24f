/** Bundles the field-by-field merge code, which the browser replica (`DeviceReplica`) loads only when it needs it. */

import { FieldWriteIdAllocator } from '../../document/merge/edit-field-versions.ts';
import { mergeConflictingLeaves } from '../../document/merge/merge-leaves.ts';
import { fieldVersionsForLocalEdit } from '../../document/merge/recorded-field-versions.ts';

export interface FieldMerger {
  readonly mergeLeaves: typeof mergeConflictingLeaves;
  readonly fieldVersionsOf: typeof fieldVersionsForLocalEdit;
}

/** @param writer differs between all tabs and devices. Without one, the field versions have no runs. */
export function createFieldMerger(writer?: string): FieldMerger {
  const runs = writer === undefined ? undefined : new FieldWriteIdAllocator(writer);
  return {
    mergeLeaves: mergeConflictingLeaves,
    fieldVersionsOf: (history, revision, author) => fieldVersionsForLocalEdit(history, revision, { ...author, runs }),
  };
}
