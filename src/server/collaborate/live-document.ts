/**
 * A document that is open for collaborative editing on this node: its Yjs text in memory, its editors, its peers and
 * its autosave. `LiveDocumentRegistry` opens and closes it.
 *
 *     editor ──► live document ──► the other editors, the other nodes ──► stored after a pause
 *
 * 1. Nothing is stored before the stored state was read. So a live document that could not be loaded never replaces the stored document.
 * 2. A live document stays in memory until everything is stored and its last editor has been away for some time.
 * 3. A live document outlasts the replica of its database, and stores its text in the replica that follows.
 * 4. A live document ends when its text is erased, and takes no state from the other side of an erasure (document/text/text-erasures.ts).
 */

import { uint32 } from 'lib0/random';
import { Awareness, encodeAwarenessUpdate } from 'y-protocols/awareness';
import {
  createDeleteSet,
  createSnapshot,
  type Doc,
  decodeSnapshot,
  decodeStateVector,
  encodeSnapshot,
  encodeStateAsUpdate,
  snapshot,
} from 'yjs';
import { databaseStampOf } from '../../core/document/text/database-stamps.ts';
import type { LostWords } from '../../core/document/text/lost-words.ts';
import { lacksRichTextFlag } from '../../core/document/text/rich-text.ts';
import { needsRichTextRepair } from '../../core/document/text/rich-text-join.ts';
import type { YjsUpdateFragments } from '../../core/document/text/split-updates.ts';
import {
  hasEditsBesideErasures,
  predatesTextErasure,
  predatesTextErasureOrDeletion,
} from '../../core/document/text/text-erasures.ts';
import { hasInferredTextEditSince } from '../../core/document/text/text-provenance.ts';
import { yjsAuthorCategoryOf, yjsClientIdRangeSize } from '../../core/document/text/yjs-snapshots.ts';
import { failure, TercetError } from '../../core/errors/errors.ts';
import { sha256Digest128 } from '../../core/runtime/digest.ts';
import { sleepOnClock } from '../../core/runtime/sleep.ts';
import type { Tenant } from '../../core/runtime/time-slices.ts';
import { awaitWithTimeout } from '../../core/runtime/timeouts.ts';
import type { Principal } from '../../replication/services/node-services.ts';
import type { MergeJobInput } from '../../storage/database/conflicts/merge-jobs.ts';
import { scheduleMergeJob, textMergeWeightPerByte } from '../../storage/database/conflicts/merge-queue.ts';
import type { Database } from '../../storage/database/database.ts';
import type { DocumentEdit, EditOutcome } from '../../storage/database/model.ts';
import { readUnlessDamaged } from '../../storage/store/damaged-values.ts';
import { isDatabaseMember, readOnlyAccessError } from '../access/database-security.ts';
import { formatOnBehalfOfHeader, parseOnBehalfOfHeader } from '../access/on-behalf-of.ts';
import { AutosaveScheduler } from './autosave-scheduler.ts';
import { EditorBroadcaster } from './editor-broadcaster.ts';
import { EditorConnection } from './editor-connection.ts';
import { encodeEditRefusalMessage, type PresenceChange } from './editor-messages.ts';
import { liveEditingLimitError, tooManyYjsItemsError } from './limits.ts';
import type { LiveDocumentMemoryAccount } from './live-document-memory.ts';
import {
  LiveDocumentPeerNode,
  LiveDocumentPeers,
  type LiveDocumentPeersContext,
  type LiveEditingPeerFrame,
} from './live-document-peers.ts';
import {
  LiveDocumentStorage,
  type LiveDocumentStorageContext,
  yjsOriginOfStoredEdits,
} from './live-document-storage.ts';
import {
  type AppliedTextChange,
  scheduleYjsUpdateSplitJob,
  TimeSlicedYjsDoc,
  type YjsEditOriginAndTenant,
} from './time-sliced-yjs-doc.ts';

/** How often one attempt to store the live document begins again because somebody else has written the stored document. */
const conflictAttemptsMax = 10;
/** Another node's write may take some time to arrive here. Each attempt waits longer by this time. */
const conflictBackoffMs = 50;
const nameLengthMax = 200;
/** The leader has another state than this node, or it has too much to do. */
const transientStatuses: ReadonlySet<number> = new Set([404, 409, 429]);

