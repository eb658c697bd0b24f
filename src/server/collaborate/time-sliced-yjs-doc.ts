/**
 * The in-memory Yjs text of a `LiveDocument`, which people edit together. It applies edits of any size without blocking
 * the node's main thread:
 *
 * 1. Edits come as steps (document/text/split-updates.ts), and the node turns to other work between them.
 * 2. A step, and every reading of the whole text, takes time for each piece of the text. So the pieces are limited.
 * 3. Work on the text is serialized by `runExclusive`, so it never sees a half of other edits.
 * 4. A change is announced as one. In a half of it a format marker may look needless, and editors would delete it (formatting-cleanup.ts).
 *
 * Edits that follow unknown ones wait here. Yjs could keep them too, but it would apply all of them in one go.
 */

import { setImmediate } from 'node:timers/promises';
import {
  applyUpdate,
  createDeleteSet,
  createSnapshot,
  type Doc,
  decodeSnapshot,
  decodeUpdate,
  encodeStateAsUpdate,
  getState,
  type ID,
  Item,
  isDeleted,
  type Snapshot,
  snapshot,
  type Transaction,
} from 'yjs';
import { dropUnwantedTextHistory, keepsTextHistory } from '../../core/document/text/history-setting.ts';
import { findLostWords, type LostWords } from '../../core/document/text/lost-words.ts';
import {
  deletedLettersOf,
  findFormatsMovedBetween,
  findFormatsOfLateSplit,
  findLateFormats,
} from '../../core/document/text/moved-formats.ts';
import { createEmptyYjsDoc, yjsSnapshotHasAllEditsOf } from '../../core/document/text/shared-text.ts';
import {
  countValuesOfYjsItem,
  iterateYjsUpdateFragments,
  type YjsUpdateFragment,
  type YjsUpdateFragments,
} from '../../core/document/text/split-updates.ts';
import { findUnsentKeys } from '../../core/document/text/unsent-keys.ts';
import {
  subtractYjsDeletions,
  unionYjsDeletions,
  unionYjsSnapshots,
  type YjsDeletions,
} from '../../core/document/text/yjs-snapshots.ts';
import { type Tenant, yieldIfTimeSliceOver } from '../../core/runtime/time-slices.ts';
import { scheduleMergeJob } from '../../storage/database/conflicts/merge-queue.ts';
import { isFormattingCleanupOnly } from './formatting-cleanup.ts';
import {
  endYjsTransactionSignal,
  integrateYjsItemInSteps,
  type YjsIntegrationYieldValue,
} from './incremental-insert.ts';

/** Yjs tidies up after a transaction, for each piece that the transaction has inserted or deleted. */
const piecesAtOnce = 100;
const transactionMs = 2;
const longMs = 20;
/** Each transaction makes several lists of all authors. */
const piecesOfAuthor = 4;
/** About the heap that Yjs needs for a piece, apart from its characters. */
const pieceBytes = 250;

/** A step that has to wait until the text has more than `clock` edits of an author. */
interface PendingStep {
  readonly step: YjsUpdateFragment;
  readonly client: number;
  readonly clock: number;
}

/** The ranges that a transaction has deleted, each with its author. */
type Deleted = readonly [number, NonNullable<ReturnType<Snapshot['ds']['clients']['get']>>[number]];

export interface YjsEditOriginAndTenant {
  /** The origin of the transactions. */
  readonly origin: unknown;
  readonly tenant: Tenant;
  /** The state vector of a sender whose edits have all its deletions. Lost words are then read as that sender showed them. */
  readonly known?: ReadonlyMap<number, number> | undefined;
  /** The sender is an editor that was not connected. */
  readonly isReturningEditor?: boolean;
  /** Throws when the remaining steps have to be left out. @param spentMs the time that the earlier ones took */
  readonly mustGoOn?: (spentMs: number) => void;
}

/** What one call of {@link TimeSlicedYjsDoc.apply} has done. */
export interface AppliedTextChange {
  readonly origin: unknown;
  /** One for each transaction. */
  readonly updates: readonly Uint8Array[];
  /** The state vector of the text without the change. */
  readonly before: Map<number, number>;
  /** Whether it has only deleted needless format markers, which is no edit of a person. */
  readonly isFormattingCleanup: boolean;
  /** The words that have gone with a block, although the edits did not delete them. */
  readonly lost: readonly LostWords[];
}

/** @throws RangeError when the bytes are no edits; TercetError when they are too many for a thread */
export async function scheduleYjsUpdateSplitJob(
  updates: readonly Uint8Array[],
  tenant: Tenant,
  name: 'splitYjsUpdates' | 'splitYjsUpdatesOfEditor' = 'splitYjsUpdates',
): Promise<YjsUpdateFragments> {
  const weight = updates.reduce((sum, { length }) => sum + length, 0);
  const steps = await scheduleMergeJob({ tenant, name, read: () => ({ input: updates, weight }) });
  if (steps === undefined) throw new RangeError('the bytes are no edits of Yjs');
  return steps;
}

