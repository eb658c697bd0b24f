/**
 * The client side of the RPCs between leaderless replicas: quorum reads and writes, hints and anti-entropy call other
 * nodes through it. Many calls share a frame, and large ones go in several. replica-rpc-server.ts answers them.
 */

import { countItemsInNextBatch, replicaMessageBatchBytesMax } from '../../../core/leaderless/batches.ts';
import { peerMessageRegistry } from '../../peers/messages.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import type { PeerTransport } from '../../peers/peer-transport.ts';
import { decodeLeafBatchResponse, encodeLeafBatchRequest, fetchLeavesInBatches } from './document-parts.ts';
import { type BatchedPeerReply, PeerCallBatcher } from './peer-call-batcher.ts';
import {
  type DigestReadResponse,
  decodeDigestReadResponses,
  decodeReplicaInsertResults,
  encodeQualifiedDocumentIds,
  type QualifiedDocumentId,
  type ReplicaInsertResult,
} from './response-codec.ts';
import {
  decodeReplicaDocumentResponses,
  encodeReplicaInserts,
  type ReplicaDocumentResponse,
  type ReplicaInsertItem,
  type WireReplicaDocumentResponse,
} from './revision-codec.ts';
import { estimateRevisionEncodingCost, estimateRevisionWireBytes } from './revision-sender.ts';

export interface ReplicaRpcClientOptions {
  readonly transport: Pick<PeerTransport, 'request' | 'linkState'>;
  readonly now: () => number;
  readonly onAnswered: (peer: string, elapsedMs: number) => void;
  readonly onDefect: (error: unknown) => void;
}

/** No request waits longer than this for its answer, whatever the settings of a database. */
const responseTimeoutMs = 10_000;
const revisionBytes = 64;
/** Digests are answered at once: waiting for the frame before costs less than sending one frame for each request. */
const digestFramesMax = 1;

export class ReplicaRpcClient {
  readonly #request: (peer: string, kind: number, bytes: Uint8Array) => Promise<Uint8Array>;
  readonly #onDefect: (error: unknown) => void;
  readonly #inserts: PeerCallBatcher<ReplicaInsertItem, ReplicaInsertResult>;
  readonly #digests: PeerCallBatcher<QualifiedDocumentId, DigestReadResponse>;
  readonly #documents: PeerCallBatcher<QualifiedDocumentId, WireReplicaDocumentResponse>;
  readonly #reads: PeerCallBatcher<QualifiedDocumentId, WireReplicaDocumentResponse>;

