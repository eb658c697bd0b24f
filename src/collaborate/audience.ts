/**
 * Tells the editors of a page what has changed. A few editors hear of each change at once. In a crowd the number of messages would
 * grow with the square of the people, so the changes of a moment go together. The moment grows with the crowd.
 */

import type { Awareness } from 'y-protocols/awareness';
import { encodeStateAsUpdate, encodeStateVector, mergeUpdates } from 'yjs';
import type { Clock } from '../runtime/ports.ts';
import { runInSlices, type Tenant } from '../runtime/time-slices.ts';
import type { Editor } from './editor.ts';
import type { LiveLimits } from './limits.ts';
import { editMessage, presenceMessages } from './messages.ts';
import type { Change } from './open-text.ts';

/** The time for joining edits grows with the square of their number. */
const joinedBytesMax = 8_000;

interface AudienceContext {
  readonly editors: ReadonlySet<Editor>;
  readonly awareness: Awareness;
  readonly clock: Clock;
  readonly limits: LiveLimits;
  readonly tenant: Tenant;
  readonly onDefect: (error: unknown) => void;
}

interface Edit {
  readonly update: Uint8Array;
  readonly origin: unknown;
}

export class Audience {
  readonly #context: AudienceContext;
  /** The edits that wait, in groups that become one message each. */
  readonly #groups: { readonly edits: Edit[]; bytes: number }[] = [];
  readonly #moved = new Set<number>();
  /** True from the first change that waits until all editors have it. */
  #isTelling = false;

  constructor(context: AudienceContext) {
    this.#context = context;
  }

  edited({ before, origin, updates }: Change): void {
    if (this.#context.editors.size === 0) return;
    const bytes = updates.reduce((sum, { length }) => sum + length, 0);
    const update =
      updates.length === 1 || bytes <= joinedBytesMax
        ? mergeUpdates([...updates])
        : encodeStateAsUpdate(this.#context.awareness.doc, encodeStateVector(before));
    if ((this.#groups.at(-1)?.bytes ?? joinedBytesMax) + update.length > joinedBytesMax)
      this.#groups.push({ edits: [], bytes: 0 });
    const group = this.#groups.at(-1)!;
    group.edits.push({ update, origin });
    group.bytes += update.length;
    this.#tellSoon();
  }

  /** The sender hears of its own presence, too: editors take a silent connection for a broken one. */
  moved(clients: readonly number[]): void {
    for (const client of clients) this.#moved.add(client);
    this.#tellSoon();
  }

  #tellSoon(): void {
    if (this.#isTelling) return;
    const { clock, editors, limits, onDefect, tenant } = this.#context;
    this.#isTelling = true;
    const tell = () => void runInSlices(tenant, this.#tell()).catch(onDefect);
    if (editors.size > limits.toldAtOnceMax) clock.after(editors.size * limits.gatheringPerEditorMs, tell);
    else tell();
  }

  *#tell(): Generator<void> {
    const [groups, moved] = [this.#groups.splice(0), [...this.#moved]];
    this.#moved.clear();
    try {
      for (const { edits } of groups) {
        const { origin } = edits[0]!;
        const message = editMessage(mergeUpdates(edits.map(({ update }) => update)));
        yield* this.#send(message, edits.every((edit) => edit.origin === origin) && origin);
      }
      for (const message of presenceMessages(this.#context.awareness, moved)) yield* this.#send(message);
    } finally {
      this.#isTelling = false;
      if (this.#groups.length > 0 || this.#moved.size > 0) this.#tellSoon();
    }
  }

  *#send(message: Uint8Array, except?: unknown): Generator<void> {
    for (const editor of this.#context.editors) {
      if (editor !== except) editor.send(message);
      yield;
    }
  }
}
