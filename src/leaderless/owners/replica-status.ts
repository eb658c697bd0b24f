/** The state of a leaderless database's replicas, as far as this node knows it. */

import { TercetError } from '../../errors/errors.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import type { FillProgress, ReplicaStatus } from '../../services/leaderless-services.ts';
import type { ActiveTask } from '../../services/services.ts';
import type { PresentRound } from '../anti-entropy/anti-entropy.ts';
import { askStanding, type Rejoining } from '../anti-entropy/rejoining.ts';
import type { ToldStanding } from '../messages/questions.ts';
import type { ReplicasParts } from '../replicas.ts';
import type { ReplicaSet } from './replica-sets.ts';

const standingMsMax = 1_000;
/** Phi is cut off here: for a dead peer it grows without end. */
export const phiShownMax = 1_000;

export function replicaStatuses(
  set: ReplicaSet,
  { antiEntropy, hints, liveness, self }: Pick<ReplicasParts, 'antiEntropy' | 'hints' | 'liveness' | 'self'>,
): readonly ReplicaStatus[] {
  const healths = new Map(liveness.health().map((health) => [health.peer, health]));
  const rounds = new Map(antiEntropy.past(set.database).map((round) => [round.peer, round]));
  return [...set.owners, ...set.standIns].map((node): ReplicaStatus => {
    const health = healths.get(node);
    const tally = hints.backlogs().get(node);
    return {
      node,
      kind: set.owners.includes(node) ? 'owner' : 'stand-in',
      health: node === self ? 'here' : (health?.verdict ?? 'no_link'),
      phi: Math.min(health?.phi ?? 0, phiShownMax),
      latencyMs: health?.latencyMs ?? 0,
      hints: tally?.hints ?? 0,
      hintBytes: tally?.bytes ?? 0,
      compared: rounds.get(node),
    };
  });
}

/**
 * What an owner reports of its own replica, after all earlier writes are durable: a comparison that follows finds them all. A
 * node without the database reports that it knows nothing. @throws TercetError of the store
 */
export async function standingHere(
  set: ReplicaSet | undefined,
  { rejoining, members }: { readonly rejoining: Pick<Rejoining, 'progress'>; readonly members: readonly string[] },
): Promise<ToldStanding> {
  if (set === undefined) return { isWhole: false, members };
  await set.database.ensureFullCommit();
  const fill = rejoining.progress(set);
  const { database, isOwner, isWhole, owners } = set;
  const content = { documents: database.documentCount(), hasLostData: database.hasLostData };
  return { isOwner, isWhole, owners, ...content, members, ...(fill && { fill }) };
}

interface StandingParts extends Pick<ReplicasParts, 'liveness' | 'rejoining' | 'self' | 'transport'> {
  readonly members: readonly string[];
}

/** Asks these nodes for the state of their replicas. Nodes that do not answer in time are left out. */
export async function replicaStandings(
  set: ReplicaSet,
  nodes: readonly string[],
  { liveness, members, rejoining, self, transport }: StandingParts,
): Promise<ReadonlyMap<string, ToldStanding>> {
  const ask = async (peer: string): Promise<ToldStanding | undefined> => {
    if (peer !== self && liveness.isSuspected(peer)) return undefined;
    try {
      if (peer === self) return await standingHere(set, { rejoining, members });
      return await askStanding(transport, { peer, identity: set.identity }, standingMsMax);
    } catch (error) {
      if (error instanceof PeerRequestError || error instanceof TercetError) return undefined;
      throw error;
    }
  };
  const told = await Promise.all(nodes.map(async (node) => [node, await ask(node)] as const));
  return new Map(told.flatMap(([node, standing]) => (standing === undefined ? [] : [[node, standing]])));
}

/** The properties that `/_active_tasks` shows of every task. */
interface TaskPlace {
  readonly node: string;
  readonly nowMs: number;
}

export function shownFill(database: string, fill: FillProgress, { node, nowMs }: TaskPlace): ActiveTask {
  const { documents, error, expected, needed, present, startedAtMs, taken } = fill;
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

/** As `/_active_tasks` lists it. */
export function shownTask(round: PresentRound, { node, nowMs }: TaskPlace): ActiveTask {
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
