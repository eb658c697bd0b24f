/**
 * Random bytes in React Native, which has no `crypto`. Expo has a secure source, and an app may have added one. Without both, ids
 * are still unique, but no secret is made. This file also takes the place of client/people/secrets.ts.
 */

import { bytesToHex } from '../client/ids/random-ids.ts';
import { sha256Hex } from '../client/ids/sha256.ts';

interface RandomSources {
  readonly crypto?: { getRandomValues?(bytes: Uint8Array): unknown };
  readonly expo?: { uuidv4?(): string };
}

let pool = '';

/** For ids, keys of writes and the clients of Yjs. Two devices must not get the same bytes, but a guess does no harm. */
export function fillWithUniqueBytes<Values extends ArrayBufferView>(values: Values): Values {
  const bytes = new Uint8Array(values.buffer, values.byteOffset, values.byteLength);
  if (!fillSecurely(bytes)) fillFromHex(bytes, nextHash);
  return values;
}

/** @throws TypeError if the app has no secure source */
function secureHex(): string {
  const bytes = new Uint8Array(16);
  if (fillSecurely(bytes)) return bytesToHex(bytes);
  throw new TypeError(
    'An invitation needs crypto.getRandomValues, which React Native lacks: use Expo, or import react-native-get-random-values.',
  );
}

/** Looks for a source at each call, because the app may add one after Tercet has loaded. */
function fillSecurely(bytes: Uint8Array): boolean {
  const { crypto, expo } = globalThis as RandomSources;
  if (crypto?.getRandomValues) crypto.getRandomValues(bytes);
  else if (expo?.uuidv4) fillFromHex(bytes, () => randomDigitsOf(expo.uuidv4!()));
  else return false;
  return true;
}

/** The third and the fourth group of a UUID begin with its version and its variant. */
function randomDigitsOf(uuid: string): string {
  const groups = uuid.split('-');
  return groups.map((group, at) => (at === 2 || at === 3 ? group.slice(1) : group)).join('');
}

/** Two engines may give `Math.random` the same seed, so the clocks and all earlier draws go into the hash too. */
function nextHash(): string {
  pool = sha256Hex(new TextEncoder().encode([pool, Math.random(), Date.now(), performance.now()].join()));
  return pool;
}

function fillFromHex(bytes: Uint8Array, nextDigits: () => string): void {
  let digits = '';
  while (digits.length < 2 * bytes.length) digits += nextDigits();
  for (let at = 0; at < bytes.length; at++) bytes[at] = Number.parseInt(digits.slice(2 * at, 2 * at + 2), 16);
}

export { secureHex as randomSecretHex };
