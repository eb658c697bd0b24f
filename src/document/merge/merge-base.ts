/** Finds the base of a merge. Nodes and devices must do this alike, or they would make different merges of the same sides. */

import type { Revision } from '../graph/revision.ts';
import type { RevisionGraph } from '../graph/revision-graph.ts';
import { readStoredJson } from '../json/stored-json.ts';
import type { TextRule } from '../text/text-rule.ts';
import { commonAncestor, type MergeBase, type ResolvableLeaf } from './resolve.ts';

/** @param recordOf gives undefined for a revision whose content is not stored */
export function mergeBase(
  graph: RevisionGraph,
  sides: readonly Revision[],
  recordOf: (revision: Revision) => Pick<ResolvableLeaf, 'attachments' | 'body'> | undefined,
  text: TextRule | undefined,
): MergeBase {
  const bodyOf = (revision: Revision) => {
    const found = recordOf(revision);
    return found && readStoredJson(new TextDecoder().decode(found.body));
  };
  const forTexts = text && { ancestry: () => text.ancestryOf(graph, sides, bodyOf) };
  const ancestor = sides.length < 2 ? 'none' : commonAncestor(graph, sides);
  if (ancestor === 'none') return { kind: 'none', ...forTexts };
  const record = ancestor === 'stemmed' ? undefined : recordOf(ancestor);
  if (record === undefined) return { kind: 'lost', ...forTexts };
  return { kind: 'known', body: record.body, attachments: record.attachments, ...forTexts };
}
