/**
 * Spawns and stops the node processes of the local cluster of `tercet dev`. Each is an ordinary `tercet serve` with a
 * channel to this process: when this process ends for any reason, the channel closes and the nodes stop. A killed node
 * is not started again, because the guide invites users to kill one; its command line is printed instead.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { DevNodeInfo } from './guide.ts';

export interface DevNodeProcess extends DevNodeInfo {
  isAlive(): boolean;
  /** Asks the node to stop, and waits until its process has ended. */
  stop(): Promise<void>;
}

export interface DevNodeProcessOptions extends Omit<DevNodeInfo, 'pid'> {
  readonly onLog: (line: string) => void;
  /** Called when the node ends without having been asked to. */
  readonly onEnd: (how: string) => void;
}

/** Resolves when the node answers. @throws Error with the node's output, when it ends before that */
export async function startDevNodeProcess(options: DevNodeProcessOptions): Promise<DevNodeProcess> {
  const { onLog, onEnd, ...node } = options;
  const [program, ...argv] = node.command;
  const child = spawn(program!, argv, { stdio: ['ignore', 'ignore', 'pipe', 'ipc'], env: plainEnvironment() });
  const lines: string[] = [];
  let state: 'starting' | 'running' | 'stopping' = 'starting';
  createInterface({ input: child.stderr! }).on('line', (line) => {
    if (state === 'starting') lines.push(line);
    else onLog(line);
  });
  const gone = once(child, 'close').then(() => {
    if (state === 'running') onEnd(describeExit(child));
  });
  const isReady = await Promise.race([once(child, 'message').then(() => true), gone.then(() => false)]);
  if (!isReady) throw new Error(`${node.name} did not start: ${lines.join('\n') || describeExit(child)}`);
  state = 'running';
  return {
    ...node,
    pid: child.pid!,
    isAlive: () => child.exitCode === null && child.signalCode === null,
    async stop() {
      state = 'stopping';
      child.kill('SIGTERM');
      await gone;
    },
  };
}

function describeExit(child: ChildProcess): string {
  return child.signalCode === null ? `ended with code ${child.exitCode}` : `was ended by ${child.signalCode}`;
}

/** Without the user's settings for another node, which would make these nodes differ from the printed commands. */
function plainEnvironment(): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('TERCET_')));
}
