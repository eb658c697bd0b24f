/**
 * Builds and parses the keys of a node's key-value store, for all code that stores documents, Raft logs or hints. One
 * ordered key space holds everything, so data that must change together is one batch.
 *
 *   C name                     catalog: one record per database (JSON)
 *   N                          next database number (u32)
 *   X number                   keys to delete: those of a dropped database, or of one whose creation did not finish
 *   F group                    a group's founders, and whether this node waits to be taken in: see log/group/founding.ts
 *   G group                    how far a group's log is applied (JSON); of the cluster's group neither names the group
 *   K group                    when the entries of a group's log were applied: see log/group/entry-expiry.ts (JSON)
 *   L                          logs that the group went on without: see log/catalog/diverged-log.ts (JSON)
 *   R group …                  a group's log: see log/group/log-storage.ts
 *   E                          the region whose group this node belongs to: see multi-leader/regions/region-record.ts (JSON)
 *   S                          the stage of a bootstrapping node: see cluster/readiness/stage-tracker.ts
 *   T                          until when a leaving node refuses writes: see cluster/stored-write-gate.ts (JSON)
 *   U identity                 a database has writes that a drop must keep: see replication/unconfirmed-writes.ts
 *   W                          dynamic settings, while `_users` is deleted: see database/settings-document.ts
 *   Y prepared                 a copy that a switch of strategy may use: see log/catalog/caught-up-copies.ts (JSON)
 *   Z number                   how far the erasures of a database are finished: see erasure/erasure-task.ts (JSON)
 *   Z                          the last entries of the logs at the latest erasure: see there, too (JSON)
 *   H owner* number            hints for a replica that did not answer: see leaderless/hints/hint-store.ts
 *   Q number name              a content that may have no name: see database/storage/unnamed-contents.ts (JSON)
 *   Q                          the databases of earlier releases are queued for a survey
 *   B number sha256 id         a document that names a content: see database/storage/content-references.ts
 *   B number                   the sequence through which these are indexed (JSON)
 *   V random                   a range that the store has to rewrite: see database/storage/range-reclaimer.ts (JSON)
 *   D number kind …            everything of one database, so that dropping it is one range:
 *     c                          counters, written with every batch
 *     s                          settings: security, limits (JSON)
 *     h id                       head: revision graph, winner's body            (order of _all_docs)
 *     b id* revision             bodies of stored revisions other than the winner
 *     r id* revision             field versions of a revision, where a rule merges: see database/storage/stored-field-versions.ts
 *     S id* number               revisions that have left the graph by their age: see database/storage/stemmed-revisions.ts
 *     q sequence                 by-sequence index: one entry per document, at its latest change
 *     k bucket                   how many entries the index has in a range of sequences (for `pending`)
 *     L                          the live documents, where many are deleted: see database/reading/live-list.ts (JSON)
 *     T                          where the feed stood on each of the last days: see database/admission/recent-deletions.ts (JSON)
 *     l id                       local document
 *     a sha256                   blob record: digest, length, where its chunks are
 *     A chunk-set number         blob chunks
 *     p purge-sequence           purge record: see database/storage/purge-records.ts (JSON)
 *     P id                       the purges of a document, by which late copies are dropped: see there, too (JSON)
 *     z                          the last compaction that ended here: see database/storage/compaction.ts
 *     e                          chapters of the changes feed: see database/feed/feed-chapters.ts (JSON)
 *     u                          chapters that a log has named: see database/feed/log-chapters.ts (JSON)
 *     o sequence                 a document in conflict, at its latest change: see database/conflicts/conflict-list.ts
 *     x sequence                 a document with one live side beside a deletion: see there, too
 *     v                          documents that left the feed without a change: see database/feed/removed-documents.ts (JSON)
 *     y                          the feeds before a switch of strategy: see database/feed/pre-switch-history.ts (JSON)
 *     n                          the replica has to be fetched in full: see log/catalog/switch-cutover.ts
 *     m                          all copies were once lost: see core/leaderless/bootstrap.ts
 *     of leaderless databases only:
 *     t part                     sums of 256 buckets of the Merkle tree: see database/leaderless/merkle-tree.ts
 *     j number                   sums that one batch changed since, and the ids it brought
 *     d number                   the same without ids, of earlier builds
 *     i hash-bucket …            which documents are in 32 buckets: see database/leaderless/bucket-ids.ts
 *     g id-digest                grave of a forgotten document; the digest begins with the bucket
 *     f id* revision             revision in quarantine
 *     w                          this replica has recovered the data of its lost disk
 *
 * Numbers are big endian, so that they sort as bytes in the order of their values. `id*` is an id with 0x00 escaped
 * and terminated, because a revision follows it; everywhere else the id ends the key and stands as it is.
 */

