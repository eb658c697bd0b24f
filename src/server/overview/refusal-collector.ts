/**
 * Collects the latest refusals of one database from all nodes, to answer `GET /{db}/_refusals`. Only the node that
 * decided on a write knows of its refusal, and each replica has a quarantine of its own.
 */

import type { DatabaseRefusalsResponse, WriteRefusal } from '../../core/overview/refusals.ts';
import type { PeerInbox } from '../../replication/peers/inbox.ts';
import { json } from '../../replication/peers/json-shapes.ts';
import { declarePeerRequest, type PeerRequester, trySendPeerRequest } from '../../replication/peers/typed-requests.ts';
import type { NodeServices } from '../../replication/services/node-services.ts';
import { refusalRowsMax } from '../../storage/database/admission/refusal-log.ts';
import type { Database } from '../../storage/database/database.ts';

const refusalsPeerRequest = declarePeerRequest('refusals', {
  request: json.object({ database: json.string }),
  response: json.object({ rows: json.array(json.partOf<WriteRefusal>({ at: json.string })), quarantined: json.number }),
  timeoutMs: 1_200,
});

interface RefusalCollectorContext extends Pick<NodeServices, 'databases' | 'node'> {
  readonly inbox: PeerInbox;
  readonly transport: PeerRequester;
}

export function createRefusalCollector({ databases, inbox, node, transport }: RefusalCollectorContext) {
  const own = (database: string) => ({
    rows: databases.refusals.latestOf(database),
    quarantined: databases.has(database) ? (databases.get(database).leaderless?.counts().quarantined ?? 0) : 0,
  });
  inbox.handleRequest(refusalsPeerRequest, (_, { database }) => own(database));
  return async ({ admission, name: database }: Database): Promise<DatabaseRefusalsResponse> => {
    // A database outside of the catalog has only its name in common with that of another node.
    const peers = databases.replication(database).reference === undefined ? [] : node.peers;
    const [quota = null, ...others] = await Promise.all([
      admission.quotaUsage(),
      ...peers.map(async ({ name }) => ({
        name,
        answer: await trySendPeerRequest(transport, name, refusalsPeerRequest, { database }),
      })),
    ]);
    const nodes = [{ name: node.name, answer: own(database) }, ...others];
    return {
      quota,
      rows: nodes
        .flatMap(({ answer, name }) => answer?.rows.map((row) => ({ ...row, node: name })) ?? [])
        .sort((one, other) => Date.parse(other.at) - Date.parse(one.at))
        .slice(0, refusalRowsMax),
      quarantined: Object.fromEntries(
        nodes.flatMap(({ answer, name }) => (answer?.quarantined ? [[name, answer.quarantined]] : [])),
      ),
      unreached: nodes.filter(({ answer }) => answer === undefined).map(({ name }) => name),
    };
  };
}
