/**
 * Runs one leaderless quorum read with read repair in the client library, for `get` of `connectReplicas`. The core
 * (core/leaderless/read-coordinator.ts) decides which replicas to ask, which answer is newest and which replicas are
 * stale. This driver sends the requests and repairs.
 *
 *     n1  v7 ─┐
 *     n2  v7 ─┼─► v7, made from v6, is newer: the answer        and n3 is sent it
 *     n3  v6 ─┘
 */

import { derivedTombstoneIdOf } from '../../../core/document/graph/tree-projection.ts';
import { runWithoutPausing } from '../../../core/leaderless/pausable-work.ts';
import {
  addQuorumReadReply,
  decideQuorumRead,
  endQuorumReadWait,
  onReplicaReadReplyOverdue,
  planReadRepairs,
  type QuorumReadPlan,
  type QuorumReadState,
  type QuorumReadStep,
  type ReadRepair,
  type ReplicaReadRequest,
  startQuorumRead,
} from '../../../core/leaderless/read-coordinator.ts';
import { hasHttpStatus } from '../client-errors.ts';
import { portableDigest128 } from '../ids/sha256.ts';
import type { ClientReplicaSet } from './client-replica-set.ts';
import { QuorumError } from './quorum-error.ts';
import type { ReplicaLeafDocument } from './replica-http-client.ts';

export interface QuorumReadLeaves {
  /** The winner first, then the other live leaves, then tombstones. */
  readonly leaves: readonly ReplicaLeafDocument[];
  readonly from: readonly string[];
  /** The replicas that lacked a revision. The revision is being sent to them; with blocking repair they have it already. */
  readonly repaired: readonly string[];
}

export type ClientQuorumReadOptions = Pick<QuorumReadPlan, 'r' | 'readRepair'>;

/** @throws QuorumError `unreached` */
export async function readFromReplicas(
  replicaSet: ClientReplicaSet,
  id: string,
  options: ClientQuorumReadOptions,
): Promise<QuorumReadLeaves> {
  const { isAgreed, ...read } = await new Promise<DecidedRead>((resolve, reject) =>
    new ReadRound(replicaSet, id, options, { resolve, reject }).start(),
  );
  if (isAgreed) return read;
  // A leaf below the history of another one may be its stemmed ancestor. Only nodes can tell, and they answer with its tombstone.
  const stemmedThrough = read.leaves.reduce((highest, { path }) => Math.max(highest, path.start - path.ids.length), 0);
  const outgrown = read.leaves.filter(({ deleted, path }) => !deleted && path.start <= stemmedThrough);
  let { leaves } = read;
  for (const replica of new Set(outgrown.map(({ from }) => from))) {
    try {
      const found = new Set(await replicaSet.replica(replica).leavesOfQuorum(id, options.r));
      const isEnded = (leaf: ReplicaLeafDocument) => found.has(derivedTombstoneIdOf(leaf.revision, portableDigest128));
      leaves = leaves.filter((leaf) => leaf.path.start > stemmedThrough || !isEnded(leaf));
    } catch (error) {
      const facts = { needed: options.r, reached: [], rev: undefined, errors: new Map([[replica, error]]) };
      throw new QuorumError({ outcome: 'unreached', ...facts });
    }
  }
  return { ...read, leaves };
}

interface DecidedRead extends QuorumReadLeaves {
  /** No replica lacks a live leaf that another one has. */
  readonly isAgreed: boolean;
}

interface Caller {
  readonly resolve: (read: DecidedRead) => void;
  readonly reject: (error: QuorumError) => void;
}

class ReadRound {
  readonly #replicaSet: ClientReplicaSet;
  readonly #id: string;
  readonly #r: number;
  readonly #caller: Caller;
  readonly #first: readonly ReplicaReadRequest[];
  readonly #errors = new Map<string, unknown>();
  readonly #repaired = new Set<string>();
  /** The revisions that were sent to each replica, because a repair is tried only once. */
  readonly #sent = new Set<string>();
  /** The different lists of live leaves that replicas have sent. */
  readonly #answers = new Set<string>();
  #state: QuorumReadState<ReplicaLeafDocument>;
  #isDecided = false;
  /** The number of requests and repairs that are under way. */
  #inFlight = 0;

