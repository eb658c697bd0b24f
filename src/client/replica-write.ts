/**
 * Runs one write that the client coordinates:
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

import { digestOf, generationOf } from '../document/graph/revision.ts';
import { hasDerivedForm } from '../document/graph/tree-projection.ts';
import { assert } from '../errors/errors.ts';
import {
  addWriteReply,
  startWrite,
  type WriteReply,
  type WriteState,
  writeOutcome,
} from '../leaderless/core/write-coordinator.ts';
import { isNowhere, RequestError } from './client-errors.ts';
import { QuorumError } from './quorum-error.ts';
import type { DocumentInput, EditAnswer, ReplicaCalls, RevisionDocument } from './replica-calls.ts';
import type { ReplicaGroup } from './replica-group.ts';

export interface ReplicaWritten {
  readonly id: string;
  readonly rev: string;
  /** The replicas that had the write on disk when the promise resolved: W of them or more. */
  readonly durableOn: readonly string[];
}

type Made = Extract<EditAnswer, { kind: 'made' }>;

/**
 * @throws RequestError 409 `conflict`, and any other error that all replicas answer alike
 * @throws QuorumError `partial`, `unknown`, `failed`
 */
export async function writeToReplicas(group: ReplicaGroup, edit: DocumentInput, w: number): Promise<ReplicaWritten> {
  return new WriteRound(group, edit, w).run();
}

class WriteRound {
  readonly #group: ReplicaGroup;
  readonly #edit: DocumentInput;
  readonly #w: number;
  readonly #attempts = new Map<string, Promise<EditAnswer>>();
  readonly #errors = new Map<string, unknown>();
  #state: WriteState;

  constructor(group: ReplicaGroup, edit: DocumentInput, w: number) {
    this.#group = group;
    this.#edit = edit;
    this.#w = w;
    const owners = group.names;
    this.#state = startWrite({ owners, standIns: [], w, pw: 0, quorum: 'strict', suspected: [] }).state;
  }

