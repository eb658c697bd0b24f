/**
 * What the sides of a conflict have in common. Merges may have several nearest common ancestors, and each has a part of it.
 *
 *     A, B1 → M1     A, B2 → M2     B2 follows B1, so M1 and M2 share the merge of A and B1
 *
 * Replication hides that an earlier revision was a merge, and only the state tells (text-sources.ts). A client that drops the state
 * may have pulled a merge with a word of the other side, and deleted that word. So the node has to have every revision of such a side.
 * The exception is a plain text on a branch without a merge (first-merges.ts), or PouchDB alone could not edit twice offline.
 */

import { type Doc, emptySnapshot, snapshot } from 'yjs';
import { generationOf, type Revision } from '../graph/revision.ts';
import { hasWayBack, nodeOf, type RevisionGraph } from '../graph/revision-graph.ts';
import { hasDerivedForm } from '../graph/tree-projection.ts';
import type { JsonObject } from '../json/json-values.ts';
import { followsTextMerge } from './first-merges.ts';
import { wasEditedLive } from './live-history.ts';
import { hasAllOf, openState, plainTextOf } from './live-text.ts';
import type { Ancestry } from './merged-text.ts';
import { piecesOf } from './text-pieces.ts';
import { guessesOf, sourcesOf } from './text-sources.ts';
import { editsOfAll } from './text-states.ts';
import { mayHideGuess } from './unnamed-guesses.ts';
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
  const lineages = new Map(sides.map((side) => [side, lineageWithSources(graph, side, bodyOf(side))]));
  for (const lineage of lineages.values())
    for (const revision of lineage) heirs.set(revision, (heirs.get(revision) ?? 0) + 1);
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
  if (mayShareMore || bodies.length < nearest.length) return { bodies };
  let text: string | undefined = plainTextOf(bodies[0] ?? {});
  if (bodies.length > 1) {
    const before = depth < depthMax ? ancestryOf(graph, nearest, bodyOf, depth + 1).text : undefined;
    text = before === undefined ? undefined : mergeWords(before, bodies.map(plainTextOf));
  }
  if (text === undefined) return { bodies };
  const continues = continuerOf(nearest, bodies);
  const sources: Revision[] = [];
  const sharesState = bodies.some(openState);
  let isCertain = true;
  for (const side of sides) {
    const untold = new Set([side]);
    let hasGap = false;
    // The loop does not end early, so that a caller learns at once which bodies it has to read.
    for (const revision of untold) {
      const body = bodyOf(revision);
      const state = body && openState(body);
      if (revision !== side) {
        const named = sourcesIn(graph, state);
        sources.push(...named);
        const isKnown = named.every((source) => lineages.get(side)!.has(source));
        hasGap ||= body === undefined;
        // An editor may have brought words of another side into its page.
        isCertain &&= isKnown && !(state && wasEditedLive(state));
      }
      if (state && continues(state)) continue;
      for (const parent of nodeOf(graph, revision)?.parents ?? []) if (heirs.has(parent)) untold.add(parent);
    }
    if (hasGap && (sharesState || mayHideMerge(graph, side))) isCertain = false;
  }
  return isCertain ? { bodies, text, sources } : { bodies };
}

/** A merge by hand, by an open page or by release 0.3.0 has no flag. Only the end of the merged side tells of it. */
function mayHideMerge(graph: RevisionGraph, side: Revision): boolean {
  return followsTextMerge(graph, side) || graph.leaves.some(({ revision }) => hasDerivedForm(revision));
}

/** Tells whether a state was passed on since these ancestors. A later beginning does not know what was merged before it. */
function continuerOf(revisions: readonly Revision[], bodies: readonly JsonObject[]): (state: Doc) => boolean {
  const states = bodies.map(openState);
  const known = editsOfAll(states.map((own) => (own ? snapshot(own) : emptySnapshot)));
  return (state) => {
    const [edits, sources] = [snapshot(state), sourcesOf(state)];
    // Releases before 0.3.0 named no sources either.
    if (sources.length === 0 && guessesOf(state).size === 0 && mayHideGuess(state, edits, known)) return false;
    if (bodies.length === 0) return guessesOf(state).size === 0;
    return states.every((own, at) =>
      own !== undefined && (own.store.clients.size > 0 || edits.sv.size === 0)
        ? hasAllOf(state, own)
        : sources.includes(revisions[at]!) || beginsWith(state, plainTextOf(bodies[at]!)),
    );
  };
}

/** The first text of a state is the work of one author. */
function beginsWith(state: Doc, text: string): boolean {
  const written = new Map<number, string>();
  for (const { id, text } of piecesOf(state)) written.set(id.client, (written.get(id.client) ?? '') + text);
  return [...written.values()].includes(text);
}

/** A revision, the sources of its text, and their ancestors. The graph may lack some of them. */
function lineageWithSources(
  graph: RevisionGraph,
  revision: Revision,
  body: JsonObject | undefined,
): ReadonlySet<Revision> {
  const known = new Set([revision, ...sourcesIn(graph, body && openState(body))]);
  for (const each of known) for (const parent of nodeOf(graph, each)?.parents ?? []) known.add(parent);
  return known;
}

/** A state outlasts the revisions that were stemmed. */
function sourcesIn({ nodes }: RevisionGraph, state: Doc | undefined): readonly Revision[] {
  const oldest = nodes.length > 0 ? generationOf(nodes.at(-1)!.revision) : 0;
  return state ? sourcesOf(state).filter((source) => generationOf(source) >= oldest) : [];
}

/** The sides to merge, in the order to try them. Three sides have no one ancestor when two of them share more than the third. */
export function choicesOfSides<Side>(sides: readonly Side[]): readonly (readonly Side[])[] {
  const best = sides.length > 2 ? sides.slice(0, pairedSidesMax) : [];
  return [sides, ...best.flatMap((side, at) => best.slice(at + 1).map((other) => [side, other]))];
}
