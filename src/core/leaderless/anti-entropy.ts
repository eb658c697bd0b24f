/**
 * The pure state machine of one anti-entropy round between leaderless replicas: compare Merkle trees (merkle-buckets.ts),
 * descend where they differ, exchange the differences (Dynamo, §4.7). `AntiEntropyRound` and the simulator drive it.
 *
 *     we                                       the other
 *     root 4a…                        ──►      equal                         the end, mostly: one message each way
 *                                     ◄──      else the sums below the root
 *     children of 1/3, 1/9            ──►
 *                                     ◄──      their sums …                  depth first, so little is remembered
 *     buckets 40,112 and 40,117,      ──►
 *     with fingerprints of our entries
 *                                     ◄──      entries that we lack, fingerprints that it lacks
 *     dig, fetch, send, bury
 *
 * The other side only answers requests ({@link buildMerkleTreeResponse}) and remembers nothing, so a round may end at
 * any time and leaves nothing behind. Revisions are joined by unions: a tree that changes meanwhile costs another
 * comparison, but causes no error. Below the root only 64 bits of each sum are compared. Two different sums agree in
 * those by an accident of 1 in 2^64; the next change to any document below them shows the difference.
 *
 * Invariants:
 * 1. One effect is under way at a time, and every one but `end` is answered by one event.
 * 2. After a successful round the other replica has everything that was here when the round began, and this replica has
 *    everything that was there: each difference was fetched and sent. The horizon of tombstone-horizon.ts depends on it.
 * 3. The options bound each request and each exchange.
 *
 * Left out: reading the tree and its buckets, bodies, the wire, and the times of rounds. Their pace is in token-bucket.ts.
 */

import type { DigestFunction } from '../document/graph/revision.ts';
import { assert } from '../errors/errors.ts';
import {
  bucketEntryFingerprint,
  type DocumentRevisionIds,
  diffMerkleBucketEntries,
  findUnmatchedBucketEntries,
  type MerkleBucketDifferences,
  type MerkleBucketEntry,
} from './bucket-entries.ts';
import type { DeletedDocumentGrave } from './graves.ts';
import { merkleTreeFanOut } from './merkle-buckets.ts';

export type MerkleTreeRequest =
  | { readonly kind: 'root'; readonly root: string }
  /** Asks for the sums below these nodes. */
  | { readonly kind: 'children'; readonly level: number; readonly indexes: readonly number[] }
  | { readonly kind: 'buckets'; readonly buckets: readonly number[]; readonly fingerprints: readonly string[] };

export type MerkleTreeResponse =
  | { readonly kind: 'equal' }
  /** The sums of the request's {@link requestedMerkleNodes}, 16 hex digits each. */
  | { readonly kind: 'sums'; readonly sums: readonly string[] }
  | { readonly kind: 'buckets'; readonly entries: readonly MerkleBucketEntry[]; readonly missing: readonly string[] };

export interface AntiEntropyRequestLimits {
  readonly nodesPerRequestMax: number;
  readonly bucketsPerRequestMax: number;
}

export const defaultAntiEntropyLimits: AntiEntropyRequestLimits = {
  nodesPerRequestMax: 256,
  bucketsPerRequestMax: 128,
};

export interface AntiEntropyRoundCounts {
  /** Number of requests. The key is part of the logs and of `/_active_tasks`. */
  readonly questions: number;
  /** Number of buckets with a difference. */
  readonly buckets: number;
  /** Documents of which revisions were fetched, and of which revisions were sent. */
  readonly fetched: number;
  readonly sent: number;
}

export type AntiEntropyEffect =
  | { readonly kind: 'ask'; readonly request: MerkleTreeRequest }
  | { readonly kind: 'read'; readonly buckets: readonly number[] }
  | TransferEffect
  | {
      readonly kind: 'end';
      readonly outcome: 'equal' | 'repaired' | 'failed';
      readonly counts: AntiEntropyRoundCounts;
      /** The other replica refused for good to join a revision that it was sent. */
      readonly isRejected: boolean;
    };

/**
 * The effects for differences, in this order: graves come first, because they apply to the documents that are fetched,
 * and a fetched revision may supersede one that was to be sent. The driver answers each effect once it is durable on
 * the side that receives it.
 */
