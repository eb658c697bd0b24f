/**
 * Converts between a document's body and the Yjs text (a CRDT) that people edit together, for writes, live editing and
 * merges. The body has it twice: as plain text, and as the *state* of Yjs, which knows each character's origin.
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
 *
 * A rich text (rich-text.ts) takes no such edits. A write of other words is refused, or kept as a clash where nobody can refuse it.
 */

import { fromBase64, toBase64 } from 'lib0/buffer';
import {
  applyUpdate,
  createDocFromSnapshot,
  Doc,
  encodeStateAsUpdate,
  encodeStateVector,
  equalDeleteSets,
  parseUpdateMeta,
  type Snapshot,
  snapshot,
} from 'yjs';
import { assert, failure } from '../../errors/errors.ts';
import type { DigestFunction, RevisionId } from '../graph/revision.ts';
import { canonicalStoredJson } from '../json/canonical-json.ts';
import type { JsonObject } from '../json/json-values.ts';
import { parseLosslessJson } from '../json/lossless-json.ts';
import { hasCapacityForClashes, recordLinesWrittenOverRichText } from './concurrent-line-edits.ts';
import { dropUnwantedTextHistory } from './history-setting.ts';
import {
  deleteRichText,
  flagRichText,
  hasRichTextFlag,
  isRichText,
  lacksRichTextFlag,
  readRichText,
  unflagRichText,
  wordsOfRichText,
  writeRichText,
} from './rich-text.ts';
import { joinYjsDocsInto } from './rich-text-join.ts';
import { diffTextByWords, type TextDiffHunk, wordCharacterPattern } from './text-diff.ts';
import { copyTextErasures, predatesTextErasure, recordTextErasure } from './text-erasures.ts';
import {
  deleteYjsTextRanges,
  insertIntoYjsText,
  shiftDiffAroundEmbeds,
  type TextInsertion,
  type TextRange,
  yjsTextKey,
} from './text-pieces.ts';
import { flagTextAsHavingProvenance, recordInferredTextEdit } from './text-provenance.ts';
import { unionYjsSnapshots, writeAsDeterministicYjsClient, type YjsAuthorCategory } from './yjs-snapshots.ts';

/** The number of revisions in a row without a state of their own that are followed back. */
const revisionsMax = 100;
const encoder = new TextEncoder();
const stateName = encoder.encode('yjs":');
const textName = encoder.encode('text":"');
const firstOfLetters = new RegExp(`^${wordCharacterPattern}(?=${wordCharacterPattern})`, 'u');

export interface RevisionWithJsonBody {
  readonly revision: RevisionId;
  readonly body: JsonObject;
  readonly isDeleted?: boolean;
}

export interface TextParentBodyLookup {
  /** Undefined when the revision has no parent, or when its body is no longer stored. */
  readonly parentOf: (revision: RevisionId) => RevisionWithJsonBody | undefined;
  readonly digest: DigestFunction;
}

/** The plain text of a body. A field that is no text counts as empty. Yjs cannot store half of a surrogate pair. */
export function textFieldOfDocumentBody({ text }: JsonObject): string {
  return typeof text === 'string' ? text.toWellFormed() : '';
}

export function plainTextOfYjsDoc(doc: Doc): string {
  return doc.getText(yjsTextKey).toString();
}

/** The field `text` for a state. */
export function textFieldOfYjsDoc(doc: Doc): string {
  return isRichText(doc) ? wordsOfRichText(doc) : plainTextOfYjsDoc(doc);
}

/** Whether the state accounts for the text of a body. Releases up to 0.4.0 store the plain text beside a rich one, too. */
export function yjsDocHasTextOf(doc: Doc, body: JsonObject): boolean {
  const text = textFieldOfDocumentBody(body);
  return text === plainTextOfYjsDoc(doc) || (isRichText(doc) && text === wordsOfRichText(doc));
}

/** It keeps deleted text, because the history shows it. */
export function createEmptyYjsDoc(): Doc {
  // Only documents within documents need a name of their own, and drawing it takes longer than opening a short text.
  return new Doc({ gc: false, guid: yjsTextKey });
}

