/** Splits a client's message into its records, and joins answers into one. core/calls/socket-protocol.ts has the format. */

import type { SocketCallHead } from '../../../core/calls/socket-protocol.ts';
import { callSocketProtocol } from '../../../core/calls/socket-protocol.ts';
import { isJsonObject } from '../../../core/document/json/json-values.ts';

const { callsMax, separator } = callSocketProtocol;
const separatorByte = separator.charCodeAt(0);

export interface SocketCallRecord {
  readonly head: SocketCallHead | readonly [id: number];
  readonly body: Buffer;
  readonly bytes: number;
}

/** @throws SyntaxError with a message that fits into a close frame */
export function parseSocketCallRecords(bytes: Buffer): SocketCallRecord[] {
  const records: SocketCallRecord[] = [];
  for (let start = 0; start <= bytes.length;) {
    if (records.length === callsMax) throw new SyntaxError(`A message has at most ${callsMax} records.`);
    const middle = bytes.indexOf(separatorByte, start);
    if (middle < 0) throw new SyntaxError('A record needs a head, the byte 0x1E, and a body.');
    const next = bytes.indexOf(separatorByte, middle + 1);
    const end = next < 0 ? bytes.length : next;
    // A view would keep the whole message in memory while one of its calls waits.
    const body = Buffer.from(bytes.subarray(middle + 1, end));
    records.push({ head: parseHead(bytes.toString('utf8', start, middle)), body, bytes: end - start });
    start = end + 1;
  }
  return records;
}

function parseHead(text: string): SocketCallRecord['head'] {
  const form = 'A head is JSON: [id, method, url, headers], or [id] to cancel.';
  let head: unknown;
  try {
    head = JSON.parse(text);
  } catch (cause) {
    throw new SyntaxError(form, { cause });
  }
  if (!Array.isArray(head) || !Number.isSafeInteger(head[0])) throw new SyntaxError(form);
  const [id, method, url, headers] = head;
  if (head.length === 1) return [id];
  if (typeof method !== 'string' || typeof url !== 'string' || !isJsonObject(headers)) throw new SyntaxError(form);
  return [id, method, url, headers as SocketCallHead[3]];
}

export function joinSocketAnswerPieces(pieces: readonly (string | Uint8Array)[]): Buffer {
  const message = Buffer.allocUnsafe(pieces.reduce((bytes, piece) => bytes + Buffer.byteLength(piece), 0));
  let at = 0;
  for (const piece of pieces) {
    if (typeof piece === 'string') at += message.write(piece, at);
    else {
      message.set(piece, at);
      at += piece.length;
    }
  }
  return message;
}