  async run(): Promise<ReplicaWritten> {
    const made = await this.#firstMade();
    return new Promise((resolve, reject) => {
      const tellWhenDecided = () => {
        const outcome = writeOutcome(this.#state);
        if (outcome.kind === 'open') return;
        const durableOn = outcome.receipt.owners;
        if (outcome.kind === 'met') resolve({ id: this.#edit._id, rev: made.revision, durableOn });
        else reject(this.#quorumError(made.revision));
      };
      this.#reply({ from: made.by, kind: 'durable' });
      tellWhenDecided();
      for (const replica of this.#group.inOrder()) {
        if (replica.name !== made.by) this.#group.begin(this.#bring(replica, made).then(tellWhenDecided));
      }
    });
  }

  /**
   * Asks the replicas one after the other. The next one is asked when an answer is late or decides nothing.
   * @throws RequestError when the edit's base is not the latest revision
   */
  async #firstMade(): Promise<Made> {
    const open = new Set<Promise<EditAnswer>>();
    for (const replica of this.#group.inOrder()) {
      open.add(this.#attempt(replica));
      const judged = await judgement(open, this.#group.patienceMs(replica.name));
      if (judged !== undefined) return this.#accepted(judged, open);
    }
    const judged = await judgement(open);
    if (judged !== undefined) return this.#accepted(judged, open);
    throw await this.#nobodyMadeIt();
  }

  /**
   * Waits for the late answers when a replica refused the edit as superseded. Another replica may have made it, and
   * then it is stored.
   */
  async #accepted(judged: EditAnswer, open: ReadonlySet<Promise<EditAnswer>>): Promise<Made> {
    if (judged.kind === 'made') return judged;
    const made = (await Promise.all(open)).find((answer) => answer.kind === 'made');
    if (made !== undefined) return made;
    const { error } = judged;
    const isDefinite = [...this.#errors.values()].every(isNowhere);
    if (!(error instanceof RequestError) || isDefinite) throw error;
    throw new RequestError(error.status, error.error, error.reason, 'unknown', error.subcode);
  }

  async #nobodyMadeIt(): Promise<unknown> {
    const answers = await Promise.all(this.#attempts.values());
    for (const { by, kind } of answers) {
      this.#reply({ from: by, kind: kind === 'unknown' ? 'unknown' : 'refused' });
    }
    const [first, ...others] = [...this.#errors.values()];
    const areAlike =
      first instanceof RequestError &&
      others.every((error) => error instanceof RequestError && isSameFailure(error, first));
    return areAlike ? first : this.#quorumError(undefined);
  }

  #quorumError(rev: string | undefined): QuorumError {
    const outcome = writeOutcome(this.#state);
    assert(outcome.kind !== 'open' && outcome.kind !== 'met', 'a write that failed is decided');
    return new QuorumError({
      outcome: outcome.kind,
      needed: this.#w,
      rev,
      errors: this.#errors,
      reached: outcome.receipt.owners,
    });
  }

  #attempt(replica: ReplicaCalls): Promise<EditAnswer> {
    const known = this.#attempts.get(replica.name);
    if (known !== undefined) return known;
    const attempt = this.#group.timed(replica.name, replica.edit(this.#edit)).then((answer) => {
      if (answer.kind !== 'made') this.#errors.set(answer.by, answer.error);
      return answer;
    });
    this.#attempts.set(replica.name, attempt);
    return attempt;
  }

  /** Makes sure that the replica has the new revision, if the replica answers. */
  async #bring(replica: ReplicaCalls, made: Made): Promise<void> {
    const isAsked = this.#attempts.has(replica.name);
    // Two replicas can make different revisions of an edit without a base, when only one of them knows of an earlier
    // deletion. So the revision itself is sent.
    if (this.#edit._rev === undefined && !isAsked) return this.#give(replica, made);
    const answer = await this.#attempt(replica);
    const isThere = answer.kind === 'made' && answer.revision === made.revision;
    if (isThere) return this.#reply({ from: replica.name, kind: 'durable' });
    if (answer.kind === 'refused' || answer.kind === 'unknown') {
      this.#group.tellFault({ replica: replica.name, during: 'write', error: answer.error });
      return this.#reply({ from: replica.name, kind: answer.kind });
    }
    return this.#give(replica, made);
  }

  async #give(replica: ReplicaCalls, made: Made): Promise<void> {
    try {
      const documents = await this.#whatWasMade(made);
      await this.#group.timed(replica.name, replica.insertTogether(documents));
      this.#errors.delete(replica.name);
      this.#reply({ from: replica.name, kind: 'durable' });
    } catch (error) {
      this.#errors.set(replica.name, error);
      this.#group.tellFault({ replica: replica.name, during: 'write', error });
      this.#reply({ from: replica.name, kind: isNowhere(error) ? 'refused' : 'unknown' });
    }
  }

  async #whatWasMade(made: Made): Promise<readonly RevisionDocument[]> {
    const isFirst = this.#edit._rev === undefined && generationOf(made.revision) === 1;
    if (!isFirst) return this.#withEnds(made);
    const { revision, stamp } = made;
    const history = { start: 1, ids: [digestOf(revision)] };
    return [{ ...this.#edit, _rev: revision, _revisions: history, ...(stamp && { _stamp: stamp }) }];
  }

  /**
   * The revisions to send when there were merges before. A merge ends the branches that it took in with tombstones. A
   * replica that does not know the merge would show these branches as live siblings of the new revision, or merge
   * them with it, so the tombstones are sent too. A tombstone does not name its merge, and a later merge may have
   * ended other branches. So when there are tombstones, all leaves are sent.
   */
  async #withEnds({ by, revision }: Made): Promise<readonly RevisionDocument[]> {
    const maker = this.#group.replica(by);
    const { held } = await maker.holding(this.#edit._id);
    const document = await maker.revision(this.#edit._id, revision);
    const ends = held.filter((leaf) => hasDerivedForm(leaf.revision));
    if (ends.length === 0) return [document];
    const others = held.filter((leaf) => !ends.includes(leaf) && leaf.revision !== revision);
    const whole = await Promise.all(others.map((leaf) => this.#group.whole(leaf)));
    return [...ends.map((end) => end.document), document, ...whole];
  }

  #reply(reply: WriteReply): void {
    this.#state = addWriteReply(this.#state, reply).state;
  }
}

function isSameFailure(a: RequestError, b: RequestError): boolean {
  return a.status === b.status && a.writeOutcome === b.writeOutcome;
}

/**
 * The first answer that settles an edit: the edit was made, or it is superseded. Undefined when no such answer comes
 * in time. Answers that have come are removed from `open`.
 */
async function judgement(open: Set<Promise<EditAnswer>>, patienceMs?: number): Promise<EditAnswer | undefined> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const late =
    patienceMs === undefined
      ? []
      : [
          new Promise<undefined>((resolve) => {
            timer = setTimeout(() => resolve(undefined), patienceMs);
          }),
        ];
  try {
    while (open.size > 0) {
      const answers = [...open].map((promise) => promise.then((answer) => ({ promise, answer })));
      const next = await Promise.race([...answers, ...late]);
      if (next === undefined) return undefined;
      open.delete(next.promise);
      if (next.answer.kind === 'made' || next.answer.kind === 'superseded') return next.answer;
    }
    return undefined;
  } finally {
    clearTimeout(timer);
  }
}
