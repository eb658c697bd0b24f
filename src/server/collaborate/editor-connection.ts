/** A node's side of one Yjs editor's WebSocket in live editing: reads its messages, checks its rights and limits. */

import { createDecoder, readVarUint, readVarUint8Array } from 'lib0/decoding';
import { WebSocket } from 'ws';
import { type Awareness, applyAwarenessUpdate, removeAwarenessStates } from 'y-protocols/awareness';
import { messageYjsSyncStep1, messageYjsSyncStep2 } from 'y-protocols/sync';
import { type Doc, encodeStateVector } from 'yjs';
import { limits as nodeLimits } from '../../core/config/config.ts';
import { exceedsJsonDepth } from '../../core/document/json/nesting.ts';
import {
  areRivalDatabaseStamps,
  type DatabaseStamps,
  encodeDatabaseStamps,
  findReplacedStamps,
  splitOffDatabaseStamps,
} from '../../core/document/text/database-stamps.ts';
import type { YjsUpdateFragments } from '../../core/document/text/split-updates.ts';
import { TercetError } from '../../core/errors/errors.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { ThreadEndedError } from '../../core/runtime/thread.ts';
import { type Tenant, yieldIfTimeSliceOver } from '../../core/runtime/time-slices.ts';
import type { AccessChangeListener } from '../../replication/services/live-editing.ts';
import type { Principal } from '../../replication/services/node-services.ts';
import { callAfterTokenExpiry } from '../access/token-expiry.ts';
import {
  encodeEditRefusalMessage,
  encodePresenceMessages,
  encodeYjsSyncRequest,
  encodeYjsSyncResponse,
  encodeYjsUpdateMessage,
  type PresenceChange,
  yjsAwarenessMessageType,
  yjsAwarenessQueryType,
  yjsSyncMessageType,
} from './editor-messages.ts';
import { isFormattingCleanupOnly } from './formatting-cleanup.ts';
import { type LiveEditingLimits, liveEditingLimitError, tooManyYjsItemsError } from './limits.ts';
import {
  countPresenceEntries,
  decodeNewPresenceEntries,
  encodePresenceUpdate,
  estimatePresenceBytes,
} from './presence.ts';
import { scheduleYjsUpdateSplitJob } from './time-sliced-yjs-doc.ts';

/** Codes with which connections close. An editor does not connect again after those from 4400 to 4499. */
export const editorWebSocketCloseCodes = {
  stopping: 1012,
  later: 1013,
  notUnderstood: 4400,
  notAllowed: 4403,
  gone: 4404,
  conflict: 4409,
  tooMuch: 4413,
} as const;

export const nodeLeavingWebSocketCloseReason = 'The node leaves the cluster: connect to another one.';
export const erasedWebSocketCloseReason = 'The text or its history is erased: open the document anew.';
const replacedReason =
  'The database was restored or created again, and lacks this text: close all its editors, and open it anew.';

/** An editor shows itself under one number, and gets a new one when its tab is loaded again. */
const clientsMax = 16;
/** A document remembers the number and the name of everybody who has been there. */
const clientBytes = 500;
/** About the bytes with which an editor names one author or one deleted range. */
const summaryBytesOfPiece = 4;

const messageTooBig = 1009;
const confirmMsMax = 1_000;

/** `ws` closes by itself when a message is too large, with a code after which editors send the same message again for ever. */
export class EditorWebSocket extends WebSocket {
  override close(code?: number, reason?: string | Buffer): void {
    if (code === messageTooBig) this.emit('tooLarge');
    else super.close(code, reason);
  }
}

interface EditedDocument {
  readonly doc: Doc;
  readonly awareness: Awareness;
  /** Whether some edits wait for others that the document lacks. */
  readonly hasPendingEdits: boolean;
  readonly erasuresStamp: number;
  hasInferredEditSince(known: Uint8Array): boolean;
  isAcrossErasure(known: Uint8Array): boolean;
  bringsErasedEdits(edits: YjsUpdateFragments, known: Uint8Array): boolean;
  /** Whether the document has all of these edits. */
  has(edits: YjsUpdateFragments, editor: EditorConnection): Promise<boolean>;
  /** @param known the state vector of an editor that has made these edits while it was not connected */
  edit(edits: YjsUpdateFragments, editor: EditorConnection, known: Uint8Array | undefined): Promise<void>;
  /** Runs work while no change is half applied. */
  betweenChanges(work: () => void, editor: EditorConnection): Promise<void>;
  /** Counts memory for presence. @throws TercetError when the user has no memory left for more */
  accountPresence(bytes: number, editor: EditorConnection): void;
  refusalFor(principal: Principal): Promise<TercetError | undefined> | undefined;
  leave(editor: EditorConnection): void;
}

