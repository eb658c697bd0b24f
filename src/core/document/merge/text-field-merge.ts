/**
 * Merges the collaborative text of conflicting revisions by its characters. merge-leaves.ts calls it under the conflict
 * rule `text`, and merges all other fields by their version vectors.
 */

import type { DigestFunction, RevisionId } from '../graph/revision.ts';
import type { JsonObject } from '../json/json-values.ts';
import type { ResolvableLeaf, TextMergeRule } from './conflict-resolution.ts';
import {
  asMergedTextWrite,
  digestOfString,
  emptyVersionVector,
  type FieldVersions,
  type FieldVersionVector,
  generationOfWrite,
  isMergedTextWrite,
  isUpgradeWrite,
  mergeVersionVectors,
  parseRevisionBody,
  splitFieldWriteId,
  type VersionedField,
  versionedSubfieldOf,
  withMemberVectors,
} from './field-versions.ts';
import type { DocumentHistoryReader } from './traced-field-versions.ts';

interface TextSide extends VersionedField {
  readonly leaf: ResolvableLeaf;
  /** Without stored field versions, a twin has those of another leaf, which do not tell of its text. */
  readonly isTwin: boolean;
  readonly stored: FieldVersions | undefined;
}

/**
 * Reads the ancestors that the texts need. The result then gives the text's fields for each leaf: the merged ones, or its own ones
 * where the conflict stays.
 * @param bodies those of the leaves
 */
export function planTextFieldMerge(
  rule: TextMergeRule,
  sides: readonly TextSide[],
  bodies: readonly JsonObject[],
  { contentOf, digest, fieldVersionsOf, graph, isSynthetic }: DocumentHistoryReader,
): () => readonly JsonObject[] {
  const own = bodies.map(rule.pickTextFields);
  const all = sides.map(({ descendsFrom, isTwin, leaf, stored, vector }, at) => {
    const isKnown = !isSynthetic && (!isTwin || stored !== undefined);
    return { descendsFrom, leaf, value: own[at]!, vector: isKnown ? vector : emptyVersionVector };
  });
  const written = rule.withoutReplacedDefaults(all);
  const [texts, revisions] = [written.map(({ value }) => value), written.map(({ leaf }) => leaf.revision)];
  if (texts.length === 1) return () => own.map(() => texts[0]!);
  const bodyOf = (revision: RevisionId) => {
    const content = sides.find(({ leaf }) => leaf.revision === revision)?.leaf ?? contentOf(revision);
    return content && parseRevisionBody(content);
  };
  const ancestry = rule.findTextMergeAncestry({ bodyOf, digest, fieldVersionsOf, graph }, revisions);
  return () => {
    // Nodes may write the same text with its edits in other bytes, when their releases of Yjs differ.
    if (texts.every((fields) => rule.haveSameTextAndEdits(fields, texts[0]!))) return own.map(() => texts[0]!);
    const trusted = rule.isOfDocument && !isSynthetic ? rule.withoutAbsorbedAncestors(texts, ancestry) : ancestry;
    if (trusted === undefined || rule.mayDoubleUpgradedWords(written, ancestry.bodies)) return own;
    const text = rule.mergeTextFields(
      texts,
      { ...trusted, areApart: isSynthetic },
      digest,
      isSynthetic ? [] : revisions,
    );
    return text === 'conflict' ? own : own.map(() => text);
  };
}

/**
 * The value of a side lacks a text that the rule merges, which would look like its removal. The vector of the text gets listed too:
 * that of a text which nobody has edited follows from the birth of the document only while the value has the field.
 */
export function withPlaceholderText<Of extends VersionedField & { readonly value: JsonObject }>(side: Of): Of {
  const whole = { ...side, value: { ...side.value, text: '' } };
  return { ...whole, vector: withMemberVectors(side.vector, [['text', versionedSubfieldOf(whole, 'text').vector]]) };
}

/**
 * Adds a write for a merged text to those of its parts. To the rule `merge`, a side that has seen the writes of all parts would
 * otherwise have replaced it, although that side may have none of their words (text/absorbed-ancestors.ts). The write is named after
 * the text and its writers, so that replicas agree which merge the same edits in other steps.
 */
export function withWriteOfMergedText<Of extends VersionedField>(
  sides: readonly Of[],
  text: string,
  digest: DigestFunction,
): readonly Of[] {
  const parts = joinedTextVectorOf(sides);
  if (parts.heads.filter((head) => !isUpgradeWrite(head)).length < 2) return sides;
  const edits = parts.heads.filter((head) => !isMergedTextWrite(head));
  const name = digestOfString(JSON.stringify([edits.map((head) => splitFieldWriteId(head)[0]), text]), digest);
  const write = asMergedTextWrite(`${Math.max(0, ...edits.map(generationOfWrite)) + 1}-${name.slice(0, 10)}`);
  const earlier = parts.heads.filter((head) => isMergedTextWrite(head) && head !== write);
  const written = mergeVersionVectors([parts, { heads: [write], past: earlier }], []);
  return sides.map((side) => ({ ...side, vector: withMemberVectors(side.vector, [['text', written]]) }));
}

/**
 * For a side whose text stays in conflict. With the writes of the other texts, it would replace those under the rule `merge`.
 * @param sources the revisions that go into the side
 */
export function withWritesOfOwnText<Of extends Pick<VersionedField, 'vector'>>(
  side: Of,
  sources: readonly VersionedField[],
): Of {
  return { ...side, vector: withMemberVectors(side.vector, [['text', joinedTextVectorOf(sources)]]) };
}

function joinedTextVectorOf(sides: readonly VersionedField[]): FieldVersionVector {
  return mergeVersionVectors(
    sides.map((side) => versionedSubfieldOf(side, 'text').vector),
    [],
  );
}