  constructor(replicaSet: ClientReplicaSet, id: string, options: ClientQuorumReadOptions, caller: Caller) {
    this.#replicaSet = replicaSet;
    this.#id = id;
    this.#r = options.r;
    this.#caller = caller;
    const owners = replicaSet.inOrder().map(({ name }) => name);
    const plan: QuorumReadPlan = { owners, fallbackNodes: [], pr: 0, quorum: 'strict', digests: false, ...options };
    const { requests, state } = startQuorumRead<ReplicaLeafDocument>(plan, portableDigest128);
    this.#state = state;
    this.#first = requests;
  }

  start(): void {
    for (const { to } of this.#first) this.#begin(this.#requestLeaves(to));
  }

  /** Closes the read when nothing is under way any more. An undecided read then waits for a repair that has failed. */
  #begin(work: Promise<void>): void {
    this.#inFlight++;
    const over = work.then(() => {
      this.#inFlight--;
      if (this.#inFlight === 0) this.#applyStep({ state: endQuorumReadWait(this.#state), requests: [] });
    });
    this.#replicaSet.begin(over);
  }

  async #requestLeaves(to: string): Promise<void> {
    const late = setTimeout(
      () => this.#applyStep(onReplicaReadReplyOverdue(this.#state, to)),
      this.#replicaSet.patienceMs(to),
    );
    try {
      const leaves = await this.#replicaSet.timed(to, this.#replicaSet.replica(to).holding(this.#id));
      this.#answers.add(leaves.held.flatMap(({ deleted, revision }) => (deleted ? [] : revision)).join());
      // The client asks only for full answers, so no digest is needed to compare them.
      this.#addReply({ kind: 'full', from: to, digest: undefined, ...leaves });
    } catch (error) {
      this.#errors.set(to, error);
      this.#replicaSet.tellFault({ replica: to, during: 'read', error });
      this.#addReply({ kind: 'refused', from: to });
    } finally {
      clearTimeout(late);
    }
  }

  #addReply(reply: Parameters<typeof addQuorumReadReply<ReplicaLeafDocument>>[1]): void {
    this.#applyStep(runWithoutPausing(addQuorumReadReply(this.#state, reply)));
  }

  #applyStep({ requests, state }: QuorumReadStep<ReplicaLeafDocument>): void {
    this.#state = state;
    for (const { to } of requests) this.#begin(this.#requestLeaves(to));
    for (const repair of runWithoutPausing(planReadRepairs(state))) this.#repair(repair);
    this.#completeIfDecided();
  }

  #completeIfDecided(): void {
    const outcome = runWithoutPausing(decideQuorumRead(this.#state));
    if (outcome.kind === 'open' || this.#isDecided) return;
    this.#isDecided = true;
    const { from } = outcome;
    if (outcome.kind !== 'unreached')
      return this.#caller.resolve({
        leaves: outcome.leaves,
        from,
        repaired: [...this.#repaired],
        isAgreed: this.#answers.size === 1,
      });
    const facts = { needed: this.#r, reached: from, rev: undefined, errors: this.#errors };
    this.#caller.reject(new QuorumError({ outcome: 'unreached', ...facts }));
  }

  #repair({ grave, revisions, to }: ReadRepair<ReplicaLeafDocument>): void {
    const fresh = revisions.filter(({ revision }) => !this.#sent.has(`${to} ${revision}`));
    const dead = grave.filter((tombstone) => !this.#sent.has(`${to} grave ${tombstone}`));
    if (fresh.length === 0 && dead.length === 0) return;
    for (const { revision } of fresh) this.#sent.add(`${to} ${revision}`);
    for (const tombstone of dead) this.#sent.add(`${to} grave ${tombstone}`);
    this.#repaired.add(to);
    this.#begin(this.#send({ to, revisions: fresh, grave: dead }));
  }

  async #send({ grave, revisions, to }: ReadRepair<ReplicaLeafDocument>): Promise<void> {
    try {
      const replica = this.#replicaSet.replica(to);
      const documents = await Promise.all(revisions.map((held) => this.#replicaSet.whole(held)));
      if (documents.length > 0) await replica.insertTogether(documents);
      if (grave.length > 0) await replica.hearGraves(this.#id);
      this.#addReply({ kind: 'repaired', from: to, revisions, grave });
    } catch (error) {
      this.#errors.set(to, error);
      // A reader may not repair, and the replica is not at fault for that.
      if (!hasHttpStatus(error, 403)) this.#replicaSet.tellFault({ replica: to, during: 'repair', error });
    }
  }
}
