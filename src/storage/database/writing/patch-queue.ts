/**
 * Turns the patches of a database into ordinary edits, under every strategy. Patches that arrive while their document is being
 * written form its next round: a chain of edits in one call, and so one entry of a log.
 *
 *     patches K, L, M ──► read the winner 4-a ──► edits of 4-a, 5-K… and 6-L… ──► Database.edit
 *
 * 1. Each edit names its base, so it is a conflict if another write came between, or an earlier edit of the chain was refused. Its
 *    patch then joins the next round. Nothing is locked while functions validate.
 * 2. A patch is refused only by a stored document that was current after the patch arrived. A deposed leader refuses none.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import type { Database } from '../database.ts';
import type { DocumentEdit, WriteUserContext } from '../model.ts';
import type { DocumentHead } from '../storage/records.ts';
import { applyDocumentEdit } from './apply-writes.ts';
import { findEarlierPatchAttempt, type PatchAttempt, patchReceiptOf } from './patch-attempts.ts';
import { takeUntilBatchFull } from './write-batch-cost.ts';
import type { DatabaseWriteOptions, DatabaseWritePath } from './write-path.ts';

/** A round stays within one entry of a log, and within one call of the validation functions. */
const roundPatchesMax = 128;
const roundBytesMax = 250_000;

export interface DocumentPatch extends PatchAttempt, Pick<DocumentEdit, 'follows' | 'id' | 'isOutsideApp'> {
  readonly author: WriteUserContext;
  /** Gives the canonical body after the patch. It may run several times. @throws TercetError */
  readonly change: (body: Uint8Array) => Promise<Uint8Array>;
}

interface WaitingPatch {
  readonly patch: DocumentPatch;
  readonly options: DatabaseWriteOptions;
  readonly resolve: (revision: RevisionId) => void;
  readonly reject: (cause: unknown) => void;
  /** Whether the replica was current after the patch arrived (2). */
  mayBeRefused: boolean;
}

export class PatchQueue {
  readonly #database: Database;
  readonly #writePath: DatabaseWritePath;
  /** By the id of the document, in the order of arrival. */
  readonly #waiting = new Map<string, Set<WaitingPatch>>();

  constructor(database: Database, writePath: DatabaseWritePath) {
    this.#database = database;
    this.#writePath = writePath;
  }

  patch(patch: DocumentPatch, options: DatabaseWriteOptions): Promise<RevisionId> {
    return new Promise((resolve, reject) => {
      const waiting = { patch, options, resolve, reject, mayBeRefused: false };
      const queue = this.#waiting.get(patch.id);
      if (queue === undefined) void this.#drain(patch.id, new Set([waiting]));
      else queue.add(waiting);
    });
  }

