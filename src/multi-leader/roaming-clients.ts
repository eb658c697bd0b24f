/**
 * Clients whose requests reach different nodes, for example behind a load balancer.
 *
 * Each replica of a multi-leader or leaderless database counts its changes and keeps its local documents by itself.
 * Three things let such a client still see one database:
 *
 * - **Places** in other nodes' feeds go with every sequence; see database/feed/other-feeds.ts.
 * - **Checkpoints.** A client records in `_local` documents how far it has replicated. The node that writes one sends it
 *   to the others. Before a node reads one, it asks the others for a later version.
 * - **Revisions.** A client may have read of a revision in one node's feed and ask another node for it. If that node
 *   does not have it yet, it fetches the revision then.
 *
 * Nodes that are out of touch delay nobody. Losing a checkpoint only makes a client compare its data again.
 */

import { isLogged } from '../config/strategies.ts';
import type { Database } from '../database/database.ts';
import type { Databases } from '../database/databases.ts';
import { keepLaterLocal, type LocalDocument } from '../database/local-documents.ts';
import type { Inbox } from '../peers/inbox.ts';
import { json, type ValueOf } from '../peers/json-shapes.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import { declareRequest, tryRequestPeer } from '../peers/typed-requests.ts';
import type { WantedRevisions } from '../replicator/endpoint.ts';
import { missingHere } from '../replicator/local-endpoint.ts';
import type { RoamingClients } from '../services/services.ts';
import type { Strategies } from '../services/strategy.ts';
import type { LinkedPeer } from './links/linked-peer.ts';

type Message = ValueOf<typeof messageShape>;
type Version = NonNullable<Message['version']>;

const messageShape = json.object({
  /** The identity that the database has on all nodes; its name when no group created it. */
  identity: json.string,
  /** The id of a local document. */
  id: json.string.optional(),
  /** The sender's version of the document; absent in a question. It has no body when the document is deleted. */
  version: json.object({ revision: json.string, body: json.string.optional() }).optional(),
  /** The sequence of the sender's feed up to which the receiver has everything. */
  caughtUp: json.string.optional(),
});

const checkpointMessage = declareRequest('checkpoint', {
  request: messageShape,
  response: messageShape,
  // Longer than any healthy node of a region needs, and short enough for a client that waits.
  timeoutMs: 500,
});

export interface PeersOfClientsOptions {
  readonly databases: Databases;
  readonly inbox: Inbox;
  readonly transport: Pick<PeerTransport, 'request' | 'reportMalformed' | 'linkState'>;
  readonly peers: () => readonly LinkedPeer[];
  readonly strategies: Strategies;
}

export class PeersOfClients implements RoamingClients {
  readonly #options: PeersOfClientsOptions;

  constructor(options: PeersOfClientsOptions) {
    this.#options = options;
    options.inbox.answer(checkpointMessage, (_, message) => this.#serve(message));
  }

  async fetchMissing(database: Database, wanted: WantedRevisions): Promise<void> {
    const { databases, strategies } = this.#options;
    const missing = missingHere(database, wanted);
    const { strategy } = databases.replication(database.name);
    if (missing.size > 0) await strategies[strategy].fetchMissing(database, missing);
  }

  async catchUp(database: Database, id: string): Promise<void> {
    const identity = this.#identityOf(database.name);
    if (identity === undefined) return;
    const answers = await this.#ask({ identity, id });
    for (const { version } of answers) {
      if (version !== undefined) await keepLater(database, id, version);
    }
  }

  async tell(database: Database, id: string, replaced?: string): Promise<void> {
    const identity = this.#identityOf(database.name);
    if (identity === undefined) return;
    const written = database.readLocal(id);
    const version = written === undefined ? { revision: replaced ?? '0-0' } : shown(written);
    await this.#ask({ identity, id, version });
  }

  /** Tells a peer that it has everything up to this sequence here. Readers of the peer's feed can then continue here. */
  async tellCaughtUp(database: Database, peer: string, sequence: string): Promise<void> {
    const identity = this.#identityOf(database.name);
    if (identity !== undefined) await this.#askOne(peer, { identity, caughtUp: sequence });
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
    return { identity, id, ...(here && { version: shown(here) }) };
  }

  async #ask(message: Message): Promise<readonly Message[]> {
    const answers = await Promise.all(this.#inTouch().map(({ name }) => this.#askOne(name, message)));
    return answers.filter((answer) => answer !== undefined);
  }

  #inTouch(): readonly LinkedPeer[] {
    const { peers, transport } = this.#options;
    return peers().filter(({ name }) => transport.linkState(name).kind === 'up');
  }

  /** Undefined when the peer does not answer in time. */
  #askOne(peer: string, message: Message): Promise<Message | undefined> {
    return tryRequestPeer(this.#options.transport, peer, checkpointMessage, message);
  }

  /** Undefined for a database whose local documents a log replicates. */
  #identityOf(name: string): string | undefined {
    const replication = this.#options.databases.replication(name);
    if (isLogged(replication) || replication.region !== undefined || name === '_replicator') return undefined;
    return replication.reference === undefined ? name : replication.identity;
  }
}

async function keepLater(database: Database, id: string, { body, revision }: Version): Promise<void> {
  const version = { id, revision, body: body === undefined ? undefined : Buffer.from(body) };
  await database.submit((turn) => keepLaterLocal(turn, database.inTurn, version));
}

function shown({ body, revision }: LocalDocument): Version {
  return { revision, body: Buffer.from(body).toString() };
}
