/** Bundles the Yjs and field merge code in one download, which `DeviceReplica` loads for the merge rule `text`. */

import { textMergeFunctions } from '../../document/text/text-merge-rule.ts';
import { createFieldMerger, type FieldMerger } from './field-merger.ts';

export function createTextMerger(writer: string): readonly [FieldMerger, typeof textMergeFunctions] {
  return [createFieldMerger(writer), textMergeFunctions];
}
