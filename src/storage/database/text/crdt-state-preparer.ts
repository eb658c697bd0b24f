/**
 * Computes the Yjs CRDT state that is stored with an edit of a shared text (document/text/shared-text.ts), for the
 * write path of a database. That can take seconds, and a write batch cannot wait. So a batch does only a little of it.
 * It sends the other edits back like writes that must be validated again, and they return with their states:
 *
 *     edit ──► batch: too much ──► a thread makes the state ──► batch: written
 */

import { mayNeedCrdtState } from '../../../core/document/text/shared-text.ts';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import { type AttachCrdtStateInput, executeMergeJob, type MergeJobResult } from '../conflicts/merge-jobs.ts';
import {
  isMergeBudgetError,
  mainThreadMergeJobWeightMax,
  scheduleMergeJob,
  textMergeWeightPerByte,
} from '../conflicts/merge-queue.ts';
import type { DocumentEdit } from '../model.ts';
import { asBuffer } from '../storage/records.ts';
import { retryAfterValidationError } from '../writing/validation-pending.ts';
import type { WriteBatch } from '../writing/write-batch.ts';

/** The weight of the texts that each batch has worked on. */
const spent = new WeakMap<WriteBatch, number>();
/** The replaced bodies of the edits that wait are in memory. Beyond this size, further edits wait for the next round. */
const waitingBytesMax = 16_000_000;

type BodyOrError = Uint8Array | TercetError;

export class CrdtStatePreparer {
  /** The error of an edit whose state could not be made. */
  refusal: TercetError | undefined;
  readonly #database: string;
  /** By the id of the document, the body of the edit, and then everything else that the state depends on. */
  #made: Map<string, Map<Uint8Array, Map<string, BodyOrError>>> | undefined;
  readonly #wanted: { readonly id: string; readonly key: string; readonly edit: AttachCrdtStateInput }[] = [];
  #wantedBytes = 0;

  constructor(database: string) {
    this.#database = database;
  }

  /** Whether an edit was sent back since the last {@link prepare}. */
  get areWanted(): boolean {
    return this.#wanted.length > 0;
  }

  /** The body with its state, or the error with which the edit leaves the batch. */
  bodyOf(batch: WriteBatch, { base, id }: Pick<DocumentEdit, 'base' | 'id'>, edit: AttachCrdtStateInput): BodyOrError {
    const key = `${base} ${edit.before !== undefined} ${edit.writer}`;
    const made = this.#made?.get(id)?.get(edit.edited)?.get(key);
    if (made !== undefined) return made;
    // The texts of a request are written in their order.
    const inline = this.areWanted ? undefined : tryAddCrdtStateOnMainThread(batch, edit);
    if (inline !== undefined) return inline;
    if (this.#wantedBytes < waitingBytesMax) {
      this.#wanted.push({ id, key, edit });
      this.#wantedBytes += edit.before?.length ?? 0;
    }
    return retryAfterValidationError;
  }

  /** Makes the states of the edits that were sent back. @param left the documents that are not written yet */
  async prepare(left: readonly string[]): Promise<void> {
    const all = new Map(left.map((id) => [id, this.#made?.get(id) ?? new Map<Uint8Array, Map<string, BodyOrError>>()]));
    this.#made = all;
    this.#wantedBytes = 0;
    for (const { edit, id, key } of this.#wanted.splice(0)) {
      const ofDocument = all.get(id);
      if (ofDocument === undefined) continue;
      const made = ofDocument.get(edit.edited) ?? new Map<string, BodyOrError>();
      ofDocument.set(edit.edited, made);
      if (!made.has(key)) made.set(key, await this.#make(edit));
    }
  }

  async #make(edit: AttachCrdtStateInput): Promise<BodyOrError> {
    try {
      const tenant = `database:${this.#database}` as const;
      const read = () => ({ input: edit, weight: weightOf(edit) });
      return toBodyOrError(await scheduleMergeJob({ tenant, name: 'attachCrdtState', read }));
    } catch (error) {
      if (!isMergeBudgetError(error)) throw error;
      this.refusal = error;
      return error;
    }
  }
}

/** Undefined when the batch cannot afford the state. */
export function tryAddCrdtStateOnMainThread(batch: WriteBatch, edit: AttachCrdtStateInput): BodyOrError | undefined {
  const weight = (spent.get(batch) ?? 0) + weightOf(edit);
  if (weight > mainThreadMergeJobWeightMax) return undefined;
  spent.set(batch, weight);
  return toBodyOrError(executeMergeJob({ name: 'attachCrdtState', input: edit }));
}

function toBodyOrError(result: MergeJobResult<'attachCrdtState'>): BodyOrError {
  return 'refusal' in result ? failure('bad_request', result.refusal) : result;
}

/** Copies each edit only when it is taken, so that the taker can pause within a long list. */
export function* attachCrdtPreparerToEdits(
  edits: readonly DocumentEdit[],
  states: CrdtStatePreparer,
): Iterable<DocumentEdit> {
  // A spread that adds a field would give each copy a hidden class of its own, and make every reader of edits slow.
  for (const edit of edits) {
    const { attachments, author, base, body, deleted, follows, id, idempotencyKey, passed, requestKey, sides, user } =
      edit;
    const own = {
      id,
      base,
      deleted,
      body,
      attachments,
      user,
      idempotencyKey,
      requestKey,
      follows,
      author,
      passed,
      sides,
      firstAttemptMs: edit.firstAttemptMs,
      upgrade: edit.upgrade,
      isOutsideApp: edit.isOutsideApp,
      patch: edit.patch,
      states,
    };
    yield own satisfies Record<keyof DocumentEdit, unknown>;
  }
}

export function editMayNeedCrdtState({ always, before, edited }: AttachCrdtStateInput): boolean {
  return mayNeedCrdtState(edited, before, always, (body, name) => asBuffer(body).includes(name as Buffer));
}

/** One comparison of texts takes half as long as a merge. */
function weightOf({ before, edited }: AttachCrdtStateInput): number {
  return ((edited.length + (before?.length ?? 0)) * textMergeWeightPerByte) / 2;
}
