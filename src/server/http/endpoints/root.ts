/** HTTP handlers (routes.ts) of CouchDB's server paths: `/`, `/_up`, `/_uuids`, `/_membership`, `/_cluster_setup`. */

import { failure } from '../../../core/errors/errors.ts';
import { ownJsonField } from '../../operations/json-arguments.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { bufferRawBody, readJsonObjectBody } from '../exchange/request-body.ts';
import { sendJsonResponse, sendJsonWithDigestIfWanted } from '../exchange/respond.ts';
import { integerQueryParameter } from '../input/query-parameters.ts';
import { redirectToConsole, shouldRedirectToConsole } from './console.ts';
import { forwardAdminRequestIfNotLeader } from './leader-requests.ts';

/** Clients choose features by this version, so it is that of CouchDB's API. Tercet's own is under `vendor`. */
const couchdbVersion = '3.5.0';
const uuidsMax = 1_000;
const setUpBytesMax = 65_536;

export function handleRootWelcome(exchange: HttpExchange): void {
  if (shouldRedirectToConsole(exchange)) {
    redirectToConsole(exchange);
    return;
  }
  const { node } = exchange.services;
  sendJsonWithDigestIfWanted(exchange, {
    couchdb: 'Welcome',
    version: couchdbVersion,
    uuid: node.clusterUuid,
    features: ['access-ready', 'scheduler'],
    vendor: { name: 'Tercet', version: node.version },
  });
}

/** A read-only node counts as up: it still answers reads, and the answer shows the state. */
export function handleUpCheck(exchange: HttpExchange): void {
  const { storeDamage, storeHealth } = exchange.services.node;
  const health = storeHealth();
  const store = health.kind === 'writable' ? {} : { read_only: health.cause };
  const { lost = 0 } = storeDamage?.() ?? {};
  const damage = lost === 0 ? {} : { damaged_values: lost };
  sendJsonResponse(exchange, 200, { status: 'ok', seeds: {}, ...store, ...damage });
}

export function handleGetUuids(exchange: HttpExchange): void {
  const wanted = integerQueryParameter(exchange.query, 'count') ?? 1;
  if (wanted > uuidsMax) throw failure('bad_request', 'count parameter too large');
  const uuids = Array.from({ length: wanted }, exchange.shared.newId);
  sendJsonResponse(exchange, 200, { uuids }, ['ETag', `"${exchange.shared.newId()}"`]);
}

export function handleGetMembership(exchange: HttpExchange): void {
  const { name, peers } = exchange.services.node;
  const names = [...new Set([name, ...peers.map((peer) => peer.name)])].toSorted();
  sendJsonResponse(exchange, 200, { all_nodes: names, cluster_nodes: names });
}

export function handleGetClusterSetup(exchange: HttpExchange): void {
  const isAlone = exchange.services.node.peers.length === 0;
  sendJsonResponse(exchange, 200, { state: isAlone ? 'single_node_enabled' : 'cluster_finished' });
}

/** Flags set up a cluster of Tercet, so this endpoint only tells set-up tools that nothing is left to do. */
export async function handlePostClusterSetup(exchange: HttpExchange): Promise<void> {
  await bufferRawBody(exchange, setUpBytesMax);
  const wanted = await readJsonObjectBody(exchange);
  const action = ownJsonField(wanted, 'action');
  if (action === 'finish_cluster') return sendJsonResponse(exchange, 201, { ok: true });
  if (action === 'enable_single_node') {
    const [name, password] = [ownJsonField(wanted, 'username'), ownJsonField(wanted, 'password')];
    if (typeof name !== 'string' || typeof password !== 'string') return sendJsonResponse(exchange, 201, { ok: true });
    if (await forwardAdminRequestIfNotLeader(exchange, 'always')) return;
    await exchange.services.access.admins?.write(name, password, exchange.audit);
    return sendJsonResponse(exchange, 201, { ok: true });
  }
  throw failure('bad_request', 'Cluster is already finished: nodes are named by the --peers flag.');
}
