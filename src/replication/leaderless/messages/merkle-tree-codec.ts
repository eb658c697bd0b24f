/**
 * The wire format in which two leaderless replicas compare their Merkle trees. `AntiEntropyRound` and the request
 * router use it.
 *
 *   request    utf8 identity │ u8 0: 16 bytes of root
 *                            │ u8 1: u8 level, u32 count, u32 index each
 *                            │ u8 2: u32 count, u32 bucket each │ u32 count, 8 bytes of fingerprint each
 *   response   u8 0: equal │ u8 1: 8 bytes of sum each │ u8 2: u32 count, 8 bytes of fingerprint each │ entries
 *   entry      u8 0: utf8 id │ u16 leaves, utf8 each
 *              u8 1: 16 bytes of digest of the id │ u32 graph, as document/graph/graph-codec.ts writes it
 */

import { encodeRevisionGraph } from '../../../core/document/graph/graph-codec.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import type { MerkleTreeRequest, MerkleTreeResponse } from '../../../core/leaderless/anti-entropy.ts';
import type { MerkleBucketEntry } from '../../../core/leaderless/bucket-entries.ts';
import { ByteReader, ByteWriter } from '../../peers/message-bytes.ts';
import { MalformedMessageError } from '../../peers/peer-frames.ts';
import { graveFromBytes } from './control-messages.ts';

const rootPart = 0;
const childrenPart = 1;
const bucketsPart = 2;
const equalPart = 0;
const sumsPart = 1;
const rootBytes = 16;
const fingerprintBytes = 8;
/** Most bytes of one revision in a graph: its digest is text of 64 characters at most. */
const nodeBytesMax = 96;

export function encodeMerkleTreeRequest(identity: string, request: MerkleTreeRequest): Uint8Array {
  const writer = new ByteWriter(32 + 3 * identity.length + payloadBytesOf(request));
  writer.utf8(identity);
  switch (request.kind) {
    case 'root':
      return writer.u8(rootPart).hex(request.root).written();
    case 'children':
      writer.u8(childrenPart).u8(request.level);
      writeIndexes(writer, request.indexes);
      return writer.written();
    case 'buckets':
      writer.u8(bucketsPart);
      writeIndexes(writer, request.buckets);
      writeFingerprints(writer, request.fingerprints);
      return writer.written();
  }
}

/** @throws MalformedMessageError */
export function decodeMerkleTreeRequest(bytes: Uint8Array): {
  readonly identity: string;
  readonly request: MerkleTreeRequest;
} {
  const reader = new ByteReader(bytes);
  const identity = reader.utf8();
  const part = reader.u8();
  if (part === rootPart) return { identity, request: { kind: 'root', root: reader.hex(rootBytes) } };
  if (part === childrenPart) {
    return { identity, request: { kind: 'children', level: reader.u8(), indexes: readIndexes(reader) } };
  }
  if (part !== bucketsPart) throw new MalformedMessageError(`a comparison of kind ${part}`);
  return {
    identity,
    request: { kind: 'buckets', buckets: readIndexes(reader), fingerprints: readFingerprints(reader) },
  };
}

export function encodeMerkleTreeResponse(response: MerkleTreeResponse): Uint8Array {
  switch (response.kind) {
    case 'equal':
      return Uint8Array.of(equalPart);
    case 'sums': {
      const writer = new ByteWriter(1 + fingerprintBytes * response.sums.length).u8(sumsPart);
      for (const sum of response.sums) writer.hex(sum);
      return writer.written();
    }
    case 'buckets': {
      const { entries, missing } = response;
      const bytesMax = entries.reduce((sum, entry) => sum + bytesOf(entry), 5 + fingerprintBytes * missing.length);
      const writer = new ByteWriter(bytesMax).u8(bucketsPart);
      writeFingerprints(writer, missing);
      for (const entry of entries) writeEntry(writer, entry);
      return writer.written();
    }
  }
}

/** @throws MalformedMessageError */
export function decodeMerkleTreeResponse(bytes: Uint8Array): MerkleTreeResponse {
  const reader = new ByteReader(bytes);
  const part = reader.u8();
  if (part === equalPart) return { kind: 'equal' };
  if (part === sumsPart) {
    const sums: string[] = [];
    while (!reader.isAtEnd) sums.push(reader.hex(fingerprintBytes));
    return { kind: 'sums', sums };
  }
  if (part !== bucketsPart) throw new MalformedMessageError(`an answer to a comparison of kind ${part}`);
  const missing = readFingerprints(reader);
  const entries: MerkleBucketEntry[] = [];
  while (!reader.isAtEnd) entries.push(readEntry(reader));
  return { kind: 'buckets', entries, missing };
}

function payloadBytesOf(request: MerkleTreeRequest): number {
  if (request.kind === 'root') return rootBytes;
  if (request.kind === 'children') return 4 * request.indexes.length;
  return 4 * request.buckets.length + fingerprintBytes * request.fingerprints.length;
}

function writeIndexes(writer: ByteWriter, indexes: readonly number[]): void {
  writer.u32(indexes.length);
  for (const index of indexes) writer.u32(index);
}

function readIndexes(reader: ByteReader): readonly number[] {
  const indexes: number[] = [];
  for (let left = reader.u32(); left > 0; left--) indexes.push(reader.u32());
  return indexes;
}

function writeFingerprints(writer: ByteWriter, fingerprints: readonly string[]): void {
  writer.u32(fingerprints.length);
  for (const fingerprint of fingerprints) writer.hex(fingerprint);
}

function readFingerprints(reader: ByteReader): readonly string[] {
  const fingerprints: string[] = [];
  for (let left = reader.u32(); left > 0; left--) fingerprints.push(reader.hex(fingerprintBytes));
  return fingerprints;
}

function bytesOf(entry: MerkleBucketEntry): number {
  if (entry.kind === 'grave') {
    return entry.graph.nodes.reduce((sum, node) => sum + nodeBytesMax * (1 + node.parents.length), 32);
  }
  return entry.leaves.reduce((sum, leaf) => sum + 2 + 3 * leaf.length, 5 + 3 * entry.id.length);
}

function writeEntry(writer: ByteWriter, entry: MerkleBucketEntry): void {
  if (entry.kind === 'grave') {
    const graph = encodeRevisionGraph(entry.graph);
    writer.u8(1).hex(entry.idDigest).u32(graph.length).bytes(graph);
    return;
  }
  writer.u8(0).utf8(entry.id).u16(entry.leaves.length);
  for (const leaf of entry.leaves) writer.utf8(leaf);
}

function readEntry(reader: ByteReader): MerkleBucketEntry {
  if (reader.u8() === 1) {
    const idDigest = reader.hex(rootBytes);
    return { kind: 'grave', ...graveFromBytes(idDigest, reader.bytes(reader.u32())) };
  }
  const id = reader.utf8();
  const leaves = reader.utf8s(reader.u16()) as RevisionId[];
  return { kind: 'document', id, leaves };
}
