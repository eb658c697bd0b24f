/** HTTP handlers (routes.ts) of CouchDB's `/_node/{name}`: a node's statistics and settings, for operators' tools. */

import { memoryUsage } from 'node:process';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { sendBytesResponse, sendJsonResponse } from '../exchange/respond.ts';
import { buildCouchConfigSections, handleWriteConfigKey, selectConfigSubtree } from './configuration.ts';

/** The second name is that of CouchDB's single node in Docker, which set-up scripts for it use. */
const localNames = ['_local', 'nonode@nohost'];

export function handleGetNodeInfo(exchange: HttpExchange): void {
  const [, name = '', section, ...path] = exchange.segments;
  const own = exchange.services.node.name;
  if (!localNames.includes(name) && name !== own) throw noSuchNode(name);
  if (section === undefined) sendJsonResponse(exchange, 200, { name: own });
  else if (section === '_stats') sendJsonResponse(exchange, 200, selectConfigSubtree(statistics(exchange), path));
  else if (section === '_system') sendJsonResponse(exchange, 200, systemState(exchange));
  else if (section === '_config')
    sendJsonResponse(exchange, 200, selectConfigSubtree(buildCouchConfigSections(exchange), path));
  else if (section === '_prometheus') {
    sendBytesResponse(exchange, 200, 'text/plain; version=2.0', Buffer.from(prometheus(exchange)));
  } else throw failure('not_found', 'missing');
}

/** Writable settings count for all nodes, so the request may name any of them. */
export async function handleChangeNodeConfig(exchange: HttpExchange): Promise<void> {
  const [, name = '', section, ...path] = exchange.segments;
  const { node } = exchange.services;
  const known = [...localNames, node.name, ...node.peers.map((peer) => peer.name)];
  if (!known.includes(name)) throw noSuchNode(name);
  if (section !== '_config') throw failure('method_not_allowed', 'Only GET,HEAD allowed');
  await handleWriteConfigKey(exchange, path);
}

function noSuchNode(name: string): TercetError {
  return failure('not_found', `no such node: ${name}`);
}

function statistics(exchange: HttpExchange): object {
  const { counters } = exchange.shared;
  const counter = (value: number, desc: string): object => ({ value, type: 'counter', desc });
  const methods = [...counters.methods].map(([name, value]) => [
    name,
    counter(value, `number of HTTP ${name} requests`),
  ]);
  const statuses = [...counters.statuses].map(([status, value]) => [
    String(status),
    counter(value, `number of HTTP ${status} responses`),
  ]);
  return {
    couchdb: {
      httpd: { requests: counter(counters.requests, 'number of HTTP requests') },
      httpd_request_methods: Object.fromEntries(methods),
      httpd_status_codes: Object.fromEntries(statuses),
      open_databases: counter(exchange.services.databases.count, 'number of open databases'),
    },
  };
}

function systemState(exchange: HttpExchange): object {
  const { rss, heapUsed, heapTotal, external } = memoryUsage();
  return {
    pid: process.pid,
    uptime: Math.floor(process.uptime()),
    memory: { resident: rss, heap_used: heapUsed, heap_total: heapTotal, external },
    feeds: exchange.shared.feeds.size,
  };
}

function prometheus(exchange: HttpExchange): string {
  const { counters, feeds } = exchange.shared;
  const { databases } = exchange.services;
  return [
    '# TYPE couchdb_httpd_requests_total counter',
    `couchdb_httpd_requests_total ${counters.requests}`,
    '# TYPE couchdb_httpd_request_methods counter',
    ...[...counters.methods].map(([method, value]) => `couchdb_httpd_request_methods{method="${method}"} ${value}`),
    '# TYPE couchdb_httpd_status_codes counter',
    ...[...counters.statuses].map(([code, value]) => `couchdb_httpd_status_codes{code="${code}"} ${value}`),
    '# TYPE couchdb_open_databases gauge',
    `couchdb_open_databases ${databases.count}`,
    '# TYPE tercet_live_feeds gauge',
    `tercet_live_feeds ${feeds.size}`,
    '# TYPE tercet_resident_memory_bytes gauge',
    `tercet_resident_memory_bytes ${memoryUsage().rss}`,
    '# TYPE tercet_uptime_seconds gauge',
    `tercet_uptime_seconds ${Math.floor(process.uptime())}`,
    '',
  ].join('\n');
}
