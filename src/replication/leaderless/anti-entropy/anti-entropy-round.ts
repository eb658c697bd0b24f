/**
 * Runs one round of anti-entropy between two replicas of a leaderless database, for `AntiEntropyScheduler`. The core
 * (core/leaderless/anti-entropy.ts) decides what to compare; this driver reads Merkle trees and copies documents, at a limited rate.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { assert, TercetError } from '../../../core/errors/errors.ts';
import {
  type AntiEntropyEffect,
  type AntiEntropyEvent,
  type AntiEntropyRoundCounts,
  buildMerkleTreeResponse,
  defaultAntiEntropyLimits,
  type MerkleTreeRequest,
  type MerkleTreeResponse,
  requestedMerkleNodes,
  startAntiEntropyRound,
  stepAntiEntropyRound,
} from '../../../core/leaderless/anti-entropy.ts';
import { countItemsInNextBatch, replicaMessageBatchBytesMax } from '../../../core/leaderless/batches.ts';
import type { DocumentRevisionIds, MerkleBucketEntry } from '../../../core/leaderless/bucket-entries.ts';
import type { DeletedDocumentGrave } from '../../../core/leaderless/graves.ts';
import { spendTokens, type TokenBucket, tokenBucketWaitMs } from '../../../core/leaderless/token-bucket.ts';
import { forEachConcurrently } from '../../../core/runtime/bounded-concurrency.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { sleepOnClock } from '../../../core/runtime/sleep.ts';
import { leaderlessReadContextOf } from '../../../storage/database/leaderless/leaderless-replica.ts';
import {
  type RevisionWithHistory,
  readLeafRevisionsWithHistory,
} from '../../../storage/database/reading/full-revisions.ts';
import { peerMessageRegistry } from '../../peers/messages.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import { type PeerRequester, sendPeerRequest } from '../../peers/typed-requests.ts';
import { graveToJson, replicaControlPeerRequest } from '../messages/control-messages.ts';
import { decodeMerkleTreeResponse, encodeMerkleTreeRequest } from '../messages/merkle-tree-codec.ts';
import type { RemoteRevisionApplier } from '../messages/remote-revision-applier.ts';
import type { ReplicaRpcClient } from '../messages/replica-rpc-client.ts';
import type { ReplicaDocumentResponse } from '../messages/revision-codec.ts';
import {
  estimateRevisionWireBytes,
  type ReplicaRevisionSender,
  type RevisionDeliveryOutcome,
} from '../messages/revision-sender.ts';
import type { LeaderlessReplicaSet } from '../owners/replica-sets.ts';
import { copyPurgesFromReplica } from '../purge.ts';

export interface AntiEntropyRoundContext {
  readonly transport: PeerRequester;
  readonly caller: ReplicaRpcClient;
  readonly delivery: ReplicaRevisionSender;
  readonly applier: RemoteRevisionApplier;
  readonly clock: Clock;
  /** Limits the bytes that all rounds of the node fetch and send. */
  readonly pace: { bucket: TokenBucket };
}

export interface AntiEntropyRoundResult extends AntiEntropyRoundCounts {
  readonly outcome: 'equal' | 'repaired' | 'failed';
  readonly error?: string;
  /** Bytes on the wire, without the documents. */
  readonly comparedBytes: number;
  /** The other replica refused for good to join a revision that it was sent. */
  readonly isRejected: boolean;
}

const responseTimeoutMs = 15_000;
const documentsPerRequest = 100;
/** Reading a bucket takes several ticks of the event loop, and each tick of a busy node is long. */
const bucketsAtOnce = 16;
const batchLimits = { itemsMax: 100, bytesMax: replicaMessageBatchBytesMax };

/** A failed exchange; the next round finds the differences that are left. */
class RoundFailure extends Error {
  override readonly name = 'RoundFailure';
}

export class AntiEntropyRound {
  readonly #context: AntiEntropyRoundContext;
  readonly #set: LeaderlessReplicaSet;
  readonly #peer: string;
  #comparedBytes = 0;
  #error: string | undefined;
  #purgesCopied: Promise<void> | undefined;

  constructor(context: AntiEntropyRoundContext, set: LeaderlessReplicaSet, peer: string) {
    this.#context = context;
    this.#set = set;
    this.#peer = peer;
  }

