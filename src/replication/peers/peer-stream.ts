/**
 * Sends and receives frames on an authenticated socket between two nodes, with batching, backpressure and heartbeats.
 * PeerLink and PeerAcceptor use it at the two ends.
 *
 * Outgoing frames wait in a queue, and the socket gets them all at once, once per tick of the event loop, because a write for
 * each frame costs several times as much. While the socket has not taken the last batch, the queue grows up to a limit. Frames
 * that are still in it when the stream ends certainly did not arrive.
 *
 * Long frames wait in a queue of their own and leave piece by piece, so that a heartbeat does not wait for 50 MB in front of
 * it:
 *
 *   short frames   h ──► h ──► h ─┐
 *                                 ├─► at every flush: all short ones, then a little of the long one
 *   long frames    [64 MB] ──► a ─┘   (a: short, but must not come before the long one)
 *
 * Incoming frames are passed on one by one, in order. Invalid or damaged bytes end the stream.
 *
 * Both ends send heartbeats. A node counts the peer's silence in its own heartbeats, not in time, so that a process that was
 * paused does not take its own pause for the peer's silence.
 */

import type { Socket } from 'node:net';
import { scheduleAlignedTimer } from '../../core/runtime/aligned-timer.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { runAtEndOfTick } from '../../core/runtime/tick-end.ts';
import { type BlockChecksums, DamagedBytesError } from './block-checksums.ts';
import {
  concatMessageBuffers,
  fragmentFrameKind,
  fragmentLongFrame,
  heartbeatFrameKind,
  MalformedMessageError,
  messageByteLength,
  type OutgoingPeerFrame,
  type PeerFrame,
  PeerFrameReader,
  packFramesIntoBuffers,
} from './peer-frames.ts';
import type { PeerTransportLimits } from './peer-limits.ts';

/** Counted for every waiting frame in addition to its body, so that the number of empty frames is limited too. */
const waitingFrameBytes = 128;

const heartbeatFrame: PeerFrame = { kind: heartbeatFrameKind, id: 0, body: new Uint8Array(0) };

/** Longer frames are sent in pieces. */
const shortBytesMax = 262_144;
/** Most bytes of long frames in each flush. */
const fragmentsBytesMax = 262_144;

/** A frame on its way out. Its sender can read from it how far it is. */
export interface QueuedPeerFrame extends OutgoingPeerFrame {
  readonly bytes: number;
  isHanded: boolean;
}

/** `kept`: a frame does not arrive before any that was given to the stream earlier. */
export type PeerFrameDeliveryOrder = 'kept' | 'any';

export interface PeerStreamOptions {
  readonly socket: Socket;
  readonly clock: Clock;
  readonly limits: PeerTransportLimits;
  /** Undefined: the peer runs a release before 0.6.0. */
  readonly checksums: BlockChecksums | undefined;
  readonly onDamage: (error: DamagedBytesError) => void;
  /** Throws MalformedMessageError for invalid content. Any other error is a defect of the program. */
  readonly onFrame: (frame: PeerFrame) => void;
  /** Called at every heartbeat after the first: the stream has proved stable. */
  readonly onSteady?: () => void;
  /** Called once, when the socket is closed. */
  readonly onClosed: (reason: string) => void;
  readonly onDefect: (error: unknown) => void;
}

export class PeerStream {
  readonly #options: PeerStreamOptions;
  readonly #reader: PeerFrameReader;
  readonly #longReader: PeerFrameReader;
  #queue: (QueuedPeerFrame & PeerFrame)[] = [];
  #queuedBytes = 0;
  /** Long frames, and frames that must not overtake them. */
  #long: QueuedPeerFrame[] = [];
  #longBytes = 0;
  /** The remaining pieces of the long frame that is being sent. */
  #fragments: PeerFrame[] = [];
  #isFlushDue = false;
  #closing: 'no' | 'after_queue' | 'now' = 'no';
  #reason = 'the peer closed the connection';
  #hasReceived = true;
  #missedHeartbeats = 0;
  #cancelHeartbeat: () => void = () => {};
  #cancelGrace: () => void = () => {};

  constructor(options: PeerStreamOptions) {
    this.#options = options;
    this.#reader = new PeerFrameReader(options.limits.frameBytesMax);
    this.#longReader = new PeerFrameReader(options.limits.frameBytesMax);
  }