export interface LiveDocumentContext
  extends LiveDocumentStorageContext,
    Pick<LiveDocumentPeersContext, 'clock' | 'onDefect' | 'peers' | 'request' | 'stamp'> {
  readonly node: string;
  /** The user who has opened the live document. Undefined when another node has asked for it. */
  readonly opener: Tenant | undefined;
  readonly memory: LiveDocumentMemoryAccount;
  /** The error for a user whose live documents may not grow. */
  readonly memoryQuotaError: (user: Tenant | undefined) => TercetError | undefined;
  /** The name of the node that leads a database, if it has a leader that is known. */
  readonly leader: (database: string) => string | undefined;
  readonly onFailure: (error: unknown, liveDocument: LiveDocument) => void;
  /** Called when the live document can be dropped. */
  readonly onIdle: (liveDocument: LiveDocument) => void;
  /** Called when the live document has to be dropped, with all that it has not stored. */
  readonly onErased: (liveDocument: LiveDocument) => void;
}

export class LiveDocument {
  readonly id: string;
  readonly #text = new TimeSlicedYjsDoc((change) => this.#onTextChange(change));
  readonly doc: Doc = this.#text.doc;
  readonly awareness = new Awareness(this.doc);
  /** Resolves when the stored state is in the text. Rejects when it cannot be read, and this object is then of no use. */
  readonly loaded: Promise<void>;
  readonly #context: LiveDocumentContext;
  readonly #tenant: Tenant;
  readonly #editors = new Set<EditorConnection>();
  readonly #broadcaster: EditorBroadcaster;
  readonly #stored: LiveDocumentStorage;
  readonly #peers: LiveDocumentPeers;
  readonly #saveScheduler: AutosaveScheduler;
  #isLoaded = false;
  /** The value of `#edits` when the database refused the text. */
  #refusedEdits: number | undefined;
  #loadingStored: Promise<void> | undefined;
  #isFollowing = false;
  /** Ends when the node has made its own edits: versions, and what follows from edits that were made apart. */
  #amending = Promise.resolve();
  /** The words that have gone with their blocks, and have no record in `clashes` yet. */
  #lostWords: readonly LostWords[] = [];
  /** Its range shows that the CRDT state names its inferred edits (document/text/legacy-inferred-edits.ts). */
  readonly #versionAuthor = yjsClientIdRangeSize + uint32();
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

