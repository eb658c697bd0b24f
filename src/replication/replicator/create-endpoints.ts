/** Creates the source and target of a replication, each local or over HTTP, for the replicator's scheduler. */

import { usesPullReplication } from '../../core/config/strategies.ts';
import type { DigestFunction } from '../../core/document/graph/revision.ts';
import type { Clock, RandomSource } from '../../core/runtime/ports.ts';
import type { TlsConnectOptionsSource } from '../../core/runtime/tls-certificates.ts';
import type { Databases } from '../../storage/database/databases.ts';
import type { ReplicationStrategyChoice } from '../../storage/database/model.ts';
import { defaultReplicationStrategy } from '../../storage/database/replication-default.ts';
import { deposedLeaderRevisionsHeader } from '../../storage/database/writing/late-revision.ts';
import type { DesignFunctionService } from '../services/design-functions.ts';
import type { ReadinessService } from '../services/readiness.ts';
import { ClusterReplicatorCheckpoints } from './cluster-checkpoint-store.ts';
import type { RemoteDatabaseAddress } from './http-client.ts';
import { HttpReplicationEndpoint } from './http-endpoint.ts';
import { LocalReplicationEndpoint } from './local-endpoint.ts';
import { requireCompatibleMergeSettings } from './merge-settings.ts';
import { moveLocalDocuments } from './move-local-documents.ts';
import { movePurges } from './move-purges.ts';
import type { ReplicationCheckpointStore, ReplicationEndpoint } from './replication-endpoint.ts';
import {
  type ReplicationEndpointSpec,
  type ReplicationRequest,
  replicationEndpointIdentityOf,
} from './replication-request.ts';
import { RequestRetrier } from './request-retrier.ts';

export interface ReplicationEndpointsContext {
  readonly databases: Databases;
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly digest: DigestFunction;
  readonly functions: DesignFunctionService;
  /** The name of this node among all clusters. It is part of every replication id. */
  readonly localIdentity: string;
  /** Headers that prove this node to its cluster, for one request. Only requests to {@link led} databases get them. */
  readonly peerHeaders: NonNullable<RemoteDatabaseAddress['prove']>;
  /** The authorities whose certificates remote servers may have. Default: those of the system. */
  readonly tlsOptions?: TlsConnectOptionsSource;
  /** Databases that the group leads. Absent: this node writes all its databases itself. */
  readonly led?: LeaderRoutedDatabases;
  readonly readiness?: Pick<ReadinessService, 'admit'>;
  /** Repeats the requests to remote servers. Absent: no request waits. */
  readonly retrier?: RequestRetrier;
}

export interface ReplicationEndpoints {
  readonly source: ReplicationEndpoint;
  readonly target: ReplicationEndpoint;
  /** Where the checkpoints of each endpoint are kept. */
  readonly checkpoints: { readonly source: ReplicationCheckpointStore; readonly target: ReplicationCheckpointStore };
  /** Resolves when the local ones of the two databases are ready. @throws TercetError `service_unavailable` */
  admit?(signal: AbortSignal): Promise<void>;
  /** @throws ReplicationEndpointError when the two databases would undo each other's rules for conflicts */
  verifyMergeSettings?(signal: AbortSignal): Promise<void>;
  close(): void;
}

export function createReplicationEndpoints(
  request: ReplicationRequest,
  context: ReplicationEndpointsContext,
): ReplicationEndpoints {
  const source = createEndpoint(request.source, { request, context, isTarget: false });
  const target = createEndpoint(request.target, { request, context, isTarget: true });
  const checkpointStoreOf = (
    spec: ReplicationEndpointSpec,
    endpoint: ReplicationEndpoint,
  ): ReplicationCheckpointStore =>
    spec.kind === 'local' && request.ofCluster !== undefined
      ? new ClusterReplicatorCheckpoints({
          databases: context.databases,
          name: spec.name,
          endpoint,
          isTarget: endpoint.identity === target.identity,
        })
      : endpoint;
  return {
    source,
    target,
    checkpoints: {
      source: checkpointStoreOf(request.source, source),
      target: checkpointStoreOf(request.target, target),
    },
    admit: (signal) => admit(request, context, signal),
    verifyMergeSettings: async (signal) => {
      // The two ends of a move are replicas of one database.
      if (!isMove(request, context)) await requireCompatibleMergeSettings({ source, target }, signal);
    },
    close: () => {
      source.close();
      target.close();
    },
  };
}