  /** @param head bytes that arrived together with the end of the handshake */
  start(head: Uint8Array): void {
    const { socket } = this.#options;
    socket.setNoDelay(true);
    socket.setTimeout(0);
    socket.on('error', (error) => this.#setReason(error.message));
    if (socket.closed) queueMicrotask(() => this.#onSocketClosed());
    else socket.on('close', () => this.#onSocketClosed());
    socket.on('end', () => socket.destroy());
    socket.on('drain', () => this.#flush());
    // The HTTP server hands a socket over paused.
    socket.on('data', (chunk: Buffer) => this.#read(chunk)).resume();
    if (head.length > 0) this.#read(head);
    this.#scheduleHeartbeat();
  }

  /** Whether the peer has been silent for half the time after which the stream is given up. */
  get isSilent(): boolean {
    return 2 * this.#missedHeartbeats >= this.#options.limits.silentBeatsMax;
  }

  get bytesRead(): number {
    return this.#options.socket.bytesRead;
  }

  get queuedBytes(): number {
    return this.#queuedBytes + this.#longBytes;
  }

  /**
   * Queues a frame. Undefined: it does not fit, or the stream is ending. The body must not change afterwards.
   * @param order `any`: it may overtake long frames that were offered earlier
   */
  offer(frame: OutgoingPeerFrame, order: PeerFrameDeliveryOrder): QueuedPeerFrame | undefined {
    const bytes = messageByteLength(frame.body);
    const waiting = this.#isForLong(bytes, order) ? this.#longBytes : this.#queuedBytes;
    const fits = waiting === 0 || waiting + costOf({ bytes }) <= this.#options.limits.queueBytesMax;
    return fits ? this.push(frame, order) : undefined;
  }

  /** As `offer`, without the limit: for responses, which are in memory anyway, and whose number is limited elsewhere. */
  push({ kind, id, body }: OutgoingPeerFrame, order: PeerFrameDeliveryOrder): QueuedPeerFrame | undefined {
    if (this.#closing !== 'no') return undefined;
    const bytes = messageByteLength(body);
    let outgoing: QueuedPeerFrame;
    if (this.#isForLong(bytes, order)) {
      outgoing = { kind, id, body, bytes, isHanded: false };
      this.#long.push(outgoing);
      this.#longBytes += costOf(outgoing);
    } else {
      const short = { kind, id, body: concatMessageBuffers(body), bytes, isHanded: false };
      outgoing = short;
      this.#queue.push(short);
      this.#queuedBytes += costOf(short);
    }
    if (!this.#options.socket.writableNeedDrain) this.#scheduleFlush();
    return outgoing;
  }

  /** Removes a frame from its queue, if it is still there. */
  withdraw(outgoing: QueuedPeerFrame): void {
    const queue: readonly QueuedPeerFrame[] = this.#queue;
    const [at, atLong] = [queue.indexOf(outgoing), this.#long.indexOf(outgoing)];
    if (at >= 0) {
      this.#queue.splice(at, 1);
      this.#queuedBytes -= costOf(outgoing);
    } else if (atLong >= 0) {
      this.#long.splice(atLong, 1);
      this.#longBytes -= costOf(outgoing);
    }
  }

  /** Gives queued frames a moment to leave, then closes. */
  end(reason: string): void {
    if (this.#closing !== 'no') return;
    this.#setReason(reason);
    this.#closing = 'after_queue';
    const { clock, limits } = this.#options;
    this.#cancelGrace = clock.after(limits.closeMsMax, () => this.destroy(reason));
    this.#flush();
  }

  destroy(reason: string): void {
    if (this.#closing === 'now') return;
    this.#setReason(reason);
    this.#closing = 'now';
    this.#options.socket.destroy();
  }

  /** Keeps only the first reason, because later ones follow from it. */
  #setReason(reason: string): void {
    if (this.#closing === 'no') this.#reason = reason;
  }

  #onSocketClosed(): void {
    this.#closing = 'now';
    this.#cancelHeartbeat();
    this.#cancelGrace();
    this.#queue = [];
    this.#queuedBytes = 0;
    this.#long = [];
    this.#longBytes = 0;
    this.#fragments = [];
    this.#options.onClosed(this.#reason);
  }

  #read(chunk: Uint8Array): void {
    if (this.#isDestroyed()) return;
    const { checksums, onDamage, onDefect, onFrame } = this.#options;
    try {
      for (const bytes of checksums?.reader.push(chunk) ?? [chunk]) {
        // Only checked bytes end a silence. After a loss, heartbeats would fill the unfinished block for minutes.
        this.#hasReceived = true;
        for (const frame of this.#framesIn(bytes)) {
          if (this.#isDestroyed()) return;
          if (frame.kind !== heartbeatFrameKind) onFrame(frame);
        }
      }
    } catch (error) {
      if (error instanceof MalformedMessageError) this.destroy(`the peer sent ${error.message}`);
      else if (error instanceof DamagedBytesError) {
        onDamage(error);
        this.destroy('bytes changed on their way');
      } else {
        onDefect(error);
        this.destroy('a defect in this node');
      }
    }
  }

  #isDestroyed(): boolean {
    return this.#closing === 'now';
  }

  *#framesIn(chunk: Uint8Array): Generator<PeerFrame, void, void> {
    for (const frame of this.#reader.push(chunk)) {
      if (frame.kind === fragmentFrameKind) yield* this.#longReader.push(frame.body);
      else yield frame;
    }
  }

  #isForLong(bytes: number, order: PeerFrameDeliveryOrder): boolean {
    return bytes > shortBytesMax || (order === 'kept' && this.#long.length + this.#fragments.length > 0);
  }

  get #isEmpty(): boolean {
    return this.#queue.length + this.#long.length + this.#fragments.length === 0;
  }

  #scheduleFlush(): void {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    runAtEndOfTick(() => this.#flush());
  }

  #flush(): void {
    this.#isFlushDue = false;
    const { checksums, socket } = this.#options;
    if (this.#closing === 'now' || socket.writableNeedDrain) return;
    const buffers = packFramesIntoBuffers([...this.#takeBatch(), ...this.#takeFragments()]);
    socket.cork();
    for (const bytes of checksums?.writer.encode(buffers) ?? buffers) socket.write(bytes);
    socket.uncork();
    if (this.#isEmpty) {
      if (this.#closing === 'after_queue') socket.end();
    } else if (!socket.writableNeedDrain) {
      this.#scheduleFlush();
    }
  }

  #takeBatch(): readonly (QueuedPeerFrame & PeerFrame)[] {
    let bytes = 0;
    const taken = this.#queue.findIndex((outgoing) => {
      const isFull = bytes >= this.#options.limits.flushBytesMax;
      bytes += outgoing.bytes;
      return isFull;
    });
    const batch = taken < 0 ? this.#queue : this.#queue.slice(0, taken);
    this.#queue = taken < 0 ? [] : this.#queue.slice(taken);
    for (const outgoing of batch) {
      outgoing.isHanded = true;
      this.#queuedBytes -= costOf(outgoing);
    }
    return batch;
  }

  #takeFragments(): readonly PeerFrame[] {
    const taken: PeerFrame[] = [];
    for (let bytes = 0; bytes < fragmentsBytesMax;) {
      if (this.#fragments.length === 0) this.#beginLong();
      const fragment = this.#fragments.shift();
      if (fragment === undefined) break;
      taken.push(fragment);
      bytes += fragment.body.length;
    }
    return taken;
  }

  /** A long frame begins only when the queue of short frames is empty, because those may have been offered before it. */
  #beginLong(): void {
    const next = this.#queue.length === 0 ? this.#long.shift() : undefined;
    if (next === undefined) return;
    next.isHanded = true;
    this.#longBytes -= costOf(next);
    this.#fragments = fragmentLongFrame(next);
  }

  #scheduleHeartbeat(): void {
    const { clock, limits } = this.#options;
    this.#sendHeartbeat();
    this.#cancelHeartbeat = scheduleAlignedTimer(clock, limits.beatMs, () => {
      this.#missedHeartbeats = this.#hasReceived ? 0 : this.#missedHeartbeats + 1;
      this.#hasReceived = false;
      if (this.#missedHeartbeats >= limits.silentBeatsMax) {
        return this.destroy(`no word from the peer for ${limits.beatMs * limits.silentBeatsMax} ms`);
      }
      this.#options.onSteady?.();
      this.#scheduleHeartbeat();
    });
  }

  /** Sends no heartbeat while other frames wait: they show as well that this node is alive. */
  #sendHeartbeat(): void {
    if (this.#isEmpty && !this.#options.socket.writableNeedDrain) this.push(heartbeatFrame, 'any');
  }
}

function costOf({ bytes }: Pick<QueuedPeerFrame, 'bytes'>): number {
  return bytes + waitingFrameBytes;
}
