/** All that the rule `text` needs. It includes the merger, so that a bundler makes one download of the code that both share. */

import { textMergeRule } from '../../document/text/text-merge-rule.ts';
import { createFieldMerger, type FieldMerger } from './field-merger.ts';

export function createTextMerger(writer: string): readonly [FieldMerger, typeof textMergeRule] {
  return [createFieldMerger(writer), textMergeRule];
}
