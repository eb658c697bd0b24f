/**
 * The wire format of document ids, write results and digests between the RPC client and server of leaderless replicas.
 *
 *   ids       u16 databases: utf8 identity each │ u16 database, utf8 id …
 *   results   u8 kind each; 2 (lacks contents), 3 and 4 (refused), 5 (rejected): utf8 details
 *   digests   u8 1: 16 bytes; 0: the replica knows nothing of the document; 2: the database is not here
 */

import { ByteReader, ByteWriter } from '../../peers/message-bytes.ts';
import { MalformedMessageError } from '../../peers/peer-frames.ts';

export interface QualifiedDocumentId {
  /** See ClusterDatabaseIdentity in database/model.ts. */
  readonly identity: string;
  readonly id: string;
}

export type ReplicaInsertResult =
  /** The revision is durable there, from now on or since earlier. */
  | { readonly kind: 'kept' }
  /** The replica knows no revision of the path, and only a part of the path was sent. */
  | { readonly kind: 'lacks_path' }
  /** The replica needs these attachment contents first, named by their SHA-256. */
  | { readonly kind: 'lacks_contents'; readonly blobs: readonly string[] }
  /** The replica will never join the revision, for example because it is in quarantine. */
  | { readonly kind: 'rejected'; readonly reason: string }
  /** The replica cannot take the revision now. `mayBeKept`: the disk failed, so the revision may or may not be stored. */
  | { readonly kind: 'refused'; readonly reason: string; readonly mayBeKept: boolean };

/** The state of one document on a replica; see hashLeafRevisions in core/leaderless/merkle-buckets.ts. */
export type DigestReadResponse =
  | { readonly kind: 'digest'; readonly digest: string }
  | { readonly kind: 'no_document' }
  /** The database is not here, or is still bootstrapping: see core/leaderless/bootstrap.ts. */
  | { readonly kind: 'no_database' };

const kept = 0;
const lacksPath = 1;
const lacksContents = 2;
const refused = 3;
const failed = 4;
const rejected = 5;

const noDocument = 0;
const hasDigest = 1;
const noDatabase = 2;
const digestBytes = 16;

const keptResult: ReplicaInsertResult = { kind: 'kept' };

export function encodeQualifiedDocumentIds(names: readonly QualifiedDocumentId[]): Uint8Array {
  const identities = [...new Set(names.map(({ identity }) => identity))];
  const indexes = new Map(identities.map((identity, index) => [identity, index]));
  const idBytes = names.reduce((sum, { id }) => sum + 4 + 3 * id.length, 2);
  const writer = new ByteWriter(identities.reduce((sum, { length }) => sum + 2 + 3 * length, idBytes));
  writer.u16(identities.length);
  for (const identity of identities) writer.utf8(identity);
  for (const { identity, id } of names) writer.u16(indexes.get(identity) as number).utf8(id);
  return writer.written();
}

/** @throws MalformedMessageError */
export function decodeQualifiedDocumentIds(bytes: Uint8Array): QualifiedDocumentId[] {
  const reader = new ByteReader(bytes);
  const identities = reader.utf8s(reader.u16());
  const names: QualifiedDocumentId[] = [];
  while (!reader.isAtEnd) {
    const identity = identities[reader.u16()];
    if (identity === undefined) throw new MalformedMessageError('a document of a database that was not named');
    names.push({ identity, id: reader.utf8() });
  }
  return names;
}

export function encodeReplicaInsertResults(results: readonly ReplicaInsertResult[]): Uint8Array {
  const texts = results.map(textOf);
  const writer = new ByteWriter(texts.reduce((sum, { length }) => sum + 3 + 3 * length, 0));
  for (const [index, result] of results.entries()) {
    writer.u8(codeOf(result));
    if (result.kind !== 'kept' && result.kind !== 'lacks_path') writer.utf8(texts[index] as string);
  }
  return writer.written();
}

/** @throws MalformedMessageError */
export function decodeReplicaInsertResults(bytes: Uint8Array): ReplicaInsertResult[] {
  const reader = new ByteReader(bytes);
  const results: ReplicaInsertResult[] = [];
  while (!reader.isAtEnd) results.push(readResult(reader));
  return results;
}

export function encodeDigestReadResponses(documents: readonly DigestReadResponse[]): Uint8Array {
  const writer = new ByteWriter(documents.length * (1 + digestBytes));
  for (const response of documents) {
    if (response.kind === 'digest') writer.u8(hasDigest).hex(response.digest);
    else writer.u8(response.kind === 'no_document' ? noDocument : noDatabase);
  }
  return writer.written();
}

/** @throws MalformedMessageError */
export function decodeDigestReadResponses(bytes: Uint8Array): DigestReadResponse[] {
  const reader = new ByteReader(bytes);
  const documents: DigestReadResponse[] = [];
  while (!reader.isAtEnd) {
    const code = reader.u8();
    if (code === hasDigest) documents.push({ kind: 'digest', digest: reader.hex(digestBytes) });
    else if (code === noDocument) documents.push({ kind: 'no_document' });
    else documents.push({ kind: 'no_database' });
  }
  return documents;
}

function codeOf(result: ReplicaInsertResult): number {
  switch (result.kind) {
    case 'kept':
      return kept;
    case 'lacks_path':
      return lacksPath;
    case 'lacks_contents':
      return lacksContents;
    case 'refused':
      return result.mayBeKept ? failed : refused;
    case 'rejected':
      return rejected;
  }
}

function textOf(result: ReplicaInsertResult): string {
  if (result.kind === 'lacks_contents') return result.blobs.join(' ');
  return 'reason' in result ? result.reason : '';
}

function readResult(reader: ByteReader): ReplicaInsertResult {
  const code = reader.u8();
  switch (code) {
    case kept:
      return keptResult;
    case lacksPath:
      return { kind: 'lacks_path' };
    case lacksContents:
      return { kind: 'lacks_contents', blobs: reader.utf8().split(' ') };
    case refused:
    case failed:
      return { kind: 'refused', reason: reader.utf8(), mayBeKept: code === failed };
    case rejected:
      return { kind: 'rejected', reason: reader.utf8() };
    default:
      throw new MalformedMessageError(`a verdict of kind ${code}`);
  }
}
