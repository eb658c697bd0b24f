/**
 * What the sides of a conflict have in common. Merges may have several nearest common ancestors, and each has a part of it.
 *
 *     A, B1 → M1     A, B2 → M2     B2 follows B1, so M1 and M2 share the merge of A and B1
 */

import { generationOf, type Revision } from '../graph/revision.ts';
import { nodeOf, type RevisionGraph } from '../graph/revision-graph.ts';
import { hasWayBack } from '../graph/revision-path.ts';
import type { JsonObject } from '../json/json-values.ts';
import { openState, plainTextOf } from './live-text.ts';
import type { Ancestry } from './merged-text.ts';
import { sourcesOf } from './text-sources.ts';
import { checkWords } from './word-counts.ts';
import { mergeWords } from './word-merge.ts';

/** The number of merges of merges that are followed back. */
const depthMax = 8;
const pairedSidesMax = 4;

/** @param bodyOf gives the bodies of the sides, too, and undefined for one that is not stored */
export function ancestryOf(
  graph: RevisionGraph,
  sides: readonly Revision[],
  bodyOf: (revision: Revision) => JsonObject | undefined,
  depth = 0,
): Ancestry {
  const heirs = new Map<Revision, number>();
  for (const side of sides)
    for (const revision of lineageWithSources(graph, side, bodyOf(side)))
      heirs.set(revision, (heirs.get(revision) ?? 0) + 1);
  const nearest: Revision[] = [];
  const bodies: JsonObject[] = [];
  // The newest revisions come first, and each takes its own ancestors off the list.
  for (const { revision } of graph.nodes) {
    if (heirs.get(revision) !== sides.length) continue;
    const body = bodyOf(revision);
    nearest.push(revision);
    if (body !== undefined) bodies.push(body);
    for (const older of lineageWithSources(graph, revision, body)) heirs.delete(older);
  }
  const mayShareMore = [...heirs].some(([revision, count]) => count > 1 || !hasWayBack(graph, revision));
  if (mayShareMore || bodies.length < nearest.length) return { bodies, isComplete: false };
  if (bodies.length < 2) return { bodies, isComplete: true, text: plainTextOf(bodies[0] ?? {}) };
  const before = depth < depthMax ? ancestryOf(graph, nearest, bodyOf, depth + 1).text : undefined;
  return {
    bodies,
    isComplete: true,
    text: before === undefined ? undefined : exactMerge(before, bodies.map(plainTextOf)),
  };
}

function exactMerge(before: string, sides: readonly string[]): string | undefined {
  const { hasClash, text } = mergeWords(before, sides);
  return !hasClash && checkWords({ before, sides, merge: text }) === 'exact' ? text : undefined;
}

/** A revision, the sources of its text, and their ancestors. The graph may lack some of them. */
function lineageWithSources(
  graph: RevisionGraph,
  revision: Revision,
  body: JsonObject | undefined,
): ReadonlySet<Revision> {
  const state = body && openState(body);
  const oldest = generationOf(graph.nodes.at(-1)?.revision ?? revision);
  // A state outlasts the revisions that were stemmed.
  const sources =
    state === undefined ? [] : sourcesOf(state).filter((source) => generationOf(source) >= oldest);
  const known = new Set([revision, ...sources]);
  for (const each of known) for (const parent of nodeOf(graph, each)?.parents ?? []) known.add(parent);
  return known;
}

/** The sides to merge, in the order to try them. Three sides have no one ancestor when two of them share more than the third. */
export function choicesOfSides<Side>(sides: readonly Side[]): readonly (readonly Side[])[] {
  const best = sides.length > 2 ? sides.slice(0, pairedSidesMax) : [];
  return [sides, ...best.flatMap((side, at) => best.slice(at + 1).map((other) => [side, other]))];
}
