/**
 * The first step of anti-entropy between leaderless replicas: are the roots of their Merkle trees equal?
 * `AntiEntropyScheduler` asks this before it starts a full round. Most roots are equal, so the requests for many
 * databases share a frame.
 *
 *   request    for each database: utf8 identity │ 16 bytes of root │ utf8 sequence at which the requester had that root
 *   response   for each database: u8, one of `answers`
 *
 * A node before release 0.5.0 answers only 0 or 1, and reads every other answer as 0. That costs it a full round.
 */

import { TercetError } from '../../../core/errors/errors.ts';
import { merkleSumBytes } from '../../../core/leaderless/merkle-buckets.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import type { Database } from '../../../storage/database/database.ts';
import { merkleTreeNotReadyMessage } from '../../../storage/database/leaderless/leaderless-replica.ts';
import { ByteReader, ByteWriter } from '../../peers/message-bytes.ts';
import { peerMessageRegistry } from '../../peers/messages.ts';
import type { PeerTransport } from '../../peers/peer-transport.ts';
import { PeerCallBatcher } from '../messages/peer-call-batcher.ts';
import type { LeaderlessReplicaSet } from '../owners/replica-sets.ts';

interface RootRequest {
  readonly identity: string;
  readonly root: string;
  readonly sequence: string;
}

export type MerkleRootOutcome =
  | { readonly kind: 'equal'; readonly comparedBytes: number }
  | { readonly kind: 'may_differ'; readonly willPeerFetch: boolean }
  | { readonly kind: 'unanswered'; readonly reason: string };

interface RootComparerContext {
  readonly transport: Pick<PeerTransport, 'request'>;
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly onDefect: (error: unknown) => void;
}

const responseTimeoutMs = 15_000;
/** `willFetch`: the roots may differ, and the replica that answers is about to bootstrap from the requester. */
const answers = { mayDiffer: 0, equal: 1, noDatabase: 2, willFetch: 3 } as const;

export class MerkleRootComparer {
  readonly #batches: PeerCallBatcher<RootRequest, number>;

  constructor({ clock, onDefect, transport }: RootComparerContext) {
    this.#batches = new PeerCallBatcher({
      send: (peer, roots) => requestRootComparison(transport, peer, roots),
      bytesOf,
      flushAfter: 'tick',
      now: () => clock.monotonic(),
      onDefect,
    });
  }

  /** Compares the root that the replica has at the call. */
  compare({ database, identity }: LeaderlessReplicaSet, peer: string): Promise<MerkleRootOutcome> {
    if (database.leaderless?.isTreeStale === true)
      return Promise.resolve({ kind: 'unanswered', reason: merkleTreeNotReadyMessage });
    const request = { identity, root: rootOf(database), sequence: database.currentSequence() };
    return new Promise((resolve) => {
      this.#batches.call(peer, [request], (reply) => {
        if (reply.kind === 'unanswered') return resolve(reply);
        const [answer] = reply.answers;
        if (answer === answers.equal) resolve({ kind: 'equal', comparedBytes: bytesOf(request) + 1 });
        else if (answer === answers.noDatabase) resolve({ kind: 'unanswered', reason: 'the database is not there' });
        else resolve({ kind: 'may_differ', willPeerFetch: answer === answers.willFetch });
      });
    });
  }
}

async function requestRootComparison(
  transport: RootComparerContext['transport'],
  peer: string,
  roots: readonly RootRequest[],
): Promise<readonly number[]> {
  const writer = new ByteWriter(roots.reduce((sum, request) => sum + bytesOf(request), 0));
  for (const { identity, root, sequence } of roots) writer.utf8(identity).hex(root).utf8(sequence);
  const answer = await transport.request(peer, peerMessageRegistry.replicaRoots.kind, writer.written(), {
    timeoutMs: responseTimeoutMs,
  });
  return Array.from(answer);
}

/** @throws MalformedMessageError */
export async function handleMerkleRootsRequest(
  bytes: Uint8Array,
  databaseOf: (identity: string) => Database | undefined,
  willFetch: (identity: string) => boolean,
): Promise<Uint8Array> {
  const reader = new ByteReader(bytes);
  const roots: RootRequest[] = [];
  while (!reader.isAtEnd)
    roots.push({ identity: reader.utf8(), root: reader.hex(merkleSumBytes), sequence: reader.utf8() });
  const answerOf = async (request: RootRequest) => {
    const answer = await answerRoot(databaseOf(request.identity), request);
    return answer === answers.mayDiffer && willFetch(request.identity) ? answers.willFetch : answer;
  };
  return Uint8Array.from(await Promise.all(roots.map(answerOf)));
}

/** If the roots are equal, readers of this replica's feed can continue in that of the requester. */
async function answerRoot(database: Database | undefined, { root, sequence }: RootRequest): Promise<number> {
  if (database === undefined) return answers.noDatabase;
  if (database.leaderless?.isTreeStale === true || rootOf(database) !== root) return answers.mayDiffer;
  try {
    await database.feed.hasCaughtUpWith(sequence);
    return answers.equal;
  } catch (error) {
    // The database is being deleted or replaced. The round that follows reports what has become of it.
    if (error instanceof TercetError) return answers.mayDiffer;
    throw error;
  }
}

function rootOf({ leaderless }: Database): string {
  return leaderless!.tree.sums(0, [0])[0]!;
}

function bytesOf({ identity, sequence }: RootRequest): number {
  return 4 + merkleSumBytes + Buffer.byteLength(identity) + Buffer.byteLength(sequence);
}
