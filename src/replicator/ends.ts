/** Makes the two ends of a replication from its request, and decides where a database of this node takes its writes. */

import { isPulled } from '../config/strategies.ts';
import type { Databases } from '../database/databases.ts';
import type { ReplicationChoice } from '../database/model.ts';
import { replicationDefault } from '../database/replication-default.ts';
import { lateHeader } from '../database/writing/late-revision.ts';
import type { Digest } from '../document/graph/revision.ts';
import type { ConnectOptionsSource } from '../runtime/certificates.ts';
import type { DesignFunctions } from '../services/functions.ts';
import type { Wholeness } from '../services/wholeness.ts';
import { ClusterCheckpoints } from './cluster-checkpoints.ts';
import type { Checkpoints, ReplicationEndpoint } from './endpoint.ts';
import type { RemoteAddress } from './http-client.ts';
import { HttpEndpoint } from './http-endpoint.ts';
import { LocalEndpoint } from './local-endpoint.ts';
import { type EndSpec, identityOf, type ReplicationRequest } from './replication-request.ts';

export interface EndsContext {
  readonly databases: Databases;
  readonly digest: Digest;
  readonly functions: DesignFunctions;
  /** The name of this node among all clusters. It is part of every replication id. */
  readonly localIdentity: string;
  /** Headers that prove this node to its cluster, for one request. Only requests to {@link led} databases get them. */
  readonly peerHeaders: (request: {
    readonly method: string;
    readonly target: string;
  }) => Readonly<Record<string, string>>;
  /** The authorities whose certificates remote servers may have. Default: those of the system. */
  readonly trust?: ConnectOptionsSource;
  /** Databases that the group leads. Absent: this node writes all its databases itself. */
  readonly led?: LedDatabases;
  readonly wholeness?: Pick<Wholeness, 'admit'>;
}

export interface Ends {
  readonly source: ReplicationEndpoint;
  readonly target: ReplicationEndpoint;
  /** Where the checkpoints of each end are kept. */
  readonly checkpoints: { readonly source: Checkpoints; readonly target: Checkpoints };
  /** Resolves when this node has the whole of its own databases among the two. @throws TercetError `service_unavailable` */
  admit?(): Promise<void>;
  close(): void;
}

export function createEnds(request: ReplicationRequest, context: EndsContext): Ends {
  const source = createEnd(request.source, { request, context, isTarget: false });
  const target = createEnd(request.target, { request, context, isTarget: true });
  const checkpointsOf = (end: EndSpec, endpoint: ReplicationEndpoint): Checkpoints =>
    end.kind === 'local' && request.ofCluster !== undefined
      ? new ClusterCheckpoints({
          databases: context.databases,
          name: end.name,
          endpoint,
          isTarget: endpoint.identity === target.identity,
        })
      : endpoint;
  return {
    source,
    target,
    checkpoints: {
      source: checkpointsOf(request.source, source),
      target: checkpointsOf(request.target, target),
    },
    admit: () => admit(request, context),
    close: () => {
      source.close();
      target.close();
    },
  };
}

async function admit({ source, target }: ReplicationRequest, { databases, wholeness }: EndsContext): Promise<void> {
  // A move into a region makes the node whole, so it cannot wait for that.
  if (source.kind === 'local' && 'movesInto' in databases.replication(source.name)) return;
  if (source.kind === 'local') await wholeness?.admit(source.name, 'read');
  if (target.kind === 'local') await wholeness?.admit(target.name, 'write');
}

interface EndOptions {
  readonly request: ReplicationRequest;
  readonly context: EndsContext;
  readonly isTarget: boolean;
}

function createEnd(end: EndSpec, { request, context, isTarget }: EndOptions): ReplicationEndpoint {
  const identity = identityOf(end, context.localIdentity);
  const selection = isTarget ? {} : request.selection;
  const create = isTarget && request.createTarget;
  const { connectionsMax, idleMs } = request;
  const { databases, functions, led, trust } = context;
  const overHttp = (address: RemoteAddress) =>
    new HttpEndpoint({ address, identity, selection, create, idleMs, connectionsMax, trust });
  // A replication uses only the given credentials, even when the URL is that of a peer.
  if (end.kind === 'remote') return overHttp({ url: end.url, headers: end.headers });
  const url = led?.urlOf(end.name);
  const { source } = request;
  const isMove = isTarget && source.kind === 'local' && 'movesInto' in databases.replication(source.name);
  // A single-leader database takes the documents of a replica that moves in as late writes, which displace nothing.
  const headers: RemoteAddress['headers'] = isMove ? { [lateHeader]: 'true' } : {};
  if (url !== undefined) return overHttp({ url, headers, prove: context.peerHeaders });
  const createDatabase = create ? (led?.create ?? createHere(databases)) : undefined;
  return new LocalEndpoint({ databases, functions, name: end.name, identity, selection, createDatabase });
}

function createHere(databases: Databases): (name: string) => Promise<void> {
  return async (name) => void (await databases.create(name));
}

/** Databases of this node that take their writes at the group's leader, including those that the group would create. */
export interface LedDatabases {
  /**
   * The URL at which this node accepts requests for the database and passes them on to the leader. Undefined: this node
   * writes, or creates, the database itself. The URL does not depend on the present leader, because that may change
   * during a replication.
   */
  urlOf(name: string): string | undefined;
  /** Creates a database like one for which a client names no strategy. @throws TercetError `file_exists` */
  create(name: string): Promise<void>;
}

export interface LedContext {
  readonly databases: Databases;
  readonly create: (name: string, replication: ReplicationChoice) => Promise<void>;
  /** Undefined before this node listens, and in a cluster where no other node can lead. */
  readonly ownUrl: () => string | undefined;
}

export function ledDatabases({ create, databases, ownUrl }: LedContext): LedDatabases {
  return {
    create: (name) => create(name, replicationDefault),
    urlOf(name) {
      const url = ownUrl();
      const replication = databases.has(name) ? databases.replication(name) : undefined;
      const isOwn = replication !== undefined && isPulled(replication) && replication.region === undefined;
      return isOwn || url === undefined ? undefined : `${url}/${encodeURIComponent(name)}`;
    },
  };
}
