/**
 * Keeps entries that were truncated from this node's Raft log, until a leader has taken them: clients may count on some of them.
 * RaftInstanceSupervisor adds the entries, and the group's maintenance task offers them.
 *
 * The log has moved these entries aside on the disk, and a later start finds them there again. Whenever there is a leader, the
 * entries of one epoch are offered together, one epoch at a time. The caller that opened the group brings them to the leader.
 */

import type { Logger } from '../../../core/runtime/logger.ts';
import type { RaftLogEntry, RaftTerm } from './raft/log-entry.ts';
import type { RaftGroupOptions } from './raft-group.ts';
import { toStateMachineEntries } from './replica.ts';

export interface TruncatedEntryRecoveryOptions {
  readonly log: Logger;
  readonly offer: RaftGroupOptions['onRecovered'];
  readonly forget: (entries: readonly RaftLogEntry[]) => Promise<void>;
}

export class TruncatedEntryRecovery {
  readonly #options: TruncatedEntryRecoveryOptions;
  #entries: readonly RaftLogEntry[] = [];
  #isOffering = false;
  #lastFailure = '';

  constructor(options: TruncatedEntryRecoveryOptions) {
    this.#options = options;
  }

  /** Takes the entries that a new replica found on the disk. */
  found(entries: readonly RaftLogEntry[]): void {
    this.#entries = entries;
  }

  add(entries: readonly RaftLogEntry[]): void {
    this.#entries = [...this.#entries, ...entries.filter(({ body }) => body.kind === 'data')];
  }

  /** Offers the entries of one epoch. Call it now and then while a leader is known. */
  async offer(): Promise<void> {
    const term = this.#entries[0]?.term;
    if (term === undefined || this.#isOffering) return;
    this.#isOffering = true;
    try {
      await this.#offerEpoch(term);
    } catch (cause) {
      // A failure that repeats itself is logged once.
      const failure = `${term} ${String(cause)}`;
      if (failure !== this.#lastFailure)
        this.#options.log.warn({ err: cause, term }, 'recovered writes wait for a leader that takes them');
      this.#lastFailure = failure;
    } finally {
      this.#isOffering = false;
    }
  }

  async #offerEpoch(term: RaftTerm): Promise<void> {
    const offered = this.#entries.filter((entry) => entry.term === term);
    await this.#options.offer(offered.flatMap(toStateMachineEntries), term);
    await this.#options.forget(offered);
    this.#entries = this.#entries.filter((entry) => !offered.includes(entry));
  }
}
