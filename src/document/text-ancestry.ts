/**
 * What the sides of a conflict have in common. Merges may have several nearest common ancestors, and each has a part of it.
 *
 *     A, B1 → M1     A, B2 → M2     B2 follows B1, so M1 and M2 share the merge of A and B1
 */

import type { JsonObject } from './json-values.ts';
import { plainTextOf } from './live-text.ts';
import type { Ancestry } from './merged-text.ts';
import { lineageOf } from './resolve.ts';
import type { Revision } from './revision.ts';
import type { RevisionGraph } from './revision-graph.ts';
import { mergeWords } from './word-merge.ts';

/** The number of merges of merges that are followed back. */
const depthMax = 8;

/** @param bodyOf gives undefined for a body that is not stored */
export function ancestryOf(
  graph: RevisionGraph,
  sides: readonly Revision[],
  bodyOf: (revision: Revision) => JsonObject | undefined,
  depth = 0,
): Ancestry {
  const heirs = new Map<Revision, number>();
  let isAnyStemmed = false;
  for (const side of sides) {
    const { isStemmed, known } = lineageOf(graph, side);
    for (const revision of known) heirs.set(revision, (heirs.get(revision) ?? 0) + 1);
    isAnyStemmed ||= isStemmed;
  }
  const common = graph.nodes.filter(({ revision }) => heirs.get(revision) === sides.length);
  const older = new Set(common.flatMap(({ parents }) => parents));
  const nearest = common.map(({ revision }) => revision).filter((revision) => !older.has(revision));
  const bodies = nearest.map(bodyOf).filter((body) => body !== undefined);
  const someShareMore = [...heirs.values()].some((count) => count > 1 && count < sides.length);
  if (someShareMore || bodies.length < nearest.length || (isAnyStemmed && nearest.length === 0))
    return { bodies, isComplete: false };
  if (bodies.length < 2) return { bodies, isComplete: true, text: plainTextOf(bodies[0] ?? {}) };
  const before = depth < depthMax ? ancestryOf(graph, nearest, bodyOf, depth + 1).text : undefined;
  const text = before === undefined ? undefined : mergeWords(before, bodies.map(plainTextOf));
  return { bodies, isComplete: true, text };
}
