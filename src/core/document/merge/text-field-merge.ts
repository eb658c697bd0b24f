/**
 * Merges the collaborative text of conflicting revisions by its characters. merge-leaves.ts calls it under the conflict
 * rule `text`, and merges all other fields by their version vectors.
 */

import type { RevisionId } from '../graph/revision.ts';
import type { JsonObject } from '../json/json-values.ts';
import type { ResolvableLeaf, TextMergeRule } from './conflict-resolution.ts';
import { emptyVersionVector, type FieldVersions, parseRevisionBody, type VersionedField } from './field-versions.ts';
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
