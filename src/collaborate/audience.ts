/**
 * Tells the editors of a page what has changed. A few editors hear of each change at once. In a crowd the number of messages would
 * grow with the square of the people, so the changes of a moment go together. The moment grows with the crowd.
 */

import type { Awareness } from 'y-protocols/awareness';
import { mergeUpdates } from 'yjs';
import type { Clock } from '../runtime/ports.ts';
import type { Editor } from './editor.ts';
import type { LiveLimits } from './limits.ts';
import { editMessage, presenceMessages } from './messages.ts';

interface AudienceContext {
  readonly editors: ReadonlySet<Editor>;
  readonly awareness: Awareness;
  readonly clock: Clock;
  readonly limits: LiveLimits;
}

export class Audience {
  readonly #context: AudienceContext;
  #edits: Uint8Array[] = [];
  readonly #moved = new Set<number>();
  #cancel: (() => void) | undefined;

  constructor(context: AudienceContext) {
    this.#context = context;
  }

  edited(update: Uint8Array, origin: unknown): void {
    if (this.#gathers()) this.#edits.push(update);
    else this.#send([editMessage(update)], origin);
  }

  /** The sender hears of its own presence, too: editors take a silent connection for a broken one. */
  moved(clients: readonly number[]): void {
    if (this.#gathers()) for (const client of clients) this.#moved.add(client);
    else this.#send(presenceMessages(this.#context.awareness, clients));
  }

  /** Sends the changes that wait. */
  flush(): void {
    this.#cancel?.();
    this.#cancel = undefined;
    const edits = this.#edits.length === 0 ? [] : [editMessage(mergeUpdates(this.#edits))];
    const presence = presenceMessages(this.#context.awareness, [...this.#moved]);
    this.#edits = [];
    this.#moved.clear();
    this.#send([...edits, ...presence]);
  }

  /** Whether a change has to wait for others. In a crowd, the first change starts the wait. */
  #gathers(): boolean {
    const { clock, editors, limits } = this.#context;
    if (editors.size > limits.toldAtOnceMax)
      this.#cancel ??= clock.after(editors.size * limits.gatheringPerEditorMs, () => this.flush());
    return this.#cancel !== undefined;
  }

  #send(messages: readonly Uint8Array[], except?: unknown): void {
    for (const editor of this.#context.editors)
      if (editor !== except) for (const message of messages) editor.send(message);
  }
}
