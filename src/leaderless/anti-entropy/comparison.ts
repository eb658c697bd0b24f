/**
 * One round of anti-entropy with another replica. The core (leaderless/core/anti-entropy.ts) says what to compare and what to
 * exchange; this driver asks the questions, reads buckets, and fetches and sends documents, at a pace that clients do not feel.
 */

import { committedOf } from '../../database/leaderless/leaderless.ts';
import { type WholeRevision, wholeDocument } from '../../database/reading/whole-documents.ts';
import type { Revision } from '../../document/graph/revision.ts';
import { assert, TercetError } from '../../errors/errors.ts';
import { messages } from '../../peers/messages.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import { type PeerRequester, requestPeer } from '../../peers/typed-requests.ts';
import { pause } from '../../runtime/pause.ts';
import type { Clock } from '../../runtime/ports.ts';
import { eachSideBySide } from '../../runtime/side-by-side.ts';
import {
  type Answer,
  answerOf,
  nodesOf,
  type Question,
  type SessionCounts,
  type SessionEffect,
  type SessionEvent,
  sessionDefaults,
  startSession,
  stepSession,
} from '../core/anti-entropy.ts';
import { batchBytesMax, batchLength } from '../core/batches.ts';
import type { BucketEntry, NamedRevisions } from '../core/bucket-entries.ts';
import type { Grave } from '../core/graves.ts';
import { spend, type TokenBucket, waitMs } from '../core/token-bucket.ts';
import { decodeComparisonAnswer, encodeComparison } from '../messages/comparison-codec.ts';
import { bytesOf, type Delivery, type DeliveryOutcome } from '../messages/delivery.ts';
import type { Joining } from '../messages/joining.ts';
import { replicaQuestionMessage, toldGrave } from '../messages/questions.ts';
import type { ReplicaCaller } from '../messages/replica-caller.ts';
import type { ToldDocument } from '../messages/revision-codec.ts';
import type { ReplicaSet } from '../owners/replica-sets.ts';

export interface ComparisonContext {
  readonly transport: PeerRequester;
  readonly caller: ReplicaCaller;
  readonly delivery: Delivery;
  readonly joining: Joining;
  readonly clock: Clock;
  /** Limits the bytes that all rounds of the node fetch and send. */
  readonly pace: { bucket: TokenBucket };
}

export interface ComparisonResult extends SessionCounts {
  readonly outcome: 'equal' | 'repaired' | 'failed';
  /** The reason of a failure. */
  readonly error?: string;
  /** Bytes on the wire, without the documents. */
  readonly comparedBytes: number;
  /** The other replica refused for good to join a revision that it was sent. */
  readonly isRejected: boolean;
}

const answerMsMax = 15_000;
const documentsPerQuestion = 100;
/** Reading a bucket takes several turns of the event loop, and each turn of a busy node is long. */
const bucketsAtOnce = 16;
const batchLimits = { itemsMax: 100, bytesMax: batchBytesMax };

/** A failed exchange; the next round finds the differences that are left. */
class RoundFailure extends Error {
  override readonly name = 'RoundFailure';
}

export class Comparison {
  readonly #context: ComparisonContext;
  readonly #set: ReplicaSet;
  readonly #peer: string;
  #comparedBytes = 0;
  #error: string | undefined;

  constructor(context: ComparisonContext, set: ReplicaSet, peer: string) {
    this.#context = context;
    this.#set = set;
    this.#peer = peer;
  }

