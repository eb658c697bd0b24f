/** Parses and checks the JSON of `POST /_replicate` and of `_replicator` documents, for the node's replicator. */

import { validateHeaderName, validateHeaderValue } from 'node:http';
import { limits } from '../../core/config/config.ts';
import type { DigestFunction } from '../../core/document/graph/revision.ts';
import { canonicalJson } from '../../core/document/json/canonical-json.ts';
import { isJsonObject } from '../../core/document/json/json-values.ts';
import { failure, TercetError } from '../../core/errors/errors.ts';
import { computeReplicationId } from './core/checkpoint.ts';
import type { MissingDocuments } from './core/missing-documents.ts';
import type { ReplicationFilterOptions } from './replication-endpoint.ts';

export type ReplicationEndpointSpec =
  | {
      readonly kind: 'local';
      readonly name: string;
      /** A stable name for the replication id, when several nodes may run the replication. Default: that of the node. */
      readonly identity?: string;
    }
  | {
      readonly kind: 'remote';
      /** The URL without credentials, query and closing slash. */
      readonly url: string;
      readonly headers: Readonly<Record<string, string>>;
      /** A stable name for the replication id, when the URL may change. */
      readonly identity?: string;
    };

export interface ReplicationRequest {
  readonly source: ReplicationEndpointSpec;
  readonly target: ReplicationEndpointSpec;
  readonly continuous: boolean;
  readonly createTarget: boolean;
  readonly selection: ReplicationFilterOptions;
  readonly since: string | undefined;
  readonly useCheckpoints: boolean;
  readonly checkpointIntervalMs: number;
  readonly batchRows: number;
  readonly connectionsMax: number;
  readonly idleMs: number;
  /**
   * Present when the replication is the cluster's, so that another node may go on with it. It has the identities of the nodes, one
   * of which may have run it as its own.
   */
  readonly ofCluster?: { readonly nodeIdentities: readonly string[] };
  /** Present when the one-shot replication of this `_replicator` document has completed, and only its missing documents are to be copied. */
  readonly remainder?: {
    readonly documentId: string;
    readonly missing: MissingDocuments;
    readonly checkpointTimeMs: number | undefined;
  };
}

export const replicationDefaults = {
  continuous: false,
  createTarget: false,
  selection: {},
  since: undefined,
  useCheckpoints: true,
  checkpointIntervalMs: 5_000,
  batchRows: 1_000,
  connectionsMax: 20,
  idleMs: 30_000,
} as const;

const countFields = {
  checkpointIntervalMs: { name: 'checkpoint_interval', min: 100, max: 3_600_000 },
  batchRows: { name: 'worker_batch_size', min: 1, max: 5_000 },
  connectionsMax: { name: 'http_connections', min: 1, max: 100 },
  idleMs: { name: 'connection_timeout', min: 3_000, max: 600_000 },
} as const;

const documentIdsMax = 100_000;
/** Headers that belong to the connection, so a request may not set them. */
const refusedHeaders: ReadonlySet<string> = new Set(['connection', 'content-length', 'transfer-encoding', 'upgrade']);

/** @throws TercetError `bad_request`, which names the wrong field */
export function parseReplicationRequest(value: unknown): ReplicationRequest {
  if (!isJsonObject(value)) throw failure('bad_request', 'A replication must be a JSON object.');
  if (value.source_proxy !== undefined || value.target_proxy !== undefined || value.proxy !== undefined) {
    throw failure('bad_request', 'Replication through a proxy is not supported.');
  }
  const since = value.since_seq;
  if (since !== undefined && typeof since !== 'string' && typeof since !== 'number') {
    throw failure('bad_request', '`since_seq` must be a string or a number.');
  }
  return {
    source: parseEndpoint(value.source, 'source'),
    target: parseEndpoint(value.target, 'target'),
    continuous: parseBooleanField(value, 'continuous', replicationDefaults.continuous),
    createTarget: parseBooleanField(value, 'create_target', replicationDefaults.createTarget),
    selection: parseSelection(value),
    since: since === undefined ? undefined : String(since),
    useCheckpoints: parseBooleanField(value, 'use_checkpoints', replicationDefaults.useCheckpoints),
    checkpointIntervalMs: parseCountField(value, 'checkpointIntervalMs'),
    batchRows: parseCountField(value, 'batchRows'),
    connectionsMax: parseCountField(value, 'connectionsMax'),
    idleMs: parseCountField(value, 'idleMs'),
  };
}

