/** The source of a stream as its reader sees it: asks another node the questions of codec.ts. */

import type { BlobReference } from '../../database/model.ts';
import type { WholeRevision } from '../../database/reading/whole-documents.ts';
import { type PeerRequester, requestPeer, type TypedMessage } from '../../peers/typed-requests.ts';
import { ContentFault, type Refusal } from '../../replicator/endpoint.ts';
import { Room } from '../../runtime/room.ts';
import type { Batch, News, Reach } from '../core/stream-model.ts';
import { type Answer, decodeLeaves, fetchedBytesMax, type Questions, type Rows, streamMessages } from './codec.ts';

/** The answers with revisions, and those with contents, that may be on their way for all databases together. */
const fetchedAtOnce = 8;
const leavesAskedMax = 1_000;

/** Every method rejects with PeerRequestError when the peer does not answer or refuses. */
export class RemoteSource {
  readonly #transport: PeerRequester;
  readonly #peer: string;
  readonly #signal: AbortSignal;
  readonly #timeoutMs: number | undefined;
  readonly #revisionsRoom = new Room(fetchedAtOnce * fetchedBytesMax);
  readonly #contentsRoom = new Room(fetchedAtOnce * fetchedBytesMax);

  constructor(transport: PeerRequester, peer: string, signal: AbortSignal, timeoutMs?: number) {
    this.#transport = transport;
    this.#peer = peer;
    this.#signal = signal;
    this.#timeoutMs = timeoutMs;
  }

  async news(question: Questions['streamNews']): Promise<News<Rows>> {
    const { json, parts } = await this.#ask(streamMessages.streamNews, question);
    const left = [...parts];
    const databases = json.databases.map(({ batch, database, end }) => ({
      database,
      end,
      batch: batch && { ...batch, rows: left.splice(0, batch.rows) },
    }));
    return { ...json, databases };
  }

  async batch(question: Questions['streamBatch']): Promise<Batch<Rows> | undefined> {
    const { json, parts } = await this.#ask(streamMessages.streamBatch, question);
    return json.batch && { ...json.batch, rows: parts };
  }

  /**
   * Names the leaves of a database from the start of its feed to the end: at least those of `ids`, or all. The last batch has no
   * pending changes, unless the peer does not have the database.
   */
  async *feed(database: string, ids?: readonly string[]): AsyncIterable<Batch<Rows>> {
    for (let since: Reach | undefined; ; ) {
      const batch = await this.batch({ database, ids, since, size: 'long', wantsBodies: false });
      if (batch === undefined) return;
      yield batch;
      if (batch.pending === 0) return;
      since = batch.reach;
    }
  }

  async *revisions(
    question: Questions['streamRevisions'],
  ): AsyncIterable<{ readonly revisions: readonly WholeRevision[]; readonly failed: readonly Refusal[] }> {
    for (let at = 0; at < question.leaves.length; ) {
      const leaves = question.leaves.slice(at, at + leavesAskedMax);
      const { json, parts } = await fetchWithin(this.#revisionsRoom, fetchedBytesMax, () =>
        this.#ask(streamMessages.streamRevisions, { ...question, leaves }),
      );
      at += json.answered;
      yield { revisions: parts.flatMap((part) => decodeLeaves(part).carried), failed: json.failed };
    }
  }

  /** Asks for several pieces at once, because each costs a round trip. @throws ContentFault */
  async *content(database: string, { blob, length }: BlobReference): AsyncIterable<Uint8Array> {
    const asked: Promise<Answer<'streamContent'>>[] = [];
    for (let start = 0; start < length || asked.length > 0; ) {
      for (; start < length && asked.length < fetchedAtOnce / 2; start += fetchedBytesMax) {
        const bytes = Math.min(fetchedBytesMax, length - start);
        const request = { database, blob, start };
        const piece = fetchWithin(this.#contentsRoom, bytes, () => this.#ask(streamMessages.streamContent, request));
        // The first piece that fails ends the content with its error. Later ones are then never awaited.
        piece.catch(() => undefined);
        asked.push(piece);
      }
      const { json, parts } = await asked.shift()!;
      if (json.fault !== undefined) throw new ContentFault(json.fault);
      yield* parts;
    }
  }

  async #ask<Request, Response>(message: TypedMessage<Request, Response>, request: NoInfer<Request>) {
    this.#signal.throwIfAborted();
    const response = await requestPeer(this.#transport, this.#peer, message, request, this.#timeoutMs);
    this.#signal.throwIfAborted();
    return response;
  }
}

async function fetchWithin<Fetched>(room: Room, bytes: number, fetch: () => Promise<Fetched>): Promise<Fetched> {
  // Tiny contents count as larger ones, because the transport limits the number of open requests.
  const leave = await room.enter(Math.max(bytes, fetchedBytesMax / 16));
  return fetch().finally(leave);
}
