/** Dispatches each message that the peer transport receives to the subsystem that has registered for its kind. */

import { assert } from '../../core/errors/errors.ts';
import { type PeerMessageRegistryRow, peerMessageRegistry } from './messages.ts';
import { type PeerMessageHandler, type PeerRequestHandler, PeerRequestRefusal } from './peer-acceptor.ts';
import { type PeerRequestDeclaration, servePeerRequest } from './typed-requests.ts';

export type PeerRequestRegistryRow = PeerMessageRegistryRow & { readonly form: 'request' };

/** Returns undefined while this node has no part in the matter. The node then refuses the request like an unknown one. */
export type PeerInboxRequestHandler<Request = Uint8Array, Response = Uint8Array> = (
  from: string,
  request: Request,
  isOldest: boolean,
) => Response | Promise<Response> | undefined;
type NoticeHandler = (from: string, bytes: Uint8Array) => void;

export class PeerInbox {
  readonly #self: string;
  readonly #handlers = {
    notice: new Map<number, NoticeHandler>(),
    request: new Map<number, PeerInboxRequestHandler>(),
  };
  readonly #goneListeners: ((peer: string) => void)[] = [];

  constructor(self: string) {
    this.#self = self;
  }

  /** The handler of a declared message gets a checked value. That of a row in messages.ts gets the bytes. */
  handleRequest<Request, Response>(
    message: PeerRequestDeclaration<Request, Response>,
    handler: NoInfer<PeerInboxRequestHandler<Request, Response>>,
  ): void;
  handleRequest(message: PeerRequestRegistryRow, handler: PeerInboxRequestHandler): void;
  handleRequest(
    message: PeerRequestRegistryRow | PeerRequestDeclaration<Uint8Array, Uint8Array>,
    handler: PeerInboxRequestHandler,
  ): void {
    const { kind } = message;
    assert(!this.#handlers.request.has(kind), `requests of kind ${kind} have only one handler`);
    this.#handlers.request.set(kind, (from, bytes, isOldest) =>
      'form' in message
        ? handler(from, bytes, isOldest)
        : servePeerRequest(
            message,
            { bytes, from },
            (request) => handler(from, request, isOldest) ?? this.#refuse(kind),
          ),
    );
  }

  handleNotice({ kind }: PeerMessageRegistryRow & { readonly form: 'notice' }, handler: NoticeHandler): void {
    assert(!this.#handlers.notice.has(kind), `notices of kind ${kind} have only one handler`);
    this.#handlers.notice.set(kind, handler);
  }

  /** Calls back when a peer is probably gone: its address refuses connections, or its heartbeats have stopped. */
  onGone(listener: (peer: string) => void): void {
    this.#goneListeners.push(listener);
  }

  /** Keeps a node from starting that would leave a kind of message unanswered. */
  start(): void {
    for (const [name, { by, form, kind }] of Object.entries(peerMessageRegistry))
      assert(this.#handlers[form].has(kind), `${by} registers a handler for the message ${name}`);
  }

  readonly onMessage: PeerMessageHandler = (from, kind, bytes) => this.#handlers.notice.get(kind)?.(from, bytes);

  readonly onRequest: PeerRequestHandler = (from, kind, bytes, isOldest = false) =>
    this.#handlers.request.get(kind)?.(from, bytes, isOldest) ?? this.#refuse(kind);

  /** Nodes of 0.3.0 know this refusal by its words. */
  #refuse(kind: number): never {
    throw new PeerRequestRefusal(`${this.#self} does not know requests of kind ${kind}`);
  }

  notifyPeerGone(peer: string): void {
    for (const listener of this.#goneListeners) listener(peer);
  }
}
