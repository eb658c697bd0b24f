/** Decodes peer frames and Raft log entries to find the document writes in them, for the recorder of write traces. */

import { TercetError } from '../../core/errors/errors.ts';
import { sha256Digest128 } from '../../core/runtime/digest.ts';
import { type TracedMessageKind, tracedPendingWritePrefix } from '../../core/traces/trace.ts';
import { decodeReplicaInsertResults } from '../../replication/leaderless/messages/response-codec.ts';
import { decodeReplicaInserts } from '../../replication/leaderless/messages/revision-codec.ts';
import { type DatabaseRaftRef, decodeRaftCommand } from '../../replication/log/catalog/raft-commands.ts';
import { decodeRaftEnvelope } from '../../replication/log/group/envelope-codec.ts';
import { unwrapRaftGroupFrame } from '../../replication/log/group/group-router.ts';
import type { RaftLogEntry } from '../../replication/log/group/raft/log-entry.ts';
import {
  decodeForwardedEditResponses,
  decodeForwardedEdits,
} from '../../replication/log/writes/forwarded-edit-codec.ts';
import {
  decodeLeafRevisions,
  type EncodedChangeRows,
  multiLeaderStreamPeerRequests,
} from '../../replication/multi-leader/stream/codec.ts';
import { peerMessageRegistry } from '../../replication/peers/messages.ts';
import { concatMessageBuffers } from '../../replication/peers/peer-frames.ts';
import type { TappedPeerFrame } from '../../replication/peers/wiretap.ts';
import type { DocumentEdit } from '../../storage/database/model.ts';

export interface TracedLogPosition {
  readonly group: number;
  readonly index: number;
  readonly term: number;
}

export interface TracedWrite {
  /** A log names a database by its reference, and the others by its identity. */
  readonly database: DatabaseRaftRef | string;
  readonly id: string;
  /** See `write` of TimedTraceStep. */
  readonly write: string;
  /** The name of the edit that has made this revision. */
  readonly madeBy?: string;
  readonly position?: TracedLogPosition;
}

export type TracedWriteInFrame = TracedWrite & { readonly kind: TracedMessageKind };

export interface TracedFrameContents {
  readonly writes: readonly TracedWriteInFrame[];
  /** The frame confirms or commits all entries through this position. */
  readonly progress?: TracedLogPosition & { readonly kind: 'accepted' | 'commit' };
}

const nothing: TracedFrameContents = { writes: [] };

/** @throws MalformedMessageError */
export function decodeTracedFrame({ bytes, kind, peer, requestBytes }: TappedPeerFrame): TracedFrameContents {
  // Most frames carry no write, so the buffers are joined only on demand.
  const request = () => concatMessageBuffers(requestBytes ?? bytes);
  const response = () => requestBytes && concatMessageBuffers(bytes);
  switch (kind) {
    case peerMessageRegistry.raftMessage.kind:
    case peerMessageRegistry.numberedGroupNotice.kind:
      return requestBytes === undefined ? contentsOfGroupMessage(kind, request(), peer) : nothing;
    case peerMessageRegistry.clusterEdits.kind:
    case peerMessageRegistry.regionEdits.kind:
      return { writes: writesInEdits(request(), response()) };
    case peerMessageRegistry.replicaInsert.kind:
      return { writes: writesInInserts(request(), response()) };
    case peerMessageRegistry.streamUpdates.kind:
      return requestBytes === undefined ? nothing : { writes: writesInStreamUpdates(response()!) };
    case peerMessageRegistry.streamBatch.kind:
    case peerMessageRegistry.streamRevisions.kind: {
      if (requestBytes === undefined) return nothing;
      const codec =
        multiLeaderStreamPeerRequests[
          kind === peerMessageRegistry.streamBatch.kind ? 'streamBatch' : 'streamRevisions'
        ];
      return {
        writes: writesInRows(codec.request.decode(request()).database, codec.response.decode(response()!).parts),
      };
    }
    default:
      return nothing;
  }
}

export function tracedWritesInLogEntries(group: number, entries: readonly RaftLogEntry[]): readonly TracedWrite[] {
  return entries.flatMap(({ body, index, term }) => {
    const command = body.kind === 'data' ? decodeRaftCommand(body.data) : undefined;
    if (command?.kind !== 'write') return [];
    const { database, revisions } = command;
    return revisions.map(({ id, revision }) => ({ database, id, write: revision, position: { group, index, term } }));
  });
}

function contentsOfGroupMessage(outerKind: number, bytes: Uint8Array, peer: string): TracedFrameContents {
  const { group, kind, body } = unwrapRaftGroupFrame(outerKind, bytes);
  if (kind !== peerMessageRegistry.raftMessage.kind) return nothing;
  const { message } = decodeRaftEnvelope(body, { fromName: peer, toName: peer });
  const { term } = message;
  if (message.kind === 'append_accepted')
    return { writes: [], progress: { kind: 'accepted', group, index: message.match, term } };
  if (!('commit' in message)) return nothing;
  const writes = tracedWritesInLogEntries(group, 'entries' in message ? message.entries : []);
  return {
    writes: writes.map((write) => ({ ...write, kind: 'append' })),
    progress: { kind: 'commit', group, index: message.commit, term },
  };
}

function writesInEdits(requestBytes: Uint8Array, responseBytes: Uint8Array | undefined): readonly TracedWriteInFrame[] {
  const { edits, reference: database } = decodeForwardedEdits(requestBytes);
  const responses = responseBytes && decodeEditResponses(responseBytes, edits);
  return edits.map(({ base = '', body, id }, at) => {
    const edit = `${tracedPendingWritePrefix}${base} ${sha256Digest128(body)}`;
    const editResponse = responses?.[at];
    const made =
      editResponse?.kind === 'done' && editResponse.outcome.kind === 'written' ? editResponse.outcome.revision : edit;
    return { kind: responses ? 'reply' : 'forward', database, id, write: made, madeBy: edit };
  });
}

/** Empty when the leader refused the whole frame. */
function decodeEditResponses(bytes: Uint8Array, edits: readonly DocumentEdit[]) {
  try {
    return decodeForwardedEditResponses(bytes, edits);
  } catch (error) {
    if (error instanceof TercetError) return [];
    throw error;
  }
}

function writesInInserts(
  requestBytes: Uint8Array,
  responseBytes: Uint8Array | undefined,
): readonly TracedWriteInFrame[] {
  const kinds =
    responseBytes &&
    decodeReplicaInsertResults(responseBytes).map(({ kind }) => (kind === 'kept' ? 'stored' : 'refused'));
  return decodeReplicaInserts(requestBytes).map(({ identity, revision: { id, revision } }, at) => ({
    kind: kinds?.[at] ?? 'insert',
    database: identity,
    id,
    write: revision,
  }));
}

function writesInStreamUpdates(bytes: Uint8Array): readonly TracedWriteInFrame[] {
  const { json, parts } = multiLeaderStreamPeerRequests.streamUpdates.response.decode(bytes);
  const left = [...parts];
  return json.databases.flatMap(({ batch, database }) => writesInRows(database, left.splice(0, batch?.rows ?? 0)));
}

function writesInRows(database: string, rows: EncodedChangeRows): readonly TracedWriteInFrame[] {
  return rows.map(decodeLeafRevisions).flatMap(({ all, carried }) => {
    const withBody = new Set(carried.map(({ id }) => id));
    return [...all].flatMap(([id, leaves]) =>
      leaves.map((write): TracedWriteInFrame => ({ kind: withBody.has(id) ? 'copy' : 'news', database, id, write })),
    );
  });
}
