/**
 * Lists the fields and attachments in which the conflicting revisions of a document differ, cut to the size of an HTTP
 * response. conflict-explanation.ts calls it, directly or as a job of a merge thread.
 */

import { createAttachmentDescriber } from '../../../core/document/attachment-values.ts';
import { formatFieldPath } from '../../../core/document/json/field-paths.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { parseLosslessJson, stringifyLosslessJson } from '../../../core/document/json/lossless-json.ts';
import {
  diffDocumentFields,
  type FieldDifference,
  type FieldValueOrMissing,
} from '../../../core/document/merge/field-differences.ts';
import {
  documentRuleScope,
  type FieldRuleScope,
  type FieldRules,
  ruleScopeAtPath,
} from '../../../core/document/merge/field-rules.ts';
import type { RevisionBodyRecord } from '../storage/records.ts';

const differencesMax = 100;
const valueCharactersMax = 1_000;
/** A list ends with the difference that takes it beyond this length. Each difference repeats the names of the objects around it. */
const listCharactersMax = 2_000_000;

export interface ConflictSideContents {
  readonly ancestor: RevisionBodyRecord | undefined;
  readonly sides: readonly RevisionBodyRecord[];
  readonly rules?: FieldRules | undefined;
}

export interface ConflictDifferences {
  /** The fields in which the compared sides differ, in their order. If there are none: the counters and sets that they changed. */
  readonly fields: readonly FieldDifference[];
  /** The attachments in which the compared sides differ, by name. */
  readonly attachments: readonly FieldDifference[];
  /** Whether there are more differences than these. */
  readonly isCut: boolean;
}

export function diffConflictSides({ ancestor, rules, sides }: ConflictSideContents): ConflictDifferences {
  let isCut = false;
  const compare = (partOf: (record: RevisionBodyRecord) => JsonObject, diff = diffDocumentFields) => {
    const first: FieldDifference[] = [];
    for (const difference of diff(ancestor === undefined ? {} : partOf(ancestor), sides.map(partOf))) {
      isCut ||= first.length === differencesMax;
      if (first.length === differencesMax) break;
      first.push(difference);
    }
    return first;
  };
  const describe = createAttachmentDescriber(sides.map((side) => side.attachments));
  const [fields, attachments] = [compare(fieldsOf), compare((record) => describe(record.attachments))];
  if (rules === undefined || sides.length < 2 || fields.length + attachments.length > 0)
    return { fields, attachments, isCut };
  return {
    fields: compare(fieldsOf, (before, versions) => changedTalliedFields(before, versions, documentRuleScope(rules))),
    attachments,
    isCut,
  };
}

/** The fields `differences`, `attachments` and `more_differences` of an explanation, as the text of a JSON object. */
export function formatConflictDifferences(compared: ConflictSideContents): string {
  const found = diffConflictSides(compared);
  const fields = formatList(found.fields, (path) => ({ field: formatFieldPath(path) }));
  const files = formatList(found.attachments, ([name]) => ({ name }));
  return stringifyLosslessJson({
    differences: fields.items,
    ...(files.items.length > 0 && { attachments: files.items }),
    ...((found.isCut || fields.isCut || files.isCut) && { more_differences: true }),
  });
}

/** Equal sums may come from different edits. So equal sides stay in conflict where their tallies cannot be compared. */
function* changedTalliedFields(
  before: JsonObject,
  sides: readonly JsonObject[],
  scope: FieldRuleScope,
): Generator<FieldDifference> {
  for (const { path, values } of diffDocumentFields({}, [before, sides[0]!]))
    if (ruleScopeAtPath(scope, path).hasTallies)
      yield { path, before: values[0]!, values: sides.map(() => values[1]!) };
}

function fieldsOf({ body }: RevisionBodyRecord): JsonObject {
  return parseLosslessJson(body) as JsonObject;
}

function formatList(all: Iterable<FieldDifference>, named: (path: readonly string[]) => object) {
  const items: object[] = [];
  let characters = 0;
  for (const { before, path, values } of all) {
    if (characters > listCharactersMax) return { items, isCut: true };
    const item = { ...named(path), ancestor: formatValue(before), sides: values.map(formatValue) };
    characters += stringifyLosslessJson(item).length;
    items.push(item);
  }
  return { items, isCut: false };
}

/** The result is an empty object if the field is missing. */
function formatValue(field: FieldValueOrMissing): object {
  if (field.kind === 'missing') return {};
  const { length } = stringifyLosslessJson(field.value);
  return length > valueCharactersMax ? { characters: length } : { value: field.value };
}
