/**
 * Gives the records of one replica to a peer while writes go on, and then every batch that the replica commits.
 *
 *     scan      a … f │       │ g … m │ n … z │       │
 *     batches         │ 41 42 │       │ 43    │ 44 45 │ 46         one piece after the other
 *                                             └ whole from here
 *
 * The scan of each piece has a snapshot of its own, so batches need not wait in memory until it ends. A scanned record may be newer
 * than the next batch, but its own batch follows. So the peer has an exact state of the replica once it has the batches that were
 * committed during the scan, and again after each further batch.
 *
 * source.ts finds changes in the by-sequence index, and then scans all records that the index does not show. A switch cannot wait
 * for such a scan, and needs no changes from before its start.
 */

import type { Database } from '../../database/database.ts';
import type { Databases } from '../../database/databases.ts';
import { asRefusal, PeerRefusal } from '../../peers/peer-acceptor.ts';
import type { Clock } from '../../runtime/ports.ts';
import { after, DatabaseKeys, databaseRange, keyKinds, keyName, suffixOf } from '../../store/keys.ts';
import { wholeValue } from '../../store/long-values.ts';
import type { KeyRange, Operation } from '../../store/store.ts';
import { encodeLivePiece, type LiveRecord, type LiveRequest, noSession } from './live-codec.ts';
import type { StateSourceSettings } from './source.ts';

/** A piece ends within a batch only when it has so many times its usual size. */
const oversizeMax = 16;

export interface LiveSourceContext {
  readonly databases: Databases;
  readonly clock: Clock;
  readonly settings: StateSourceSettings;
}

export class LiveSource {
  readonly #context: LiveSourceContext;
  /** A peer that asks anew for the same records has given up its earlier session. */
  readonly #sessions = new Map<string, Session>();

  constructor(context: LiveSourceContext) {
    this.#context = context;
  }

  /** @throws PeerRefusal */
  async serve(from: string, request: LiveRequest): Promise<Uint8Array> {
    const { databases } = this.#context;
    const { incarnation, name, only, piece } = request;
    if (!databases.has(name) || databases.get(name).incarnation !== incarnation)
      throw new PeerRefusal(`it has another replica of ${name}, or none`);
    const key = JSON.stringify([from, name, only]);
    if (piece === 0 && this.#sessions.get(key)?.id !== request.session) {
      this.#sessions.get(key)?.end();
      this.#sessions.set(key, new Session(this.#context, request, () => this.#sessions.delete(key)));
    }
    const session = this.#sessions.get(key);
    if (session?.id !== request.session) return noSession;
    return session.answer(piece).catch((cause: unknown) => {
      session.end();
      throw asRefusal(cause);
    });
  }