export class TimeSlicedYjsDoc {
  readonly doc: Doc = createEmptyYjsDoc();
  #queueTail = Promise.resolve();
  readonly #pending = new Set<PendingStep>();
  #pendingBytes = 0;
  #values = 0;
  #bytes = 0;
  /** A format that is on its way may still name them. */
  #droppedLetters = createDeleteSet();
  readonly #onChange: (change: AppliedTextChange) => void;
  /** The transactions of the change that is being applied. */
  #partial: { readonly before: AppliedTextChange['before']; readonly updates: Uint8Array[] } | undefined;
  /** What that change has deleted, and the deletions among the waiting steps that it has tried again. */
  readonly #deletions = { made: [] as YjsDeletions[], retried: [] as YjsDeletions[] };

  constructor(onChange: (change: AppliedTextChange) => void = () => {}) {
    this.#onChange = onChange;
    this.doc.on('update', (update, _origin, _doc, { beforeState, deleteSet }) => {
      this.#bytes += update.length;
      this.#partial ??= { before: beforeState, updates: [] };
      this.#partial.updates.push(update);
      if (deleteSet.clients.size > 0) this.#deletions.made.push(deleteSet);
    });
  }

  /** The runs of characters that were typed together, with everything else that costs as much time. */
  get pieces(): number {
    let pieces = this.#values + this.#pending.size;
    for (const { length } of this.doc.store.clients.values()) pieces += length + piecesOfAuthor;
    return pieces;
  }

  get hasPendingEdits(): boolean {
    return this.#pending.size > 0;
  }

  /** At least the size of the state. */
  get bytes(): number {
    return this.#bytes + this.#pendingBytes;
  }

  get memoryBytes(): number {
    return this.bytes + this.pieces * pieceBytes;
  }

  isLongerThan(bytes: number): boolean {
    // Edits need less space together than one by one.
    if (this.bytes > bytes) this.#bytes = encodeStateAsUpdate(this.doc).length;
    return this.bytes > bytes;
  }

  /** To be called within {@link runExclusive}. The dropped contents then count towards no limit. */
  dropUnwantedHistory(): void {
    if (keepsTextHistory(this.doc)) return;
    this.#droppedLetters = unionYjsDeletions([this.#droppedLetters, deletedLettersOf(this.doc)]);
    dropUnwantedTextHistory(this.doc);
    this.#bytes = encodeStateAsUpdate(this.doc).length;
    this.#values = 0;
    for (const pieces of this.doc.store.clients.values())
      for (const piece of pieces) if (piece instanceof Item) this.#values += countValuesOfYjsItem(piece);
  }

  has({ snapshot: editsSnapshot }: YjsUpdateFragments): boolean {
    return yjsSnapshotHasAllEditsOf(snapshot(this.doc), decodeSnapshot(editsSnapshot));
  }

  /** Runs work after all earlier work. Typing waits meanwhile, so the work must wait for nothing but time slices. */
  runExclusive<Result>(tenant: Tenant, work: () => Result | Promise<Result>): Promise<Result> {
    const result = this.#queueTail.then(() => yieldIfTimeSliceOver(tenant)?.then(work) ?? work());
    // The caller gets the failure.
    const end = () => {};
    this.#queueTail = result.then(end, end);
    return result;
  }

  /** To be called within {@link runExclusive}. If it throws, the text keeps the earlier steps. */
  async apply(edits: YjsUpdateFragments, source: YjsEditOriginAndTenant): Promise<void> {
    // Steps that have waited may become a part of this change.
    const kind = {
      origin: source.origin,
      isFormattingCleanup: this.#pending.size === 0 && isFormattingCleanupOnly(this.doc, edits),
    };
    try {
      await this.#applyInSlices(edits, source);
    } finally {
      const change = this.#partial;
      this.#partial = undefined;
      const lost = this.#takeLostWords(edits, source, change?.before);
      if (change !== undefined && !this.doc.isDestroyed) this.#onChange({ ...change, ...kind, lost });
    }
  }

