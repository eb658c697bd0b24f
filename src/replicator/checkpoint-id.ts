/**
 * Names the checkpoints of a replication. A checkpoint claims that the target has every wanted change up to a sequence. That is
 * true only for the filter function that chose the changes, for the users whose rights let them through, and from the sequence
 * at which the replication began. So a replication that differs in one of these has checkpoints of its own.
 */

import { limits } from '../config/config.ts';
import type { Digest } from '../document/graph/revision.ts';
import { canonicalJson } from '../document/json/canonical-json.ts';
import { isJsonObject } from '../document/json/json-values.ts';
import { filterWish } from '../services/functions.ts';
import type { ReplicationEndpoint } from './endpoint.ts';
import { type EndSpec, type ReplicationRequest, replicationIdOf } from './replication-request.ts';

export interface CheckpointIds {
  readonly id: string;
  readonly former: readonly string[];
}

/**
 * The id of the `_local` documents, for the filter function that the source has now. A replication of the cluster has further
 * ids: those under which a node may have run it as its own.
 */
export async function checkpointIdsOf(
  request: ReplicationRequest,
  { digest, localIdentity }: { readonly localIdentity: string; readonly digest: Digest },
  source: ReplicationEndpoint,
  signal: AbortSignal,
): Promise<CheckpointIds> {
  const code = await filterCode(request, source, signal);
  const conditions = [code, request.since, userAt(request.source), userAt(request.target)];
  const idOf = (named: ReplicationRequest, identity: string) => {
    const id = replicationIdOf(named, { digest, localIdentity: identity });
    if (conditions.every((condition) => condition === undefined)) return id;
    return digest(Buffer.from(JSON.stringify([id, ...conditions])));
  };
  const id = idOf(request, localIdentity);
  const ofNode = {
    ...request,
    source: withoutIdentity(request.source),
    target: withoutIdentity(request.target),
  };
  const former = request.ofCluster?.nodeIdentities.map((identity) => idOf(ofNode, identity)) ?? [];
  return { id, former: former.filter((each) => each !== id) };
}

function withoutIdentity({ identity: _, ...end }: EndSpec): EndSpec {
  return end;
}

function userAt(end: EndSpec): string | undefined {
  const login = end.kind === 'remote' ? /^basic +(.+)/i.exec(end.headers.authorization ?? '')?.[1] : undefined;
  return login && Buffer.from(login, 'base64').toString().split(':')[0];
}

async function filterCode(
  { selection: { filter } }: ReplicationRequest,
  source: ReplicationEndpoint,
  signal: AbortSignal,
): Promise<string | undefined> {
  if (filter === undefined || (filter.name.startsWith('_') && filter.name !== '_view')) return undefined;
  const { design, kind, name } = filterWish(filter.name, filter.parameters.view);
  const document = await source.readDesign(design, signal);
  if (!isJsonObject(document)) return undefined;
  const path = kind === 'view' ? ['views', name, 'map'] : ['filters', name];
  const code = path.reduce<unknown>((value, member) => (isJsonObject(value) ? value[member] : undefined), document);
  if (typeof code === 'string' && !/\b(?:require|this)\b/.test(code)) return code;
  // The function may read any other member of its design document.
  const members = Object.entries(document).filter(([member]) => !member.startsWith('_'));
  return canonicalJson(Object.fromEntries(members), limits.jsonDepthMax);
}
