/**
 * Bundles the functions of the conflict rule `text` that need Yjs. The conflict resolvers of nodes and devices get them
 * as one object, so that a browser downloads Yjs only for a database with collaborative texts.
 */

import type { JsonObject } from '../json/json-values.ts';
import { parseStoredJson } from '../json/stored-json.ts';
import type { ConflictResolverName, FieldMergeRule } from '../merge/conflict-resolution.ts';
import { withoutAbsorbedAncestors } from './absorbed-ancestors.ts';
import { yjsStateForCopy } from './copied-state.ts';
import { attachCrdtState } from './shared-text.ts';
import { findTextMergeAncestry, leafSubsetsToTryMerging } from './text-ancestry.ts';
import {
  hasAllTextEditsOf,
  haveSameTextAndEdits,
  isTextFieldMergeable,
  mergeTextFields,
  omitTextFields,
  pickTextFields,
} from './text-merge.ts';
import { mayDoubleUpgradedWords, withoutReplacedDefaults } from './upgraded-texts.ts';

export const textMergeFunctions = {
  findTextMergeAncestry,
  withoutAbsorbedAncestors,
  withoutReplacedDefaults,
  mayDoubleUpgradedWords,
  hasAllTextEditsOf,
  haveSameTextAndEdits,
  candidateSideSetsToMerge: leafSubsetsToTryMerging,
  isTextFieldMergeable,
  mergeTextFields,
  pickTextFields,
  omitTextFields,
  attachCrdtState,
  yjsStateForCopy,
  isTextEdit,
};

/** Whether an edit changes only the words of a plain text. A state that a copy needs has more, such as blocks or shapes. */
function isTextEdit(body: JsonObject, before: string): boolean {
  const { text, yjs } = parseStoredJson(before);
  return body.yjs === yjs && body.text !== text && yjsStateForCopy(body) === undefined;
}

export type TextMergeFunctions = typeof textMergeFunctions;

export function mergeRuleOfResolver(name: Exclude<ConflictResolverName, 'last-write-wins'>): FieldMergeRule {
  return name === 'text' ? textMergeFunctions : name;
}
