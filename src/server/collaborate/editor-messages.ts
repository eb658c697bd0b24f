/**
 * Encodes the WebSocket messages that a node sends to Yjs editors in live editing, for `EditorConnection` and
 * `EditorBroadcaster`. y-websocket defines their kinds:
 *
 *     0 sync       what one side has, what the other side lacks, or one edit
 *     1 awareness  names, cursors and whatever else editors show to each other while they are connected
 *     2 refusal    the node does not take an edit, with the reason
 *     3 query      an editor asks for the awareness of the others
 */

import { createEncoder, toUint8Array, writeVarUint, writeVarUint8Array } from 'lib0/encoding';
import { writePermissionDenied } from 'y-protocols/auth';
import { type Awareness, encodeAwarenessUpdate } from 'y-protocols/awareness';
import { messageYjsSyncStep1, writeSyncStep2, writeUpdate } from 'y-protocols/sync';
import { type Doc, encodeStateVector } from 'yjs';
import { splitOffDatabaseStamps } from '../../core/document/text/database-stamps.ts';

export const yjsSyncMessageType = 0;
export const yjsAwarenessMessageType = 1;
const authMessageType = 2;
export const yjsAwarenessQueryType = 3;

/** Editors send each message of presence back. So many of the largest presences fit into a message that the node takes. */
const peopleOfMessageMax = 60;

/** Asks the editor for everything that the node lacks, and for all its stamps. */
export function encodeYjsSyncRequest(doc: Doc): Uint8Array {
  return encodeMessage(yjsSyncMessageType, (encoder) => {
    writeVarUint(encoder, messageYjsSyncStep1);
    writeVarUint8Array(encoder, splitOffDatabaseStamps(encodeStateVector(doc)).known);
  });
}

/** @param known the state vector of the editor */
export function encodeYjsSyncResponse(known: Uint8Array, doc: Doc): Uint8Array {
  return encodeMessage(yjsSyncMessageType, (encoder) => writeSyncStep2(encoder, doc, known));
}

export function encodeYjsUpdateMessage(update: Uint8Array): Uint8Array {
  return encodeMessage(yjsSyncMessageType, (encoder) => writeUpdate(encoder, update));
}

/** The presence of these people, or of everybody. */
export function* encodePresenceMessages(
  awareness: Awareness,
  clients: readonly number[] = [...awareness.getStates().keys()],
): Generator<Uint8Array> {
  for (let at = 0; at < clients.length; at += peopleOfMessageMax) {
    const update = encodeAwarenessUpdate(awareness, clients.slice(at, at + peopleOfMessageMax));
    yield encodeMessage(yjsAwarenessMessageType, (encoder) => writeVarUint8Array(encoder, update));
  }
}

/** The editors of an awareness event, by the numbers that Yjs gives them. */
export interface PresenceChange {
  readonly added: readonly number[];
  readonly updated: readonly number[];
  readonly removed: readonly number[];
}

export function encodeEditRefusalMessage(reason: string): Uint8Array {
  return encodeMessage(authMessageType, (encoder) => writePermissionDenied(encoder, reason));
}

function encodeMessage(kind: number, write: (encoder: ReturnType<typeof createEncoder>) => void): Uint8Array {
  const encoder = createEncoder();
  writeVarUint(encoder, kind);
  write(encoder);
  return toUint8Array(encoder);
}
