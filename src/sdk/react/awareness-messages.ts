/**
 * Writes and reads the awareness messages of y-websocket for presence-connection.ts, so that presence needs no Yjs. All numbers are
 * unsigned LEB128:
 *
 *     1, length of the rest, number of entries, then for each: client, clock, length of the JSON, JSON
 */

const awarenessMessageType = 1;

interface AwarenessEntry {
  readonly client: number;
  /** Grows with each state of the client. */
  readonly clock: number;
  /** `null` for a client that has left. */
  readonly json: string;
}

export function encodeAwarenessMessage({ client, clock, json }: AwarenessEntry): Uint8Array<ArrayBuffer> {
  const state = new TextEncoder().encode(json);
  const head = [1, client, clock, state.length].flatMap(bytesOfNumber);
  return Uint8Array.from([awarenessMessageType, ...bytesOfNumber(head.length + state.length), ...head, ...state]);
}

/** Other messages have no entries. */
export function* decodeAwarenessMessage(bytes: Uint8Array): Iterable<AwarenessEntry> {
  let at = 0;
  const readNumber = (): number => {
    const byte = bytes[at++] ?? 0;
    return byte < 128 ? byte : byte - 128 + 128 * readNumber();
  };
  if (readNumber() !== awarenessMessageType) return;
  readNumber();
  for (let left = readNumber(); left > 0 && at < bytes.length; left--) {
    const [client, clock, length] = [readNumber(), readNumber(), readNumber()];
    yield { client, clock, json: new TextDecoder().decode(bytes.subarray(at, at + length)) };
    at += length;
  }
}

function bytesOfNumber(value: number): number[] {
  return value < 128 ? [value] : [128 + (value % 128), ...bytesOfNumber(Math.floor(value / 128))];
}
