/**
 * Merges the collaborative text of conflicting revisions by its characters. merge-leaves.ts calls it under the conflict
 * rule `text`, and merges all other fields by their version vectors.
 */

import type { DigestFunction, RevisionId } from '../graph/revision.ts';
import type { JsonObject } from '../json/json-values.ts';
import type { ResolvableLeaf, TextMergeRule } from './conflict-resolution.ts';
import {
  digestOfString,
  emptyVersionVector,
  type FieldVersions,
  generationOfWrite,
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
 * Records a merged text as a write of its own. To the rule `merge`, a side that has seen the writes of all its parts would otherwise
 * have replaced it, although that side may have none of their words (text/absorbed-ancestors.ts). The write is named after those
 * parts, so that replicas which merge the same ones agree.
 */
export function withWriteOfMergedText<Of extends VersionedField>(
  sides: readonly Of[],
  digest: DigestFunction,
): readonly Of[] {
  const parts = mergeVersionVectors(
    sides.map((side) => versionedSubfieldOf(side, 'text').vector),
    [],
  );
  if (parts.heads.length === 0) return sides;
  const name = digestOfString(parts.heads.map((head) => splitFieldWriteId(head)[0]).join(), digest).slice(0, 10);
  const write = `${Math.max(...parts.heads.map(generationOfWrite)) + 1}-${name}`;
  const written = mergeVersionVectors([{ ...emptyVersionVector, heads: [write] }], [parts]);
  return sides.map((side) => ({ ...side, vector: withMemberVectors(side.vector, [['text', written]]) }));
}
