/**
 * Keeps the changes of an app's `upgrade` out of a client's edit. A device stores the upgrade as a revision of its own. A client
 * sends one document, and says which of its differences are the upgrade's. The node takes the same two steps in the field versions:
 *
 *     {name: Ann Kim} ┄┄ {first: Ann, last: …} ── {first: Ann, last: Lee}      `first` is a default, and loses to a person's value
 *
 * The step between is no revision, so its writes have no time.
 */

import { formatRevisionId, generationOf, type RevisionId } from '../graph/revision.ts';
import { isJsonObject, type JsonObject, ownFieldIfJsonObject } from '../json/json-values.ts';
import { computeEditFieldVersions, type FieldWriteIdOptions } from './edit-field-versions.ts';
import { fieldValueComparisonKey } from './field-merge.ts';
import { documentRuleScope, type FieldRuleScope } from './field-rules.ts';
import { digestOfString } from './field-versions.ts';
import type { MovedField } from './renamed-fields.ts';
import type { RevisionWithFieldVersions } from './traced-field-versions.ts';

type Path = readonly string[];

/** What a client says of its app's `upgrade` with one edit. */
export interface ClaimedUpgrade {
  readonly moved: readonly MovedField[];
  /** The fields of the document whose changes are the upgrade's, apart from those in `replaced`. */
  readonly applied: readonly string[];
  /** The writer's own changes in the fields that the upgrade has changed. */
  readonly replaced: readonly Path[];
}

/** The limits of one list of a claim, and of one path. */
export const claimedFieldsMax = 256;
export const claimedPathLengthMax = 8;

/** The parent of an edit as the upgrade has left it. */
export function parentAfterClaimedUpgrade(
  parent: RevisionWithFieldVersions,
  [revision, edited]: readonly [RevisionId, JsonObject],
  { applied, moved, replaced }: ClaimedUpgrade,
  { digest, isValidated, rules }: FieldWriteIdOptions,
): RevisionWithFieldVersions {
  if (applied.length + replaced.length === 0) return parent;

  /** @param own the replaced paths, from this field on */
  function valueBetween(
    [before, after]: unknown[],
    scope: FieldRuleScope,
    isApplied: boolean,
    own: readonly Path[],
  ): unknown {
    const isTallied = scope.rule === 'counter' || scope.rule === 'set';
    if (own.some(({ length }) => length === 0)) {
      // Without a difference, the write would be one that no validation function has seen.
      const isUnseen = isValidated && fieldValueComparisonKey(before) === fieldValueComparisonKey(after);
      // Any value that differs from the edit's stands for the upgrade's.
      return isTallied || isUnseen ? before : [revision];
    }
    if (isJsonObject(after) && (isApplied || own.length > 0))
      return objectBetween([before, after], scope, () => isApplied, own);
    // The tally of a counter or set must count each difference to its stored value.
    return isApplied && !(isTallied && before !== undefined && after !== undefined) ? after : before;
  }

  function objectBetween(
    shapes: unknown[],
    scope: FieldRuleScope,
    isApplied: (name: string) => boolean,
    own: readonly Path[],
  ): JsonObject {
    const ownByName = new Map<string, Path[]>();
    for (const [name = '', ...below] of own) ownByName.set(name, [...(ownByName.get(name) ?? []), below]);
    const names = new Set([...shapes.filter(isJsonObject).flatMap(Object.keys), ...ownByName.keys()]);
    const fields = Array.from(names, (name) => {
      const inner = shapes.map((shape) => ownFieldIfJsonObject(shape, name));
      return [name, valueBetween(inner, scope.inside(name), isApplied(name), ownByName.get(name) ?? [])] as const;
    });
    return Object.fromEntries(fields.filter(([, value]) => value !== undefined));
  }

  const appliedNames = new Set(applied);
  const value = objectBetween(
    [parent.value, edited],
    documentRuleScope(rules),
    (name) => appliedNames.has(name),
    replaced,
  );
  const step = formatRevisionId(generationOf(revision), digestOfString(`${revision} upgrade`, digest));
  const upgrade = { digest, isUpgrade: true, isValidated, moved, rules };
  return { ...parent, value, vector: computeEditFieldVersions([parent], step, value, upgrade) };
}