export function cloneYjsDoc(doc: Doc, state = snapshot(doc)): Doc {
  return createDocFromSnapshot(doc, state, createEmptyYjsDoc());
}

export function mergeYjsDocInto(doc: Doc, from: Doc): void {
  applyUpdate(doc, encodeStateAsUpdate(from));
}

/**
 * The fields of a body that store a text. `yjs` has the state in Base64, in the first encoding of Yjs: in the shorter second one, a few
 * bytes can stand for billions of edits.
 * @param leftOut a state vector
 */
export function yjsDocToBodyFields(doc: Doc, leftOut?: Uint8Array): { readonly text: string; readonly yjs: string } {
  return { text: textFieldOfYjsDoc(doc), yjs: toBase64(encodeStateAsUpdate(doc, leftOut)) };
}

export interface CrdtStateOptions {
  readonly digest: DigestFunction;
  /** Whether every text gets a state, because conflicts of texts are merged. Otherwise a text keeps the state that it has. */
  readonly always: boolean;
  /** Tells this write from an equal one of somebody else, who may take it back later. */
  readonly writer?: string | undefined;
  /** A device's edit. Nobody is there to take a refusal if a draft saves it, if it replaces a former revision, or upgrades one. */
  readonly edit?: {
    readonly draft?: string | undefined;
    readonly formerRev?: string | undefined;
    readonly isUpgrade?: boolean;
  };
}

/** An edit's body and the body that it replaces, each with its state if it has a readable one. */
interface OpenedEdit {
  readonly body: JsonObject;
  readonly own: Doc | undefined;
  readonly parent: JsonObject;
  readonly former: Doc | undefined;
}

type StateOutcome =
  | { readonly kind: 'as_sent' }
  | { readonly kind: 'rich_without_history'; readonly former: Doc }
  | { readonly kind: 'edits_parent' };

/**
 * The body of an edit, with the state of the text that it replaces. A plain text stays as it was sent.
 * @param before the body that the edit replaces, if there is one
 * @throws TercetError when the edit writes other words over a rich text
 */
export function attachCrdtState(
  edited: Uint8Array,
  before: Uint8Array | undefined,
  options: CrdtStateOptions,
): Uint8Array {
  if (!mayNeedCrdtState(edited, before, options.always)) return edited;
  const body = parseLosslessJson(edited) as JsonObject;
  const parent = before === undefined ? {} : (parseLosslessJson(before) as JsonObject);
  if (hasSameTextFields(body, parent)) return edited;
  const withFields = (fields: JsonObject) => encoder.encode(canonicalStoredJson({ ...body, ...fields }));
  const opened = { body, parent, former: decodeStoredYjsState(parent), own: decodeStoredYjsState(body) };
  const outcome = chooseStateOfEdit(opened, options);
  switch (outcome.kind) {
    case 'as_sent':
      return edited;
    case 'rich_without_history':
      return withFields(yjsDocToBodyFields(richTextWithoutHistory(outcome.former, options.digest)));
    case 'edits_parent':
      return withFields(editStateOfParent(opened, options));
  }
}

/**
 * The first case that fits counts.
 *
 *     the edit                                                             outcome
 *     has `"yjs": null`, and keeps the words of a rich text                rich_without_history
 *     has `"yjs": null`                                                    as_sent
 *     brings back a rich text that the parent has erased                   edits_parent
 *     replaces a body without a state, and texts need none                 as_sent
 *     has a state that gives its text and continues that of the parent     as_sent
 *     has no state, an old one, or one with another text                   edits_parent
 */
function chooseStateOfEdit(opened: OpenedEdit, { always, digest }: CrdtStateOptions): StateOutcome {
  const { body, former, own, parent } = opened;
  // A client takes the state away with `null`. The words of a rich text cannot stay without their blocks.
  if (body.yjs === null) {
    const staysRich = former !== undefined && isRichText(former) && hasWordsOfRichText(body, former);
    return staysRich ? { kind: 'rich_without_history', former } : { kind: 'as_sent' };
  }
  if (undoesRichTextErasure(opened, digest)) return { kind: 'edits_parent' };
  if (former === undefined && !always) return { kind: 'as_sent' };
  const isCurrent = own !== undefined && textFieldOfYjsDoc(own) === textFieldOfDocumentBody(body);
  if (isCurrent && continuesState(body, own, former && { body: parent, doc: former })) return { kind: 'as_sent' };
  return { kind: 'edits_parent' };
}

