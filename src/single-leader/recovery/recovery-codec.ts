/**
 * The messages between a deposed leader and the present one: late writes, and the answers to them.
 *
 *   u48 epoch │ identity │ a command as in the log: a write, or a part of an attachment
 *
 * An index names different databases in different logs (see former-log.ts). So the index in the command is not used: the identity
 * names the database. Answers are rare and small, so they are JSON.
 */

import { type Command, decodeCommand, encodeCommand } from '../../log/catalog/commands.ts';
import { ByteReader, ByteWriter } from '../../peers/message-bytes.ts';
import { PeerRefusal } from '../../peers/peer-acceptor.ts';
import { objectIn } from '../../peers/peer-json.ts';

export interface Late {
  /** The epoch in which the command was logged. */
  readonly epoch: number;
  readonly identity: string;
  readonly command: Extract<Command, { kind: 'write' | 'chunk' | 'blob' }>;
}

/** A revision that the leader cannot take. */
export interface NotTaken {
  readonly id: string;
  readonly reason: string;
  /** Contents of attachments that the group does not have. With them the leader could take the revision. */
  readonly missing: readonly string[];
}

export type LateAnswer =
  | { readonly kind: 'taken'; readonly except: readonly NotTaken[] }
  /** The group has no such database. */
  | { readonly kind: 'unknown_database' };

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

/** @throws PeerRefusal */
export function decodeLateAnswer(bytes: Uint8Array): LateAnswer {
  const { except, kind } = objectIn(bytes);
  if (kind === 'unknown_database') return { kind };
  if (kind !== 'taken' || !Array.isArray(except)) throw new PeerRefusal('not an answer to late writes');
  return { kind, except };
}
