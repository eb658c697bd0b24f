/**
 * Runs one leaderless quorum write in the client library, for `put` and `remove` of `connectReplicas`:
 *
 *     n1  PUT, base v6 ──► v7 is made ─┐
 *     n2                               ├─ PUT, base v6 ──► v7 is made       W = 2: the caller is told
 *     n3                               └─ PUT, base v6 ──► never heard of v6: is sent v7 with its history
 *
 * One replica is asked first, as Voldemort's clients do. It checks whether the base is still the latest; if not, the
 * write is a conflict and nothing was written. Then the others are asked to make the same edit. They make the same
 * revision, because a revision's id follows from its content. A replica that cannot make it is sent the revision,
 * with the tombstones of earlier merges. An edit without a base is sent to the others at once as a revision.
 *
 * A replica that does not answer delays nobody, and has missed the write. The client keeps no hint for it, because
 * its memory is not durable.
 */

import { generationOf, revisionDigestOf } from '../../../core/document/graph/revision.ts';
import { looksLikeDerivedTombstone } from '../../../core/document/graph/tree-projection.ts';
import { assert } from '../../../core/errors/errors.ts';
import {
  addQuorumWriteReply,
  decideQuorumWrite,
  type QuorumWriteState,
  type ReplicaWriteReply,
  startQuorumWrite,
} from '../../../core/leaderless/write-coordinator.ts';
import { hasHttpStatus, isDefinitelyNotWritten, RequestError } from '../client-errors.ts';
import { randomHex } from '../ids/random-ids.ts';
import type { ClientReplicaSet } from './client-replica-set.ts';
import { QuorumError } from './quorum-error.ts';
import type {
  DocumentToWrite,
  DocumentWithRevisionPath,
  ReplicaEditResponse,
  ReplicaHttpClient,
} from './replica-http-client.ts';

export interface ClientQuorumWriteResult {
  readonly id: string;
  readonly rev: string;
  /** The replicas that had the write on disk when the promise resolved: W of them or more. */
  readonly durableOn: readonly string[];
}

type Made = Extract<ReplicaEditResponse, { kind: 'made' }>;

/**
 * @throws RequestError 409 `conflict`, and any other error that all replicas answer alike
 * @throws QuorumError `partial`, `unknown`, `failed`
 */
export function writeToReplicas(
  replicaSet: ClientReplicaSet,
  edit: DocumentToWrite,
  w: number,
): Promise<ClientQuorumWriteResult> {
  return new WriteRound(replicaSet, edit, w).run();
}

class WriteRound {
  readonly #replicaSet: ClientReplicaSet;
  readonly #edit: DocumentToWrite;
  readonly #key = randomHex();
  readonly #w: number;
  readonly #attempts = new Map<string, Promise<ReplicaEditResponse>>();
  readonly #errors = new Map<string, unknown>();
  #state: QuorumWriteState;

  constructor(replicaSet: ClientReplicaSet, edit: DocumentToWrite, w: number) {
    this.#replicaSet = replicaSet;
    this.#edit = edit;
    this.#w = w;
    const owners = replicaSet.names;
    this.#state = startQuorumWrite({ owners, fallbackNodes: [], w, pw: 0, quorum: 'strict', suspected: [] }).state;
  }