function hasWordsOfRichText({ text }: JsonObject, doc: Doc): boolean {
  return Boolean(text) && text === wordsOfRichText(doc);
}

function undoesRichTextErasure({ own, parent }: OpenedEdit, digest: DigestFunction): boolean {
  if (parent.yjs !== null || own === undefined || !isRichText(own)) return false;
  return isBeforeRichTextErasure(own, yjsDocOfDocumentBody(parent, digest));
}

/** A parent that a replicator has brought may have a text or an erasure that its state lacks. */
function completeStateOfParent({ former, parent }: OpenedEdit, digest: DigestFunction): Doc {
  const doc = former ?? createEmptyYjsDoc();
  if (parent.yjs === null || !yjsDocHasTextOf(doc, parent)) {
    const known = snapshot(doc);
    recordInferredTextEdit(editYjsDocToMatchBody(doc, parent, digest), known, digest);
  }
  return doc;
}

/** Joins the edit's state into that of the parent, and edits the result until it has the edit's text. Returns the fields to store. */
function editStateOfParent(opened: OpenedEdit, options: CrdtStateOptions): JsonObject {
  const { body, own, parent } = opened;
  const { digest, writer } = options;
  const doc = completeStateOfParent(opened, digest);
  const bringsRichText = own !== undefined && hasRichTextFlag(own) && hasWordsOfRichText(body, own);
  // A rich text replaces a plain one.
  if (bringsRichText && !isRichText(doc)) editYjsTextToMatch(doc, '', digest, writer, 'writer');
  if (own !== undefined && !isBeforeRichTextErasure(own, doc)) joinYjsDocsInto(doc, [own], digest);
  const hasOwnText = lacksRichTextFlag(doc) && body.text !== parent.text && !yjsDocHasTextOf(doc, body);
  if (bringsRichText || (isRichText(doc) && !hasOwnText)) return yjsDocToBodyFields(editRichText(doc, opened, options));
  return { yjs: yjsDocToBodyFields(editPlainText(doc, body, options)).yjs };
}

function editPlainText(doc: Doc, body: JsonObject, { digest, writer }: CrdtStateOptions): Doc {
  // Documents that begin with the same text have the same state, so that later edits of both fit together.
  if (doc.store.clients.size === 0)
    flagTextAsHavingProvenance(editYjsTextToMatch(doc, textFieldOfDocumentBody(body), digest), digest);
  else editYjsTextToMatch(doc, textFieldOfDocumentBody(body), digest, writer, 'writer');
  dropUnwantedTextHistory(doc);
  return doc;
}

/** A rich text that has lost its history is a copy, so it would stand twice in a join with a state from before. */
function isBeforeRichTextErasure(state: Doc, other: Doc): boolean {
  return [state, other].some(isRichText) && predatesTextErasure(state.store.clients, other.store.clients);
}

/** @param doc has the states of the parent and of the body */
function editRichText(doc: Doc, { body, own, parent }: OpenedEdit, { digest, edit }: CrdtStateOptions): Doc {
  const [text, words] = [textFieldOfDocumentBody(body), wordsOfRichText(doc)];
  const isOfOwnState = own !== undefined && body.yjs !== parent.yjs && isRichText(own) && yjsDocHasTextOf(own, body);
  // The parent's text is passed on, also beside a newer state. But it may be a plain one that a rich text replaces.
  const asksForOtherWords =
    ![undefined, words].includes(body.text as string) && (body.text !== parent.text || !isRichText(doc));
  if (asksForOtherWords && isOfOwnState) {
    // An earlier revision is put back, unless an older release has written the state without its words.
    if (text === wordsOfRichText(own)) copyRichText(own, doc, digest);
  } else if (asksForOtherWords) {
    if ((edit?.draft ?? edit?.formerRev ?? edit?.isUpgrade) === undefined)
      throw failure(
        'bad_request',
        'The document has a rich text, and `text` only shows its words. Change it in an editor, or replace it with `"yjs": null`.',
      );
    recordLinesWrittenOverRichText(doc, words, text, digest);
  }
  flagRichText(doc, digest);
  dropUnwantedTextHistory(doc);
  return doc;
}

