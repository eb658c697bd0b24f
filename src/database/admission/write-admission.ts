/**
 * Leads the writes of a database through its checks, and hands those that pass to the strategy (writing/writes.ts). The database calls
 * it behind its gate. A text gets its CRDT state first, then validation functions judge the write, and then it has to fit into the size.
 */

import type { Revision } from '../../document/graph/revision.ts';
import { failure, type TercetError } from '../../errors/errors.ts';
import type { DatabaseContext } from '../context.ts';
import type { Database } from '../database.ts';
import type { Author, DesignText, DocumentEdit, EditOutcome, ReplicatedRevision } from '../model.ts';
import { TextStates, withStates } from '../text/text-states.ts';
import type { Transaction } from '../writing/transaction.ts';
import type { Turn } from '../writing/turn.ts';
import { isUnjudged } from '../writing/unjudged.ts';
import type { LocalWrite, WriteOptions, Writes } from '../writing/writes.ts';
import { proposedByEdit, proposedByReplication } from './proposals.ts';
import { type Room, SizeLimit } from './size-limit.ts';
import { Validation } from './validation.ts';

export class WriteAdmission {
  readonly validation: Validation;
  readonly #context: DatabaseContext;
  readonly #database: Database;
  readonly #writes: Writes;
  #size: SizeLimit | undefined;

  constructor(context: DatabaseContext, database: Database, writes: Writes, designs: readonly DesignText[]) {
    this.validation = new Validation(context, database, designs);
    this.#context = context;
    this.#database = database;
    this.#writes = writes;
  }

  edit(edits: readonly DocumentEdit[], options: WriteOptions): Promise<EditOutcome[]> {
    if (edits.length !== 1 || this.#database.hasValidation) return this.#editJudged(edits, options);
    // Nearly every single edit needs neither a function nor a thread, and its turn tells if it does.
    return this.#withinSize(edits, options, (fitting) => this.#writes.edit(fitting, options)).then((outcomes) =>
      isUnjudged(outcomes[0]!) ? this.#editJudged(edits, options) : outcomes,
    );
  }

  #editJudged(edits: readonly DocumentEdit[], options: WriteOptions): Promise<EditOutcome[]> {
    const states = new TextStates(this.#context.name);
    return this.validation.write(withStates(edits, states), {
      propose: this.#propose,
      write: (judged) => this.#withinSize(judged, options, (fitting) => this.#writes.edit(fitting, options)),
      settled: (ids) =>
        states.areWanted ? states.prepare(ids).then(() => this.#writes.settled?.(ids)) : this.#writes.settled?.(ids),
    });
  }

  async transact(transaction: Transaction, options: WriteOptions): Promise<readonly Revision[]> {
    const transact = this.#writes.transact?.bind(this.#writes);
    if (transact === undefined) throw failure('bad_request', 'A transaction needs a single-leader database.');
    const states = new TextStates(this.#context.name);
    const [edits, reads] = [[...withStates(transaction.edits, states)], transaction.reads];
    // One round is enough, unless a design document changes in between, or a text needs its state.
    for (let isAgain = false; ; isAgain = true) {
      if (isAgain || this.#database.hasValidation) await this.#writes.settled?.(edits.map(({ id }) => id));
      const { judged, refusal } = await this.validation.judgeAll(edits, this.#propose);
      const write = () => transact({ edits: judged, reads }, options);
      options.room?.unreserve();
      const outcome = await (this.#sizeFor(edits[0]?.author)?.all(judged, write) ?? write());
      // Without the states, a transaction cannot tell whether it was made before.
      if (outcome.kind !== 'written' && states.areWanted) {
        await states.prepare(edits.map(({ id }) => id));
        continue;
      }
      if (outcome.kind === 'failed') throw outcome.error;
      if (outcome.kind !== 'unjudged') return outcome.revisions;
      // A conflict goes before a refusal, because the client may write something else once it has read again.
      if (refusal !== undefined) throw refusal;
    }
  }

  insert(revisions: readonly ReplicatedRevision[], options: WriteOptions): Promise<EditOutcome[]> {
    return this.validation.write(revisions, {
      propose: proposedByReplication,
      write: (judged) => this.#withinSize(judged, options, (fitting) => this.#writes.insert(fitting, options)),
      settled: (ids) => this.#writes.settled?.(ids),
    });
  }

  writeLocal(local: LocalWrite, options: WriteOptions): Promise<string> {
    const write = () => this.#writes.writeLocal(local, options);
    const change = { id: local.id, body: local.body, isOfReader: options.isOfReader === true };
    return this.#sizeFor(options.author)?.local(change, write) ?? write();
  }

  async refusalOf(edit: DocumentEdit): Promise<TercetError | undefined> {
    const states = new TextStates(this.#context.name);
    for (;;) {
      const { refusal } = await this.validation.judgeAll<DocumentEdit>([{ ...edit, states }], this.#propose);
      if (!states.areWanted) return refusal ?? states.refusal;
      await states.prepare([edit.id]);
    }
  }

  /** Shows validation functions what an edit would make of its document. */
  readonly #propose = (turn: Turn, edit: DocumentEdit) => proposedByEdit(turn, edit, this.#database.applySettings());

  /** Room for the contents of a user's request. Undefined: there is no size, or another node decides on writes. */
  room(): Room | undefined {
    return this.#writes.decidesHere?.() === false ? undefined : this.#sizeLimit()?.room();
  }

  /** See SizeLimit.indexBytesMax. Undefined: indexes may have any size. */
  indexBytesMax(options: { readonly isAnew: boolean }): Promise<number> | undefined {
    return this.#sizeLimit()?.indexBytesMax(options);
  }

  /** The writes of one call have one author. */
  #withinSize<Write extends DocumentEdit | ReplicatedRevision>(
    writes: readonly Write[],
    { room }: WriteOptions,
    write: (fitting: readonly Write[]) => Promise<EditOutcome[]>,
  ): Promise<EditOutcome[]> {
    room?.unreserve();
    return this.#sizeFor(writes[0]?.author)?.some(writes, write) ?? write(writes);
  }

  #sizeFor(author: Author | undefined): SizeLimit | undefined {
    return author === undefined || author.isAdmin ? undefined : this.#sizeLimit();
  }

  /** A size that was taken away may come back, so its count goes on. */
  noteStored(bytes: () => number): void {
    if (!this.#database.isRetired) (this.#size ?? this.#sizeLimit())?.stored(bytes());
  }

  async idle(): Promise<void> {
    await this.#size?.idle();
  }

  #sizeLimit(): SizeLimit | undefined {
    if (this.#database.bytesMax === undefined) return undefined;
    this.#size ??= new SizeLimit(this.#context, {
      database: this.#database,
      settled: (ids) => this.#writes.settled?.(ids),
      compact: () => this.#database.compactor.request(),
    });
    return this.#size;
  }
}
