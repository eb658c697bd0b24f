/** Requests changes, revisions and attachments from a peer, for multi-leader replication, repairs and switches. */

import { Semaphore } from '../../../core/runtime/semaphore.ts';
import type { BlobReference } from '../../../storage/database/model.ts';
import type { RevisionWithHistory } from '../../../storage/database/reading/full-revisions.ts';
import type { CopiedBlob } from '../../../storage/database/storage/blobs.ts';
import type { OutgrownLeaf } from '../../../storage/database/storage/stemmed-revisions.ts';
import { requestStemmedLeaves } from '../../cluster/outgrown-leaves.ts';
import { type PeerRequestDeclaration, type PeerRequester, sendPeerRequest } from '../../peers/typed-requests.ts';
import { AttachmentReadError, type RevisionSkippedByReplication } from '../../replicator/replication-endpoint.ts';
import type { ChangeFeedBatch, FeedUpdatesResponse, SourceFeedCursor } from '../core/stream-model.ts';
import {
  decodeLeafRevisions,
  type EncodedChangeRows,
  type MultiLeaderStreamRequests,
  type MultiLeaderStreamResponse,
  multiLeaderStreamPeerRequests,
  revisionFetchResponseBytesMax,
} from './codec.ts';

/** The answers with revisions, and those with contents, that may be on their way for all databases together. */
const fetchedAtOnce = 8;
const leavesPerRequestMax = 1_000;

/** Every method rejects with PeerRequestError when the peer does not answer or refuses. */
export class MultiLeaderStreamClient {
  readonly #transport: PeerRequester;
  readonly #peer: string;
  readonly #signal: AbortSignal;
  readonly #timeoutMs: number | undefined;
  readonly #revisionsSemaphore = new Semaphore(fetchedAtOnce * revisionFetchResponseBytesMax);
  readonly #contentsSemaphore = new Semaphore(fetchedAtOnce * revisionFetchResponseBytesMax);

  constructor(transport: PeerRequester, peer: string, signal: AbortSignal, timeoutMs?: number) {
    this.#transport = transport;
    this.#peer = peer;
    this.#signal = signal;
    this.#timeoutMs = timeoutMs;
  }

  async updates(request: MultiLeaderStreamRequests['streamUpdates']): Promise<FeedUpdatesResponse<EncodedChangeRows>> {
    const { json, parts } = await this.#request(multiLeaderStreamPeerRequests.streamUpdates, request);
    const left = [...parts];
    const databases = json.databases.map(({ batch, database, end, purges }) => ({
      database,
      end,
      purges,
      batch: batch && { ...batch, rows: left.splice(0, batch.rows) },
    }));
    return { ...json, databases };
  }

  async batch(
    request: MultiLeaderStreamRequests['streamBatch'],
  ): Promise<ChangeFeedBatch<EncodedChangeRows> | undefined> {
    const { json, parts } = await this.#request(multiLeaderStreamPeerRequests.streamBatch, request);
    return json.batch && { ...json.batch, rows: parts };
  }

  /**
   * Names the leaves of a database from the start of its feed to the end: at least those of `ids`, or all. The last batch has no
   * pending changes, unless the peer does not have the database.
   */
  async *feed(database: string, ids?: readonly string[]): AsyncIterable<ChangeFeedBatch<EncodedChangeRows>> {
    for (let since: SourceFeedCursor | undefined; ;) {
      const batch = await this.batch({ database, ids, since, size: 'long', wantsBodies: false });
      if (batch === undefined) return;
      yield batch;
      if (batch.pending === 0) return;
      since = batch.reach;
    }
  }

  purges(request: MultiLeaderStreamRequests['streamPurges']): Promise<MultiLeaderStreamResponse<'streamPurges'>> {
    return this.#request(multiLeaderStreamPeerRequests.streamPurges, request);
  }

  async stemmed(name: string, leaves: readonly OutgrownLeaf[]): Promise<readonly OutgrownLeaf[]> {
    const stemmed = await requestStemmedLeaves(this.#transport, this.#peer, { database: name, leaves });
    this.#signal.throwIfAborted();
    return stemmed;
  }

  async *revisions(request: MultiLeaderStreamRequests['streamRevisions']): AsyncIterable<{
    readonly revisions: readonly RevisionWithHistory[];
    readonly failed: readonly RevisionSkippedByReplication[];
  }> {
    for (let at = 0; at < request.leaves.length;) {
      const leaves = request.leaves.slice(at, at + leavesPerRequestMax);
      const { json, parts } = await fetchWithPermit(this.#revisionsSemaphore, revisionFetchResponseBytesMax, () =>
        this.#request(multiLeaderStreamPeerRequests.streamRevisions, { ...request, leaves }),
      );
      at += json.answered;
      yield { revisions: parts.flatMap((part) => decodeLeafRevisions(part).carried), failed: json.failed };
    }
  }

  /** A content as the peer has it. Both the call and the reading of the rest may throw an AttachmentReadError. */
  async content(database: string, reference: BlobReference): Promise<CopiedBlob> {
    const pieces = this.#pieces(database, reference, 0);
    const first = await pieces.next();
    const bucket = first.done ? undefined : first.value.json.bucket;
    if (bucket === undefined) return { reference, bucket, rest: bytesOfPieces(pieces, first.value?.parts) };
    return { reference, bucket, rest: bytesOfPieces(this.#pieces(database, reference, bucket.length)) };
  }

  /** Asks for several pieces at once, because each costs a round trip. */
  async *#pieces(
    database: string,
    { blob, length }: BlobReference,
    from: number,
  ): AsyncGenerator<MultiLeaderStreamResponse<'streamContent'>, undefined> {
    const inFlight: Promise<MultiLeaderStreamResponse<'streamContent'>>[] = [];
    for (let start = from; start < length || inFlight.length > 0;) {
      for (; start < length && inFlight.length < fetchedAtOnce / 2; start += revisionFetchResponseBytesMax) {
        const bytes = Math.min(revisionFetchResponseBytesMax, length - start);
        const request = { database, blob, start };
        const chunk = fetchWithPermit(this.#contentsSemaphore, bytes, () =>
          this.#request(multiLeaderStreamPeerRequests.streamContent, request),
        );
        // The first piece that fails ends the content with its error. Later ones are then never awaited.
        chunk.catch(() => undefined);
        inFlight.push(chunk);
      }
      const piece = await inFlight.shift()!;
      if (piece.json.fault !== undefined) throw new AttachmentReadError(piece.json.fault);
      yield piece;
    }
  }

  async #request<Request, Response>(message: PeerRequestDeclaration<Request, Response>, request: NoInfer<Request>) {
    this.#signal.throwIfAborted();
    const response = await sendPeerRequest(this.#transport, this.#peer, message, request, this.#timeoutMs);
    this.#signal.throwIfAborted();
    return response;
  }
}

async function* bytesOfPieces(
  pieces: AsyncIterable<MultiLeaderStreamResponse<'streamContent'>>,
  taken: readonly Uint8Array[] = [],
): AsyncGenerator<Uint8Array> {
  yield* taken;
  for await (const { json, parts } of pieces) {
    if (json.bucket !== undefined) throw new AttachmentReadError('The content has moved to the bucket meanwhile.');
    yield* parts;
  }
}

async function fetchWithPermit<Fetched>(
  semaphore: Semaphore,
  bytes: number,
  fetch: () => Promise<Fetched>,
): Promise<Fetched> {
  // Tiny contents count as larger ones, because the transport limits the number of open requests.
  const release = await semaphore.acquire(Math.max(bytes, revisionFetchResponseBytesMax / 16));
  return fetch().finally(release);
}