import type { StoreKeyRange } from './store.ts';

const encoder = new TextEncoder();
/** An id may begin with U+FEFF, which a decoder drops by default. */
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

const CATALOG = 0x43;
const NEXT_NUMBER = 0x4e;
const DROPPED = 0x58;
const DATABASE = 0x44;
const GROUP = 0x46;
const APPLIED = 0x47;
const LOG_PERIODS = 0x4b;
const HINT = 0x48;
const DYNAMIC_SETTINGS = 0x57;
const FORMER_LOGS = 0x4c;
const REGION = 0x45;
const STAGE = 0x53;
const LEAVING = 0x54;
const UNCONFIRMED = 0x55;
const SWITCH_COPY = 0x59;
const UNNAMED_CONTENT = 0x51;
const CONTENT_REFERENCE = 0x42;
const RECLAIM_REQUEST = 0x56;
const ERASURE = 0x5a;

/** Bytes before the part that depends on the kind: 'D', u32 database number, kind. */
export const databaseKeyPrefixLength = 6;
const NO_UTF8 = 0xff;

export const databaseKeyKinds = {
  counters: 0x63,
  settings: 0x73,
  head: 0x68,
  body: 0x62,
  fieldVersions: 0x72,
  stemmed: 0x53,
  sequence: 0x71,
  bucket: 0x6b,
  liveList: 0x4c,
  feedDays: 0x54,
  local: 0x6c,
  blob: 0x61,
  chunk: 0x41,
  purge: 0x70,
  purgeFence: 0x50,
  compacted: 0x7a,
  chapters: 0x65,
  logChapters: 0x75,
  conflict: 0x6f,
  contested: 0x78,
  vanished: 0x76,
  formerFeeds: 0x79,
  merklePart: 0x74,
  merkleDelta: 0x6a,
  legacyMerkleDelta: 0x64,
  bucketIds: 0x69,
  grave: 0x67,
  quarantine: 0x66,
  caughtUp: 0x77,
  needsBootstrap: 0x6e,
  lostData: 0x6d,
} as const;

type KeyKind = (typeof databaseKeyKinds)[keyof typeof databaseKeyKinds];

export const nextDatabaseNumberKey: Uint8Array = Uint8Array.of(NEXT_NUMBER);

/** The cluster's group. Its keys do not name it, because it was once the only group. */
const CLUSTER_GROUP = 1;

/** It is written in the same batch as the changes of the applied entries. */
export function appliedLogPositionKey(group: number): Uint8Array {
  return ofGroup(APPLIED, group);
}

export function raftGroupRecordKey(group: number): Uint8Array {
  return ofGroup(GROUP, group);
}

export function raftLogPeriodsKey(group: number): Uint8Array {
  return prefixed(LOG_PERIODS, u32(group));
}

function ofGroup(kind: number, group: number): Uint8Array {
  return group === CLUSTER_GROUP ? Uint8Array.of(kind) : prefixed(kind, u32(group));
}

export const formerRaftLogsKey: Uint8Array = Uint8Array.of(FORMER_LOGS);

export const ownRegionRecordKey: Uint8Array = Uint8Array.of(REGION);

export const nodeBootstrapStageKey: Uint8Array = Uint8Array.of(STAGE);

export const leavingNodeGateKey: Uint8Array = Uint8Array.of(LEAVING);

export function dropGuardMarkerKey(identity: string): Uint8Array {
  return prefixed(UNCONFIRMED, encoder.encode(identity));
}

export const dropGuardMarkerKeyRange = keysBeginningWith(UNCONFIRMED);

export function parseDropGuardMarkerKey(key: Uint8Array): string {
  return decoder.decode(key.subarray(1));
}

