/** Reports the health and readiness of leaderless replicas, for `GET /{db}/_replication` and `/_active_tasks`. */

import { TercetError } from '../../../core/errors/errors.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import type { LeaderlessReplicaStatus, ReplicaBootstrapProgress } from '../../services/leaderless-services.ts';
import type { ActiveTask } from '../../services/node-services.ts';
import type { ActiveAntiEntropyRound } from '../anti-entropy/anti-entropy-scheduler.ts';
import { requestCaughtUpStatus } from '../anti-entropy/replica-bootstrapper.ts';
import type { LeaderlessStrategyComponents } from '../leaderless-strategy.ts';
import type { ReplicaCaughtUpStatus } from '../messages/control-messages.ts';
import type { LeaderlessReplicaSet } from './replica-sets.ts';

const readinessTimeoutMs = 1_000;
/** Phi is cut off here: for a dead peer it grows without end. */
export const reportedFailureDetectorPhiMax = 1_000;

export function listReplicaStatuses(
  set: LeaderlessReplicaSet,
  {
    antiEntropy,
    hints,
    liveness,
    self,
  }: Pick<LeaderlessStrategyComponents, 'antiEntropy' | 'hints' | 'liveness' | 'self'>,
): readonly LeaderlessReplicaStatus[] {
  const healths = new Map(liveness.health().map((health) => [health.peer, health]));
  const rounds = new Map(antiEntropy.lastRounds(set.database).map((round) => [round.peer, round]));
  return [...set.owners, ...set.fallbackNodes].map((node): LeaderlessReplicaStatus => {
    const health = healths.get(node);
    const backlog = hints.backlogs().get(node);
    return {
      node,
      kind: set.owners.includes(node) ? 'owner' : 'stand-in',
      health: node === self ? 'here' : (health?.status ?? 'no_link'),
      phi: Math.min(health?.phi ?? 0, reportedFailureDetectorPhiMax),
      latencyMs: health?.latencyMs ?? 0,
      hints: backlog?.hints ?? 0,
      hintBytes: backlog?.bytes ?? 0,
      compared: rounds.get(node),
    };
  });
}

/**
 * What an owner reports of its own replica, after all earlier writes are durable: a comparison that follows finds them all. A
 * node without the database reports that it knows nothing. @throws TercetError of the store
 */
export async function reportLocalCaughtUpStatus(
  set: LeaderlessReplicaSet | undefined,
  { bootstrapper, members }: Pick<ReadinessComponents, 'bootstrapper' | 'members'>,
): Promise<ReplicaCaughtUpStatus> {
  if (set === undefined) return { isWhole: false, members };
  await set.database.ensureFullCommit();
  const progress = bootstrapper.progress(set);
  const { database, isOwner, isCaughtUp, owners } = set;
  const content = { documents: database.documentCount(), hasLostData: database.hasLostData };
  return { isOwner, isWhole: isCaughtUp, owners, ...content, members, ...(progress && { fill: progress }) };
}

interface ReadinessComponents
  extends Pick<LeaderlessStrategyComponents, 'liveness' | 'bootstrapper' | 'self' | 'transport'> {
  readonly members: readonly string[];
}

/** Asks these nodes for the state of their replicas. Nodes that do not answer in time are left out. */
export async function collectCaughtUpStatuses(
  set: LeaderlessReplicaSet,
  nodes: readonly string[],
  { liveness, members, bootstrapper, self, transport }: ReadinessComponents,
): Promise<ReadonlyMap<string, ReplicaCaughtUpStatus>> {
  const requestReport = async (peer: string): Promise<ReplicaCaughtUpStatus | undefined> => {
    if (peer !== self && liveness.isSuspected(peer)) return undefined;
    try {
      if (peer === self) return await reportLocalCaughtUpStatus(set, { bootstrapper, members });
      return await requestCaughtUpStatus(transport, { peer, identity: set.identity }, readinessTimeoutMs);
    } catch (error) {
      if (error instanceof PeerRequestError || error instanceof TercetError) return undefined;
      throw error;
    }
  };
  const reports = await Promise.all(nodes.map(async (node) => [node, await requestReport(node)] as const));
  return new Map(reports.flatMap(([node, report]) => (report === undefined ? [] : [[node, report]])));
}

interface TaskOrigin {
  readonly node: string;
  readonly nowMs: number;
}

export function replicaBootstrapToActiveTask(
  database: string,
  progress: ReplicaBootstrapProgress,
  { node, nowMs }: TaskOrigin,
): ActiveTask {
  const { documents, error, expected, needed, present, startedAtMs, taken } = progress;
  return {
    type: 'replica_fill',
    node,
    database,
    peer: present,
    error,
    filled_from: taken.map((from) => from.node),
    replicas_needed: needed,
    documents_done: documents,
    documents_total: expected,
    started_on: Math.floor(startedAtMs / 1_000),
    updated_on: Math.floor(nowMs / 1_000),
  };
}

export function antiEntropyToActiveTask(round: ActiveAntiEntropyRound, { node, nowMs }: TaskOrigin): ActiveTask {
  const { buckets, database, fetched, peer, questions, sent, startedAtMs } = round;
  return {
    type: 'anti_entropy',
    node,
    database,
    peer,
    questions,
    buckets_compared: buckets,
    documents_fetched: fetched,
    documents_sent: sent,
    started_on: Math.floor(startedAtMs / 1_000),
    updated_on: Math.floor(nowMs / 1_000),
  };
}
