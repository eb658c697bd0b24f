/** The entry `tercet/testing`: gives the tests of an application an in-memory cluster and an identity provider. */

import { generateKeyPairSync, randomUUID, sign } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { type NodeOptions, OptionsError, type ProviderOptions } from './core/config/config.ts';
import type { PerUserDatabaseOptions } from './core/config/per-user-settings.ts';
import type { ClusterStatusResponse } from './core/overview/status-responses.ts';
import { findFreePorts } from './core/runtime/free-ports.ts';
import { openNode, type TercetNode } from './node.ts';
import { createRunningNodeClient } from './tools/admin/running-node-client.ts';

export interface TestClusterOptions
  extends Pick<
    NodeOptions,
    | 'admins'
    | 'corsOrigins'
    | 'followerWrites'
    | 'limits'
    | 'logLevel'
    | 'oldPassword'
    | 'passwordIterations'
    | 'providers'
    | 'region'
    | 'sessionMinutes'
    | 'signUp'
    | keyof PerUserDatabaseOptions
  > {
  /** The number of nodes, from 1 to 9. Default 3. */
  readonly nodes?: number;
  /** The path of an app's `tercet.config.ts`, which the cluster gets as from `tercet push`. */
  readonly config?: string;
}

/** Running nodes, as {@link openTestCluster} gives them. They hash passwords with few iterations, so that sign-ups are quick. */
export interface TestCluster {
  /** Close one of them to see how a program does without it. */
  readonly nodes: readonly TercetNode[];
  readonly urls: readonly string[];
  /** Closes all nodes. Their data is gone then. */
  close(): Promise<void>;
}

export interface TestProvider {
  /** The option `providers` of a node or a cluster, which also needs `admins`. */
  readonly providers: Readonly<Record<string, ProviderOptions>>;
  /** A token for the person `label:subject`, which lasts an hour. `claims` add to its claims or replace them, such as `exp`. */
  tokenFor(subject: string, roles?: readonly string[], claims?: Readonly<Record<string, unknown>>): string;
}

type JsonResponse = Readonly<Record<string, unknown>>;

const readyMsMax = 30_000;
const pollMs = 10;

/**
 * Opens nodes that keep their data in memory and listen on free ports of 127.0.0.1. Resolves when all of them are ready.
 * Without `region`, each node acknowledges writes to multi-leader databases alone, and may lose them when it is closed.
 * @example
 * const cluster = await openTestCluster();
 * await fetch(`${cluster.urls[1]}/orders`, { method: 'PUT' });
 * await cluster.close();
 */
export async function openTestCluster({
  config,
  nodes: count = 3,
  ...options
}: TestClusterOptions = {}): Promise<TestCluster> {
  if (!Number.isInteger(count) || count < 1 || count > 9)
    throw new OptionsError(`A cluster for tests has 1 to 9 nodes, not ${count}.`);
  const urls = (await findFreePorts(0, count)).ports.map((port) => `http://127.0.0.1:${port}`);
  const peers = Object.fromEntries(urls.map((url, at) => [`n${at + 1}`, url]));
  const common = {
    logLevel: 'error',
    passwordIterations: 1_000,
    ...options,
    memory: true,
    peers,
    cluster: randomUUID(),
    secret: randomUUID(),
  } as const;
  const nodes: TercetNode[] = [];
  const close = async () => void (await Promise.all(nodes.map((node) => node.close())));
  try {
    for (const [name, url] of Object.entries(peers))
      nodes.push(await openNode({ ...common, name, listen: new URL(url).host }));
    await untilReady(nodes, options);
    if (config !== undefined) await pushConfig(config, urls, options);
    return { nodes, urls, close };
  } catch (error) {
    await close();
    throw error;
  }
}

