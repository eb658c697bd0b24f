/**
 * The commands in the Raft log of the cluster or of a region, and their encoding: changes that every replica applies in the same
 * order. The leader's write path proposes them, and the state machines decode them.
 *
 * The leader has checked them, so a replica decides nothing: a document write carries the revision that it makes. A crash may
 * repeat the last commands, which change nothing the second time.
 *
 * Bytes: u8 format · u32 header length · header (JSON, tells the lengths of what follows) · bodies, one after the other.
 * Ordinary document writes have a format of their own (compact-write-codec.ts).
 */

import type { AttachmentStub, RevisionPath } from '../../../core/document/document.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import type { HlcStamp } from '../../../core/document/hlc-stamp.ts';
import { parseLosslessJson, stringifyLosslessJson } from '../../../core/document/json/lossless-json.ts';
import type { PreSwitchFeed } from '../../../core/replication/pre-switch-feeds.ts';
import type { StrategySwitchCommand } from '../../../core/replication/switch-state.ts';
import { concatBuffersYielding } from '../../../core/runtime/concat-buffers.ts';
import type {
  AckSettings,
  ActiveStrategySwitch,
  LeaderlessOwnerNode,
  ReplicatedPurge,
  ReplicationStrategyChoice,
} from '../../../storage/database/model.ts';
import type { DatabaseSettings } from '../../../storage/database/settings.ts';
import type { BlobRecord } from '../../../storage/database/storage/blob-record.ts';
import { concatMessageBuffers, messageByteLength } from '../../peers/peer-frames.ts';
import { UnappliableLogEntryError } from '../group/state-machine.ts';
import {
  decodeCompactWriteCommand,
  encodeCompactWriteCommand,
  isCompactWriteCommandFormat,
} from './compact-write-codec.ts';

const FORMAT = 1;
const FIXED_BYTES = 5;
const AT_ONCE_BYTES = 2_000_000;

const encoder = new TextEncoder();

/** A database of the group, named by the index of the entry that created it: a name may be used again, an index never. */
export type DatabaseRaftRef = number;

export interface RaftLoggedRevision {
  readonly id: string;
  readonly revision: RevisionId;
  /** The path from the revision back at least to its parent. */
  readonly path: RevisionPath;
  readonly deleted: boolean;
  readonly attachments: readonly AttachmentStub[];
  readonly body: Uint8Array;
  /** All parents of a merge. The cluster's log has them only for the merges of a rule, also restored ones. */
  readonly parents?: readonly RevisionId[] | undefined;
  readonly stamp?: HlcStamp | undefined;
  /** The field versions. The key is part of the log's format. */
  readonly marks?: string | undefined;
}

/** Only the log of a region has this: a forced membership of the cluster may use a reference a second time. */
interface WithIdentity {
  readonly identity?: string;
}

/** A command that may add changes to the feed. */
interface WithChapter extends WithIdentity {
  /** The chapter that begins or goes on with this command; see chapter-tagger.ts. A release that does not know it ignores it. */
  readonly chapter?: string;
}

/** A step of a database's switch to another strategy. */
export interface StrategySwitchRaftCommand {
  readonly kind: 'switch';
  readonly database: DatabaseRaftRef;
  readonly step: StrategySwitchCommand<ActiveStrategySwitch['to']>;
  /** By the leader's clock, for people to read. */
  readonly atMs: number;
  /** With the first `prepare`. */
  readonly plan?: Pick<ActiveStrategySwitch, 'fields' | 'identity' | 'resolver'>;
  /** With `succeed`: the feeds that end, the base's first. */
  readonly feeds?: readonly PreSwitchFeed[];
}