async function admit(request: ReplicationRequest, context: ReplicationEndpointsContext, signal: AbortSignal) {
  const { connectionsMax, idleMs, source, target } = request;
  const { databases, readiness, tlsOptions } = context;
  // A move into a region makes the node ready, so it cannot wait for that.
  if (source.kind === 'local' && isMove(request, context)) {
    if (target.kind !== 'local') return;
    const [replica, address] = [databases.get(target.name), ledAddressOf(target.name, true, context)];
    const options = { replica, address, connectionsMax, idleMs, tlsOptions, retrier: briefRetrier(context) };
    await movePurges(databases.get(source.name), options, signal);
    // After a switch, the base of the new database has decided which local documents exist.
    if (!('movesAfter' in databases.replication(source.name)))
      await moveLocalDocuments(databases.get(source.name), options, signal);
    return;
  }
  if (source.kind === 'local') await readiness?.admit(source.name, 'read');
  if (target.kind === 'local') await readiness?.admit(target.name, 'write');
}

/** A request to a node of this cluster never waits, because the next attempt looks again where the database takes its writes. */
function briefRetrier({ clock }: ReplicationEndpointsContext): RequestRetrier {
  return new RequestRetrier({ clock, mode: 'brief' });
}

function isMove({ source }: ReplicationRequest, { databases }: ReplicationEndpointsContext): boolean {
  return source.kind === 'local' && 'movesInto' in databases.replication(source.name);
}

/** Undefined: this node writes the database itself. */
function ledAddressOf(name: string, isMoved: boolean, { led, peerHeaders }: ReplicationEndpointsContext) {
  const url = led?.urlOf(name);
  // A single-leader database takes the documents of a replica that moves in as late writes, which displace nothing.
  const headers: RemoteDatabaseAddress['headers'] = isMoved ? { [deposedLeaderRevisionsHeader]: 'true' } : {};
  return url === undefined ? undefined : { url, headers, prove: peerHeaders };
}

interface EndpointOptions {
  readonly request: ReplicationRequest;
  readonly context: ReplicationEndpointsContext;
  readonly isTarget: boolean;
}

function createEndpoint(
  spec: ReplicationEndpointSpec,
  { request, context, isTarget }: EndpointOptions,
): ReplicationEndpoint {
  const identity = replicationEndpointIdentityOf(spec, context.localIdentity);
  const selection = isTarget ? {} : request.selection;
  const create = isTarget && request.createTarget;
  const { connectionsMax, idleMs } = request;
  const { databases, functions, led, random, tlsOptions } = context;
  const options = { identity, selection, create, idleMs, connectionsMax, random, tlsOptions };
  const overHttp = (address: RemoteDatabaseAddress, retrier = briefRetrier(context)) =>
    new HttpReplicationEndpoint({ ...options, address, retrier });
  // A replication uses only the given credentials, even when the URL is that of a peer.
  if (spec.kind === 'remote') return overHttp({ url: spec.url, headers: spec.headers }, context.retrier);
  const isMoved = (isTarget && isMove(request, context)) || undefined;
  const address = ledAddressOf(spec.name, isMoved === true, context);
  if (address !== undefined) return overHttp(address);
  const createDatabase = create ? (led?.create ?? localDatabaseCreator(databases)) : undefined;
  return new LocalReplicationEndpoint({
    databases,
    functions,
    name: spec.name,
    identity,
    selection,
    createDatabase,
    isMoved,
  });
}

function localDatabaseCreator(databases: Databases): (name: string) => Promise<void> {
  return async (name) => void (await databases.create(name));
}

/** Databases of this node that take their writes at the group's leader, including those that the group would create. */
export interface LeaderRoutedDatabases {
  /**
   * The URL at which this node accepts requests for the database and passes them on to the leader. Undefined: this node
   * writes, or creates, the database itself. The URL does not depend on the present leader, because that may change
   * during a replication.
   */
  urlOf(name: string): string | undefined;
  /** Creates a database like one for which a client names no strategy. @throws TercetError `file_exists` */
  create(name: string): Promise<void>;
}

export interface LeaderRoutedDatabasesContext {
  readonly databases: Databases;
  readonly create: (name: string, replication: ReplicationStrategyChoice) => Promise<void>;
  /** Undefined before this node listens, and in a cluster where no other node can lead. */
  readonly ownUrl: () => string | undefined;
}

export function createLeaderRoutedDatabases({
  create,
  databases,
  ownUrl,
}: LeaderRoutedDatabasesContext): LeaderRoutedDatabases {
  return {
    create: (name) => create(name, defaultReplicationStrategy),
    urlOf(name) {
      const url = ownUrl();
      const replication = databases.has(name) ? databases.replication(name) : undefined;
      const isOwn = replication !== undefined && usesPullReplication(replication) && replication.region === undefined;
      return isOwn || url === undefined ? undefined : `${url}/${encodeURIComponent(name)}`;
    },
  };
}
