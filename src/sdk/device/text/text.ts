/**
 * The entry `tercet/text`: apps bind an editor such as CodeMirror or Tiptap to a text in the browser's offline replica, as a Yjs
 * document with a version history.
 *
 *     editor ◄──► Yjs ◄──► draft {"text": "Hello", "yjs": "AAEC…"} ◄──► replica
 *
 * Each revision has the true edits, so no merge has to infer them, and the cursor stays at its word when others type.
 *
 * 1. An edit of this person is in the draft when its transaction ends.
 * 2. Reading a text writes nothing. Nor do edits that a provider brings: their author stores them.
 * 3. When the document or its history is erased, the open text loses it too, so that the next edit does not store it again.
 * 4. An edit that cannot reach the draft throws, and the draft then counts as not saved (editor-doc.ts).
 */

import { applyUpdate, type Doc, encodeStateAsUpdate, encodeStateVector, Item, snapshot, type Transaction } from 'yjs';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { type ConcurrentLineEdit, listConcurrentLineEdits } from '../../../core/document/text/concurrent-line-edits.ts';
import { splitOffDatabaseStamps } from '../../../core/document/text/database-stamps.ts';
import { normalizeLineEndings, reconcileEditorText } from '../../../core/document/text/editor-text.ts';
import {
  disableTextHistory,
  dropUnwantedTextHistory,
  keepsTextHistory,
} from '../../../core/document/text/history-setting.ts';
import {
  flagRichText,
  isRichText,
  paragraphsOfPlainText,
  readRichText,
  richTextFragmentNamesOf,
  unflagRichText,
  writeRichText,
} from '../../../core/document/text/rich-text.ts';
import {
  applyDiffToYjsText,
  cloneYjsDoc,
  createEmptyYjsDoc,
  decodeStoredYjsState,
  diffYjsText,
  hasSameTextFields,
  mergeYjsDocInto,
  textFieldOfDocumentBody,
  yjsDocHasAllEditsOf,
  yjsDocHasTextOf,
  yjsDocOfDocumentBody,
  yjsDocToBodyFields,
} from '../../../core/document/text/shared-text.ts';
import {
  deleteYjsEditsBeyond,
  dropContentsOfYjsEdits,
  predatesTextErasure,
} from '../../../core/document/text/text-erasures.ts';
import { isTextFieldMergeable, mergeTextFields } from '../../../core/document/text/text-merge.ts';
import { textMergeFunctions } from '../../../core/document/text/text-merge-rule.ts';
import { yjsTextKey } from '../../../core/document/text/text-pieces.ts';
import { listRevisionsMergedIntoText, recordInferredTextEdit } from '../../../core/document/text/text-provenance.ts';
import {
  type Change,
  diffTextVersions,
  flagTextAsEditedLive,
  listTextVersions,
  textAtVersion,
  type Version,
  wasPlainTextAt,
  yjsSnapshotOfVersion,
} from '../../../core/document/text/text-versions.ts';
import { unionYjsSnapshots } from '../../../core/document/text/yjs-snapshots.ts';
import { failure } from '../../../core/errors/errors.ts';
import { portableDigest128 } from '../../client/ids/sha256.ts';
import { excludeFromProxies } from '../../client/reactive-proxies.ts';
import type { Conflict } from '../../client/types/client-types.ts';
import { providedTextRule } from '../ports/provided-text-rule.ts';
import { TextAuthorshipRecorder, TextRestoreTransactionOrigin } from './authorship-recorder.ts';
import { EditorDoc } from './editor-doc.ts';
import { hasDeletedStoredContent } from './outdated-docs.ts';
import { RichTextView } from './rich-text-view.ts';

export type { Change, Version };

providedTextRule.functions = textMergeFunctions;

export interface TextMembers {
  readonly text?: string;
  readonly yjs?: string;
}

/** The part of a device's draft that a text needs. */
export interface TextDraft {
  readonly value: TextMembers | undefined;
  /** Whether the document that `value` had before was purged. */
  readonly isErased?: boolean;
  /** The text calls it after an edit, with the new values of its fields. */
  change(fields: TextMembers): void;
  /** The text calls it with the reason why an edit cannot be stored, and with undefined after an edit that can. */
  setEditorError?(error: Error | undefined): void;
  /** Calls the listener after each change of `value`, until the returned function is called. */
  subscribe(listener: () => void): () => void;
}

export interface TextOptions {
  /** The name under which the history shows this person's edits. Without it, they have an empty name. JavaScript may pass a string. */
  readonly author: () => string;
  /** Called at the person's first edit, and about once a minute while they go on. */
  readonly onVersion?: () => void;
  /** Called when the text has closed itself, because its document went back to blocks or shapes that `doc` has deleted. Open a new one. */
  readonly onOutdated?: () => void;
  /**
   * With `false`, the first edit turns the document's history off for all its editors, for good. It then has no versions, and drops
   * deleted contents, except those of `shared`. A whiteboard stays small that way.
   */
  readonly history?: boolean;
}

