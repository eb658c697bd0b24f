/**
 * Gives the state of the group's databases on this node to a peer that is too far behind for the log.
 *
 *     gather what changed, while writes go on      ─┐
 *     nothing is applied for a moment:              │  open
 *        the last changes, scans begin, the point  ─┘
 *     writes go on; memory and scans are sent      ── next, next, …
 *
 * A scan sees the store as it was when the scan began, so all records that are sent were applied at one index of the log. A
 * database goes whole if the asking node has none of it, if documents were purged since, or if its changes would take too much
 * memory.
 */

import type { Databases } from '../../database/databases.ts';
import { PeerRefusal } from '../../peers/peer-acceptor.ts';
import type { Log } from '../../runtime/log.ts';
import type { Clock } from '../../runtime/ports.ts';
import { DatabaseKeys, databaseRange, keyKinds, suffixOf } from '../../store/keys.ts';
import type { KeyRange, Store, Entry as StoredPair } from '../../store/store.ts';
import type { GroupContent } from '../catalog/group-content.ts';
import { choiceOf, identityOf } from '../catalog/replication-choice.ts';
import type { Group } from '../group/group.ts';
import { ChangesSince, type DatabaseOnDisk } from './changes.ts';
import {
  type DatabasePosition,
  encodePiece,
  type OfferedDatabase,
  openedStateShape,
  recordBytes,
  type StateRecord,
  type StateRequest,
} from './codec.ts';

export interface StateSourceSettings {
  /** Limits the changes of all databases that are held in memory for one peer. */
  readonly changesBytesMax: number;
  /** A piece is sent when it has so many bytes. */
  readonly pieceBytes: number;
  /** A session ends if the peer asks for nothing in this time. */
  readonly idleMsMax: number;
}

export const stateSourceDefaults: StateSourceSettings = {
  changesBytesMax: 64_000_000,
  pieceBytes: 500_000,
  idleMsMax: 60_000,
};

/** Gathering goes on until so few changes remain, or for so many rounds. Then the node stops applying entries for a moment. */
const remainingMax = 500;
const roundsMax = 8;
/** Each chunk of a scan wakes another thread, and the store begins a new iterator after chunks that are much larger. */
const chunkBytes = 200_000;

/** Records of these kinds are sent in full, even if only the documents that changed are sent. */
const alwaysScanned = [keyKinds.blob, keyKinds.bucket, keyKinds.local, keyKinds.purge] as const;
/** The kinds with one record, by scope. Reading one by its key costs a fraction of a scan. */
const singleKinds = {
  whole: [],
  settings: [keyKinds.settings],
  changes: [keyKinds.counters, keyKinds.logChapters, keyKinds.settings],
} as const;

export interface StateSourceContext {
  readonly store: Store;
  readonly databases: Databases;
  readonly catalog: GroupContent;
  readonly group: () => Pick<Group, 'statePoint'>;
  readonly clock: Clock;
  readonly log: Log;
  readonly settings: StateSourceSettings;
}

type Scan = AsyncIterator<readonly StoredPair[]>;

interface Part {
  readonly reference: number;
  readonly scan: Scan;
}

interface Session {
  readonly number: number;
  readonly parts: readonly Part[];
  readonly pieces: AsyncIterator<Uint8Array>;
  /** The next piece, which is read while the peer stores the one before it. */
  ahead: Promise<IteratorResult<Uint8Array>> | undefined;
  next: number;
  cancelTimer: () => void;
}

export class StateSource {
  readonly #context: StateSourceContext;
  /** The session of each peer. A peer that asks anew has given up its earlier session. */
  readonly #sessions = new Map<string, Session>();
  #lastSession = 0;

  constructor(context: StateSourceContext) {
    this.#context = context;
  }

  /** @throws PeerRefusal */
  async serve(from: string, request: StateRequest): Promise<Uint8Array> {
    switch (request.op) {
      case 'open':
        return this.#open(from, request);
      case 'next':
        return this.#next(from, request);
      case 'contents':
        return this.#contents(request);
    }
  }

