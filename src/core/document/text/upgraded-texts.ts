/**
 * Keeps the words that the device option `upgrade` supplies from counting as a person's, for text-field-merge.ts. The revision of an
 * upgrade stays on its device, and two devices may make different ones. So only field versions (upgrade-writes.ts) tell of it:
 *
 *     {body: a b} ── {text: a b} ── {text: a}                Ben's upgrade, and his edit
 *               └─── {text: a b} ── {text: a b, qty: 2}      Cleo's. Compared with the ancestor, both seem to have typed their words
 */

import { canonicalStoredJson } from '../json/canonical-json.ts';
import type { JsonObject } from '../json/json-values.ts';
import { survivingFieldValues } from '../merge/field-merge.ts';
import {
  isDefaultWrite,
  listVersionVectorWriteIds,
  type VersionedField,
  versionedSubfieldOf,
} from '../merge/field-versions.ts';
import { isRichText } from './rich-text.ts';
import { createEmptyYjsDoc, decodeStoredYjsState, textFieldOfDocumentBody, yjsDocHasTextOf } from './shared-text.ts';
import { splitTextIntoWords } from './text-diff.ts';
import { listYjsTextPieces } from './text-pieces.ts';

/** Its value has only the fields of the text. */
export interface VersionedText extends VersionedField {
  readonly value: JsonObject;
}

/** Leaves out each side whose text is a default that another text replaces. At least one side stays. */
export function withoutReplacedDefaults<Side extends VersionedText>(sides: readonly Side[]): readonly Side[] {
  const texts = sides.map(textOf);
  const isDefault = ({ vector: { heads } }: VersionedField) => heads.length > 0 && heads.every(isDefaultWrite);
  if (!texts.some(isDefault)) return sides;
  const staying = survivingFieldValues(texts).flatMap(({ fields }) => fields);
  // The texts of a conflict share one vector, so a text that lists the default need not have replaced it.
  const isListed = ({ value, vector }: VersionedField) =>
    texts.some((other) => other.value !== value && defaultsOf(other).some((write) => vector.heads.includes(write)));
  const isReplaced = (text: VersionedField) => isDefault(text) && !staying.includes(text) && !isListed(text);
  return sides.filter((_, at) => !isReplaced(texts[at]!));
}

/** Whether two texts began with different upgrades, and a merge would take a word of both for two words. */
export function mayDoubleUpgradedWords(sides: readonly VersionedText[], ancestors: readonly JsonObject[]): boolean {
  if (ancestors.some(textFieldOfDocumentBody)) return false;
  const upgraded = sides.filter((side) => defaultsOf(textOf(side)).length > 0);
  if (new Set(upgraded.map(textOf).flatMap(defaultsOf)).size < 2) return false;
  return upgraded.some((side, at) => upgraded.slice(0, at).some((other) => haveCopiedWord(side.value, other.value)));
}

function defaultsOf({ vector }: VersionedField) {
  return listVersionVectorWriteIds(vector).filter(isDefaultWrite);
}

function textOf(side: VersionedText): VersionedField {
  const text = Object.keys(side.value).length > 0 ? canonicalStoredJson(side.value) : undefined;
  return versionedSubfieldOf({ ...side, value: { text } }, 'text');
}

/** States that begin with the same words have them from one author. Rich texts have their own way (rich-text-conversion.ts). */
function haveCopiedWord(a: JsonObject, b: JsonObject): boolean {
  const open = (body: JsonObject) => {
    const state = decodeStoredYjsState(body) ?? createEmptyYjsDoc();
    const pieces = yjsDocHasTextOf(state, body) ? listYjsTextPieces(state) : [];
    const words = isRichText(state) ? [] : splitTextIntoWords(textFieldOfDocumentBody(body));
    return { authors: new Set(pieces.map(({ id }) => id.client)), words: new Set(words) };
  };
  const [one, other] = [open(a), open(b)];
  return (
    a.text !== b.text &&
    ![...one.authors].some((author) => other.authors.has(author)) &&
    [...one.words].some((word) => word.trim() !== '' && other.words.has(word))
  );
}
