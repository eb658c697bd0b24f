/** The connection of one editor: its messages, its rights, and how much of it the node keeps in memory. */

import { createDecoder, readVarUint, readVarUint8Array } from 'lib0/decoding';
import { WebSocket } from 'ws';
import { type Awareness, applyAwarenessUpdate, removeAwarenessStates } from 'y-protocols/awareness';
import { messageYjsSyncStep1, messageYjsSyncStep2 } from 'y-protocols/sync';
import type { Doc } from 'yjs';
import { afterToken } from '../access/token-end.ts';
import { limits as nodeLimits } from '../config/config.ts';
import { isNestedDeeper } from '../document/json/nesting.ts';
import type { EditSteps } from '../document/text/edit-steps.ts';
import { TercetError } from '../errors/errors.ts';
import type { Clock } from '../runtime/ports.ts';
import { ThreadEnded } from '../runtime/thread.ts';
import { type Tenant, yieldIfDue } from '../runtime/time-slices.ts';
import type { RightsHolder } from '../services/collaboration.ts';
import type { Principal } from '../services/services.ts';
import { type LiveLimits, tooManyPieces, tooMuch } from './limits.ts';
import {
  answerTo,
  awarenessMessage,
  awarenessQuestion,
  type PresenceChange,
  presenceMessages,
  questionFor,
  refusal,
  syncMessage,
} from './messages.ts';
import { isTidying } from './needless-marks.ts';
import { stepsOf } from './open-text.ts';
import { countOfPeople, memoryOf, newsIn, updateOf } from './presence.ts';

/** Codes with which connections close. An editor does not connect again after those from 4400 to 4499. */
export const closeCodes = {
  stopping: 1012,
  later: 1013,
  notUnderstood: 4400,
  notAllowed: 4403,
  gone: 4404,
  conflict: 4409,
  tooMuch: 4413,
} as const;

export const nodeLeaves = 'The node leaves the cluster: connect to another one.';

/** An editor shows itself under one number, and gets a new one when its page is loaded again. */
const clientsMax = 16;
/** A page remembers the number and the name of everybody who has been there. */
const clientBytes = 500;
/** About the bytes with which an editor names one author or one deleted range. */
const summaryBytesOfPiece = 4;

const messageTooBig = 1009;
const confirmMsMax = 1_000;

/** `ws` closes by itself when a message is too large, with a code after which editors send the same message again for ever. */
export class EditorSocket extends WebSocket {
  override close(code?: number, reason?: string | Buffer): void {
    if (code === messageTooBig) this.emit('tooLarge');
    else super.close(code, reason);
  }
}

interface EditedPage {
  readonly doc: Doc;
  readonly awareness: Awareness;
  hasGuessBeyond(known: Uint8Array): boolean;
  /** Whether the page has all of these edits. */
  has(edits: EditSteps, editor: Editor): Promise<boolean>;
  /** @param known the state vector of an editor that has made these edits while it was not connected */
  edit(edits: EditSteps, editor: Editor, known: Uint8Array | undefined): Promise<void>;
  /** Runs work while no change is half applied. */
  betweenChanges(work: () => void, editor: Editor): Promise<void>;
  /** Counts memory for presence. @throws TercetError when the user has no room for more */
  show(bytes: number, editor: Editor): void;
  refusalFor(principal: Principal): Promise<TercetError | undefined> | undefined;
  leave(editor: Editor): void;
}

export interface EditorContext {
  readonly clock: Clock;
  readonly page: EditedPage;
  readonly principal: Principal;
  readonly tenant: Tenant;
  readonly limits: LiveLimits;
  readonly countRefusal: (limit: string) => void;
  readonly isLeaving: () => boolean;
  readonly onDefect: (error: unknown) => void;
}

export class Editor implements RightsHolder {
  principal: Principal;
  readonly tenant: Tenant;
  readonly #context: EditorContext;
  readonly #socket: WebSocket;
  /** The numbers under which this editor shows itself to the others. */
  readonly clients = new Set<number>();
  /** The edits that the editor had when it connected, as a state vector of Yjs. */
  #known: Uint8Array | undefined;
  /** The editor gets no edits of the page, because its own ones may have the same words. */
  #isKeptApart = false;
  #hasAnswered = false;
  /** Ends when all messages that have arrived are read. */
  #reading = Promise.resolve();
  #unread = 0;
  /** The memory of the largest presence that the editor has shown. */
  #presenceBytes = 0;
  #mayWrite: 'unknown' | 'yes' | 'no' = 'unknown';
  /** Why the editor may not write. It is told when its person makes an edit. */
  #untoldRefusal: string | undefined;
  #isAlive = true;
  /** Messages go on arriving until the client confirms a close. */
  #isHeard = true;
  /** Counts changes of the rights, so that a verdict from before one is not used. */
  #rightsChanges = 0;