/** Undefined for a value that is no request. */
export function tryParseReplicationRequest(value: unknown): ReplicationRequest | undefined {
  try {
    return parseReplicationRequest(value);
  } catch (error) {
    if (error instanceof TercetError) return undefined;
    throw error;
  }
}

/** Names the local endpoints after the cluster, so that the replication has the same id at every node. */
export function toClusterReplicationRequest(
  request: ReplicationRequest,
  clusterUuid: string,
  nodes: readonly string[],
): ReplicationRequest {
  const named = (endpoint: ReplicationEndpointSpec): ReplicationEndpointSpec =>
    endpoint.kind === 'local'
      ? { ...endpoint, identity: replicationEndpointIdentityOf(endpoint, clusterQualifiedNodeName(clusterUuid, '')) }
      : endpoint;
  const nodeIdentities = nodes.map((node) => clusterQualifiedNodeName(clusterUuid, node));
  return { ...request, source: named(request.source), target: named(request.target), ofCluster: { nodeIdentities } };
}

export function clusterQualifiedNodeName(clusterUuid: string, node: string): string {
  return `${clusterUuid}/${node}`;
}

/** The id of a replication, as far as its request decides it; see checkpoint-id.ts. */
export function replicationIdOf(
  request: ReplicationRequest,
  { localIdentity, digest }: { readonly localIdentity: string; readonly digest: DigestFunction },
): string {
  const { documentIds, selector, filter, winningRevisionsOnly } = request.selection;
  return computeReplicationId(
    {
      source: replicationEndpointIdentityOf(request.source, localIdentity),
      target: replicationEndpointIdentityOf(request.target, localIdentity),
      documentIds,
      selector: selector === undefined ? undefined : canonicalJson(selector, limits.jsonDepthMax),
      filter: filter?.name,
      filterParameters: filter === undefined ? undefined : canonicalJson(filter.parameters, limits.jsonDepthMax),
      winningRevisionsOnly: winningRevisionsOnly === true,
    },
    digest,
  );
}

/** The stable name of an endpoint in replication ids. */
export function replicationEndpointIdentityOf(endpoint: ReplicationEndpointSpec, localIdentity: string): string {
  if (endpoint.identity !== undefined) return endpoint.identity;
  return endpoint.kind === 'local' ? `${localIdentity}/${endpoint.name}` : endpoint.url;
}