type TransferEffect =
  /** Take over graves, and check this replica's documents against them. */
  | { readonly kind: 'dig'; readonly graves: readonly DeletedDocumentGrave[] }
  /** Join the revisions that the other replica has of these documents. */
  | { readonly kind: 'fetch'; readonly documents: readonly DocumentRevisionIds[] }
  /** Send those of these revisions that are still leaves here. */
  | { readonly kind: 'send'; readonly documents: readonly DocumentRevisionIds[] }
  /** Send graves to the other replica. */
  | { readonly kind: 'bury'; readonly graves: readonly DeletedDocumentGrave[] };

export type AntiEntropyEvent =
  /** `own`: this replica's sums of the request's {@link requestedMerkleNodes}, as 32 or 16 hex digits. */
  | { readonly kind: 'answered'; readonly response: MerkleTreeResponse; readonly own: readonly string[] }
  | { readonly kind: 'read'; readonly entries: readonly MerkleBucketEntry[] }
  | { readonly kind: 'exchanged'; readonly isRejected?: boolean }
  /** Any step failed: the round is over, and the next one finds the differences that are left. */
  | { readonly kind: 'failed' };

interface Frontier {
  readonly level: number;
  readonly indexes: readonly number[];
}

export interface AntiEntropyRoundState {
  readonly options: AntiEntropyRequestLimits;
  readonly digest: DigestFunction;
  /** Nodes that differ and whose children were not compared yet; the deepest come last. */
  readonly frontiers: readonly Frontier[];
  readonly buckets: readonly number[];
  readonly underWay: AntiEntropyEffect;
  /** This replica's entries of the buckets that the last request named. */
  readonly entries: readonly MerkleBucketEntry[];
  /** Exchanges that are still to be made for the buckets that were compared last. */
  readonly transfers: readonly TransferEffect[];
  readonly isRejected: boolean;
  readonly counts: AntiEntropyRoundCounts;
}

export interface AntiEntropyStep {
  readonly state: AntiEntropyRoundState;
  readonly effect: AntiEntropyEffect;
}

const bucketLevel = 4;
const fingerprintDigits = 16;

/** @param root of this replica's tree, 32 hex digits */
export function startAntiEntropyRound(
  root: string,
  options: AntiEntropyRequestLimits,
  digest: DigestFunction,
): AntiEntropyStep {
  const effect: AntiEntropyEffect = { kind: 'ask', request: { kind: 'root', root } };
  const counts = { questions: 1, buckets: 0, fetched: 0, sent: 0 };
  const rest = { frontiers: [], buckets: [], entries: [], transfers: [], isRejected: false };
  return { state: { options, digest, ...rest, underWay: effect, counts }, effect };
}

export function stepAntiEntropyRound(state: AntiEntropyRoundState, event: AntiEntropyEvent): AntiEntropyStep {
  assert(state.underWay.kind !== 'end', 'a session that ended is over');
  switch (event.kind) {
    case 'answered':
      return onResponse(state, event.response, event.own);
    case 'read':
      return onEntriesRead(state, event.entries);
    case 'exchanged':
      return proceed({ ...state, isRejected: state.isRejected || event.isRejected === true });
    case 'failed':
      return endRound(state, 'failed');
  }
}

/** The nodes whose sums a request is about, in the order of the answer; both sides read them from their trees. */
export function requestedMerkleNodes(request: MerkleTreeRequest): Frontier {
  if (request.kind === 'buckets') return { level: bucketLevel, indexes: [] };
  const { level, indexes } = request.kind === 'root' ? { level: 0, indexes: [0] } : request;
  const children = indexes.flatMap((index) =>
    Array.from({ length: merkleTreeFanOut }, (_, child) => index * merkleTreeFanOut + child),
  );
  return { level: level + 1, indexes: children };
}

/** The state from which the other side answers: its root, the sums of {@link requestedMerkleNodes}, the entries of the buckets. */
export interface LocalMerkleTreeData {
  readonly root: string;
  readonly sums: readonly string[];
  readonly entries: readonly MerkleBucketEntry[];
}

export function buildMerkleTreeResponse(
  request: MerkleTreeRequest,
  { root, sums, entries }: LocalMerkleTreeData,
  digest: DigestFunction,
): MerkleTreeResponse {
  if (request.kind === 'buckets')
    return { kind: 'buckets', ...findUnmatchedBucketEntries(entries, request.fingerprints, digest) };
  if (request.kind === 'root' && request.root === root) return { kind: 'equal' };
  return { kind: 'sums', sums: sums.map(truncateSum) };
}