  constructor({ transport, ...rest }: ReplicaRpcClientOptions) {
    const request = (peer: string, kind: number, bytes: Uint8Array) =>
      transport.request(peer, kind, bytes, { timeoutMs: responseTimeoutMs });
    this.#request = request;
    this.#onDefect = rest.onDefect;
    this.#inserts = new PeerCallBatcher({
      ...rest,
      // One write batch makes all its calls in one callback, so waiting longer would add nothing to the frame.
      flushAfter: 'callback',
      bytesOf: ({ revision }) => revisionBytes + revision.body.length + (revision.marks?.length ?? 0),
      send: async (peer, items) => {
        const link = transport.linkState(peer);
        const bytes = encodeReplicaInserts(items, link.kind === 'up' && link.isOldest === true);
        return decodeReplicaInsertResults(await request(peer, peerMessageRegistry.replicaInsert.kind, bytes));
      },
    });
    this.#digests = new PeerCallBatcher({
      ...rest,
      flushAfter: 'tick',
      framesMax: digestFramesMax,
      bytesOf: () => revisionBytes,
      send: async (peer, names) =>
        decodeDigestReadResponses(
          await request(peer, peerMessageRegistry.replicaDigests.kind, encodeQualifiedDocumentIds(names)),
        ),
    });
    const documents = (kind: number) =>
      new PeerCallBatcher<QualifiedDocumentId, WireReplicaDocumentResponse>({
        ...rest,
        flushAfter: 'tick',
        bytesOf: () => revisionBytes,
        send: async (peer, names) =>
          decodeReplicaDocumentResponses(await request(peer, kind, encodeQualifiedDocumentIds(names))),
      });
    this.#documents = documents(peerMessageRegistry.replicaDocuments.kind);
    this.#reads = documents(peerMessageRegistry.replicaRead.kind);
  }

  /** Sends revisions to be joined. The result `kept` means that the revision is durable there. */
  insert(
    peer: string,
    items: readonly ReplicaInsertItem[],
    done: (reply: BatchedPeerReply<ReplicaInsertResult>) => void,
  ): void {
    const first = items.length === 1 ? 1 : countItemsInNextBatch(items.map(insertBytesOf), insertLimits);
    if (first === items.length) return this.#inserts.call(peer, items, done);
    this.#inserts.call(peer, items.slice(0, first), (reply) => {
      if (reply.kind === 'unanswered') return done(reply);
      this.insert(peer, items.slice(first), (rest) => done(concatReplies(reply, rest)));
    });
  }

  /** Asks for the digest of a document, as hashLeafRevisions computes it. */
  digest(peer: string, name: QualifiedDocumentId, done: (reply: BatchedPeerReply<DigestReadResponse>) => void): void {
    this.#digests.call(peer, [name], done);
  }

  /** Asks for all leaves of a document. Only a replica that may count for a read answers. */
  read(
    peer: string,
    name: QualifiedDocumentId,
    done: (reply: BatchedPeerReply<ReplicaDocumentResponse>) => void,
  ): void {
    this.#reads.call(peer, [name], (reply) => this.#fetchParts({ peer, names: [name], isRead: true }, reply, done));
  }

  documents(
    peer: string,
    names: readonly QualifiedDocumentId[],
    done: (reply: BatchedPeerReply<ReplicaDocumentResponse>) => void,
  ): void {
    this.#documents.call(peer, names, (reply) => this.#fetchParts({ peer, names, isRead: false }, reply, done));
  }

  /** When documents come in parts, gathers the first of them; the caller has to ask for the others again. */
  #fetchParts(
    request: DocumentsRequest,
    reply: BatchedPeerReply<WireReplicaDocumentResponse>,
    done: (reply: BatchedPeerReply<ReplicaDocumentResponse>) => void,
  ): void {
    const at = reply.kind === 'answered' ? reply.answers.indexOf('in_parts') : -1;
    if (reply.kind === 'unanswered' || at < 0) return done(reply as BatchedPeerReply<ReplicaDocumentResponse>);
    const { isRead, names, peer } = request;
    const { id, identity } = names[at]!;
    const parts = fetchLeavesInBatches(async (known) => {
      const bytes = encodeLeafBatchRequest({ identity, id, isRead, known });
      return decodeLeafBatchResponse(await this.#request(peer, peerMessageRegistry.replicaPart.kind, bytes));
    });
    parts.then(
      (document) => {
        const answers = reply.answers.map((response, index) => {
          if (index === at) return document;
          return response === 'in_parts' ? 'not_now' : response;
        });
        done({ ...reply, answers });
      },
      (error: unknown) => {
        if (!(error instanceof PeerRequestError)) this.#onDefect(error);
        done({ kind: 'unanswered', delivery: 'unknown', reason: String(error) });
      },
    );
  }
}

interface DocumentsRequest {
  readonly peer: string;
  readonly names: readonly QualifiedDocumentId[];
  readonly isRead: boolean;
}

const insertLimits = { itemsMax: Number.POSITIVE_INFINITY, bytesMax: 2 * replicaMessageBatchBytesMax };

function insertBytesOf({ hasFullPath, revision }: ReplicaInsertItem): number {
  return hasFullPath ? estimateRevisionEncodingCost([revision]) : estimateRevisionWireBytes([revision]);
}

/** The first revisions stay stored, whatever happens to the rest, so a missing second answer means `unknown`. */
function concatReplies(
  first: Extract<BatchedPeerReply<ReplicaInsertResult>, { kind: 'answered' }>,
  rest: BatchedPeerReply<ReplicaInsertResult>,
): BatchedPeerReply<ReplicaInsertResult> {
  if (rest.kind === 'unanswered') return { ...rest, delivery: 'unknown' };
  const elapsedMs = first.elapsedMs + rest.elapsedMs;
  return { kind: 'answered', answers: [...first.answers, ...rest.answers], elapsedMs };
}
