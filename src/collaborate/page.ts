/**
 * A document that is open for live editing on this node: the shared text, and everybody who sees it.
 *
 *     editor ──► page ──► the other editors, the other nodes ──► stored after a pause
 *
 * 1. Nothing is stored before the stored state was read. So a page that could not be loaded never replaces the document.
 * 2. A page stays in memory until everything is stored and its last editor has been away for some time.
 */

import { Awareness, encodeAwarenessUpdate } from 'y-protocols/awareness';
import {
  applyUpdate,
  createSnapshot,
  type Doc,
  decodeStateVector,
  decodeUpdate,
  encodeStateAsUpdate,
  parseUpdateMeta,
  snapshot,
} from 'yjs';
import { formatOnBehalfOf, parseOnBehalfOf } from '../access/on-behalf-of.ts';
import type { Database } from '../database/database.ts';
import type { DocumentEdit, EditOutcome } from '../database/model.ts';
import type { Digest, Revision } from '../document/graph/revision.ts';
import { addVersion } from '../document/text/live-history.ts';
import { emptyText } from '../document/text/live-text.ts';
import { takeBackGuesses } from '../document/text/returning-text.ts';
import { noteClashes } from '../document/text/text-clashes.ts';
import { editsOfAll } from '../document/text/text-states.ts';
import { failure, TercetError } from '../errors.ts';
import { pause, waitAtMost } from '../runtime/pause.ts';
import type { Clock } from '../runtime/ports.ts';
import type { Tenant } from '../runtime/time-slices.ts';
import type { Principal } from '../services/services.ts';
import { Audience } from './audience.ts';
import { Editor } from './editor.ts';
import type { LiveLimits } from './limits.ts';
import { type PresenceChange, refusal } from './messages.ts';
import { type Frame, OtherNode, OtherNodes } from './other-nodes.ts';
import type { PageMemory } from './page-memory.ts';
import { Saving } from './saving.ts';
import { StoredText, storedOrigin } from './stored-text.ts';

/** How often one attempt to store the page begins again because somebody else has written the document. */
const overtakenMax = 10;
/** Another node's write may take a moment to arrive here. Each attempt waits longer by this time. */
const overtakenMs = 50;
const nameLengthMax = 200;

export interface PageContext {
  readonly database: Database;
  readonly id: string;
  readonly node: string;
  readonly clock: Clock;
  readonly digest: Digest;
  readonly limits: LiveLimits;
  readonly documentBytesMax: number;
  /** The user who has opened the page. Undefined when another node has asked for it. */
  readonly opener: Tenant | undefined;
  readonly memory: PageMemory;
  /** The error for a user whose pages may not grow. */
  readonly refusalOfMemory: (user: Tenant | undefined) => TercetError | undefined;
  readonly peers: () => readonly string[];
  readonly request: (peer: string, bytes: Uint8Array, timeoutMs: number) => Promise<Uint8Array>;
  /** The name of the node that leads a database, if it has a leader that is known. */
  readonly leader: (database: string) => string | undefined;
  readonly onDefect: (error: unknown) => void;
  readonly onFailure: (error: unknown, page: Page) => void;
  /** Called when the page can be dropped. */
  readonly onIdle: (page: Page) => void;
}

export class Page {
  readonly database: Database;
  readonly id: string;
  readonly doc: Doc = emptyText();
  readonly awareness = new Awareness(this.doc);
  /** Resolves when the stored state is in the page. Rejects when it cannot be read; the page is then of no use. */
  readonly loaded: Promise<void>;
  readonly #context: PageContext;
  readonly #editors = new Set<Editor>();
  readonly #audience: Audience;
  readonly #stored: StoredText;
  readonly #others: OtherNodes;
  readonly #saving: Saving;
  #isLoaded = false;
  #takingIn: Promise<void> | undefined;
  #isFollowing = false;
  /** The state needs no more room than this. */
  #bytesMax = 0;
  #unplacedBytes = 0;
  /** Counts the edits that people made, here or on other nodes. */
  #edits = 0;
  /** The value of `#edits` when everything was stored. */
  #storedEdits = 0;
  /** The value of `#edits` when the history got its latest version. */
  #versionEdits = 0;
  /** The user of the latest edit, in the form that nodes send to each other. */
  #author = '';
  /** The people behind the numbers that Yjs gives to editors: signed-in users, or else the names that they show. */
  readonly #names = new Map<number, string>();
  #versionAtMs = Number.NEGATIVE_INFINITY;
  #cancelDrop: (() => void) | undefined;