function onResponse(
  state: AntiEntropyRoundState,
  response: MerkleTreeResponse,
  own: readonly string[],
): AntiEntropyStep {
  const { underWay } = state;
  if (underWay.kind !== 'ask') return endRound(state, 'failed');
  const { request } = underWay;
  if (response.kind === 'equal' && request.kind === 'root') return endRound(state, 'equal');
  if (response.kind === 'buckets' && request.kind === 'buckets') return onBucketsResponse(state, response);
  const { level, indexes } = requestedMerkleNodes(request);
  const isComplete =
    response.kind === 'sums' && response.sums.length === indexes.length && own.length === indexes.length;
  if (!isComplete || request.kind === 'buckets') return endRound(state, 'failed');
  const differing = indexes.filter((_, at) => response.sums[at] !== truncateSum(own[at]!));
  if (level === bucketLevel) return proceed({ ...state, buckets: [...state.buckets, ...differing] });
  return proceed({ ...state, frontiers: [...state.frontiers, { level, indexes: differing }] });
}

function onEntriesRead(state: AntiEntropyRoundState, entries: readonly MerkleBucketEntry[]): AntiEntropyStep {
  assert(state.underWay.kind === 'read', 'entries were asked for');
  const { buckets } = state.underWay;
  const fingerprints = entries.map((entry) => bucketEntryFingerprint(entry, state.digest));
  return sendRequest({ ...state, entries }, { kind: 'buckets', buckets, fingerprints });
}

function onBucketsResponse(
  state: AntiEntropyRoundState,
  response: Extract<MerkleTreeResponse, { kind: 'buckets' }>,
): AntiEntropyStep {
  const missing = new Set(response.missing);
  const ours = state.entries.filter((entry) => missing.has(bucketEntryFingerprint(entry, state.digest)));
  const transfers = transfersOf(diffMerkleBucketEntries(ours, response.entries));
  const counts = { ...state.counts };
  for (const transfer of transfers) {
    if (transfer.kind === 'fetch') counts.fetched += transfer.documents.length;
    if (transfer.kind === 'send') counts.sent += transfer.documents.length;
  }
  return proceed({ ...state, transfers, entries: [], counts });
}

function transfersOf(differences: MerkleBucketDifferences): readonly TransferEffect[] {
  const all: readonly TransferEffect[] = [
    { kind: 'dig', graves: differences.dig },
    { kind: 'fetch', documents: differences.fetch },
    { kind: 'send', documents: differences.send },
    { kind: 'bury', graves: differences.bury },
  ];
  return all.filter((transfer) => ('graves' in transfer ? transfer.graves : transfer.documents).length > 0);
}

/** Chooses the next step: exchanges that are left, then buckets that are known to differ, then the deepest nodes. */
function proceed(state: AntiEntropyRoundState): AntiEntropyStep {
  const { options, buckets, transfers, frontiers, counts } = state;
  const [transfer, ...later] = transfers;
  if (transfer !== undefined) return startEffect({ ...state, transfers: later }, transfer);
  if (buckets.length > 0) {
    const now = buckets.slice(0, options.bucketsPerRequestMax);
    const counted = { ...counts, buckets: counts.buckets + now.length };
    const rest = buckets.slice(now.length);
    return startEffect({ ...state, buckets: rest, counts: counted }, { kind: 'read', buckets: now });
  }
  const deepest = frontiers.at(-1);
  if (deepest === undefined) return endRound(state, 'repaired');
  const others = frontiers.slice(0, -1);
  const indexes = deepest.indexes.slice(0, options.nodesPerRequestMax);
  if (indexes.length === 0) return proceed({ ...state, frontiers: others });
  const left = { level: deepest.level, indexes: deepest.indexes.slice(indexes.length) };
  const request: MerkleTreeRequest = { kind: 'children', level: deepest.level, indexes };
  return sendRequest({ ...state, frontiers: [...others, left] }, request);
}

function sendRequest(state: AntiEntropyRoundState, request: MerkleTreeRequest): AntiEntropyStep {
  const { counts } = state;
  return startEffect({ ...state, counts: { ...counts, questions: counts.questions + 1 } }, { kind: 'ask', request });
}

function endRound(state: AntiEntropyRoundState, outcome: 'equal' | 'repaired' | 'failed'): AntiEntropyStep {
  return startEffect(state, { kind: 'end', outcome, counts: state.counts, isRejected: state.isRejected });
}

function startEffect(state: AntiEntropyRoundState, effect: AntiEntropyEffect): AntiEntropyStep {
  return { state: { ...state, underWay: effect }, effect };
}

function truncateSum(sum: string): string {
  return sum.slice(0, fingerprintDigits);
}
