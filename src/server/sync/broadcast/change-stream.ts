/**
 * Writes the batches of one database, format and selector to all connections of `_news` that have subscribed to them.
 * database-broadcast.ts hands it the changes, and core/sync/change-batches.ts has the lines.
 *
 * Each stream works at its own pace, so a slow selector holds up no other one. Changes that arrive meanwhile leave in one write.
 *
 * Invariants:
 * 1. Each receiver gets every change that concerns it in a batch, or the database's name after the change.
 * 2. A batch line follows the stream's former line on that connection. Otherwise a start line precedes it.
 * 3. No selector runs for people who may not read the database.
 * 4. The batches between two interruptions have one version of the feed, for which the name of their stream stands.
 */

import { assert, TercetError } from '../../../core/errors/errors.ts';
import { queueForNextTimeSlice, type Tenant, yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import type { StreamStartLine } from '../../../core/sync/change-batches.ts';
import { computeTextDelta } from '../../../core/sync/compute-text-delta.ts';
import type { NodeServices } from '../../../replication/services/node-services.ts';
import type { Database } from '../../../storage/database/database.ts';
import { replaceSyncBasis, type StreamTopic, type SyncEpoch, streamNameOf, syncBasisOf } from '../sync-position.ts';
import { type ChangeTextChooser, compileChangeTextChooser, type EncodedChange } from './encoded-change.ts';

/** The most that a connection gets in one write. A pull is compressed, and goes at the pace of its client. */
const writeLengthMax = 262_144;
const backlogLengthMax = 8_000_000;
/** A selector runs in the time of one receiver. The others do not wait longer than this for that person's other work. */
const selectorMsMax = 1_000;
const receiversPerTimeCheck = 16;

export interface BatchConnection {
  readonly tenant: Tenant;
  /** By the last check of its rights. `sendBatch` checks them again. */
  isReaderOf(name: string): boolean;
  /** Returns false if the connection cannot take the lines now, or may not. */
  sendBatch(database: Database, lines: readonly Uint8Array[]): boolean;
  /** Tells the client to read by an ordinary request. */
  sendNameForBatch(name: string): void;
}

/** A place in the feed of a replica, with its positions in both formats. */
export interface BroadcastPosition {
  readonly database: Database;
  readonly place: number;
  readonly epoch: SyncEpoch;
  /** See `streamVersionOf`. */
  readonly version: string;
  readonly sequence: string;
  readonly session: string | undefined;
  /** For a device without a selector. */
  readonly syncPosition: string;
}

/** All changes between two positions of one version. */
export interface BroadcastChanges {
  readonly from: BroadcastPosition;
  readonly to: BroadcastPosition;
  readonly changes: readonly EncodedChange[];
  /** Their memory, in characters. It counts from the first `retain` to the last `release`. */
  readonly length: number;
  retain(): void;
  release(): void;
}

type StreamLine = Omit<StreamStartLine, 'subscription'>;

interface StreamProgress {
  /** The end of the last batch, and the basis of its positions. */
  readonly line: StreamLine;
  readonly basis: string;
  /** The end of the changes that the stream has looked at. It lies after the line if the selector has left out the last ones. */
  readonly reached: BroadcastPosition;
}

interface Receiver {
  readonly subscription: number;
  /** The last line that it has got. */
  line: StreamLine | undefined;
}

export class ChangeStream {
  readonly topic: StreamTopic;
  readonly receivers = new Map<BatchConnection, Receiver>();
  readonly #services: NodeServices;
  readonly #backlog: BroadcastChanges[] = [];
  /** `interrupted`: the receivers have got the name, and the work for them has not ended yet. */
  #state: 'idle' | 'sending' | 'interrupted' = 'idle';
  /** Undefined after an interruption. */
  #last: StreamProgress | undefined;
  #choose: ChangeTextChooser | undefined;

  constructor(services: NodeServices, topic: StreamTopic) {
    this.#services = services;
    this.topic = topic;
  }

  /** Undefined: no receiver may read the database. */
  firstReader(): BatchConnection | undefined {
    for (const connection of this.receivers.keys()) if (connection.isReaderOf(this.topic.database)) return connection;
    return undefined;
  }

  /** @param changes follow those of the last call, unless the stream was interrupted since */
  publish(changes: BroadcastChanges): void {
    const reader = this.firstReader();
    const length = this.#backlog.reduce((sum, each) => sum + each.length, changes.length);
    if (reader === undefined || this.#state === 'interrupted' || length > backlogLengthMax) {
      this.interrupt();
      return;
    }
    changes.retain();
    this.#backlog.push(changes);
    if (this.#state === 'idle')
      void this.#sendBacklog(this.topic.selector === undefined ? `database:${this.topic.database}` : reader.tenant);
  }

  /** Drops all changes that have not left, and sends the name in their place. */
  interrupt(): void {
    for (const changes of this.#backlog.splice(0)) changes.release();
    if (this.#state === 'sending') this.#state = 'interrupted';
    this.#last = undefined;
    for (const connection of this.receivers.keys()) connection.sendNameForBatch(this.topic.database);
  }

  async #sendBacklog(tenant: Tenant): Promise<void> {
    const { clock, reportDefect } = this.#services;
    this.#state = 'sending';
    while (this.#backlog.length > 0) {
      const cancel = this.topic.selector === undefined ? undefined : clock.after(selectorMsMax, () => this.interrupt());
      // The writer gets its answer first.
      await new Promise<void>((resume) => queueForNextTimeSlice(tenant, resume));
      const taken = this.#backlog.splice(0);
      try {
        const write = taken[0] && (await this.#encode(tenant, this.#last ?? this.#beginAt(taken[0].from), taken));
        cancel?.();
        if (write !== undefined) await this.#deliver(write);
      } catch (error) {
        cancel?.();
        // The receivers meet an operating error again in their own requests.
        if (!(error instanceof TercetError)) reportDefect?.(error, 'sending changes to subscribers');
        this.interrupt();
      }
      for (const changes of taken) changes.release();
    }
    this.#state = 'idle';
  }

  /** Undefined: there is nothing to send. */
  async #encode(
    tenant: Tenant,
    start: StreamProgress,
    taken: readonly BroadcastChanges[],
  ): Promise<SharedWrite | undefined> {
    const { basis } = start;
    this.#choose ??= await compileChangeTextChooser(tenant, this.topic);
    let { line, reached } = start;
    let [text, length] = ['', 0];
    for (const { changes, from, to } of taken) {
      assert(from.place === reached.place, 'stream invariant 1: changes follow each other without a gap');
      assert(to.version === reached.version, 'stream invariant 4: the version stays until an interruption');
      reached = to;
      const chosen: string[] = [];
      for (const change of changes) {
        const each = await this.#choose(change);
        if (each !== undefined) chosen.push(each);
        length += each?.length ?? 0;
        if (length > writeLengthMax) this.interrupt();
        const pause = yieldIfTimeSliceOver(tenant);
        if (pause !== undefined) await pause;
        if (this.#state === 'interrupted') return undefined;
      }
      // The next batch covers these changes too.
      if (chosen.length === 0) continue;
      const position = this.#positionOf(to, basis);
      const delta = JSON.stringify(computeTextDelta(line.position, position));
      line = { stream: line.stream, to: to.place, position };
      const session = this.topic.format === 'changes' && to.session ? `"session":"${to.session}",` : '';
      text += `{"stream":"${line.stream}","to":${line.to},"position":${delta},${session}"changes":[${chosen.join(',')}]}\n`;
    }
    if (this.#state === 'interrupted') return undefined;
    this.#last = { basis, line, reached };
    if (text === '') return undefined;
    return { database: reached.database, from: start.line, to: line, bytes: Buffer.from(text) };
  }

  #beginAt(at: BroadcastPosition): StreamProgress {
    const { selector } = this.topic;
    const basis = syncBasisOf(at.epoch, selector && JSON.parse(selector));
    const stream = streamNameOf(this.topic, at.version);
    return { basis, line: { stream, to: at.place, position: this.#positionOf(at, basis) }, reached: at };
  }

  #positionOf({ sequence, syncPosition }: BroadcastPosition, basis: string): string {
    return this.topic.format === 'sync' ? replaceSyncBasis(syncPosition, basis) : sequence;
  }

  async #deliver({ bytes, database, from, to }: SharedWrite): Promise<void> {
    const alone = [bytes];
    let count = 0;
    for (const [connection, receiver] of this.receivers) {
      if (this.#state === 'interrupted') return;
      const lines = receiver.line === from ? alone : [startLineOf(receiver, from), bytes];
      if (connection.sendBatch(database, lines)) receiver.line = to;
      else connection.sendNameForBatch(database.name);
      const pause =
        ++count % receiversPerTimeCheck === 0 ? yieldIfTimeSliceOver(`database:${database.name}`) : undefined;
      if (pause !== undefined) await pause;
    }
  }
}

/** Batch lines that all receivers get alike. */
interface SharedWrite {
  readonly database: Database;
  readonly from: StreamLine;
  readonly to: StreamLine;
  readonly bytes: Uint8Array;
}

function startLineOf({ subscription }: Receiver, line: StreamLine): Uint8Array {
  return Buffer.from(`${JSON.stringify({ subscription, ...line } satisfies StreamStartLine)}\n`);
}
