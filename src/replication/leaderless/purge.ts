/**
 * Brings purges to the replicas of a leaderless database: for `_purge` and restores in the write path, and for replicas that missed them.
 *
 * `_purge` needs every owner, because a quorum read shows a revision that any one of them has. It takes two rounds. The replicas say
 * what they would purge, and then all apply the union, so an owner that lags loses the ancestor that it has as its leaf.
 * The purges of a restore are planned already, and go to the owners that answer. Anti-entropy sends them to the others.
 * A new owner copies the purges in anti-entropy, and a fallback node when it hears of an owner again (fallback-purges.ts).
 */

import { failure } from '../../core/errors/errors.ts';
import type { Database } from '../../storage/database/database.ts';
import type { PurgeOutcome, ReplicatedPurge } from '../../storage/database/model.ts';
import type { OutgrownLeaf } from '../../storage/database/storage/stemmed-revisions.ts';
import { applyPurgePlan, type PurgeRequest, planPurge } from '../../storage/database/writing/purge.ts';
import { purgeBeginsAbove } from '../../storage/database/writing/purge-fence.ts';
import { addStemmedLeavesToPurges, findStemmedLeaves, requestLiveLeaves } from '../cluster/outgrown-leaves.ts';
import { PeerRequestError } from '../peers/peer-link.ts';
import { type PeerRequester, sendPeerRequest, trySendPeerRequest } from '../peers/typed-requests.ts';
import {
  type ReplicaControlRequest,
  type ReplicaControlResponse,
  replicaControlPeerRequest,
} from './messages/control-messages.ts';
import type { PeerLivenessMonitor } from './owners/liveness-monitor.ts';
import type { LeaderlessReplicaSet, LeaderlessReplicaSetRegistry } from './owners/replica-sets.ts';

type PurgeMessage = Extract<ReplicaControlRequest, { op: 'purge' }>;
type PurgeResponse = Extract<ReplicaControlResponse, { kind: 'purged' }>;

/** The messages name the ancestors of each document, which may be thousands. */
const documentsPerMessageMax = 250;

export interface ReplicaPurgeContext {
  readonly self: string;
  readonly liveness: Pick<PeerLivenessMonitor, 'isSuspected'>;
  readonly transport: PeerRequester;
}

/**
 * Resolves with the revisions that any of the replicas purged.
 * @throws TercetError `service_unavailable` when an owner is away; `write_outcome_unknown` when one went away during the purge
 */
export async function purgeOnAllReplicas(
  { database, fallbackNodes, identity, owners }: LeaderlessReplicaSet,
  request: PurgeRequest,
  { liveness, self, transport }: ReplicaPurgeContext,
  sets: Pick<LeaderlessReplicaSetRegistry, 'isMember'>,
): Promise<PurgeOutcome> {
  // A removed node stays an owner until another one can take its place, but answers no read.
  const isRemoved = (node: string) => sets.isMember(self) && !sets.isMember(node);
  const others = owners.filter((node) => node !== self && !isRemoved(node));
  const unreachable = others.filter((node) => liveness.isSuspected(node));
  if (unreachable.length > 0) {
    throw failure(
      'service_unavailable',
      `A purge needs every replica, and ${unreachable.join(', ')} cannot be reached; nothing was purged.`,
    );
  }
  // No read asks a fallback node, so the purge does not depend on one.
  const optional = fallbackNodes.filter((node) => node !== self && !liveness.isSuspected(node));
  /** The responses of the owners come first. */
  const round = async (message: PurgeMessage): Promise<readonly PurgeResponse[]> => {
    const responses = await Promise.all(
      [...others, ...optional].map((node) => trySendPeerRequest(transport, node, replicaControlPeerRequest, message)),
    );
    const own = await handlePurgeMessage(database, message);
    const failed = others.filter((_, at) => responses[at]?.kind !== 'purged');
    if (failed.length === 0) return [own, ...responses.filter((response) => response?.kind === 'purged')];
    const reason = `${failed.join(', ')} did not say that the revisions are purged there; purge them again.`;
    throw failure('write_outcome_unknown', reason);
  };
  const outcome = new Map<string, PurgeResponse['purged'][number][1]>([...request.keys()].map((id) => [id, []]));
  for (let rest = [...request]; rest.length > 0; rest = rest.slice(documentsPerMessageMax)) {
    const part = rest.slice(0, documentsPerMessageMax);
    const plans = await round({ op: 'purge', identity, request: [], plan: part });
    // An owner before 0.5.0 gives a revision that is written again no later stamp, so the others must not drop it.
    const isUnderstood = plans.slice(0, 1 + others.length).every(({ planned }) => planned !== undefined);
    const joined = joinPurges(plans.flatMap(({ planned = [] }) => planned));
    const purges = isUnderstood
      ? await withLeavesOfPeers(database, joined, { others, optional, transport })
      : undefined;
    const responses = await round({ op: 'purge', identity, request: part, purges });
    for (const [id, revisions] of responses.flatMap(({ purged }) => purged)) {
      const requested = revisions.filter((revision) => request.get(id)?.includes(revision));
      outcome.set(id, union(outcome.get(id) ?? [], requested));
    }
  }
  return outcome;
}

