/**
 * Settles the conflicts of a multi-leader database by its rule, in the background. It handles new conflicts, and
 * existing ones after somebody chooses a rule. A live side beside a deletion counts as a conflict here.
 *
 * Every leader does this by itself, without asking others. document/merge/resolve.ts explains why all nodes reach the same
 * result, and why that ends. The sides of a document with thousands of them are settled in parts. A conflict that the
 * rule cannot settle stays until the document changes.
 *
 * A tiny merge is made within its turn. A larger one leaves the turn for a thread (merge-queue.ts), and a later turn stores the
 * result.
 */

import { generationMax, generationOf, type Revision } from '../../document/graph/revision.ts';
import { addRevision, type RevisionNode } from '../../document/graph/revision-graph.ts';
import { derivedTombstone } from '../../document/graph/tree-projection.ts';
import { settleByTime } from '../../document/merge/last-write-wins.ts';
import type { ResolvableLeaf, ResolverRule, Settlement } from '../../document/merge/resolve.ts';
import type { History } from '../../document/merge/traced-marks.ts';
import { authorOf } from '../../document/stamp.ts';
import { sidesOf } from '../../document/synced-document.ts';
import { choicesOfSides } from '../../document/text/text-ancestry.ts';
import { BackgroundTask } from '../../runtime/background-task.ts';
import type { Clock } from '../../runtime/ports.ts';
import { yieldIfDue } from '../../runtime/time-slices.ts';
import { after, type DatabaseKeys, keyKinds, numberOf } from '../../store/keys.ts';
import type { Store } from '../../store/store.ts';
import { decodeChange, type Head } from '../storage/records.ts';
import type { ApplySettings } from '../writing/apply.ts';
import { settle } from '../writing/placing.ts';
import type { Turn } from '../writing/turn.ts';
import { whileRoom } from '../writing/turn-cost.ts';
import { beyondBudget, inPlaceWeightMax, isBeyondBudget, runJob, textWeight } from './merge-queue.ts';
import { gatherSides, type Sides, settleSides, type Wanted } from './merge-sides.ts';
import { deletionsOf, isStillUseful, keepResolution, resolvableLeaf } from './siblings.ts';
import { historyInTurn } from './turn-marks.ts';

/** The greatest number of sides of one document that are settled together, and the approximate limit of their bytes. */
const sidesTogether = 500;
const bytesTogether = 16_000_000;
/**
 * While people type, nodes merge different sides of a text, and then each other's merges. A node that falls behind makes ever more
 * of them, and each one lengthens the state. So a node rests after a round, for a multiple of the time that its merges took. The
 * devices of the people merge meanwhile.
 */
const restPerWork = 20;
const restMsMax = 1_000;
/** A node may owe this much rest, so a single conflict is settled at once. */
const owedMsMax = 100;
const backoff = { firstMs: 1_000, maxMs: 60_000 };
const emptyBody = new TextEncoder().encode('{}');

interface SettlerContext {
  readonly name: string;
  readonly keys: DatabaseKeys;
  readonly store: Store;
  readonly clock: Clock;
  readonly onBackgroundFailure: (work: string, cause: unknown) => void;
}

interface SettlerHost {
  /** Runs work that adds revisions to this document. */
  readonly rework: (id: string, work: (turn: Turn) => void) => Promise<void>;
  readonly settings: () => ApplySettings;
  /** False while the list of conflicts is being made, and on a node that does not decide on writes. */
  readonly maySettle: () => boolean;
  /** See rule-in-force.ts. */
  readonly rule: () => ResolverRule | undefined;
}

/** See conflict-list.ts. */
type List = typeof keyKinds.conflict | typeof keyKinds.contested;

export class ConflictSettler extends BackgroundTask {
  readonly #context: SettlerContext;
  readonly #host: SettlerHost;
  /** For each list, the sequence up to which all its documents have been handled since the rule was chosen. */
  readonly #seen = new Map<List, number>();
  /** Contested documents are not counted. While this is false, a write starts no search for them. */
  #mayHaveContested = true;
  /** The sides of each document whose merge has exceeded its budget. */
  readonly #givenUp = new Map<string, readonly Revision[]>();
  #beginnings = 0;
  /** The time at which the node has rested for all its merges of texts. */
  #restedAtMs = 0;

  constructor(context: SettlerContext, host: SettlerHost) {
    super({
      clock: context.clock,
      run: () => this.#run(),
      onFailure: (cause) => {
        if (!this.isClosed) context.onBackgroundFailure('resolving conflicts', cause);
      },
      backoff,
    });
    this.#context = context;
    this.#host = host;
  }

  get mayHaveContested(): boolean {
    return this.#mayHaveContested;
  }

  /** Notes that a write has added a document to a list. */
  expectMore(): void {
    this.#mayHaveContested = true;
  }