  /** @param before undefined when the edits have changed nothing */
  #takeLostWords(
    edits: YjsUpdateFragments,
    source: YjsEditOriginAndTenant,
    before: AppliedTextChange['before'] | undefined,
  ): readonly LostWords[] {
    const { isReturningEditor, known } = source;
    const [made, retried] = [unionYjsDeletions(this.#deletions.made.splice(0)), this.#deletions.retried.splice(0)];
    if (before === undefined) return [];
    const moved = this.#findMovedFormats(edits, source, before, made);
    if (made.clients.size === 0 && !isReturningEditor) return moved;
    const [own, awaited] = [decodeSnapshot(edits.snapshot).ds, unionYjsDeletions(retried)];
    const sent = unionYjsDeletions([own, awaited]);
    // Either the sender has deleted the line, which this text showed until now, or the sender has typed into it.
    const wasShown = (letter: ID, line: ID) =>
      isDeleted(sent, line)
        ? isDeleted(made, letter)
        : letter.clock < (known?.get(letter.client) ?? 0) && !isDeleted(sent, letter);
    const hadDeleterSeen = (piece: ID, block: ID) =>
      isDeleted(sent, block) ? isDeleted(sent, piece) : piece.clock < (before.get(piece.client) ?? 0);
    const lost = findLostWords(this.doc, subtractYjsDeletions(made, sent), {
      joined: this.doc,
      hadDeleterSeen,
      wasShown,
    });
    if (!isReturningEditor) return [...lost, ...moved];
    const unsent = findUnsentKeys(this.doc, { before, made, sent: subtractYjsDeletions(own, awaited) });
    return [...lost, ...moved, ...unsent];
  }

  #findMovedFormats(
    edits: YjsUpdateFragments,
    { isReturningEditor, known }: YjsEditOriginAndTenant,
    before: AppliedTextChange['before'],
    made: YjsDeletions,
  ): readonly LostWords[] {
    const { doc } = this;
    if (before.size === 0) return [];
    const update = { before, made, dropped: this.#droppedLetters };
    if (known === undefined) return [...findFormatsOfLateSplit(doc, update), ...findLateFormats(doc, update)];
    const here = createSnapshot(subtractYjsDeletions(snapshot(doc).ds, made), before);
    // An editor may have typed more since it told its state vector.
    const sender = unionYjsSnapshots([
      decodeSnapshot(edits.snapshot),
      createSnapshot(createDeleteSet(), new Map(known)),
    ]);
    return [
      ...findFormatsMovedBetween(doc, doc, here, sender),
      ...findFormatsMovedBetween(doc, doc, sender, here),
      ...(isReturningEditor ? findLateFormats(doc, update, sender.ds) : []),
    ];
  }

  async #applyInSlices(edits: YjsUpdateFragments, { mustGoOn, origin, tenant }: YjsEditOriginAndTenant): Promise<void> {
    const steps = this.#applySteps(edits);
    const unannounced: Deleted[] = [];
    let [isDone, spentMs] = [false, 0];
    while (!this.doc.isDestroyed) {
      const begunMs = performance.now();
      if (unannounced.length === 0) mustGoOn?.(spentMs);
      this.doc.transact((transaction) => {
        try {
          if (unannounced.length === 0) isDone = takeSome(steps);
          keepSomeDeletions(transaction, unannounced);
        } finally {
          // Nobody observes the text here. Yjs would also remove needless formats, which the editors do by themselves.
          transaction.changed.clear();
        }
      }, origin);
      if (isDone && unannounced.length === 0) return;
      const tookMs = performance.now() - begunMs;
      spentMs += tookMs;
      // A tenant can get two slices in a row.
      if (tookMs > longMs) await setImmediate();
      await yieldIfTimeSliceOver(tenant);
    }
  }

  /** Applies one step at most for each call of `next`. */
  *#applySteps(edits: YjsUpdateFragments): Generator<YjsIntegrationYieldValue> {
    for (const step of iterateYjsUpdateFragments(edits)) yield* this.#try(step);
    for (let isAgain = true; isAgain;) {
      isAgain = false;
      for (const waiting of this.#pending) {
        if (getState(this.doc.store, waiting.client) <= waiting.clock) continue;
        isAgain = true;
        this.#pending.delete(waiting);
        this.#pendingBytes -= waiting.step.update.length;
        this.#deletions.retried.push(decodeUpdate(waiting.step.update).ds);
        yield* this.#try(waiting.step);
      }
    }
  }

  *#try(step: YjsUpdateFragment): Generator<YjsIntegrationYieldValue> {
    const { author, update, values } = step;
    const { store } = this.doc;
    const known = getState(store, author);
    if (!(yield* integrateYjsItemInSteps(this.doc, update))) applyUpdate(this.doc, update);
    if (getState(store, author) > known) this.#values += values;
    if (store.pendingDs === null && store.pendingStructs === null) return yield;
    const [[client, clock] = [author, known]] = store.pendingStructs?.missing ?? [];
    [store.pendingDs, store.pendingStructs] = [null, null];
    // A copy, so that the step does not keep all the other ones in memory.
    this.#pending.add({ step: { ...step, update: update.slice() }, client, clock });
    this.#pendingBytes += update.length;
    yield;
  }
}

/** Returns whether no step is left. */
function takeSome(steps: Iterator<YjsIntegrationYieldValue>): boolean {
  const endsAtMs = performance.now() + transactionMs;
  for (let left = piecesAtOnce; left > 0 && performance.now() < endsAtMs; left--) {
    const { done, value } = steps.next();
    if (done === true) return true;
    if (value === endYjsTransactionSignal) break;
  }
  return false;
}

/** One step can delete all pieces of the text. The transaction then announces some, and leaves the others to the next ones. */
function keepSomeDeletions({ _mergeStructs, deleteSet: { clients } }: Transaction, unannounced: Deleted[]): void {
  for (const [client, ranges] of clients) for (const range of ranges) unannounced.push([client, range]);
  clients.clear();
  for (const [client, range] of unannounced.splice(-piecesAtOnce))
    clients.set(client, [...(clients.get(client) ?? []), range]);
  // Joining these pieces with their neighbours only saves memory.
  _mergeStructs.splice(2 * piecesAtOnce);
}
