/** A whole node's HTTP API over a memory store, for tests: real databases, real access, real sockets. */

import { Buffer } from 'node:buffer';
import { mkdtempSync, rmSync } from 'node:fs';
import type { Server } from 'node:http';
import { createConnection } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { limits } from '../../src/core/config/config.ts';
import { assert } from '../../src/core/errors/errors.ts';
import { sha256Digest128 } from '../../src/core/runtime/digest.ts';
import type { Clock } from '../../src/core/runtime/ports.ts';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { systemRandom } from '../../src/core/runtime/system-random.ts';
import { PeerInbox } from '../../src/replication/peers/inbox.ts';
import { noopPeerTransport } from '../../src/replication/peers/peer-transport.ts';
import type { LiveEditingService } from '../../src/replication/services/live-editing.ts';
import type { ClusterMonitoringService } from '../../src/replication/services/monitoring.ts';
import type {
  ClusterServices,
  CorsSettings,
  CrossNodeClientService,
  HttpLimits,
  NodeServices,
  RaftGroupStatus,
  ReplicatorService,
} from '../../src/replication/services/node-services.ts';
import { createAccessControl } from '../../src/server/access/authentication.ts';
import { DynamicClusterConfig } from '../../src/server/access/dynamic-settings.ts';
import { NodeBucket } from '../../src/server/bucket/node-bucket.ts';
import { DesignFunctionDispatcher } from '../../src/server/functions/design-function-dispatcher.ts';
import { createHttpApp } from '../../src/server/http/app.ts';
import { readStoredCorsSettings } from '../../src/server/http/exchange/stored-cors-settings.ts';
import { IndexManager } from '../../src/server/indexes/index-manager.ts';
import { Databases, type WritePathFactory } from '../../src/storage/database/databases.ts';
import { createMemoryObjectStore } from '../../src/storage/objects/memory-object-store.ts';
import { createMemoryStore } from '../../src/storage/store/memory-store.ts';
import type { KeyValueStore, StoreHealth } from '../../src/storage/store/store.ts';

export interface TestAppOptions {
  /** What the node says of its disk; by itself the store of a test does not break. */
  readonly storeHealth?: () => StoreHealth;
  readonly admins?: Readonly<Record<string, string>>;
  readonly cors?: CorsSettings | undefined;
  readonly limits?: Partial<HttpLimits>;
  readonly keepAliveMs?: number;
  readonly replications?: Partial<ReplicatorService>;
  /** Default `n1`. */
  readonly name?: string;
  readonly peers?: readonly { readonly name: string; readonly url: string }[];
  readonly clock?: Clock;
  /** By which peers prove themselves. */
  readonly secret?: string;
  readonly cluster?: (databases: Databases) => ClusterServices;
  readonly monitoring?: (services: NodeServices) => ClusterMonitoringService;
  readonly routeWrites?: WritePathFactory;
  /** As a node with peers has them. */
  readonly roamingClients?: CrossNodeClientService;
  /** Live editing. */
  readonly collaboration?: (databases: Databases) => LiveEditingService;
  /** Whether large attachments go to a bucket in memory. */
  readonly hasBucket?: boolean;
  /** Whether it answers views and Mango queries, which takes a thread. */
  readonly hasIndexes?: boolean;
}

export interface Reply {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
  // biome-ignore lint/suspicious/noExplicitAny: tests look into answers of every shape.
  readonly json: any;
}

export interface TestApp {
  readonly url: string;
  readonly port: number;
  readonly databases: Databases;
  /** Tells of connections and requests. */
  readonly server: Server;
  readonly isListening: () => boolean;
  /** Errors that clients saw as 500. */
  readonly defects: unknown[];
  /** What the log would say of pages. */
  readonly toldOfPages: string[];
  /** Changes a stored value, as a broken disk does. */
  spoil(key: Uint8Array): void;
  /** How many entries the store has, of documents, contents and everything else. An open upload to the bucket counts too. */
  entryCount(): Promise<number>;
  /** How many groups of commits were made durable so far. */
  syncCount(): number;
  /** What an operator was told. */
  readonly warnings: { readonly message: string; readonly fields: object }[];
  /** A body that is no string, bytes or stream is sent as JSON. */
  request(method: string, path: string, body?: unknown, headers?: Record<string, string>): Promise<Reply>;
  /** Sends bytes as they are and gives all that comes back until the connection ends. */
  raw(text: string | Uint8Array): Promise<string>;
  /** See App.leave. */
  leave(handOver: () => Promise<void>): Promise<void>;
  close(): Promise<void>;
}

const noReplications: ReplicatorService = {
  replicate: () => Promise.resolve({ status: 200, body: { ok: true } }),
  jobs: () => [],
  documents: () => [],
  activeTasks: () => [],
};

