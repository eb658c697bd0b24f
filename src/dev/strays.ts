/**
 * Nodes that outlive their `tercet dev`. One of the things to try starts a node by hand, and such a node in another
 * terminal does not get the Ctrl-C of this one. It would keep the next start from using its data directory. If that
 * directory were deleted, the node would lose the writes that it acknowledges.
 *
 * The store's lock shows that a directory is in use. Then the node's known URL is asked who it is. Only a process
 * that answers as this node of this very cluster, whose uuid is random, is told to stop, at the process id that it
 * gives. Any other process is left alone and reported.
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { OptionsError } from '../config/config.ts';
import { isInUse } from '../store/level-open.ts';
import type { DevDirectory } from './directory.ts';

const answerMsMax = 2_000;
/** A node that has just been started holds its directory for a moment before it answers. */
const unknownMsMax = 5_000;
/** Longer than a node takes to close. */
const stopMsMax = 30_000;
const pollMs = 100;

/**
 * Resolves once no process uses the data of any node. `onStray` is called for each node that is told to stop.
 * @throws OptionsError when another `tercet dev` runs here, or an unknown process holds a directory
 */
export async function stopStrays(directory: DevDirectory, onStray: (name: string, pid: number) => void): Promise<void> {
  for (const name of directory.nodes) await release(directory, name, onStray);
}

async function release(
  directory: DevDirectory,
  name: string,
  onStray: (name: string, pid: number) => void,
): Promise<void> {
  const data = join(directory.path, name);
  const foundAt = performance.now();
  let asked: number | undefined;
  while (await holdsData(data)) {
    const pid = asked ?? (await pidOf(directory, name));
    if (pid !== undefined && pid !== asked) {
      refuseIfTended(directory);
      onStray(name, pid);
      askToStop(pid);
      asked = pid;
    }
    if (performance.now() - foundAt > (asked === undefined ? unknownMsMax : stopMsMax)) {
      const who = asked === undefined ? 'a process that does not answer as its node' : `process ${asked}`;
      throw new OptionsError(`${data} is in use by ${who}: stop that first. Nothing was deleted.`);
    }
    await sleep(pollMs);
  }
}

function askToStop(pid: number): void {
  try {
    process.kill(pid, 'SIGTERM');
  } catch (error) {
    // The process may have ended by itself in the meantime. The caller sees from the lock whether it did.
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}

async function holdsData(data: string): Promise<boolean> {
  const store = join(data, 'level');
  return existsSync(store) && (await isInUse(store));
}

/** A node whose `tercet dev` still runs is no stray, even if a user killed it and started it again by hand. */
function refuseIfTended({ path, run }: DevDirectory): void {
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
async function pidOf({ cluster, run }: DevDirectory, name: string): Promise<number | undefined> {
  const url = run?.nodes.find((node) => node.name === name)?.url;
  if (url === undefined) return undefined;
  try {
    const welcome = await ask(url);
    const node = await ask(`${url}/_node/_local`);
    if (welcome.uuid !== cluster || node.name !== name) return undefined;
    const { pid } = await ask(`${url}/_node/_local/_system`);
    return typeof pid === 'number' && Number.isSafeInteger(pid) && pid > 1 ? pid : undefined;
  } catch {
    // No process answers, or an unknown one. The caller then reports that the directory is in use.
    return undefined;
  }
}

async function ask(url: string): Promise<Readonly<Record<string, unknown>>> {
  const answer = await fetch(url, { signal: AbortSignal.timeout(answerMsMax), redirect: 'error' });
  return (await answer.json()) as Readonly<Record<string, unknown>>;
}