  async run(): Promise<ClientQuorumWriteResult> {
    const made = await this.#firstMade();
    return new Promise((resolve, reject) => {
      const completeIfDecided = () => {
        const outcome = decideQuorumWrite(this.#state);
        if (outcome.kind === 'open') return;
        const durableOn = outcome.receipt.owners;
        if (outcome.kind === 'met') resolve({ id: this.#edit._id, rev: made.revision, durableOn });
        else reject(this.#quorumError(made.revision));
      };
      this.#reply({ from: made.by, kind: 'durable' });
      completeIfDecided();
      for (const replica of this.#replicaSet.inOrder()) {
        if (replica.name !== made.by)
          this.#replicaSet.begin(this.#ensureRevision(replica, made).then(completeIfDecided));
      }
    });
  }

  /**
   * Asks the replicas one after the other. The next one is asked when an answer is late or decides nothing.
   * @throws RequestError when the edit's base is not the latest revision
   */
  async #firstMade(): Promise<Made> {
    const open = new Set<Promise<ReplicaEditResponse>>();
    for (const replica of this.#replicaSet.inOrder()) {
      open.add(this.#attempt(replica));
      const decisive = await firstDecisiveResponse(open, this.#replicaSet.patienceMs(replica.name));
      if (decisive !== undefined) return this.#accepted(decisive, open);
    }
    const decisive = await firstDecisiveResponse(open);
    if (decisive !== undefined) return this.#accepted(decisive, open);
    throw await this.#errorOfAllAttempts();
  }

  /**
   * Waits for the late answers when a replica refused the edit as superseded. Another replica may have made it, and
   * then it is stored.
   */
  async #accepted(decisive: ReplicaEditResponse, open: ReadonlySet<Promise<ReplicaEditResponse>>): Promise<Made> {
    if (decisive.kind === 'made') return decisive;
    const made = (await Promise.all(open)).find((answer) => answer.kind === 'made');
    if (made !== undefined) return made;
    const { error } = decisive;
    const isDefinite = [...this.#errors.values()].every(isDefinitelyNotWritten);
    if (!(error instanceof RequestError) || isDefinite) throw error;
    throw new RequestError(error.status, error.error, error.reason, 'unknown', error.subcode);
  }

  async #errorOfAllAttempts(): Promise<unknown> {
    const answers = await Promise.all(this.#attempts.values());
    for (const { by, kind } of answers) this.#reply({ from: by, kind: kind === 'unknown' ? 'unknown' : 'refused' });
    const [first, ...others] = [...this.#errors.values()];
    const areSameFailure =
      first instanceof RequestError &&
      others.every((error) => hasHttpStatus(error, first.status) && error.writeOutcome === first.writeOutcome);
    return areSameFailure ? first : this.#quorumError(undefined);
  }

  #quorumError(rev: string | undefined): QuorumError {
    const outcome = decideQuorumWrite(this.#state);
    assert(outcome.kind !== 'open' && outcome.kind !== 'met', 'a write that failed is decided');
    const { kind, receipt } = outcome;
    return new QuorumError({ outcome: kind, needed: this.#w, rev, errors: this.#errors, reached: receipt.owners });
  }

  #attempt(replica: ReplicaHttpClient): Promise<ReplicaEditResponse> {
    const known = this.#attempts.get(replica.name);
    if (known !== undefined) return known;
    const attempt = this.#replicaSet.timed(replica.name, replica.edit(this.#edit, this.#key)).then((answer) => {
      if (answer.kind !== 'made') this.#errors.set(answer.by, answer.error);
      return answer;
    });
    this.#attempts.set(replica.name, attempt);
    return attempt;
  }

  async #ensureRevision(replica: ReplicaHttpClient, made: Made): Promise<void> {
    const isAsked = this.#attempts.has(replica.name);
    // Two replicas can make different revisions of an edit without a base, when only one of them knows of an earlier
    // deletion. So the revision itself is sent.
    if (this.#edit._rev === undefined && !isAsked) return this.#sendRevision(replica, made);
    const answer = await this.#attempt(replica);
    const isThere = answer.kind === 'made' && answer.revision === made.revision;
    if (isThere) return this.#reply({ from: replica.name, kind: 'durable' });
    if (answer.kind === 'refused' || answer.kind === 'unknown') {
      this.#replicaSet.tellFault({ replica: replica.name, during: 'write', error: answer.error });
      return this.#reply({ from: replica.name, kind: answer.kind });
    }
    return this.#sendRevision(replica, made);
  }

  async #sendRevision(replica: ReplicaHttpClient, made: Made): Promise<void> {
    try {
      const documents = await this.#revisionsToSend(made);
      await this.#replicaSet.timed(replica.name, replica.insertTogether(documents));
      this.#errors.delete(replica.name);
      this.#reply({ from: replica.name, kind: 'durable' });
    } catch (error) {
      this.#errors.set(replica.name, error);
      this.#replicaSet.tellFault({ replica: replica.name, during: 'write', error });
      this.#reply({ from: replica.name, kind: isDefinitelyNotWritten(error) ? 'refused' : 'unknown' });
    }
  }

  async #revisionsToSend(made: Made): Promise<readonly DocumentWithRevisionPath[]> {
    const isFirst = this.#edit._rev === undefined && generationOf(made.revision) === 1;
    if (!isFirst) return this.#withMergeTombstones(made);
    const { revision, stamp } = made;
    const history = { start: 1, ids: [revisionDigestOf(revision)] };
    return [{ ...this.#edit, _rev: revision, _revisions: history, ...(stamp && { _stamp: stamp }) }];
  }

  /**
   * The revisions to send when there were merges before. A merge ends the branches that it took in with tombstones. A
   * replica that does not know the merge would show these branches as live siblings of the new revision, or merge
   * them with it, so the tombstones are sent too. A tombstone does not name its merge, and a later merge may have
   * ended other branches. So when there are tombstones, all leaves are sent.
   */
  async #withMergeTombstones({ by, revision }: Made): Promise<readonly DocumentWithRevisionPath[]> {
    const maker = this.#replicaSet.replica(by);
    const { held } = await maker.holding(this.#edit._id);
    const document = await maker.revision(this.#edit._id, revision);
    const tombstones = held.filter((leaf) => looksLikeDerivedTombstone(leaf.revision));
    if (tombstones.length === 0) return [document];
    const others = held.filter((leaf) => !tombstones.includes(leaf) && leaf.revision !== revision);
    const whole = await Promise.all(others.map((leaf) => this.#replicaSet.whole(leaf)));
    return [...tombstones.map((tombstone) => tombstone.document), document, ...whole];
  }

  #reply(reply: ReplicaWriteReply): void {
    this.#state = addQuorumWriteReply(this.#state, reply).state;
  }
}

/**
 * The first answer that decides an edit: the edit was made, or it is superseded. Undefined when no such answer comes
 * in time. Answers that have come are removed from `open`.
 */
async function firstDecisiveResponse(
  open: Set<Promise<ReplicaEditResponse>>,
  hedgeDelayMs?: number,
): Promise<ReplicaEditResponse | undefined> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const late = new Promise<undefined>((resolve) => {
    if (hedgeDelayMs !== undefined) timer = setTimeout(() => resolve(undefined), hedgeDelayMs);
  });
  try {
    while (open.size > 0) {
      const answers = [...open].map((promise) => promise.then((answer) => ({ promise, answer })));
      const next = await Promise.race([...answers, late]);
      if (next === undefined) return undefined;
      open.delete(next.promise);
      if (next.answer.kind === 'made' || next.answer.kind === 'superseded') return next.answer;
    }
    return undefined;
  } finally {
    clearTimeout(timer);
  }
}