export async function startTestApp(options: TestAppOptions = {}): Promise<TestApp> {
  const { clock = systemClock } = options;
  const store = createMemoryStore();
  const defects: unknown[] = [];
  const toldOfPages: string[] = [];
  const warnings: TestApp['warnings'] = [];
  const functions = new DesignFunctionDispatcher();
  const bucket = options.hasBucket === true ? createTestBucket(clock, () => databases, defects) : undefined;
  const databases: Databases = await new Databases({
    bucket,
    runValidation: functions.runValidation,
    ...{ store, digest: sha256Digest128, clock, random: systemRandom, node: 'n1' },
    onBackgroundFailure: (_work, cause) => defects.push(cause),
  }).open(options.routeWrites);
  await databases.create('_users');
  await databases.create('_replicator');
  await bucket?.start();
  if (bucket !== undefined) assert(bucket.status().state === 'active', 'the bucket takes uploads');
  const settings = new DynamicClusterConfig({ users: () => databases.get('_users'), clock });
  const access = await createAccessControl({
    settings,
    admins: new Map(Object.entries(options.admins ?? {})),
    readUser: (id) => {
      const outcome = databases.get('_users').read(id);
      return outcome.kind === 'found' ? outcome.document : undefined;
    },
    ...{ loginKeys: ['for tests'], peerSecrets: options.secret === undefined ? [] : [options.secret], clock },
    hashIterations: 10,
    sessionMs: 600_000,
  });
  const directory = options.hasIndexes === true ? mkdtempSync(join(tmpdir(), 'tercet-indexes-')) : undefined;
  const indexes = directory === undefined ? undefined : new IndexManager({ directory, databases, clock });
  const services: NodeServices = {
    clock,
    random: systemRandom,
    ...(indexes && { indexes }),
    functions,
    ...{ databases, access, replications: { ...noReplications, ...options.replications } },
    ...(options.cluster && { cluster: options.cluster(databases) }),
    ...(options.roamingClients && { roamingClients: options.roamingClients }),
    ...(options.collaboration && { collaboration: options.collaboration(databases) }),
    node: {
      ...{ name: options.name ?? 'n1', peers: options.peers ?? [], region: undefined },
      ...{ clusterUuid: 'c'.repeat(32), version: '0.1.0' },
      storeHealth: options.storeHealth ?? (() => store.health()),
    },
    http: {
      get cors() {
        return options.cors ?? readStoredCorsSettings(settings);
      },
      isCorsByOption: options.cors !== undefined,
      keepAliveMs: options.keepAliveMs,
      limits: { ...limits, ...options.limits },
    },
    settings,
    reportDefect: (error) => defects.push(error),
    reportBlockedWebPage: (text) => toldOfPages.push(text),
    warn: (fields, message) => warnings.push({ fields, message }),
  };
  const app = createHttpApp({ ...services, ...(options.monitoring && { monitoring: options.monitoring(services) }) });
  const { port } = await app.listen('127.0.0.1', 0);
  const url = `http://127.0.0.1:${port}`;
  return {
    spoil: (key) => store.corrupt(key),
    ...{ url, port, databases, defects, toldOfPages, warnings, server: app.server.parser },
    isListening: () => app.server.listener.listening,
    syncCount: () => store.syncCount(),
    entryCount: async () => (await entryCount(store)) + (bucket?.uploadingNames().length ?? 0),
    request: (method, path, body, headers) => request(`${url}${path}`, { method, body, headers: headers ?? {} }),
    raw: (text) => raw(port, text),
    leave: (handOver) => app.leave(handOver),
    close: async () => {
      await app.close();
      await indexes?.close();
      if (directory !== undefined) rmSync(directory, { recursive: true });
      await bucket?.close();
      await databases.close();
      await functions.close();
      await store.close();
    },
  };
}

function createTestBucket(clock: Clock, databases: () => Databases, defects: unknown[]): NodeBucket {
  const alone = { role: 'leader', members: [] } as unknown as RaftGroupStatus;
  return new NodeBucket({
    ...{ clock, databases, self: 'n1', clusterUuid: 'c'.repeat(32), random: systemRandom },
    ...{ objects: createMemoryObjectStore(), inbox: new PeerInbox('n1'), transport: noopPeerTransport },
    log: { info() {}, warn: (fields) => void defects.push(fields), error: (fields) => void defects.push(fields) },
    cluster: () => ({ status: () => alone, hasDocuments: () => true }),
    peers: () => [],
    onFirstRecord: async () => {},
  });
}

interface RequestSettings {
  readonly method: string;
  readonly body: unknown;
  readonly headers: Record<string, string>;
}

async function request(url: string, { method, body, headers }: RequestSettings): Promise<Reply> {
  const isJson = body !== undefined && typeof body !== 'string' && !(body instanceof Uint8Array);
  const response = await fetch(url, {
    method,
    headers: {
      accept: 'application/json',
      ...(isJson ? { 'content-type': 'application/json' } : {}),
      ...headers,
    },
    ...(body === undefined ? {} : { body: isJson ? JSON.stringify(body) : (body as string) }),
  });
  const text = await response.text();
  return { status: response.status, headers: response.headers, text, json: tryJson(text) };
}

async function entryCount(store: KeyValueStore): Promise<number> {
  const everything = { from: Uint8Array.of(0), to: Uint8Array.of(0xff, 0xff, 0xff, 0xff) };
  let count = 0;
  for await (const entries of store.scan(everything, { keysOnly: true })) count += entries.length;
  return count;
}

function tryJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    // Not every answer is JSON; a test that expects it fails on the undefined.
    return undefined;
  }
}

function raw(port: number, text: string | Uint8Array): Promise<string> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    const socket = createConnection({ host: '127.0.0.1', port }, () => socket.write(text));
    socket.on('data', (chunk: Buffer) => chunks.push(chunk));
    socket.on('close', () => resolve(Buffer.concat(chunks).toString('utf8')));
    socket.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code !== 'ECONNRESET' && error.code !== 'EPIPE') reject(error);
    });
  });
}
