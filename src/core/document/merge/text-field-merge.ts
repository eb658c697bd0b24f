/**
 * Merges the collaborative text of conflicting revisions by its characters. merge-leaves.ts calls it under the conflict
 * rule `text`, and merges all other fields by their version vectors.
 */

import type { RevisionId } from '../graph/revision.ts';
import type { JsonObject } from '../json/json-values.ts';
import type { ResolvableLeaf, TextMergeRule } from './conflict-resolution.ts';
import { parseRevisionBody } from './field-versions.ts';
import type { DocumentHistoryReader } from './traced-field-versions.ts';

/**
 * Reads the ancestors that the texts need. The result then gives the text's fields for each leaf: the merged ones, or its own ones
 * where the conflict stays.
 * @param bodies those of the leaves
 */
export function planTextFieldMerge(
  rule: TextMergeRule,
  leaves: readonly ResolvableLeaf[],
  bodies: readonly JsonObject[],
  { contentOf, digest, fieldVersionsOf, graph, isSynthetic }: DocumentHistoryReader,
): () => readonly JsonObject[] {
  const own = bodies.map(rule.pickTextFields);
  const revisions = leaves.map(({ revision }) => revision);
  const bodyOf = (revision: RevisionId) => {
    const content = leaves.find((leaf) => leaf.revision === revision) ?? contentOf(revision);
    return content && parseRevisionBody(content);
  };
  const ancestry = rule.findTextMergeAncestry({ bodyOf, digest, fieldVersionsOf, graph }, revisions);
  return () => {
    // Nodes may write the same text with its edits in other bytes, when their releases of Yjs differ.
    if (own.every((fields) => rule.haveSameTextAndEdits(fields, own[0]!))) return own.map(() => own[0]!);
    const trusted = rule.isOfDocument && !isSynthetic ? rule.withoutAbsorbedAncestors(own, ancestry) : ancestry;
    if (trusted === undefined) return own;
    const text = rule.mergeTextFields(own, { ...trusted, areApart: isSynthetic }, digest, isSynthetic ? [] : revisions);
    return text === 'conflict' ? own : own.map(() => text);
  };
}
