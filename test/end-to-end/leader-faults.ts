/** A fault befalls the leader of real nodes under load, and the cluster has to keep its promises. */

import { expect, test } from 'vitest';
import { checkLinearizability } from '../../simulation/checkers/linearizability.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { waitUntil } from '../support/waiting.ts';
import type { TestNode } from './harness.ts';
import { agreedLeader, branchesOn, type LeaderView, type Leading, missingOn, viewOf } from './single-leader-cluster.ts';
import { type Load, startLoad } from './single-leader-load.ts';

const rounds = sizeOfRun(1, 10);
export const awayMs = sizeOfRun(2_000, 10_000);
/** Acknowledged writes between one event and the next. */
const writesBetween = 60;

export interface Fault {
  readonly name: string;
  begin(leader: TestNode): Promise<void> | void;
  end(leader: TestNode): Promise<void> | void;
  readonly lastsMs: number;
}

export const kill: Fault = {
  name: 'kill -9',
  begin: (leader) => leader.kill(),
  end: (leader) => leader.start(),
  lastsMs: 0,
};

export function moreWrites({ acknowledged }: Load, when: string, count = writesBetween): Promise<unknown> {
  const goal = acknowledged.length + count;
  return waitUntil(`writes are acknowledged ${when}`, () => acknowledged.length >= goal);
}

/** Lets one fault befall the leader of `before`, while the load goes on. */
export async function befall(
  nodes: readonly TestNode[],
  fault: Fault,
  { leader, term }: Leading,
  load: Load,
  look: (node: TestNode) => Promise<LeaderView | undefined> = viewOf,
): Promise<void> {
  await moreWrites(load, 'before the fault');
  const over = performance.now() + fault.lastsMs;
  await fault.begin(leader);
  const others = nodes.filter((node) => node !== leader);
  const after = await agreedLeader(others, look);
  expect(after.term).toBeGreaterThan(term);
  await moreWrites(load, `by ${after.leader.name} alone`);
  await waitUntil('the fault has lasted long enough', () => performance.now() >= over);
  await fault.end(leader);
  await waitUntil(`${leader.name} follows whoever leads now`, async () => {
    const view = await look(leader);
    return view?.role === 'follower' && view.term > term && view.leader !== null;
  });
  await moreWrites(load, `after ${leader.name} is back`);
}

export async function checkRound(nodes: readonly TestNode[], load: Load): Promise<void> {
  expect(load.unexpected).toEqual([]);
  expect(checkLinearizability(load.records)).toEqual([]);
  await agreedLeader(nodes);
  for (const node of nodes) {
    expect(await missingOn(node, load.acknowledged), node.name).toEqual({});
    expect(await branchesOn(node), node.name).toEqual([]);
  }
}

/** Adds the test of one fault, which prints how long writes paused. @param started gives nodes that have a ledger */
export function testLeaderFault(fault: Fault, started: () => readonly TestNode[]): void {
  test(
    `${fault.name}: nothing acknowledged is lost, the history is linearizable, the old leader follows`,
    async () => {
      const nodes = started();
      const gapsMs: number[] = [];
      for (let round = 0; round < rounds; round += 1) {
        const before = await agreedLeader(nodes);
        const load = startLoad(nodes, `${fault.name.replaceAll(' ', '')}-${round}`);
        await befall(nodes, fault, before, load).finally(() => load.stop());
        gapsMs.push(Math.round(load.longestGapMs()));
        await checkRound(nodes, load);
      }
      gapsMs.sort((a, b) => a - b);
      console.info(
        `${fault.name}: ${rounds} rounds, longest gap in acknowledged writes: ` +
          `median ${gapsMs[Math.floor(rounds / 2)]} ms, maximum ${gapsMs.at(-1)} ms`,
      );
    },
    30_000 + rounds * (30_000 + fault.lastsMs),
  );
}