  close(): void {
    for (const session of [...this.#sessions.values()]) session.end();
  }
}

interface Committed extends LiveRecord {
  /** The content of a chunk never changes, so it is read when it is sent. A large upload then takes no memory here. */
  readonly isLeftOnDisk: boolean;
  endsBatch: boolean;
}

class Session {
  readonly id: string;
  readonly #context: LiveSourceContext;
  readonly #database: Database;
  readonly #keys: DatabaseKeys;
  readonly #range: KeyRange;
  readonly #stopWatching: () => void;
  readonly #onEnd: () => void;
  readonly #unsent: Committed[] = [];
  #unsentBytes = 0;
  #sent = 0;
  /** Where the scan goes on. */
  #cursor: Uint8Array;
  /** The peer is whole once so many committed records are sent. Undefined while the scan runs. */
  #wholeAfter: number | undefined;
  /** Kept for a peer that asks again because the answer was lost. */
  #last: { readonly piece: number; readonly answer: Promise<Uint8Array> } | undefined;
  #cancelTimer: () => void = () => {};
  #isEnded = false;

  constructor(context: LiveSourceContext, { name, only, session }: LiveRequest, onEnd: () => void) {
    const { databases } = context;
    const number = databases.numberOf(name);
    this.id = session;
    this.#context = context;
    this.#database = databases.get(name);
    this.#keys = new DatabaseKeys(number);
    this.#range = only === 'local' ? this.#keys.range(keyKinds.local) : databaseRange(number);
    this.#cursor = this.#range.from;
    this.#onEnd = onEnd;
    this.#stopWatching = databases.store.watch((operations) => this.#note(operations));
  }

  async answer(piece: number): Promise<Uint8Array> {
    const { clock, databases, settings } = this.#context;
    this.#cancelTimer();
    this.#cancelTimer = clock.after(settings.idleMsMax, () => this.end());
    if (piece === (this.#last?.piece ?? -1) + 1) this.#last = { piece, answer: this.#next(piece) };
    const answer = this.#last?.piece === piece ? await this.#last.answer : undefined;
    // An exchange of databases writes records of which no watcher hears.
    if (answer === undefined || databases.get(this.#database.name) !== this.#database) this.end();
    return this.#isEnded || answer === undefined ? noSession : answer;
  }

  end(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#stopWatching();
    this.#cancelTimer();
    this.#onEnd();
  }

  #note(operations: readonly Operation[] | undefined): void {
    const { from, to } = this.#range;
    if (operations === undefined || this.#unsentBytes > this.#context.settings.changesBytesMax) return this.end();
    let last: Committed | undefined;
    for (const operation of operations) {
      if (Buffer.compare(operation.key, from) < 0 || Buffer.compare(operation.key, to) >= 0) continue;
      const suffix = Buffer.from(suffixOf(operation.key));
      const isLeftOnDisk = operation.kind === 'put' && suffix[0] === keyKinds.chunk;
      const value = operation.kind === 'put' && !isLeftOnDisk ? Buffer.from(wholeValue(operation)) : undefined;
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
    const records = new Map<string, LiveRecord>();
    const endsBatch = this.#takeCommitted(records);
    if (this.#wholeAfter === undefined && this.#unsent.length === 0) await this.#scan(records);
    const isWhole = this.#wholeAfter !== undefined && this.#sent >= this.#wholeAfter;
    const hasMore = !isWhole || this.#unsent.length > 0;
    return encodeLivePiece({ endsBatch, hasMore, isWhole, records: [...records.values()] });
  }

  /** Returns whether the records end with a batch. */
  #takeCommitted(records: Map<string, LiveRecord>): boolean {
    const { databases, settings } = this.#context;
    let [bytes, count, endsBatch] = [0, 0, true];
    for (const committed of this.#unsent) {
      if (bytes >= settings.pieceBytes * (endsBatch ? 1 : oversizeMax)) break;
      const { isLeftOnDisk, suffix } = committed;
      const value = isLeftOnDisk ? databases.store.get(this.#keys.ofSuffix(suffix)) : committed.value;
      records.set(keyName(suffix), { suffix, value });
      bytes += bytesOf({ suffix, value });
      count += 1;
      endsBatch = committed.endsBatch;
      this.#unsentBytes -= bytesOf(committed);
    }
    this.#unsent.splice(0, count);
    this.#sent += count;
    return endsBatch;
  }

  async #scan(records: Map<string, LiveRecord>): Promise<void> {
    const { databases, settings } = this.#context;
    let bytes = 0;
    for await (const entries of databases.store.scan({ from: this.#cursor, to: this.#range.to })) {
      for (const { key, value } of entries) {
        const record = { suffix: suffixOf(key), value };
        records.set(keyName(record.suffix), record);
        bytes += bytesOf(record);
        if (bytes < settings.pieceBytes) continue;
        this.#cursor = after(key);
        return;
      }
    }
    // A scan may see a batch a moment before the watcher hears of it.
    await databases.store.commit([]);
    this.#wholeAfter = this.#sent + this.#unsent.length;
  }
}

function bytesOf({ suffix, value }: LiveRecord): number {
  return suffix.length + (value?.length ?? 0);
}