export interface EditorConnectionContext {
  readonly clock: Clock;
  readonly liveDocument: EditedDocument;
  readonly principal: Principal;
  readonly tenant: Tenant;
  readonly limits: LiveEditingLimits;
  readonly countRefusal: (limit: string) => void;
  readonly isLeaving: () => boolean;
  readonly stamps: Omit<DatabaseStamps, 'erasures'>;
  readonly mayStampEditors: () => boolean;
  readonly onDefect: (error: unknown) => void;
}

export class EditorConnection implements AccessChangeListener {
  principal: Principal;
  readonly tenant: Tenant;
  readonly #context: EditorConnectionContext;
  readonly #socket: WebSocket;
  /** The numbers under which this editor shows itself to the others. */
  readonly clients = new Set<number>();
  /** The edits that the editor had when it connected, as a state vector of Yjs. */
  #stateVector: Uint8Array | undefined;
  /** The editor has the text of a replaced database, or one from before an erasure. It may stay if it brings none of that. */
  #replacedStamps: readonly number[] = [];
  /** The editor gets no edits of the document, because its own ones may have the same words, be erased, or undo a restore. */
  #isSyncWithheld = false;
  #hasSentSyncResponse = false;
  /** The node waits for the editor's stamps. */
  #isAskedForStamps = false;
  /** Ends when all messages that have arrived are read. */
  #reading = Promise.resolve();
  #unread = 0;
  /** The memory of the largest presence that the editor has shown. */
  #presenceBytes = 0;
  #mayWrite: 'unknown' | 'yes' | 'no' = 'unknown';
  /** Why the editor may not write. It is told when its person makes an edit. */
  #unsentRefusal: string | undefined;
  #isAlive = true;
  /** Messages go on arriving until the client confirms a close. */
  #isAcceptingMessages = true;
  /** Counts changes of the rights, so that a decision from before one is not used. */
  #rightsChanges = 0;

  constructor(socket: WebSocket, context: EditorConnectionContext) {
    this.#socket = socket;
    this.#context = context;
    this.principal = context.principal;
    this.tenant = context.tenant;
    const { awareness, doc } = context.liveDocument;
    const onPresence = (change: PresenceChange, origin: unknown) => {
      if (origin === this) this.#trackClients(change);
    };
    awareness.on('update', onPresence);
    socket.binaryType = 'nodebuffer';
    socket.on('message', (data, isBinary) => this.#onMessage(data as Buffer, isBinary));
    socket.on('pong', () => {
      this.#isAlive = true;
    });
    // `close` follows each error.
    socket.on('error', () => {});
    socket.on('tooLarge', () =>
      this.#refuse(liveEditingLimitError('liveMessageBytesMax', 'The change is too large for one message.')),
    );
    const cancelTokenEnd = callAfterTokenExpiry(context.clock, context.principal, () =>
      this.#dismiss(editorWebSocketCloseCodes.stopping, 'The token has ended: connect with a new one.'),
    );
    if (cancelTokenEnd !== undefined) socket.on('close', cancelTokenEnd);
    // The editor stays in its document until its messages are read.
    socket.on('close', () =>
      this.#enqueue(() => {
        awareness.off('update', onPresence);
        context.liveDocument.accountPresence(-this.#presenceBytes, this);
        context.liveDocument.leave(this);
        removeAwarenessStates(awareness, [...this.clients], undefined);
      }),
    );
    this.send(encodeYjsSyncRequest(doc));
    this.#enqueue(() => this.#sendAllPresence());
  }

