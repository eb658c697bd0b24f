/**
 * Streams the records of one replica to a peer while writes go on, and then every batch that the replica commits. It serves the
 * ReplicaCopyStreamClient of a node that copies the database for a strategy switch.
 *
 *     scan      a … f │       │ g … m │ n … z │       │
 *     batches         │ 41 42 │       │ 43    │ 44 45 │ 46         one piece after the other
 *                                             └ complete from here
 *
 * The scan of each piece has a snapshot of its own, so batches need not wait in memory until it ends. A scanned record may be newer
 * than the next batch, but its own batch follows. So the peer has an exact state of the replica once it has the batches that were
 * committed during the scan, and again after each further batch.
 *
 * snapshot-server.ts finds changes in the by-sequence index, and then scans all records that the index does not show. A switch cannot wait
 * for such a scan, and needs no changes from before its start.
 */

import type { Clock } from '../../../core/runtime/ports.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import {
  DatabaseKeyBuilder,
  databaseKeyKinds,
  databaseKeyRange,
  storeKeyToString,
  stripDatabaseKeyPrefix,
  successorKey,
} from '../../../storage/store/keys.ts';
import { fullValueOfStorePut } from '../../../storage/store/large-values.ts';
import type { StoreKeyRange, StoreOperation } from '../../../storage/store/store.ts';
import { PeerRequestRefusal, toPeerRequestRefusal } from '../../peers/peer-acceptor.ts';
import {
  encodeReplicaCopyStreamPiece,
  type ReplicaCopyStreamRecord,
  type ReplicaCopyStreamRequest,
  replicaCopyStreamEndedResponse,
} from './replica-stream-codec.ts';
import type { SnapshotServerSettings } from './snapshot-server.ts';

/** A piece ends within a batch only when it has so many times its usual size. */
const oversizeMax = 16;

export interface ReplicaCopyStreamServerContext {
  readonly databases: Databases;
  readonly clock: Clock;
  readonly settings: SnapshotServerSettings;
}

export class ReplicaCopyStreamServer {
  readonly #context: ReplicaCopyStreamServerContext;
  /** A peer that asks anew for the same records has given up its earlier session. */
  readonly #sessions = new Map<string, Session>();

  constructor(context: ReplicaCopyStreamServerContext) {
    this.#context = context;
  }

  /** @throws PeerRequestRefusal */
  async serve(from: string, request: ReplicaCopyStreamRequest): Promise<Uint8Array> {
    const { databases } = this.#context;
    const { incarnation, name, only, piece } = request;
    if (!databases.has(name) || databases.get(name).incarnation !== incarnation)
      throw new PeerRequestRefusal(`it has another replica of ${name}, or none`);
    const key = JSON.stringify([from, name, only]);
    if (piece === 0 && this.#sessions.get(key)?.id !== request.session) {
      this.#sessions.get(key)?.end();
      this.#sessions.set(key, new Session(this.#context, request, () => this.#sessions.delete(key)));
    }
    const session = this.#sessions.get(key);
    if (session?.id !== request.session) return replicaCopyStreamEndedResponse;
    return session.answer(piece).catch((cause: unknown) => {
      session.end();
      throw toPeerRequestRefusal(cause);
    });
  }

