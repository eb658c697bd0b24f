/**
 * The setting `fields` of a database, which says how each field of its documents merges. Nodes and devices look a
 * field's rule up here when they record an edit (tallied-fields.ts) and when they merge (field-merge.ts).
 *
 *     {"votes": "counter", "poll.*": "counter", "title": "conflict", "*": "latest"}
 *
 * A rule also holds for everything inside its field. The longest path decides, and then a name before `*`.
 */

import { formatFieldPath, parseFieldPath, splitFieldPath } from '../json/field-paths.ts';

export type FieldRuleName = 'counter' | 'set' | 'latest' | 'conflict';
export type FieldRules = Readonly<Record<string, FieldRuleName>>;

/** The rule of one field, and the way to those of the fields inside it. */
export interface FieldRuleScope {
  readonly rule: FieldRuleName;
  /** Whether this field, or one inside it, may be a counter or a set. */
  readonly hasTallies: boolean;
  readonly inside: (name: string) => FieldRuleScope;
}

type Pattern = readonly [path: readonly string[], rule: FieldRuleName];

export const noFieldRules: FieldRuleScope = { rule: 'conflict', hasTallies: false, inside: () => noFieldRules };

/** The scope of a whole document. Attachments have no rules, because `*` would discard files. */
export function documentRuleScope(rules: FieldRules | undefined): FieldRuleScope {
  if (rules === undefined) return noFieldRules;
  const patterns = Object.entries(rules).map(([path, rule]): Pattern => [parseFieldPath(path), rule]);
  const wildcardsOf = ([path]: Pattern) => path.map((part) => Number(part === '*')).join('');
  const exactFirst = patterns.sort((a, b) => (wildcardsOf(a) < wildcardsOf(b) ? -1 : 1));
  const scope = scopeOf(exactFirst, 'conflict');
  return { ...scope, inside: (name) => (name === '_attachments' ? noFieldRules : scope.inside(name)) };
}

export function ruleScopeAtPath(scope: FieldRuleScope, path: readonly string[]): FieldRuleScope {
  return path.reduce((outer, name) => outer.inside(name), scope);
}

/** @param patterns the rest of each path that has matched so far, the more exact ones first */
function scopeOf(patterns: readonly Pattern[], outer: FieldRuleName): FieldRuleScope {
  const rule = patterns.find(([path]) => path.length === 0)?.[1] ?? outer;
  const inside = (name: string) => {
    const matching = patterns.filter(([[first]]) => first === name || first === '*');
    const rests = matching.map(([path, own]): Pattern => [path.slice(1), own]);
    return scopeOf(rests, rule);
  };
  const hasTallies = [rule, ...patterns.map(([, own]) => own)].some((each) => each === 'counter' || each === 'set');
  return { rule, hasTallies, inside };
}

/** A rule such as `name -> title` says that an app's `upgrade` makes one field from another (declared-moves.ts). */
export interface DeclaredMove {
  readonly from: readonly string[];
  readonly to: readonly string[];
}

const arrow = ' -> ';

export const isMoveRule = (key: string) => key.includes(arrow);

export function listDeclaredMoves(rules: object | null | undefined): DeclaredMove[] {
  return Object.keys(rules ?? {})
    .filter(isMoveRule)
    .map((rule) => {
      const [from, to] = rule.split(arrow).map(splitFieldPath);
      return { from: from!, to: to! };
    });
}

export function formatDeclaredMove({ from, to }: DeclaredMove): string {
  return formatFieldPath(from) + arrow + formatFieldPath(to);
}