export function strategySwitchCopyRecordKey(prepared: number): Uint8Array {
  const key = prefixed(SWITCH_COPY, new Uint8Array(6));
  writeUint48BE(key, 1, prepared);
  return key;
}

export const strategySwitchCopyKeyRange = keysBeginningWith(SWITCH_COPY);

export const dynamicSettingsKey: Uint8Array = Uint8Array.of(DYNAMIC_SETTINGS);

export function catalogEntryKey(name: string): Uint8Array {
  return prefixed(CATALOG, encoder.encode(name));
}

export const catalogKeyRange = keysBeginningWith(CATALOG);

export function databaseNameOfCatalogKey(key: Uint8Array): string {
  return decoder.decode(key.subarray(1));
}

export function droppedDatabaseKey(number: number): Uint8Array {
  return prefixed(DROPPED, u32(number));
}

export const droppedDatabaseKeyRange = keysBeginningWith(DROPPED);

export const logErasureRecordKey: Uint8Array = Uint8Array.of(ERASURE);

export function erasureRecordKey(number: number): Uint8Array {
  return prefixed(ERASURE, u32(number));
}

export const erasureRecordKeyRange: StoreKeyRange = { ...keysBeginningWith(ERASURE), from: erasureRecordKey(0) };

/** The number of the database in a {@link droppedDatabaseKey} or an {@link erasureRecordKey}. */
export function parseNumberedKey(key: Uint8Array): number {
  return new DataView(key.buffer, key.byteOffset).getUint32(1);
}

export const keyRangesOutsideOfDatabases: readonly StoreKeyRange[] = [
  { from: Uint8Array.of(1), to: Uint8Array.of(DATABASE) },
  { from: Uint8Array.of(DATABASE + 1), to: Uint8Array.of(0xff) },
];

export function handoffHintKey(owner: string, number: number): Uint8Array {
  const owned = prefixed(HINT, escapeId(encoder.encode(owner)));
  const key = new Uint8Array(owned.length + 6);
  key.set(owned);
  writeUint48BE(key, owned.length, number);
  return key;
}

export const handoffHintKeyRange = keysBeginningWith(HINT);

export function hintKeyRangeOfOwner(owner: string): StoreKeyRange {
  const end = prefixed(HINT, escapeId(encoder.encode(owner)));
  end[end.length - 1] = 1;
  return { from: handoffHintKey(owner, 0), to: end };
}

export function parseHandoffHintKey(key: Uint8Array): { readonly owner: string; readonly number: number } {
  const { text, end } = unescapeId(key, 1);
  return { owner: text, number: readUint48BE(key, end) };
}

export const surveysQueuedKey: Uint8Array = Uint8Array.of(UNNAMED_CONTENT);

export function unnamedContentKey(number: number, name: string): Uint8Array {
  return prefixed(UNNAMED_CONTENT, concat(u32(number), encoder.encode(name)));
}

export const unnamedContentKeyRange = { ...keysBeginningWith(UNNAMED_CONTENT), from: successorKey(surveysQueuedKey) };

export function parseUnnamedContentKey(key: Uint8Array): { readonly number: number; readonly name: string } {
  return { number: new DataView(key.buffer, key.byteOffset).getUint32(1), name: decoder.decode(key.subarray(5)) };
}

export function contentReferencePositionKey(number: number): Uint8Array {
  return prefixed(CONTENT_REFERENCE, u32(number));
}

export function contentReferenceKey(number: number, sha256Hex: string, id: string): Uint8Array {
  return concat(contentReferencePositionKey(number), concat(fromHex(sha256Hex), encoder.encode(id)));
}

/** The keys of one content, or all keys of the database. */
export function contentReferenceKeyRange(number: number, sha256Hex?: string): StoreKeyRange {
  if (sha256Hex === undefined)
    return { from: contentReferencePositionKey(number), to: contentReferencePositionKey(number + 1) };
  const from = contentReferenceKey(number, sha256Hex, '');
  return { from, to: concat(from, Uint8Array.of(NO_UTF8)) };
}

export function documentIdOfContentReferenceKey(key: Uint8Array): string {
  return Buffer.from(key.subarray(5 + 32)).toString();
}

