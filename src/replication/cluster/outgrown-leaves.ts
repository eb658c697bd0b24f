/**
 * Both ends of the two requests about leaves that a document's history has outgrown (database/storage/stemmed-revisions.ts).
 * The multi-leader stream and leaderless reads ask whether a peer has stemmed a leaf. Compaction asks which leaves the peers still have.
 * Nodes up to release 0.5.0 refuse both.
 */

import type { RevisionId } from '../../core/document/graph/revision.ts';
import { allDatabasesTenant, mapInTimeSlices } from '../../core/runtime/time-slices.ts';
import type { Databases } from '../../storage/database/databases.ts';
import type { OutgrownLeaf } from '../../storage/database/storage/stemmed-revisions.ts';
import type { PeerLeavesFetcher } from '../../storage/database/storage/stemmed-sweep.ts';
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
  inbox.handleRequest(liveLeavesPeerRequest, async (_, { database, ids }) => ({
    leaves: await mapInTimeSlices(
      allDatabasesTenant,
      ids,
      (id) =>
        find(database)
          ?.leaves(id)
          .flatMap((leaf) => (leaf.deleted ? [] : leaf.revision)) ?? [],
    ),
  }));
  return async (database, ids) => {
    const responses = await Promise.all(
      peers().map((peer) => trySendPeerRequest(transport, peer, liveLeavesPeerRequest, { database, ids })),
    );
    if (!responses.every((response) => response !== undefined)) return undefined;
    return new Map(ids.map((id, at) => [id, responses.flatMap((response) => response.leaves[at] ?? [])]));
  };
}
