/**
 * Helpers for store writes whose value has a long tail, such as a large document or Raft entry. The caller does not
 * copy the tail into the value. The store copies it once, in several ticks of the event loop:
 *
 *     { kind: 'put', key, value: the bytes before the tail, tail: 50 MB }
 */

import type { StoreOperation } from './store.ts';

export type StorePutOperation = Extract<StoreOperation, { kind: 'put' }>;

/** Longer bytes become a tail. */
const largeBytesMin = 1_000_000;

export function isLargeStoreValue({ length }: Uint8Array): boolean {
  return length > largeBytesMin;
}

export function valueLengthOfStorePut({ tail, value }: StorePutOperation): number {
  return value.length + (tail?.length ?? 0);
}

export function fullValueOfStorePut({ tail, value }: StorePutOperation): Uint8Array {
  return tail === undefined ? value : Buffer.concat([value, tail]);
}
