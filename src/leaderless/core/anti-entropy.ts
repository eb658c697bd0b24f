/**
 * One round of anti-entropy with another replica, as the side that asks: compare, descend where there is a difference,
 * exchange what differs (Dynamo, §4.7). The tree is that of leaderless/core/hash-buckets.ts.
 *
 *     we                                       the other
 *     root 4a…                        ──►      equal                         the end, mostly: one message each way
 *                                     ◄──      else the sums below the root
 *     children of 1/3, 1/9            ──►
 *                                     ◄──      their sums …                  depth first, so little is remembered
 *     buckets 40,112 and 40,117,      ──►
 *     with the marks of what we have
 *                                     ◄──      entries that we lack, marks that it lacks
 *     dig, fetch, send, bury
 *
 * The other side only answers questions ({@link answerOf}) and remembers nothing, so a round may end at any moment and leaves
 * nothing behind. Revisions are joined by unions: a tree that changes meanwhile costs another comparison, but causes no error.
 * Below the root only 64 bits of each sum are compared. Two different sums agree in those by an accident of 1 in 2^64; the next
 * change to any document below them shows the difference.
 *
 * Invariants:
 * 1. One effect is under way at a time, and every one but `end` is answered by one event.
 * 2. After a successful round the other replica has everything that was here when the round began, and this replica has
 *    everything that was there: each difference was fetched and sent. The horizon of tombstones.ts depends on it.
 * 3. The options bound each question and each exchange.
 *
 * Left out: reading the tree and its buckets, bodies, the wire, and the times of rounds. Their pace is in token-bucket.ts.
 */

import type { Digest } from '../../document/graph/revision.ts';
import { assert } from '../../errors/errors.ts';
import {
  type BucketDifferences,
  type BucketEntry,
  differencesOf,
  markOf,
  type NamedRevisions,
  unmatched,
} from './bucket-entries.ts';
import type { Grave } from './graves.ts';
import { fanOut } from './hash-buckets.ts';

export type Question =
  | { readonly kind: 'root'; readonly root: string }
  /** Asks for the sums below these nodes. */
  | { readonly kind: 'children'; readonly level: number; readonly indexes: readonly number[] }
  | { readonly kind: 'buckets'; readonly buckets: readonly number[]; readonly marks: readonly string[] };

export type Answer =
  | { readonly kind: 'equal' }
  /** The sums of the question's {@link nodesOf}, 16 hex digits each. */
  | { readonly kind: 'sums'; readonly sums: readonly string[] }
  | {
      readonly kind: 'buckets';
      readonly entries: readonly BucketEntry[];
      readonly lacking: readonly string[];
    };

export interface SessionOptions {
  readonly nodesPerQuestionMax: number;
  readonly bucketsPerQuestionMax: number;
}

export const sessionDefaults: SessionOptions = { nodesPerQuestionMax: 256, bucketsPerQuestionMax: 128 };

export interface SessionCounts {
  readonly questions: number;
  /** Number of buckets with a difference. */
  readonly buckets: number;
  /** Documents of which revisions were fetched, and of which revisions were sent. */
  readonly fetched: number;
  readonly sent: number;
}

export type SessionEffect =
  | { readonly kind: 'ask'; readonly question: Question }
  /** Read this replica's entries of these buckets. */
  | { readonly kind: 'read'; readonly buckets: readonly number[] }
  | Exchange
  | {
      readonly kind: 'end';
      readonly outcome: 'equal' | 'repaired' | 'failed';
      readonly counts: SessionCounts;
      /** The other replica refused for good to join a revision that it was sent. */
      readonly isRejected: boolean;
    };

/**
 * The effects for differences, in this order: graves come first, because they judge the documents that are fetched, and a
 * fetched revision may supersede one that was to be sent. The driver answers each effect once it is durable on the side that
 * receives it.
 */
