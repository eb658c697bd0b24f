/**
 * The longest time without an acknowledged write when a leader fails. A write goes to a follower every 5 ms, whatever has become
 * of the earlier ones, so no time-out of a client is in the figure.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { type RunningCluster, until } from '../clusters/cluster.ts';
import { openWire, type WireConnection, type WireProtocol } from '../wires/wire.ts';
import { documentId, documentText } from '../workloads.ts';

const everyMs = 5;
const loadMs = 5_000;
/** More than the writes that can be on their way back when the leader fails. */
const writesAfterMin = 50;

/** Leaves the cluster without that leader. */
export async function gapMs(
  { addresses, leader, pids }: RunningCluster,
  protocol: WireProtocol,
  signal: 'SIGKILL' | 'SIGSTOP',
): Promise<number> {
  const pid = pids[addresses.findIndex(({ port }) => port === leader.port)]!;
  const followers = addresses.filter(({ port }) => port !== leader.port);
  const [wires, free]: [WireConnection[], WireConnection[]] = [[], []];
  const acknowledgedAt: number[] = [];
  let sent = 0;
  async function write(index: number): Promise<void> {
    const wire = free.shift() ?? (await openWire(protocol, followers[index % followers.length]!));
    if (!wires.includes(wire)) wires.push(wire);
    const key = documentId('gap', index);
    await wire.put(key, documentText(key, index));
    acknowledgedAt.push(performance.now());
    free.push(wire);
  }
  // A failed write is a part of the gap.
  const timer = setInterval(() => write(sent++).catch(() => undefined), everyMs);
  try {
    await pause(loadMs);
    acknowledgedAt.splice(0, acknowledgedAt.length - 1);
    process.kill(pid, signal);
    await until('writes go on', async () => acknowledgedAt.length > writesAfterMin || undefined, 30);
    return Math.max(...acknowledgedAt.slice(1).map((at, before) => at - acknowledgedAt[before]!));
  } finally {
    clearInterval(timer);
    for (const wire of wires) wire.close();
    if (signal === 'SIGSTOP') process.kill(pid, 'SIGKILL');
  }
}
