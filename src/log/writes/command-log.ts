/** Puts commands into the group's log on behalf of a request, and turns their fate into an answer to that request. */

import type { AckSettings } from '../../database/model.ts';
import type { WriteOptions } from '../../database/writing/writes.ts';
import { failure } from '../../errors/errors.ts';
import type { Clock, Random } from '../../runtime/ports.ts';
import { Room } from '../../runtime/room.ts';
import { type Command, encodeCommandInTurns } from '../catalog/commands.ts';
import type { Group, ProposalResult } from '../group/group.ts';
import { nameOf } from '../group/node-id.ts';
import type { AckPolicy, AckRule } from '../group/raft/ack-policy.ts';
import { ChapterNames } from './chapter-names.ts';
import { mustHaveFollowers } from './enough-followers.ts';

/** The ack settings for changes of the catalog and for recovered writes, whatever the policy of the database. */
export const catalogAck: AckSettings = {
  policy: 'semi-sync',
  followers: 'majority',
  onTimeout: 'fail',
  timeoutMs: 10_000,
};

/** Whether a client may be told of its write before it is committed. */
export function tellsEarly(settings: AckSettings, { ack }: WriteOptions): boolean {
  return (ack?.policy ?? settings.policy) === 'async' || (ack?.onTimeout ?? settings.onTimeout) === 'degrade';
}

/** The options with which a client is told only of a committed write, whatever the database or the request would allow. */
export function toldOnceCommitted(settings: AckSettings, options: WriteOptions): WriteOptions {
  const { followers, onTimeout = settings.onTimeout, policy = settings.policy, timeoutMs } = options.ack ?? {};
  const who = policy === 'async' ? catalogAck : { policy, followers };
  return { ...options, ack: { ...who, timeoutMs, onTimeout: onTimeout === 'degrade' ? 'fail' : onTimeout } };
}

/** Whether more nodes have to confirm a write than those that commit it. */
export function wantsMoreThanCommitted(settings: AckSettings, { ack }: WriteOptions): boolean {
  const policy = ack?.policy ?? settings.policy;
  return policy === 'sync' || (policy === 'semi-sync' && (ack?.followers ?? settings.followers) !== 'majority');
}

export interface Logged {
  /** At least one command is in the log, or may be. */
  readonly isBegun: boolean;
  /**
   * Resolves when all commands are applied here, or when this node no longer leads. Never rejects. It does not make applying
   * faster; see {@link CommandLog.expedite}.
   */
  readonly applied: Promise<void>;
  /** Why the commands are not acknowledged. They may still be committed. */
  readonly failed: Error | undefined;
}

type Acknowledged = Extract<ProposalResult, { kind: 'acknowledged' }>;

export interface CommandLogContext {
  /** False while the node has no group for this log, as when it starts. `group` throws then. */
  readonly isOpen: () => boolean;
  readonly group: () => Group;
  readonly clock: Clock;
  readonly random: Random;
  readonly tickMs: number;
  /** Called for each write that goes into the log. */
  readonly onWrite?: () => void;
}

/** The most bytes of large writes that are on their way at once, so that a small write does not wait long behind them. */
const largeBytesMax = 4_000_000;
const smallBytesMax = 65_536;

export class CommandLog {
  readonly #context: CommandLogContext;
  readonly #large = new Room(largeBytesMax);
  readonly #chapters: ChapterNames;

  constructor(context: CommandLogContext) {
    this.#context = context;
    this.#chapters = new ChapterNames(context);
  }

  get isLeading(): boolean {
    return this.#context.isOpen() && this.#context.group().standing().leaderReady;
  }

  /** @throws TercetError `not_leader`: nothing was done */
  requireLeading(): void {
    const { leader, leaderReady } = this.#context.group().standing();
    if (!leaderReady) throw notLeading(leader);
  }

  /**
   * Resolves when a part of a large write may go, because few bytes of others are on their way. The caller calls the returned
   * function once the part is acknowledged. Small writes do not wait. Neither do writes whose acknowledgement may take forever,
   * because they would hold up the others.
   */
  async roomFor(bytes: number, settings: AckSettings, { ack }: WriteOptions): Promise<() => void> {
    const isBounded = (ack?.onTimeout ?? settings.onTimeout) !== 'block';
    return isBounded && bytes > smallBytesMax ? this.#large.enter(bytes) : () => undefined;
  }

  /** Makes the group apply entries as soon as it can, until the returned function is called. */
  expedite(): () => void {
    return this.#context.group().expedite();
  }

  /** Resolves once all entries that are in the log now are applied here, or this node does not lead. */
  async settled(): Promise<void> {
    const group = this.#context.group();
    await new Promise<void>((resolve) => group.whenSettled(group.status().lastIndex, resolve));
  }

