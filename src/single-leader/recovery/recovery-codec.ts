/**
 * The messages between a deposed leader and the present one: late writes, and the answers to them.
 *
 *   u48 epoch │ identity │ a command as in the log: a write, or a part of an attachment
 *
 * An index names different databases in different logs (see former-log.ts). So the index in the command is not used: the identity
 * names the database. Answers are rare and small, so they are JSON.
 */

import { type Command, decodeCommand, encodeCommand } from '../../log/catalog/commands.ts';
import { json, type ValueOf } from '../../peers/json-shapes.ts';
import { ByteReader, ByteWriter } from '../../peers/message-bytes.ts';
import { PeerRefusal } from '../../peers/peer-acceptor.ts';
import { declareRequest } from '../../peers/typed-requests.ts';

export interface Late {
  /** The epoch in which the command was logged. */
  readonly epoch: number;
  readonly identity: string;
  readonly command: Extract<Command, { kind: 'write' | 'chunk' | 'blob' }>;
}

export type NotTaken = ValueOf<typeof notTaken>;
export type LateAnswer = ValueOf<typeof lateWritesMessage.response>;

/** A revision that the leader cannot take. With the contents of the attachments in `missing` the leader could take it. */
const notTaken = json.object({ id: json.string, reason: json.string, missing: json.strings });

export const lateWritesMessage = declareRequest('lateWrites', {
  // The bytes are a view of a larger buffer. The copy can be kept until it is logged.
  request: { encode: encodeLate, decode: (bytes) => decodeLate(bytes.slice()) },
  /** `unknown_database`: the group has no such database. */
  response: json.union('kind', { taken: { except: json.array(notTaken) }, unknown_database: {} }),
  timeoutMs: 15_000,
  isRepeatable: true,
});

const epochBytes = 6;
const lengthBytes = 2;

export function encodeLate({ command, epoch, identity }: Late): Uint8Array {
  const data = encodeCommand(command);
  const bytesMax = epochBytes + lengthBytes + 3 * identity.length + data.length;
  return new ByteWriter(bytesMax).u48(epoch).utf8(identity).bytes(data).written();
}

/** The command is a view of `bytes`. @throws GarbageError, PeerRefusal */
export function decodeLate(bytes: Uint8Array): Late {
  const reader = new ByteReader(bytes);
  const epoch = reader.u48();
  const identity = reader.utf8();
  const command = decodeCommand(reader.rest());
  if (command.kind !== 'write' && command.kind !== 'chunk' && command.kind !== 'blob')
    throw new PeerRefusal(`a ${command.kind} is no late write`);
  return { epoch, identity, command };
}