/**
 * The text of a draft as a Yjs document, with its history. Edits of an editor go into the draft, and synced edits reach the editor.
 * @example
 * const draft = memos.draft(id);
 * await draft.ready;
 * const text = new SharedText(draft, { author: () => 'Anna' });
 * text.shared.insert(0, 'Hello');
 */
export class SharedText {
  /** The Yjs document, for a provider of live editing, an editor of rich text, or shared types of your own. */
  readonly doc: Doc = new EditorDoc((error) => this.#draft.setEditorError?.(error));
  /** Bind an editor of plain text to this. */
  readonly shared = this.doc.getText(yjsTextKey);
  readonly #draft: TextDraft;
  readonly #richText = new RichTextView();
  /** The fields that the draft had last, and the edits of `doc` that stand for them. */
  #stored = { body: {} as JsonObject, state: snapshot(this.doc) };
  /** The draft has lost a version since the last edit, so `doc` may have deletions that no person wants. */
  #isRewound = false;
  readonly #onOutdated: TextOptions['onOutdated'];

  constructor(
    draft: TextDraft,
    { author = () => '', history = true, onOutdated, onVersion }: Partial<TextOptions> = {},
  ) {
    excludeFromProxies(this);
    this.#draft = draft;
    this.#onOutdated = onOutdated;
    const authorship = new TextAuthorshipRecorder(this.doc, typeof author === 'string' ? () => author : author);
    let isEdited = false;
    let isNewVersion = false;
    this.shared.observe((_, { local }) => {
      if (local && this.shared.length > 0) unflagRichText(this.doc);
    });
    this.doc.on('afterTransaction', (transaction) => {
      if (!transaction.local || transaction.changed.size === 0) return;
      isEdited = true;
      if (!history) disableTextHistory(this.doc);
      flagRichText(this.doc, portableDigest128);
      if (!keepsTextHistory(this.doc)) flagTextAsEditedLive(this.doc);
      else if (this.#changesText(transaction) && authorship.edited(transaction, this.#stored.state) === 'begins')
        isNewVersion = true;
    });
    this.doc.on('afterAllTransactions', () => {
      if (!isEdited) return;
      isEdited = false;
      this.#store();
      if (isNewVersion) onVersion?.();
      isNewVersion = false;
    });
    const unsubscribe = draft.subscribe(() => this.#follow());
    this.doc.on('destroy', unsubscribe);
    this.#follow();
  }

  /**
   * Whether the text was written without its edits, as PouchDB does it, or {@link makeRich} has converted it and nobody has typed yet.
   * A node may have other edits for it than this device. So connect `doc` to live editing only when this is false and the draft has been sent.
   */
  get isGuessed(): boolean {
    const { body } = this.#stored;
    return (
      this.#richText.hasUnstoredConversion || !yjsDocHasTextOf(decodeStoredYjsState(body) ?? createEmptyYjsDoc(), body)
    );
  }

  /** Records of the lines that two people changed apart. `doc.getMap('clashes').delete(key)` removes one. */
  get clashes(): ReadonlyMap<string, ConcurrentLineEdit> {
    return listConcurrentLineEdits(this.doc);
  }

  /**
   * Shows a plain text, also one that arrives later, as a paragraph for each line. The person's first edit stores that as a rich
   * text, and `shared` is empty from then on.
   * @param fragment the name of the editor's `XmlFragment`, which Tiptap calls `field`
   */
  makeRich(fragment = 'default'): void {
    this.#richText.fragment = fragment;
    this.#show(cloneYjsDoc(this.doc, this.#stored.state));
  }

  /** Oldest first. Other methods count them from 1. */
  versions(): readonly Version[] {
    // The history does not count a document's own number as an author.
    return listTextVersions(cloneYjsDoc(this.doc));
  }

  /** The text of a version, with the words that people added and removed since an earlier one. 0 is the empty text. */
  changes({ since, version }: { readonly since: number; readonly version: number }): readonly Change[] {
    this.#requireHistory();
    const joined: Change[] = [];
    for (const next of diffTextVersions(this.doc, since, version)) {
      const last = joined.at(-1);
      const continues = last !== undefined && last.change === next.change && last.by === next.by;
      joined.push(continues ? { ...next, text: joined.pop()!.text + next.text } : next);
    }
    return joined;
  }

  /** Makes a new version with the text of an earlier one. A rich text gets its blocks and formats back. */
  restore(version: number): void {
    this.#requireHistory();
    const timeMs = this.versions()[version - 1]?.timeMs;
    if (timeMs === undefined) return;
    const { doc } = this;
    const state = yjsSnapshotOfVersion(doc, version);
    let old = wasPlainTextAt(doc, state) ? textAtVersion(doc, version) : readRichText(doc, state);
    if (typeof old === 'string' && isRichText(doc)) old = paragraphsOfPlainText(old, richTextFragmentNamesOf(doc)[0]);
    const write = () => (typeof old === 'string' ? this.replace(old) : writeRichText(doc, old));
    doc.transact(write, new TextRestoreTransactionOrigin(timeMs));
  }

  /** Changes only the words of `shared` that differ, so the cursors and edits of others keep their positions. */
  replace(text: string): void {
    const changes = diffYjsText(this.doc, text.replace(/\r\n/g, '\n'));
    this.doc.transact(() => applyDiffToYjsText(this.doc, changes));
  }

  /** Stops following the draft, which stays open. A later edit of `doc` throws. */
  close(): void {
    this.doc.destroy();
  }

  #requireHistory(): void {
    if (!keepsTextHistory(this.doc)) throw failure('bad_request', 'The document keeps no history.');
  }

  #changesText({ changedParentTypes }: Transaction): boolean {
    const { doc } = this;
    return [yjsTextKey, ...richTextFragmentNamesOf(doc)].some((name) => changedParentTypes.has(doc.share.get(name)!));
  }

  #store(): void {
    // In a backup, the stamps that a provider has brought would make new editors look like old ones.
    const { stamps } = splitOffDatabaseStamps(encodeStateVector(this.doc));
    const body = yjsDocToBodyFields(withoutUnwantedHistory(this.doc), encodeStateVector(stamps));
    this.#stored = { body, state: snapshot(this.doc) };
    for (const stamp of stamps.keys()) this.#stored.state.sv.delete(stamp);
    this.#richText.onStored();
    this.#isRewound = false;
    this.#draft.change(body);
    this.#draft.setEditorError?.(undefined);
  }

