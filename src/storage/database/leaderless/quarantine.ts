/**
 * Stores the quarantine of a leaderless database: revisions that would revive a deleted and garbage-collected document
 * (core/leaderless/graves.ts). Write batches put them here, and an operator accepts or discards them over HTTP.
 *
 * They belong to no document and are not replicated. Accepting one merges it with the tombstone, so that every replica
 * treats it as made from that. The quarantine is bounded: revisions that do not fit are refused and not kept.
 *
 * Record: u32 length of the header · header (JSON) · body
 */

import type { AttachmentStub } from '../../../core/document/document.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { databaseKeyKinds, parseRevisionKey, successorKey } from '../../store/keys.ts';
import type { StoreOperation } from '../../store/store.ts';
import type { DatabaseStoreAndKeyBuilder } from '../context.ts';
import type { ReplicatedRevision } from '../model.ts';
import { asBuffer } from '../storage/records.ts';
import type { LeaderlessDatabaseCounters } from './leaderless-write-batch.ts';

const QUARANTINE_REVISIONS_MAX = 10_000;
const QUARANTINE_BYTES_MAX = 67_108_864;

type KeptFields = 'id' | 'revision' | 'path' | 'deleted' | 'body' | 'parents' | 'stamp' | 'marks';

export interface QuarantinedRevival extends Pick<ReplicatedRevision, KeptFields> {
  readonly attachments: readonly AttachmentStub[];
  /** The wall-clock time of its arrival, in milliseconds. */
  readonly sinceMs: number;
}

type Header = Omit<QuarantinedRevival, 'id' | 'revision' | 'body'>;

function encodeQuarantinedRevision({ id, revision, body, ...header }: QuarantinedRevival): Uint8Array {
  const text = Buffer.from(JSON.stringify(header satisfies Header));
  const bytes = Buffer.allocUnsafe(4 + text.length + body.length);
  bytes.writeUInt32BE(text.length);
  bytes.set(text, 4);
  bytes.set(body, 4 + text.length);
  return bytes;
}

export function decodeQuarantinedRevival(key: Uint8Array, record: Uint8Array): QuarantinedRevival {
  const bytes = asBuffer(record);
  const end = 4 + bytes.readUInt32BE();
  const { id, revision } = parseRevisionKey(key);
  const header = JSON.parse(bytes.toString('utf8', 4, end)) as Header;
  return { id, revision: revision as RevisionId, ...header, body: bytes.subarray(end) };
}

/** At most `limit` revisions, in the order of ids and revisions; after `start` if it is given. */
export async function listQuarantinedRevivals(
  { keys, store }: DatabaseStoreAndKeyBuilder,
  limit: number,
  start?: { readonly id: string; readonly revision: string },
): Promise<QuarantinedRevival[]> {
  const from = start && successorKey(keys.quarantined(start.id, start.revision));
  const listed: QuarantinedRevival[] = [];
  for await (const entries of store.scan(keys.range(databaseKeyKinds.quarantine, from), { limit })) {
    for (const { key, value } of entries) listed.push(decodeQuarantinedRevival(key, value));
  }
  return listed;
}

type QuarantineCounters = Pick<LeaderlessDatabaseCounters, 'quarantined' | 'quarantinedBytes'>;

interface Change {
  readonly key: Uint8Array;
  readonly committed: Uint8Array | undefined;
  record: Uint8Array | undefined;
}

export class WriteBatchQuarantine {
  mutations = 0;
  readonly #context: DatabaseStoreAndKeyBuilder;
  readonly #changes = new Map<string, Change>();
  #count: number;
  #bytes: number;

  constructor(context: DatabaseStoreAndKeyBuilder, counters: QuarantineCounters) {
    this.#context = context;
    this.#count = counters.quarantined;
    this.#bytes = counters.quarantinedBytes;
  }

  get isEmpty(): boolean {
    return this.#count === 0;
  }

  /** Corrects the counters by these differences. */
  correct(count: number, bytes: number): void {
    this.#count += count;
    this.#bytes += bytes;
  }

  get(id: string, revision: string): QuarantinedRevival | undefined {
    const { key, record } = this.#change(id, revision);
    return record === undefined ? undefined : decodeQuarantinedRevival(key, record);
  }

  /** Adds a revision unless it is there already. False when the quarantine is full. */
  add(revision: QuarantinedRevival): boolean {
    const change = this.#change(revision.id, revision.revision);
    if (change.record !== undefined) return true;
    const record = encodeQuarantinedRevision(revision);
    const fits = this.#count < QUARANTINE_REVISIONS_MAX && this.#bytes + record.length <= QUARANTINE_BYTES_MAX;
    if (fits) this.#set(change, record);
    return fits;
  }

  /** False when the revision was not there. */
  remove(id: string, revision: string): boolean {
    const change = this.#change(id, revision);
    if (change.record === undefined) return false;
    this.#set(change, undefined);
    return true;
  }

  finish(operations: StoreOperation[]): QuarantineCounters {
    for (const { key, committed, record } of this.#changes.values()) {
      if (record === committed) continue;
      operations.push(record === undefined ? { kind: 'delete', key } : { kind: 'put', key, value: record });
    }
    return { quarantined: this.#count, quarantinedBytes: this.#bytes };
  }

  #set(change: Change, record: Uint8Array | undefined): void {
    this.mutations += 1;
    this.#count += (record === undefined ? 0 : 1) - (change.record === undefined ? 0 : 1);
    this.#bytes += (record?.length ?? 0) - (change.record?.length ?? 0);
    change.record = record;
  }

  #change(id: string, revision: string): Change {
    const name = `${revision} ${id}`;
    let change = this.#changes.get(name);
    if (change === undefined) {
      const key = this.#context.keys.quarantined(id, revision);
      const committed = this.#context.store.get(key);
      change = { key, committed, record: committed };
      this.#changes.set(name, change);
    }
    return change;
  }
}
