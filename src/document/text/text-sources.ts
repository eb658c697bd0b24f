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
  ContentBinary,
  ContentDeleted,
  createID,
  type Doc,
  decodeSnapshot,
  encodeSnapshot,
  type Item,
  isDeleted,
  type Snapshot,
  snapshot,
  typeMapGetAllSnapshot,
} from 'yjs';
import { compareRevisions, type Digest, parseRevision, type Revision } from '../graph/revision.ts';
import { historyName } from './signatures.ts';
import { editsBeyond, editsOfAll, writeAs } from './text-states.ts';

const beginningName = 'tercet:begun';
const guessesName = 'tercet:guesses';
const sourcesName = 'tercet:sources';
const shownName = 'tercet:shown';
const keyLength = 16;
const latestRevisionsMax = 8;
const encoder = new TextEncoder();

/** Notes all edits as one guess that are not in the known state. Nodes that guess alike write the same note. */
export function noteGuess(doc: Doc, known: Snapshot, digest: Digest): void {
  const guess = editsBeyond(snapshot(doc), known);
  if (guess !== undefined && (guess.sv.size > 0 || deletesLetters(doc, guess)))
    note(doc, guessesName, [digest(encodeSnapshot(guess)).slice(0, keyLength)], true, digest);
}

/** Where two states have written the same note, their join deletes one of the two. That is no guess. */
function deletesLetters({ store }: Doc, { ds }: Snapshot): boolean {
  const isNote = (piece: object) => 'parentSub' in piece && piece.parentSub !== null;
  return [...ds.clients].some(([author, ranges]) => {
    const overlaps = ({ id, length }: Pick<Item, 'id' | 'length'>) =>
      ranges.some(({ clock, len }) => clock < id.clock + length && id.clock < clock + len);
    return store.clients.get(author)?.some((piece) => !isNote(piece) && overlaps(piece));
  });
}

export function guessesOf(doc: Doc): ReadonlySet<string> {
  return new Set(doc.getMap(guessesName).keys());
}

export function hasGuessBeyond(doc: Doc, known: Snapshot): boolean {
  return notesBeyond(doc, guessesName, known).length > 0;
}

/** A guess that a page gave to its editors. It is stored only if somebody types. */
export interface ShownGuess {
  readonly edits: Snapshot;
  /** The revisions whose text the page showed. */
  readonly revisions: readonly Revision[];
}

/** @param guesses the keys under which these edits are noted */
export function noteShownGuess(
  doc: Doc,
  { edits, revisions }: ShownGuess,
  guesses: readonly string[],
  digest: Digest,
): void {
  note(doc, shownName, [[...guesses, ...revisions].join()], encodeSnapshot(edits), digest);
  noteSources(doc, revisions, digest);
}

/** @throws Error of any kind when an editor has written other bytes there */
export function shownGuessesBeyond(doc: Doc, known: Snapshot): readonly ShownGuess[] {
  return notesBeyond(doc, shownName, known).map(([key, bytes]) => ({
    edits: decodeSnapshot(bytes as Uint8Array),
    revisions: key.split(',').filter(isRevision),
  }));
}

/** What the notes among some edits say of their origin. */
export interface Origin {
  readonly hasGuess: boolean;
  /** The latest revisions for which pages have made the guesses. Undefined when a guess has another origin. */
  readonly guessed: readonly Revision[] | undefined;
  /** Whether the guesses have all their letters. An editor forgets those that its person deletes. */
  readonly isWhole: boolean;
  /** Whether the edits come from a stored state. */
  readonly wasStored: boolean;
}

/** @throws Error of any kind when an editor has written other bytes into a note */
export function originOf(pieces: readonly Item[]): Origin {
  const notesIn = (name: string) => pieces.filter(({ parent }) => (parent as unknown) === name);
  const [guesses, shown] = [notesIn(guessesName), notesIn(shownName)];
  const named = new Set(shown.flatMap(({ parentSub }) => parentSub?.split(',') ?? []));
  const latest = [...named].filter(isRevision).sort(compareRevisions).slice(-latestRevisionsMax);
  const values = shown.flatMap(({ content }) => (content instanceof ContentBinary ? [content.content] : []));
  const { ds, sv } = editsOfAll(values.map(decodeSnapshot));
  const isForgotten = ({ content, id, length }: Item) =>
    content instanceof ContentDeleted &&
    sv.has(id.client) &&
    ![id, createID(id.client, id.clock + length - 1)].every((end) => isDeleted(ds, end));
  return {
    hasGuess: guesses.length > 0,
    guessed: guesses.every(({ parentSub }) => named.has(parentSub ?? '')) ? latest : undefined,
    isWhole: !pieces.some(isForgotten),
    wasStored: [beginningName, historyName].some((name) => notesIn(name).length > 0),
  };
}

/** Tells the first state of a text from one of a release that named no guesses. */
export function noteBeginning(doc: Doc, digest: Digest): void {
  if (doc.store.clients.size > 0) note(doc, beginningName, [''], true, digest);
}

export function authorsOfNotes(doc: Doc): readonly number[] {
  return [beginningName, guessesName, sourcesName].flatMap((name) =>
    [...doc.getMap(name)._map.values()].map(({ id }) => id.client),
  );
}

function notesBeyond(doc: Doc, name: string, known: Snapshot): readonly [key: string, value: unknown][] {
  const notes = doc.getMap(name);
  const older = typeMapGetAllSnapshot(notes, known);
  return [...notes].filter(([key]) => !Object.hasOwn(older, key));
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

/** Writes keys into a map of the state, alike on every node. @param value follows from the keys, because these choose the author */
export function note(doc: Doc, name: string, keys: readonly string[], value: unknown, digest: Digest): void {
  const notes = doc.getMap(name);
  const news = [...new Set(keys)].filter((key) => !notes.has(key)).sort();
  if (news.length === 0) return;
  writeAs(doc, digest(encoder.encode(news.join())), () => {
    for (const key of news) notes.set(key, value);
  });
}
