/** A real S3 store without conditional writes, for tests: one node of Garage, with one bucket. All its ports are on 127.0.0.1. */

import { execFile, spawn, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { S3Settings } from '../../src/storage/objects/open-object-store.ts';
import { freePorts } from '../network/ports.ts';
import { waitUntil } from '../support/waiting.ts';

export const isGarageInstalled = () => spawnSync('garage', ['--version']).error === undefined;

export interface Garage {
  readonly bucket: string;
  /** For `openObjectStore`. The key may read and write. */
  readonly settings: S3Settings;
  /** The same for a command. */
  readonly environment: Readonly<Record<string, string>>;
  close(): Promise<void>;
}

const [bucket, region] = ['tercet', 'garage'];

export async function startGarage(): Promise<Garage> {
  const directory = await mkdtemp(join(tmpdir(), 'tercet-garage-'));
  const [s3Port, rpcPort] = await freePorts(2);
  const [keyId, secret] = [`GK${randomBytes(12).toString('hex')}`, randomBytes(32).toString('hex')];
  const configuration = `
    metadata_dir = "meta"
    data_dir = "data"
    db_engine = "sqlite"
    replication_factor = 1
    rpc_bind_addr = "127.0.0.1:${rpcPort}"
    rpc_public_addr = "127.0.0.1:${rpcPort}"
    rpc_secret = "${randomBytes(32).toString('hex')}"
    [s3_api]
    s3_region = "${region}"
    api_bind_addr = "127.0.0.1:${s3Port}"`;
  await writeFile(join(directory, 'garage.toml'), configuration);
  const options = { cwd: directory, env: { PATH: process.env.PATH, GARAGE_CONFIG_FILE: 'garage.toml' } };
  const garage = async (...argv: string[]) => (await promisify(execFile)('garage', argv, options)).stdout;
  const child = spawn('garage', ['server'], options);
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));

  const isRunning = () => child.exitCode === null && child.signalCode === null;
  async function close(): Promise<void> {
    if (isRunning() && child.kill('SIGKILL')) await once(child, 'exit');
    await rm(directory, { recursive: true });
  }
  async function prepare(): Promise<void> {
    await waitUntil('Garage listens', () => {
      if (!isRunning()) throw new Error(`Garage has ended:\n${output}`);
      return output.includes('S3 API server listening') && output.includes(`Listening on 127.0.0.1:${rpcPort}`);
    });
    const [node = ''] = (await garage('node', 'id', '--quiet')).split('@');
    await garage('layout', 'assign', '--zone', 'here', '--capacity', '1G', node);
    await garage('layout', 'apply', '--version', '1');
    await garage('bucket', 'create', bucket);
    await garage('key', 'import', '--yes', keyId, secret);
    await garage('bucket', 'allow', '--read', '--write', '--key', keyId, bucket);
  }

  await prepare().catch((error: unknown) => close().then(() => Promise.reject(error)));
  const endpoint = `http://127.0.0.1:${s3Port}`;
  const place = { TERCET_S3_ENDPOINT: endpoint, TERCET_S3_REGION: region };
  const environment = { ...place, TERCET_S3_KEY_ID: keyId, TERCET_S3_SECRET: secret };
  return { bucket, settings: { endpoint, region, keyId, secret }, environment, close };
}
