/** The parts of the rule `text` that need Yjs. They stand apart, so that a page loads them only for a database with texts. */

import type { ResolverRule, Rule } from '../merge/resolve.ts';
import { withState } from './live-text.ts';
import { areEqualTexts, hasTextOrNone, mergedText, onlyText, withoutText } from './merged-text.ts';
import { ancestryOf, choicesOfSides } from './text-ancestry.ts';

export const textRule = {
  ancestryOf,
  areEqualTexts,
  choicesOfSides,
  hasTextOrNone,
  mergedText,
  onlyText,
  withoutText,
  withState,
};

export type TextRule = typeof textRule;

export function ruleNamed(name: Exclude<ResolverRule, 'last-write-wins'>): Rule {
  return name === 'text' ? textRule : name;
}