export function reclaimRequestKey(randomHex: string): Uint8Array {
  return prefixed(RECLAIM_REQUEST, fromHex(randomHex));
}

export const reclaimRequestKeyRange = keysBeginningWith(RECLAIM_REQUEST);

export function databaseKeyRange(number: number): StoreKeyRange {
  return { from: prefixed(DATABASE, u32(number)), to: prefixed(DATABASE, u32(number + 1)) };
}

export class DatabaseKeyBuilder {
  readonly number: number;
  readonly #prefix: Uint8Array;

  constructor(number: number) {
    this.number = number;
    this.#prefix = prefixed(DATABASE, u32(number));
  }

  /** A key whose last part is text: kinds head, local and purgeFence. */
  ofText(kind: KeyKind, text: string): Uint8Array {
    // Most ids are ASCII, where code units are bytes. This is three times faster than the encoder on short ids.
    const key = this.#blank(kind, text.length);
    for (let index = 0; index < text.length; index++) {
      const unit = text.charCodeAt(index);
      if (unit > 0x7f) return this.#withTail(kind, encoder.encode(text));
      key[databaseKeyPrefixLength + index] = unit;
    }
    return key;
  }

  /** Like {@link ofText}, for a text that has one character for each byte. */
  ofByteText(kind: KeyKind, text: string): Uint8Array {
    const key = this.#blank(kind, text.length);
    for (let index = 0; index < text.length; index++) key[databaseKeyPrefixLength + index] = text.charCodeAt(index);
    return key;
  }

  /** A key whose last part is a number below 2^48: sequence, conflict, bucket, purge, and those of the Merkle tree. */
  ofNumber(kind: KeyKind, value: number): Uint8Array {
    const key = this.#blank(kind, 6);
    writeUint48BE(key, databaseKeyPrefixLength, value);
    return key;
  }

  /** The key of a kind that has only one key in a database: counters, settings. */
  single(kind: KeyKind): Uint8Array {
    return this.#blank(kind, 0);
  }

  body(id: string, revision: string): Uint8Array {
    return this.#ofRevision(databaseKeyKinds.body, id, revision);
  }

  fieldVersions(id: string, revision: string): Uint8Array {
    return this.#ofRevision(databaseKeyKinds.fieldVersions, id, revision);
  }

  stemmed(id: string, number: number): Uint8Array {
    return this.#ofRevision(databaseKeyKinds.stemmed, id, String(number));
  }

  quarantined(id: string, revision: string): Uint8Array {
    return this.#ofRevision(databaseKeyKinds.quarantine, id, revision);
  }

  /**
   * The byte after the bucket never occurs in UTF-8. It tells these keys from those of earlier builds, which had the
   * id's text in this place.
   */
  bucketIds(firstBucket: number, number: number): Uint8Array {
    const key = this.#blank(databaseKeyKinds.bucketIds, 9);
    key[databaseKeyPrefixLength] = firstBucket >>> 8;
    key[databaseKeyPrefixLength + 1] = firstBucket;
    key[databaseKeyPrefixLength + 2] = NO_UTF8;
    writeUint48BE(key, databaseKeyPrefixLength + 3, number);
    return key;
  }

  /** The keys that name the documents of these buckets. */
  bucketIdsOf(firstBucket: number, buckets: number): StoreKeyRange {
    return this.#bucketRange(databaseKeyKinds.bucketIds, firstBucket, buckets);
  }

  /** @param idDigest 32 hex digits */
  grave(idDigest: string): Uint8Array {
    return this.#withTail(databaseKeyKinds.grave, fromHex(idDigest));
  }

  gravesOf(bucket: number): StoreKeyRange {
    return this.#bucketRange(databaseKeyKinds.grave, bucket, 1);
  }

  bodiesOf(id: string): StoreKeyRange {
    return this.#rangeOfDocument(databaseKeyKinds.body, id);
  }

  stemmedOf(id: string): StoreKeyRange {
    return this.#rangeOfDocument(databaseKeyKinds.stemmed, id);
  }

  blob(sha256Hex: string): Uint8Array {
    return this.#withTail(databaseKeyKinds.blob, fromHex(sha256Hex));
  }