/** A replica that is far behind has a leaf that no plan names. */
async function withLeavesOfPeers(
  database: Database,
  purges: readonly ReplicatedPurge[],
  { optional, others, transport }: Record<'optional' | 'others', readonly string[]> & { transport: PeerRequester },
): Promise<readonly ReplicatedPurge[]> {
  const ids = purges.flatMap((purge) => (purgeBeginsAbove(purge, 1) ? purge.id : []));
  if (ids.length === 0) return purges;
  // Earlier releases do not answer. An owner that has gone away fails the next round.
  const answers = await Promise.all(
    [...others, ...optional].map((peer) => requestLiveLeaves(transport, [peer], { database: database.name, ids })),
  );
  const leaves = new Map(ids.map((id) => [id, answers.flatMap((answer) => answer?.get(id) ?? [])]));
  return addStemmedLeavesToPurges(database, purges, stemmedAt(database, others, transport), leaves).catch(
    (cause: unknown) => {
      if (!(cause instanceof PeerRequestError)) throw cause;
      throw failure('write_outcome_unknown', `A replica went away during the purge (${cause.message}); purge again.`);
    },
  );
}

function stemmedAt(database: Database, peers: readonly string[], transport: PeerRequester) {
  const { timeoutMs } = replicaControlPeerRequest;
  return (leaves: readonly OutgrownLeaf[]) => findStemmedLeaves(database, leaves, { peers, timeoutMs, transport });
}

function union<Item>(some: readonly Item[], others: readonly Item[]): readonly Item[] {
  return [...new Set([...some, ...others])];
}

/** One purge for each document. */
function joinPurges(purges: readonly ReplicatedPurge[]): readonly ReplicatedPurge[] {
  const joined = new Map<string, ReplicatedPurge>();
  for (const purge of purges) {
    const { ancestors, id, revisions, timeMs } = joined.get(purge.id) ?? purge;
    joined.set(id, {
      id,
      revisions: union(revisions, purge.revisions),
      ancestors: union(ancestors, purge.ancestors),
      timeMs: Math.max(timeMs, purge.timeMs),
    });
  }
  return [...joined.values()];
}

export async function handlePurgeMessage(database: Database, message: PurgeMessage): Promise<PurgeResponse> {
  const { after, plan, purges = [] } = message;
  const settings = database.applySettings();
  if (after !== undefined) return { kind: 'purged', purged: [], page: database.replicatedPurges(after) };
  if (plan !== undefined) {
    // A batch sees the writes that this replica has sent to others before its own disk had them.
    const planned = await database.submit((batch) => planPurge(batch, new Map(plan), settings).purges);
    return { kind: 'purged', purged: [], planned };
  }
  const purged = await database.submit((batch) => {
    const replicated = planPurge(batch, new Map(), { digest: settings.digest, purges });
    // Stamps decide, because the message may be late. They cannot be read from a damaged document.
    const isNamed = (id: string) => message.purges === undefined || batch.isDamaged(id);
    const request = new Map([...message.request.filter(([id]) => isNamed(id)), ...replicated.request]);
    return applyPurgePlan(batch, { ...replicated, request }, settings);
  });
  return { kind: 'purged', purged: [...purged] };
}

/** For each replica, how far it has copied the purges of each peer. After a restart it compares them once more. */
const cursors = new WeakMap<Database, Map<string, string>>();

/** @throws PeerRequestError, TercetError */
export async function copyPurgesFromReplica(
  { database, identity }: Pick<LeaderlessReplicaSet, 'database' | 'identity'>,
  peer: string,
  transport: PeerRequester,
): Promise<void> {
  for (let hasMore = true; hasMore;) {
    const message = { op: 'purge', identity, request: [], after: cursors.get(database)?.get(peer) ?? '' } as const;
    const response = await sendPeerRequest(transport, peer, replicaControlPeerRequest, message);
    const page = response.kind === 'purged' ? response.page : undefined;
    if (page === undefined) return;
    const purges = await addStemmedLeavesToPurges(database, page.purges, stemmedAt(database, [peer], transport));
    await database.insertPurges(purges, { isCopy: true });
    cursors.set(database, (cursors.get(database) ?? new Map()).set(peer, page.through));
    hasMore = page.hasMore;
  }
}

/** For each replica, how far each peer has confirmed its purges. After a restart it sends them once more. */
const sentCursors = new WeakMap<Database, Map<string, string>>();

/** Sends no message when the peer has confirmed all purges. Resolves with the error if it does not take them. */
export async function sendPurgesToReplica(
  { database, identity }: Pick<LeaderlessReplicaSet, 'database' | 'identity'>,
  peer: string,
  transport: PeerRequester,
): Promise<PeerRequestError | undefined> {
  try {
    for (let hasMore = database.counters.purgeSequence > 0; hasMore;) {
      const page = database.replicatedPurges(sentCursors.get(database)?.get(peer));
      const message = { op: 'purge', identity, request: [], purges: page.purges } as const;
      if (page.purges.length > 0) await sendPeerRequest(transport, peer, replicaControlPeerRequest, message);
      sentCursors.set(database, (sentCursors.get(database) ?? new Map()).set(peer, page.through));
      hasMore = page.hasMore;
    }
    return undefined;
  } catch (error) {
    if (error instanceof PeerRequestError) return error;
    throw error;
  }
}

/** Resolves when each other owner has the purges of this replica, or has failed to answer. A suspected one is tried too. */
export async function sendPurgesToOwners(
  set: LeaderlessReplicaSet,
  { self, transport }: ReplicaPurgeContext,
): Promise<void> {
  const others = set.owners.filter((node) => node !== self);
  await Promise.all(others.map((node) => sendPurgesToReplica(set, node, transport)));
}