  async close(): Promise<void> {
    await Promise.all([...this.#sessions.keys()].map((peer) => this.#end(peer)));
  }

  async #open(from: string, { atLeast, have }: Extract<StateRequest, { op: 'open' }>): Promise<Uint8Array> {
    await this.#end(from);
    const { catalog } = this.#context;
    const changes = await this.#gather(have);
    // No entries are applied from here until the scans have begun.
    return catalog.log.alone(async () => {
      const index = catalog.log.index;
      const point = index < atLeast ? undefined : this.#context.group().statePoint(index);
      if (point === undefined) throw new PeerRefusal(`it has applied through ${index} only`);
      const lacking = [...this.#context.databases.lacking].find((name) => catalog.carries(name));
      if (lacking !== undefined) throw new PeerRefusal(`it has yet to fetch ${lacking} itself`);
      await this.#gatherAll(changes);
      const databases = [...catalog.names()].map(([reference, name]) => this.#offer(reference, name, changes));
      await this.#end(from);
      const session = this.#begin(databases, changes);
      this.#sessions.set(from, session);
      this.#expect(from, session);
      return openedStateShape.encode({ session: session.number, point, databases });
    });
  }

  async #gather(have: readonly DatabasePosition[]): Promise<Map<number, ChangesSince>> {
    const { catalog, store } = this.#context;
    const names = catalog.names();
    const changes = new Map<number, ChangesSince>();
    for (const position of have) {
      const name = names.get(position.reference);
      if (name === undefined) continue;
      const since = new ChangesSince(store, this.#onDisk(position.reference, name), position);
      changes.set(position.reference, since);
    }
    for (let round = 0; round < roundsMax; round += 1) {
      await this.#gatherAll(changes);
      const remaining = [...changes.values()].reduce((sum, since) => sum + since.remaining, 0);
      if (remaining <= remainingMax) break;
    }
    return changes;
  }

  /** Gathers the latest changes, and takes out databases that have to go whole. */
  async #gatherAll(changes: Map<number, ChangesSince>): Promise<void> {
    const { catalog, settings } = this.#context;
    const names = catalog.names();
    let bytes = [...changes.values()].reduce((sum, since) => sum + since.bytes, 0);
    for (const [reference, since] of changes) {
      bytes -= since.bytes;
      const room = settings.changesBytesMax - bytes;
      const isEnough = names.has(reference) && !since.isWholeNeeded;
      if (isEnough && since.remaining > 0) await since.gather(room);
      if (isEnough && since.bytes <= room) bytes += since.bytes;
      else changes.delete(reference);
    }
  }

  #offer(reference: number, name: string, changes: ReadonlyMap<number, unknown>): OfferedDatabase {
    const { catalog, databases } = this.#context;
    const choice = choiceOf(databases.replication(name));
    const contentScope = changes.has(reference) ? 'changes' : 'whole';
    const scope = catalog.carries(name) ? contentScope : 'settings';
    return { reference, name, identity: identityOf(databases, name), choice, scope };
  }

  /** All scans begin here, in one turn of the event loop. */
  #begin(databases: readonly OfferedDatabase[], changes: ReadonlyMap<number, ChangesSince>): Session {
    const { settings } = this.#context;
    const singles = databases.flatMap((database) => this.#singlesOf(database));
    const parts = databases.flatMap((database) => this.#scansOf(database));
    this.#lastSession += 1;
    return {
      number: this.#lastSession,
      parts,
      pieces: inPieces(recordsOf([...changes.values()], singles, parts), settings.pieceBytes),
      ahead: undefined,
      next: 0,
      cancelTimer: () => {},
    };
  }

  #singlesOf({ reference, name, scope }: OfferedDatabase): StateRecord[] {
    const { keys } = this.#onDisk(reference, name);
    return singleKinds[scope].flatMap((kind) => {
      const key = keys.single(kind);
      const value = this.#context.store.get(key);
      return value === undefined ? [] : [{ reference, suffix: suffixOf(key), value }];
    });
  }

  #scansOf({ reference, name, scope }: OfferedDatabase): Part[] {
    const { store, databases } = this.#context;
    const number = databases.numberOf(name);
    const begin = (range: KeyRange, keysOnly: boolean): Part => ({
      reference,
      scan: store.scan(range, { keysOnly, chunkBytes })[Symbol.asyncIterator](),
    });
    if (scope === 'whole') return [begin(databaseRange(number), false)];
    const keys = new DatabaseKeys(number);
    if (scope === 'settings') return [];
    return [begin(keys.range(keyKinds.chunk), true), ...alwaysScanned.map((kind) => begin(keys.range(kind), false))];
  }

