/** The connection of one editor: its messages, its rights, and how much of it the node keeps in memory. */

import { createDecoder, readVarUint, readVarUint8Array } from 'lib0/decoding';
import { WebSocket } from 'ws';
import { type Awareness, applyAwarenessUpdate, removeAwarenessStates } from 'y-protocols/awareness';
import { messageYjsSyncStep1, messageYjsSyncStep2 } from 'y-protocols/sync';
import { type Doc, snapshot, snapshotContainsUpdate } from 'yjs';
import { mustBeEdits } from '../document/text/live-text.ts';
import type { TercetError } from '../errors.ts';
import { type Tenant, yieldIfDue } from '../runtime/time-slices.ts';
import type { RightsHolder } from '../services/collaboration.ts';
import type { Principal } from '../services/services.ts';
import type { LiveLimits } from './limits.ts';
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
import { countOfPeople, newsIn, updateOf } from './presence.ts';

/** Codes with which connections close. An editor does not connect again after those from 4400 to 4499. */
export const closeCodes = {
  stopping: 1012,
  notUnderstood: 4400,
  notAllowed: 4403,
  gone: 4404,
  tooMuch: 4413,
} as const;

/** An editor shows itself under one number, and gets a new one when its page is loaded again. */
const clientsMax = 16;
const tooManyClients = 'One connection shows too many editors.';

const messageTooBig = 1009;
const confirmMsMax = 1_000;

/** `ws` closes by itself when a message is too large, with a code after which editors send the same message again for ever. */
export class EditorSocket extends WebSocket {
  override close(code?: number, reason?: string | Buffer): void {
    if (code === messageTooBig) super.close(closeCodes.tooMuch, 'The change is too large for one message.');
    else super.close(code, reason);
  }
}

interface EditedPage {
  readonly doc: Doc;
  readonly awareness: Awareness;
  /** The reason why the page cannot take this edit. Undefined when it can. */
  lackOfRoom(update: Uint8Array, editor: Editor): string | undefined;
  edit(update: Uint8Array, editor: Editor): void;
  /** Takes what an editor has that was not connected for some time. @param known the edits that it has */
  reunite(update: Uint8Array, known: Uint8Array, editor: Editor): void;
  refusalFor(principal: Principal): Promise<TercetError | undefined> | undefined;
  leave(editor: Editor): void;
}

export interface EditorContext {
  readonly page: EditedPage;
  readonly principal: Principal;
  readonly tenant: Tenant;
  readonly limits: LiveLimits;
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
  /** Messages that wait for their turn, or until the right to write is known. Undefined when none has to wait. */
  #waiting: Uint8Array[] | undefined;
  /** Set when the connection has closed while messages wait. The editor stays on its page until they are read. */
  #leaveLater: (() => void) | undefined;
  #mayWrite: 'unknown' | 'yes' | 'no' = 'unknown';
  #isAlive = true;
  #hasRights = true;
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
    const leave = () => {
      awareness.off('update', onPresence);
      context.page.leave(this);
      removeAwarenessStates(awareness, [...this.clients], undefined);
    };
    socket.on('close', () => {
      if (this.#waiting === undefined) leave();
      else this.#leaveLater = leave;
    });
    this.send(questionFor(doc));
    this.#showEverybody();
  }

