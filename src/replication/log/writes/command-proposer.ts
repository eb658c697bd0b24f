/**
 * Proposes commands to a Raft group with the requested ack policy, and turns the outcome into a receipt or an error for the
 * client. The write path of logged databases and the cluster's catalog changes go through it.
 */

import { failure } from '../../../core/errors/errors.ts';
import type { Clock, RandomSource } from '../../../core/runtime/ports.ts';
import { Semaphore } from '../../../core/runtime/semaphore.ts';
import type { AckSettings } from '../../../storage/database/model.ts';
import type { DatabaseWriteOptions } from '../../../storage/database/writing/write-path.ts';
import { encodeRaftCommandYielding, type RaftCommand } from '../catalog/raft-commands.ts';
import { nodeNameOfNodeId } from '../group/node-id.ts';
import type { AckPolicy, AckPolicyWithTimeout } from '../group/raft/ack-policy.ts';
import type { RaftGroup, RaftProposalResult } from '../group/raft-group.ts';
import { FeedChapterTagger } from './chapter-tagger.ts';
import { requireEnoughFollowersForAck } from './enough-followers.ts';

/** The ack settings for changes of the catalog and for recovered writes, whatever the policy of the database. */
export const catalogWriteAckSettings: AckSettings = {
  policy: 'semi-sync',
  followers: 'majority',
  onTimeout: 'fail',
  timeoutMs: 10_000,
};

/** Whether a client may be told of its write before it is committed. */
export function mayAckBeforeCommit(settings: AckSettings, { ack }: DatabaseWriteOptions): boolean {
  return (ack?.policy ?? settings.policy) === 'async' || (ack?.onTimeout ?? settings.onTimeout) === 'degrade';
}

/** The options with which a client is told only of a committed write, whatever the database or the request would allow. */
export function withAckOnlyAfterCommit(settings: AckSettings, options: DatabaseWriteOptions): DatabaseWriteOptions {
  const { followers, onTimeout = settings.onTimeout, policy = settings.policy, timeoutMs } = options.ack ?? {};
  const who = policy === 'async' ? catalogWriteAckSettings : { policy, followers };
  return { ...options, ack: { ...who, timeoutMs, onTimeout: onTimeout === 'degrade' ? 'fail' : onTimeout } };
}

/** Whether more nodes have to confirm a write than those that commit it. */
export function needsAcksBeyondCommit(settings: AckSettings, { ack }: DatabaseWriteOptions): boolean {
  const policy = ack?.policy ?? settings.policy;
  return policy === 'sync' || (policy === 'semi-sync' && (ack?.followers ?? settings.followers) !== 'majority');
}

export interface CommandProposalResult {
  /** At least one command is in the log, or may be. */
  readonly isBegun: boolean;
  /**
   * Resolves when all commands are applied here, or when this node no longer leads. Never rejects. It does not make applying
   * faster; see {@link RaftCommandProposer.expedite}.
   */
  readonly applied: Promise<void>;
  /** Why the commands are not acknowledged. They may still be committed. */
  readonly failed: Error | undefined;
}

type Acknowledged = Extract<RaftProposalResult, { kind: 'acknowledged' }>;

export interface RaftCommandProposerContext {
  /** False while the node has no group for this log, as when it starts. `group` throws then. */
  readonly isOpen: () => boolean;
  readonly group: () => RaftGroup;
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly tickMs: number;
  /** Called for each write that goes into the log. */
  readonly onWrite?: () => void;
}

/** The most bytes of large writes that are on their way at once, so that a small write does not wait long behind them. */
const largeBytesMax = 4_000_000;
const smallBytesMax = 65_536;

export class RaftCommandProposer {
  readonly #context: RaftCommandProposerContext;
  readonly #largeWrites = new Semaphore(largeBytesMax);
  readonly #chapters: FeedChapterTagger;

  constructor(context: RaftCommandProposerContext) {
    this.#context = context;
    this.#chapters = new FeedChapterTagger(context);
  }

  get isLeading(): boolean {
    return this.#context.isOpen() && this.#context.group().statusSummary().leaderReady;
  }

  /** @throws TercetError `not_leader`: nothing was done */
  requireLeading(): void {
    const { leader, leaderReady } = this.#context.group().statusSummary();
    if (!leaderReady) throw notLeaderError(leader);
  }