function parseEndpoint(value: unknown, name: 'source' | 'target'): ReplicationEndpointSpec {
  if (typeof value === 'string') {
    return /^https?:\/\//i.test(value) ? parseRemote(value, {}, name) : parseLocalName(value, name);
  }
  if (!isJsonObject(value) || typeof value.url !== 'string') {
    throw failure('bad_request', `\`${name}\` must be a database name, a URL, or an object with a \`url\`.`);
  }
  if (!/^https?:\/\//i.test(value.url))
    throw failure('bad_request', `The \`url\` of \`${name}\` must be an http(s) URL.`);
  return parseRemote(value.url, { ...parseHeaders(value.headers, name), ...parseAuth(value.auth, name) }, name);
}

function parseLocalName(text: string, name: string): ReplicationEndpointSpec {
  // A URL that lacks its scheme would show its password in every state and error of the replication.
  if (text === '' || text.length > limits.databaseNameLengthMax || /:\/\/|@/.test(text)) {
    throw failure('bad_request', `\`${name}\` is neither a database name nor an http(s) URL.`);
  }
  return { kind: 'local', name: text };
}

function parseRemote(text: string, given: Readonly<Record<string, string>>, name: string): ReplicationEndpointSpec {
  if (!URL.canParse(text)) throw failure('bad_request', `The URL of \`${name}\` is malformed.`);
  const url = new URL(text);
  const path = url.pathname.replace(/\/+$/, '');
  if (path === '') throw failure('bad_request', `The URL of \`${name}\` names no database.`);
  const headers =
    url.username === ''
      ? given
      : { ...basicAuth(decodeCredential(url.username, name), decodeCredential(url.password, name)), ...given };
  return { kind: 'remote', url: `${url.origin}${path}`, headers };
}

function parseHeaders(value: unknown, name: string): Readonly<Record<string, string>> {
  if (value === undefined) return {};
  if (!isJsonObject(value)) throw failure('bad_request', `The \`headers\` of \`${name}\` must be an object.`);
  const headers: [string, string][] = [];
  for (const [header, content] of Object.entries(value)) {
    if (typeof content !== 'string' || refusedHeaders.has(header.toLowerCase()) || !isValidHeader(header, content)) {
      throw failure('bad_request', `The header ${JSON.stringify(header)} of \`${name}\` cannot be sent.`);
    }
    headers.push([header.toLowerCase(), content]);
  }
  return Object.fromEntries(headers);
}

function isValidHeader(name: string, content: string): boolean {
  try {
    validateHeaderName(name);
    validateHeaderValue(name, content);
    return true;
  } catch {
    return false; // The two functions report an invalid header only by throwing.
  }
}

function parseAuth(value: unknown, name: string): Readonly<Record<string, string>> {
  if (value === undefined) return {};
  const basic = isJsonObject(value) ? value.basic : undefined;
  if (!isJsonObject(basic) || typeof basic.username !== 'string' || typeof basic.password !== 'string') {
    throw failure('bad_request', `The \`auth\` of \`${name}\` must be {"basic":{"username":…,"password":…}}.`);
  }
  return basicAuth(basic.username, basic.password);
}

function basicAuth(user: string, password: string): Readonly<Record<string, string>> {
  return { authorization: `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}` };
}

function decodeCredential(text: string, name: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw failure('bad_request', `The credentials in the URL of \`${name}\` are not percent-encoded.`);
  }
}

function parseSelection(value: Readonly<Record<string, unknown>>): ReplicationFilterOptions {
  const { doc_ids: documentIds, selector, filter, query_params: parameters } = value;
  const given = [documentIds, selector, filter].filter((one) => one !== undefined && one !== null);
  if (given.length > 1) throw failure('bad_request', '`doc_ids`, `selector` and `filter` exclude each other.');
  const style = { winningRevisionsOnly: parseBooleanField(value, 'winning_revs_only', false) };
  if (documentIds !== undefined && documentIds !== null) {
    if (!Array.isArray(documentIds) || !documentIds.every((id) => typeof id === 'string')) {
      throw failure('bad_request', '`doc_ids` must be an array of strings.');
    }
    if (documentIds.length > documentIdsMax)
      throw failure('bad_request', `\`doc_ids\` has more than ${documentIdsMax} ids.`);
    return { ...style, documentIds };
  }
  if (selector !== undefined && selector !== null) {
    if (!isJsonObject(selector)) throw failure('bad_request', '`selector` must be a JSON object.');
    return { ...style, selector };
  }
  if (filter === undefined || filter === null) return style;
  if (typeof filter !== 'string' || !(filter.startsWith('_') || filter.includes('/'))) {
    throw failure('bad_request', '`filter` must be `designdoc/filtername`.');
  }
  return { ...style, filter: { name: filter, parameters: parseParameters(parameters) } };
}

function parseParameters(value: unknown): Readonly<Record<string, string>> {
  if (value === undefined || value === null) return {};
  if (!isJsonObject(value)) throw failure('bad_request', '`query_params` must be a JSON object.');
  return Object.fromEntries(
    Object.entries(value).map(([name, one]) => [name, typeof one === 'string' ? one : JSON.stringify(one)]),
  );
}

function parseBooleanField(value: Readonly<Record<string, unknown>>, name: string, otherwise: boolean): boolean {
  const field = value[name];
  if (field === undefined || field === null) return otherwise;
  if (typeof field !== 'boolean') throw failure('bad_request', `\`${name}\` must be true or false.`);
  return field;
}

function parseCountField(value: Readonly<Record<string, unknown>>, option: keyof typeof countFields): number {
  const { name, min, max } = countFields[option];
  const field = value[name];
  if (field === undefined || field === null) return replicationDefaults[option];
  if (!Number.isSafeInteger(field) || (field as number) < 1) {
    throw failure('bad_request', `\`${name}\` must be a whole number above 0.`);
  }
  return Math.min(Math.max(field as number, min), max);
}
