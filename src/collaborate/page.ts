/**
 * A document that is open for live editing on this node: the shared text, and everybody who sees it.
 *
 *     editor ──► page ──► the other editors, the other nodes ──► stored after a pause
 *
 * 1. Nothing is stored before the stored state was read. So a page that could not be loaded never replaces the document.
 * 2. A page stays in memory until everything is stored and its last editor has been away for some time.
 * 3. A page outlasts the replica of its database, and stores its text in the replica that follows.
 */

import { uint32 } from 'lib0/random';
import { Awareness, encodeAwarenessUpdate } from 'y-protocols/awareness';
import {
  createDeleteSet,
  createSnapshot,
  type Doc,
  decodeStateVector,
  encodeSnapshot,
  encodeStateAsUpdate,
  snapshot,
} from 'yjs';
import { isDatabaseMember, onlyReads } from '../access/database-security.ts';
import { formatOnBehalfOf, parseOnBehalfOf } from '../access/on-behalf-of.ts';
import type { InputOf } from '../database/conflicts/merge-jobs.ts';
import { runJob, textWeight } from '../database/conflicts/merge-queue.ts';
import type { Database } from '../database/database.ts';
import type { DocumentEdit, EditOutcome } from '../database/model.ts';
import type { EditSteps } from '../document/text/edit-steps.ts';
import { hasGuessBeyond } from '../document/text/text-sources.ts';
import { authorsOfKind } from '../document/text/text-states.ts';
import { failure, TercetError } from '../errors/errors.ts';
import { pause } from '../runtime/pause.ts';
import type { Clock } from '../runtime/ports.ts';
import type { Tenant } from '../runtime/time-slices.ts';
import { within } from '../runtime/within.ts';
import type { Principal } from '../services/services.ts';
import { Audience } from './audience.ts';
import { Editor } from './editor.ts';
import { type LiveLimits, tooManyPieces, tooMuch } from './limits.ts';
import { type PresenceChange, refusal } from './messages.ts';
import { type Change, OpenText, stepsOf } from './open-text.ts';
import { type Frame, OtherNode, OtherNodes } from './other-nodes.ts';
import type { PageMemory } from './page-memory.ts';
import { Saving } from './saving.ts';
import { StoredText, storedOrigin } from './stored-text.ts';

/** How often one attempt to store the page begins again because somebody else has written the document. */
const overtakenMax = 10;
/** Another node's write may take a moment to arrive here. Each attempt waits longer by this time. */
const overtakenMs = 50;
const nameLengthMax = 200;
/** The leader has another state than this node, or it has too much to do. */
const passingStatuses: ReadonlySet<number> = new Set([404, 409, 429]);