  /**
   * Resolves when a part of a large write may go, because few bytes of others are on their way. The caller calls the returned
   * function once the part is acknowledged. Small writes do not wait. Neither do writes whose acknowledgement may take forever,
   * because they would hold up the others.
   */
  async acquireCapacity(bytes: number, settings: AckSettings, { ack }: DatabaseWriteOptions): Promise<() => void> {
    const isBounded = (ack?.onTimeout ?? settings.onTimeout) !== 'block';
    return isBounded && bytes > smallBytesMax ? this.#largeWrites.acquire(bytes) : () => undefined;
  }

  /** Makes the group apply entries as soon as it can, until the returned function is called. */
  expedite(): () => void {
    return this.#context.group().expedite();
  }

  /** Resolves once all entries that are in the log now are applied here, or this node does not lead. */
  async whenApplied(): Promise<void> {
    const group = this.#context.group();
    await new Promise<void>((resolve) => group.whenAppliedOrDeposed(group.status().lastIndex, resolve));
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
  async propose(
    commands: readonly RaftCommand[],
    settings: AckSettings,
    options: DatabaseWriteOptions,
  ): Promise<CommandProposalResult> {
    const logged = await this.tryPropose(commands, settings, options);
    if (logged.failed !== undefined) throw logged.failed;
    return logged;
  }

  /** Like {@link propose}, but returns a failure as a value: a caller may have to keep a lock until the outcome is known. */
  async tryPropose(
    commands: readonly RaftCommand[],
    settings: AckSettings,
    options: DatabaseWriteOptions,
  ): Promise<CommandProposalResult> {
    if (commands.length === 0) return { isBegun: false, applied: Promise.resolve(), failed: undefined };
    const { clock } = this.#context;
    const group = this.#context.group();
    if ((options.ack?.followers ?? settings.followers) !== 'majority')
      requireEnoughFollowersForAck(settings, options.ack, group.status().members);
    const rule = this.#rule(settings, options);
    this.#context.onWrite?.();
    const startedAt = clock.monotonic();
    const { term } = group.statusSummary();
    const tagged = this.#chapters.tag(commands, term);
    const encoding = tagged.commands.map(encodeRaftCommandYielding);
    let encoded: readonly Uint8Array[];
    if (encoding.every(isEncoded)) encoded = encoding;
    else {
      encoded = await Promise.all(encoding);
      // The check of these commands is void when another node led in the meantime.
      if (group.statusSummary().term !== term)
        return { isBegun: false, applied: Promise.resolve(), failed: notLeaderError(group.statusSummary().leader) };
    }
    const results = await Promise.all(encoded.map((data) => group.propose(data, rule)));
    const applied = this.#appliedAll(results);
    const isBegun = results.some((result) => result.kind !== 'rejected');
    const unacknowledged = results.find((result) => result.kind !== 'acknowledged' || result.outcome === 'timed_out');
    if (unacknowledged !== undefined) return { isBegun, applied, failed: this.#failure(unacknowledged, isBegun) };
    tagged.logged();
    const last = results.at(-1) as Acknowledged;
    options.onReceipt?.({
      met: results.every((result) => result.kind === 'acknowledged' && result.outcome === 'met'),
      policy: policyText(last.receipt.policy),
      term: last.term,
      index: last.index,
      durableOn: last.receipt.durableOn.map(({ id }) => nodeNameOfNodeId(id)),
      elapsedMs: Math.round(clock.monotonic() - startedAt),
    });
    return { isBegun, applied, failed: undefined };
  }

  #rule(settings: AckSettings, { ack }: DatabaseWriteOptions): AckPolicyWithTimeout {
    const policy = ack?.policy ?? settings.policy;
    const timeoutMs = ack?.timeoutMs ?? settings.timeoutMs;
    return {
      policy: policyOf(policy, ack?.followers ?? settings.followers),
      onTimeout: ack?.onTimeout ?? settings.onTimeout,
      timeoutTicks: Math.max(1, Math.ceil(timeoutMs / this.#context.tickMs)),
    };
  }

  async #appliedAll(results: readonly RaftProposalResult[]): Promise<void> {
    const last = results.reduce((high, result) => Math.max(high, 'index' in result ? result.index : 0), 0);
    if (last === 0) return;
    await new Promise<void>((resolve) => this.#context.group().whenAppliedOrDeposed(last, resolve));
  }

  #failure(first: RaftProposalResult, isBegun: boolean): Error {
    if (!isBegun && first.kind === 'rejected') {
      return first.reason === 'overloaded'
        ? failure('service_unavailable', 'The leader has too many writes on their way; try again.')
        : notLeaderError(first.leader);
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

function notLeaderError(leader: string | undefined): Error {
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
