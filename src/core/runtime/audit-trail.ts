/**
 * Writes the audit lines of a node's log: who deleted a database or changed rights, admins, settings or members. The node that makes
 * a change writes its line. A refused change has none, so strangers cannot fill the log. Three places use a trail:
 *
 *   http/request/audit.ts                the table of routes: databases, their settings, and the members of the cluster
 *   sharing/leader-sharing-commands.ts   every change of a `_security`
 *   access/audited-writes.ts             users, templates, server admins and `_config`, by whichever route they are written
 */

import { TercetError } from '../errors/errors.ts';
import type { Logger } from './logger.ts';

export interface AuditActor {
  /** `node`: a node acts by itself. `program`: a program uses `node.databases`. */
  readonly by: 'client' | 'node' | 'program';
  readonly user?: string | undefined;
  readonly address?: string | undefined;
  /** The header `X-Forwarded-For`, which a client may have made up. */
  readonly forwardedFor?: string | undefined;
}

export interface AuditedChange {
  readonly action: `${'admin' | 'bucket' | 'cluster' | 'config' | 'database' | 'member' | 'security' | 'template' | 'user'}.${string}`;
  readonly target: string;
  /** JSON without a password, a hash, a secret or a token. */
  readonly change?: object | undefined;
}

/** The logger drops a line of a megabyte, so a long name or list would hide a change. */
const textLengthMax = 256;
const listLengthMax = 100;

export class AuditTrail {
  readonly #log: Pick<Logger, 'warn'>;
  readonly #actor: AuditActor;
  #hasUnknownOutcome = false;

  constructor(log: Pick<Logger, 'warn'>, actor: AuditActor) {
    this.#log = log;
    this.#actor = actor;
  }

  /** Whether a line has said that its outcome is unknown. */
  get hasUnknownOutcome(): boolean {
    return this.#hasUnknownOutcome;
  }

  /** Does the work, and records the changes that it has made, or may have made. @param changesOf gets no result in the second case */
  async run<Result>(
    work: () => Promise<Result>,
    changesOf: (result?: Result) => readonly AuditedChange[],
  ): Promise<Result> {
    const result = await work().catch((cause: unknown) => {
      if (mayHaveHappened(cause)) for (const change of changesOf()) this.record(change, 'unknown');
      throw cause;
    });
    for (const change of changesOf(result)) this.record(change, 'done');
    return result;
  }

  /** The level is that of a warning, because a node in a program logs nothing below it by default. */
  record({ action, change = {}, target }: AuditedChange, outcome: 'done' | 'unknown'): void {
    const { address = null, by, forwardedFor, user = null } = this.#actor;
    const fields = { audit: action, outcome, target, change, by, user, address, forwarded_for: forwardedFor };
    this.#hasUnknownOutcome ||= outcome === 'unknown';
    this.#log.warn(JSON.parse(JSON.stringify(fields, shorten)), 'audit');
  }
}

/** A defect may have come after the change. */
export function mayHaveHappened(cause: unknown): boolean {
  return !(cause instanceof TercetError) || cause.writeOutcome === 'unknown';
}

function shorten(_key: string, value: unknown): unknown {
  if (typeof value === 'string' && value.length > textLengthMax) return `${value.slice(0, textLengthMax)}…`;
  if (!Array.isArray(value) || value.length <= listLengthMax) return value;
  return [...value.slice(0, listLengthMax), `and ${value.length - listLengthMax} more`];
}
