/**
 * The wire format of revisions between the RPC client and server of leaderless replicas. A frame carries many, of
 * several databases.
 *
 *   insert    u16 databases: utf8 identity each │ revisions: u16 database │ u8 has an owner [utf8 owner] │ revision
 *   revision  see cluster/revision-codec.ts
 *
 * A path is sent only as far back as a receiver probably needs it. A receiver that knows no revision of it asks for the
 * whole path: otherwise the new revision would stand beside its own ancestor. `owner` names the node for which a
 * fallback node keeps the revision.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import type { RevisionWithHistory } from '../../../storage/database/reading/full-revisions.ts';
import {
  decodeWireRevision,
  encodeWireRevision,
  prepareRevisionForPeerMessage,
  type SizedRevisionForPeer,
} from '../../cluster/revision-codec.ts';
import { ByteReader, ByteWriter } from '../../peers/message-bytes.ts';
import { MalformedMessageError } from '../../peers/peer-frames.ts';

export interface ReplicaInsertItem {
  /** See ClusterDatabaseIdentity in database/model.ts. */
  readonly identity: string;
  readonly revision: RevisionWithHistory;
  readonly hasFullPath?: boolean;
  readonly owner?: string | undefined;
}

export interface ReceivedReplicaInsert extends ReplicaInsertItem {
  readonly hasFullPath: boolean;
}

/** Number of ids that are sent at first of a longer path. */
const shortPathLength = 8;

/** @param isOldest see cluster/revision-codec.ts */
export function encodeReplicaInserts(items: readonly ReplicaInsertItem[], isOldest = false): Uint8Array {
  const identities = [...new Set(items.map(({ identity }) => identity))];
  const indexes = new Map(identities.map((identity, index) => [identity, index]));
  const prepared = items.map((item) => prepare(item, isOldest));
  const named = [...identities, ...items.map(({ owner = '' }) => owner)];
  const bytesMax = prepared.reduce((sum, each) => sum + each.bytesMax + 3, 2 + 2 * named.length);
  const writer = new ByteWriter(bytesMax + named.reduce((sum, { length }) => sum + 3 * length, 0));
  writer.u16(identities.length);
  for (const identity of identities) writer.utf8(identity);
  for (const [index, { identity, owner }] of items.entries()) {
    writer.u16(indexes.get(identity) as number).u8(owner === undefined ? 0 : 1);
    if (owner !== undefined) writer.utf8(owner);
    encodeWireRevision(writer, prepared[index] as SizedRevisionForPeer);
  }
  return writer.written();
}

/** The results are views of `bytes`. @throws MalformedMessageError */
export function decodeReplicaInserts(bytes: Uint8Array): ReceivedReplicaInsert[] {
  const reader = new ByteReader(bytes);
  const identities = reader.utf8s(reader.u16());
  const items: ReceivedReplicaInsert[] = [];
  while (!reader.isAtEnd) {
    const identity = identities[reader.u16()];
    if (identity === undefined) throw new MalformedMessageError('a revision of a database that was not named');
    const owner = reader.u8() === 0 ? undefined : reader.utf8();
    const { hasFullPath, revision } = decodeWireRevision(reader);
    items.push({ identity, revision, hasFullPath, owner });
  }
  return items;
}

export interface ReplicaDocumentLeaves<Leaf = RevisionWithHistory> {
  readonly revisions: readonly Leaf[];
  readonly grave: readonly RevisionId[];
}

/** `not_now`: the answer was full, ask again. `no_database`: the database is not here or, for a read, still bootstrapping. */
export type ReplicaDocumentResponse<Leaf = RevisionWithHistory> =
  ReplicaDocumentLeaves<Leaf> | 'not_now' | 'no_database';

/** `in_parts`: the document does not fit into one response, so the requester fetches it as document-parts.ts says. */
export type WireReplicaDocumentResponse = ReplicaDocumentResponse | 'in_parts';

export function encodeReplicaDocumentResponses(
  documents: readonly WireReplicaDocumentResponse[],
  isOldest = false,
): Uint8Array {
  const prepared = documents.map((response) =>
    typeof response === 'string'
      ? []
      : response.revisions.map((revision) => prepare({ identity: '', revision, hasFullPath: true }, isOldest)),
  );
  const graves = documents.flatMap((response) => (typeof response === 'string' ? [] : response.grave));
  const graveBytes = graves.reduce((sum, { length }) => sum + 2 + 3 * length, 6 * documents.length);
  const bytesMax = prepared.flat().reduce((sum, each) => sum + each.bytesMax, graveBytes);
  const writer = new ByteWriter(bytesMax);
  for (const [index, response] of documents.entries()) {
    if (typeof response === 'string') {
      writer.u32(codes[response]);
      continue;
    }
    writer.u32(response.revisions.length).u16(response.grave.length);
    for (const tombstone of response.grave) writer.utf8(tombstone);
    for (const revision of prepared[index] as readonly SizedRevisionForPeer[]) encodeWireRevision(writer, revision);
  }
  return writer.written();
}

/** @throws MalformedMessageError */
export function decodeReplicaDocumentResponses(bytes: Uint8Array): WireReplicaDocumentResponse[] {
  const reader = new ByteReader(bytes);
  const documents: WireReplicaDocumentResponse[] = [];
  while (!reader.isAtEnd) {
    const count = reader.u32();
    const status = statuses.find((each) => codes[each] === count);
    if (status !== undefined) documents.push(status);
    else documents.push(readLeaves(reader, count));
  }
  return documents;
}

/** Codes that stand in place of the number of revisions. */
const codes = { not_now: 0xffff_ffff, no_database: 0xffff_fffe, in_parts: 0xffff_fffd } as const;
const statuses = ['not_now', 'no_database', 'in_parts'] as const;

/** Reads one revision at a time, so that a wrong count allocates no memory. */
function readLeaves(reader: ByteReader, count: number): ReplicaDocumentLeaves {
  const grave: RevisionId[] = [];
  for (let left = reader.u16(); left > 0; left--) grave.push(reader.utf8() as RevisionId);
  const revisions: RevisionWithHistory[] = [];
  while (revisions.length < count) revisions.push(decodeWireRevision(reader).revision);
  return { revisions, grave };
}

function prepare({ revision, hasFullPath = false }: ReplicaInsertItem, isOldest: boolean): SizedRevisionForPeer {
  const { ids } = revision.path;
  const sent = hasFullPath || ids.length <= 2 * shortPathLength ? ids : ids.slice(0, shortPathLength);
  return prepareRevisionForPeerMessage(revision, sent, isOldest);
}