  async #next(from: string, { session: number, piece }: Extract<StateRequest, { op: 'next' }>): Promise<Uint8Array> {
    const session = this.#sessions.get(from);
    if (session?.number !== number || session.next !== piece)
      throw new PeerRefusal('that state is not on its way any more');
    session.next += 1;
    // The timer also ends a session whose piece cannot be read.
    this.#expect(from, session);
    const result = await (session.ahead ?? session.pieces.next());
    if (result.done !== true) {
      session.ahead = session.pieces.next();
      session.ahead.catch(() => undefined); // The error is thrown when the peer asks for that piece.
      return result.value;
    }
    await this.#end(from);
    return encodePiece({ isLast: true, records: [] });
  }

  #contents({ reference, keys }: Extract<StateRequest, { op: 'contents' }>): Uint8Array {
    const { catalog, store } = this.#context;
    const name = catalog.names().get(reference);
    if (name === undefined) throw new PeerRefusal('the database is gone');
    const database = this.#onDisk(reference, name);
    const records = keys.flatMap((hex) => {
      const suffix = Buffer.from(hex, 'hex');
      const value = suffix[0] === keyKinds.chunk ? store.get(database.keys.ofSuffix(suffix)) : undefined;
      return value === undefined ? [] : [{ reference, suffix, value }];
    });
    return encodePiece({ isLast: true, records });
  }

  #onDisk(reference: number, name: string): DatabaseOnDisk {
    const { databases } = this.#context;
    const { keepsMarks } = databases.get(name);
    return { reference, keys: new DatabaseKeys(databases.numberOf(name)), keepsMarks };
  }

  #expect(peer: string, session: Session): void {
    const { clock, log, settings } = this.#context;
    session.cancelTimer();
    session.cancelTimer = clock.after(settings.idleMsMax, () => {
      if (this.#sessions.get(peer) !== session) return;
      this.#end(peer).catch((cause: unknown) =>
        log.warn({ err: cause }, 'a snapshot that the peer gave up could not be ended'),
      );
    });
  }

  async #end(peer: string): Promise<void> {
    const session = this.#sessions.get(peer);
    if (session === undefined) return;
    this.#sessions.delete(peer);
    session.cancelTimer();
    await session.pieces.return?.();
    for (const { scan } of session.parts) {
      // A scan has to begin before it can notice that it is given up.
      await scan.next();
      await scan.return?.();
    }
  }
}

/** The records come in lists, because a promise for each would cost more than reading it. */
async function* recordsOf(
  changes: readonly ChangesSince[],
  singles: readonly StateRecord[],
  parts: readonly Part[],
): AsyncGenerator<Iterable<StateRecord>> {
  for (const since of changes) yield since.records();
  yield singles;
  for (const { reference, scan } of parts) {
    for (let chunk = await scan.next(); chunk.done !== true; chunk = await scan.next())
      yield chunk.value.map(({ key, value }) => ({ reference, suffix: suffixOf(key), value }));
  }
}

async function* inPieces(lists: AsyncIterable<Iterable<StateRecord>>, pieceBytes: number): AsyncGenerator<Uint8Array> {
  let records: StateRecord[] = [];
  let bytes = 0;
  for await (const list of lists) {
    for (const record of list) {
      records.push(record);
      bytes += recordBytes(record);
      if (bytes < pieceBytes) continue;
      yield encodePiece({ isLast: false, records });
      records = [];
      bytes = 0;
    }
  }
  if (records.length > 0) yield encodePiece({ isLast: false, records });
}
