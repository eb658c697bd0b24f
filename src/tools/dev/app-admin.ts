/**
 * The server admin of an app's cluster in `tercet dev`. Without one, nodes would take a person whose login has ended for an admin, and
 * the app would behave differently once it is deployed. Commands in the app's folder find the cluster and its admin here.
 */

import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createRunningNodeClient, type RunningNodeClient } from '../admin/running-node-client.ts';
import { appAdminFileName, type DevClusterDirectory, findDevClusterDirectory } from './directory.ts';

const probeTimeoutMs = 2_000;

/** @returns the flags of the nodes. They name a file, because others may see command lines. Its random bytes are the cluster's secret too. */
export function prepareAppAdmin({ path }: DevClusterDirectory): readonly string[] {
  const file = join(path, appAdminFileName);
  const settings = { admin: `admin:${randomBytes(12).toString('hex')}` };
  if (!existsSync(file)) writeFileSync(file, JSON.stringify(settings), { mode: 0o600 });
  return ['--config', file, '--secret-file', file];
}

/** Undefined for a directory that is not an app's. */
export function readAppAdmin(directory: string): { readonly name: string; readonly password: string } | undefined {
  const file = join(directory, appAdminFileName);
  const [, password] = (existsSync(file) && /"admin:(\w+)"/.exec(readFileSync(file, 'utf8'))) || [];
  return password === undefined ? undefined : { name: 'admin', password };
}

/**
 * A running node of the app's cluster, with the admin's login. Developers kill nodes, and another program may have taken a port since.
 * So the node has to name the cluster's random id first.
 * @param url the only address that may be taken
 */
export async function findAppNode(directory: string, url?: string): Promise<RunningNodeClient | undefined> {
  const credentials = readAppAdmin(directory);
  const found = credentials && findDevClusterDirectory(directory);
  const urls = found?.run?.nodes.map((node) => node.url).filter((each) => each === (url ?? each)) ?? [];
  const probes = urls.map(async (each) => {
    const { uuid } = await createRunningNodeClient(each).json<{ uuid?: string }>('GET', '/', {
      timeoutMs: probeTimeoutMs,
    });
    return uuid === found?.cluster ? createRunningNodeClient(each, credentials && { credentials }) : Promise.reject();
  });
  // It rejects when no node runs.
  return Promise.any(probes).catch(() => undefined);
}
