/**
 * Declares a request between nodes with its types, sends it, and checks what arrives at both ends. Every part that exchanges JSON
 * with a peer goes through this file:
 *
 *     const reportPeerRequest = declarePeerRequest('report', { request: json.object({ … }), response: …, timeoutMs: 1_200 });
 *     inbox.handleRequest(reportPeerRequest, (from, request) => response);
 *     const response = await sendPeerRequest(transport, 'n2', reportPeerRequest, request);
 *
 * 1. Neither a handler nor a sender sees a value that does not fit the declaration.
 * 2. The node that gets such a value logs an error, which names the message, the peer and the field. The request then fails.
 */

import type { MessageCodec } from './json-shapes.ts';
import { peerMessageRegistry, type TypedPeerRequestName } from './messages.ts';
import { PeerRequestRefusal, toPeerRequestRefusal } from './peer-acceptor.ts';
import { MalformedMessageError } from './peer-frames.ts';
import { PeerRequestError } from './peer-link.ts';
import type { PeerTransport } from './peer-transport.ts';

export type PeerRequester = Pick<PeerTransport, 'request' | 'reportMalformed'>;

export interface PeerRequestDeclaration<Request, Response> {
  readonly name: TypedPeerRequestName;
  readonly kind: number;
  readonly request: MessageCodec<Request>;
  readonly response: MessageCodec<Response>;
  /** How long a sender waits for the response, unless it names another time. */
  readonly timeoutMs: number;
  /** The sender may repeat the request without harm. An operating error of the handler is then a refusal, and no defect. */
  readonly isRepeatable?: true;
}

/** Bytes that their reader decodes. It gets a copy, so that the buffer in which they arrived can be freed. */
export const byteCopyingCodec: MessageCodec<Uint8Array> = {
  encode: (bytes) => bytes,
  decode: (bytes) => new Uint8Array(bytes),
};

export function declarePeerRequest<Request, Response>(
  name: TypedPeerRequestName,
  declaration: Omit<PeerRequestDeclaration<Request, Response>, 'name' | 'kind'>,
): PeerRequestDeclaration<Request, Response> {
  return { name, kind: peerMessageRegistry[name].kind, ...declaration };
}

/** @throws PeerRequestError, also for a malformed response */
export async function sendPeerRequest<Request, Response>(
  transport: PeerRequester,
  peer: string,
  message: PeerRequestDeclaration<Request, Response>,
  request: NoInfer<Request>,
  timeoutMs = message.timeoutMs,
): Promise<Response> {
  const bytes = await transport.request(peer, message.kind, message.request.encode(request), { timeoutMs });
  try {
    return message.response.decode(bytes);
  } catch (cause) {
    if (!(cause instanceof MalformedMessageError)) throw cause;
    const reason = `${peer} sent a malformed response to ${message.name}: ${cause.message}`;
    const error = new PeerRequestError('failed_there', 'unknown', reason);
    transport.reportMalformed(error);
    throw error;
  }
}

/** Does the same as {@link sendPeerRequest}. Undefined: the peer refuses, fails, or does not answer in time. */
export function trySendPeerRequest<Request, Response>(
  ...call: Parameters<typeof sendPeerRequest<Request, Response>>
): Promise<Response | undefined> {
  return sendPeerRequest(...call).catch((error: unknown) =>
    error instanceof PeerRequestError ? undefined : Promise.reject(error),
  );
}

/** @throws PeerRequestRefusal for a malformed request. Its cause is a MalformedMessageError, so the transport logs it (peer-acceptor.ts). */
export async function servePeerRequest<Request, Response>(
  message: PeerRequestDeclaration<Request, Response>,
  { bytes, from }: { readonly bytes: Uint8Array; readonly from: string },
  handler: (request: Request) => Response | Promise<Response>,
): Promise<Uint8Array> {
  let request: Request;
  try {
    request = message.request.decode(bytes);
  } catch (cause) {
    if (!(cause instanceof MalformedMessageError)) throw cause;
    throw new PeerRequestRefusal(`${from} sent a malformed request ${message.name}: ${cause.message}`, { cause });
  }
  try {
    return message.response.encode(await handler(request));
  } catch (cause) {
    throw message.isRepeatable ? toPeerRequestRefusal(cause) : cause;
  }
}