  constructor(socket: WebSocket, context: EditorContext) {
    this.#socket = socket;
    this.#context = context;
    this.principal = context.principal;
    this.tenant = context.tenant;
    const { awareness, doc } = context.page;
    const onPresence = (change: PresenceChange, origin: unknown) => {
      if (origin === this) this.#shows(change);
    };
    awareness.on('update', onPresence);
    socket.binaryType = 'nodebuffer';
    socket.on('message', (data, isBinary) => this.#arrived(data as Buffer, isBinary));
    socket.on('pong', () => {
      this.#isAlive = true;
    });
    // `close` follows each error.
    socket.on('error', () => {});
    socket.on('tooLarge', () =>
      this.#refuse(tooMuch('liveMessageBytesMax', 'The change is too large for one message.')),
    );
    const cancelTokenEnd = afterToken(context.clock, context.principal, () =>
      this.#dismiss(closeCodes.stopping, 'The token has ended: connect with a new one.'),
    );
    if (cancelTokenEnd !== undefined) socket.on('close', cancelTokenEnd);
    // The editor stays on its page until its messages are read.
    socket.on('close', () =>
      this.#inTurn(() => {
        awareness.off('update', onPresence);
        context.page.show(-this.#presenceBytes, this);
        context.page.leave(this);
        removeAwarenessStates(awareness, [...this.clients], undefined);
      }),
    );
    this.send(questionFor(doc));
    this.#inTurn(() => this.#showEverybody());
  }

  send(message: Uint8Array): void {
    if (this.#socket.readyState !== this.#socket.OPEN) return;
    if (this.#isKeptApart && message[0] === syncMessage) return;
    if (this.#socket.bufferedAmount > this.#context.limits.unreadBytesMax) this.#socket.terminate();
    else this.#socket.send(message);
  }

  get isHeard(): boolean {
    return this.#isHeard;
  }

  close(code: number, reason: string): void {
    this.#isHeard = false;
    this.#socket.close(code, reason);
  }

  /** The page cannot take the edits of this editor without doubling words. */
  turnAway(why: 'awaited' | 'apart'): undefined {
    if (why === 'awaited') this.close(closeCodes.later, 'The editor has a revision that this node lacks.');
    else this.close(closeCodes.conflict, 'The editor has another text than the one that this node shows.');
  }

  changed(principal: Principal): void {
    this.principal = principal;
    this.#rightsChanges += 1;
    this.#mayWrite = 'unknown';
  }

  ended({ reason, status }: TercetError): void {
    // A node that cannot read its users sends the editor to another one.
    if (status >= 500) this.#dismiss(closeCodes.stopping, 'The node cannot tell whether you may read.');
    else this.#dismiss(closeCodes.notAllowed, reason);
  }

  #dismiss(code: number, reason: string): void {
    this.close(code, reason);
    if (this.#socket.readyState === this.#socket.CLOSED) return;
    // A client that does not confirm the close would stay on the page for half a minute.
    const cancel = this.#context.clock.after(confirmMsMax, () => this.#socket.terminate());
    this.#socket.once('close', cancel);
  }

  /** Closes a connection that has not answered since the last call. */
  beat(): void {
    // The node reads no answers from a connection that rests.
    if (!this.#isAlive && !this.#socket.isPaused) {
      this.#socket.terminate();
      return;
    }
    this.#isAlive = false;
    // The verdict of a design document depends on its function and on the text. The next edit asks again.
    this.#mayWrite = 'unknown';
    this.#socket.ping();
  }

  #arrived(message: Buffer, isBinary: boolean): void {
    if (!isBinary) this.close(closeCodes.notUnderstood, 'Messages are binary, as y-websocket sends them.');
    else this.#inTurn(() => (this.#isHeard ? this.#understand(message) : undefined));
  }

  /** Runs work after the earlier messages, in a time slice. The connection rests while messages wait. */
  #inTurn(work: () => Promise<void> | void): void {
    this.#unread += 1;
    if (this.#unread > 1) this.#socket.pause();
    this.#reading = this.#reading
      .then(() => yieldIfDue(this.tenant)?.then(work) ?? work())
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
    if (!this.#isHeard) return;
    if (error instanceof TercetError && error.limit !== undefined) {
      this.#context.countRefusal(error.limit);
      this.close(closeCodes.tooMuch, error.reason);
    } else if (error instanceof TercetError && error.status >= 500) {
      this.close(closeCodes.stopping, 'The node cannot read the document now: connect again.');
    } else if (error instanceof ThreadEnded) {
      this.#context.onDefect(error);
      this.close(closeCodes.stopping, 'The node could not read the message.');
    } else {
      // The libraries throw errors of all kinds for bytes that they cannot read.
      this.close(closeCodes.notUnderstood, 'The message cannot be understood.');
    }
  }

  #understand(message: Uint8Array): Promise<void> | void {
    const { page } = this.#context;
    const decoder = createDecoder(message);
    const kind = readVarUint(decoder);
    switch (kind) {
      case syncMessage: {
        const step = readVarUint(decoder);
        const bytes = readVarUint8Array(decoder);
        if (step === messageYjsSyncStep2) return this.#edit(bytes, true).then(() => this.#answered());
        if (step !== messageYjsSyncStep1) return this.#edit(bytes, false);
        this.#mustBeSummary(bytes);
        this.#known = bytes;
        // One byte is the state vector of an empty text.
        this.#isKeptApart = !this.#hasAnswered && bytes.length > 1 && page.hasGuessBeyond(bytes);
        return this.#isKeptApart ? undefined : this.#answer(bytes);
      }
      case awarenessMessage:
        return this.#takePresence(readVarUint8Array(decoder));
      case awarenessQuestion:
        return this.#showEverybody();
      default:
        this.close(closeCodes.notUnderstood, `There are no messages of kind ${kind}.`);
    }
  }

  #answered(): Promise<void> | undefined {
    this.#hasAnswered = true;
    return this.#isKeptApart ? this.#answer(this.#known!) : undefined;
  }

  #answer(known: Uint8Array): Promise<void> {
    const { page } = this.#context;
    return page.betweenChanges(() => {
      this.#isKeptApart = false;
      this.send(answerTo(known, page.doc));
    }, this);
  }

