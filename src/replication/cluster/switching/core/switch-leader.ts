/**
 * The pure protocol by which the cluster's leader switches a live database to another replication strategy.
 * switch-manager.ts drives it. The leader waits until the copies have nearly caught up, and then tries the cutover:
 *
 *     leader                          n1, the base           n2
 *     close ═══ committed ═══════►    holds writes back      holds writes back
 *     shut? ─────────────────────►    writes have ended      writes have ended
 *     your end? ─────────────────►    5,118                  977
 *     gather through 977 ────────►    5,120
 *     reach 5,120 ──────────────────────────────────────►    copy at 5,120
 *     succeed ═══ committed ═════►    keeps its replica      takes its copy
 *
 * The law: the new database has every write that the old one acknowledged, and its replicas begin equal.
 *
 * 1. No node is asked for its end before all gates are shut. A write that passed one node's gate may still reach other replicas.
 * 2. Every node with documents answers every request of the try. Silence ends the try.
 * 3. Only the log opens a gate. A node that opened by its clock could acknowledge a write after `succeed`.
 * 4. A leader reopens a database that it finds closed, because it does not know for how long writes have waited.
 * 5. A leader closes a database only once it has found all replicas equal. An odd copy at the base would replace all right ones.
 *
 * The core is a generator: it yields one effect at a time, and the driver resumes it with the result.
 */

import type { FeedPosition } from '../../../../core/replication/feed-position.ts';
import {
  isReplicaHolder,
  type ReplicationStrategyAndOwners,
  type StrategySwitchCommand,
  type StrategySwitchState,
  type SwitchCutoverCommand,
} from '../../../../core/replication/switch-state.ts';
import {
  chooseStrategySwitchBaseReplica,
  type FeedEndPosition,
  findNodeServingBaseReplica,
  findStrategySwitchBlockers,
  nodePositionInBaseReplicaFeed,
  nodesRequiredForStrategySwitch,
  type StrategySwitchStatusByNode,
  type StrategySwitchStepRequest,
  type StrategySwitchTopology,
  strategySwitchBacklogByNode,
} from './switch-status.ts';

/** Between near nodes, writes wait no longer than this, as long as the leader lives and has its majority. */
export const strategySwitchWritePauseMsMax = 1_000;
/** The rest of the pause is for committing the outcome. */
const tryShare = 0.8;
/** From `close` to its outcome the leader needs up to ten round trips to the farthest node. The others are a margin. */
const roundTripsMax = 15;
const farPauseMsMax = 4_000;
/** With more changes to go at any node, a try would not end in time. */
const changesToGoMax = 500;
export const strategySwitchStatusTimeoutMs = 2_000;
const pollMs = 200;
/** The rest after a failed try doubles, so that a switch that cannot succeed costs clients little. */
const backoffMsMin = 500;
const triesMax = 10;
/** The switch is rolled back when, for so long, some node has been silent or has failed to get data from another one. */
const stuckMsMax = 300_000;

/** The longest pause of writes. Over long lines no try could end within {@link strategySwitchWritePauseMsMax}. */
export function cutoverWritePauseMsForRoundTrip(roundTripMs: number): number {
  return Math.min(farPauseMsMax, Math.max(strategySwitchWritePauseMsMax, roundTripsMax * roundTripMs));
}

export interface StrategySwitchLeaderView<To extends ReplicationStrategyAndOwners>
  extends Omit<StrategySwitchTopology, 'to'> {
  /** Milliseconds of a clock that never goes back. */
  readonly now: number;
  readonly state: StrategySwitchState<To>;
}

export type StrategySwitchEffect<To extends ReplicationStrategyAndOwners> =
  | { readonly kind: 'look'; readonly afterMs: number }
  | {
      readonly kind: 'ask';
      readonly nodes: readonly string[];
      readonly request: StrategySwitchStepRequest;
      readonly timeoutMs: number;
    }
  | { readonly kind: 'compare' }
  /** Resume when the entry is applied here, or when it has failed. The next `look` shows what came of it. */
  | { readonly kind: 'log'; readonly command: StrategySwitchCommand<To> };

/** `gap`: a replica was left out, and the others are equal. */
export type ComparisonOutcome =
  { readonly kind: 'equal' } | { readonly kind: 'differ' | 'gap'; readonly reason: string };

export interface StrategySwitchEffectResults<To extends ReplicationStrategyAndOwners> {
  /** Undefined: the switch is over, or this node does not lead any more. */
  readonly look: StrategySwitchLeaderView<To> | undefined;
  readonly ask: StrategySwitchStatusByNode;
  readonly compare: ComparisonOutcome;
  readonly log: undefined;
}

export type StrategySwitchEffectGenerator<To extends ReplicationStrategyAndOwners, Result = void> = Generator<
  StrategySwitchEffect<To>,
  Result,
  StrategySwitchEffectResults<To>[keyof StrategySwitchEffectResults<To>]
>;

