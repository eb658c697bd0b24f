/**
 * Stores a Raft log in the key-value store: it turns the writes of a Raft core into store operations, and decodes the stored log
 * after a restart. RaftInstance and the simulator write through it.
 *
 *   R group …            everything of one group
 *     h                    hard state: term, vote, lineage (JSON)
 *     s                    the point after which the log begins (JSON)
 *     e index              entry: kind, term, payload
 *     r term index         entry that left the log and waits to be handed to the leader
 *
 * Numbers have 48 bits, since a forced term is milliseconds since 1970, and are big endian, so that entries are in order. A
 * write is one batch: its parts are on the disk together or not at all. Entries that leave the log are moved to `r` in the
 * batch that removes them, so there is no moment at which a power cut would lose them.
 *
 * Left out: the applied state. The state machine keeps it under keys of its own, with the index it reaches.
 */

import { assert } from '../../../core/errors/errors.ts';
import type { NodeId } from '../../../core/replication/replication-core.ts';
import { readUint48BE, writeUint48BE } from '../../../storage/store/keys.ts';
import { isLargeStoreValue } from '../../../storage/store/large-values.ts';
import type { StoreEntry, StoreKeyRange, StoreOperation } from '../../../storage/store/store.ts';
import type { DiskWriteCallback } from './driver.ts';
import type { RaftDurableState, RaftHardState, RaftLogWrite } from './raft/events.ts';
import {
  asLogIndex,
  asRaftTerm,
  type LogIndex,
  type LogPosition,
  type RaftEntryBody,
  type RaftLogEntry,
  type RaftMembership,
  type RaftSnapshotMetadata,
} from './raft/log-entry.ts';

const LOG = 0x52;
const HARD_STATE = 0x68;
const START = 0x73;
const ENTRY = 0x65;
const RECOVERED = 0x72;

const NUMBER_BYTES = 6;
const PREFIX_BYTES = 6;
const HEADER_BYTES = 1 + NUMBER_BYTES;

/** The code of a kind is its index in this list, on the disk and in messages. */
export const raftEntryKinds: readonly RaftEntryBody['kind'][] = ['data', 'epoch', 'membership', 'withheld'];

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Commits one batch of operations; calls back in a later event. */
export type StoreBatchCommitter = (operations: readonly StoreOperation[], onDone: DiskWriteCallback) => void;

export interface RaftLogWriterOptions {
  readonly group: number;
  readonly commit: StoreBatchCommitter;
  /** The result of {@link decodeRaftLog}. */
  readonly bounds: StoredRaftLogBounds;
}

export interface StoredRaftLogBounds {
  readonly start: LogIndex;
  readonly last: LogIndex;
}

/** A snapshot, which the node itself writes between the core's writes. */
export interface SnapshotInstallWrite {
  readonly kind: 'state';
  readonly operations: readonly StoreOperation[];
  readonly durable: () => void;
}

export type RaftStorageWrite = RaftLogWrite | SnapshotInstallWrite;

export class RaftLogWriter {
  readonly #group: number;
  readonly #commit: StoreBatchCommitter;
  #start: number;
  #last: number;
  /** Entries that the next batch keeps, because it also removes them from the log. */
  #staged: RaftLogEntry[] = [];

  constructor({ group, commit, bounds }: RaftLogWriterOptions) {
    this.#group = group;
    this.#commit = commit;
    this.#start = bounds.start;
    this.#last = bounds.last;
  }

  /** Keeps entries that the next `persist` removes from the log, until {@link forgetRecovered}. */
  keepRecovered(entries: readonly RaftLogEntry[]): void {
    this.#staged.push(...entries.filter(({ body }) => body.kind === 'data'));
  }