function richTextWithoutHistory(former: Doc, digest: DigestFunction): Doc {
  const doc = createEmptyYjsDoc();
  copyTextErasures(former, doc, digest);
  recordTextErasure(doc, digest(encodeStateAsUpdate(former)), digest);
  copyRichText(former, doc, digest);
  flagRichText(doc, digest);
  return doc;
}

/** The same copy into the same state is one edit on every node. */
export function copyRichText(from: Doc, to: Doc, digest: DigestFunction): void {
  const content = readRichText(from);
  const author = digest(encoder.encode(JSON.stringify([yjsDocToBodyFields(to).yjs, ...content])));
  writeAsDeterministicYjsClient(to, author, () => writeRichText(to, content), 'writer');
}

/** False when {@link attachCrdtState} certainly leaves the edit as it is. */
export function mayNeedCrdtState(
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

/** The shared text of a body, without reading earlier revisions. */
export function yjsDocOfDocumentBody(body: JsonObject, digest: DigestFunction): Doc {
  return editYjsDocToMatchBody(decodeStoredYjsState(body) ?? createEmptyYjsDoc(), body, digest);
}

/** The erasure of a history is named after the text that stays, so that a write of other fields is no new one. */
function editYjsDocToMatchBody(doc: Doc, body: JsonObject, digest: DigestFunction): Doc {
  const text = textFieldOfDocumentBody(body);
  if (body.yjs === null) recordTextErasure(doc, digest(encoder.encode(text)), digest);
  if (isRichText(doc) && (text === '' || yjsDocHasTextOf(doc, body))) return doc;
  if (hasRichTextFlag(doc) && hasCapacityForClashes(doc)) {
    recordLinesWrittenOverRichText(doc, wordsOfRichText(doc), text, digest);
    return doc;
  }
  // An app that writes a text of its own with each edit would fill the document with clashes.
  unflagRichText(doc);
  return editYjsTextToMatch(doc, text, digest);
}

/** The shared text that a revision stands for. */
export function yjsDocOfRevision(newest: RevisionWithJsonBody, sources: TextParentBodyLookup, depth = 0): Doc {
  const { body, revision } = sinceUnchanged(newest, sources);
  const own = decodeStoredYjsState(body);
  const parent = body.yjs === null ? undefined : sources.parentOf(revision);
  const former = parent && decodeStoredYjsState(parent.body);
  const before = parent && former && { body: parent.body, doc: former };
  if (own !== undefined && yjsDocHasTextOf(own, body) && continuesState(body, own, before)) return own;
  const doc =
    parent !== undefined && depth < revisionsMax ? yjsDocOfRevision(parent, sources, depth + 1) : createEmptyYjsDoc();
  if (own !== undefined && !isBeforeRichTextErasure(own, doc)) joinYjsDocsInto(doc, [own], sources.digest);
  if (own === undefined && newest.isDeleted && isRichText(doc)) deleteRichText(doc);
  return editYjsDocToMatchBody(doc, body, sources.digest);
}

/** The revision in which the text or its state changed last. */
function sinceUnchanged(newest: RevisionWithJsonBody, { parentOf }: TextParentBodyLookup): RevisionWithJsonBody {
  let found = newest;
  for (let steps = 0; steps < revisionsMax; steps++) {
    const parent = parentOf(found.revision);
    if (parent === undefined || !hasSameTextFields(found.body, parent.body)) break;
    found = parent;
  }
  return found;
}

export function hasSameTextFields(a: JsonObject, b: JsonObject): boolean {
  return a.text === b.text && a.yjs === b.yjs;
}

interface OpenedBody {
  readonly body: JsonObject;
  readonly doc: Doc;
}

/** A node writes a text together with its state, which has everything that the former state has. */
function continuesState(body: JsonObject, own: Doc, former: OpenedBody | undefined): boolean {
  if (former === undefined) return true;
  if (isBeforeRichTextErasure(former.doc, own)) return true;
  return body.yjs !== former.body.yjs && yjsDocHasAllEditsOf(own, former.doc);
}

export function yjsDocHasAllEditsOf(doc: Doc, other: Doc): boolean {
  return yjsSnapshotHasAllEditsOf(snapshot(doc), snapshot(other));
}

export function yjsSnapshotHasAllEditsOf(all: Snapshot, some: Snapshot): boolean {
  for (const [client, clock] of some.sv) if ((all.sv.get(client) ?? 0) < clock) return false;
  return equalDeleteSets(all.ds, unionYjsSnapshots([all, some]).ds);
}

export function decodeStoredYjsState({ yjs }: JsonObject): Doc | undefined {
  if (typeof yjs !== 'string') return undefined;
  const doc = createEmptyYjsDoc();
  try {
    const edits = fromBase64(yjs);
    // Yjs allocates memory for as many edits as the bytes announce, before it checks that they are there. This checks first.
    parseUpdateMeta(edits);
    applyUpdate(doc, edits);
    return doc;
  } catch {
    // Any client may write any text into this field. The plain text is still there.
    return undefined;
  }
}

/** Edits the shared text until it reads as wanted. The same change of the same text by the same writer is one edit on every node. */
export function editYjsTextToMatch(
  doc: Doc,
  wanted: string,
  digest: DigestFunction,
  writer = '',
  kind?: YjsAuthorCategory,
): Doc {
  const present = plainTextOfYjsDoc(doc);
  if (present === wanted) return doc;
  const text = doc.getText(yjsTextKey);
  const changes = diffYjsText(doc, wanted);
  const write = () => {
    applyDiffToYjsText(doc, changes);
    // The pictures go with the last word, as when the document is deleted.
    if (wanted === '') text.delete(0, text.length);
  };
  writeAsDeterministicYjsClient(doc, digest(encoder.encode(JSON.stringify([present, changes]) + writer)), write, kind);
  assert(plainTextOfYjsDoc(doc) === wanted, 'the edits lead to the wanted text');
  return doc;
}

export function diffYjsText(doc: Doc, wanted: string): readonly TextDiffHunk[] {
  const present = plainTextOfYjsDoc(doc);
  const plain = diffTextByWords(present, wanted);
  return doc.getText(yjsTextKey).length === present.length ? plain : shiftDiffAroundEmbeds(doc, plain);
}

export function applyDiffToYjsText(doc: Doc, changes: readonly TextDiffHunk[]): void {
  const insertions: TextInsertion[] = [];
  const removals: TextRange[] = [];
  let added = 0;
  for (const { index, insert, remove } of changes) {
    // A new word goes into the old one. So it stays between the words that others write before and behind the old one.
    const ahead = firstOfLetters.exec(remove)?.[0].length ?? remove.length;
    if (insert !== '') insertions.push({ position: index + ahead, insert });
    if (ahead > 0) removals.push({ position: index + added, length: ahead });
    added += insert.length;
    if (remove.length > ahead) removals.push({ position: index + added + ahead, length: remove.length - ahead });
  }
  insertIntoYjsText(doc, insertions);
  deleteYjsTextRanges(doc, removals);
}

/** Like {@link editYjsTextToMatch}, for a state beside which another one with the same words exists. Each gets an edit of its own. */
export function editYjsTextAsNewAuthor(doc: Doc, wanted: string, digest: DigestFunction): Doc {
  return editYjsTextToMatch(doc, wanted, digest, toBase64(encodeStateVector(doc)));
}

export function textAtYjsSnapshot(doc: Doc, state: Snapshot): string {
  const parts: readonly { readonly insert?: unknown }[] = doc.getText(yjsTextKey).toDelta(state);
  return parts.map(({ insert }) => (typeof insert === 'string' ? insert : '')).join('');
}
