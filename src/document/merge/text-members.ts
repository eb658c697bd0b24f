/** The part of the rule `text` in a merge: the members that hold the text merge as one, by their characters and not by marks. */

import type { JsonObject } from '../json/json-values.ts';
import type { TextRule } from '../text/text-rule.ts';
import { bodyIn } from './marks.ts';
import type { ResolvableLeaf } from './resolve.ts';
import type { History } from './traced-marks.ts';

/**
 * Reads the ancestors that the texts need. The result then gives the text's members for each leaf: the merged ones, or its own ones
 * where the conflict stays.
 * @param bodies those of the leaves
 */
export function planTexts(
  rule: TextRule,
  leaves: readonly ResolvableLeaf[],
  bodies: readonly JsonObject[],
  { contentOf, digest, graph, isMadeUp }: History,
): () => readonly JsonObject[] {
  const own = bodies.map(rule.onlyText);
  const revisions = leaves.map(({ revision }) => revision);
  const ancestry = rule.ancestryOf(graph, revisions, (revision) => {
    const content = leaves.find((leaf) => leaf.revision === revision) ?? contentOf(revision);
    return content && bodyIn(content);
  });
  return () => {
    // Nodes may write the same text with its edits in other bytes, when their releases of Yjs differ.
    if (own.every((members) => rule.areEqualTexts(members, own[0]!))) return own.map(() => own[0]!);
    const text = rule.mergedText(own, { ...ancestry, areApart: isMadeUp }, digest, isMadeUp ? [] : revisions);
    return text === 'conflict' ? own : own.map(() => text);
  };
}