export type RaftCommand =
  | StrategySwitchRaftCommand
  | {
      readonly kind: 'create';
      readonly name: string;
      /** The identity of the database. Each node takes its incarnation from it; see replication-choice.ts. */
      readonly incarnation: string;
      readonly replication: ReplicationStrategyChoice;
      /** Holds from the first write on. Nodes before 0.5.0 ignore it, and so does a node of 0.5.0 that adopts a database. */
      readonly settings?: Partial<DatabaseSettings> | undefined;
    }
  | { readonly kind: 'drop'; readonly database: DatabaseRaftRef }
  /** Changes the settings of the replication. The strategy stays. */
  | { readonly kind: 'configure'; readonly database: DatabaseRaftRef; readonly replication: ReplicationStrategyChoice }
  /** An owner of a leaderless database that is gone for good is replaced by another node; see applyReplicaOwnerReplacement. */
  | {
      readonly kind: 'replace_owner';
      readonly database: DatabaseRaftRef;
      readonly node: string;
      readonly by: LeaderlessOwnerNode;
    }
  | { readonly kind: 'settings'; readonly database: DatabaseRaftRef; readonly change: Partial<DatabaseSettings> }
  | (WithChapter & {
      readonly kind: 'write';
      readonly database: DatabaseRaftRef;
      readonly revisions: readonly RaftLoggedRevision[];
      /** A client may hear of this write before it is committed. A node that holds it alone must therefore not throw it away. */
      readonly isToldEarly?: true;
      /** The revisions count only together. Applying does not need this flag, so a node that does not know it may ignore it. */
      readonly isTransaction?: true;
      /** The `_revs_limit` of a region's leader, unless it is the default. Replicas hear of the setting at different times. */
      readonly revisionsLimit?: number;
      /** Old branches are forgotten; see old-branches.ts. A node of the oldest version ignores this, and would count apart. */
      readonly forgetsBranches?: true;
    })
  | (WithIdentity & {
      readonly kind: 'local';
      readonly database: DatabaseRaftRef;
      readonly id: string;
      /** `0-N`: the revision that the write makes. */
      readonly revision: string;
      /** Undefined: the write deletes the document. */
      readonly body: Uint8Array | undefined;
    })
  | (WithChapter & {
      readonly kind: 'purge';
      readonly database: DatabaseRaftRef;
      readonly request: readonly (readonly [id: string, revisions: readonly string[]])[];
      /** The time of a client's purge. Each replica finds the ancestors itself. Leaders before 0.5.0 name no time. */
      readonly timeMs?: number;
      /** The purges of another region, which cover the leaves in `request`. */
      readonly purges?: readonly ReplicatedPurge[];
    })
  | (WithIdentity & {
      readonly kind: 'chunk';
      readonly database: DatabaseRaftRef;
      readonly chunkSet: string;
      readonly index: number;
      readonly bytes: Uint8Array;
    })
  | (WithIdentity & {
      readonly kind: 'blob';
      readonly database: DatabaseRaftRef;
      readonly blob: string;
      readonly digest: string;
      readonly length: number;
      readonly chunkSet: string;
      /** No entries `chunk` come for this part of the content. */
      readonly bucket?: BlobRecord['bucket'];
    });

export function encodeRaftCommand(command: RaftCommand): Uint8Array {
  return concatMessageBuffers(encodeToBuffers(command));
}

/** Encodes a long command over several ticks of the event loop, and returns a promise then. */
export function encodeRaftCommandYielding(command: RaftCommand): Uint8Array | Promise<Uint8Array> {
  const buffers = encodeToBuffers(command);
  return messageByteLength(buffers) > AT_ONCE_BYTES ? concatBuffersYielding(buffers) : concatMessageBuffers(buffers);
}

function encodeToBuffers(command: RaftCommand): readonly Uint8Array[] {
  const isOrdinary =
    command.kind === 'write' &&
    command.chapter === undefined &&
    command.isTransaction !== true &&
    command.revisionsLimit === undefined &&
    command.forgetsBranches !== true;
  return (isOrdinary ? encodeCompactWriteCommand(command) : undefined) ?? encodeGeneral(command);
}

