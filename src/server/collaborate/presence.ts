/**
 * Decodes the presence (Yjs awareness: names and cursors) that an editor sends in live editing, for `EditorConnection`.
 * y-websocket sends back every presence that it receives, so in a crowd nearly all of a message is about other people,
 * and the node knows it already.
 */

import { createDecoder, readVarUint, readVarUint8Array } from 'lib0/decoding';
import { createEncoder, toUint8Array, writeVarUint, writeVarUint8Array } from 'lib0/encoding';
import type { Awareness } from 'y-protocols/awareness';

const beforeValues = new Set(Buffer.from('[{,'));
const valueBytes = 64;

interface Presence {
  readonly client: number;
  readonly clock: number;
  /** JSON; `null` for a person who has left. */
  readonly state: Uint8Array;
}

/**
 * The parts of an update that can be new to the node. A person leaves without a new clock. Only the person's own connection may say so:
 * other editors say the same of everybody of whom they have not heard for a while.
 * @param own the numbers under which the sender shows itself
 */
export function decodeNewPresenceEntries(
  update: Uint8Array,
  { meta }: Awareness,
  own: ReadonlySet<number>,
): readonly Presence[] {
  const decoder = createDecoder(update);
  const entries: Presence[] = [];
  for (let left = readVarUint(decoder); left > 0; left--) {
    const client = readVarUint(decoder);
    const clock = readVarUint(decoder);
    const state = readVarUint8Array(decoder);
    if (own.has(client) || clock > (meta.get(client)?.clock ?? 0)) entries.push({ client, clock, state });
  }
  return entries;
}

/** About the heap that a presence needs once it is parsed. */
export function estimatePresenceBytes({ state }: Presence): number {
  return state.reduce((bytes, byte) => bytes + (beforeValues.has(byte) ? valueBytes : 1), 0);
}

export function countPresenceEntries(update: Uint8Array): number {
  return readVarUint(createDecoder(update));
}

export function encodePresenceUpdate(people: readonly Presence[]): Uint8Array {
  const encoder = createEncoder();
  writeVarUint(encoder, people.length);
  for (const { client, clock, state } of people) {
    writeVarUint(encoder, client);
    writeVarUint(encoder, clock);
    writeVarUint8Array(encoder, state);
  }
  return toUint8Array(encoder);
}
