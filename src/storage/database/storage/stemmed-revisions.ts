/**
 * Remembers the revisions that have left a document's graph by their age, for as long as another node may have one as its leaf.
 * Without that, the leaf of a node that was away would look like a concurrent edit, and would undo a deletion:
 *
 *     n1   1,502 deleted … 503, and a fingerprint of each older revision
 *     n3   2-b                  n1 finds 2-b, so a derived tombstone ends it. It does not find 2-x, which stays a conflict
 *
 * Write batches add to the records, and compaction deletes them. A record covers 32 generations of one document:
 *
 *     u48 time of its last change · f64 highest generation of the document until then · 8 bytes for each revision
 *
 * 1. A recorded revision has a descendant. A lost record costs a conflict, and never an edit.
 * 2. A record counts only for a history that has reached its generation. After a purge, the same revision may be a new write.
 */

import { keptBranchGenerationsMin } from '../../../core/document/graph/old-branches.ts';
import {
  type DigestFunction,
  generationOf,
  type RevisionId,
  revisionDigestOf,
} from '../../../core/document/graph/revision.ts';
import { derivedTombstoneIdOf, type RevisionTreeLeaf } from '../../../core/document/graph/tree-projection.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import { readUint48BE, writeUint48BE } from '../../store/keys.ts';
import type { StoreOperation } from '../../store/store.ts';
import type { ServerDatabaseContext } from '../context.ts';
import type { RevisionWithHistory } from '../reading/full-revisions.ts';
import { asBuffer } from './records.ts';

/** A leaf that a newer revision may have replaced, although no history shows it. */
export interface OutgrownLeaf {
  readonly id: string;
  readonly revision: RevisionId;
  /** The highest generation of the document, for rule 2. */
  readonly reached: number;
}

type RecordSource = Pick<ServerDatabaseContext, 'digest' | 'keys' | 'store'>;

const generationsPerRecord = 32;
const [generationAt, fingerprintsAt, fingerprintBytes] = [6, 14, 8];

/** The highest generation that a replica may have stemmed, or whose merged branches it may have forgotten. Below 1 for a short history. */
export function stemmableGenerationMax(reached: number, revisionsLimit: number): number {
  return reached - Math.min(revisionsLimit, keptBranchGenerationsMin);
}

/** The live leaves that another leaf of their document has outgrown. */
export function outgrownLeavesOf(
  id: string,
  leaves: readonly RevisionTreeLeaf[],
  revisionsLimit: number,
): OutgrownLeaf[] {
  const reached = leaves.reduce((highest, { revision }) => Math.max(highest, generationOf(revision)), 0);
  const through = stemmableGenerationMax(reached, revisionsLimit);
  return leaves.flatMap(({ deleted, revision }) =>
    deleted || generationOf(revision) > through ? [] : { id, revision, reached },
  );
}

export function wasStemmed(source: RecordSource, leaf: OutgrownLeaf): boolean {
  return isProofOf(readRecord(source, leaf.id, recordNumberOf(leaf.revision)), leaf, source.digest);
}

/** Its path has only the leaf, because no record vouches for the ancestors that a sender names. */
export function tombstoneOfStemmedLeaf(
  { id, revision: leaf }: Omit<OutgrownLeaf, 'reached'>,
  digest: DigestFunction,
): RevisionWithHistory {
  const revision = derivedTombstoneIdOf(leaf, digest);
  const path = { start: generationOf(revision), ids: [revision, leaf].map(revisionDigestOf) };
  return { id, revision, path, deleted: true, body: Buffer.from('{}'), attachments: [] };
}

export function stemmedRecordTimeMs(record: Uint8Array): number {
  return readUint48BE(record, 0);
}

export function stemmedRecordHas(record: Uint8Array, revision: RevisionId, digest: DigestFunction): boolean {
  return asBuffer(record).includes(fingerprintOf(revision, digest), fingerprintsAt);
}

/** The records that a write batch changes. */
export class StemmedRevisionRecords {
  readonly #source: RecordSource;
  readonly #changed = new Map<string, { readonly id: string; readonly number: number; readonly value: Buffer }>();

  constructor(source: RecordSource) {
    this.#source = source;
  }

  add({ id, reached, revision }: OutgrownLeaf): void {
    const number = recordNumberOf(revision);
    const before = asBuffer(this.#read(id, number) ?? new Uint8Array(fingerprintsAt));
    const fingerprint = fingerprintOf(revision, this.#source.digest);
    // A sender with a longer history brings the same ancestors with each revision.
    if (before.includes(fingerprint, fingerprintsAt)) return;
    const value = Buffer.concat([before, fingerprint]);
    value.writeDoubleBE(Math.max(reached, before.readDoubleBE(generationAt)), generationAt);
    this.#changed.set(`${number} ${id}`, { id, number, value });
  }

  has(leaf: OutgrownLeaf): boolean {
    return isProofOf(this.#read(leaf.id, recordNumberOf(leaf.revision)), leaf, this.#source.digest);
  }

  finish(operations: StoreOperation[], nowMs: number): void {
    for (const { id, number, value } of this.#changed.values()) {
      writeUint48BE(value, 0, Math.floor(nowMs));
      operations.push({ kind: 'put', key: this.#source.keys.stemmed(id, number), value });
    }
  }

  #read(id: string, number: number): Uint8Array | undefined {
    return this.#changed.get(`${number} ${id}`)?.value ?? readRecord(this.#source, id, number);
  }
}

function isProofOf(record: Uint8Array | undefined, { reached, revision }: OutgrownLeaf, digest: DigestFunction) {
  if (record === undefined) return false;
  return reached >= asBuffer(record).readDoubleBE(generationAt) && stemmedRecordHas(record, revision, digest);
}

function readRecord({ keys, store }: RecordSource, id: string, number: number): Uint8Array | undefined {
  return readUnlessDamaged(() => store.get(keys.stemmed(id, number)));
}

function recordNumberOf(revision: RevisionId): number {
  return Math.floor(generationOf(revision) / generationsPerRecord);
}

/** Some digits of a revision's id are flags or keys, and other systems have other ids, so the id is hashed again. */
function fingerprintOf(revision: RevisionId, digest: DigestFunction): Buffer {
  return Buffer.from(digest(Buffer.from(revision)).slice(0, 2 * fingerprintBytes), 'hex');
}