  /** Handles all conflicts again, because a new rule may settle others. */
  beginAnew(): void {
    this.#seen.clear();
    this.expectMore();
    this.#beginnings += 1;
    this.#givenUp.clear();
  }

  async #run(): Promise<void> {
    if (this.#host.maySettle()) await this.#settleNew();
    const restMs = this.#restedAtMs - this.#context.clock.monotonic() - owedMsMax;
    if (restMs > 0) await this.pause(restMs);
  }

  /** The work is measured in real time, because the processor does it whatever the node's clock says. */
  #oweRest(begunMs: number): void {
    const nowMs = this.#context.clock.monotonic();
    const restedAtMs = Math.max(this.#restedAtMs, nowMs) + restPerWork * (performance.now() - begunMs);
    this.#restedAtMs = Math.min(restedAtMs, nowMs + restMsMax);
  }

  async #settleNew(): Promise<void> {
    await this.#settleListed(keyKinds.conflict);
    if (!this.#mayHaveContested) return;
    this.#mayHaveContested = false;
    let isThrough = false;
    try {
      isThrough = await this.#settleListed(keyKinds.contested);
    } finally {
      if (!isThrough) this.expectMore();
    }
  }

  /** Returns whether it has come to the end of the list. */
  async #settleListed(list: List): Promise<boolean> {
    const { keys, store } = this.#context;
    const beginnings = this.#beginnings;
    // The rule and the leader can change while a thread merges.
    const mayGoOn = () => !this.isClosed && beginnings === this.#beginnings && this.#host.maySettle();
    const from = after(keys.ofNumber(list, this.#seen.get(list) ?? 0));
    for await (const entries of store.scan(keys.range(list, from), { keysOnly: true })) {
      for (const { key } of entries) {
        const rule = this.#host.rule();
        if (rule === undefined || this.isClosed) return false;
        const sequence = numberOf(key);
        const change = store.get(keys.ofNumber(keyKinds.sequence, sequence));
        // Undefined when the document has changed since. It then comes again at a later place.
        if (change !== undefined) await this.#settleOne(decodeChange(change).id, rule, mayGoOn);
        if (!mayGoOn()) return false;
        this.#seen.set(list, sequence);
      }
    }
    return true;
  }

  async #settleOne(id: string, rule: ResolverRule, mayGoOn: () => boolean): Promise<void> {
    let attempt: Attempt = { rule, choice: 0, needed: [] };
    for (;;) {
      await yieldIfDue(`database:${this.#context.name}`);
      if (!mayGoOn()) return;
      const step = await this.#tryInTurn(id, attempt);
      if (step.kind === 'over') return;
      const next =
        step.kind === 'next'
          ? { rule, choice: attempt.choice + 1, needed: [] }
          : await this.#tryInThread(id, attempt, step);
      if (next === undefined) return;
      attempt = next;
    }
  }

  async #tryInTurn(id: string, attempt: Attempt): Promise<Step> {
    let step: Step = { kind: 'over' };
    await this.#host.rework(id, (turn) => {
      const head = turn.head(id);
      // A function that decides on writes may have come while a thread was merging.
      if (head === undefined || turn.rule !== attempt.rule || this.#isGivenUp(head)) return;
      const begunMs = performance.now();
      step = settleInTurn(turn, head, attempt, this.#host.settings());
      if (attempt.rule === 'text') this.#oweRest(begunMs);
    });
    return step;
  }

  /** Undefined when the merge has exceeded its budget. */
  async #tryInThread(id: string, attempt: Attempt, { live, sides }: Heavy): Promise<Attempt | undefined> {
    let begunMs = 0;
    try {
      if (sides === undefined) throw beyondBudget('mergeHeapMegabytesMax');
      const result = await runJob({
        tenant: `database:${this.#context.name}`,
        name: 'settleSides',
        signal: this.signal,
        read: () => {
          begunMs = performance.now();
          return { input: sides, weight: weightOf(sides) };
        },
      });
      if (result.kind === 'needs')
        return { ...attempt, needed: [...sides.ancestors.keys(), ...result.revisions] };
      if (attempt.rule === 'text') this.#oweRest(begunMs);
      return { ...attempt, made: { sides: namesOf(sides.leaves), settlement: result } };
    } catch (error) {
      if (!isBeyondBudget(error)) throw error;
      this.#givenUp.set(id, live);
      this.#context.onBackgroundFailure(`merging the sides of the document ${JSON.stringify(id)}`, error);
      return undefined;
    }
  }

  /** An edit of one side hardly makes a merge easier. Fewer sides may, and a conflict with only new sides is another one. */
  #isGivenUp(head: Head): boolean {
    const tried = this.#givenUp.get(head.id);
    if (tried === undefined) return false;
    const live = new Set(sidesOf(head.graph));
    if (live.size >= tried.length && tried.some((revision) => live.has(revision))) return true;
    this.#givenUp.delete(head.id);
    return false;
  }
}

