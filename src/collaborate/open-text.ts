/**
 * The text of a page in memory. It takes edits of any size without holding the main thread:
 *
 * 1. Edits come as steps (document/text/edit-steps.ts), and the node turns to other work between them.
 * 2. A step, and every reading of the whole text, takes time for each piece of the text. So the pieces are limited.
 * 3. Work on the text takes turns. Work in a turn does not see a half of other edits.
 * 4. A change is announced whole. In a half of it a format mark may look needless, and editors would delete it (needless-marks.ts).
 *
 * Edits that follow unknown ones wait here. Yjs could keep them too, but it would apply all of them in one go.
 */

import { setImmediate } from 'node:timers/promises';
import {
  applyUpdate,
  type Doc,
  decodeSnapshot,
  encodeStateAsUpdate,
  getState,
  type Snapshot,
  snapshot,
  type Transaction,
} from 'yjs';
import { runJob } from '../database/conflicts/merge-queue.ts';
import { type EditSteps, type Step, stepsIn } from '../document/text/edit-steps.ts';
import { emptyText, includes } from '../document/text/live-text.ts';
import { type Tenant, yieldIfDue } from '../runtime/time-slices.ts';
import { addFarPiece, endOfTransaction, type Pause } from './far-pieces.ts';
import { isTidying } from './needless-marks.ts';

/** Yjs tidies up after a transaction, for each piece that the transaction has inserted or deleted. */
const piecesAtOnce = 100;
const transactionMs = 2;
const longMs = 20;
/** Each transaction makes several lists of all authors. */
const piecesOfAuthor = 4;
/** About the heap that Yjs needs for a piece, apart from its characters. */
const pieceBytes = 250;

/** A step that has to wait until the text has more than `clock` edits of an author. */
interface Unplaced {
  readonly step: Step;
  readonly client: number;
  readonly clock: number;
}

/** The ranges that a transaction has deleted, each with its author. */
type Deleted = readonly [number, NonNullable<ReturnType<Snapshot['ds']['clients']['get']>>[number]];

export interface Source {
  /** The origin of the transactions. */
  readonly origin: unknown;
  readonly tenant: Tenant;
  /** Throws when the remaining steps have to be left out. @param spentMs the time that the earlier ones took */
  readonly mustGoOn?: (spentMs: number) => void;
}

/** What one call of {@link OpenText.apply} has done. */
export interface Change {
  readonly origin: unknown;
  /** One for each transaction. */
  readonly updates: readonly Uint8Array[];
  /** The state vector of the text without the change. */
  readonly before: Map<number, number>;
  /** Whether it has only deleted needless format marks, which is no edit of a person. */
  readonly isTidying: boolean;
}

/** @throws RangeError when the bytes are no edits; TercetError when they are too many for a thread */
export async function stepsOf(updates: readonly Uint8Array[], tenant: Tenant): Promise<EditSteps> {
  const weight = updates.reduce((sum, { length }) => sum + length, 0);
  const steps = await runJob({ tenant, name: 'editSteps', read: () => ({ input: updates, weight }) });
  if (steps === undefined) throw new RangeError('the bytes are no edits of Yjs');
  return steps;
}

export class OpenText {
  readonly doc: Doc = emptyText();
  #turns = Promise.resolve();
  readonly #unplaced = new Set<Unplaced>();
  #unplacedBytes = 0;
  #values = 0;
  #bytes = 0;
  readonly #onChange: (change: Change) => void;
  /** The transactions of the change that is being applied. */
  #partial: { readonly before: Change['before']; readonly updates: Uint8Array[] } | undefined;

  constructor(onChange: (change: Change) => void = () => {}) {
    this.#onChange = onChange;
    this.doc.on('update', (update, _origin, _doc, { beforeState }) => {
      this.#bytes += update.length;
      this.#partial ??= { before: beforeState, updates: [] };
      this.#partial.updates.push(update);
    });
  }

  /** The runs of characters that were typed together, with everything else that costs as much time. */
  get pieces(): number {
    let pieces = this.#values + this.#unplaced.size;
    for (const { length } of this.doc.store.clients.values()) pieces += length + piecesOfAuthor;
    return pieces;
  }

  /** At least the size of the state. */
  get bytes(): number {
    return this.#bytes + this.#unplacedBytes;
  }

  get memoryBytes(): number {
    return this.bytes + this.pieces * pieceBytes;
  }