  /** A list of the authors or deletions of a text is read in one go. No text within the limit has a longer one. */
  #mustBeSummary({ length }: Uint8Array): void {
    if (length > this.#context.limits.piecesMax * summaryBytesOfPiece) throw tooManyPieces();
  }

  async #showEverybody(): Promise<void> {
    for (const message of presenceMessages(this.#context.page.awareness)) {
      this.send(message);
      await yieldIfDue(this.tenant);
      if (this.#socket.readyState !== this.#socket.OPEN) return;
    }
  }

  #takePresence(update: Uint8Array): void {
    const { limits, page } = this.#context;
    if (countOfPeople(update) > limits.presencesOfMessageMax) throw tooManyClients();
    const news = newsIn(update, page.awareness, this.clients);
    if (news.length === 0) return;
    const people = new Set([...this.clients, ...news.map(({ client }) => client)]).size;
    if (Math.max(people, news.length) > clientsMax) throw tooManyClients();
    for (const { state } of news)
      if (state.length > limits.presenceBytesMax || isNestedDeeper(state, nodeLimits.jsonDepthMax))
        throw tooMuch('livePresenceBytesMax', 'The presence of an editor is too large.');
    const growth = Math.max(0, people * Math.max(...news.map(memoryOf)) - this.#presenceBytes);
    const newcomers = news.filter(({ client }) => !page.awareness.meta.has(client)).length;
    page.show(growth + newcomers * clientBytes, this);
    this.#presenceBytes += growth;
    applyAwarenessUpdate(page.awareness, updateOf(news), this);
  }

  /** @param isAnswer whether the editor answers the question for everything that the page lacks */
  async #edit(update: Uint8Array, isAnswer: boolean): Promise<void> {
    const { isLeaving, page } = this.#context;
    // No other node would copy these edits.
    if (isLeaving()) return this.close(closeCodes.stopping, nodeLeaves);
    const edits = await stepsOf([update], this.tenant);
    this.#mustBeSummary(edits.reach);
    // Each editor answers when it connects, also one who may only read.
    if ((isAnswer || this.#mayWrite === 'unknown') && (await page.has(edits, this))) return;
    while (this.#mayWrite === 'unknown' && this.#isHeard) await this.#askForRight();
    if (this.#mayWrite === 'yes') return page.edit(edits, this, isAnswer ? this.#known : undefined);
    if (this.#untoldRefusal === undefined || isTidying(page.doc, edits)) return;
    this.send(refusal(this.#untoldRefusal));
    this.#untoldRefusal = undefined;
  }

  async #askForRight(): Promise<void> {
    const rightsChanges = this.#rightsChanges;
    try {
      const refused = await this.#context.page.refusalFor(this.principal);
      if (rightsChanges !== this.#rightsChanges) return;
      this.#mayWrite = refused === undefined ? 'yes' : 'no';
      this.#untoldRefusal = refused?.reason;
    } catch (error) {
      if (!(error instanceof TercetError)) this.#context.onDefect(error);
      this.close(closeCodes.stopping, 'The node cannot tell whether you may write.');
    }
  }

  #shows({ added, removed, updated }: PresenceChange): void {
    for (const client of [...added, ...updated]) this.clients.add(client);
    for (const client of removed) this.clients.delete(client);
  }
}

function tooManyClients(): TercetError {
  return tooMuch('livePresenceBytesMax', 'One connection shows too many editors.');
}
