/**
 * The client of ReplicaCopyStreamServer: it reads all records of a replica at another node, and then each batch that the replica
 * commits. A strategy switch uses it to copy a database (LiveReplicaCopier) and to gather revisions from multi-leader replicas.
 */

import { TercetError } from '../../../core/errors/errors.ts';
import { Poller } from '../../../core/runtime/poller.ts';
import type { Clock, RandomSource } from '../../../core/runtime/ports.ts';
import { awaitUnlessAborted } from '../../../core/runtime/timeouts.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import { type PeerRequester, sendPeerRequest } from '../../peers/typed-requests.ts';
import {
  decodeReplicaCopyStreamPiece,
  type ReplicaCopyStreamPiece,
  type ReplicaCopyStreamRecord,
  type ReplicaCopyStreamSelector,
  replicaCopyStreamPeerRequest,
} from './replica-stream-codec.ts';

export interface ReplicaCopyStreamClientContext {
  readonly transport: PeerRequester;
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly onDefect: (error: unknown) => void;
}

export interface RemoteReplicaAddress extends ReplicaCopyStreamSelector {
  /** The node that has the replica. */
  readonly from: string;
}

export interface ReplicaCopyStreamSink {
  /** The records that were taken so far may be outdated. All records follow again. */
  beginAnew(): void;
  /** Takes whole batches, whose records count in their order. The same ones come again if it rejects. */
  take(piece: Pick<ReplicaCopyStreamPiece, 'hasAllRecords' | 'records'>): Promise<void>;
}

export class ReplicaCopyStreamClient {
  readonly #context: ReplicaCopyStreamClientContext;
  readonly #replica: RemoteReplicaAddress;
  readonly #sink: ReplicaCopyStreamSink;
  #session: string;
  #piece = 0;
  /** The first records of a batch that did not fit into a piece. */
  #partialBatch: readonly ReplicaCopyStreamRecord[] = [];
  /** Whether the present piece was asked for already. The source then repeats its answer, which knows of no later batch. */
  #wasRequested = false;

  constructor(context: ReplicaCopyStreamClientContext, replica: RemoteReplicaAddress, sink: ReplicaCopyStreamSink) {
    this.#context = context;
    this.#replica = replica;
    this.#sink = sink;
    this.#session = context.random.hex(8);
  }

  /** Reads on from the last piece, until the result is stopped. */
  follow(): Poller {
    const { clock } = this.#context;
    return new Poller({ clock, step: (signal) => this.#step(signal), reasonOf: this.reasonOf });
  }

  readonly reasonOf = (error: unknown): string => {
    if (error instanceof PeerRequestError || error instanceof TercetError) return error.message;
    this.#context.onDefect(error);
    return 'an internal error';
  };

  async #step(signal: AbortSignal): Promise<'all' | 'more'> {
    const mayBeOld = this.#wasRequested;
    this.#wasRequested = true;
    const bytes = await awaitUnlessAborted(signal, () => this.#requestPiece());
    if (bytes === undefined) return 'more';
    const piece = decodeReplicaCopyStreamPiece(bytes);
    if (piece === undefined) {
      [this.#session, this.#piece, this.#partialBatch] = [this.#context.random.hex(8), 0, []];
      this.#sink.beginAnew();
      return 'more';
    }
    const records = this.#partialBatch.concat(piece.records);
    if (piece.endsBatch) await this.#sink.take({ records, hasAllRecords: piece.hasAllRecords });
    this.#partialBatch = piece.endsBatch ? [] : records;
    this.#piece += 1;
    this.#wasRequested = false;
    return piece.hasMore || mayBeOld ? 'more' : 'all';
  }

  #requestPiece(): Promise<Uint8Array> {
    const { from, ...replica } = this.#replica;
    const request = { ...replica, session: this.#session, piece: this.#piece };
    return sendPeerRequest(this.#context.transport, from, replicaCopyStreamPeerRequest, request);
  }
}