/** The try to settle one choice of sides, with the results that threads have given so far. */
interface Attempt {
  readonly rule: ResolverRule;
  readonly choice: number;
  /** The ancestors whose contents the merge needs. */
  readonly needed: readonly Revision[];
  readonly made?: { readonly sides: string; readonly settlement: Settlement };
}

/** The merge is too much for a turn. `sides` is undefined when it is too much for a thread, too. */
interface Heavy {
  readonly kind: 'heavy';
  readonly live: readonly Revision[];
  readonly sides: Sides | undefined;
}

/** `next`: this choice has changed nothing, and a further one is left. */
type Step = { readonly kind: 'over' } | { readonly kind: 'next' } | Heavy;

function settleInTurn(turn: Turn, head: Head, attempt: Attempt, settings: ApplySettings): Step {
  const { choice, made, rule } = attempt;
  const all = someSides(turn, head);
  const deletions = deletionsOf(head)
    .map((leaf) => resolvableLeaf(turn, head, leaf))
    .filter((leaf) => rule !== 'last-write-wins' || deletesDocument(leaf));
  if (all.length === 0 || all.length + deletions.length < 2) return { kind: 'over' };
  // A revision of the last generation cannot have a child.
  if (all.some(({ revision }) => generationOf(revision) >= generationMax)) return { kind: 'over' };
  const choices = rule === 'text' && all.length > 1 ? choicesOfSides(all) : [all];
  const [leaves, next] = choices.slice(choice).map((live) => [...live, ...deletions]);
  // A document that has changed comes again.
  if (made !== undefined && made.sides !== namesOf(leaves ?? [])) {
    if (isStillUseful(head, made.settlement)) keepResolution(turn, head, made.settlement, settings);
    return { kind: 'over' };
  }
  if (leaves === undefined) return { kind: 'over' };
  const settlement =
    rule === 'last-write-wins'
      ? settleByTime(leaves, settings.digest)
      : (made?.settlement ??
        mergeInPlace(historyInTurn(turn, head, settings.digest), { leaves, rule, needed: attempt.needed }));
  if (settlement.kind === 'heavy') return settlement;
  if (settlement.kind === 'ended') end(turn, head, settlement.revisions, settings);
  // A document that has changed comes again, if it has further sides.
  const hasChanged = settlement.kind === 'ended' || keepResolution(turn, head, settlement, settings);
  return { kind: hasChanged || next === undefined ? 'over' : 'next' };
}

/** A tombstone that does not say so may be the end of a side that lost, beside a document that people have used ever since. */
function deletesDocument({ stamp }: ResolvableLeaf): boolean {
  return stamp !== undefined && authorOf(stamp).deletes === 'document';
}

function mergeInPlace(history: History, wanted: Wanted): Settlement | Heavy {
  const sides = gatherSides(history, wanted);
  if (sides === undefined || weightOf(sides) > inPlaceWeightMax)
    return { kind: 'heavy', sides, live: sidesOf(history.graph) };
  const result = settleSides(sides);
  if (result.kind !== 'needs') return result;
  return mergeInPlace(history, { ...wanted, needed: [...wanted.needed, ...result.revisions] });
}

function weightOf({ bytes, rule, steps }: Sides): number {
  return bytes * (rule === 'text' ? textWeight : 1) + steps;
}

function namesOf(leaves: readonly ResolvableLeaf[]): string {
  return leaves.map(({ revision }) => revision).join();
}

/** The best live leaves, at least two if there are so many. Nodes with the same leaves choose the same ones. */
function someSides(turn: Turn, head: Head) {
  const sides: ReturnType<typeof resolvableLeaf>[] = [];
  let bytes = 0;
  for (const leaf of head.graph.leaves) {
    if (leaf.deleted || sides.length === sidesTogether || (sides.length > 1 && bytes > bytesTogether)) break;
    const side = resolvableLeaf(turn, head, leaf);
    bytes += side.body.length;
    sides.push(side);
  }
  return sides;
}

/** Ends these leaves with derived tombstones, which are the same on every node. */
function end(turn: Turn, before: Head, revisions: readonly Revision[], settings: ApplySettings): void {
  const { id } = before;
  // The document comes again with the leaves that do not fit into this turn.
  for (const parent of whileRoom(turn, revisions)) {
    const head = turn.head(id) ?? before;
    const revision = derivedTombstone(parent, settings.digest);
    const node: RevisionNode = { revision, parents: [parent], deleted: true, stored: true };
    const { graph } = addRevision(head.graph, node);
    settle(turn, id, head, graph, { revision, record: { attachments: [], body: emptyBody } }, settings);
  }
}