type Exchange =
  /** Take over graves, and judge this replica's documents by them. */
  | { readonly kind: 'dig'; readonly graves: readonly Grave[] }
  /** Join the revisions that the other replica has of these documents. */
  | { readonly kind: 'fetch'; readonly documents: readonly NamedRevisions[] }
  /** Send those of these revisions that are still leaves here. */
  | { readonly kind: 'send'; readonly documents: readonly NamedRevisions[] }
  /** Send graves to the other replica. */
  | { readonly kind: 'bury'; readonly graves: readonly Grave[] };

export type SessionEvent =
  /** `own`: this replica's sums of the question's {@link nodesOf}, as 32 or 16 hex digits. */
  | { readonly kind: 'answered'; readonly answer: Answer; readonly own: readonly string[] }
  | { readonly kind: 'read'; readonly entries: readonly BucketEntry[] }
  | { readonly kind: 'exchanged'; readonly isRejected?: boolean }
  /** Any step failed: the round is over, and the next one finds the differences that are left. */
  | { readonly kind: 'failed' };

interface Frontier {
  readonly level: number;
  readonly indexes: readonly number[];
}

export interface Session {
  readonly options: SessionOptions;
  readonly digest: Digest;
  /** Nodes that differ and whose children were not compared yet; the deepest come last. */
  readonly frontiers: readonly Frontier[];
  readonly buckets: readonly number[];
  readonly underWay: SessionEffect;
  /** This replica's entries of the buckets that the last question named. */
  readonly entries: readonly BucketEntry[];
  /** Exchanges that are still to be made for the buckets that were compared last. */
  readonly exchanges: readonly Exchange[];
  readonly isRejected: boolean;
  readonly counts: SessionCounts;
}

export interface SessionStep {
  readonly session: Session;
  readonly effect: SessionEffect;
}

const bucketLevel = 4;
const markDigits = 16;

/** @param root of this replica's tree, 32 hex digits */
export function startSession(root: string, options: SessionOptions, digest: Digest): SessionStep {
  const effect: SessionEffect = { kind: 'ask', question: { kind: 'root', root } };
  const counts = { questions: 1, buckets: 0, fetched: 0, sent: 0 };
  const rest = { frontiers: [], buckets: [], entries: [], exchanges: [], isRejected: false };
  return { session: { options, digest, ...rest, underWay: effect, counts }, effect };
}

export function stepSession(session: Session, event: SessionEvent): SessionStep {
  assert(session.underWay.kind !== 'end', 'a session that ended is over');
  switch (event.kind) {
    case 'answered':
      return withAnswer(session, event.answer, event.own);
    case 'read':
      return withEntries(session, event.entries);
    case 'exchanged':
      return proceed({ ...session, isRejected: session.isRejected || event.isRejected === true });
    case 'failed':
      return ended(session, 'failed');
  }
}

/** The nodes whose sums a question is about, in the order of the answer; both sides read them from their trees. */
export function nodesOf(question: Question): Frontier {
  if (question.kind === 'buckets') return { level: bucketLevel, indexes: [] };
  const { level, indexes } = question.kind === 'root' ? { level: 0, indexes: [0] } : question;
  const children = indexes.flatMap((index) => Array.from({ length: fanOut }, (_, child) => index * fanOut + child));
  return { level: level + 1, indexes: children };
}

/** The state from which the other side answers: its root, the sums of {@link nodesOf}, the entries of the buckets. */
export interface Told {
  readonly root: string;
  readonly sums: readonly string[];
  readonly entries: readonly BucketEntry[];
}

export function answerOf(question: Question, { root, sums, entries }: Told, digest: Digest): Answer {
  if (question.kind === 'buckets') return { kind: 'buckets', ...unmatched(entries, question.marks, digest) };
  if (question.kind === 'root' && question.root === root) return { kind: 'equal' };
  return { kind: 'sums', sums: sums.map(shortened) };
}