function encodeGeneral(command: RaftCommand): readonly Uint8Array[] {
  const bodies: Uint8Array[] = [];
  const header = encoder.encode(stringifyLosslessJson(headerOf(command, bodies)));
  const fixed = Buffer.alloc(FIXED_BYTES);
  fixed[0] = FORMAT;
  fixed.writeUInt32BE(header.length, 1);
  return [fixed, header, ...bodies];
}

/** @throws UnappliableLogEntryError for bytes that no node of this version wrote */
export function decodeRaftCommand(bytes: Uint8Array): RaftCommand {
  if (isCompactWriteCommandFormat(bytes[0])) return decodeCompactWriteCommand(bytes);
  if (bytes[0] !== FORMAT)
    throw new UnappliableLogEntryError(
      `A log entry has the format ${bytes[0]}: it is damaged, or a later version of Tercet wrote it.`,
    );
  const headerEnd = FIXED_BYTES + new DataView(bytes.buffer, bytes.byteOffset).getUint32(1);
  const header = parseLosslessJson(bytes.subarray(FIXED_BYTES, headerEnd)) as Header;
  let at = headerEnd;
  const body = (length: number) => {
    at += length;
    return bytes.subarray(at - length, at);
  };
  return commandOf(header, body);
}

/** The objects that a command names. It decodes no document, so it suits a pass over a whole log. */
export function bucketPartOfRaftCommand(bytes: Uint8Array): BlobRecord['bucket'] {
  if (bytes[0] !== FORMAT) return undefined;
  const all = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  if (!all.subarray(FIXED_BYTES, FIXED_BYTES + all.readUInt32BE(1)).includes('"bucket"')) return undefined;
  const command = decodeRaftCommand(bytes);
  return command.kind === 'blob' ? command.bucket : undefined;
}

type Bodiless<Part extends { readonly body?: unknown }> = Omit<Part, 'body'> & { readonly length: number };

/** Logs from before there were other strategies have `ack` here, and no `replication`. */
interface SingleLeaderOnly {
  readonly ack?: AckSettings;
}

type Header =
  | Exclude<RaftCommand, { kind: 'write' | 'local' | 'chunk' | 'create' | 'configure' }>
  | (Extract<RaftCommand, { kind: 'create' | 'configure' }> & SingleLeaderOnly)
  | (Omit<Extract<RaftCommand, { kind: 'write' }>, 'revisions'> & {
      readonly revisions: readonly Bodiless<RaftLoggedRevision>[];
    })
  | Bodiless<Extract<RaftCommand, { kind: 'local' }>>
  | (Omit<Extract<RaftCommand, { kind: 'chunk' }>, 'bytes'> & { readonly length: number });

/** The length of a body that is absent. An empty body has the length 0. */
const ABSENT = -1;

function headerOf(command: RaftCommand, bodies: Uint8Array[]): Header {
  switch (command.kind) {
    case 'write': {
      const revisions = command.revisions.map(({ body, ...rest }) => {
        bodies.push(body);
        return { ...rest, length: body.length };
      });
      return { ...command, revisions };
    }
    case 'local': {
      const { body, ...rest } = command;
      if (body !== undefined) bodies.push(body);
      return { ...rest, length: body?.length ?? ABSENT };
    }
    case 'chunk': {
      const { bytes, ...rest } = command;
      bodies.push(bytes);
      return { ...rest, length: bytes.length };
    }
    default:
      return command;
  }
}

function commandOf(header: Header, body: (length: number) => Uint8Array): RaftCommand {
  switch (header.kind) {
    case 'write': {
      const revisions = header.revisions.map(({ length, ...rest }) => ({ ...rest, body: body(length) }));
      return { ...header, revisions };
    }
    case 'local': {
      const { length, ...rest } = header;
      return { ...rest, body: length === ABSENT ? undefined : body(length) };
    }
    case 'chunk': {
      const { length, ...rest } = header;
      return { ...rest, bytes: body(length) };
    }
    case 'create':
    case 'configure': {
      const { ack, ...rest } = header;
      return ack === undefined ? rest : { ...rest, replication: { strategy: 'single-leader', ack } };
    }
    default:
      return header;
  }
}
