/**
 * Sends the edits and cursors of a collaboratively edited text to its WebSocket editors, for `LiveDocument`. A few
 * editors get each change at once. In a crowd the number of messages would grow with the square of the people, so
 * changes are batched, after a delay that grows with the crowd.
 */

import type { Awareness } from 'y-protocols/awareness';
import { encodeStateAsUpdate, encodeStateVector, mergeUpdates } from 'yjs';
import type { Clock } from '../../core/runtime/ports.ts';
import { runInTimeSlices, type Tenant } from '../../core/runtime/time-slices.ts';
import type { EditorConnection } from './editor-connection.ts';
import { encodePresenceMessages, encodeYjsUpdateMessage } from './editor-messages.ts';
import type { LiveEditingLimits } from './limits.ts';
import type { AppliedTextChange } from './time-sliced-yjs-doc.ts';

/** The time for joining edits grows with the square of their number. */
const joinedBytesMax = 8_000;

interface EditorBroadcasterContext {
  readonly editors: ReadonlySet<EditorConnection>;
  readonly awareness: Awareness;
  readonly clock: Clock;
  readonly limits: LiveEditingLimits;
  readonly tenant: Tenant;
  readonly onDefect: (error: unknown) => void;
}

interface Edit {
  readonly update: Uint8Array;
  readonly origin: unknown;
}

export class EditorBroadcaster {
  readonly #context: EditorBroadcasterContext;
  /** The edits that wait, in groups that become one message each. */
  readonly #groups: { readonly edits: Edit[]; bytes: number }[] = [];
  readonly #changedClients = new Set<number>();
  /** True from the first change that waits until all editors have it. */
  #isBroadcasting = false;

  constructor(context: EditorBroadcasterContext) {
    this.#context = context;
  }

  broadcastEdit({ before, origin, updates }: AppliedTextChange): void {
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
    this.#scheduleBroadcast();
  }

  /** The sender gets its own presence, too: editors take a silent connection for a broken one. */
  broadcastPresence(clients: readonly number[]): void {
    for (const client of clients) this.#changedClients.add(client);
    this.#scheduleBroadcast();
  }

  #scheduleBroadcast(): void {
    if (this.#isBroadcasting) return;
    const { clock, editors, limits, onDefect, tenant } = this.#context;
    this.#isBroadcasting = true;
    const broadcast = () => void runInTimeSlices(tenant, this.#broadcast()).catch(onDefect);
    if (editors.size > limits.unbatchedEditorsMax) clock.after(editors.size * limits.batchDelayPerEditorMs, broadcast);
    else broadcast();
  }

  /** Presence is read before the edits are taken, and sent after them, so that no cursor arrives ahead of its text. */
  *#broadcast(): Generator<void> {
    const changedClients = [...this.#changedClients];
    this.#changedClients.clear();
    try {
      const presenceMessages: Uint8Array[] = [];
      for (const message of encodePresenceMessages(this.#context.awareness, changedClients)) {
        presenceMessages.push(message);
        yield;
      }
      for (const { edits } of this.#groups.splice(0)) {
        const { origin } = edits[0]!;
        const message = encodeYjsUpdateMessage(mergeUpdates(edits.map(({ update }) => update)));
        yield* this.#send(message, edits.every((edit) => edit.origin === origin) && origin);
      }
      for (const message of presenceMessages) yield* this.#send(message);
    } finally {
      this.#isBroadcasting = false;
      if (this.#groups.length > 0 || this.#changedClients.size > 0) this.#scheduleBroadcast();
    }
  }

  *#send(message: Uint8Array, except?: unknown): Generator<void> {
    for (const editor of this.#context.editors) {
      if (editor !== except) editor.send(message);
      yield;
    }
  }
}
