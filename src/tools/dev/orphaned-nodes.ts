/**
 * Finds and stops node processes that have outlived their `tercet dev`; dev-cluster.ts calls it at its start and end. A
 * step of the tutorial starts a node by hand, in a terminal that does not get the Ctrl-C. That node would keep the next
 * start from using its data directory, or lose acknowledged writes if the directory were deleted.
 *
 * The store's lock shows that a directory is in use. Then the node's known URL is asked who it is. Only a process
 * that answers as this node of this very cluster, whose uuid is random, is told to stop, at the process id that it
 * gives. Any other process is left alone and reported.
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { OptionsError } from '../../core/config/config.ts';
import { basicAuthorization } from '../../sdk/client/requests/wire.ts';
import { isLevelDbLocked } from '../../storage/store/leveldb-open.ts';
import { readAppAdmin } from './app-admin.ts';
import type { DevClusterDirectory } from './directory.ts';

const requestTimeoutMs = 2_000;
/** A node that has just been started holds its directory for a moment before it answers. */
const unknownMsMax = 5_000;
/** Longer than a node takes to close. */
const stopMsMax = 30_000;
const pollMs = 100;

type OnOrphan = (name: string, pid: number) => void;

/**
 * Resolves once no process uses the data of any node. `onOrphan` is called for each node that is told to stop.
 * @throws OptionsError when another `tercet dev` runs here, or an unknown process holds a directory
 */
export async function stopOrphanedDevNodes(directory: DevClusterDirectory, onOrphan: OnOrphan): Promise<void> {
  for (const name of directory.nodes) await release(directory, name, onOrphan);
}

async function release(directory: DevClusterDirectory, name: string, onOrphan: OnOrphan): Promise<void> {
  const data = join(directory.path, name);
  const foundAt = performance.now();
  let signalledPid: number | undefined;
  while (await holdsData(data)) {
    const pid = signalledPid ?? (await pidOf(directory, name));
    if (pid !== undefined && pid !== signalledPid) {
      refuseIfDevRunning(directory);
      onOrphan(name, pid);
      sendSigterm(pid);
      signalledPid = pid;
    }
    if (performance.now() - foundAt > (signalledPid === undefined ? unknownMsMax : stopMsMax)) {
      const who = signalledPid === undefined ? 'a process that does not answer as its node' : `process ${signalledPid}`;
      throw new OptionsError(`${data} is in use by ${who}: stop that first. Nothing was deleted.`);
    }
    await sleep(pollMs);
  }
}

function sendSigterm(pid: number): void {
  try {
    process.kill(pid, 'SIGTERM');
  } catch (error) {
    // The process may have ended by itself in the meantime. The caller sees from the lock whether it did.
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}

async function holdsData(data: string): Promise<boolean> {
  const store = join(data, 'level');
  return existsSync(store) && (await isLevelDbLocked(store));
}

/** A node whose `tercet dev` still runs is no orphan, even if a user killed it and started it again by hand. */
function refuseIfDevRunning({ path, run }: DevClusterDirectory): void {
  if (run === undefined || run.pid === process.pid || !isAlive(run.pid)) return;
  throw new OptionsError(
    `"tercet dev" runs in ${path} already (process ${run.pid}): stop it with Ctrl-C, or choose another directory ` +
      'with --data DIR.',
  );
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    // The process exists, but belongs to another user.
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}

/** The process id of the node, if the process that answers at its URL is that node. */
async function pidOf({ cluster, path, run }: DevClusterDirectory, name: string): Promise<number | undefined> {
  const url = run?.nodes.find((node) => node.name === name)?.url;
  if (url === undefined) return undefined;
  try {
    if ((await fetchJson(url)).uuid !== cluster) return undefined;
    const admin = readAppAdmin(path);
    const login = admin && { authorization: basicAuthorization(admin.name, admin.password) };
    if ((await fetchJson(`${url}/_node/_local`, login)).name !== name) return undefined;
    const { pid } = await fetchJson(`${url}/_node/_local/_system`, login);
    return typeof pid === 'number' && Number.isSafeInteger(pid) && pid > 1 ? pid : undefined;
  } catch {
    // No process answers, or an unknown one. The caller then reports that the directory is in use.
    return undefined;
  }
}

async function fetchJson(url: string, headers = {}): Promise<Readonly<Record<string, unknown>>> {
  const response = await fetch(url, { headers, signal: AbortSignal.timeout(requestTimeoutMs), redirect: 'error' });
  return (await response.json()) as Readonly<Record<string, unknown>>;
}