  constructor(context: LiveDocumentContext) {
    this.#context = context;
    const { clock, id, limits } = context;
    const { name } = context.database();
    const tenant = `database:${name}` as const;
    this.#tenant = tenant;
    this.id = id;
    // The node itself is no editor.
    this.awareness.setLocalState(null);
    this.#broadcaster = new EditorBroadcaster({
      editors: this.#editors,
      awareness: this.awareness,
      tenant,
      ...context,
    });
    this.#stored = new LiveDocumentStorage(context, this.#text);
    this.#peers = new LiveDocumentPeers({
      ...context,
      key: { database: name, id },
      doc: this.doc,
      awareness: this.awareness,
      author: () => this.#author,
      editors: () => this.#editors,
      edit: async (updates, node) => this.edit(await scheduleYjsUpdateSplitJob(updates, tenant), node),
      takeWholeState: async (updates, node) =>
        this.#takeWholeState(await scheduleYjsUpdateSplitJob(updates, tenant), node),
      mergeOnJoin: async (update, node, known) =>
        this.#mergeOnJoin(await scheduleYjsUpdateSplitJob([update], tenant), node, known),
      runExclusive: (work) => this.#text.runExclusive(tenant, work),
      loadedRevisions: () => this.#stored.loadedRevisions,
      onLoadedRevisions: (loaded) => this.#stored.adopt(loaded),
      onChange: () => this.#saveScheduler.reschedule(),
    });
    this.#saveScheduler = new AutosaveScheduler({
      clock,
      limits,
      rank: () => this.#peers.open.filter((other) => other < context.node).length,
      save: () => this.#save(),
      onStored: () => this.#dropLater(),
      onFailure: (error) => this.#failed(error),
    });
    this.doc.on('update', (_update, origin) =>
      context.memory.accountTextSize(
        this.#text.memoryBytes,
        origin instanceof EditorConnection ? origin.tenant : context.opener,
      ),
    );
    this.awareness.on('update', (change: PresenceChange, origin: unknown) => this.#onPresenceChange(change, origin));
    this.loaded = this.#load();
  }

  get database(): Database {
    return this.#context.database();
  }

  get opener(): Tenant | undefined {
    return this.#context.opener;
  }

  get editors(): ReadonlySet<EditorConnection> {
    return this.#editors;
  }

  /** Whether nobody is here and everything is stored. */
  get isIdle(): boolean {
    return this.#editors.size === 0 && this.#saveScheduler.isDone;
  }

  /** Whether the live document can be dropped at once, to free the memory that this user pays for. */
  isEvictableFor(user: Tenant): boolean {
    return this.#isLoaded && this.isIdle && this.#context.memory.isPaidBy(user);
  }

  get hasPendingEdits(): boolean {
    return this.#text.hasPendingEdits;
  }

  get hasUnstored(): boolean {
    return !this.#saveScheduler.isDone;
  }

  /** Whether the text was stored with all its edits, and its document is deleted since. */
  get isRemovedFromStorage(): boolean {
    if (!this.#isLoaded || !hasEditsBesideErasures(this.doc)) return false;
    return readUnlessDamaged(() => !this.#needsSaving && this.#stored.isDeleted) === true;
  }

  get isFailing(): boolean {
    return this.#saveScheduler.isFailing;
  }

  /** Whether the database has refused the text as it reads now. */
  get isRefused(): boolean {
    return this.#refusedEdits === this.#edits;
  }

  enter(editor: EditorConnection): void {
    this.#cancelDrop?.();
    this.#cancelDrop = undefined;
    this.#editors.add(editor);
  }

  leave(editor: EditorConnection): void {
    this.#editors.delete(editor);
    if (this.#lacksVersion) this.#saveScheduler.changed();
    this.#dropLater();
  }

  /** Whether the last editor here has left, and no version has the edits. Each other node looks after its own editors. */
  get #lacksVersion(): boolean {
    const edits = this.#peers.open.length === 0 ? this.#edits : this.#latest.here;
    return this.#editors.size === 0 && edits > this.#versionEdits;
  }

  /** A version alone must not bring a deleted document back. */
  get #needsSaving(): boolean {
    if (this.doc.isDestroyed) return false;
    if (Math.max(this.#latest.here, this.#latest.elsewhere) > this.#storedEdits) return true;
    return (this.#edits > this.#storedEdits || this.#lacksVersion) && !this.#stored.isDeleted;
  }

  has(edits: YjsUpdateFragments, { tenant }: EditorConnection): Promise<boolean> {
    return this.#text.runExclusive(tenant, () => this.#text.has(edits));
  }

  betweenChanges(work: () => void, { tenant }: EditorConnection): Promise<void> {
    return this.#text.runExclusive(tenant, work);
  }

  accountPresence(bytes: number, { tenant }: EditorConnection): void {
    const { memory } = this.#context;
    if (memory.exceedsFreePresence(bytes, tenant)) this.#checkMemoryQuota(tenant);
    memory.accountPresence(bytes, tenant);
  }

  #checkMemoryQuota(user: Tenant): void {
    const refused = this.#context.memoryQuotaError(user);
    if (refused !== undefined) throw refused;
  }

  /**
   * @param known the state vector of a sender that has made the edits apart. The lines that both sides have changed get a record in `clashes`
   * @throws TercetError when an editor exceeds a limit; Error of any kind when the edits do not fit together
   */
  edit(edits: YjsUpdateFragments, origin: EditorConnection | LiveDocumentPeerNode, known?: Uint8Array): Promise<void> {
    const tenant = origin instanceof EditorConnection ? origin.tenant : this.#tenant;
    const apply = () => {
      const source = { origin, tenant, known: known && decodeStateVector(known) };
      return origin instanceof EditorConnection
        ? this.#applyEditorUpdate(origin, edits, source)
        : this.#text.apply(edits, source);
    };
    if (known === undefined) return this.#text.runExclusive(tenant, apply);
    return this.#amend(async () => {
      const reconnect = await this.#text.runExclusive(tenant, async () => {
        const fit = origin instanceof EditorConnection ? this.#classifyReconnect(edits, known) : 'new';
        if (origin instanceof EditorConnection && fit !== 'new' && fit !== 'outdated')
          return origin.rejectReconnect(fit);
        const [before, count] = [snapshot(this.doc), this.#edits];
        await apply();
        if (before.sv.size === 0 || this.#edits === count) return undefined;
        const after = encodeSnapshot(snapshot(this.doc));
        return { before: encodeSnapshot(before), after, isOutdated: fit === 'outdated' };
      });
      if (reconnect !== undefined)
        await this.#applyJobEdits('computeReconnectRepairEdits', (liveState) => ({
          ...reconnect,
          liveState,
          known,
          sentSnapshot: edits.snapshot,
        }));
    });
  }

  /** Whether the text has an inferred edit that this state vector lacks. The words may be in both, from different edits. */
  hasInferredEditSince(known: Uint8Array): boolean {
    return hasInferredTextEditSince(this.doc, createSnapshot(createDeleteSet(), decodeStateVector(known)));
  }

  /** Whether an erasure lies between the text and a state with this state vector. */
  isAcrossErasure(known: Uint8Array): boolean {
    const [own, other] = [this.doc.store.clients, decodeStateVector(known)];
    return predatesTextErasureOrDeletion(other, own) || predatesTextErasureOrDeletion(own, other);
  }

  get erasuresStamp(): number {
    const authors = [...this.doc.store.clients.keys()].filter((author) => yjsAuthorCategoryOf(author) === 'erasure');
    const parts = { place: String(this.#context.stamp()), name: this.id, origin: authors.sort().join() };
    return databaseStampOf(parts, sha256Digest128);
  }

  /** What a person has typed without a connection is no part of an erased text, unless it comes with such a part. */
  bringsErasedEdits({ provenance }: YjsUpdateFragments, known: Uint8Array): boolean {
    // Texts that began over HTTP share a record, so the editor does not send that one.
    const hasOtherBeginning = provenance.beginsText && this.#sharesAuthorWith(known);
    const [own, other] = [this.doc.store.clients, decodeStateVector(known)];
    if (predatesTextErasureOrDeletion(other, own)) return !provenance.isOnlyTyped || hasOtherBeginning;
    // A compaction has taken away the `"yjs": null` that the editor knows of, so waiting for it would never end.
    const { inferredFor = [] } = provenance;
    return (
      predatesTextErasure(own, other) && inferredFor.length > 0 && this.#stored.loadStatusOf(inferredFor) === 'shown'
    );
  }

  #sharesAuthorWith(known: Uint8Array): boolean {
    return [...decodeStateVector(known).keys()].some((author) => this.doc.store.clients.has(author));
  }

  /** Rival inferred edits are never merged here: only the stored revisions can tell how to merge them. */
  #classifyReconnect({ provenance }: YjsUpdateFragments, known: Uint8Array): 'new' | 'outdated' | 'awaited' | 'apart' {
    if (predatesTextErasure(this.doc.store.clients, decodeStateVector(known))) return 'awaited';
    const { inferredFor, hasInferredEdit, isComplete, wasStored } = provenance;
    const hasRival = this.hasInferredEditSince(known);
    // The live document has begun anew, as when a client has dropped the state that the editor has.
    if (hasRival && wasStored && !this.#sharesAuthorWith(known)) return hasInferredEdit ? 'awaited' : 'apart';
    if (!hasInferredEdit) return 'new';
    const loadStatus = inferredFor === undefined ? 'awaited' : this.#stored.loadStatusOf(inferredFor);
    if (loadStatus !== 'shown') return hasRival ? loadStatus : 'new';
    return isComplete ? 'outdated' : wasStored ? 'awaited' : 'apart';
  }

  /** Two nodes with rival inferred edits might double words. They get each other's edits from the stored merge. */
  async #mergeOnJoin(edits: YjsUpdateFragments, node: LiveDocumentPeerNode, known: Uint8Array): Promise<boolean> {
    if (this.isAcrossErasure(known)) return false;
    if (edits.provenance.hasInferredEdit && this.hasInferredEditSince(known)) return false;
    await this.edit(edits, node, known);
    return true;
  }

  async #takeWholeState(edits: YjsUpdateFragments, node: LiveDocumentPeerNode): Promise<void> {
    const [own, other] = [this.doc.store.clients, decodeSnapshot(edits.snapshot).sv];
    if (predatesTextErasure(other, own) || predatesTextErasure(own, other))
      throw failure('service_unavailable', 'The text is erased on one of the two nodes.');
    await this.edit(edits, node);
  }

  async #applyEditorUpdate(
    editor: EditorConnection,
    edits: YjsUpdateFragments,
    source: YjsEditOriginAndTenant,
  ): Promise<void> {
    const { limits, memory } = this.#context;
    const { tenant } = editor;
    const text = this.#text;
    const mustGoOn = (spentMs: number, more = 0) => {
      if (!editor.isAcceptingMessages) throw failure('forbidden', 'The editor is closed.');
      if (text.pieces + more > limits.piecesMax) throw tooManyYjsItemsError();
      if (spentMs > limits.editTimeMsMax)
        throw liveEditingLimitError('liveEditTimeMsMax', 'The change takes longer than liveEditTimeMsMax allows.');
    };
    mustGoOn(0, edits.pieces);
    if (text.isLongerThan(limits.stateBytesMax - edits.bytes))
      throw liveEditingLimitError('liveStateBytesMax', 'The text and its history are too long.');
    this.#checkMemoryQuota(tenant);
    try {
      await text.apply(edits, { ...source, isReturningEditor: source.known !== undefined, mustGoOn });
    } finally {
      // Edits that follow unknown ones take memory without a change of the text.
      memory.accountTextSize(text.memoryBytes, tenant);
    }
  }

  /** Runs work that ends with edits of the node, after all earlier such work. */
  #amend(work: () => Promise<void>): Promise<void> {
    const amending = this.#amending.then(work);
    // The caller gets the failure.
    this.#amending = amending.catch(() => {});
    return amending;
  }

  /**
   * Lets a thread make edits in a copy of the live document, and adds them. If that fails, the text goes on without them.
   * @returns the number by which {@link #edits} has grown through them
   */
  async #applyJobEdits<
    Name extends 'computeReconnectRepairEdits' | 'computeHistoryVersionEdits' | 'computeRichTextRepairEdits',
  >(name: Name, inputOf: (liveState: Uint8Array) => MergeJobInput<Name>): Promise<number> {
    const [tenant, text] = [this.#tenant, this.#text];
    const read = () => ({ input: inputOf(encodeStateAsUpdate(this.doc)), weight: text.bytes * textMergeWeightPerByte });
    try {
      const edits = (await scheduleMergeJob({ tenant, name, read })) as YjsUpdateFragments;
      return await text.runExclusive(tenant, async () => {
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
    if (!isDatabaseMember(principal, this.database.security())) return Promise.resolve(readOnlyAccessError());
    return this.database.hasValidation ? this.#validate(principal) : undefined;
  }

  async #validate(principal: Principal): Promise<TercetError | undefined> {
    for (let attempt = 0; attempt < conflictAttemptsMax; attempt++) {
      if (!this.#stored.isUpToDate) await this.#loadStored();
      const edit = await this.#stored.edit();
      if (edit !== undefined) return this.database.refusalOf(withAuthor(edit, principal));
    }
    throw writeContentionError();
  }

  /** Somebody may have written the stored document. */
  async onStoredChange(): Promise<void> {
    if (!this.#isLoaded || this.#isFollowing) return;
    this.#isFollowing = true;
    try {
      while (!this.doc.isDestroyed && !this.#stored.isUpToDate) await this.#loadStored();
    } finally {
      this.#isFollowing = false;
    }
  }

  /** Resolves when a load that is running has ended, since it may find the text erased. Its caller gets its failure. */
  async afterLoading(): Promise<void> {
    await Promise.allSettled([this.#loadingStored]);
  }

  serve(from: string, frame: LiveEditingPeerFrame): Promise<Uint8Array> {
    return this.#peers.serve(from, frame);
  }

  saveNow(): Promise<boolean> {
    return this.#saveScheduler.saveNow();
  }

  /** Ends the live document. Changes that are not stored are given up. */
  close(code: number, reason: string): void {
    this.#cancelDrop?.();
    this.#saveScheduler.close();
    this.#peers.close();
    for (const editor of this.#editors) editor.close(code, reason);
    this.doc.destroy();
    this.#context.memory.release();
  }

  async #load(): Promise<void> {
    const { clock, limits } = this.#context;
    // Other nodes may have edits that are not stored. A slow node need not be waited for: it can still join later.
    await awaitWithTimeout(clock, limits.joinMsMax, this.#peers.join());
    while (!this.#isLoaded && !this.doc.isDestroyed) {
      if (this.#stored.isUpToDate) {
        const edits = this.#edits;
        const isStored = await this.#stored.hasAll();
        // Reading must make no revision, because that revision would outlive a concurrent purge.
        if (isStored) this.#storedEdits = this.#versionEdits = edits;
        this.#isLoaded = true;
        if (!this.doc.isDestroyed && (!isStored || this.#edits > edits)) this.#saveScheduler.changed();
      } else await this.#loadStored();
    }
    // The document may have changed while a thread was reading it.
    this.onStoredChange().catch((error: unknown) => this.#context.onFailure(error, this));
    this.#dropLater();
  }

  /** Adds a version to the history, once a minute while people edit, when the last one has left, and when a rich text begins. */
  async #addVersion(): Promise<void> {
    const { clock, limits } = this.#context;
    const isDue = clock.monotonic() - this.#versionAtMs >= limits.versionMs;
    if (!isDue && !this.#lacksVersion && !lacksRichTextFlag(this.doc)) return;
    this.#versionAtMs = clock.monotonic();
    const user = parseOnBehalfOfHeader(this.#author)?.name;
    const version = { client: this.#versionAuthor, timeMs: clock.now(), by: user === undefined ? [] : [user] };
    let named = this.#edits;
    const own = await this.#applyJobEdits('computeHistoryVersionEdits', (liveState) => {
      named = this.#edits;
      const authors = [...this.#names].filter(([client]) => this.doc.store.clients.has(client));
      return { ...version, liveState, names: new Map(authors) };
    });
    this.#versionEdits = named + own;
  }

  async #repairRichText(): Promise<void> {
    const lost = this.#lostWords;
    this.#lostWords = [];
    if (this.doc.isDestroyed || (lost.length === 0 && !needsRichTextRepair(this.doc))) return;
    await this.#applyJobEdits('computeRichTextRepairEdits', (liveState) => ({ liveState, lost }));
  }

  /** The live document may still lack something afterwards, because the stored document can change meanwhile. */
  #loadStored(): Promise<void> {
    this.#loadingStored ??= this.#stored
      .load({
        checkCapacity: () => this.#checkCapacity(),
        onLoaded: (isSame) => this.#onStoredLoaded(isSame),
        onErased: () => this.#context.onErased(this),
      })
      .finally(() => {
        this.#loadingStored = undefined;
      });
    return this.#loadingStored;
  }

  /** A live document with changes that are not stored may always grow: it needs the stored text to store them. */
  #checkCapacity(): void {
    const { opener, memoryQuotaError } = this.#context;
    if (this.#isLoaded && !this.#saveScheduler.isDone) return;
    const refused = memoryQuotaError(opener);
    if (refused === undefined) return;
    // The other editors connect again, and open the live document at their own cost.
    if (this.#isLoaded) this.#context.onIdle(this);
    throw refused;
  }

  #onStoredLoaded(isSame: boolean): void {
    if (isSame && !this.#isLoaded) this.#versionEdits = this.#edits;
    this.#isLoaded = true;
    if (isSame) this.#storedEdits = this.#edits;
    // A live document that nobody has edited is not stored, whatever its form.
    this.#saveScheduler.storedElsewhere(this.#needsSaving ? 'earlier changes' : 'everything');
  }

  #onTextChange(change: AppliedTextChange): void {
    const { isFormattingCleanup, lost, origin, updates } = change;
    this.#broadcaster.broadcastEdit(change);
    if (lost.length > 0) {
      this.#lostWords = this.#lostWords.concat(lost);
      // This cannot wait for a save, because another node may store the same edits without knowing of the loss.
      this.#amend(() => this.#repairRichText()).catch(this.#context.onDefect);
    }
    if (origin === yjsOriginOfStoredEdits) return;
    if (!(origin instanceof LiveDocumentPeerNode)) this.#peers.sendChange(updates);
    // A revision would give writers over HTTP a conflict, and bring a deleted document back.
    if (isFormattingCleanup) return;
    this.#edits += 1;
    if (origin instanceof LiveDocumentPeerNode) {
      this.#author = origin.author || this.#author;
      this.#latest.elsewhere = this.#edits;
    } else if (origin instanceof EditorConnection) {
      this.#author = formatOnBehalfOfHeader(origin.principal);
      this.#latest.here = this.#edits;
    }
    if (this.#isLoaded) this.#saveScheduler.changed();
  }

  #onPresenceChange({ added, removed, updated }: PresenceChange, origin: unknown): void {
    const clients = [...added, ...updated, ...removed];
    this.#broadcaster.broadcastPresence(clients);
    const author = origin instanceof EditorConnection ? formatOnBehalfOfHeader(origin.principal) : '';
    if (!(origin instanceof LiveDocumentPeerNode))
      this.#peers.sendPresence(encodeAwarenessUpdate(this.awareness, clients), author);
    const user = parseOnBehalfOfHeader(origin instanceof LiveDocumentPeerNode ? origin.presenceUser : author)?.name;
    for (const client of [...added, ...updated]) {
      const name = user ?? nameIn(this.awareness.getStates().get(client));
      if (name !== undefined) this.#names.set(client, name);
    }
  }

  async #save(): Promise<void> {
    const { clock } = this.#context;
    for (let attempt = 0; attempt < conflictAttemptsMax; attempt++) {
      if (attempt > 0) await sleepOnClock(clock, attempt * conflictBackoffMs);
      if (!this.#stored.isUpToDate) await this.#loadStored();
      if (!this.#needsSaving) return;
      await this.#amend(() => this.#repairRichText());
      await this.#amend(() => this.#addVersion());
      const { editing, edits, state } = await this.#text.runExclusive(this.#tenant, () => {
        this.#text.dropUnwantedHistory();
        return {
          edits: this.#edits,
          state: snapshot(this.doc),
          editing: this.#needsSaving ? this.#stored.edit() : undefined,
        };
      });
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
    throw writeContentionError();
  }

  /** A follower forwards plain edits to the leader. The leader itself has to write a merge, or a document with attachments. */
  async #write(edit: DocumentEdit): Promise<EditOutcome | 'elsewhere'> {
    const author = this.#author;
    try {
      const edits = [withAuthor(edit, parseOnBehalfOfHeader(author))];
      const [outcome] = await this.database.edit(edits, { onBehalfOf: author });
      return outcome!;
    } catch (error) {
      const leader = this.#context.leader(this.database.name);
      if (!(error instanceof TercetError) || error.code !== 'not_leader' || leader === undefined) throw error;
      if (leader !== this.#context.node && (await this.#peers.storeAt(leader))) return 'elsewhere';
      throw error;
    }
  }

  #failed(error: unknown): void {
    this.#context.onFailure(error, this);
    if (!isRefusalOfText(error)) return;
    this.#refusedEdits = this.#edits;
    for (const editor of this.#editors)
      editor.send(encodeEditRefusalMessage(`The text cannot be stored: ${error.reason}`));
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
  return error.code === 'quota_exceeded' || (error.status < 500 && !transientStatuses.has(error.status));
}

function writeContentionError(): TercetError {
  return failure('conflict', 'Others write the document all the time.');
}

function withAuthor(edit: DocumentEdit, author: Principal | undefined): DocumentEdit {
  return { ...edit, user: author?.name, author };
}