/**
 * An identity provider that needs no server, because its option contains its key. It can take `claims` and `issuer` from the settings
 * of a real one. Its tokens name the first issuer.
 * @example
 * const { providers, tokenFor } = testProvider();
 * const cluster = await openTestCluster({ admins: { admin: 'secret' }, providers });
 * const anna = connect(cluster.urls, { token: () => tokenFor('anna', ['staff']) }); // her name is test:anna
 */
export function testProvider(
  label = 'test',
  { claims: required, issuer = `urn:tercet:${label}` }: Partial<Pick<ProviderOptions, 'claims' | 'issuer'>> = {},
): TestProvider {
  const { privateKey, publicKey } = generateKeyPairSync('ed25519');
  const [iss, audience] = [[issuer].flat()[0], 'tercet'];
  const keys = { keys: [publicKey.export({ format: 'jwk' })] };
  const encode = (part: object) => Buffer.from(JSON.stringify(part)).toString('base64url');
  return {
    providers: { [label]: { issuer, audience, keys, roles: '/roles', ...(required && { claims: required }) } },
    tokenFor(sub, roles = [], claims = {}) {
      const exp = Math.floor(Date.now() / 1_000) + 3_600;
      const signed = `${encode({ alg: 'EdDSA' })}.${encode({ iss, aud: audience, sub, roles, exp, ...claims })}`;
      return `${signed}.${sign(null, Buffer.from(signed), privateKey).toString('base64url')}`;
    },
  };
}

async function untilReady(nodes: readonly TercetNode[], { admins = {}, region }: TestClusterOptions): Promise<void> {
  const [admin] = Object.entries(admins);
  const headers = {
    'content-type': 'application/json',
    ...(admin && { authorization: `Basic ${Buffer.from(admin.join(':')).toString('base64')}` }),
  };
  const deadline = performance.now() + readyMsMax;
  async function untilOk(
    node: TercetNode,
    path: string,
    init: RequestInit = {},
    isDone = (_: JsonResponse) => true,
  ): Promise<void> {
    for (;;) {
      const response = await node.fetch(path, { headers, ...init });
      const text = await response.text();
      if (response.ok && isDone(JSON.parse(text))) return;
      if (performance.now() > deadline) throw new Error(`${node.name} did not become ready: ${path} answers ${text}`);
      await sleep(pollMs);
    }
  }
  // A node drops a request for its vote until it has founded the group.
  for (const node of nodes) await untilOk(node, '/_cluster', {}, ({ membership }) => Boolean(membership));
  // The nodes would wait a second for a leader before they elect one.
  await untilOk(nodes[0]!, '/_cluster/promote', { method: 'POST', body: '{"node":"n1"}' }, ({ ok }) => ok === true);
  // Until the others vote in a region, its founder acknowledges writes alone.
  if (region !== undefined && nodes.length > 1)
    for (const node of nodes) await untilOk(node, '/_cluster', {}, (status) => regionVoters(status) === nodes.length);
  for (const node of nodes) for (const path of ['/readyz', '/_users']) await untilOk(node, path);
}

async function pushConfig(file: string, urls: readonly string[], { admins = {} }: TestClusterOptions): Promise<void> {
  // The compiler of config files takes time to load.
  const app = await (await import('./tools/push/config-file.ts')).loadAppSpec(file);
  const { pushApp } = await import('./tools/push/push-app.ts');
  const [credentials] = Object.entries(admins).map(([name, password]) => ({ name, password }));
  const push = (url: string, isDryRun: boolean) =>
    pushApp(app, {
      node: createRunningNodeClient(url, credentials && { credentials }),
      isDryRun,
    });
  await push(urls[0]!, false);
  const deadline = performance.now() + readyMsMax;
  for (const url of urls)
    while ((await push(url, true)).changes > 0) {
      if (performance.now() > deadline) throw new Error(`${url} did not get the settings of ${file}.`);
      await sleep(pollMs);
    }
}

function regionVoters(status: JsonResponse): number {
  const region = status.region as ClusterStatusResponse['region'];
  return region?.nodes.filter(({ kind }) => kind === 'voter').length ?? 0;
}