/** Runs until the switch is over, or this node does not lead any more. */
export function* leadStrategySwitch<To extends ReplicationStrategyAndOwners>(): StrategySwitchEffectGenerator<To> {
  let backoffUntil = 0;
  let stuckSince: number | undefined;
  let roundTripMs = Number.POSITIVE_INFINITY;
  let areEqual = false;
  let gaps = 0;
  for (let view = yield* observe<To>(0); view !== undefined; view = yield* observe<To>(pollMs)) {
    const { now, state } = view;
    if (state.closed !== undefined) {
      // Invariant 4.
      yield* log({ kind: 'reopen', closed: state.closed, reason: 'The leader was interrupted.' });
      continue;
    }
    if (state.tries >= triesMax) {
      const reason = `${state.tries} tries have failed. ${state.setback}`;
      yield* log({ kind: 'cancel', prepared: state.prepared, reason });
      continue;
    }
    if (now < backoffUntil) continue;
    const nodes = nodesRequiredForStrategySwitch(view);
    const statuses = yield* requestStatuses<To>(nodes, { op: 'standing' }, strategySwitchStatusTimeoutMs);
    const respondedAt = (yield* observe<To>(0))?.now;
    if (respondedAt === undefined) return;
    // A silent node comes first, because it makes other nodes fail.
    const stuck = nodes.find((node) => !statuses.has(node)) ?? nodes.find((node) => statuses.get(node)!.isStuck);
    stuckSince = stuck === undefined ? undefined : (stuckSince ?? now);
    const overdue = respondedAt - (stuckSince ?? respondedAt) >= stuckMsMax ? stuck : undefined;
    // The quickest round shows the length of the lines. A slower one shows load, which must not lengthen the pause.
    roundTripMs = Math.min(roundTripMs, respondedAt - now);
    const command = nextStep({ ...view, to: state.to }, state, statuses, overdue);
    if (command?.kind === 'close' && !areEqual) {
      // Invariant 5.
      const outcome = (yield { kind: 'compare' }) as ComparisonOutcome;
      if (outcome.kind === 'equal') areEqual = true;
      else if (outcome.kind === 'gap' && ++gaps < triesMax) backoffUntil = respondedAt + backoffMsMin * 2 ** gaps;
      else {
        const reason = outcome.kind === 'gap' ? `The replicas cannot be compared. ${outcome.reason}` : outcome.reason;
        yield* log({ kind: 'cancel', prepared: state.prepared, reason });
      }
    } else if (command?.kind === 'close') {
      const pauseMs = cutoverWritePauseMsForRoundTrip(roundTripMs);
      yield* tryCutover<To>(state.prepared, respondedAt + tryShare * pauseMs);
      backoffUntil = respondedAt + pauseMs + backoffMsMin * 2 ** state.tries;
    } else if (command !== undefined) yield* log(command);
  }
}

/**
 * The command for a switch that is copying. Undefined: the switch has to wait.
 * @param overdue a node that has held the switch up for too long
 */
function nextStep<To extends ReplicationStrategyAndOwners>(
  topology: StrategySwitchTopology,
  { base, prepared, to }: StrategySwitchState<To>,
  statuses: StrategySwitchStatusByNode,
  overdue: string | undefined,
): StrategySwitchCommand<To> | undefined {
  const blockers = findStrategySwitchBlockers(topology, statuses, base);
  const lasting = blockers.find(({ kind, node }) => kind === 'owner_gone' || kind === 'no_room' || node === overdue);
  if (lasting !== undefined) return { kind: 'cancel', prepared, reason: lasting.reason };
  // A silent node may have the base.
  if (blockers.some(({ kind }) => kind !== 'busy')) return undefined;
  // A node that copies a lost base stays busy until it gets another one.
  if (![...statuses.values()].some(({ own }) => own.incarnation === base)) {
    const other = chooseStrategySwitchBaseReplica(topology, statuses);
    return other === undefined ? undefined : { kind: 'prepare', to, base: other, replaces: prepared };
  }
  if (blockers.length > 0) return undefined;
  const toGo = [...strategySwitchBacklogByNode(topology, statuses, base).values()];
  return toGo.length > 0 && Math.max(...toGo) <= changesToGoMax ? { kind: 'close', prepared } : undefined;
}

/** Why a try ends without success. `isCopyWrong`: waiting does not help, so copying begins anew. */
interface Setback {
  readonly kind: 'setback';
  readonly reason: string;
  readonly isCopyWrong?: true;
}

function* tryCutover<To extends ReplicationStrategyAndOwners>(
  prepared: number,
  deadline: number,
): StrategySwitchEffectGenerator<To> {
  yield* log<To>({ kind: 'close', prepared });
  const view = yield* observe<To>(0);
  const closed = view?.state.closed;
  if (view === undefined || closed === undefined) return;
  const outcome = yield* equalize(view, closed, deadline);
  if (outcome.kind === 'succeed') return yield* log<To>(outcome);
  yield* log<To>({ kind: 'reopen', closed, reason: outcome.reason });
  const { base, to } = view.state;
  if (outcome.isCopyWrong) yield* log({ kind: 'prepare', to, base, replaces: prepared });
}

