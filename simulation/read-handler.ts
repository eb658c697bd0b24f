/**
 * Answers reads of a node: the core names the index that is new enough, and the desk waits until it is applied.
 *
 * A bounded read can reuse the result of an earlier linearizable read: the index that was confirmed as the newest then is known
 * to be at most that old, by this node's own clock.
 */

import type { ReadAnswer, ReadRequest, ResponseCallback } from './requests.ts';

interface Waiting {
  readonly index: number;
  readonly ready: (isReady: boolean) => void;
}

interface Confirmed {
  /** The time of the question. */
  readonly atMs: number;
  readonly index: number;
  readonly lineage: number;
}

export interface LogReadHandlerPorts {
  /** The index up to which the visible state may be relied on. */
  readonly appliedIndex: () => number;
  /** The index of the visible state. */
  readonly shownIndex: () => number;
  readonly appliedValue: (document: string) => number;
  /** Asks the core; it answers by {@link LogReadHandler.ready} or {@link LogReadHandler.refused}. */
  readonly askCore: (id: number) => void;
  readonly nextId: () => number;
  readonly monotonicMs: () => number;
  /** False for a witness. */
  readonly hasDocuments: () => boolean;
  readonly lineage: () => number;
  /** Term of the last epoch in the applied state. */
  readonly appliedEpochTerm: () => number;
  /** A planted bug: answers from the applied state without asking the core. */
  readonly answersStale: boolean;
  /** A planted bug: ignores the client's token. */
  readonly ignoresToken: boolean;
}

export class LogReadHandler {
  readonly #ports: LogReadHandlerPorts;
  readonly #asked = new Map<number, { readonly atMs: number; readonly ready: (isReady: boolean) => void }>();
  #waiting: Waiting[] = [];
  #confirmed: Confirmed | undefined;

  constructor(ports: LogReadHandlerPorts) {
    this.#ports = ports;
  }

  read(request: ReadRequest, answer: ResponseCallback<ReadAnswer>): void {
    const finish = (isReady: boolean) => answer(isReady ? this.#answerNow(request) : { kind: 'refused' });
    if (!this.#ports.hasDocuments()) return finish(false);
    switch (request.level) {
      case 'eventual':
        return finish(true);
      case 'session':
        return this.#whenApplied(this.#ports.ignoresToken ? 0 : request.after, finish);
      case 'bounded':
        return this.#isFresh(request.staleMsMax) ? finish(true) : this.barrier(finish);
      case 'linearizable':
        return this.#ports.answersStale ? finish(true) : this.barrier(finish);
    }
  }

  /** Calls back with true once the applied state is as new as that of any leader at the time of the call, or with false. */
  barrier(ready: (isReady: boolean) => void): void {
    const { lineage, monotonicMs, nextId } = this.#ports;
    const id = nextId();
    const askedIn = lineage();
    // An index of one lineage may stand for another entry in the next one.
    const inTime = (isReady: boolean) => ready(isReady && lineage() === askedIn);
    this.#asked.set(id, { atMs: monotonicMs(), ready: inTime });
    this.#ports.askCore(id);
  }

  ready(id: number, index: number): void {
    const asked = this.#asked.get(id);
    this.#asked.delete(id);
    if (asked === undefined) return;
    if (this.#confirmed === undefined || asked.atMs > this.#confirmed.atMs) {
      this.#confirmed = { atMs: asked.atMs, index, lineage: this.#ports.lineage() };
    }
    this.#whenApplied(index, asked.ready);
  }

  refused(id: number): void {
    this.#asked.get(id)?.ready(false);
    this.#asked.delete(id);
  }

  /** Called when more entries are applied. */
  applied(): void {
    const index = this.#ports.appliedIndex();
    const due = this.#waiting.filter((waiting) => waiting.index <= index);
    if (due.length === 0) return;
    this.#waiting = this.#waiting.filter((waiting) => waiting.index > index);
    for (const { ready } of due) ready(true);
  }

  #whenApplied(index: number, ready: (isReady: boolean) => void): void {
    if (index <= this.#ports.appliedIndex()) ready(true);
    else this.#waiting.push({ index, ready });
  }

  #isFresh(staleMsMax: number): boolean {
    const { monotonicMs, appliedIndex, lineage } = this.#ports;
    const confirmed = this.#confirmed;
    if (confirmed === undefined || confirmed.index > appliedIndex()) return false;
    if (confirmed.lineage !== lineage()) return false;
    return monotonicMs() - confirmed.atMs <= staleMsMax;
  }

  #answerNow({ document, level }: ReadRequest): ReadAnswer {
    return {
      kind: 'answered',
      value: this.#ports.appliedValue(document),
      index: this.#ports.shownIndex(),
      // A weaker answer has the lineage of the state from which it was read.
      lineage: level === 'linearizable' ? this.#ports.lineage() : this.#ports.appliedEpochTerm(),
    };
  }
}