  isLongerThan(bytes: number): boolean {
    // Edits need less room together than one by one.
    if (this.bytes > bytes) this.#bytes = encodeStateAsUpdate(this.doc).length;
    return this.bytes > bytes;
  }

  has({ reach }: EditSteps): boolean {
    return includes(snapshot(this.doc), decodeSnapshot(reach));
  }

  /** Runs work after all earlier work. Typing waits meanwhile, so the work must wait for nothing but time slices. */
  inTurn<Result>(tenant: Tenant, work: () => Result | Promise<Result>): Promise<Result> {
    const turn = this.#turns.then(() => yieldIfDue(tenant)?.then(work) ?? work());
    // The caller hears of a failure.
    const end = () => {};
    this.#turns = turn.then(end, end);
    return turn;
  }

  /** To be called in a turn. If it throws, the text keeps the earlier steps. */
  async apply(edits: EditSteps, source: Source): Promise<void> {
    // Steps that have waited may become a part of this change.
    const kind = {
      origin: source.origin,
      isTidying: this.#unplaced.size === 0 && isTidying(this.doc, edits),
    };
    try {
      await this.#applyInSlices(edits, source);
    } finally {
      const change = this.#partial;
      this.#partial = undefined;
      if (change !== undefined && !this.doc.isDestroyed) this.#onChange({ ...change, ...kind });
    }
  }

  async #applyInSlices(edits: EditSteps, { mustGoOn, origin, tenant }: Source): Promise<void> {
    const steps = this.#place(edits);
    const untold: Deleted[] = [];
    let [isDone, spentMs] = [false, 0];
    while (!this.doc.isDestroyed) {
      const begunMs = performance.now();
      if (untold.length === 0) mustGoOn?.(spentMs);
      this.doc.transact((transaction) => {
        try {
          if (untold.length === 0) isDone = takeSome(steps);
          keepSomeDeletions(transaction, untold);
        } finally {
          // Nobody observes the text here. Yjs would also remove needless formats, which the editors do by themselves.
          transaction.changed.clear();
        }
      }, origin);
      if (isDone && untold.length === 0) return;
      const tookMs = performance.now() - begunMs;
      spentMs += tookMs;
      // A tenant can get two slices in a row.
      if (tookMs > longMs) await setImmediate();
      await yieldIfDue(tenant);
    }
  }

  /** Applies one step at most for each call of `next`. */
  *#place(edits: EditSteps): Generator<Pause> {
    for (const step of stepsIn(edits)) yield* this.#try(step);
    for (let isAgain = true; isAgain; ) {
      isAgain = false;
      for (const waiting of this.#unplaced) {
        if (getState(this.doc.store, waiting.client) <= waiting.clock) continue;
        isAgain = true;
        this.#unplaced.delete(waiting);
        this.#unplacedBytes -= waiting.step.update.length;
        yield* this.#try(waiting.step);
      }
    }
  }

  *#try(step: Step): Generator<Pause> {
    const { author, update, values } = step;
    const { store } = this.doc;
    const known = getState(store, author);
    if (!(yield* addFarPiece(this.doc, update))) applyUpdate(this.doc, update);
    if (getState(store, author) > known) this.#values += values;
    if (store.pendingDs === null && store.pendingStructs === null) return yield;
    const [[client, clock] = [author, known]] = store.pendingStructs?.missing ?? [];
    [store.pendingDs, store.pendingStructs] = [null, null];
    // A copy, so that the step does not keep all the other ones in memory.
    this.#unplaced.add({ step: { ...step, update: update.slice() }, client, clock });
    this.#unplacedBytes += update.length;
    yield;
  }
}

/** Returns whether no step is left. */
function takeSome(steps: Iterator<Pause>): boolean {
  const endsAtMs = performance.now() + transactionMs;
  for (let left = piecesAtOnce; left > 0 && performance.now() < endsAtMs; left--) {
    const { done, value } = steps.next();
    if (done === true) return true;
    if (value === endOfTransaction) break;
  }
  return false;
}

/** One step can delete all pieces of the text. The transaction then announces some, and leaves the others to the next ones. */
function keepSomeDeletions({ _mergeStructs, deleteSet: { clients } }: Transaction, untold: Deleted[]): void {
  for (const [client, ranges] of clients) for (const range of ranges) untold.push([client, range]);
  clients.clear();
  for (const [client, range] of untold.splice(-piecesAtOnce))
    clients.set(client, [...(clients.get(client) ?? []), range]);
  // Joining these pieces with their neighbours only saves memory.
  _mergeStructs.splice(2 * piecesAtOnce);
}
