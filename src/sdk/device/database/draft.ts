/**
 * Autosave for a document that a person edits in the browser's offline replica: the object that an app gets from
 * `draft(id)`. Changes gather in `value`, become numbered saves, and go into the replica one after the other. `value`
 * follows the replica only while nothing is unsaved, so no typed character is ever replaced.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import type { SyncedRevision } from '../../../core/sync/synced-document.ts';
import { randomHex } from '../../client/ids/random-ids.ts';
import { checkSpreadIsJson } from '../../client/input/json-checks.ts';
import { onAbort } from '../../client/requests/waiting.ts';
import type { Id } from '../../client/types/client-types.ts';
import { type DeviceDocumentEntry, findDescendantLeaf, presentRevisionOf } from '../core/document-entry.ts';
import type { DraftSave, EarlierSave } from '../core/draft-saves.ts';
import { onWindowEvents } from '../ports/browser.ts';
import { SimpleEventEmitter } from '../ports/change-emitter.ts';
import type { Draft } from '../ports/device-types.ts';
import type { DeviceReplica } from '../storage/device-replica.ts';
import { checkBodyInView, type DeviceDatabaseView } from './database-views.ts';
import { journalDraftSaves, readJournaledDraftSaves } from './draft-save-journal.ts';
import { waitForDocument } from './first-sync.ts';
import { validateAndSerializeDocument } from './input-checks.ts';
import type { OpenedDeviceDatabase } from './open-device-database.ts';

const saveMs = 400;

export class DocumentDraft<Body> extends SimpleEventEmitter implements Draft<Body> {
  value: (Body & { readonly _id: Id }) | undefined;
  /** For `SharedText`: whether the replica has lost the revision that `value` had before, as by a purge. */
  isErased = false;
  /** For the hooks: the draft shows what the device has. Saves wait only for this, and not for a first sync. */
  readonly opened: Promise<void>;
  readonly ready: Promise<void>;
  readonly #database: OpenedDeviceDatabase<Body>;
  readonly #view: DeviceDatabaseView;
  readonly #id: Id;
  readonly #name = randomHex(8);
  readonly #open = new AbortController();
  readonly #saves: DraftSave[] = [];
  #replica: DeviceReplica;
  /** `value` as it was at the last save, and the revision from which it comes. */
  #seen: this['value'] | undefined;
  #rev: RevisionId | undefined;
  /** A copy of `#seen`, because a form may change a list in place, and then give it to `change` again. */
  #seenJson = '{}';
  /** The latest `#rev`, also after the document was deleted or has left the selector. */
  #lastRev: RevisionId | undefined;
  /** The last version of the document. The next change goes on from it when somebody else has deleted it, or moved it out of the selector. */
  #shown: SyncedRevision | undefined;
  #earlier: EarlierSave | undefined;
  #number = 0;
  #saveError: Error | undefined;
  #editorError: Error | undefined;
  #lastSave: Promise<unknown>;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(database: OpenedDeviceDatabase<Body>, id: Id, view: DeviceDatabaseView) {
    super();
    database.checkNotDisposed();
    this.#database = database;
    this.#view = view;
    this.#id = id;
    this.#replica = database.link.replica;
    const { signal } = this.#open;
    database.drafts.set(this, id);
    onAbort(
      signal,
      database.subscribe((ids) => ids.includes(id) && this.#follow()),
    );
    // When a tab is closed, WebKit may end its process before `pagehide`.
    onWindowEvents(['beforeunload', 'pagehide', 'visibilitychange'], signal, () => this.#journal());
    this.opened = database.loaded().then(() => this.#begin());
    this.ready = Promise.all([this.opened, waitForDocument(database, view, id, {})]).then(() => undefined);
    this.#lastSave = Promise.allSettled([this.opened]);
    // A program that does not await `ready` learns of the failure from its first save.
    void Promise.allSettled([this.ready]);
  }

  get isSaved(): boolean {
    return this.#hasStoredAll && !this.#editorError;
  }

  get error(): Error | undefined {
    return this.#saveError ?? this.#editorError;
  }

  /** For `SharedText`; see `TextDraft`. */
  setEditorError(error: Error | undefined): void {
    if (error === this.#editorError) return;
    this.#editorError = error;
    this.notify();
  }

  get #hasStoredAll(): boolean {
    return this.value === this.#seen && this.#saves.length === 0;
  }

  change(fields: Partial<Body>): void {
    this.#database.checkNotDisposed();
    validateAndSerializeDocument(fields, this.#database.strictness);
    checkSpreadIsJson(fields, this.#database.strictness);
    if (this.value === undefined) this.#resume();
    this.value = { ...this.value, ...fields, _id: this.#id } as this['value'];
    if (this.#timer === undefined) this.#savePeriodically();
    this.notify();
  }

  readonly flush = (): Promise<void> => {
    const saving = this.#lastSave.then(() => this.#save());
    this.#lastSave = Promise.allSettled([saving]).then(() => undefined);
    return saving;
  };

  async close(): Promise<void> {
    await this.flush();
    this.#open.abort();
    this.#database.drafts.delete(this);
  }

  /** On a device that is still full, the text of an earlier draft is only in the journal. This draft goes on with it. */
  #begin(): void {
    // A worker learns who is signed in while the draft opens.
    if (this.#replica.options.user === undefined) this.#replica = this.#database.link.replica;
    this.#follow();
    for (const [saves, remove] of readJournaledDraftSaves(this.#replica)) {
      if (saves[0]?.id !== this.#id || !this.#hasStoredAll) continue;
      this.#saves.push(...saves);
      this.#rev = saves[0].rev;
      this.value = { ...JSON.parse(saves.at(-1)!.wanted), _id: this.#id };
      this.#setSeen(this.value);
      remove();
      this.#savePeriodically();
      this.notify();
    }
  }

  #resume(): void {
    const { replica } = this.#database.link;
    const shown = replica === this.#replica ? this.#shown : undefined;
    this.#replica = replica;
    this.#rev = shown?.rev;
    this.value = shown && this.#database.documentOf(this.#id, shown);
    this.#setSeen(this.value);
  }

  #savePeriodically(): void {
    this.#timer = undefined;
    if (this.#hasStoredAll || this.#database.isClosed) return;
    this.#timer = setTimeout(() => this.#savePeriodically(), saveMs);
    // The save before this one is slow, as when a frozen tab holds the storage.
    if (this.#saves.length > 0 && !this.#saveError) this.#journal();
    this.flush().catch(this.#replica.options.onFault);
  }

  async #save(): Promise<void> {
    if (this.#hasStoredAll) return;
    try {
      await this.#queueChanges();
      for (const _ of [...this.#saves]) await this.#saveFirst();
      this.#saveError = undefined;
    } catch (error) {
      this.#saveError = error as Error;
      // One save stands for all that wait, or they would fill the journal.
      const [first, last] = [this.#saves[0], this.#saves.at(-1)];
      if (first && last) this.#saves.splice(0, this.#saves.length, { ...last, rev: first.rev, seen: first.seen });
      throw error;
    } finally {
      journalDraftSaves(this.#replica, this.#name, this.#saves, this.#saveError);
      this.#follow();
      this.notify();
    }
  }

  async #saveFirst(): Promise<void> {
    const saving = { ...this.#saves[0]!, rev: this.#rev, earlier: this.#earlier, shown: this.#shown };
    const saved = await this.#replica.save(saving);
    this.#saves.shift();
    // After a merge the person has not seen that revision yet. A clash of the next save must not replace it.
    const isSeen = !saved.isMerged || this.#hasStoredAll;
    if (isSeen) this.#rev = saved.rev;
    const { version } = saved;
    this.#shown = version ?? this.#shown;
    this.#earlier = isSeen ? undefined : version && { first: this.#earlier?.first ?? saving.seen, version };
  }

  /** Turns the changes into a save, unless the schema refuses them. That happens at once, unless the schema is asynchronous. */
  async #queueChanges(): Promise<void> {
    const [before, value] = [this.#seen, this.value];
    if (value === before) return;
    const seen = validateAndSerializeDocument(JSON.parse(this.#seenJson));
    const wanted = validateAndSerializeDocument(value);
    const checking = checkBodyInView(this.#view, wanted);
    if (checking) await checking;
    if (this.#seen !== before) return this.#queueChanges();
    this.#saves.push({ id: this.#id, rev: this.#rev, seen, wanted, step: [this.#name, ++this.#number] });
    this.#setSeen(value, wanted);
  }

  #setSeen(value: this['value'], json = JSON.stringify(value ?? {})): void {
    this.#seen = value;
    this.#seenJson = json;
  }

  #journal(): void {
    this.#queueChanges().catch(this.#replica.options.onFault);
    journalDraftSaves(this.#replica, this.#name, this.#saves);
  }

  /** An entry without a sequence is gone only here, after `forget`. So is a document that has left the selector. */
  #isErased({ history, isGoneAtNode, isStale, sequence, sides }: DeviceDocumentEntry, rev: RevisionId): boolean {
    if (!sequence) return false;
    if (!history.includes(rev) && (history || isGoneAtNode || !this.#database.link.selector)) return true;
    // Only an answer by id tells whether a document that the device does not show was purged.
    if (sides === 0 && isGoneAtNode === undefined && !isStale)
      this.#replica
        .changeEntry(this.#id, (entry) => ({ entry: { ...entry, isStale: true } }))
        .catch(this.#replica.options.onFault);
    return false;
  }

  #follow(): void {
    if (!this.#hasStoredAll) return;
    const former = this.#replica;
    this.#replica = this.#database.link.replica;
    const entry = this.#replica.pages.entry(this.#id);
    const side = entry.refused?.find(({ rev }) => rev === this.#rev) ?? findDescendantLeaf(entry, this.#rev);
    const document = side && this.#database.documentOf(this.#id, side);
    const last = presentRevisionOf(entry, this.#rev ?? this.#lastRev);
    this.isErased = last !== undefined && this.#isErased(entry, last);
    this.#lastRev = this.isErased ? undefined : last;
    // After the person's own deletion, the draft begins a new document.
    const isOver = this.isErased || former !== this.#replica || !entry.sequence || entry.versions[0]?.isOwn;
    this.#shown = side ?? (isOver ? undefined : this.#shown);
    this.#rev = side?.rev;
    this.#earlier = undefined;
    if (JSON.stringify(document) === JSON.stringify(this.value) && (document || !this.isErased)) return;
    this.value = document;
    this.#setSeen(this.value);
    this.notify();
  }
}