/** Makes the replicas and copies of a closed database equal. */
function* equalize<To extends ReplicationStrategyAndOwners>(
  view: StrategySwitchLeaderView<To>,
  closed: number,
  deadline: number,
): StrategySwitchEffectGenerator<To, SwitchCutoverCommand | Setback> {
  const { base, to } = view.state;
  const everyone = nodesRequiredForStrategySwitch(view);
  const round = (nodes: readonly string[], request: StrategySwitchStepRequest) =>
    requestBeforeDeadline<To>(nodes, request, deadline);

  const shut = yield* round(everyone, { op: 'shut', closed }); // Invariant 1.
  if ('kind' in shut) return shut;
  const ended = yield* round(everyone, { op: 'end', closed });
  if ('kind' in ended) return ended;
  const baseNode = findNodeServingBaseReplica(ended, base);
  if (baseNode === undefined) return setback('No node answers for the replica that the others copy.');

  const ends = endsOf(ended).filter(({ incarnation }) => incarnation !== base);
  const gathered = yield* round([baseNode], { op: 'gather', closed, ends });
  if ('kind' in gathered) return gathered;
  const { counters, ...at } = gathered.get(baseNode)!.own;

  const holders = everyone.filter((node) => isReplicaHolder(to, node) && node !== baseNode);
  const reached = yield* round(holders, { op: 'reach', closed, at });
  if ('kind' in reached) return reached;
  for (const [node, status] of reached) {
    const position = nodePositionInBaseReplicaFeed(status, base);
    if (position === undefined || position.place < at.place) return setback(`${node} lacks the last changes.`);
    if (position.place > at.place || documentCountsOf(position.counters) !== documentCountsOf(counters))
      return { ...setback(`The copy of ${node} differs from that of ${baseNode}.`), isCopyWrong: true };
  }

  const last = yield* observe<To>(0);
  if (last === undefined || !haveSameNodes(everyone, nodesRequiredForStrategySwitch(last)))
    return setback('The members of the cluster changed.');
  return { kind: 'succeed', closed, at, gathered: ends.map(({ node: _, ...end }): FeedPosition => end) };
}

/** Leaves out the number of purges. A member of a region that ran a release before 0.5.0 has not counted those that removed nothing. */
function documentCountsOf(fingerprint: string): string {
  return fingerprint.split(' ', 2).join(' ');
}

function* requestBeforeDeadline<To extends ReplicationStrategyAndOwners>(
  nodes: readonly string[],
  request: StrategySwitchStepRequest,
  deadline: number,
): StrategySwitchEffectGenerator<To, StrategySwitchStatusByNode | Setback> {
  if (nodes.length === 0) return new Map();
  const timeoutMs = deadline - ((yield* observe<To>(0))?.now ?? deadline);
  if (timeoutMs <= 0) return setback('The pause of writes would have been too long.');
  const statuses = yield* requestStatuses<To>(nodes, request, timeoutMs);
  const late = request.op === 'shut' ? 'had a slow write, or did not answer in time' : 'did not answer in time';
  for (const node of nodes) {
    // Invariant 2.
    const problem = statuses.has(node) ? statuses.get(node)!.hindrance : late;
    if (problem !== undefined) return setback(`${node} ${problem}.`);
  }
  return statuses;
}

/**
 * The nodes of a region share a feed, and the one that answers last may have more of it. Among equal ones its leader counts: the
 * base has been reading from it, and would read all local documents of another node anew.
 */
function endsOf(statuses: StrategySwitchStatusByNode): readonly FeedEndPosition[] {
  const ends = new Map<string, FeedEndPosition>();
  for (const [node, { isFollower, own }] of statuses) {
    const { counters: _, ...end } = own;
    const known = ends.get(end.incarnation)?.place;
    if (end.place > (known ?? 0) || (end.place === known && !isFollower)) ends.set(end.incarnation, { ...end, node });
  }
  return [...ends.values()];
}

function haveSameNodes(left: readonly string[], right: readonly string[]): boolean {
  return left.length === right.length && left.every((node) => right.includes(node));
}

function setback(reason: string): Setback {
  return { kind: 'setback', reason };
}

function* observe<To extends ReplicationStrategyAndOwners>(
  afterMs: number,
): StrategySwitchEffectGenerator<To, StrategySwitchLeaderView<To> | undefined> {
  return (yield { kind: 'look', afterMs }) as StrategySwitchLeaderView<To> | undefined;
}

function* requestStatuses<To extends ReplicationStrategyAndOwners>(
  nodes: readonly string[],
  request: StrategySwitchStepRequest,
  timeoutMs: number,
): StrategySwitchEffectGenerator<To, StrategySwitchStatusByNode> {
  return (yield { kind: 'ask', nodes, request, timeoutMs }) as StrategySwitchStatusByNode;
}

function* log<To extends ReplicationStrategyAndOwners>(
  command: StrategySwitchCommand<To>,
): StrategySwitchEffectGenerator<To> {
  yield { kind: 'log', command };
}