  close(): void {
    for (const session of [...this.#sessions.values()]) session.end();
  }
}

interface CommittedRecord extends ReplicaCopyStreamRecord {
  /** The content of a chunk never changes, so it is read when it is sent. A large upload then takes no memory here. */
  readonly isLeftOnDisk: boolean;
  endsBatch: boolean;
}

class Session {
  readonly id: string;
  readonly #context: ReplicaCopyStreamServerContext;
  readonly #database: Database;
  readonly #keys: DatabaseKeyBuilder;
  readonly #range: StoreKeyRange;
  readonly #stopWatching: () => void;
  readonly #onEnd: () => void;
  readonly #unsent: CommittedRecord[] = [];
  #unsentBytes = 0;
  #sent = 0;
  /** Where the scan goes on. */
  #cursor: Uint8Array;
  /** The peer has all records once so many committed records are sent. Undefined while the scan runs. */
  #completeAfter: number | undefined;
  /** Kept for a peer that asks again because the answer was lost. */
  #last: { readonly piece: number; readonly answer: Promise<Uint8Array> } | undefined;
  #cancelTimer: () => void = () => {};
  #isEnded = false;

  constructor(
    context: ReplicaCopyStreamServerContext,
    { name, only, session }: ReplicaCopyStreamRequest,
    onEnd: () => void,
  ) {
    const { databases } = context;
    const number = databases.numberOf(name);
    this.id = session;
    this.#context = context;
    this.#database = databases.get(name);
    this.#keys = new DatabaseKeyBuilder(number);
    this.#range = only === 'local' ? this.#keys.range(databaseKeyKinds.local) : databaseKeyRange(number);
    this.#cursor = this.#range.from;
    this.#onEnd = onEnd;
    this.#stopWatching = databases.store.watch((operations) => this.#onCommit(operations));
  }

  async answer(piece: number): Promise<Uint8Array> {
    const { clock, databases, settings } = this.#context;
    this.#cancelTimer();
    this.#cancelTimer = clock.after(settings.idleMsMax, () => this.end());
    if (piece === (this.#last?.piece ?? -1) + 1) this.#last = { piece, answer: this.#next(piece) };
    const response = this.#last?.piece === piece ? await this.#last.answer : undefined;
    // An exchange of databases writes records of which no watcher hears.
    if (response === undefined || databases.get(this.#database.name) !== this.#database) this.end();
    return this.#isEnded || response === undefined ? replicaCopyStreamEndedResponse : response;
  }

  end(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#stopWatching();
    this.#cancelTimer();
    this.#onEnd();
  }

  #onCommit(operations: readonly StoreOperation[] | undefined): void {
    const { from, to } = this.#range;
    if (operations === undefined || this.#unsentBytes > this.#context.settings.changesBytesMax) return this.end();
    let last: CommittedRecord | undefined;
    for (const operation of operations) {
      if (Buffer.compare(operation.key, from) < 0 || Buffer.compare(operation.key, to) >= 0) continue;
      const suffix = Buffer.from(stripDatabaseKeyPrefix(operation.key));
      const isLeftOnDisk = operation.kind === 'put' && suffix[0] === databaseKeyKinds.chunk;
      const value = operation.kind === 'put' && !isLeftOnDisk ? Buffer.from(fullValueOfStorePut(operation)) : undefined;
      last = { suffix, value, isLeftOnDisk, endsBatch: false };
      this.#unsent.push(last);
      this.#unsentBytes += bytesOf(last);
    }
    if (last !== undefined) last.endsBatch = true;
  }

  async #next(piece: number): Promise<Uint8Array> {
    const { store } = this.#context.databases;
    // Commits end in their order. So the scan sees all commits that began before the watcher.
    if (piece === 0) await store.commit([]);
    const records = new Map<string, ReplicaCopyStreamRecord>();
    const endsBatch = this.#takeCommitted(records);
    if (this.#completeAfter === undefined && this.#unsent.length === 0) await this.#scan(records);
    const hasAllRecords = this.#completeAfter !== undefined && this.#sent >= this.#completeAfter;
    const hasMore = !hasAllRecords || this.#unsent.length > 0;
    return encodeReplicaCopyStreamPiece({ endsBatch, hasMore, hasAllRecords, records: [...records.values()] });
  }

  /** Returns whether the records end with a batch. */
  #takeCommitted(records: Map<string, ReplicaCopyStreamRecord>): boolean {
    const { databases, settings } = this.#context;
    let [bytes, count, endsBatch] = [0, 0, true];
    for (const committed of this.#unsent) {
      if (bytes >= settings.pieceBytes * (endsBatch ? 1 : oversizeMax)) break;
      const { isLeftOnDisk, suffix } = committed;
      const value = isLeftOnDisk ? databases.store.get(this.#keys.ofSuffix(suffix)) : committed.value;
      records.set(storeKeyToString(suffix), { suffix, value });
      bytes += bytesOf({ suffix, value });
      count += 1;
      endsBatch = committed.endsBatch;
      this.#unsentBytes -= bytesOf(committed);
    }
    this.#unsent.splice(0, count);
    this.#sent += count;
    return endsBatch;
  }

  async #scan(records: Map<string, ReplicaCopyStreamRecord>): Promise<void> {
    const { databases, settings } = this.#context;
    let bytes = 0;
    for await (const entries of databases.store.scan({ from: this.#cursor, to: this.#range.to })) {
      for (const { key, value } of entries) {
        const record = { suffix: stripDatabaseKeyPrefix(key), value };
        records.set(storeKeyToString(record.suffix), record);
        bytes += bytesOf(record);
        if (bytes < settings.pieceBytes) continue;
        this.#cursor = successorKey(key);
        return;
      }
    }
    // A scan may see a batch a moment before the watcher hears of it.
    await databases.store.commit([]);
    this.#completeAfter = this.#sent + this.#unsent.length;
  }
}

function bytesOf({ suffix, value }: ReplicaCopyStreamRecord): number {
  return suffix.length + (value?.length ?? 0);
}