export interface PageContext {
  readonly database: () => Database;
  readonly id: string;
  readonly node: string;
  readonly clock: Clock;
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
  readonly id: string;
  readonly #text = new OpenText((change) => this.#edited(change));
  readonly doc: Doc = this.#text.doc;
  readonly awareness = new Awareness(this.doc);
  /** Resolves when the stored state is in the page. Rejects when it cannot be read; the page is then of no use. */
  readonly loaded: Promise<void>;
  readonly #context: PageContext;
  readonly #tenant: Tenant;
  readonly #editors = new Set<Editor>();
  readonly #audience: Audience;
  readonly #stored: StoredText;
  readonly #others: OtherNodes;
  readonly #saving: Saving;
  #isLoaded = false;
  /** The value of `#edits` when the database refused the text. */
  #refusedEdits: number | undefined;
  #takingIn: Promise<void> | undefined;
  #isFollowing = false;
  /** Ends when the node has made its own edits: versions, and what follows from edits that were made apart. */
  #amending = Promise.resolve();
  /** Its range marks the state as one that names its guesses (document/text/unnamed-guesses.ts). */
  readonly #versionAuthor = authorsOfKind + uint32();
  /** Counts the edits that were made here or on other nodes. */
  #edits = 0;
  /** The value of `#edits` after the latest edit of an editor here, and after the latest one from another node. */
  readonly #latest = { here: 0, elsewhere: 0 };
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
    const { clock, id, limits } = context;
    const { name } = context.database();
    const tenant = `database:${name}` as const;
    this.#tenant = tenant;
    this.id = id;
    // The node itself is no editor.
    this.awareness.setLocalState(null);
    this.#audience = new Audience({ editors: this.#editors, awareness: this.awareness, tenant, ...context });
    this.#stored = new StoredText(context, this.#text);
    this.#others = new OtherNodes({
      ...context,
      page: { database: name, id },
      doc: this.doc,
      awareness: this.awareness,
      author: () => this.#author,
      editors: () => this.#editors,
      edit: async (updates, node) => this.edit(await stepsOf(updates, tenant), node),
      meet: async (update, node, known) => this.#meet(await stepsOf([update], tenant), node, known),
      inTurn: (work) => this.#text.inTurn(tenant, work),
      taken: () => this.#stored.taken,
      onTaken: (taken) => this.#stored.adopt(taken),
      onChange: () => this.#saving.lookAgain(),
    });
    this.#saving = new Saving({
      clock,
      limits,
      turn: () => this.#others.open.filter((other) => other < context.node).length,
      save: () => this.#save(),
      onStored: () => this.#dropLater(),
      onFailure: (error) => this.#failed(error),
    });
    this.doc.on('update', (_update, origin) =>
      context.memory.grew(this.#text.memoryBytes, origin instanceof Editor ? origin.tenant : context.opener),
    );
    this.awareness.on('update', (change: PresenceChange, origin: unknown) => this.#moved(change, origin));
    this.loaded = this.#load();
  }

  get database(): Database {
    return this.#context.database();
  }

  get opener(): Tenant | undefined {
    return this.#context.opener;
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

  /** Whether the database has refused the text as it reads now. */
  get isRefused(): boolean {
    return this.#refusedEdits === this.#edits;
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

  /** Whether the last editor here has left, and no version has the edits. Another node with the page looks after its own editors. */
  get #lacksVersion(): boolean {
    const edits = this.#others.open.length === 0 ? this.#edits : this.#latest.here;
    return this.#editors.size === 0 && edits > this.#versionEdits;
  }

  /** A version alone must not bring a deleted document back. */
  get #needsSaving(): boolean {
    if (this.doc.isDestroyed) return false;
    if (Math.max(this.#latest.here, this.#latest.elsewhere) > this.#storedEdits) return true;
    return (this.#edits > this.#storedEdits || this.#lacksVersion) && !this.#stored.isDeleted;
  }

  has(edits: EditSteps, { tenant }: Editor): Promise<boolean> {
    return this.#text.inTurn(tenant, () => this.#text.has(edits));
  }

  betweenChanges(work: () => void, { tenant }: Editor): Promise<void> {
    return this.#text.inTurn(tenant, work);
  }

  show(bytes: number, { tenant }: Editor): void {
    const { memory } = this.#context;
    if (memory.isBeyondFree(bytes, tenant)) this.#mustHaveShare(tenant);
    memory.showed(bytes, tenant);
  }

  #mustHaveShare(user: Tenant): void {
    const refused = this.#context.refusalOfMemory(user);
    if (refused !== undefined) throw refused;
  }

  /**
   * @param known the state vector of a sender that has made the edits apart. The lines that both sides have changed get a note
   * @throws TercetError when an editor exceeds a limit; Error of any kind when the edits do not fit together
   */
  edit(edits: EditSteps, origin: Editor | OtherNode, known?: Uint8Array): Promise<void> {
    const tenant = origin instanceof Editor ? origin.tenant : this.#tenant;
    const apply = () =>
      origin instanceof Editor ? this.#applyOf(origin, edits) : this.#text.apply(edits, { origin, tenant });
    if (known === undefined) return this.#text.inTurn(tenant, apply);
    return this.#amend(async () => {
      const reunion = await this.#text.inTurn(tenant, async () => {
        const fit = origin instanceof Editor ? this.#fitOf(edits, known) : 'new';
        if (origin instanceof Editor && fit !== 'new' && fit !== 'outdated') return origin.turnAway(fit);
        const [before, count] = [snapshot(this.doc), this.#edits];
        await apply();
        if (before.sv.size === 0 || this.#edits === count) return undefined;
        const after = encodeSnapshot(snapshot(this.doc));
        return { before: encodeSnapshot(before), after, isOutdated: fit === 'outdated' };
      });
      if (reunion !== undefined)
        await this.#addOwn('reunionEdits', (page) => ({ ...reunion, page, known, reach: edits.reach }));
    });
  }

  /** Whether the page has a guess that a text with this state vector lacks. The words may be in both, from different edits. */
  hasGuessBeyond(known: Uint8Array): boolean {
    return hasGuessBeyond(this.doc, createSnapshot(createDeleteSet(), decodeStateVector(known)));
  }

  /** How the edits of a returning editor stand to the page. The page never merges rival guesses: only the stored revisions can tell how. */
  #fitOf({ origin }: EditSteps, known: Uint8Array): 'new' | 'outdated' | 'awaited' | 'apart' {
    const { guessed, hasGuess, isWhole, wasStored } = origin;
    const hasRival = this.hasGuessBeyond(known);
    const isRelated = [...decodeStateVector(known).keys()].some((author) => this.doc.store.clients.has(author));
    // The page has begun anew, as when a client has dropped the state that the editor has.
    if (hasRival && wasStored && !isRelated) return hasGuess ? 'awaited' : 'apart';
    if (!hasGuess) return 'new';
    const standing = guessed === undefined ? 'awaited' : this.#stored.standingOf(guessed);
    if (standing !== 'shown') return hasRival ? standing : 'new';
    return isWhole ? 'outdated' : wasStored ? 'awaited' : 'apart';
  }

  /** Two pages that each have a guess of their own might double its words. They get the edits of each other from the stored merge. */
  async #meet(edits: EditSteps, node: OtherNode, known: Uint8Array): Promise<boolean> {
    if (edits.origin.hasGuess && this.hasGuessBeyond(known)) return false;
    await this.edit(edits, node, known);
    return true;
  }

  async #applyOf(editor: Editor, edits: EditSteps): Promise<void> {
    const { limits, memory } = this.#context;
    const { tenant } = editor;
    const text = this.#text;
    const mustGoOn = (spentMs: number, more = 0) => {
      if (!editor.isHeard) throw failure('forbidden', 'The editor is closed.');
      if (text.pieces + more > limits.piecesMax) throw tooManyPieces();
      if (spentMs > limits.editTimeMsMax)
        throw tooMuch('liveEditTimeMsMax', 'The change takes longer than liveEditTimeMsMax allows.');
    };
    mustGoOn(0, edits.pieces);
    if (text.isLongerThan(limits.stateBytesMax - edits.bytes))
      throw tooMuch('liveStateBytesMax', 'The text and its history are too long.');
    this.#mustHaveShare(tenant);
    try {
      await text.apply(edits, { origin: editor, tenant, mustGoOn });
    } finally {
      // Edits that follow unknown ones take memory without a change of the text.
      memory.grew(text.memoryBytes, tenant);
    }
  }

  /** Runs work that ends with edits of the node, after all earlier such work. */
  #amend(work: () => Promise<void>): Promise<void> {
    const amending = this.#amending.then(work);
    // The caller hears of a failure.
    this.#amending = amending.catch(() => {});
    return amending;
  }

  /**
   * Lets a thread make edits in a copy of the page, and adds them. If that fails, the text goes on without them.
   * @returns the number by which {@link #edits} has grown through them
   */
  async #addOwn<Name extends 'reunionEdits' | 'versionEdits'>(
    name: Name,
    inputOf: (page: Uint8Array) => InputOf<Name>,
  ): Promise<number> {
    const [tenant, text] = [this.#tenant, this.#text];
    const read = () => ({ input: inputOf(encodeStateAsUpdate(this.doc)), weight: text.bytes * textWeight });
    try {
      const edits = (await runJob({ tenant, name, read })) as EditSteps;
      return await text.inTurn(tenant, async () => {
        const count = this.#edits;
        await text.apply(edits, { origin: this, tenant });
        return this.#edits - count;
      });
    } catch (error) {
      this.#context.onFailure(error, this);
      return 0;
    }
  }

  /** Refuses everybody but members, and asks the functions of design documents. Returns no promise for a writer if there are none. */
  refusalFor(principal: Principal): Promise<TercetError | undefined> | undefined {
    if (!isDatabaseMember(principal, this.database.security())) return Promise.resolve(onlyReads());
    return this.database.hasValidation ? this.#judge(principal) : undefined;
  }

  async #judge(principal: Principal): Promise<TercetError | undefined> {
    for (let attempt = 0; attempt < overtakenMax; attempt++) {
      if (!this.#stored.isTaken) await this.#takeIn();
      const edit = await this.#stored.edit();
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

  serve(from: string, frame: Frame): Promise<Uint8Array> {
    return this.#others.serve(from, frame);
  }

  saveNow(): Promise<boolean> {
    return this.#saving.saveNow();
  }

  /** Ends the page. Changes that are not stored are given up. */
  close(code: number, reason: string): void {
    this.#cancelDrop?.();
    this.#saving.close();
    this.#others.close();
    for (const editor of this.#editors) editor.close(code, reason);
    this.doc.destroy();
    this.#context.memory.release();
  }

  async #load(): Promise<void> {
    const { clock, limits } = this.#context;
    // A page that is open elsewhere has more than the document. A slow node need not be waited for: it is never too late to join.
    await within(clock, limits.joinMsMax, this.#others.join());
    while (!this.#isLoaded && !this.doc.isDestroyed) {
      if (this.#stored.isTaken) {
        const edits = this.#edits;
        const isStored = await this.#stored.hasAll();
        this.#isLoaded = true;
        if (!this.doc.isDestroyed && (!isStored || this.#edits > edits)) this.#saving.changed();
      } else await this.#takeIn();
    }
    // The document may have changed while a thread was reading it.
    this.storedChanged().catch((error: unknown) => this.#context.onFailure(error, this));
    this.#dropLater();
  }

  /** Adds a version to the history, once a minute while people edit, and when the last one has left. */
  async #addVersion(): Promise<void> {
    const { clock, limits } = this.#context;
    if (clock.monotonic() - this.#versionAtMs < limits.versionMs && !this.#lacksVersion) return;
    this.#versionAtMs = clock.monotonic();
    const user = parseOnBehalfOf(this.#author)?.name;
    const version = {
      client: this.#versionAuthor,
      timeMs: clock.now(),
      by: user === undefined ? [] : [user],
    };
    let named = this.#edits;
    const own = await this.#addOwn('versionEdits', (page) => {
      named = this.#edits;
      const authors = [...this.#names].filter(([client]) => this.doc.store.clients.has(client));
      return { ...version, page, names: new Map(authors) };
    });
    this.#versionEdits = named + own;
  }

  /** The page may still lack something afterwards, because the document can change meanwhile. */
  #takeIn(): Promise<void> {
    this.#takingIn ??= this.#stored
      .takeIn({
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
    this.#saving.storedElsewhere(this.#needsSaving ? 'earlier changes' : 'everything');
  }

  #edited(change: Change): void {
    const { isTidying, origin, updates } = change;
    this.#audience.edited(change);
    if (origin === storedOrigin) return;
    if (!(origin instanceof OtherNode)) this.#others.sendChange(updates);
    // A revision would give writers over HTTP a conflict, and bring a deleted document back.
    if (isTidying) return;
    this.#edits += 1;
    if (origin instanceof OtherNode) {
      this.#author = origin.author || this.#author;
      this.#latest.elsewhere = this.#edits;
    } else if (origin instanceof Editor) {
      this.#author = formatOnBehalfOf(origin.principal);
      this.#latest.here = this.#edits;
    }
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
      if (!this.#needsSaving) return;
      await this.#amend(() => this.#addVersion());
      const { editing, edits, state } = await this.#text.inTurn(this.#tenant, () => ({
        edits: this.#edits,
        state: snapshot(this.doc),
        editing: this.#needsSaving ? this.#stored.edit() : undefined,
      }));
      const edit = await editing;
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

  /** A follower forwards plain edits to the leader. The leader itself has to write a merge, or a document with attachments. */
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
    if (!isRefusalOfText(error)) return;
    this.#refusedEdits = this.#edits;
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

/** Whether a write would fail again as long as the text stays the same. */
function isRefusalOfText(error: unknown): error is TercetError {
  if (!(error instanceof TercetError)) return false;
  return error.code === 'quota_exceeded' || (error.status < 500 && !passingStatuses.has(error.status));
}

function overtaken(): TercetError {
  return failure('conflict', 'Others write the document all the time.');
}

function signed(edit: DocumentEdit, author: Principal | undefined): DocumentEdit {
  return { ...edit, user: author?.name, author };
}
