/** Generates random keys and ascending document ids for the writes of the client library and the browser device. */

let lastTime = 0;

/** Pages without TLS lack `crypto.randomUUID`. */
export function randomHex(bytes = 16): string {
  return bytesToHex(crypto.getRandomValues(new Uint8Array(bytes)));
}

export function bytesToHex(values: Uint8Array): string {
  return Array.from(values, (value) => value.toString(16).padStart(2, '0')).join('');
}

/** 32 hex digits that grow, so that new documents are neighbours on the disk. An id that a node makes of a key does not grow. */
export function generateAscendingId(): string {
  lastTime = Math.max(lastTime + 1, Date.now() * 256);
  return lastTime.toString(16).padStart(14, '0') + randomHex(9);
}