  send(message: Uint8Array): void {
    if (this.#socket.readyState !== this.#socket.OPEN) return;
    if (this.#isSyncWithheld && message[0] === yjsSyncMessageType) return;
    if (this.#socket.bufferedAmount > this.#context.limits.unreadBytesMax) this.#socket.terminate();
    else this.#socket.send(message);
  }

  get #stamps(): DatabaseStamps {
    return { ...this.#context.stamps, erasures: this.#context.liveDocument.erasuresStamp };
  }

  get isAcceptingMessages(): boolean {
    return this.#isAcceptingMessages;
  }

  close(code: number, reason: string): void {
    this.#isAcceptingMessages = false;
    this.#socket.close(code, reason);
  }

  /** The document cannot take the edits of this editor without doubling words. */
  rejectReconnect(why: 'awaited' | 'apart'): undefined {
    if (why === 'awaited')
      this.close(editorWebSocketCloseCodes.later, 'The editor has a revision that this node lacks.');
    else
      this.close(editorWebSocketCloseCodes.conflict, 'The editor has another text than the one that this node shows.');
  }

  changed(principal: Principal): void {
    this.principal = principal;
    this.#rightsChanges += 1;
    this.#mayWrite = 'unknown';
  }

  ended({ reason, status }: TercetError): void {
    // A node that cannot read its users sends the editor to another one.
    if (status >= 500) this.#dismiss(editorWebSocketCloseCodes.stopping, 'The node cannot tell whether you may read.');
    else this.#dismiss(editorWebSocketCloseCodes.notAllowed, reason);
  }

  #dismiss(code: number, reason: string): void {
    this.close(code, reason);
    if (this.#socket.readyState === this.#socket.CLOSED) return;
    // A client that does not confirm the close would stay in the document for half a minute.
    const cancel = this.#context.clock.after(confirmMsMax, () => this.#socket.terminate());
    this.#socket.once('close', cancel);
  }

  /** Closes a connection that has not answered since the last call. */
  checkHeartbeat(): void {
    // The node reads no answers from a connection that rests.
    if (!this.#isAlive && !this.#socket.isPaused) {
      this.#socket.terminate();
      return;
    }
    this.#isAlive = false;
    // The decision of a design document depends on its function and on the text. The next edit asks again.
    this.#mayWrite = 'unknown';
    this.#socket.ping();
  }

  #onMessage(message: Buffer, isBinary: boolean): void {
    if (!isBinary)
      this.close(editorWebSocketCloseCodes.notUnderstood, 'Messages are binary, as y-websocket sends them.');
    else this.#enqueue(() => (this.#isAcceptingMessages ? this.#handleMessage(message) : undefined));
  }

  /** Runs work after the earlier messages, in a time slice. The connection rests while messages wait. */
  #enqueue(work: () => Promise<void> | void): void {
    this.#unread += 1;
    if (this.#unread > 1) this.#socket.pause();
    this.#reading = this.#reading
      .then(() => yieldIfTimeSliceOver(this.tenant)?.then(work) ?? work())
      .catch((error: unknown) => this.#refuse(error))
      .then(() => {
        this.#unread -= 1;
        if (this.#unread > 0 || !this.#socket.isPaused) return;
        // An answer to a ping may still be unread.
        this.#isAlive = true;
        this.#socket.resume();
      });
  }

  #refuse(error: unknown): void {
    if (!this.#isAcceptingMessages) return;
    if (error instanceof TercetError && error.limit !== undefined) {
      this.#context.countRefusal(error.limit);
      this.close(editorWebSocketCloseCodes.tooMuch, error.reason);
    } else if (error instanceof TercetError && error.status >= 500) {
      this.close(editorWebSocketCloseCodes.stopping, 'The node cannot read the document now: connect again.');
    } else if (error instanceof ThreadEndedError) {
      this.#context.onDefect(error);
      this.close(editorWebSocketCloseCodes.stopping, 'The node could not read the message.');
    } else {
      // The libraries throw errors of all kinds for bytes that they cannot read.
      this.close(editorWebSocketCloseCodes.notUnderstood, 'The message cannot be understood.');
    }
  }

  #handleMessage(message: Uint8Array): Promise<void> | void {
    const decoder = createDecoder(message);
    const kind = readVarUint(decoder);
    switch (kind) {
      case yjsSyncMessageType: {
        const step = readVarUint(decoder);
        const bytes = readVarUint8Array(decoder);
        if (step === messageYjsSyncStep2) return this.#edit(bytes, true).then(() => this.#onSyncResponse());
        if (step !== messageYjsSyncStep1) return this.#edit(bytes, false);
        return this.#onSyncRequest(bytes);
      }
      case yjsAwarenessMessageType:
        return this.#takePresence(readVarUint8Array(decoder));
      case yjsAwarenessQueryType:
        return this.#sendAllPresence();
      default:
        this.close(editorWebSocketCloseCodes.notUnderstood, `There are no messages of kind ${kind}.`);
    }
  }

  #onSyncRequest(stateVector: Uint8Array): Promise<void> | undefined {
    const { liveDocument } = this.#context;
    this.#checkSummaryLength(stateVector);
    const { known, stamps } = splitOffDatabaseStamps(stateVector);
    this.#stateVector = known;
    this.#replacedStamps = findReplacedStamps(stamps, this.#stamps);
    // One byte is the state vector of an empty text.
    const mayNotFit = () =>
      known.length > 1 && (liveDocument.hasInferredEditSince(known) || liveDocument.isAcrossErasure(known));
    const isOld = this.#replacedStamps.length > 0;
    if (isOld) this.#askForStamps();
    this.#isSyncWithheld = isOld || (!this.#hasSentSyncResponse && mayNotFit());
    return this.#isSyncWithheld ? undefined : this.#sendSyncResponse(known);
  }

  #onSyncResponse(): Promise<void> | undefined {
    this.#hasSentSyncResponse = true;
    return this.#isSyncWithheld ? this.#sendSyncResponse(this.#stateVector!) : undefined;
  }

  #sendSyncResponse(known: Uint8Array): Promise<void> {
    const { liveDocument } = this.#context;
    return liveDocument.betweenChanges(() => {
      this.#isSyncWithheld = false;
      // The editor also gets the stamps that were stored with the text.
      const stored = splitOffDatabaseStamps(encodeStateVector(liveDocument.doc)).stamps;
      this.#sendStamps(findReplacedStamps(stored, this.#stamps));
      this.send(encodeYjsSyncResponse(known, liveDocument.doc));
    }, this);
  }

