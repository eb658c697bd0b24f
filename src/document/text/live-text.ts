/**
 * The text of a document that people edit together. The body has it twice: as plain text for readers, and as the state of Yjs,
 * which knows where each character came from and so merges edits that were made apart.
 *
 *     {"text": "Hello", "yjs": "AAEC…"}
 *
 * A client that knows nothing of Yjs changes only the plain text, and may leave the state as it was, write an old one or drop
 * it. The difference from the parent revision then becomes an edit of the parent's state:
 *
 *     stored      {"text": "Hello", "yjs": S}
 *     PUT         {"text": "Hello world"}
 *     stored      {"text": "Hello world", "yjs": S with an edit that adds " world"}
 *
 * A revision that a replicator brings stays as it is. Every node then makes the same edit when it opens the text, so several
 * nodes that do so add the words once.
 */

import { fromBase64, toBase64 } from 'lib0/buffer';
import {
  applyUpdate,
  createDocFromSnapshot,
  Doc,
  encodeStateAsUpdate,
  encodeStateVector,
  equalDeleteSets,
  mergeDeleteSets,
  parseUpdateMeta,
  type Snapshot,
  snapshot,
} from 'yjs';
import { assert } from '../../errors/errors.ts';
import type { Digest, Revision } from '../graph/revision.ts';
import { canonicalStoredJson } from '../json/canonical-json.ts';
import { readJsonText } from '../json/json-text.ts';
import type { JsonObject } from '../json/json-values.ts';
import { type Difference, differences, letter } from './text-differences.ts';
import {
  aroundPictures,
  type Insertion,
  insertAtPlaces,
  type Places,
  removePlaces,
  textMember,
} from './text-pieces.ts';
import { noteBeginning, noteGuess } from './text-sources.ts';
import { type AuthorKind, writeAs } from './text-states.ts';

/** The number of revisions in a row without a state of their own that are followed back. */
const revisionsMax = 100;
const encoder = new TextEncoder();
const stateName = encoder.encode('yjs":"');
const textName = encoder.encode('text":"');
const firstOfLetters = new RegExp(`^${letter}(?=${letter})`, 'u');

export interface TextRevision {
  readonly revision: Revision;
  readonly body: JsonObject;
}

export interface TextSources {
  /** Undefined when the revision has no parent, or when its body is no longer stored. */
  readonly parentOf: (revision: Revision) => TextRevision | undefined;
  readonly digest: Digest;
}

/** The plain text of a body. A member that is no text counts as empty. Yjs cannot store half of a surrogate pair. */
export function plainTextOf({ text }: JsonObject): string {
  return typeof text === 'string' ? text.toWellFormed() : '';
}

/** The text that editors see. */
export function sharedText(doc: Doc): string {
  return doc.getText(textMember).toString();
}

/** A document for Yjs. It keeps deleted text, because the history shows it. */
export function emptyText(): Doc {
  // Only documents within documents need a name of their own, and drawing it takes longer than opening a short text.
  return new Doc({ gc: false, guid: textMember });
}

/** A copy of the text, with the edits of this state. */
export function copyOf(doc: Doc, state = snapshot(doc)): Doc {
  return createDocFromSnapshot(doc, state, emptyText());
}

export function addEdits(doc: Doc, from: Doc): void {
  applyUpdate(doc, encodeStateAsUpdate(from));
}

/**
 * The fields of a body that store a text. `yjs` has the state in Base64, in the first encoding of Yjs: in the shorter second one, a few
 * bytes can stand for billions of edits.
 */
export function storedText(doc: Doc): { readonly text: string; readonly yjs: string } {
  return { text: sharedText(doc), yjs: toBase64(encodeStateAsUpdate(doc)) };
}

export interface KeptTexts {
  readonly digest: Digest;
  /** Whether every text gets a state, because conflicts of texts are merged. Otherwise a text keeps the state that it has. */
  readonly always: boolean;
  /** Tells this write from an equal one of somebody else, who may take it back later. */
  readonly writer?: string | undefined;
}

/**
 * The body of an edit, with the state of the text that it replaces. The plain text stays as it was sent.
 * @param before the body that the edit replaces, if there is one
 */
export function withState(
  edited: Uint8Array,
  before: Uint8Array | undefined,
  { always, digest, writer }: KeptTexts,
): Uint8Array {
  if (!mayGetState(edited, before, always)) return edited;
  const body = readJsonText(edited) as JsonObject;
  const parent = before === undefined ? {} : (readJsonText(before) as JsonObject);
  // A client takes the state away with `null`.
  if (hasSameText(body, parent) || body.yjs === null) return edited;
  const former = openState(parent);
  if (former === undefined && !always) return edited;
  const own = openState(body);
  if (own !== undefined && isWrittenByNode(body, own, former && { body: parent, doc: former })) return edited;
  const doc = former ?? emptyText();
  if (sharedText(doc) !== plainTextOf(parent)) {
    const known = snapshot(doc);
    noteGuess(changeText(doc, plainTextOf(parent), digest), known, digest);
  }
  if (own !== undefined) addEdits(doc, own);
  // Documents that begin with the same text have the same state, so that later edits of both fit together.
  if (doc.store.clients.size === 0) noteBeginning(changeText(doc, plainTextOf(body), digest), digest);
  else changeText(doc, plainTextOf(body), digest, writer, 'writer');
  return encoder.encode(canonicalStoredJson({ ...body, yjs: storedText(doc).yjs }));
}