  async #drain(id: string, queue: Set<WaitingPatch>): Promise<void> {
    this.#waiting.set(id, queue);
    for (let patchesMax = roundPatchesMax; queue.size > 0;) {
      try {
        await this.#writePath.whenCommitted?.([id]);
        const end = await this.#runRound(id, queue, this.#nextRound(queue, patchesMax));
        // A refusal wastes the rest of its chain, and further ones often follow, as when a stock is sold out.
        patchesMax = end === 'refused' ? 1 : Math.min(2 * patchesMax, roundPatchesMax);
      } catch (cause) {
        // The node cannot read the document, and no patch of the queue is on its way.
        for (const { reject } of queue) reject(cause);
        queue.clear();
      }
    }
    this.#waiting.delete(id);
  }

  async #runRound(id: string, queue: Set<WaitingPatch>, round: readonly WaitingPatch[]): Promise<'refused' | 'done'> {
    const first = round[0]!;
    let edits: readonly DocumentEdit[];
    try {
      edits = await this.#editsOf(id, round);
    } catch (refusal) {
      if (first.mayBeRefused) {
        queue.delete(first);
        first.reject(refusal);
        return 'done';
      }
      await this.#database.readable(id);
      for (const waiting of round) waiting.mayBeRefused = true;
      return 'done';
    }
    const written = round.slice(0, edits.length);
    const outcomes = await this.#write(written, edits).catch((error: TercetError) =>
      edits.map(() => ({ kind: 'thrown', error }) as const),
    );
    for (const [at, outcome] of outcomes.entries()) {
      // An edit behind a failed one was judged by a body that the document never had.
      const mayBeMisjudged = at > 0 && outcomes[at - 1]!.kind === 'failed';
      const isUndone = outcome.kind === 'failed' && outcome.error.writeOutcome === 'did_not_happen';
      if (isUndone && (mayBeMisjudged || outcome.error.code === 'conflict')) continue;
      queue.delete(written[at]!);
      if (outcome.kind === 'written') written[at]!.resolve(outcome.revision);
      else written[at]!.reject(outcome.error);
    }
    return outcomes.some((outcome) => outcome.kind === 'failed' && outcome.error.code !== 'conflict')
      ? 'refused'
      : 'done';
  }

  /** The first patches that can share a call. Quotas exempt admins, and validation takes its time from the call's author. */
  #nextRound(queue: ReadonlySet<WaitingPatch>, patchesMax: number): WaitingPatch[] {
    if (queue.size === 1) return [...queue];
    // Without one log, a replica takes a chain for a conflict if the stemmed history does not reach back to its own leaf.
    const chainMax = this.#database.preview((batch) => batch.isSingleLeader)
      ? patchesMax
      : Math.min(patchesMax, Math.ceil(this.#database.revisionsLimit() / 32));
    const mannerOf = ({ options: { ack, quorum }, patch: { author } }: WaitingPatch) =>
      JSON.stringify([ack, quorum, author.isAdmin, this.#database.hasValidation && author.name]);
    const round: WaitingPatch[] = [];
    for (const next of queue) {
      if (round.length >= chainMax || round.some(({ patch }) => patch.key === next.patch.key)) break;
      if (round.length > 0 && mannerOf(next) !== mannerOf(round[0]!)) break;
      round.push(next);
    }
    return round;
  }

  /** The edits of the first patches. A repetition or a refusal waits until it is the first. @throws the refusal of the first patch */
  async #editsOf(id: string, round: readonly WaitingPatch[]): Promise<readonly DocumentEdit[]> {
    const database = this.#database;
    const head = database.preview((batch) => batch.head(id));
    if (head === undefined) throw failure('not_found', 'missing');
    const edits: DocumentEdit[] = [];
    let bytes = 0;
    for (const { patch } of round) {
      try {
        await yieldIfTimeSliceOver(`database:${database.name}`);
        const edit = await this.#editOf(patch, head, edits.at(-1)?.body ?? head.body);
        if (edit.patch === 'repeated') return edits.length === 0 ? [edit] : this.#chained(edits);
        edits.push(edit);
        bytes += edit.body.length;
        if (bytes > roundBytesMax) break;
      } catch (refusal) {
        if (edits.length === 0) throw refusal;
        break;
      }
    }
    return this.#chained(edits);
  }

  async #editOf(patch: DocumentPatch, head: DocumentHead, before: Uint8Array): Promise<DocumentEdit> {
    const { author, follows, id, isOutsideApp, key: idempotencyKey } = patch;
    const earlier = this.#database.preview((batch) => findEarlierPatchAttempt(this.#database, batch, head, patch));
    switch (earlier.kind) {
      // The write path stores nothing, but waits for the replicas that this attempt asks for.
      case 'made':
        return {
          id,
          base: earlier.revision,
          deleted: false,
          body: new Uint8Array(),
          attachments: [],
          patch: 'repeated',
        };
      case 'maybe_elsewhere':
        throw failure(
          'write_outcome_unknown',
          'Another node may have made this patch. Read the document: a new call of the patch could count again.',
        );
      // Every refusal of a retry has an unknown outcome. This one also tells the client that another retry is in vain.
      case 'forgotten':
        throw failure(
          patch.isRetry ? 'precondition_failed' : 'write_outcome_unknown',
          "The document's history does not tell whether an earlier attempt has made this patch. Read the document.",
          { subcode: 'history_too_short' },
        );
      case 'none': {
        if (head.deleted) throw failure('not_found', 'deleted');
        const body = await patch.change(before);
        const attachments = head.attachments.map(({ name }) => ({ kind: 'keep', name }) as const);
        const writer = { author, follows, idempotencyKey, isOutsideApp, user: author.name };
        return { id, base: head.winner, deleted: false, body, attachments, ...writer, patch: 'new' };
      }
    }
  }

  /** Gives each edit the revision of the one before it as its base. The chain ends where that revision would have another body. */
  #chained(edits: readonly DocumentEdit[]): readonly DocumentEdit[] {
    if (edits.length === 1) return edits;
    return this.#database.preview((batch) => {
      const chain = [edits[0]!];
      for (const next of takeUntilBatchFull(batch, edits.slice(1))) {
        const last = chain.at(-1)!;
        const outcome = applyDocumentEdit(batch, { ...last, author: undefined }, this.#database.applySettings());
        const head = batch.head(last.id);
        if (outcome.kind === 'failed' || head?.winner !== outcome.revision || Buffer.compare(head.body, last.body))
          break;
        chain.push({ ...next, base: outcome.revision });
      }
      return chain;
    });
  }

  async #write(round: readonly WaitingPatch[], edits: readonly DocumentEdit[]) {
    const { ack, quorum } = round[0]!.options;
    const storing = edits.flatMap(({ author, patch }, at) => {
      const receipt = patch === 'new' && patchReceiptOf(round[at]!.patch, edits[0]!.base!);
      return receipt ? this.#database.replaceLocal(receipt, { ack, author }) : [];
    });
    if (storing.length > 0) await Promise.all(storing);
    return this.#database.edit(edits, {
      ack,
      ...(quorum && { quorum }),
      onReceipt(receipt) {
        for (const { options } of round) options.onReceipt?.(receipt);
      },
      onQuorum(receipt) {
        for (const { options } of round) options.onQuorum?.(receipt);
      },
    });
  }
}
