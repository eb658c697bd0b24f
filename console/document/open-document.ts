/** A document while a person has it open: the stored revision, the draft above it, and the writes. */

import { batch, type Signal, signal } from '@preact/signals';
import { hasStatus, isDeletion } from '../api/requests.ts';
import { type Address, readStored, type Stored, type Written, writeStored } from '../documents/stored.ts';
import { words } from '../documents/words.ts';
import { type Draft, draftOf, type Typed } from '../json/drafts.ts';
import { indented } from '../json/text.ts';
import { readHistory } from './history.ts';

/** The winner, also when it is a deletion. */
export async function readPresent(address: Address): Promise<Stored> {
  try {
    return await readStored(address);
  } catch (error) {
    if (!hasStatus(error, 404)) throw error;
    if (!isDeletion(error)) throw new Error(words().missing, { cause: error });
    return readStored(address, (await readHistory(address, 0)).rev);
  }
}

export class OpenDocument {
  readonly stored: Signal<Stored>;
  readonly draft: Signal<Draft | undefined>;
  /** The text with which the editor starts. Saving leaves it alone, so the cursor stays. */
  readonly start: Signal<{ readonly text: Typed }>;
  readonly written = signal<Written>();
  #writes: Promise<unknown> = Promise.resolve();

  constructor(stored: Stored) {
    this.stored = signal(stored);
    this.draft = draftOf('document', stored.db, stored.id);
    this.start = signal({ text: this.draft.peek()?.text ?? indented(stored.body) });
  }

  /** Whether somebody changed the body after the person began to type. */
  get isOvertaken(): boolean {
    return this.draft.value !== undefined && this.draft.value.base !== this.stored.value.body;
  }

  type(text: Typed): void {
    this.draft.value = { text, base: this.draft.value?.base ?? this.stored.value.body };
  }

  replace(body: string): void {
    this.start.value = { text: indented(body) };
    this.type(this.start.value.text);
  }

  discard(): void {
    this.draft.value = undefined;
    this.start.value = { text: indented(this.stored.value.body) };
  }

  /** Lets the draft replace the change that has overtaken it. */
  insist(): void {
    this.draft.value &&= { ...this.draft.value, base: this.stored.value.body };
  }

  /** Writes nothing while the draft is overtaken. */
  save(): Promise<void> {
    return this.#enqueueWrite(async () => {
      try {
        await this.#writeDraft();
      } catch (error) {
        if (!hasStatus(error, 409)) throw error;
        await this.#refresh();
        // The other change may have left the body alone, as an attachment does.
        await this.#writeDraft();
      }
    });
  }

  /** Another write to the document, beside the draft. */
  change(write: (stored: Stored) => Promise<unknown>): Promise<unknown> {
    return this.#enqueueWrite(() => write(this.stored.value).finally(() => this.#refresh()));
  }

  /** Each write needs the revision of the one before. */
  #enqueueWrite<T>(write: () => Promise<T>): Promise<T> {
    const queued = this.#writes.then(write, write);
    this.#writes = queued;
    return queued;
  }

  async #writeDraft(): Promise<void> {
    const [sent, over] = [this.draft.value, this.stored.value];
    if (sent === undefined || this.isOvertaken) return;
    const written = await writeStored({ ...over, rev: over.isDeleted ? undefined : over.rev }, String(sent.text));
    const stored = await readStored(over, written.rev);
    batch(() => {
      this.stored.value = stored;
      this.written.value = written;
      // The person may have typed on, or discarded the text, while it was on its way.
      if (this.draft.value === sent) this.draft.value = undefined;
      else if (this.draft.value === undefined) this.discard();
      else this.insist();
    });
  }

  async #refresh(): Promise<void> {
    const before = this.stored.value;
    this.stored.value = await readPresent(before);
    if (this.draft.value === undefined && this.stored.value.body !== before.body) this.discard();
  }
}
