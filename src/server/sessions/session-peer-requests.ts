/**
 * The peer requests by which SessionConsistencyManager asks other replicas whether they have data that a client's session has
 * seen, and the handlers that answer them.
 */

import type { SessionPosition } from '../../core/replication/session-positions.ts';
import { sessionPositionOfReplicaVisit } from '../../core/sync/device-visits.ts';
import type { PeerInbox } from '../../replication/peers/inbox.ts';
import { type DecodedValueOf, type JsonShape, json } from '../../replication/peers/json-shapes.ts';
import { PeerRequestRefusal } from '../../replication/peers/peer-acceptor.ts';
import type { PeerTransport } from '../../replication/peers/peer-transport.ts';
import {
  declarePeerRequest,
  type PeerRequestDeclaration,
  trySendPeerRequest,
} from '../../replication/peers/typed-requests.ts';
import type { LeaderlessServices } from '../../replication/services/leaderless-services.ts';
import type { Database } from '../../storage/database/database.ts';
import type { Databases } from '../../storage/database/databases.ts';

export interface SessionPeerRequestsContext {
  readonly self: string;
  readonly databases: Databases;
  readonly leaderless: Pick<LeaderlessServices, 'placementOf'>;
  readonly inbox: Pick<PeerInbox, 'handleRequest'>;
  readonly transport: Pick<PeerTransport, 'request' | 'reportMalformed' | 'linkState'>;
}

export type SessionDataAvailability = DecodedValueOf<typeof sessionPositionsPeerRequest.response>;

interface RequestEnvelope<Payload> {
  readonly name: string;
  readonly identity: string | undefined;
  /** The payload. The key is part of the wire format. */
  readonly question: Payload;
}

function declarationOf<Payload, Result>(payload: JsonShape<Payload>, response: JsonShape<Result>) {
  const request = json.objectOf<RequestEnvelope<Payload>>({
    name: json.string,
    identity: json.string.optional(),
    question: payload,
  });
  return { request, response, timeoutMs: 1_000, isRepeatable: true } as const;
}

const inFeed = { feed: json.string, through: json.number, chapter: json.string.optional() };
const position = json.unionOf<SessionPosition, 'kind'>('kind', {
  place: inFeed,
  entry: inFeed,
  holders: { nodes: json.strings },
});
const availability = json.union('kind', {
  /** The replica has the data within this part of its own feed. */
  holds: { within: json.object({ kind: json.oneOf('place', 'entry'), ...inFeed }) },
  /** The position names the replica, which is bootstrapping again. The key is part of the wire format. */
  filling: {},
  lacks: {},
});
const idsWithLeaves = json.array(json.tuple(json.string, json.strings));

/** The positions all stand for the same data. */
export const sessionPositionsPeerRequest = declarePeerRequest(
  'sessionPositions',
  declarationOf(json.array(position), availability),
);
export const sessionLeafRevisionsPeerRequest = declarePeerRequest(
  'sessionLeafRevisions',
  declarationOf(json.strings, idsWithLeaves),
);

export class SessionPeerRequests {
  readonly #context: SessionPeerRequestsContext;

  constructor(context: SessionPeerRequestsContext) {
    this.#context = context;
    this.#registerHandler(sessionPositionsPeerRequest, { kind: 'lacks' }, (...args) => this.localAvailability(...args));
    this.#registerHandler(sessionLeafRevisionsPeerRequest, [], leavesOf);
  }

  isInTouch(peer: string): boolean {
    return this.#context.transport.linkState(peer).kind === 'up';
  }

  /** Undefined: the peer does not answer in time. */
  async request<Payload, Result>(
    peer: string,
    message: PeerRequestDeclaration<RequestEnvelope<Payload>, Result>,
    { name }: Database,
    payload: NoInfer<Payload>,
  ): Promise<Result | undefined> {
    if (!this.isInTouch(peer)) return undefined;
    const envelope = { name, identity: this.#identityOf(name), question: payload };
    return trySendPeerRequest(this.#context.transport, peer, message, envelope);
  }

  /** @param positions all stand for the same data @throws TercetError when the region has no leader */
  async localAvailability(database: Database, positions: readonly SessionPosition[]): Promise<SessionDataAvailability> {
    const { databases, leaderless, self } = this.#context;
    const own = positions.find((position) =>
      position.kind === 'holders' ? position.nodes.includes(self) : position.feed === database.incarnation,
    );
    const placement = leaderless.placementOf(database.name);
    if (placement?.isOwner === false) return { kind: 'lacks' };
    if (placement?.isCaughtUp === false) return { kind: own === undefined ? 'lacks' : 'filling' };
    if (own !== undefined) {
      // A write may be acknowledged before it is applied here, and by fallback nodes alone before it is on this disk.
      const isApplied = own.kind === 'holders' ? own.nodes.length > 1 : database.feed.hasReached(own);
      if (!isApplied) await database.ensureFullCommit();
      // The directory was put back, and the feed has given that sequence to another change.
      if (own.kind !== 'holders' && own.chapter !== undefined && !database.feed.hasReached(own))
        return { kind: 'lacks' };
    } else if (!positions.some((position) => position.kind !== 'holders' && database.feed.hasReached(position)))
      return { kind: 'lacks' };
    // The leader of a region records a copy once it is committed, and applies it later.
    else if (databases.replication(database.name).region !== undefined) await database.ensureFullCommit();
    const namesChapter = positions.some((position) => position.kind !== 'holders' && position.chapter !== undefined);
    return {
      kind: 'holds',
      within: namesChapter ? sessionPositionOfReplicaVisit(database.feed.visit()) : database.feed.visiblePosition(),
    };
  }

  #registerHandler<Payload, Result>(
    message: PeerRequestDeclaration<RequestEnvelope<Payload>, Result>,
    withoutReplica: NoInfer<Result>,
    work: (database: Database, payload: Payload) => Promise<NoInfer<Result>>,
  ): void {
    const { databases, inbox } = this.#context;
    inbox.handleRequest(message, (_from, { identity, name, question: payload }) => {
      // The data is in the successor now, and the other node must not take it for lost.
      if (databases.replication(name).past?.some((former) => former.identity === identity))
        throw new PeerRequestRefusal('the database has been switched');
      const isHere = databases.has(name) && this.#identityOf(name) === identity;
      return isHere ? work(databases.get(name), payload) : withoutReplica;
    });
  }

  #identityOf(name: string): string | undefined {
    const replication = this.#context.databases.replication(name);
    return 'identity' in replication ? replication.identity : undefined;
  }
}

async function leavesOf(database: Database, ids: readonly string[]): Promise<DecodedValueOf<typeof idsWithLeaves>> {
  // The earlier attempt of a write may still be on its way to the disk.
  await database.ensureFullCommit();
  const leaves = (id: string) => database.preview((batch) => batch.head(id)?.graph.leaves ?? []);
  return ids.map((id) => [id, leaves(id).map(({ revision }) => revision)]);
}