function withAnswer(session: Session, answer: Answer, own: readonly string[]): SessionStep {
  const { underWay } = session;
  if (underWay.kind !== 'ask') return ended(session, 'failed');
  const { question } = underWay;
  if (answer.kind === 'equal' && question.kind === 'root') return ended(session, 'equal');
  if (answer.kind === 'buckets' && question.kind === 'buckets') return compared(session, answer);
  const { level, indexes } = nodesOf(question);
  const isWhole = answer.kind === 'sums' && answer.sums.length === indexes.length && own.length === indexes.length;
  if (!isWhole || question.kind === 'buckets') return ended(session, 'failed');
  const differing = indexes.filter((_, place) => answer.sums[place] !== shortened(own[place]!));
  if (level === bucketLevel) return proceed({ ...session, buckets: [...session.buckets, ...differing] });
  return proceed({ ...session, frontiers: [...session.frontiers, { level, indexes: differing }] });
}

function withEntries(session: Session, entries: readonly BucketEntry[]): SessionStep {
  assert(session.underWay.kind === 'read', 'entries were asked for');
  const { buckets } = session.underWay;
  const marks = entries.map((entry) => markOf(entry, session.digest));
  return asked({ ...session, entries }, { kind: 'buckets', buckets, marks });
}

function compared(session: Session, answer: Extract<Answer, { kind: 'buckets' }>): SessionStep {
  const lacking = new Set(answer.lacking);
  const ours = session.entries.filter((entry) => lacking.has(markOf(entry, session.digest)));
  const exchanges = exchangesOf(differencesOf(ours, answer.entries));
  const counts = { ...session.counts };
  for (const exchange of exchanges) {
    if (exchange.kind === 'fetch') counts.fetched += exchange.documents.length;
    if (exchange.kind === 'send') counts.sent += exchange.documents.length;
  }
  return proceed({ ...session, exchanges, entries: [], counts });
}

function exchangesOf(differences: BucketDifferences): readonly Exchange[] {
  const all: readonly Exchange[] = [
    { kind: 'dig', graves: differences.dig },
    { kind: 'fetch', documents: differences.fetch },
    { kind: 'send', documents: differences.send },
    { kind: 'bury', graves: differences.bury },
  ];
  return all.filter((exchange) => ('graves' in exchange ? exchange.graves : exchange.documents).length > 0);
}

/** Chooses the next step: exchanges that are left, then buckets that are known to differ, then the deepest nodes. */
function proceed(session: Session): SessionStep {
  const { options, buckets, exchanges, frontiers, counts } = session;
  const [exchange, ...later] = exchanges;
  if (exchange !== undefined) return during({ ...session, exchanges: later }, exchange);
  if (buckets.length > 0) {
    const now = buckets.slice(0, options.bucketsPerQuestionMax);
    const counted = { ...counts, buckets: counts.buckets + now.length };
    const rest = buckets.slice(now.length);
    return during({ ...session, buckets: rest, counts: counted }, { kind: 'read', buckets: now });
  }
  const deepest = frontiers.at(-1);
  if (deepest === undefined) return ended(session, 'repaired');
  const others = frontiers.slice(0, -1);
  const indexes = deepest.indexes.slice(0, options.nodesPerQuestionMax);
  if (indexes.length === 0) return proceed({ ...session, frontiers: others });
  const left = { level: deepest.level, indexes: deepest.indexes.slice(indexes.length) };
  const question: Question = { kind: 'children', level: deepest.level, indexes };
  return asked({ ...session, frontiers: [...others, left] }, question);
}

function asked(session: Session, question: Question): SessionStep {
  const { counts } = session;
  return during({ ...session, counts: { ...counts, questions: counts.questions + 1 } }, { kind: 'ask', question });
}

function ended(session: Session, outcome: 'equal' | 'repaired' | 'failed'): SessionStep {
  return during(session, { kind: 'end', outcome, counts: session.counts, isRejected: session.isRejected });
}

function during(session: Session, effect: SessionEffect): SessionStep {
  return { session: { ...session, underWay: effect }, effect };
}

function shortened(sum: string): string {
  return sum.slice(0, markDigits);
}