  /** Resolves once everything acknowledged before the call is applied here. */
  async barrier(): Promise<void> {
    await this.#context.group().readBarrier();
  }

  /**
   * Resolves once the commands are acknowledged as the settings, or the request, ask.
   * @throws TercetError `not_leader`, `service_unavailable`, `bad_request`: nothing was done; `write_outcome_unknown`: the
   * commands may still be committed
   */
  async log(commands: readonly Command[], settings: AckSettings, options: WriteOptions): Promise<Logged> {
    const logged = await this.tryLog(commands, settings, options);
    if (logged.failed !== undefined) throw logged.failed;
    return logged;
  }

  /**
   * Does the same as {@link log}, but returns a failure as a value. A caller may have to keep a lock until the fate of the
   * commands is settled.
   */
  async tryLog(commands: readonly Command[], settings: AckSettings, options: WriteOptions): Promise<Logged> {
    if (commands.length === 0) return { isBegun: false, applied: Promise.resolve(), failed: undefined };
    const { clock } = this.#context;
    const group = this.#context.group();
    if ((options.ack?.followers ?? settings.followers) !== 'majority')
      mustHaveFollowers(settings, options.ack, group.status().members);
    const rule = this.#rule(settings, options);
    this.#context.onWrite?.();
    const startedAt = clock.monotonic();
    const { term } = group.standing();
    const named = this.#chapters.name(commands, term);
    const encoding = named.commands.map(encodeCommandInTurns);
    let encoded: readonly Uint8Array[];
    if (encoding.every(isEncoded)) encoded = encoding;
    else {
      encoded = await Promise.all(encoding);
      // The check of these commands is void when another node led in the meantime.
      if (group.standing().term !== term)
        return { isBegun: false, applied: Promise.resolve(), failed: notLeading(group.standing().leader) };
    }
    const results = await Promise.all(encoded.map((data) => group.propose(data, rule)));
    const applied = this.#appliedAll(results);
    const isBegun = results.some((result) => result.kind !== 'rejected');
    const unsettled = results.find((result) => result.kind !== 'acknowledged' || result.outcome === 'timed_out');
    if (unsettled !== undefined) return { isBegun, applied, failed: this.#failure(unsettled, isBegun) };
    named.logged();
    const last = results.at(-1) as Acknowledged;
    options.onReceipt?.({
      met: results.every((result) => result.kind === 'acknowledged' && result.outcome === 'met'),
      policy: policyText(last.receipt.policy),
      term: last.term,
      index: last.index,
      durableOn: last.receipt.durableOn.map(({ id }) => nameOf(id)),
      elapsedMs: Math.round(clock.monotonic() - startedAt),
    });
    return { isBegun, applied, failed: undefined };
  }

  #rule(settings: AckSettings, { ack }: WriteOptions): AckRule {
    const policy = ack?.policy ?? settings.policy;
    const timeoutMs = ack?.timeoutMs ?? settings.timeoutMs;
    return {
      policy: policyOf(policy, ack?.followers ?? settings.followers),
      onTimeout: ack?.onTimeout ?? settings.onTimeout,
      timeoutTicks: Math.max(1, Math.ceil(timeoutMs / this.#context.tickMs)),
    };
  }

  async #appliedAll(results: readonly ProposalResult[]): Promise<void> {
    const last = results.reduce((high, result) => Math.max(high, 'index' in result ? result.index : 0), 0);
    if (last === 0) return;
    await new Promise<void>((resolve) => this.#context.group().whenSettled(last, resolve));
  }

  #failure(first: ProposalResult, isBegun: boolean): Error {
    if (!isBegun && first.kind === 'rejected') {
      return first.reason === 'overloaded'
        ? failure('service_unavailable', 'The leader has too many writes on their way; try again.')
        : notLeading(first.leader);
    }
    const why =
      first.kind === 'acknowledged'
        ? "The write was not acknowledged in time; it is in the leader's log and will likely come about."
        : 'The leader was lost while the write was on its way; it may or may not come about.';
    return failure('write_outcome_unknown', why);
  }
}

function isEncoded(data: Uint8Array | Promise<Uint8Array>): data is Uint8Array {
  return data instanceof Uint8Array;
}

function notLeading(leader: string | undefined): Error {
  const where = leader === undefined ? 'no leader is known at the moment; try again' : `${leader} does`;
  return failure('not_leader', `This node does not lead: ${where}. The write did not happen.`);
}

function policyOf(policy: AckSettings['policy'], followers: AckSettings['followers']): AckPolicy {
  if (policy === 'semi-sync') return { kind: 'semi_sync', followers };
  return { kind: policy };
}

function policyText(policy: AckPolicy): string {
  if (policy.kind !== 'semi_sync') return policy.kind;
  return `semi-sync(${policy.followers})`;
}
