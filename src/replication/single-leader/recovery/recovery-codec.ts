/**
 * The wire format in which a deposed leader sends its unreplicated writes to the present leader (SingleLeaderStrategy).
 *
 *   u48 epoch │ identity │ a command as in the log: a write, or a part of an attachment
 *
 * An index names different databases in different logs (see diverged-log.ts). So the index in the command is not used: the identity
 * names the database. Answers are rare and small, so they are JSON.
 */

import { decodeRaftCommand, encodeRaftCommand, type RaftCommand } from '../../log/catalog/raft-commands.ts';
import { type DecodedValueOf, json } from '../../peers/json-shapes.ts';
import { ByteReader, ByteWriter } from '../../peers/message-bytes.ts';
import { PeerRequestRefusal } from '../../peers/peer-acceptor.ts';
import { declarePeerRequest } from '../../peers/typed-requests.ts';

export interface DeposedLeaderWrite {
  /** The epoch in which the command was logged. */
  readonly epoch: number;
  readonly identity: string;
  readonly command: Extract<RaftCommand, { kind: 'write' | 'chunk' | 'blob' }>;
}

export type RecoveredRevisionRejection = DecodedValueOf<typeof rejection>;
export type DeposedLeaderWriteResponse = DecodedValueOf<typeof deposedLeaderWritesPeerRequest.response>;

/** A revision that the leader cannot take. With the contents of the attachments in `missing` the leader could take it. */
const rejection = json.object({ id: json.string, reason: json.string, missing: json.strings });

export const deposedLeaderWritesPeerRequest = declarePeerRequest('deposedLeaderWrites', {
  // The bytes are a view of a larger buffer. The copy can be kept until it is logged.
  request: { encode: encodeDeposedLeaderWrite, decode: (bytes) => decodeDeposedLeaderWrite(bytes.slice()) },
  /** `unknown_database`: the group has no such database. */
  response: json.union('kind', { taken: { except: json.array(rejection) }, unknown_database: {} }),
  timeoutMs: 15_000,
  isRepeatable: true,
});

const epochBytes = 6;
const lengthBytes = 2;

export function encodeDeposedLeaderWrite({ command, epoch, identity }: DeposedLeaderWrite): Uint8Array {
  const data = encodeRaftCommand(command);
  const bytesMax = epochBytes + lengthBytes + 3 * identity.length + data.length;
  return new ByteWriter(bytesMax).u48(epoch).utf8(identity).bytes(data).written();
}

/** The command is a view of `bytes`. @throws MalformedMessageError, PeerRequestRefusal */
export function decodeDeposedLeaderWrite(bytes: Uint8Array): DeposedLeaderWrite {
  const reader = new ByteReader(bytes);
  const epoch = reader.u48();
  const identity = reader.utf8();
  const command = decodeRaftCommand(reader.rest());
  if (command.kind !== 'write' && command.kind !== 'chunk' && command.kind !== 'blob')
    throw new PeerRequestRefusal(`a ${command.kind} is no late write`);
  return { epoch, identity, command };
}