  send(message: Uint8Array): void {
    if (this.#socket.readyState !== this.#socket.OPEN) return;
    if (this.#socket.bufferedAmount > this.#context.limits.unreadBytesMax) this.#socket.terminate();
    else this.#socket.send(message);
  }

  close(code: number, reason: string): void {
    this.#socket.close(code, reason);
  }

  changed(principal: Principal): void {
    this.principal = principal;
    this.#rightsChanges += 1;
    this.#mayWrite = 'unknown';
  }

  ended({ reason, status }: TercetError): void {
    this.#hasRights = false;
    // A node that cannot read its users sends the editor to another one.
    if (status >= 500) this.close(closeCodes.stopping, 'The node cannot tell whether you may read.');
    else this.close(closeCodes.notAllowed, reason);
    // A client that does not confirm the close would stay on the page for half a minute.
    setTimeout(() => this.#socket.terminate(), confirmMsMax).unref();
  }

  /** Closes a connection that has not answered since the last call. */
  beat(): void {
    if (!this.#isAlive) {
      this.#socket.terminate();
      return;
    }
    this.#isAlive = false;
    // The verdict of a design document depends on its function and on the text. The next edit asks again.
    this.#mayWrite = 'unknown';
    this.#socket.ping();
  }

  #arrived(message: Buffer, isBinary: boolean): void {
    // Messages go on arriving until the client confirms the close.
    if (!this.#hasRights) return;
    if (!isBinary) this.close(closeCodes.notUnderstood, 'Messages are binary, as y-websocket sends them.');
    else if (this.#waiting !== undefined) this.#waiting.push(message);
    else this.#readInTurn(message);
  }

  #readInTurn(message: Uint8Array): void {
    const turn = yieldIfDue(this.tenant);
    if (turn === undefined) {
      this.#read(message);
      return;
    }
    this.#waiting = [message];
    this.#socket.pause();
    void turn.then(() => this.#goOn());
  }

  #read(message: Uint8Array): void {
    try {
      this.#understand(message);
    } catch {
      // The libraries throw errors of all kinds for bytes that they cannot read.
      this.close(closeCodes.notUnderstood, 'The message cannot be understood.');
    }
  }

  #understand(message: Uint8Array): void {
    const { page } = this.#context;
    const decoder = createDecoder(message);
    const kind = readVarUint(decoder);
    switch (kind) {
      case syncMessage: {
        const step = readVarUint(decoder);
        const bytes = readVarUint8Array(decoder);
        if (step === messageYjsSyncStep1) {
          this.#known = bytes;
          this.send(answerTo(bytes, page.doc));
        } else this.#edit(bytes, message, step);
        return;
      }
      case awarenessMessage:
        this.#takePresence(readVarUint8Array(decoder));
        return;
      case awarenessQuestion:
        this.#showEverybody();
        return;
      default:
        this.close(closeCodes.notUnderstood, `There are no messages of kind ${kind}.`);
    }
  }

  #showEverybody(): void {
    for (const message of presenceMessages(this.#context.page.awareness)) this.send(message);
  }

  #takePresence(update: Uint8Array): void {
    const { limits, page } = this.#context;
    if (countOfPeople(update) > limits.presencesOfMessageMax) {
      this.close(closeCodes.tooMuch, tooManyClients);
      return;
    }
    const news = newsIn(update, page.awareness, this.clients);
    if (news.length > clientsMax) this.close(closeCodes.tooMuch, tooManyClients);
    else if (news.some(({ state }) => state.length > limits.presenceBytesMax))
      this.close(closeCodes.tooMuch, 'The presence of an editor is too large.');
    else if (news.length > 0) applyAwarenessUpdate(page.awareness, updateOf(news), this);
  }

  #edit(update: Uint8Array, message: Uint8Array, step: number): void {
    const { page } = this.#context;
    mustBeEdits(update);
    if (this.#mayWrite === 'yes') {
      const lack = page.lackOfRoom(update, this);
      if (lack !== undefined) this.close(closeCodes.tooMuch, lack);
      else if (step === messageYjsSyncStep2 && this.#known !== undefined)
        page.reunite(update, this.#known, this);
      else page.edit(update, this);
      return;
    }
    // Editors who may only read send such messages, too, when they connect.
    if (snapshotContainsUpdate(snapshot(page.doc), update)) return;
    if (this.#mayWrite === 'unknown') this.#askFirst(message);
  }

  /** Finds out whether this user may write. Until then all further messages wait. */
  #askFirst(message: Uint8Array): void {
    const judging = this.#context.page.refusalFor(this.principal);
    if (judging === undefined) {
      this.#mayWrite = 'yes';
      this.#read(message);
      return;
    }
    this.#waiting = [message];
    this.#socket.pause();
    const rightsChanges = this.#rightsChanges;
    judging
      .then((refused) => {
        if (rightsChanges !== this.#rightsChanges) return;
        this.#mayWrite = refused === undefined ? 'yes' : 'no';
        if (refused !== undefined) this.send(refusal(refused.reason));
      })
      .catch((error: unknown) => {
        this.#context.onDefect(error);
        this.close(closeCodes.stopping, 'The node cannot tell whether you may write.');
      })
      .finally(() => this.#goOn());
  }

  #goOn(): void {
    const waiting = this.#waiting ?? [];
    this.#waiting = undefined;
    this.#socket.resume();
    for (const message of waiting) this.#arrived(message as Buffer, true);
    if (this.#waiting === undefined) this.#leaveLater?.();
  }

  #shows({ added, removed, updated }: PresenceChange): void {
    for (const client of [...added, ...updated]) this.clients.add(client);
    for (const client of removed) this.clients.delete(client);
    if (this.clients.size > clientsMax) this.close(closeCodes.tooMuch, tooManyClients);
  }
}
