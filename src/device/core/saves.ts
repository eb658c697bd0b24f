/**
 * Saves what a person changed in a document that may have moved on since the person saw it.
 *
 *     seen {title: A, n: 1}   changed title: B   present {title: A, n: 2}  →  {title: B, n: 2} follows the present revision
 *                                                present {title: C, n: 1}  →  {title: B, n: 1} follows the seen one: a conflict
 *
 * A draft saves several times a second. Each save replaces the one before it until that is offered to a node, so an hour of
 * typing without a network makes one revision.
 */

import type { Revision } from '../../document/graph/revision.ts';
import { graphOf, nodeOf } from '../../document/graph/revision-graph.ts';
import type { JsonObject } from '../../document/json/json-values.ts';
import { readStoredJson } from '../../document/json/stored-json.ts';
import { readHistory, type Version } from '../../document/synced-document.ts';
import { bodyOf, type Edit, edit, historyOf, leafOf, parentsFor, textOf } from './edits.ts';
import { type Entry, sideAfter, versionIn, type Writing, withGraph } from './entry.ts';
import { merged } from './merges.ts';

export interface Save {
  readonly id: string;
  /** The revision and the body that the person saw. */
  readonly rev: Revision | undefined;
  readonly seen: string;
  readonly wanted: string;
  /** A save of a draft counts once, although another tab may repeat it. */
  readonly step?: readonly [draft: string, number: number];
}

interface Saved {
  readonly entry: Entry;
  /** The revision that has the changes, or an ancestor of it. */
  readonly rev: Revision | undefined;
  /** Whether it also has changes that the person has not seen. */
  readonly isMerged?: boolean;
}

const draftsMax = 8;

export function save(before: Entry, saving: Save, writing: Writing): Saved {
  const { step } = saving;
  const { saves = [] } = before;
  const isRepeat = step && saves.some(([draft, number]) => draft === step[0] && number >= step[1]);
  if (isRepeat) return { entry: before, rev: saving.rev };
  const { entry, rev } = place(before, saving, writing);
  const isMerged = plainBody(versionIn(entry, rev)?.body) !== plainBody(saving.wanted);
  const others = saves.filter(([draft]) => draft !== step?.[0]);
  return {
    entry: merged(step ? { ...entry, saves: [step, ...others].slice(0, draftsMax) } : entry, writing),
    rev,
    isMerged,
  };
}

function plainBody(body = '{}'): string {
  return bodyOf({ ...JSON.parse(body), yjs: undefined });
}

function place(entry: Entry, saving: Save, writing: Writing): Saved {
  const draft = saving.step?.[0];
  const refused = entry.refused?.find(({ rev }) => rev === saving.rev);
  const side = sideAfter(entry, saving.rev);
  const body = side && !refused ? mergedInto(upgraded(entry.id, side, writing), saving, writing) : undefined;
  if (side && body !== undefined) {
    if (body === side.body) return { entry, rev: side.rev };
    const next = { parents: [side.rev], body, attachments: side.attachments, draft };
    return draft && side.draft === draft ? replace(entry, next, side, writing) : edit(entry, next, writing);
  }
  const base = refused ? refused.base : saving.rev;
  const { attachments, body: stored = '{}' } = refused ?? versionIn(entry, base) ?? side ?? {};
  // An edit of a deleted document brings it back.
  const parents = (entry.history && parentsFor(entry, undefined)) || (base ? [base] : []);
  const marked = entry.refused?.map((each) => (each === refused ? { ...each, isContinued: true } : each));
  return edit(
    { ...entry, refused: marked },
    { parents, body: unrounded(saving.wanted, stored), attachments, draft },
    writing,
  );
}

function upgraded(id: string, side: Version, { shown }: Writing): Version {
  return shown ? { ...side, body: unrounded(shown(id, side), side.body) } : side;
}

/** A program has read `stored` with its long numbers rounded. Members that it has not changed get their digits back. */
function unrounded(body: string, stored: string): string {
  const [given, rounded, exact] = [JSON.parse(body), JSON.parse(stored), readStoredJson(stored)];
  for (const name of Object.keys(given))
    if (JSON.stringify(given[name]) === JSON.stringify(rounded[name])) given[name] = exact[name];
  return bodyOf(given);
}

/** The side's body with the person's changes. Undefined when they clash. */
function mergedInto(side: Version, saving: Save, { digest, merger, rule = 'merge' }: Writing): string | undefined {
  if (side.body === saving.seen) return saving.wanted;
  const [seen, wanted, present] = [saving.seen, saving.wanted, side.body].map(readStoredJson) as [
    JsonObject,
    JsonObject,
    JsonObject,
  ];
  // Only the changed members take part. So a text that was typed without a state of Yjs is merged as a plain one.
  const names = Object.keys({ ...seen, ...wanted }).filter(
    (name) =>
      bodyOf({ value: seen[name] }) !== bodyOf({ value: wanted[name] }) || (name === 'text' && seen.yjs !== wanted.yjs),
  );
  const changedOf = (body: JsonObject) => Object.fromEntries(names.map((name) => [name, body[name]]));
  if (bodyOf(changedOf(seen)) === bodyOf(changedOf(present))) return bodyOf({ ...present, ...changedOf(wanted) });
  // The three bodies as a document of their own, with two sides.
  const graph = readHistory('2-b<1-a 2-a 1-a');
  const versions = [wanted, present, seen].map((body, at) => ({
    rev: graph.nodes[at]!.revision,
    body: bodyOf(changedOf(body)),
  }));
  const history = historyOf({ id: saving.id, history: '', sides: 2, versions }, graph, digest);
  const merge = merger?.mergeLeaves({
    rule,
    history: { ...history, isMadeUp: true },
    leaves: versions.slice(0, 2).map(leafOf),
    neverEnds: true,
  });
  if (merge?.kind !== 'merged' || merge.revision.parents.length < 2) return undefined;
  return bodyOf({ ...present, ...changedOf(readStoredJson(textOf(merge.revision.body))) });
}

function replace(entry: Entry, next: Edit, side: Version, writing: Writing): Saved {
  const graph = readHistory(entry.history);
  const { parents } = nodeOf(graph, side.rev)!;
  const parent = versionIn(entry, parents[0]);
  if (parents.length > 0 && parent === undefined) return edit(entry, next, writing);
  const members = readStoredJson(next.body);
  // The state of a plain text starts again from the parent's, or it would keep a trace of each replaced save.
  const isPlain =
    typeof writing.rule === 'object' &&
    members.yjs === readStoredJson(side.body).yjs &&
    members.text !== readStoredJson(side.body).text;
  const body = isPlain ? bodyOf({ ...members, yjs: parent && readStoredJson(parent.body).yjs }) : next.body;
  const without = withGraph(entry, graphOf(graph.nodes.filter(({ revision }) => revision !== side.rev)));
  return edit(without, { ...next, body, parents, replaces: side.rev }, writing);
}
