/**
 * Lets a replicating client, such as PouchDB behind a load balancer, change between nodes. The HTTP endpoints for local
 * documents and revisions call it.
 *
 * Each replica of a multi-leader or leaderless database counts its changes and keeps its local documents by itself.
 * Three things let such a client still see one database:
 *
 * - **Positions** in other nodes' feeds go with every sequence; see database/feed/peer-feed-positions.ts.
 * - **Checkpoints.** A client records in `_local` documents how far it has replicated. The node that writes one sends it
 *   to the others. Before a node reads one, it asks the others for a later version.
 * - **Revisions.** A client may have read of a revision in one node's feed and ask another node for it. If that node
 *   does not have it yet, it fetches the revision then.
 *
 * Nodes that are out of touch delay nobody. Losing a checkpoint only makes a client compare its data again.
 */

import { usesLogReplication } from '../../core/config/strategies.ts';
import type { Database } from '../../storage/database/database.ts';
import type { Databases } from '../../storage/database/databases.ts';
import { type LocalDocument, putLocalDocumentIfNewer } from '../../storage/database/local-documents.ts';
import type { PeerInbox } from '../peers/inbox.ts';
import { type DecodedValueOf, json } from '../peers/json-shapes.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import { declarePeerRequest, trySendPeerRequest } from '../peers/typed-requests.ts';
import { revisionsMissingInReplica } from '../replicator/local-endpoint.ts';
import type { RevisionsByDocumentId } from '../replicator/replication-endpoint.ts';
import type { CrossNodeClientService } from '../services/node-services.ts';
import type { ReplicationStrategies } from '../services/strategy.ts';
import type { ReplicationPeer } from './links/replication-peer.ts';

type Message = DecodedValueOf<typeof messageShape>;
type Version = NonNullable<Message['version']>;

const messageShape = json.object({
  /** The identity that the database has on all nodes; its name when no group created it. */
  identity: json.string,
  id: json.string.optional(),
  /** The sender's version of the document; absent in a request. It has no body when the document is deleted. */
  version: json.object({ revision: json.string, body: json.string.optional() }).optional(),
  /** The sequence of the sender's feed up to which the receiver has everything. */
  caughtUp: json.string.optional(),
});

const checkpointPeerRequest = declarePeerRequest('checkpoint', {
  request: messageShape,
  response: messageShape,
  // Longer than any healthy node of a region needs, and short enough for a client that waits.
  timeoutMs: 500,
  isRepeatable: true,
});

export interface CrossNodeClientSyncOptions {
  readonly databases: Databases;
  readonly inbox: PeerInbox;
  readonly transport: Pick<PeerTransport, 'request' | 'reportMalformed' | 'linkState'>;
  readonly peers: () => readonly ReplicationPeer[];
  readonly strategies: ReplicationStrategies;
}

export class CrossNodeClientSync implements CrossNodeClientService {
  readonly #options: CrossNodeClientSyncOptions;

  constructor(options: CrossNodeClientSyncOptions) {
    this.#options = options;
    options.inbox.handleRequest(checkpointPeerRequest, (_, message) => this.#serve(message));
  }

  async fetchMissing(database: Database, wanted: RevisionsByDocumentId): Promise<void> {
    const { databases, strategies } = this.#options;
    const missing = revisionsMissingInReplica(database, wanted);
    const { strategy } = databases.replication(database.name);
    if (missing.size > 0) await strategies[strategy].fetchMissing(database, missing);
  }

  async catchUp(database: Database, id: string): Promise<void> {
    const identity = this.#identityOf(database.name);
    if (identity === undefined) return;
    const responses = await this.#requestAll({ identity, id });
    for (const { version } of responses) {
      if (version !== undefined) await keepLater(database, id, version);
    }
  }

  async broadcastLocal(database: Database, id: string, replaced?: string): Promise<void> {
    const identity = this.#identityOf(database.name);
    if (identity === undefined) return;
    const written = database.readLocal(id);
    const version = written === undefined ? { revision: replaced ?? '0-0' } : toVersion(written);
    await this.#requestAll({ identity, id, version });
  }

  /** Tells a peer that it has everything up to this sequence here. Readers of the peer's feed can then continue here. */
  async notifyCaughtUp(database: Database, peer: string, sequence: string): Promise<void> {
    const identity = this.#identityOf(database.name);
    if (identity !== undefined) await this.#request(peer, { identity, caughtUp: sequence });
  }

  async #serve({ caughtUp, id, identity, version }: Message): Promise<Message> {
    const { databases } = this.#options;
    const name = databases.nameOf(identity) ?? identity;
    if (!databases.has(name) || this.#identityOf(name) !== identity) return { identity };
    const database = databases.get(name);
    if (caughtUp !== undefined) await database.feed.hasCaughtUpWith(caughtUp);
    if (id === undefined) return { identity };
    if (version !== undefined) await keepLater(database, id, version);
    const here = version === undefined ? database.readLocal(id) : undefined;
    return { identity, id, ...(here && { version: toVersion(here) }) };
  }

  async #requestAll(message: Message): Promise<readonly Message[]> {
    const responses = await Promise.all(this.#connectedPeers().map(({ name }) => this.#request(name, message)));
    return responses.filter((response) => response !== undefined);
  }

  #connectedPeers(): readonly ReplicationPeer[] {
    const { peers, transport } = this.#options;
    return peers().filter(({ name }) => transport.linkState(name).kind === 'up');
  }

  /** Undefined when the peer does not answer in time. */
  #request(peer: string, message: Message): Promise<Message | undefined> {
    return trySendPeerRequest(this.#options.transport, peer, checkpointPeerRequest, message);
  }

  /** Undefined for a database whose local documents a log replicates. */
  #identityOf(name: string): string | undefined {
    const replication = this.#options.databases.replication(name);
    if (usesLogReplication(replication) || replication.region !== undefined || name === '_replicator') return undefined;
    return replication.reference === undefined ? name : replication.identity;
  }
}

async function keepLater(database: Database, id: string, { body, revision }: Version): Promise<void> {
  const version = { id, revision, body: body === undefined ? undefined : Buffer.from(body) };
  await database.submit((batch) => putLocalDocumentIfNewer(batch, database.batchContext, version));
}

function toVersion({ body, revision }: LocalDocument): Version {
  return { revision, body: Buffer.from(body).toString() };
}
