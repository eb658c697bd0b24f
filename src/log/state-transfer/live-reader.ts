/** Reads the records of a replica at another node, and then its batches: the other end of live-source.ts. */

import { TercetError } from '../../errors/errors.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import { type PeerRequester, requestPeer } from '../../peers/typed-requests.ts';
import { Follower } from '../../runtime/follower.ts';
import type { Clock, Random } from '../../runtime/ports.ts';
import { unlessAborted } from '../../runtime/within.ts';
import {
  decodeLivePiece,
  type LivePiece,
  type LiveRecord,
  type LiveReplica,
  liveRecordsMessage,
} from './live-codec.ts';

export interface LiveReaderContext {
  readonly transport: PeerRequester;
  readonly clock: Clock;
  readonly random: Random;
  readonly onDefect: (error: unknown) => void;
}

export interface RemoteReplica extends LiveReplica {
  /** The node that has the replica. */
  readonly from: string;
}

export interface LiveSink {
  /** The records that were taken so far may be outdated. All records follow again. */
  beginAnew(): void;
  /** Takes whole batches, whose records count in their order. The same ones come again if it rejects. */
  take(piece: Pick<LivePiece, 'isWhole' | 'records'>): Promise<void>;
}

export class LiveReader {
  readonly #context: LiveReaderContext;
  readonly #replica: RemoteReplica;
  readonly #sink: LiveSink;
  #session: string;
  #piece = 0;
  /** The first records of a batch that did not fit into a piece. */
  #begun: readonly LiveRecord[] = [];
  /** Whether the present piece was asked for already. The source then repeats its answer, which knows of no later batch. */
  #wasAsked = false;

  constructor(context: LiveReaderContext, replica: RemoteReplica, sink: LiveSink) {
    this.#context = context;
    this.#replica = replica;
    this.#sink = sink;
    this.#session = context.random.hex(8);
  }

  /** Reads on from the last piece, until the result is stopped. */
  follow(): Follower {
    const { clock } = this.#context;
    return new Follower({ clock, step: (signal) => this.#step(signal), reasonOf: this.reasonOf });
  }

  readonly reasonOf = (error: unknown): string => {
    if (error instanceof PeerRequestError || error instanceof TercetError) return error.message;
    this.#context.onDefect(error);
    return 'an internal error';
  };

  /** Fetches one piece. */
  async #step(signal: AbortSignal): Promise<'all' | 'more'> {
    const mayBeOld = this.#wasAsked;
    this.#wasAsked = true;
    const bytes = await unlessAborted(signal, () => this.#ask());
    if (bytes === undefined) return 'more';
    const piece = decodeLivePiece(bytes);
    if (piece === undefined) {
      [this.#session, this.#piece, this.#begun] = [this.#context.random.hex(8), 0, []];
      this.#sink.beginAnew();
      return 'more';
    }
    const records = this.#begun.concat(piece.records);
    if (piece.endsBatch) await this.#sink.take({ records, isWhole: piece.isWhole });
    this.#begun = piece.endsBatch ? [] : records;
    this.#piece += 1;
    this.#wasAsked = false;
    return piece.hasMore || mayBeOld ? 'more' : 'all';
  }

  #ask(): Promise<Uint8Array> {
    const { from, ...replica } = this.#replica;
    const request = { ...replica, session: this.#session, piece: this.#piece };
    return requestPeer(this.#context.transport, from, liveRecordsMessage, request);
  }
}
