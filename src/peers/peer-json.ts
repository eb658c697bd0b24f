/** JSON between nodes. Such messages are rare and small, and are checked like any other input. */

import type { PeerRequest } from './inbox.ts';
import { PeerRefusal } from './peer-acceptor.ts';
import { PeerRequestError } from './peer-link.ts';
import type { PeerTransport } from './peer-transport.ts';

export function jsonBytes(value: object): Uint8Array {
  return Buffer.from(JSON.stringify(value));
}

/** Undefined: the peer refuses, or does not answer in time. @throws PeerRefusal when the answer is no JSON object */
export async function askPeer<Answer = Partial<Record<string, unknown>>>(
  transport: Pick<PeerTransport, 'request'>,
  peer: string,
  { kind }: PeerRequest,
  question: object,
  timeoutMs: number,
): Promise<Answer | undefined> {
  try {
    return objectIn(await transport.request(peer, kind, jsonBytes(question), { timeoutMs })) as Answer;
  } catch (error) {
    if (error instanceof PeerRequestError) return undefined;
    throw error;
  }
}

export function isObject(value: unknown): value is Partial<Record<string, unknown>> {
  return typeof value === 'object' && value !== null;
}

/** @throws PeerRefusal */
export function objectIn(bytes: Uint8Array): Partial<Record<string, unknown>> {
  try {
    const value: unknown = JSON.parse(Buffer.from(bytes).toString());
    if (isObject(value)) return value;
  } catch (error) {
    throw new PeerRefusal('not JSON', { cause: error });
  }
  throw new PeerRefusal('not an object');
}
