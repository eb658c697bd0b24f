/**
 * Questions of a simulated node to its peers, and their answers. A reply may never come, so the caller sets its own time-out.
 */

import type { Clock } from '../../src/core/runtime/ports.ts';
import type { PeerMessage, PeerReply, PeerRequest } from './messages.ts';

export interface SimulatedPeerCallsOptions {
  /** Identifies one run of a process, so that answers to an earlier run do not reach a later one. */
  readonly life: string;
  readonly send: (to: string, message: PeerMessage) => void;
  /** Nodes that are no members are not asked, and their late answers do not count. */
  readonly isMember: (node: string) => boolean;
  readonly onAnswered: (peer: string, elapsedMs: number) => void;
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly after: (delayMs: number, run: () => void) => () => void;
}

interface Open {
  readonly to: string;
  readonly askedAtMs: number;
  readonly onReply: (reply: PeerReply) => void;
}

export class SimulatedPeerCalls {
  readonly #options: SimulatedPeerCallsOptions;
  readonly #open = new Map<string, Open>();
  #last = 0;

  constructor(options: SimulatedPeerCallsOptions) {
    this.#options = options;
  }

  ask(to: string, request: PeerRequest, onReply: (reply: PeerReply) => void): void {
    const { after, clock, isMember, send } = this.#options;
    if (!isMember(to)) {
      after(0, () => onReply({ kind: 'refused' }));
      return;
    }
    this.#last += 1;
    const call = `${this.#options.life}.${this.#last}`;
    this.#open.set(call, { to, onReply, askedAtMs: clock.monotonic() });
    send(to, { kind: 'request', call, request });
  }

  /** As {@link ask}. Undefined: no reply came in time. */
  askWithin(
    timeoutMs: number,
    to: string,
    request: PeerRequest,
    onReply: (reply: PeerReply | undefined) => void,
  ): void {
    let isOver = false;
    const finish = (reply: PeerReply | undefined) => {
      if (isOver) return;
      isOver = true;
      cancel();
      onReply(reply);
    };
    const cancel = this.#options.after(timeoutMs, () => finish(undefined));
    this.ask(to, request, finish);
  }

  replied(call: string, reply: PeerReply): void {
    const asked = this.#open.get(call);
    if (asked === undefined) return;
    this.#open.delete(call);
    this.#options.onAnswered(asked.to, this.#options.clock.monotonic() - asked.askedAtMs);
    asked.onReply(this.#options.isMember(asked.to) ? reply : { kind: 'unconfirmed' });
  }
}
