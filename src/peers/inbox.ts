/** Gives each message of another node to the one part that has registered for its kind. messages.ts lists the kinds. */

import { assert } from '../errors/errors.ts';
import { type Message, messages } from './messages.ts';
import { type MessageHandler, PeerRefusal, type RequestHandler } from './peer-acceptor.ts';
import { serveRequest, type TypedMessage } from './typed-requests.ts';

export type PeerRequest = Message & { readonly form: 'request' };

/** Returns undefined while this node has no part in the matter. The node then refuses the request like an unknown one. */
export type Answering<Request = Uint8Array, Response = Uint8Array> = (
  from: string,
  request: Request,
  isOldest: boolean,
) => Response | Promise<Response> | undefined;
type Hearing = (from: string, bytes: Uint8Array) => void;

export class Inbox {
  readonly #self: string;
  readonly #handlers = { notice: new Map<number, Hearing>(), request: new Map<number, Answering>() };
  readonly #goneListeners: ((peer: string) => void)[] = [];

  constructor(self: string) {
    this.#self = self;
  }

  /** The handler of a declared message gets a checked value. That of a row in messages.ts gets the bytes. */
  answer<Request, Response>(
    message: TypedMessage<Request, Response>,
    handler: NoInfer<Answering<Request, Response>>,
  ): void;
  answer(message: PeerRequest, handler: Answering): void;
  answer(message: PeerRequest | TypedMessage<Uint8Array, Uint8Array>, handler: Answering): void {
    const { kind } = message;
    assert(!this.#handlers.request.has(kind), `requests of kind ${kind} have only one handler`);
    this.#handlers.request.set(kind, (from, bytes, isOldest) =>
      'form' in message
        ? handler(from, bytes, isOldest)
        : serveRequest(message, { bytes, from }, (request) => handler(from, request, isOldest) ?? this.#refuse(kind)),
    );
  }

  hear({ kind }: Message & { readonly form: 'notice' }, handler: Hearing): void {
    assert(!this.#handlers.notice.has(kind), `notices of kind ${kind} have only one handler`);
    this.#handlers.notice.set(kind, handler);
  }

  /** Calls back when a peer is probably gone: its address refuses connections, or its pulse has stopped. */
  onGone(listener: (peer: string) => void): void {
    this.#goneListeners.push(listener);
  }

  /** Keeps a node from starting that would leave a kind of message unanswered. */
  start(): void {
    for (const [name, { by, form, kind }] of Object.entries(messages))
      assert(this.#handlers[form].has(kind), `${by} registers a handler for the message ${name}`);
  }

  readonly onMessage: MessageHandler = (from, kind, bytes) => this.#handlers.notice.get(kind)?.(from, bytes);

  readonly onRequest: RequestHandler = (from, kind, bytes, isOldest = false) =>
    this.#handlers.request.get(kind)?.(from, bytes, isOldest) ?? this.#refuse(kind);

  /** Nodes of 0.3.0 know this refusal by its words. */
  #refuse(kind: number): never {
    throw new PeerRefusal(`${this.#self} does not know requests of kind ${kind}`);
  }

  tellGone(peer: string): void {
    for (const listener of this.#goneListeners) listener(peer);
  }
}
