/** The error that the client library throws when a leaderless read or write reaches too few replicas. */

import { TercetError } from '../client-errors.ts';

/** Fewer replicas than needed have stored a write or answered a read. */
export class QuorumError extends TercetError {
  /**
   * - `partial`: fewer than W replicas have the write on disk, those in `reached`. It is not taken back, and reads
   *   will find it.
   * - `unknown`: no replica confirmed the write, but one of them may have it.
   * - `failed`: no replica has the write.
   * - `unreached`: fewer than R replicas answered the read, or a repair that it waited for failed.
   */
  readonly outcome: 'partial' | 'unknown' | 'failed' | 'unreached';
  /** The names of the replicas that count. */
  readonly reached: readonly string[];
  /** W for a write, R for a read. */
  readonly needed: number;
  /** The revision of a partial write. */
  readonly rev: string | undefined;
  /** The errors of the other replicas, by name. */
  readonly errors: ReadonlyMap<string, unknown>;
  /** The same as in {@link RequestError}: after `unknown`, read before writing again. */
  readonly writeOutcome: 'did_not_happen' | 'unknown';

  constructor(facts: Pick<QuorumError, 'outcome' | 'reached' | 'needed' | 'rev' | 'errors'>) {
    const { errors, needed, outcome, reached, rev } = facts;
    const who = reached.length === 0 ? 'none' : reached.join(', ');
    const causes = [...errors].map(([name, error]) => `; ${name}: ${String(error)}`).join('');
    super(`${outcome}: ${who} of ${needed} needed replicas${causes}`);
    this.name = 'QuorumError';
    this.outcome = outcome;
    this.reached = reached;
    this.needed = needed;
    this.rev = rev;
    this.errors = errors;
    this.writeOutcome = outcome === 'failed' || outcome === 'unreached' ? 'did_not_happen' : 'unknown';
  }
}
