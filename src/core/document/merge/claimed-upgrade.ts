/**
 * Keeps the changes of an app's `upgrade` out of a client's edit. A device stores the upgrade as a revision of its own. A client
 * sends one document, and says which of its differences are the upgrade's. The node takes the same two steps in the field versions:
 *
 *     {name: Ann Kim} ┄┄ {first: Ann, last: …} ── {first: Ann, last: Lee}      `first` is a default, and loses to a person's value
 *
 * The step between is no revision, so its writes have no time.
 */

import { formatRevisionId, generationOf, type RevisionId } from '../graph/revision.ts';
import { buildDocumentFromFieldPaths, type FieldPathAndValue } from '../json/field-paths.ts';
import { isJsonObject, type JsonObject, ownFieldIfJsonObject } from '../json/json-values.ts';
import { computeEditFieldVersions, type FieldWriteIdOptions } from './edit-field-versions.ts';
import { fieldValueComparisonKey } from './field-merge.ts';
import { documentRuleScope, ruleScopeAtPath } from './field-rules.ts';
import { digestOfString } from './field-versions.ts';
import type { MovedField } from './renamed-fields.ts';
import type { RevisionWithFieldVersions } from './traced-field-versions.ts';

type Path = readonly string[];

/** What a client says of its app's `upgrade` with one edit. */
export interface ClaimedUpgrade {
  readonly moved: readonly MovedField[];
  /** The edit stores the upgrade's value at these paths, or its removal. */
  readonly applied: readonly Path[];
  /** The writer has replaced or removed the upgrade's value at these paths. */
  readonly replaced: readonly Path[];
}

/** The limits of one list of a claim, and of one path. */
export const claimedFieldsMax = 256;
export const claimedPathLengthMax = 8;

const valueAt = (document: unknown, path: Path) => path.reduce(ownFieldIfJsonObject, document);

/** The parent of an edit as the upgrade has left it. Counters and sets stay with the edit, whose tallies count their differences. */
export function parentAfterClaimedUpgrade(
  parent: RevisionWithFieldVersions,
  [revision, edited]: readonly [RevisionId, JsonObject],
  { applied, moved, replaced }: ClaimedUpgrade,
  { digest, isValidated, rules }: FieldWriteIdOptions,
): RevisionWithFieldVersions {
  const isPlain = (path: Path) => !ruleScopeAtPath(documentRuleScope(rules), path).hasTallies;
  const isChanged = (path: Path) =>
    fieldValueComparisonKey(valueAt(parent.value, path)) !== fieldValueComparisonKey(valueAt(edited, path));
  const leavesAt = (path: Path): Path[] => {
    const value = valueAt(edited, path);
    const names = isJsonObject(value) ? Object.keys({ ...objectOrNone(valueAt(parent.value, path)), ...value }) : [];
    return names.length > 0 ? names.flatMap((name) => leavesAt([...path, name])) : [path];
  };
  const distinct = new Map(applied.map((path) => [JSON.stringify(path), path]));
  const stored = [...distinct.values()].flatMap(leavesAt).filter(isChanged);
  // Without a difference, the write would be one that no validation function has seen.
  const overwritten = replaced.filter((path) => !isValidated || isChanged(path));
  const changes = [
    ...stored.map((path): FieldPathAndValue => [path, valueAt(edited, path)]),
    // Any value that differs from the edit's stands for the upgrade's.
    ...overwritten.map((path): FieldPathAndValue => [path, [revision]]),
  ].filter(([path]) => isPlain(path));
  if (changes.length === 0) return parent;
  const value = buildDocumentFromFieldPaths(changes, parent.value);
  const upgrade = { digest, isUpgrade: true, isValidated, moved, rules };
  const step = formatRevisionId(generationOf(revision), digestOfString(`${revision} upgrade`, digest));
  return { ...parent, value, vector: computeEditFieldVersions([parent], step, value, upgrade) };
}

function objectOrNone(value: unknown): JsonObject {
  return isJsonObject(value) ? value : {};
}
