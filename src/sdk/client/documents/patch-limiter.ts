/**
 * Limits the patches that a client has open in one database. Patches share no HTTP request, so a burst of thousands would open as many
 * connections, and its retries would come too late for the history of a busy document.
 */

import { awaitWithDeadline, type CallOptionsWithDeadline, isInWorkerd } from '../requests/waiting.ts';

/** A full round of patches at the node, and half of a WebSocket's calls. */
const openPatchesMax = 128;

export class PatchLimiter {
  readonly #databases = new Map<string, { open: number; readonly waiting: Set<() => void> }>();

  /** @throws NoAnswerError `did_not_happen` if the deadline passes before `send` begins */
  async run<Result>(database: string, left: CallOptionsWithDeadline, send: () => Promise<Result>): Promise<Result> {
    if (isInWorkerd) return send();
    const state = this.#databases.get(database) ?? { open: 0, waiting: new Set() };
    this.#databases.set(database, state);
    let begin = () => {};
    try {
      if (state.open < openPatchesMax) state.open += 1;
      else {
        const admitted = new Promise<void>((resolve) => {
          begin = resolve;
        });
        state.waiting.add(begin);
        await awaitWithDeadline(admitted, left);
      }
      return await send();
    } finally {
      // A patch that is still waiting has no place to hand on.
      if (!state.waiting.delete(begin)) {
        const [next] = state.waiting;
        if (next && state.waiting.delete(next)) next();
        else if (--state.open === 0) this.#databases.delete(database);
      }
    }
  }
}
