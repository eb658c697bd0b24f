/** The source of a stream as its reader sees it: asks another node the questions of codec.ts. */

import type { BlobReference } from '../../database/model.ts';
import type { WholeRevision } from '../../database/reading/whole-documents.ts';
import { messages } from '../../peers/messages.ts';
import { jsonBytes } from '../../peers/peer-json.ts';
import type { PeerTransport } from '../../peers/peer-transport.ts';
import { ContentFault, type Refusal } from '../../replicator/endpoint.ts';
import { Room } from '../../runtime/room.ts';
import type { Batch, News, Reach } from '../core/stream-model.ts';
import {
  type Answer,
  decodeAnswer,
  decodeLeaves,
  fetchedBytesMax,
  type Questions,
  type Rows,
} from './codec.ts';

/** The transport notices a silent peer within seconds. This time only has to let all answers pass a slow line. */
const answerMsMax = 300_000;
/** The answers with revisions, and those with contents, that may be on their way for all databases together. */
const fetchedAtOnce = 8;
const leavesAskedMax = 1_000;

/** Every method rejects with PeerRequestError when the peer does not answer or refuses. */
export class RemoteSource {
  readonly #transport: Pick<PeerTransport, 'request'>;
  readonly #peer: string;
  readonly #signal: AbortSignal;
  readonly #timeoutMs: number;
  readonly #rooms = {
    streamRevisions: new Room(fetchedAtOnce * fetchedBytesMax),
    streamContent: new Room(fetchedAtOnce * fetchedBytesMax),
  };

  constructor(
    transport: Pick<PeerTransport, 'request'>,
    peer: string,
    signal: AbortSignal,
    timeoutMs = answerMsMax,
  ) {
    this.#transport = transport;
    this.#peer = peer;
    this.#signal = signal;
    this.#timeoutMs = timeoutMs;
  }

  async news(question: Questions['streamNews']): Promise<News<Rows>> {
    const { json, parts } = await this.#ask('streamNews', question);
    const left = [...parts];
    const databases = json.databases.map(({ batch, database, end }) => ({
      database,
      end,
      batch: batch && { ...batch, rows: left.splice(0, batch.rows) },
    }));
    return { ...json, databases };
  }

  async batch(question: Questions['streamBatch']): Promise<Batch<Rows> | undefined> {
    const { json, parts } = await this.#ask('streamBatch', question);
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
      const { json, parts } = await this.#fetch('streamRevisions', { ...question, leaves }, fetchedBytesMax);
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
        const piece = this.#fetch('streamContent', { database, blob, start }, bytes);
        // The first piece that fails ends the content with its error. Later ones are then never awaited.
        piece.catch(() => undefined);
        asked.push(piece);
      }
      const { json, parts } = await asked.shift()!;
      if (json.fault !== undefined) throw new ContentFault(json.fault);
      yield* parts;
    }
  }

  async #fetch<Name extends 'streamRevisions' | 'streamContent'>(
    name: Name,
    question: Questions[Name],
    bytes: number,
  ): Promise<Answer<Name>> {
    // Tiny contents count as larger ones, because the transport limits the number of open requests.
    const leave = await this.#rooms[name].enter(Math.max(bytes, fetchedBytesMax / 16));
    return this.#ask(name, question).finally(leave);
  }

  async #ask<Name extends keyof Questions>(name: Name, question: Questions[Name]): Promise<Answer<Name>> {
    this.#signal.throwIfAborted();
    const answer = await this.#transport.request(this.#peer, messages[name].kind, jsonBytes(question), {
      timeoutMs: this.#timeoutMs,
    });
    this.#signal.throwIfAborted();
    return decodeAnswer(answer);
  }
}