  /** Also retires the editor's replaced stamps. */
  #sendStamps(stored: readonly number[] = []): void {
    const replaced = [...new Set([...this.#replacedStamps, ...stored])];
    this.#replacedStamps = [];
    if (this.#context.mayStampEditors())
      this.send(encodeYjsUpdateMessage(encodeDatabaseStamps(this.#stamps, replaced)));
  }

  /** A provider does not pass on the edits that it gets from another tab. Later keys may follow them, and would then wait unnoticed. */
  async #askForStampsIfPending(edits: YjsUpdateFragments): Promise<void> {
    const { liveDocument } = this.#context;
    if (liveDocument.hasPendingEdits && !(await liveDocument.has(edits, this))) this.#askForStamps();
  }

  #askForStamps(): void {
    // The answer to the first request has them too.
    if (this.#isAskedForStamps || !this.#hasSentSyncResponse) return;
    this.send(encodeYjsSyncRequest(this.#context.liveDocument.doc));
    this.#isAskedForStamps = true;
  }

  /** A list of the authors or deletions of a text is read in one go. No text within the limit has a longer one. */
  #checkSummaryLength({ length }: Uint8Array): void {
    if (length > this.#context.limits.piecesMax * summaryBytesOfPiece) throw tooManyYjsItemsError();
  }

  async #sendAllPresence(): Promise<void> {
    for (const message of encodePresenceMessages(this.#context.liveDocument.awareness)) {
      this.send(message);
      await yieldIfTimeSliceOver(this.tenant);
      if (this.#socket.readyState !== this.#socket.OPEN) return;
    }
  }

  #takePresence(update: Uint8Array): void {
    const { limits, liveDocument } = this.#context;
    if (countPresenceEntries(update) > limits.presencesOfMessageMax) throw tooManyClients();
    const updates = decodeNewPresenceEntries(update, liveDocument.awareness, this.clients);
    if (updates.length === 0) return;
    const people = new Set([...this.clients, ...updates.map(({ client }) => client)]).size;
    if (Math.max(people, updates.length) > clientsMax) throw tooManyClients();
    for (const { state } of updates)
      if (state.length > limits.presenceBytesMax || exceedsJsonDepth(state, nodeLimits.jsonDepthMax))
        throw liveEditingLimitError('livePresenceBytesMax', 'The presence of an editor is too large.');
    const growth = Math.max(0, people * Math.max(...updates.map(estimatePresenceBytes)) - this.#presenceBytes);
    const newcomers = updates.filter(({ client }) => !liveDocument.awareness.meta.has(client)).length;
    liveDocument.accountPresence(growth + newcomers * clientBytes, this);
    this.#presenceBytes += growth;
    applyAwarenessUpdate(liveDocument.awareness, encodePresenceUpdate(updates), this);
  }

  /** @param isSyncResponse whether the editor answers the request for everything that the document lacks */
  async #edit(update: Uint8Array, isSyncResponse: boolean): Promise<void> {
    const { isLeaving, liveDocument } = this.#context;
    // No other node would copy these edits.
    if (isLeaving()) return this.close(editorWebSocketCloseCodes.stopping, nodeLeavingWebSocketCloseReason);
    const edits = await scheduleYjsUpdateSplitJob([update], this.tenant, 'splitYjsUpdatesOfEditor');
    this.#checkSummaryLength(edits.snapshot);
    const replaced = edits.leftOut.size > 0 ? findReplacedStamps(edits.leftOut, this.#stamps) : [];
    if (replaced.length > 0) this.#replacedStamps = replaced;
    const isLaterResponse = isSyncResponse && this.#isAskedForStamps;
    if (isLaterResponse) this.#isAskedForStamps = false;
    // Other editors send the missing edits themselves.
    if (isLaterResponse && this.#replacedStamps.length === 0) return;
    // Each editor answers when it connects, also one who may only read.
    const mayBeKnown = isSyncResponse || replaced.length > 0 || this.#mayWrite === 'unknown';
    if (mayBeKnown && (await liveDocument.has(edits, this))) {
      if (replaced.length > 0 && !this.#isSyncWithheld) this.#sendStamps();
      return;
    }
    const reason = this.#reasonAgainstStamps(edits, isLaterResponse);
    if (reason !== undefined) return this.close(editorWebSocketCloseCodes.gone, reason);
    const known = isSyncResponse ? this.#stateVector : undefined;
    if (known !== undefined && liveDocument.bringsErasedEdits(edits, known))
      return this.close(editorWebSocketCloseCodes.gone, erasedWebSocketCloseReason);
    while (this.#mayWrite === 'unknown' && this.#isAcceptingMessages) await this.#checkWritePermission();
    if (this.#mayWrite === 'yes')
      return liveDocument.edit(edits, this, known).then(() => this.#askForStampsIfPending(edits));
    if (this.#unsentRefusal === undefined || isFormattingCleanupOnly(liveDocument.doc, edits)) return;
    this.send(encodeEditRefusalMessage(this.#unsentRefusal));
    this.#unsentRefusal = undefined;
  }

  /** An editor without the record of an erasure is judged by its state vector, and one that has only typed may have seen a purge of other leaves. */
  #reasonAgainstStamps({ provenance }: YjsUpdateFragments, isLaterResponse: boolean): string | undefined {
    if (this.#replacedStamps.length === 0) return undefined;
    const { liveDocument } = this.#context;
    const { erasures } = this.#stamps;
    if (!this.#replacedStamps.every((stamp) => areRivalDatabaseStamps(stamp, erasures))) return replacedReason;
    const mayFit =
      provenance.isOnlyTyped || (this.#stateVector !== undefined && liveDocument.isAcrossErasure(this.#stateVector));
    return mayFit && !isLaterResponse ? undefined : erasedWebSocketCloseReason;
  }

  async #checkWritePermission(): Promise<void> {
    const rightsChanges = this.#rightsChanges;
    try {
      const refused = await this.#context.liveDocument.refusalFor(this.principal);
      if (rightsChanges !== this.#rightsChanges) return;
      this.#mayWrite = refused === undefined ? 'yes' : 'no';
      this.#unsentRefusal = refused?.reason;
    } catch (error) {
      if (!(error instanceof TercetError)) this.#context.onDefect(error);
      this.close(editorWebSocketCloseCodes.stopping, 'The node cannot tell whether you may write.');
    }
  }

  #trackClients({ added, removed, updated }: PresenceChange): void {
    for (const client of [...added, ...updated]) this.clients.add(client);
    for (const client of removed) this.clients.delete(client);
  }
}

function tooManyClients(): TercetError {
  return liveEditingLimitError('livePresenceBytesMax', 'One connection shows too many editors.');
}