  chunk(chunkSetHex: string, index: number): Uint8Array {
    return this.#withTail(databaseKeyKinds.chunk, concat(fromHex(chunkSetHex), u32(index)));
  }

  chunksOf(chunkSetHex: string): StoreKeyRange {
    return { from: this.chunk(chunkSetHex, 0), to: this.chunk(chunkSetHex, 0xffff_ffff) };
  }

  /** The key in this database that has the given suffix; see {@link stripDatabaseKeyPrefix}. */
  ofSuffix(suffix: Uint8Array): Uint8Array {
    const key = Buffer.allocUnsafe(databaseKeyPrefixLength - 1 + suffix.length);
    key.set(this.#prefix);
    key.set(suffix, databaseKeyPrefixLength - 1);
    return key;
  }

  /** All keys of a kind, or those between `from` and `to`. */
  range(kind: KeyKind, from?: Uint8Array, to?: Uint8Array): StoreKeyRange {
    return { from: from ?? this.#blank(kind, 0), to: to ?? this.#blank((kind + 1) as KeyKind, 0) };
  }

  #ofRevision(kind: KeyKind, id: string, revision: string): Uint8Array {
    return this.#withTail(kind, concat(escapeId(encoder.encode(id)), encoder.encode(revision)));
  }

  #rangeOfDocument(kind: KeyKind, id: string): StoreKeyRange {
    const stem = escapeId(encoder.encode(id));
    const end = stem.slice();
    end[end.length - 1] = 1;
    return { from: this.#withTail(kind, stem), to: this.#withTail(kind, end) };
  }

  #bucketRange(kind: KeyKind, bucket: number, buckets: number): StoreKeyRange {
    const next = bucket + buckets;
    const to = next > 0xffff ? this.#blank(kind + 1, 0) : this.#withTail(kind, u16(next));
    return { from: this.#withTail(kind, u16(bucket)), to };
  }

  #blank(kind: number, tailBytes: number): Uint8Array {
    const key = Buffer.allocUnsafe(databaseKeyPrefixLength + tailBytes);
    key.set(this.#prefix);
    key[databaseKeyPrefixLength - 1] = kind;
    return key;
  }

  #withTail(kind: number, tail: Uint8Array): Uint8Array {
    const key = this.#blank(kind, tail.length);
    key.set(tail, databaseKeyPrefixLength);
    return key;
  }
}

/** A key without its database: the kind, and the part that depends on the kind. */
export function stripDatabaseKeyPrefix(key: Uint8Array): Uint8Array {
  return key.subarray(databaseKeyPrefixLength - 1);
}

/** The number of the database that has this key; undefined for a key of the node itself. */
export function databaseNumberOfKey(key: Uint8Array): number | undefined {
  if (key[0] !== DATABASE || key.length < databaseKeyPrefixLength) return undefined;
  return new DataView(key.buffer, key.byteOffset).getUint32(1);
}

export function databaseKeyKindOf(key: Uint8Array): number | undefined {
  return key[databaseKeyPrefixLength - 1];
}

/** The text that ends a key of kind head or local. */
export function documentIdOfKey(key: Uint8Array): string {
  return decoder.decode(key.subarray(databaseKeyPrefixLength));
}

/** The number that ends a key of kind sequence, conflict, bucket or purge. */
export function sequenceOrBucketOfStoreKey(key: Uint8Array): number {
  return readUint48BE(key, databaseKeyPrefixLength);
}

/** Bucket and id of a key that an earlier build wrote under the kind bucketIds; undefined for a present one. */
export function parseLegacyMerkleBucketIdKey(
  key: Uint8Array,
): { readonly bucket: number; readonly id: string } | undefined {
  if (key[databaseKeyPrefixLength + 2] === NO_UTF8) return undefined;
  const bucket = (key[databaseKeyPrefixLength]! << 8) | key[databaseKeyPrefixLength + 1]!;
  return { bucket, id: decoder.decode(key.subarray(databaseKeyPrefixLength + 2)) };
}

/** The number that ends a key of kind bucketIds; undefined for a key of an earlier build. */
export function deltaNumberOfMerkleBucketIdsKey(key: Uint8Array): number | undefined {
  return key[databaseKeyPrefixLength + 2] === NO_UTF8 ? readUint48BE(key, databaseKeyPrefixLength + 3) : undefined;
}