/** False when {@link withState} certainly leaves the edit as it is. */
export function mayGetState(
  edited: Uint8Array,
  before: Uint8Array | undefined,
  always: boolean,
  has = mentions,
): boolean {
  return (always && has(edited, textName)) || (before !== undefined && has(before, always ? textName : stateName));
}

/** Whether the body may have a text of this name. This is much faster than parsing it. */
function mentions(body: Uint8Array, name: Uint8Array): boolean {
  for (let at = body.indexOf(name[0]!); at >= 0; at = body.indexOf(name[0]!, at + 1))
    if (name.every((byte, index) => body[at + index] === byte)) return true;
  return false;
}

/** The shared text of a body, without a look at earlier revisions. */
export function openBody(body: JsonObject, digest: Digest): Doc {
  return changeText(openState(body) ?? emptyText(), plainTextOf(body), digest);
}

/** The shared text that a revision stands for. */
export function openText(newest: TextRevision, sources: TextSources, depth = 0): Doc {
  const { body, revision } = sinceUnchanged(newest, sources);
  const own = openState(body);
  const parent = sources.parentOf(revision);
  const former = parent && openState(parent.body);
  const before = parent && former && { body: parent.body, doc: former };
  if (own !== undefined && isWrittenByNode(body, own, before)) return own;
  const doc = parent !== undefined && depth < revisionsMax ? openText(parent, sources, depth + 1) : emptyText();
  if (own !== undefined) addEdits(doc, own);
  return changeText(doc, plainTextOf(body), sources.digest);
}

/** The revision in which the text or its state changed last. */
function sinceUnchanged(newest: TextRevision, { parentOf }: TextSources): TextRevision {
  let found = newest;
  for (let steps = 0; steps < revisionsMax; steps++) {
    const parent = parentOf(found.revision);
    if (parent === undefined || !hasSameText(found.body, parent.body)) break;
    found = parent;
  }
  return found;
}

export function hasSameText(a: JsonObject, b: JsonObject): boolean {
  return a.text === b.text && a.yjs === b.yjs;
}

interface OpenedBody {
  readonly body: JsonObject;
  readonly doc: Doc;
}

/** A node writes a text together with its state, which has everything that the former state has. */
function isWrittenByNode(body: JsonObject, own: Doc, former: OpenedBody | undefined): boolean {
  if (sharedText(own) !== plainTextOf(body)) return false;
  if (former === undefined) return true;
  return body.yjs !== former.body.yjs && hasAllOf(own, former.doc);
}

/** Whether the first text has every edit of the second one. */
export function hasAllOf(doc: Doc, other: Doc): boolean {
  return includes(snapshot(doc), snapshot(other));
}

export function includes(all: Snapshot, some: Snapshot): boolean {
  for (const [client, clock] of some.sv) if ((all.sv.get(client) ?? 0) < clock) return false;
  return equalDeleteSets(all.ds, mergeDeleteSets([all.ds, some.ds]));
}

export function openState({ yjs }: JsonObject): Doc | undefined {
  if (typeof yjs !== 'string') return undefined;
  const doc = emptyText();
  try {
    const edits = fromBase64(yjs);
    // Yjs makes room for as many edits as the bytes announce, before it looks whether they are there. This looks first.
    parseUpdateMeta(edits);
    applyUpdate(doc, edits);
    return doc;
  } catch {
    // Any client may write any text into this member. The plain text is still there.
    return undefined;
  }
}

/** Edits the shared text until it reads as wanted. The same change of the same text by the same writer is one edit on every node. */
export function changeText(doc: Doc, wanted: string, digest: Digest, writer = '', kind?: AuthorKind): Doc {
  const present = sharedText(doc);
  if (present === wanted) return doc;
  const text = doc.getText(textMember);
  const changes = changesOf(doc, wanted);
  const write = () => {
    applyChanges(doc, changes);
    // The pictures go with the last word, as when the document is deleted.
    if (wanted === '') text.delete(0, text.length);
  };
  writeAs(doc, digest(encoder.encode(JSON.stringify([present, changes]) + writer)), write, kind);
  assert(sharedText(doc) === wanted, 'the edits lead to the wanted text');
  return doc;
}

export function changesOf(doc: Doc, wanted: string): readonly Difference[] {
  const present = sharedText(doc);
  const plain = differences(present, wanted);
  return doc.getText(textMember).length === present.length ? plain : aroundPictures(doc, plain);
}

export function applyChanges(doc: Doc, changes: readonly Difference[]): void {
  const insertions: Insertion[] = [];
  const removals: Places[] = [];
  let added = 0;
  for (const { index, insert, remove } of changes) {
    // A new word goes into the old one. So it stays between the words that others write before and behind the old one.
    const ahead = firstOfLetters.exec(remove)?.[0].length ?? remove.length;
    if (insert !== '') insertions.push({ place: index + ahead, insert });
    if (ahead > 0) removals.push({ place: index + added, length: ahead });
    added += insert.length;
    if (remove.length > ahead) removals.push({ place: index + added + ahead, length: remove.length - ahead });
  }
  insertAtPlaces(doc, insertions);
  removePlaces(doc, removals);
}

/** Like {@link changeText}, for a state beside which another one with the same words exists. Each gets an edit of its own. */
export function rewriteText(doc: Doc, wanted: string, digest: Digest): Doc {
  return changeText(doc, wanted, digest, toBase64(encodeStateVector(doc)));
}

/** The text as it was with only the edits of this state. */
export function textWith(doc: Doc, state: Snapshot): string {
  const parts: readonly { readonly insert?: unknown }[] = doc.getText(textMember).toDelta(state);
  return parts.map(({ insert }) => (typeof insert === 'string' ? insert : '')).join('');
}
