/** Compares the sides of a conflict, and shortens the differences to the size of an answer. */

import { writeFieldPath } from '../../document/json/field-paths.ts';
import { readJsonText, writeJsonText } from '../../document/json/json-text.ts';
import type { JsonObject } from '../../document/json/json-values.ts';
import { type Difference, differences, type FieldValue } from '../../document/merge/differences.ts';
import type { BodyRecord } from '../storage/records.ts';

const differencesMax = 100;
/** Most characters of a value that an explanation shows. */
const valueCharactersMax = 1_000;
/** A list ends with the difference that takes it beyond this length. Each difference repeats the names of the objects around it. */
const listCharactersMax = 2_000_000;

export interface ComparedSides {
  readonly ancestor: BodyRecord | undefined;
  readonly sides: readonly BodyRecord[];
}

export interface Differences {
  /** The fields in which the compared sides differ, in their order. */
  readonly fields: readonly Difference[];
  /** The attachments in which the compared sides differ, by name. */
  readonly attachments: readonly Difference[];
  /** Whether there are more differences than these. */
  readonly isCut: boolean;
}

export function firstDifferences({ ancestor, sides }: ComparedSides): Differences {
  let isCut = false;
  const compare = (partOf: (record: BodyRecord) => JsonObject) => {
    const first: Difference[] = [];
    for (const difference of differences(ancestor === undefined ? {} : partOf(ancestor), sides.map(partOf))) {
      if (first.length < differencesMax) first.push(difference);
      else {
        isCut = true;
        break;
      }
    }
    return first;
  };
  return { fields: compare(fieldsOf), attachments: compare(digestsOf), isCut };
}

/** The members `differences`, `attachments` and `more_differences` of an explanation, as the text of a JSON object. */
export function showDifferences(compared: ComparedSides): string {
  const found = firstDifferences(compared);
  const fields = shownList(found.fields, (path) => ({ field: writeFieldPath(path) }));
  const files = shownList(found.attachments, ([name]) => ({ name }));
  return writeJsonText({
    differences: fields.items,
    ...(files.items.length > 0 && { attachments: files.items }),
    ...((found.isCut || fields.isCut || files.isCut) && { more_differences: true }),
  });
}

function fieldsOf({ body }: BodyRecord): JsonObject {
  return readJsonText(body) as JsonObject;
}

function digestsOf({ attachments }: BodyRecord): JsonObject {
  return Object.fromEntries(attachments.map(({ digest, name }) => [name, digest]));
}

function shownList(all: Iterable<Difference>, named: (path: readonly string[]) => object) {
  const items: object[] = [];
  let characters = 0;
  for (const { before, path, values } of all) {
    if (characters > listCharactersMax) return { items, isCut: true };
    const item = { ...named(path), ancestor: shownValue(before), sides: values.map(shownValue) };
    characters += writeJsonText(item).length;
    items.push(item);
  }
  return { items, isCut: false };
}

/** The result has no members if the field is missing. */
function shownValue(field: FieldValue): object {
  if (field.kind === 'missing') return {};
  const { length } = writeJsonText(field.value);
  return length > valueCharactersMax ? { characters: length } : { value: field.value };
}