  constructor(context: PageContext) {
    this.#context = context;
    const { clock, database, id, limits } = context;
    this.database = database;
    this.id = id;
    // The node itself is no editor.
    this.awareness.setLocalState(null);
    this.#audience = new Audience({ editors: this.#editors, awareness: this.awareness, clock, limits });
    this.#stored = new StoredText(context);
    this.#others = new OtherNodes({
      ...context,
      page: { database: database.name, id },
      doc: this.doc,
      awareness: this.awareness,
      author: () => this.#author,
      editors: () => this.#editors,
      reunite: (update, known, node) => this.#unite(update, known, node),
      taken: () => this.#stored.taken,
      onTaken: (taken) => this.#stored.adopt(taken),
      onChange: () => this.#saving.lookAgain(),
    });
    this.#saving = new Saving({
      clock,
      limits,
      turn: () => this.#others.open.filter((name) => name < context.node).length,
      save: () => this.#save(),
      onStored: () => this.#dropLater(),
      onFailure: (error) => this.#failed(error),
    });
    this.doc.on('update', (update: Uint8Array, origin: unknown) => this.#edited(update, origin));
    this.awareness.on('update', (change: PresenceChange, origin: unknown) => this.#moved(change, origin));
    this.loaded = this.#load();
  }

  get editors(): ReadonlySet<Editor> {
    return this.#editors;
  }

  /** Whether nobody is here and everything is stored. */
  get isIdle(): boolean {
    return this.#editors.size === 0 && this.#saving.isDone;
  }

  /** Whether the page can be dropped at once, to free the memory that this user pays for. */
  isSpareOf(user: Tenant): boolean {
    return this.#isLoaded && this.isIdle && this.#context.memory.isPaidBy(user);
  }

  get hasUnstored(): boolean {
    return !this.#saving.isDone;
  }

  get isFailing(): boolean {
    return this.#saving.isFailing;
  }

  enter(editor: Editor): void {
    this.#cancelDrop?.();
    this.#cancelDrop = undefined;
    this.#editors.add(editor);
  }

  leave(editor: Editor): void {
    this.#editors.delete(editor);
    if (this.#lacksVersion) this.#saving.changed();
    this.#dropLater();
  }

  /** Whether the last editor has left, and no version has its edits. */
  get #lacksVersion(): boolean {
    return this.#editors.size === 0 && this.#others.open.length === 0 && this.#edits > this.#versionEdits;
  }

  lackOfRoom(update: Uint8Array, { tenant }: Editor): string | undefined {
    if (!this.#hasRoomFor(update)) return 'The text and its history are too long.';
    return this.#context.refusalOfMemory(tenant)?.reason;
  }

  #hasRoomFor(update: Uint8Array): boolean {
    const { stateBytesMax } = this.#context.limits;
    if (this.#bytesMax + update.length <= stateBytesMax) return true;
    // Edits need less room together than one by one.
    this.#bytesMax = encodeStateAsUpdate(this.doc).length;
    return this.#bytesMax + update.length <= stateBytesMax;
  }

  /** @throws Error when the bytes are no edit */
  edit(update: Uint8Array, editor: Editor): void {
    this.#author = formatOnBehalfOf(editor.principal);
    applyUpdate(this.doc, update, editor);
    this.#countUnplaced(update, editor);
  }

  /** Takes what an editor has that was not connected for some time. @param known the state vector of the editor */
  reunite(update: Uint8Array, known: Uint8Array, editor: Editor): void {
    this.#author = formatOnBehalfOf(editor.principal);
    this.#unite(update, known, editor);
    this.#countUnplaced(update, editor);
  }

  /** Yjs keeps edits that follow unknown ones, and tells nobody of them. */
  #countUnplaced(update: Uint8Array, { tenant }: Editor): void {
    const { pendingDs, pendingStructs } = this.doc.store;
    const bytes = (pendingStructs?.update.length ?? 0) + (pendingDs?.length ?? 0);
    const growth = Math.min(update.length, Math.max(0, bytes - this.#unplacedBytes));
    this.#unplacedBytes = bytes;
    if (growth === 0) return;
    this.#bytesMax += growth;
    this.#context.memory.grew(this.doc, growth, tenant);
  }

  /** Asks the functions of design documents whether this user may write the document. Returns no promise if there are none. */
  refusalFor(principal: Principal): Promise<TercetError | undefined> | undefined {
    return this.database.hasValidation ? this.#judge(principal) : undefined;
  }

  async #judge(principal: Principal): Promise<TercetError | undefined> {
    for (let attempt = 0; attempt < overtakenMax; attempt++) {
      if (!this.#stored.isTaken) await this.#takeIn();
      const edit = await this.#stored.edit(this.doc);
      if (edit !== undefined) return this.database.refusalOf(signed(edit, principal));
    }
    throw overtaken();
  }

  /** Somebody may have written the document. */
  async storedChanged(): Promise<void> {
    if (!this.#isLoaded || this.#isFollowing) return;
    this.#isFollowing = true;
    try {
      while (!this.doc.isDestroyed && !this.#stored.isTaken) await this.#takeIn();
    } finally {
      this.#isFollowing = false;
    }
  }

  serve(from: string, frame: Frame): Uint8Array {
    return this.#others.serve(from, frame);
  }

  saveNow(): Promise<void> {
    return this.#saving.saveNow();
  }

  /** Ends the page. Changes that are not stored are given up. */
  close(code: number, reason: string): void {
    this.#cancelDrop?.();
    this.#saving.close();
    this.#others.close();
    this.#audience.flush();
    for (const editor of this.#editors) editor.close(code, reason);
    this.doc.destroy();
    this.#context.memory.release();
  }

  async #load(): Promise<void> {
    const { clock, limits } = this.#context;
    // A page that is open elsewhere has more than the document. A slow node need not be waited for: it is never too late to join.
    await waitAtMost(clock, limits.joinMsMax, this.#others.join());
    while (!this.#isLoaded && !this.doc.isDestroyed) {
      if (this.#stored.isTaken) {
        const edits = this.#edits;
        const isStored = await this.#stored.hasAllOf(this.doc);
        this.#isLoaded = true;
        if (!this.doc.isDestroyed && (!isStored || this.#edits > edits)) this.#saving.changed();
      } else await this.#takeIn();
    }
    // The document may have changed while a thread was reading it.
    this.storedChanged().catch((error: unknown) => this.#context.onFailure(error, this));
    this.#dropLater();
  }

  /** Adds edits that were made apart, and notes the lines that both sides have changed. */
  #unite(update: Uint8Array, known: Uint8Array, origin: Editor | OtherNode): void {
    const before = snapshot(this.doc);
    applyUpdate(this.doc, update, origin);
    const { digest } = this.#context;
    const { ds } = decodeUpdate(update);
    const theirs = createSnapshot(ds, decodeStateVector(known));
    // The person may have typed since the editor told its state.
    const editor = editsOfAll([theirs, createSnapshot(ds, parseUpdateMeta(update).to)]);
    const hasRevision = (revision: Revision) => this.#stored.shows(revision);
    // Two nodes would each take back the guess of the other one.
    if (origin instanceof Editor && takeBackGuesses(this.doc, { page: before, editor, hasRevision }, digest))
      return;
    noteClashes(this.doc, [before, theirs], digest);
  }

  /** Adds a version to the history, once a minute while people edit, and when the last one has left. */
  #addVersion(): void {
    const { clock, limits } = this.#context;
    if (clock.monotonic() - this.#versionAtMs < limits.versionMs && !this.#lacksVersion) return;
    this.#versionAtMs = clock.monotonic();
    const by = parseOnBehalfOf(this.#author)?.name;
    addVersion(this.doc, {
      timeMs: clock.now(),
      by: by === undefined ? [] : [by],
      nameOf: (client) => this.#names.get(client),
    });
    this.#versionEdits = this.#edits;
  }

  /** The page may still lack something afterwards, because the document can change meanwhile. */
  #takeIn(): Promise<void> {
    this.#takingIn ??= this.#stored
      .takeIn(this.doc, {
        mustHaveRoom: () => this.#mustHaveRoom(),
        onTaken: (isSame) => this.#tookIn(isSame),
      })
      .finally(() => {
        this.#takingIn = undefined;
      });
    return this.#takingIn;
  }

  /** A page with changes that are not stored always has room: it needs the stored text to store them. */
  #mustHaveRoom(): void {
    const { opener, refusalOfMemory } = this.#context;
    if (this.#isLoaded && !this.#saving.isDone) return;
    const refused = refusalOfMemory(opener);
    if (refused === undefined) return;
    // The other editors connect again, and open the page at their own cost.
    if (this.#isLoaded) this.#context.onIdle(this);
    throw refused;
  }

  #tookIn(isSame: boolean): void {
    this.#isLoaded = true;
    if (isSame) this.#storedEdits = this.#edits;
    // A page that nobody has edited is not stored, whatever its form.
    const isEdited = this.#edits > this.#storedEdits;
    this.#saving.storedElsewhere(isEdited ? 'earlier changes' : 'everything');
  }

  #edited(update: Uint8Array, origin: unknown): void {
    const { memory, opener } = this.#context;
    this.#bytesMax += update.length;
    memory.grew(this.doc, update.length, origin instanceof Editor ? origin.tenant : opener);
    this.#audience.edited(update, origin);
    if (origin === storedOrigin) return;
    this.#edits += 1;
    if (origin instanceof OtherNode) this.#author = origin.author || this.#author;
    else this.#others.sendEdit(update);
    if (this.#isLoaded) this.#saving.changed();
  }

  #moved({ added, removed, updated }: PresenceChange, origin: unknown): void {
    const clients = [...added, ...updated, ...removed];
    this.#audience.moved(clients);
    const author = origin instanceof Editor ? formatOnBehalfOf(origin.principal) : '';
    if (!(origin instanceof OtherNode))
      this.#others.sendPresence(encodeAwarenessUpdate(this.awareness, clients), author);
    const user = parseOnBehalfOf(origin instanceof OtherNode ? origin.shown : author)?.name;
    for (const client of [...added, ...updated]) {
      const name = user ?? nameIn(this.awareness.getStates().get(client));
      if (name !== undefined) this.#names.set(client, name);
    }
  }

  async #save(): Promise<void> {
    const { clock } = this.#context;
    for (let attempt = 0; attempt < overtakenMax; attempt++) {
      if (attempt > 0) await pause(clock, attempt * overtakenMs);
      if (!this.#stored.isTaken) await this.#takeIn();
      if (this.doc.isDestroyed) return;
      if (this.#edits === this.#storedEdits && !this.#lacksVersion) return;
      this.#addVersion();
      const [edits, state] = [this.#edits, snapshot(this.doc)];
      const edit = await this.#stored.edit(this.doc);
      if (edit === undefined) continue;
      const outcome = await this.#write(edit);
      if (outcome !== 'elsewhere' && outcome.kind === 'failed') {
        if (outcome.error.code === 'conflict') continue;
        throw outcome.error;
      }
      if (outcome !== 'elsewhere') this.#stored.wrote(outcome.revision, state);
      this.#storedEdits = edits;
      return;
    }
    throw overtaken();
  }

  /** A follower forwards plain edits to the leader. The leader itself has to write a document with attachments. */
  async #write(edit: DocumentEdit): Promise<EditOutcome | 'elsewhere'> {
    const author = this.#author;
    try {
      const edits = [signed(edit, parseOnBehalfOf(author))];
      const [outcome] = await this.database.edit(edits, { onBehalfOf: author });
      return outcome!;
    } catch (error) {
      const leader = this.#context.leader(this.database.name);
      if (!(error instanceof TercetError) || error.code !== 'not_leader' || leader === undefined) throw error;
      if (leader !== this.#context.node && (await this.#others.storeAt(leader))) return 'elsewhere';
      throw error;
    }
  }

  #failed(error: unknown): void {
    this.#context.onFailure(error, this);
    if (!(error instanceof TercetError) || (error.status >= 500 && error.code !== 'quota_exceeded')) return;
    for (const editor of this.#editors) editor.send(refusal(`The text cannot be stored: ${error.reason}`));
    // No later attempt would do better, and nobody is here who could change the text.
    if (this.#editors.size === 0) this.#context.onIdle(this);
  }

  #dropLater(): void {
    const { clock, limits, onIdle } = this.#context;
    if (!this.#isLoaded || this.doc.isDestroyed || !this.isIdle || this.#cancelDrop !== undefined) return;
    this.#cancelDrop = clock.after(limits.lingerMs, () => {
      this.#cancelDrop = undefined;
      if (this.isIdle) onIdle(this);
    });
  }
}

/** The name that an editor shows, by the habit of all editors for Yjs. */
function nameIn(state: { readonly user?: { readonly name?: unknown } } | undefined): string | undefined {
  const name = state?.user?.name;
  return typeof name === 'string' ? name.slice(0, nameLengthMax) : undefined;
}

function overtaken(): TercetError {
  return failure('conflict', 'Others write the document all the time.');
}

function signed(edit: DocumentEdit, author: Principal | undefined): DocumentEdit {
  return { ...edit, user: author?.name, author };
}