  /** Deletes entries that were kept, because the leader has them now. */
  forgetRecovered(entries: readonly RaftLogEntry[], onDone: DiskWriteCallback): void {
    // Staged entries are dropped, too. If the next batch wrote them after this delete, they would stay until the next start.
    const forgotten = new Set(entries.map(({ index, term }) => `${index}:${term}`));
    this.#staged = this.#staged.filter(({ index, term }) => !forgotten.has(`${index}:${term}`));
    this.#commit(
      entries.map((entry) => ({ kind: 'delete', key: truncatedEntryRecoveryKey(this.#group, entry) })),
      onDone,
    );
  }

  /** Makes writes durable, in order, as one batch. */
  persist(writes: readonly RaftStorageWrite[], onDone: DiskWriteCallback): void {
    const operations = this.#staged.map((entry) => putEntry(truncatedEntryRecoveryKey(this.#group, entry), entry));
    this.#staged = [];
    for (const write of writes) {
      if ('kind' in write) for (const operation of write.operations) operations.push(operation);
      else this.#add(write, operations);
    }
    this.#commit(operations, (error) => {
      if (error === undefined) for (const write of writes) if ('kind' in write) write.durable();
      onDone(error);
    });
  }

  #add({ hardState, reset, truncateFrom, entries, start }: RaftLogWrite, operations: StoreOperation[]): void {
    if (hardState !== undefined) operations.push(putOf(keyOf(this.#group, HARD_STATE), encodeJson(hardState)));
    if (reset) {
      this.#deleteEntries(this.#start + 1, this.#last, operations);
      assert(start !== undefined, 'a log that is reset begins somewhere');
      this.#last = start.index;
    }
    if (truncateFrom !== undefined) {
      this.#deleteEntries(truncateFrom, this.#last, operations);
      this.#last = Math.min(this.#last, truncateFrom - 1);
    }
    for (const entry of entries) {
      operations.push(putEntry(raftLogEntryKey(this.#group, entry.index), entry));
      this.#last = entry.index;
    }
    if (start === undefined) return;
    if (!reset) this.#deleteEntries(this.#start + 1, start.index, operations);
    this.#start = start.index;
    this.#last = Math.max(this.#last, start.index);
    operations.push(putOf(keyOf(this.#group, START), encodeJson(start)));
  }

  #deleteEntries(from: number, through: number, operations: StoreOperation[]): void {
    for (let index = from; index <= through; index += 1) {
      operations.push({ kind: 'delete', key: raftLogEntryKey(this.#group, index) });
    }
  }
}

export function raftLogKeyRange(group: number): StoreKeyRange {
  return { from: keyOf(group, 0), to: keyOf(group + 1, 0) };
}

export interface DecodedRaftLog {
  /** Undefined: nothing was ever written. */
  readonly durable: Omit<RaftDurableState, 'applied'> | undefined;
  readonly bounds: StoredRaftLogBounds;
  /** Entries that wait to be handed to the leader. */
  readonly recovered: readonly RaftLogEntry[];
}

/** Reads the pairs of {@link raftLogKeyRange}, in the order of their keys. */
export function decodeRaftLog(pairs: Iterable<StoreEntry>): DecodedRaftLog {
  let hardState: RaftHardState = { term: asRaftTerm(0), vote: undefined, lineage: asRaftTerm(0) };
  let start: RaftSnapshotMetadata | undefined;
  let isEmpty = true;
  const entries: RaftLogEntry[] = [];
  const recovered: RaftLogEntry[] = [];
  for (const { key, value } of pairs) {
    isEmpty = false;
    const kind = key[PREFIX_BYTES - 1];
    if (kind === HARD_STATE) hardState = decodeHardState(value);
    else if (kind === START) start = decodeJson(value) as RaftSnapshotMetadata;
    else if (kind === ENTRY) entries.push(decodeEntry(readUint48BE(key, PREFIX_BYTES), value));
    else if (kind === RECOVERED) recovered.push(decodeEntry(readUint48BE(key, PREFIX_BYTES + NUMBER_BYTES), value));
  }
  const begin = start ?? { index: asLogIndex(0), term: asRaftTerm(0), membership: undefined, epochs: [] };
  entries.forEach((entry, offset) => {
    assert(entry.index === begin.index + 1 + offset, 'the log on the disk has no gaps');
  });
  return {
    durable: isEmpty ? undefined : { hardState, start: begin, entries },
    bounds: { start: begin.index, last: asLogIndex(begin.index + entries.length) },
    recovered,
  };
}

/** The entry in a pair of a group's log; undefined for any other pair. */
export function decodeStoredLogEntry({ key, value }: StoreEntry): RaftLogEntry | undefined {
  return key[PREFIX_BYTES - 1] === ENTRY ? decodeEntry(readUint48BE(key, PREFIX_BYTES), value) : undefined;
}

/** The command in a pair of a group's log. An entry that has left the log and waits for a leader has no index. */
export function decodeStoredLogCommand({ key, value }: StoreEntry) {
  const kind = key[PREFIX_BYTES - 1];
  if ((kind !== ENTRY && kind !== RECOVERED) || raftEntryKinds[value[0]!] !== 'data') return undefined;
  return { command: value.subarray(HEADER_BYTES), index: kind === ENTRY ? readUint48BE(key, PREFIX_BYTES) : undefined };
}

export function termOfStoredLogEntry(value: Uint8Array): number {
  return readUint48BE(value, 1);
}

export function raftLogEntryKey(group: number, index: number): Uint8Array {
  const key = keyOf(group, ENTRY, NUMBER_BYTES);
  writeUint48BE(key, PREFIX_BYTES, index);
  return key;
}

export function truncatedEntryRecoveryKey(group: number, { term, index }: LogPosition): Uint8Array {
  const key = keyOf(group, RECOVERED, 2 * NUMBER_BYTES);
  writeUint48BE(key, PREFIX_BYTES, term);
  writeUint48BE(key, PREFIX_BYTES + NUMBER_BYTES, index);
  return key;
}

function keyOf(group: number, kind: number, tailBytes = 0): Uint8Array {
  const key = new Uint8Array(PREFIX_BYTES + tailBytes);
  key[0] = LOG;
  new DataView(key.buffer).setUint32(1, group);
  key[PREFIX_BYTES - 1] = kind;
  return key;
}

function putOf(key: Uint8Array, value: Uint8Array): StoreOperation {
  return { kind: 'put', key, value };
}

function putEntry(key: Uint8Array, { term, body }: RaftLogEntry): StoreOperation {
  const payload = encodeLogEntryPayload(body);
  const tail = isLargeStoreValue(payload) ? payload : undefined;
  const value = new Uint8Array(HEADER_BYTES + (tail === undefined ? payload.length : 0));
  value[0] = raftEntryKinds.indexOf(body.kind);
  writeUint48BE(value, 1, term);
  if (tail === undefined) value.set(payload, HEADER_BYTES);
  return { kind: 'put', key, value, tail };
}

export function encodeLogEntryPayload(body: RaftEntryBody): Uint8Array {
  switch (body.kind) {
    case 'data':
      return body.data;
    case 'epoch':
      return encoder.encode(body.leader);
    case 'membership':
      return encodeJson(body.membership);
    case 'withheld':
      return new Uint8Array(0);
  }
}

function decodeEntry(index: number, value: Uint8Array): RaftLogEntry {
  return {
    index: asLogIndex(index),
    term: asRaftTerm(termOfStoredLogEntry(value)),
    body: bodyOf(raftEntryKinds[value[0] ?? raftEntryKinds.length], value.subarray(HEADER_BYTES)),
  };
}

function bodyOf(kind: RaftEntryBody['kind'] | undefined, payload: Uint8Array): RaftEntryBody {
  switch (kind) {
    case 'data':
      return { kind, data: payload };
    case 'epoch':
      return { kind, leader: decoder.decode(payload) as NodeId };
    case 'membership':
      return { kind, membership: decodeJson(payload) as RaftMembership };
    case 'withheld':
      return { kind };
    case undefined:
      throw new Error('invariant broken: a stored entry is of a known kind');
  }
}

function decodeHardState(value: Uint8Array): RaftHardState {
  const { term, vote, lineage } = decodeJson(value) as RaftHardState;
  return { term, vote, lineage };
}

function encodeJson(value: unknown): Uint8Array {
  return encoder.encode(JSON.stringify(value));
}

function decodeJson(bytes: Uint8Array): unknown {
  return JSON.parse(decoder.decode(bytes));
}
