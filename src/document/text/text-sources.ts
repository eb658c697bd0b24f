/**
 * Notes in a state that say where its edits come from. They travel with the text, so compaction and replication do not lose them.
 *
 * A **guess** is the edits that a node made up for a plain text. Two guesses of one change may each insert its words, or each keep
 * a letter that the other one deletes. All other edits exist once, so states with the same guesses fit together.
 *
 *     before      one guess     other guess   both
 *     tea⏎toast   [tea⏎]toast   t[ea⏎t]oast   oast
 *
 * A **source** is a revision that was merged into the text. Replication tells only the tree parent of an earlier merge.
 */

import {
  type Doc,
  decodeSnapshot,
  encodeSnapshot,
  type Snapshot,
  snapshot,
  typeMapGetAllSnapshot,
} from 'yjs';
import { type Digest, parseRevision, type Revision } from '../graph/revision.ts';
import { editsBeyond, writeAs } from './text-states.ts';

const guessesName = 'tercet:guesses';
const sourcesName = 'tercet:sources';
const shownName = 'tercet:shown';
const keyLength = 16;
const encoder = new TextEncoder();

/** Notes all edits as one guess that are not in the known state. Nodes that guess alike write the same note. */
export function noteGuess(doc: Doc, known: Snapshot, digest: Digest): void {
  const guess = editsBeyond(snapshot(doc), known);
  if (guess !== undefined) note(doc, guessesName, [keyOf(guess, digest)], true, digest);
}

export function guessesOf(doc: Doc): ReadonlySet<string> {
  return new Set(doc.getMap(guessesName).keys());
}

/** A guess that a page gave to its editors. It is stored only if somebody types. */
export interface ShownGuess {
  readonly edits: Snapshot;
  /** The revisions whose text the page showed. */
  readonly revisions: readonly Revision[];
}

export function noteShownGuess(doc: Doc, { edits, revisions }: ShownGuess, digest: Digest): void {
  note(doc, shownName, [[keyOf(edits, digest), ...revisions].join()], encodeSnapshot(edits), digest);
}

/** The shown guesses whose notes are not in the known state. @throws Error of any kind when an editor has written other bytes there */
export function shownGuessesBeyond(doc: Doc, known: Snapshot): readonly ShownGuess[] {
  const notes = doc.getMap<Uint8Array>(shownName);
  const older = typeMapGetAllSnapshot(notes, known);
  return [...notes]
    .filter(([key]) => !Object.hasOwn(older, key))
    .map(([key, bytes]) => ({ edits: decodeSnapshot(bytes), revisions: key.split(',').filter(isRevision) }));
}

export function noteSources(doc: Doc, revisions: readonly Revision[], digest: Digest): void {
  note(doc, sourcesName, revisions, true, digest);
}

/** Forgets all other sources, because the text has given up their changes. */
export function keepSources(doc: Doc, revisions: readonly Revision[]): void {
  const kept = new Set(revisions);
  for (const source of sourcesOf(doc)) if (!kept.has(source)) doc.getMap(sourcesName).delete(source);
}

export function sourcesOf(doc: Doc): readonly Revision[] {
  return [...doc.getMap(sourcesName).keys()].filter(isRevision);
}

function isRevision(text: string): text is Revision {
  return parseRevision(text) !== undefined;
}

function keyOf(edits: Snapshot, digest: Digest): string {
  return digest(encodeSnapshot(edits)).slice(0, keyLength);
}

/** Writes keys into a map of the state, alike on every node. @param value follows from the keys, because these choose the author */
export function note(doc: Doc, name: string, keys: readonly string[], value: unknown, digest: Digest): void {
  const notes = doc.getMap(name);
  const news = [...new Set(keys)].filter((key) => !notes.has(key)).sort();
  if (news.length === 0) return;
  writeAs(doc, digest(encoder.encode(news.join())), () => {
    for (const key of news) notes.set(key, value);
  });
}
