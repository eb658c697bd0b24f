/**
 * Computes the id under which a job of the CouchDB-style replicator stores its checkpoints; the scheduler hands it to
 * each job. A checkpoint is true only for the filter function that chose the changes, for the users whose rights let
 * them through, and from the sequence at which the replication began. So a replication that differs in one of these has
 * checkpoints of its own.
 */

import { limits } from '../../core/config/config.ts';
import type { DigestFunction } from '../../core/document/graph/revision.ts';
import { canonicalJson } from '../../core/document/json/canonical-json.ts';
import { isJsonObject } from '../../core/document/json/json-values.ts';
import { parseChangesFilterName } from '../services/design-functions.ts';
import type { ReplicationEndpoint } from './replication-endpoint.ts';
import { type ReplicationEndpointSpec, type ReplicationRequest, replicationIdOf } from './replication-request.ts';

export interface ReplicationCheckpointIds {
  readonly id: string;
  readonly former: readonly string[];
}

/**
 * The id of the `_local` documents, for the filter function that the source has now. A replication of the cluster has further
 * ids: those under which a node may have run it as its own.
 */
export async function computeReplicationCheckpointIds(
  request: ReplicationRequest,
  { digest, localIdentity }: { readonly localIdentity: string; readonly digest: DigestFunction },
  source: ReplicationEndpoint,
  signal: AbortSignal,
): Promise<ReplicationCheckpointIds> {
  const code = await readFilterCode(request, source, signal);
  const conditions = [code, request.since, basicAuthUserOf(request.source), basicAuthUserOf(request.target)];
  const idOf = (named: ReplicationRequest, identity: string) => {
    const id = replicationIdOf(named, { digest, localIdentity: identity });
    if (conditions.every((condition) => condition === undefined)) return id;
    return digest(Buffer.from(JSON.stringify([id, ...conditions])));
  };
  const id = idOf(request, localIdentity);
  const nodeRequest = { ...request, source: withoutIdentity(request.source), target: withoutIdentity(request.target) };
  const former = request.ofCluster?.nodeIdentities.map((identity) => idOf(nodeRequest, identity)) ?? [];
  return { id, former: former.filter((each) => each !== id) };
}

function withoutIdentity({ identity: _, ...endpoint }: ReplicationEndpointSpec): ReplicationEndpointSpec {
  return endpoint;
}

function basicAuthUserOf(endpoint: ReplicationEndpointSpec): string | undefined {
  const login =
    endpoint.kind === 'remote' ? /^basic +(.+)/i.exec(endpoint.headers.authorization ?? '')?.[1] : undefined;
  return login && Buffer.from(login, 'base64').toString().split(':')[0];
}

async function readFilterCode(
  { selection: { filter } }: ReplicationRequest,
  source: ReplicationEndpoint,
  signal: AbortSignal,
): Promise<string | undefined> {
  if (filter === undefined || (filter.name.startsWith('_') && filter.name !== '_view')) return undefined;
  const { design, kind, name } = parseChangesFilterName(filter.name, filter.parameters.view);
  const document = await source.readDesign(design, signal);
  if (!isJsonObject(document)) return undefined;
  const path = kind === 'view' ? ['views', name, 'map'] : ['filters', name];
  const code = path.reduce<unknown>((value, field) => (isJsonObject(value) ? value[field] : undefined), document);
  if (typeof code === 'string' && !/\b(?:require|this)\b/.test(code)) return code;
  // The function may read any other field of its design document.
  const fields = Object.entries(document).filter(([field]) => !field.startsWith('_'));
  return canonicalJson(Object.fromEntries(fields), limits.jsonDepthMax);
}