  /** Does not reject when a peer or a disk fails. Calls `onProgress` after every step. */
  async run(onProgress: (counts: AntiEntropyRoundCounts) => void): Promise<AntiEntropyRoundResult> {
    const { tree, committed } = leaderlessStateOf(this.#set);
    const [root] = await tree.sums(0, [0]);
    let step = startAntiEntropyRound(root!, defaultAntiEntropyLimits, committed.digest);
    while (step.effect.kind !== 'end') {
      await this.#throttle();
      step = stepAntiEntropyRound(step.state, await this.#perform(step.effect));
      onProgress(step.state.counts);
    }
    const { outcome, counts, isRejected } = step.effect;
    const error = this.#error;
    const comparedBytes = this.#comparedBytes;
    return { ...counts, outcome, comparedBytes, isRejected, ...(error !== undefined && { error }) };
  }

  async #perform(effect: Exclude<AntiEntropyEffect, { kind: 'end' }>): Promise<AntiEntropyEvent> {
    try {
      switch (effect.kind) {
        case 'ask':
          return await this.#requestMerkleTree(effect.request);
        case 'read':
          // A replica that lacks a purge would keep the revision, and offer it in every round.
          this.#purgesCopied ??= copyPurgesFromReplica(this.#set, this.#peer, this.#context.transport);
          await this.#purgesCopied;
          return { kind: 'read', entries: await entriesOf(this.#set, effect.buckets) };
        case 'dig':
          await leaderlessStateOf(this.#set).bury(effect.graves);
          return { kind: 'exchanged' };
        case 'fetch':
          for (const part of splitIntoRequests(effect.documents)) await this.#fetch(part);
          return { kind: 'exchanged' };
        case 'send':
          return { kind: 'exchanged', isRejected: await this.#send(effect.documents) };
        case 'bury':
          for (const part of splitIntoRequests(effect.graves)) await this.#sendGraves(part);
          return { kind: 'exchanged' };
      }
    } catch (error) {
      const isExpected =
        error instanceof PeerRequestError || error instanceof TercetError || error instanceof RoundFailure;
      if (!isExpected) throw error;
      this.#error = error.message;
      return { kind: 'failed' };
    }
  }

  async #requestMerkleTree(request: MerkleTreeRequest): Promise<AntiEntropyEvent> {
    const bytes = encodeMerkleTreeRequest(this.#set.identity, request);
    const { transport } = this.#context;
    const responseBytes = await transport.request(this.#peer, peerMessageRegistry.replicaCompare.kind, bytes, {
      timeoutMs: responseTimeoutMs,
    });
    this.#comparedBytes += bytes.length + responseBytes.length;
    this.#spendTokens(bytes.length + responseBytes.length);
    const { level, indexes } = requestedMerkleNodes(request);
    const own = indexes.length === 0 ? [] : await leaderlessStateOf(this.#set).tree.sums(level, indexes);
    return { kind: 'answered', response: decodeMerkleTreeResponse(responseBytes), own };
  }

  async #sendGraves(graves: readonly DeletedDocumentGrave[]): Promise<void> {
    const { identity } = this.#set;
    const request = { op: 'bury', identity, graves: graves.map(graveToJson) } as const;
    this.#spendTokens(replicaControlPeerRequest.request.encode(request).length);
    await sendPeerRequest(this.#context.transport, this.#peer, replicaControlPeerRequest, request, responseTimeoutMs);
  }

  async #fetch(documents: readonly DocumentRevisionIds[]): Promise<void> {
    const { caller, applier } = this.#context;
    let left = documents.map(({ id }) => ({ identity: this.#set.identity, id }));
    while (left.length > 0) {
      await this.#throttle();
      const requested = left;
      const responses = await new Promise<readonly ReplicaDocumentResponse[]>((resolve, reject) => {
        caller.documents(this.#peer, requested, (reply) => {
          if (reply.kind === 'answered') resolve(reply.answers);
          else reject(new RoundFailure(reply.reason));
        });
      });
      if (responses.includes('no_database')) throw new RoundFailure('the database is not there');
      const revisions = responses.flatMap((each) => (typeof each === 'string' ? [] : each.revisions));
      this.#spendTokens(estimateRevisionWireBytes(revisions));
      await applier.fetchAttachments(this.#peer, this.#set, revisions);
      if ((await applier.applyLocally(this.#set, revisions)) === 'not_now') throw new RoundFailure('not joined here');
      left = requested.filter((_, at) => responses[at] === 'not_now');
    }
  }

  /** Resolves with true when the receiver refused for good to join a revision. */
  async #send(documents: readonly DocumentRevisionIds[]): Promise<boolean> {
    let isRejected = false;
    const left = documents.flatMap(({ id, revisions }) => revisions.map((revision) => ({ id, revision })));
    for (let at = 0; at < left.length;) {
      const loaded: (readonly RevisionWithHistory[])[] = [];
      const taken = countItemsInNextBatch(this.#loadAndMeasure(left, at, loaded), batchLimits);
      at += taken;
      const revisions = loaded.slice(0, taken).flat();
      if (revisions.length > 0 && (await this.#sendBatch(revisions)) === 'rejected') isRejected = true;
    }
    return isRejected;
  }

  /** Reads documents one after the other from `at` on. The consumer stops the reading when it has enough sizes. */
  *#loadAndMeasure(
    named: readonly { readonly id: string; readonly revision: RevisionId }[],
    at: number,
    loaded: (readonly RevisionWithHistory[])[],
  ): Iterable<number> {
    const committed = leaderlessReadContextOf(this.#set.database);
    for (let next = at; next < named.length; next += 1) {
      const { id, revision } = named[next]!;
      const found = readLeafRevisionsWithHistory(committed, id, [revision]).filter(
        (leaf) => leaf.revision === revision,
      );
      loaded.push(found);
      yield estimateRevisionWireBytes(found);
    }
  }

  async #sendBatch(revisions: readonly RevisionWithHistory[]): Promise<'durable' | 'rejected'> {
    await this.#throttle();
    this.#spendTokens(estimateRevisionWireBytes(revisions));
    const outcome = await new Promise<RevisionDeliveryOutcome>((resolve) => {
      this.#context.delivery.send({ to: this.#peer, set: this.#set, revisions }, resolve);
    });
    if (outcome !== 'durable' && outcome !== 'rejected') throw new RoundFailure('not joined there');
    return outcome;
  }

  #spendTokens(bytes: number): void {
    const { clock, pace } = this.#context;
    pace.bucket = spendTokens(pace.bucket, bytes, clock.monotonic());
  }

  async #throttle(): Promise<void> {
    const { clock, pace } = this.#context;
    const delayMs = tokenBucketWaitMs(pace.bucket, clock.monotonic());
    if (delayMs > 0) await sleepOnClock(clock, delayMs);
  }
}

function leaderlessStateOf({ database: { leaderless } }: Pick<LeaderlessReplicaSet, 'database'>) {
  assert(leaderless !== undefined, 'the database is leaderless');
  return leaderless;
}

/** The other side of a round, which the router of replica requests calls. */
export async function handleMerkleTreeRequest(
  set: Pick<LeaderlessReplicaSet, 'database'>,
  request: MerkleTreeRequest,
): Promise<MerkleTreeResponse> {
  const { tree, committed } = leaderlessStateOf(set);
  const { level, indexes } = requestedMerkleNodes(request);
  const [root] = await tree.sums(0, [0]);
  const isEqual = request.kind === 'root' && request.root === root;
  const sums = isEqual || indexes.length === 0 ? [] : await tree.sums(level, indexes);
  const entries = request.kind === 'buckets' ? await entriesOf(set, request.buckets) : [];
  return buildMerkleTreeResponse(request, { root: root!, sums, entries }, committed.digest);
}

async function entriesOf(
  set: Pick<LeaderlessReplicaSet, 'database'>,
  buckets: readonly number[],
): Promise<readonly MerkleBucketEntry[]> {
  const state = leaderlessStateOf(set);
  const entries: MerkleBucketEntry[][] = new Array(buckets.length);
  await forEachConcurrently(buckets.entries(), bucketsAtOnce, async ([at, bucket]) => {
    entries[at] = await state.tree.entries(bucket, state.counts().graves > 0);
  });
  return entries.flat();
}

function splitIntoRequests<Item>(items: readonly Item[]): Item[][] {
  const parts: Item[][] = [];
  for (let at = 0; at < items.length; at += documentsPerRequest) {
    parts.push(items.slice(at, at + documentsPerRequest));
  }
  return parts;
}
