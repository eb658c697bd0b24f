/**
 * Measures how long the main thread of a real node is held at a stretch, in processor time:
 *
 *   const probe = await openMainThreadProbe(harness);
 *   const node = await harness.startNode({ environment: probe.environment });
 *   expect(await probe.longestHoldMs([node], () => sendSomethingHeavy())).toBeLessThan(holdMsMax);
 */

import { existsSync, readFileSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Harness, TestNode } from './harness.ts';

/** The promise of docs/operating/security.md: no request makes another one wait for longer. */
export const holdMsMax = 100;

/** Why tests with the probe are skipped elsewhere. */
export const probeMissing =
  !existsSync('/proc/thread-self/schedstat') && 'the processor time of a thread is read from /proc';

export interface MainThreadProbe {
  /** For the nodes that are to be watched. It also gives them a heap of 512 MB, with which a node has to survive. */
  readonly environment: Readonly<Record<string, string>>;
  /** The longest stretch at any of the nodes while `work` ran; 0 if all were below 15 ms. */
  longestHoldMs(nodes: readonly TestNode[], work: () => Promise<unknown>): Promise<number>;
}

export async function openMainThreadProbe(harness: Harness): Promise<MainThreadProbe> {
  const directory = await harness.temporaryDirectory();
  const preload = JSON.stringify(fileURLToPath(new URL('main-thread-probe.cjs', import.meta.url)));
  const fileOf = ({ pid }: TestNode) => join(directory, String(pid));
  return {
    environment: {
      NODE_OPTIONS: `--max-old-space-size=512 --require ${preload}`,
      MAIN_THREAD_STRETCHES: directory,
    },
    async longestHoldMs(nodes, work) {
      await Promise.all(nodes.map(untilBusySpanRecorded));
      for (const node of nodes) truncateSync(fileOf(node));
      await work();
      await Promise.all(nodes.map(untilBusySpanRecorded));
      return Math.max(...nodes.flatMap((node) => readFileSync(fileOf(node), 'utf8').split('\n').map(Number)));
    },
  };
}

/** The processor time that the main thread has used so far. */
export function usedMs({ pid }: TestNode): number {
  return Number.parseInt(readFileSync(`/proc/${pid}/schedstat`, 'latin1'), 10) / 1e6;
}

/** Between two answers in a row the node has run its timers, and so has noted a stretch that was under way. */
async function untilBusySpanRecorded({ url }: TestNode): Promise<void> {
  for (let answers = 0; answers < 2; answers += 1) await (await fetch(`${url}/livez`)).arrayBuffer();
}
