/** A real S3 store for tests: SeaweedFS in one process, with one bucket. All its ports are on 127.0.0.1. */

import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AwsClient } from 'aws4fetch';
import type { S3Settings } from '../../src/storage/objects/open-object-store.ts';
import { freePorts } from '../network/ports.ts';
import { waitUntil } from '../support/waiting.ts';

export const isSeaweedFsInstalled = () => spawnSync('weed', ['version']).error === undefined;

export interface SeaweedFs {
  readonly endpoint: string;
  readonly bucket: string;
  /** For `openObjectStore`. The key has all rights. */
  readonly settings: S3Settings;
  /** The same for a command: its `--s3-…` flags, and the variables with the key. */
  readonly flags: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  /** A key that may only read and list. */
  readonly readerKey: { readonly keyId: string; readonly secret: string };
  /** As `kill -9` does. */
  kill(): Promise<void>;
  /** Starts it again with its ports and its data, and resolves when it reads and writes. */
  start(): Promise<void>;
  close(): Promise<void>;
}

const key = { keyId: 'WEEDKEYID4R8T', secret: 'weed/Secret+5hJ1qP' };
const readerKey = { keyId: 'WEEDREADER6M3', secret: 'weed/Reader+2dL7vB' };
const bucket = 'tercet';
/** Each one has a port for HTTP and one for gRPC. */
const parts = ['s3', 'master', 'volume', 'filer'];

export async function startSeaweedFs(): Promise<SeaweedFs> {
  const directory = await mkdtemp(join(tmpdir(), 'tercet-weed-'));
  const identity = (name: string, { keyId, secret }: typeof key, actions: readonly string[]) => ({
    name,
    credentials: [{ accessKey: keyId, secretKey: secret }],
    actions,
  });
  const identities = [identity('admin', key, ['Admin']), identity('reader', readerKey, ['Read', 'List'])];
  await writeFile(join(directory, 'keys.json'), JSON.stringify({ identities }));
  const ports = await freePorts(8);
  const endpoint = `http://127.0.0.1:${ports[0]}`;
  const argv = [
    ...['server', '-dir=.', '-s3', '-s3.config=keys.json', '-s3.domainName=localhost', '-s3.port.iceberg=0'],
    // By default it listens on the outer address of the machine.
    ...['-ip=127.0.0.1', '-ip.bind=127.0.0.1', '-master.telemetry=false'],
    ...['-master.volumeSizeLimitMB=64', '-volume.max=40', '-volume.minFreeSpace=0'],
    '-master.peers=none',
    ...['-filer.localSocket=filer.sock', '-s3.localSocket=s3.sock'],
    ...parts.flatMap((part, index) => [
      `-${part}.port=${ports[2 * index]}`,
      `-${part}.port.grpc=${ports[2 * index + 1]}`,
    ]),
  ];
  const client = new AwsClient({ accessKeyId: key.keyId, secretAccessKey: key.secret, service: 's3', retries: 0 });
  const statusOf = (path: string, request: RequestInit) =>
    client.fetch(`${endpoint}/${path}`, { ...request, signal: AbortSignal.timeout(1_000) }).then(
      (response) => response.text().then(() => response.status),
      () => undefined,
    );
  let child: ChildProcess;

  const isRunning = () => child.exitCode === null && child.signalCode === null;
  async function kill(): Promise<void> {
    if (isRunning() && child.kill('SIGKILL')) await once(child, 'exit');
  }
  async function start(): Promise<void> {
    let output = '';
    child = spawn('weed', argv, { cwd: directory, env: { PATH: process.env.PATH, HOME: directory } });
    for (const stream of [child.stdout, child.stderr]) stream?.on('data', (text) => (output += text));
    await once(child, 'spawn');
    const isReady = async () => {
      if (!isRunning()) throw new Error(`SeaweedFS has ended:\n${output}`);
      const hasBucket = [200, 409].includes((await statusOf(bucket, { method: 'PUT' })) ?? 0);
      const upload = async () => (await statusOf(`${bucket}/ready`, { method: 'PUT', body: 'ready' })) === 200;
      // Once it has a volume, it takes no upload until 15 seconds after its start. No flag changes that.
      return hasBucket && (await upload()) && upload();
    };
    await waitUntil('SeaweedFS takes an upload', isReady, 90_000);
  }
  async function close(): Promise<void> {
    await kill();
    const sockets = parts.map((part, index) => `/tmp/seaweedfs-${part}-grpc-${ports[2 * index + 1]}.sock`);
    for (const path of [directory, ...sockets]) await rm(path, { recursive: true, force: true });
  }

  await start().catch((error: unknown) => close().then(() => Promise.reject(error)));
  const environment = { TERCET_S3_KEY_ID: key.keyId, TERCET_S3_SECRET: key.secret };
  const [settings, flags] = [{ endpoint, ...key }, ['--s3-endpoint', endpoint]];
  return { endpoint, bucket, settings, flags, environment, readerKey, kill, start, close };
}
