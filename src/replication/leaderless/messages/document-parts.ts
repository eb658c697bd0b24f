/**
 * The messages by which `ReplicaRpcClient` fetches a document from another leaderless replica when its leaves do not
 * fit into one frame. Each part has its own request:
 *
 *   n1  what do you have of c1?        ─► n2: it comes in parts
 *   n1  c1; I know no leaf             ─► n2: its leaves are a b c; here are a b
 *   n1  c1; I know a and b             ─► n2: its leaves are a b d; here is d, and that was the last
 *
 * The document may change meanwhile. Only the leaves that the last answer names count: here d has superseded c, so c is no
 * leaf.
 *
 *   request   utf8 identity │ utf8 id │ u8 1: for a read │ leaves that the requester knows: utf8 each
 *   response  u8 0: it is not here; 1: more parts follow; 2: the last part │ u32 leaves: utf8 each │ documents of a
 *             revision each, as revision-codec.ts writes them
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import type { RevisionWithHistory } from '../../../storage/database/reading/full-revisions.ts';
import { ByteReader, ByteWriter } from '../../peers/message-bytes.ts';
import { MalformedMessageError } from '../../peers/peer-frames.ts';
import type { QualifiedDocumentId } from './response-codec.ts';
import {
  decodeReplicaDocumentResponses,
  encodeReplicaDocumentResponses,
  type ReplicaDocumentLeaves,
} from './revision-codec.ts';

export interface LeafBatchRequest extends QualifiedDocumentId {
  /** Only a replica that may count for a read answers such a request. */
  readonly isRead: boolean;
  readonly known: readonly RevisionId[];
}

export interface LeafBatchResponse {
  readonly isLast: boolean;
  readonly leaves: readonly RevisionId[];
  /** Some of the leaves that the requester does not know. */
  readonly revisions: readonly RevisionWithHistory[];
}

/** @throws MalformedMessageError, and all errors of `requestPart` */
export async function fetchLeavesInBatches(
  requestPart: (known: readonly RevisionId[]) => Promise<LeafBatchResponse | 'no_database'>,
): Promise<ReplicaDocumentLeaves | 'no_database'> {
  const received = new Map<RevisionId, RevisionWithHistory>();
  for (;;) {
    const before = received.size;
    const part = await requestPart([...received.keys()]);
    if (part === 'no_database') return part;
    for (const revision of part.revisions) received.set(revision.revision, revision);
    if (part.isLast) return { revisions: part.leaves.flatMap((leaf) => received.get(leaf) ?? []), grave: [] };
    if (received.size === before) throw new MalformedMessageError('a part of a document with nothing in it');
  }
}

export function encodeLeafBatchRequest({ id, identity, isRead, known }: LeafBatchRequest): Uint8Array {
  const writer = new ByteWriter(8 + 3 * (identity.length + id.length) + bytesOfNames(known));
  writer
    .utf8(identity)
    .utf8(id)
    .u8(isRead ? 1 : 0);
  for (const revision of known) writer.utf8(revision);
  return writer.written();
}

/** @throws MalformedMessageError */
export function decodeLeafBatchRequest(bytes: Uint8Array): LeafBatchRequest {
  const reader = new ByteReader(bytes);
  const [identity, id, isRead] = [reader.utf8(), reader.utf8(), reader.u8() === 1];
  const known: RevisionId[] = [];
  while (!reader.isAtEnd) known.push(reader.utf8() as RevisionId);
  return { identity, id, isRead, known };
}

export function encodeLeafBatchResponse(part: LeafBatchResponse | 'no_database', isOldest = false): Uint8Array {
  if (part === 'no_database') return Uint8Array.of(notHere);
  const { isLast, leaves, revisions } = part;
  const held = encodeReplicaDocumentResponses(
    revisions.map((revision) => ({ revisions: [revision], grave: [] })),
    isOldest,
  );
  const writer = new ByteWriter(5 + bytesOfNames(leaves) + held.length);
  writer.u8(isLast ? last : more).u32(leaves.length);
  for (const leaf of leaves) writer.utf8(leaf);
  return writer.bytes(held).written();
}

/** @throws MalformedMessageError */
export function decodeLeafBatchResponse(bytes: Uint8Array): LeafBatchResponse | 'no_database' {
  const reader = new ByteReader(bytes);
  const code = reader.u8();
  if (code === notHere) return 'no_database';
  const leaves: RevisionId[] = [];
  for (let left = reader.u32(); left > 0; left--) leaves.push(reader.utf8() as RevisionId);
  const revisions = decodeReplicaDocumentResponses(reader.rest()).flatMap((document) =>
    typeof document === 'string' ? [] : document.revisions,
  );
  return { isLast: code === last, leaves, revisions };
}

const notHere = 0;
const more = 1;
const last = 2;

function bytesOfNames(revisions: readonly RevisionId[]): number {
  return revisions.reduce((sum, { length }) => sum + 2 + 3 * length, 0);
}