  #follow(): void {
    const { isErased: isPurged, value } = this.#draft;
    const body = (value ?? {}) as JsonObject;
    // The text of a deleted document stays on the screen, and the next edit brings the document back.
    if ((value === undefined && !isPurged) || hasSameTextFields(body, this.#stored.body)) return;
    const text = yjsDocOfDocumentBody(body, portableDigest128);
    const isErased = body.yjs === null || predatesTextErasure(this.doc.store.clients, text.store.clients);
    const former = cloneYjsDoc(this.doc, isErased ? undefined : this.#stored.state);
    this.#isRewound ||= Boolean(isPurged);
    if ((this.#isRewound && hasDeletedStoredContent(former, text)) || this.#richText.isOutdatedBy(text)) {
      this.close();
      this.#onOutdated?.();
      return;
    }
    const known = snapshot(former);
    if (isErased || isPurged) {
      const erased = deleteYjsEditsBeyond(former, text);
      mergeYjsDocInto(former, text);
      // The editor needs the contents to show their deletion, and may answer it with an edit that stores the state.
      this.doc.once('afterTransaction', () => dropContentsOfYjsEdits(this.doc, erased));
    }
    const own = decodeStoredYjsState(body) ?? createEmptyYjsDoc();
    const next = yjsDocHasAllEditsOf(text, former)
      ? text
      : reconcileEditorText(former, { text, states: [own] }, portableDigest128);
    recordInferredTextEdit(next, unionYjsSnapshots([known, snapshot(own)]), portableDigest128);
    normalizeLineEndings(next);
    this.#stored = { body, state: snapshot(next) };
    // Erased words are no loss, so they go before the join.
    if (isErased || isPurged) this.#take(next);
    this.#show(next);
  }

  #show(stored: Doc): void {
    this.#take(this.#richText.editsFor(this.doc, stored));
  }

  #take(edits: Doc): void {
    applyUpdate(this.doc, encodeStateAsUpdate(edits, encodeStateVector(this.doc)), this);
  }
}

/** The document, or a copy of it if an editor holds on to deleted contents for undoing. */
function withoutUnwantedHistory(doc: Doc): Doc {
  if (keepsTextHistory(doc)) return doc;
  dropUnwantedTextHistory(doc);
  const isHeld = (piece: unknown) => piece instanceof Item && piece.deleted && piece.keep;
  if (![...doc.store.clients.values()].some((pieces) => pieces.some(isHeld))) return doc;
  const copy = cloneYjsDoc(doc);
  dropUnwantedTextHistory(copy);
  return copy;
}

/** The text with the edits of all sides, for resolving a conflict about other fields. Undefined when a person has to decide. */
export function mergeTexts({ ancestor, sides }: Conflict<unknown>): TextMembers | undefined {
  const bodies = sides.map(({ document }): JsonObject => ({ ...document }));
  if (!bodies.every(isTextFieldMergeable)) return undefined;
  const base = { ...ancestor };
  // After a merge, the sides may share more than their one ancestor.
  const sourcesIn = (body: JsonObject) =>
    listRevisionsMergedIntoText(decodeStoredYjsState(body) ?? createEmptyYjsDoc()).length;
  // Without a state, only a child of the ancestor is sure to follow no merge.
  const generationIn = (body: JsonObject) => Number.parseInt(String(body._rev), 10);
  const followsNoMerge = (body: JsonObject) =>
    decodeStoredYjsState(body) ? sourcesIn(body) <= sourcesIn(base) : generationIn(body) === generationIn(base) + 1;
  const isAll = ancestor !== undefined && bodies.every(followsNoMerge);
  const text = isAll ? textFieldOfDocumentBody(base) : undefined;
  const merged = mergeTextFields(bodies, { bodies: [base], text }, portableDigest128);
  return merged === 'conflict' ? undefined : merged;
}