export function idDigestOfGraveKey(key: Uint8Array): string {
  return toHex(key.subarray(databaseKeyPrefixLength));
}

/** Id and revision of the key of a body, of field versions, or of a revision in quarantine. */
export function parseRevisionKey(key: Uint8Array): { readonly id: string; readonly revision: string } {
  const { text, end } = unescapeId(key, databaseKeyPrefixLength);
  return { id: text, revision: decoder.decode(key.subarray(end)) };
}

export function blobDigestOfKey(key: Uint8Array): string {
  return toHex(key.subarray(databaseKeyPrefixLength));
}

export function chunkSetIdOfKey(key: Uint8Array): string {
  return toHex(key.subarray(databaseKeyPrefixLength, key.length - 4));
}

export function chunkIndexOfKey(key: Uint8Array): number {
  return new DataView(key.buffer, key.byteOffset).getUint32(key.length - 4);
}

/** The smallest key greater than `key`. */
export function successorKey(key: Uint8Array): Uint8Array {
  return concat(key, Uint8Array.of(0));
}

export function writeUint48BE(bytes: Uint8Array, at: number, value: number): void {
  const high = Math.floor(value / 0x1_0000_0000);
  bytes[at] = (high >>> 8) & 0xff;
  bytes[at + 1] = high & 0xff;
  bytes[at + 2] = (value >>> 24) & 0xff;
  bytes[at + 3] = (value >>> 16) & 0xff;
  bytes[at + 4] = (value >>> 8) & 0xff;
  bytes[at + 5] = value & 0xff;
}

export function readUint48BE(bytes: Uint8Array, at: number): number {
  const high = (bytes[at]! << 8) | bytes[at + 1]!;
  const low = ((bytes[at + 2]! << 24) | (bytes[at + 3]! << 16) | (bytes[at + 4]! << 8) | bytes[at + 5]!) >>> 0;
  // V8 stores a product with such a factor as a float, and treats objects with floats as another shape than objects
  // with integers. So small numbers avoid the multiplication.
  return high === 0 ? low : high * 0x1_0000_0000 + low;
}

/** 0x00 becomes 0x00 0xff, and the end is 0x00 0x00. So ids keep their order, and no id is a prefix of another one. */
function escapeId(bytes: Uint8Array): Uint8Array {
  const out: number[] = [];
  for (const byte of bytes) {
    out.push(byte);
    if (byte === 0) out.push(0xff);
  }
  out.push(0, 0);
  return Uint8Array.from(out);
}

/** Reads back the text that {@link escapeId} wrote at `start`, and gives the offset behind it. */
function unescapeId(key: Uint8Array, start: number): { readonly text: string; readonly end: number } {
  const bytes: number[] = [];
  let at = start;
  while (!(key[at] === 0 && key[at + 1] === 0)) {
    bytes.push(key[at]!);
    at += key[at] === 0 ? 2 : 1;
  }
  return { text: decoder.decode(Uint8Array.from(bytes)), end: at + 2 };
}

function keysBeginningWith(first: number): StoreKeyRange {
  return { from: Uint8Array.of(first), to: Uint8Array.of(first + 1) };
}

function prefixed(first: number, rest: Uint8Array): Uint8Array {
  return concat(Uint8Array.of(first), rest);
}

/** A string that is the same for equal bytes. Maps and sets need it, because they compare arrays by identity. */
export function storeKeyToString(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.byteLength).toString('latin1');
}

function concat(left: Uint8Array, right: Uint8Array): Uint8Array {
  const joined = new Uint8Array(left.length + right.length);
  joined.set(left);
  joined.set(right, left.length);
  return joined;
}

function u16(value: number): Uint8Array {
  return Uint8Array.of(value >>> 8, value & 0xff);
}

function u32(value: number): Uint8Array {
  const bytes = new Uint8Array(4);
  new DataView(bytes.buffer).setUint32(0, value);
  return bytes;
}

function fromHex(text: string): Uint8Array {
  return Uint8Array.from(Buffer.from(text, 'hex'));
}

function toHex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex');
}