  /** Does not reject when a peer or a disk fails. Calls `onProgress` after every step. */
  async run(onProgress: (counts: SessionCounts) => void): Promise<ComparisonResult> {
    const { tree, committed } = this.#leaderless();
    const [root] = await tree.sums(0, [0]);
    let step = startSession(root!, sessionDefaults, committed.digest);
    while (step.effect.kind !== 'end') {
      await this.#pause();
      step = stepSession(step.session, await this.#perform(step.effect));
      onProgress(step.session.counts);
    }
    const { outcome, counts, isRejected } = step.effect;
    const error = this.#error;
    const comparedBytes = this.#comparedBytes;
    return { ...counts, outcome, comparedBytes, isRejected, ...(error !== undefined && { error }) };
  }

  async #perform(effect: Exclude<SessionEffect, { kind: 'end' }>): Promise<SessionEvent> {
    try {
      switch (effect.kind) {
        case 'ask':
          return await this.#ask(effect.question);
        case 'read':
          return { kind: 'read', entries: await entriesOf(this.#set, effect.buckets) };
        case 'dig':
          await this.#leaderless().bury(effect.graves);
          return { kind: 'exchanged' };
        case 'fetch':
          for (const part of inParts(effect.documents)) await this.#fetch(part);
          return { kind: 'exchanged' };
        case 'send':
          return { kind: 'exchanged', isRejected: await this.#send(effect.documents) };
        case 'bury':
          for (const part of inParts(effect.graves)) await this.#bury(part);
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

  async #ask(question: Question): Promise<SessionEvent> {
    const bytes = encodeComparison(this.#set.identity, question);
    const { transport } = this.#context;
    const answered = await transport.request(this.#peer, messages.replicaCompare.kind, bytes, {
      timeoutMs: answerMsMax,
    });
    this.#comparedBytes += bytes.length + answered.length;
    this.#pay(bytes.length + answered.length);
    const { level, indexes } = nodesOf(question);
    const own = indexes.length === 0 ? [] : await this.#leaderless().tree.sums(level, indexes);
    return { kind: 'answered', answer: decodeComparisonAnswer(answered), own };
  }

  async #bury(graves: readonly Grave[]): Promise<void> {
    const { identity } = this.#set;
    const question = { op: 'bury', identity, graves: graves.map(toldGrave) } as const;
    this.#pay(replicaQuestionMessage.request.encode(question).length);
    await requestPeer(this.#context.transport, this.#peer, replicaQuestionMessage, question, answerMsMax);
  }

  async #fetch(documents: readonly NamedRevisions[]): Promise<void> {
    const { caller, joining } = this.#context;
    let left = documents.map(({ id }) => ({ identity: this.#set.identity, id }));
    while (left.length > 0) {
      await this.#pause();
      const asked = left;
      const told = await new Promise<readonly ToldDocument[]>((resolve, reject) => {
        caller.documents(this.#peer, asked, (reply) => {
          if (reply.kind === 'answered') resolve(reply.answers);
          else reject(new RoundFailure(reply.reason));
        });
      });
      if (told.includes('no_database')) throw new RoundFailure('the database is not there');
      const revisions = told.flatMap((each) => (typeof each === 'string' ? [] : each.revisions));
      this.#pay(bytesOf(revisions));
      await joining.fetchContents(this.#peer, this.#set, revisions);
      if ((await joining.joinHere(this.#set, revisions)) === 'not_now') throw new RoundFailure('not joined here');
      left = asked.filter((_, at) => told[at] === 'not_now');
    }
  }

  /** Resolves with true when the receiver refused for good to join a revision. */
  async #send(documents: readonly NamedRevisions[]): Promise<boolean> {
    let isRejected = false;
    const left = documents.flatMap(({ id, revisions }) => revisions.map((revision) => ({ id, revision })));
    for (let at = 0; at < left.length; ) {
      const loaded: (readonly WholeRevision[])[] = [];
      const taken = batchLength(this.#sizes(left, at, loaded), batchLimits);
      at += taken;
      const revisions = loaded.slice(0, taken).flat();
      if (revisions.length > 0 && (await this.#sendBatch(revisions)) === 'rejected') isRejected = true;
    }
    return isRejected;
  }

  /** Reads documents one after the other from `at` on. The consumer stops the reading when it has enough sizes. */
  *#sizes(
    named: readonly { readonly id: string; readonly revision: Revision }[],
    at: number,
    loaded: (readonly WholeRevision[])[],
  ): Iterable<number> {
    const committed = committedOf(this.#set.database);
    for (let next = at; next < named.length; next += 1) {
      const { id, revision } = named[next]!;
      const found = wholeDocument(committed, id, [revision]).filter((leaf) => leaf.revision === revision);
      loaded.push(found);
      yield bytesOf(found);
    }
  }

  async #sendBatch(revisions: readonly WholeRevision[]): Promise<'durable' | 'rejected'> {
    await this.#pause();
    this.#pay(bytesOf(revisions));
    const outcome = await new Promise<DeliveryOutcome>((resolve) => {
      this.#context.delivery.send({ to: this.#peer, set: this.#set, revisions }, resolve);
    });
    if (outcome !== 'durable' && outcome !== 'rejected') throw new RoundFailure('not joined there');
    return outcome;
  }

  #pay(bytes: number): void {
    const { clock, pace } = this.#context;
    pace.bucket = spend(pace.bucket, bytes, clock.monotonic());
  }

  async #pause(): Promise<void> {
    const { clock, pace } = this.#context;
    const delayMs = waitMs(pace.bucket, clock.monotonic());
    if (delayMs > 0) await pause(clock, delayMs);
  }

  #leaderless() {
    const { leaderless } = this.#set.database;
    assert(leaderless !== undefined, 'the database is leaderless');
    return leaderless;
  }
}

/** Answers the question of a replica that compares itself with this one. */
export async function answerComparison(set: Pick<ReplicaSet, 'database'>, question: Question): Promise<Answer> {
  const { leaderless } = set.database;
  assert(leaderless !== undefined, 'the database is leaderless');
  const { tree, committed } = leaderless;
  const { level, indexes } = nodesOf(question);
  const [root] = await tree.sums(0, [0]);
  const isEqual = question.kind === 'root' && question.root === root;
  const sums = isEqual || indexes.length === 0 ? [] : await tree.sums(level, indexes);
  const entries = question.kind === 'buckets' ? await entriesOf(set, question.buckets) : [];
  return answerOf(question, { root: root!, sums, entries }, committed.digest);
}

async function entriesOf(
  { database }: Pick<ReplicaSet, 'database'>,
  buckets: readonly number[],
): Promise<readonly BucketEntry[]> {
  const entries: BucketEntry[][] = new Array(buckets.length);
  await eachSideBySide(buckets.entries(), bucketsAtOnce, async ([at, bucket]) => {
    entries[at] = (await database.leaderless?.tree.entries(bucket)) ?? [];
  });
  return entries.flat();
}

function inParts<Item>(items: readonly Item[]): Item[][] {
  const parts: Item[][] = [];
  for (let at = 0; at < items.length; at += documentsPerQuestion) {
    parts.push(items.slice(at, at + documentsPerQuestion));
  }
  return parts;
}
