/**
 * Both ends of the two requests about leaves that a document's history has outgrown (database/storage/stemmed-revisions.ts).
 * The multi-leader stream, leaderless reads and purges ask whether a peer has stemmed a leaf. Compaction asks which leaves the peers still have.
 * Nodes up to release 0.5.0 refuse both.
 */

import { generationOf, type RevisionId } from '../../core/document/graph/revision.ts';
import { allDatabasesTenant, mapInTimeSlices } from '../../core/runtime/time-slices.ts';
import type { Database } from '../../storage/database/database.ts';
import type { Databases } from '../../storage/database/databases.ts';
import type { ReplicatedPurge } from '../../storage/database/model.ts';
import { type OutgrownLeaf, outgrownLeavesOf } from '../../storage/database/storage/stemmed-revisions.ts';
import type { PeerLeavesFetcher } from '../../storage/database/storage/stemmed-sweep.ts';
import { purgeBeginsAbove } from '../../storage/database/writing/purge-fence.ts';
import type { PeerInbox } from '../peers/inbox.ts';
import { json } from '../peers/json-shapes.ts';
import { PeerRequestError } from '../peers/peer-link.ts';
import {
  declarePeerRequest,
  type PeerRequester,
  sendPeerRequest,
  trySendPeerRequest,
} from '../peers/typed-requests.ts';

const revision = json.stringOf<RevisionId>();
const leaves = json.array(json.objectOf<OutgrownLeaf>({ id: json.string, revision, reached: json.number }));

const stemmedLeavesPeerRequest = declarePeerRequest('stemmedLeaves', {
  request: json.object({ database: json.string, leaves }),
  response: json.object({ leaves }),
  /** As long as for the other requests of the stream, whose answers may fill a slow line. */
  timeoutMs: 300_000,
  isRepeatable: true,
});

const liveLeavesPeerRequest = declarePeerRequest('liveLeaves', {
  request: json.object({ database: json.string, ids: json.strings }),
  /** In the order of the ids. */
  response: json.object({ leaves: json.array(json.array(revision)) }),
  timeoutMs: 5_000,
  isRepeatable: true,
});

/**
 * Gives those of the leaves that the peer has stemmed.
 * @throws PeerRequestError unless the peer refuses, as one without such records does
 */
export async function requestStemmedLeaves(
  transport: PeerRequester,
  peer: string,
  request: { readonly database: string; readonly leaves: readonly OutgrownLeaf[] },
  timeoutMs?: number,
): Promise<readonly OutgrownLeaf[]> {
  if (request.leaves.length === 0) return [];
  try {
    return (await sendPeerRequest(transport, peer, stemmedLeavesPeerRequest, request, timeoutMs)).leaves;
  } catch (error) {
    if (error instanceof PeerRequestError && error.kind === 'refused') return [];
    throw error;
  }
}

/** Gives the live leaves of all these peers, by id. Undefined: one has not answered. */
export async function requestLiveLeaves(
  transport: PeerRequester,
  peers: readonly string[],
  request: { readonly database: string; readonly ids: readonly string[] },
): ReturnType<PeerLeavesFetcher> {
  const responses = await Promise.all(
    peers.map((peer) => trySendPeerRequest(transport, peer, liveLeavesPeerRequest, request)),
  );
  if (!responses.every((response) => response !== undefined)) return undefined;
  return new Map(request.ids.map((id, at) => [id, responses.flatMap(({ leaves }) => leaves[at] ?? [])]));
}

/**
 * A purge names only the ancestors that its replica had not stemmed. This adds those that are still leaves.
 * @param leavesElsewhere the live leaves of further replicas, by id
 */
export async function addStemmedLeavesToPurges(
  replica: Database,
  purges: readonly ReplicatedPurge[],
  findStemmed: (leaves: readonly OutgrownLeaf[]) => Promise<readonly OutgrownLeaf[]>,
  leavesElsewhere?: ReadonlyMap<string, readonly RevisionId[]>,
): Promise<readonly ReplicatedPurge[]> {
  const candidates = await mapInTimeSlices(`database:${replica.name}`, purges, (purge) => {
    if (!purgeBeginsAbove(purge, 1)) return [];
    const { id, revisions } = purge;
    const purged = revisions.map((revision) => ({ revision, deleted: true }));
    const elsewhere = leavesElsewhere?.get(id)?.map((revision) => ({ revision, deleted: false })) ?? [];
    const outgrown = outgrownLeavesOf(id, [...purged, ...replica.leaves(id), ...elsewhere], replica.revisionsLimit());
    return outgrown.filter(({ revision }) => purgeBeginsAbove(purge, generationOf(revision)));
  });
  const stemmed = new Set((await findStemmed(candidates.flat())).map(({ id, revision }) => `${revision} ${id}`));
  return purges.map((purge, at) => {
    const added = candidates[at]!.flatMap(({ id, revision }) => (stemmed.has(`${revision} ${id}`) ? revision : []));
    return { ...purge, ancestors: [...purge.ancestors, ...new Set(added)] };
  });
}

/** Gives those of the leaves that this replica or one of the peers has stemmed. @throws PeerRequestError */
export async function findStemmedLeaves(
  replica: Database,
  leaves: readonly OutgrownLeaf[],
  {
    peers,
    timeoutMs,
    transport,
  }: { readonly peers: readonly string[]; readonly timeoutMs: number; readonly transport: PeerRequester },
): Promise<readonly OutgrownLeaf[]> {
  const request = { database: replica.name, leaves };
  const elsewhere = await Promise.all(peers.map((peer) => requestStemmedLeaves(transport, peer, request, timeoutMs)));
  return [...leaves.filter((leaf) => replica.hasStemmed(leaf)), ...elsewhere.flat()];
}

interface OutgrownLeavesContext {
  readonly databases: Databases;
  readonly inbox: Pick<PeerInbox, 'handleRequest'>;
  readonly transport: PeerRequester;
  readonly peers: () => readonly string[];
}

export function serveOutgrownLeaves({ databases, inbox, peers, transport }: OutgrownLeavesContext): PeerLeavesFetcher {
  const find = (name: string) => (databases.has(name) ? databases.get(name) : undefined);
  inbox.handleRequest(stemmedLeavesPeerRequest, async (_, { database, leaves }) => {
    const areStemmed = await mapInTimeSlices(allDatabasesTenant, leaves, (leaf) => find(database)?.hasStemmed(leaf));
    return { leaves: leaves.filter((_, at) => areStemmed[at]) };
  });
  inbox.handleRequest(liveLeavesPeerRequest, async (_, { database, ids }) => {
    const all = await mapInTimeSlices(allDatabasesTenant, ids, (id) => find(database)?.leaves(id) ?? []);
    return { leaves: all.map((leaves) => leaves.flatMap((leaf) => (leaf.deleted ? [] : leaf.revision))) };
  });
  return (database, ids) => requestLiveLeaves(transport, peers(), { database, ids });
}
