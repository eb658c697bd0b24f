/** Runs cores with drops, reorders, duplicates, crashes and cuts, from a seed. The simulator goes further. */

import { describe, expect, it } from 'vitest';
import type { TestRaftCore, TestRaftCoreGroup } from '../../../../../test/support/raft-cores.ts';
import {
  addRaftCore,
  crashRaftCore,
  createRaftCoreGroup,
  deliverRaftMessage,
  flushDisk,
  giveRaftEvent,
  healPartitions,
  installSnapshotFrom,
  leadingRaftCoreOf,
  nextRequestId,
  nodeId,
  partitionPair,
  proposeText,
  restartRaftCore,
  tickGroup,
} from '../../../../../test/support/raft-cores.ts';
import { assert } from '../../../../core/errors/errors.ts';
import type { NodeId } from '../../../../core/replication/replication-core.ts';
import type { RaftEffect } from './events.ts';
import { lastLogIndex, logEntryAtIndex, termAtLogIndex } from './in-memory-log.ts';
import { currentMembershipOf } from './log-changes.ts';
import type { LogIndex, LogPosition, RaftLogEntry } from './log-entry.ts';
import { asLogIndex } from './log-entry.ts';

/** Facts that were seen once and must hold for ever. */
interface Witnessed {
  readonly leaders: Map<string, NodeId>;
  /** The committed positions by index. */
  readonly committed: Map<number, LogPosition>;
  readonly acknowledged: LogPosition[];
  /** The highest index that any replica had committed when a read was asked for. */
  readonly reads: Map<number, number>;
  readsAnswered: number;
  recovered: number;
}

function highestCommitted(seen: Witnessed): number {
  return Math.max(0, ...seen.committed.keys());
}

function observe(seen: Witnessed, replica: TestRaftCore, effect: RaftEffect): void {
  switch (effect.kind) {
    case 'role':
      if (effect.role === 'leader') checkNewLeader(seen, replica);
      return;
    case 'apply':
      for (const entry of effect.entries) checkApplied(seen, entry);
      return;
    case 'acknowledged':
      if (effect.outcome === 'met' && effect.receipt.committed) seen.acknowledged.push(effect.receipt);
      return;
    case 'read_ready':
      assert(effect.index >= (seen.reads.get(effect.id) ?? 0), 'a read sees what was committed before it');
      seen.readsAnswered += 1;
      return;
    case 'recovered':
      seen.recovered += effect.entries.length;
      return;
    default:
  }
}

function checkNewLeader(seen: Witnessed, { id, raft }: TestRaftCore): void {
  const known = seen.leaders.get(`${raft.lineage}/${raft.term}`);
  assert(known === undefined || known === id, 'election safety (§5.2)');
  seen.leaders.set(`${raft.lineage}/${raft.term}`, id);
  for (const { index, term } of seen.committed.values()) {
    const isThere = index <= raft.log.start.index || termAtLogIndex(raft.log, index) === term;
    assert(isThere, `leader completeness (§5.4): ${id} lacks ${index}:${term}`);
  }
}

function checkApplied(seen: Witnessed, { index, term }: RaftLogEntry): void {
  const known = seen.committed.get(index);
  assert(known === undefined || known.term === term, 'state machine safety (§5.4.3)');
  seen.committed.set(index, { index, term });
}

function checkLogMatching(group: TestRaftCoreGroup): void {
  const replicas = [...group.replicas.values()];
  for (const [at, one] of replicas.entries()) {
    for (const other of replicas.slice(at + 1)) {
      let index = asLogIndex(Math.min(lastLogIndex(one.raft.log), lastLogIndex(other.raft.log)));
      let mustMatch = false;
      const isInBoth = (index: LogIndex) =>
        logEntryAtIndex(one.raft.log, index) !== undefined && logEntryAtIndex(other.raft.log, index) !== undefined;
      for (; isInBoth(index); index = asLogIndex(index - 1)) {
        const isEqual = termAtLogIndex(one.raft.log, index) === termAtLogIndex(other.raft.log, index);
        assert(isEqual || !mustMatch, 'log matching (§5.3)');
        mustMatch ||= isEqual;
      }
    }
  }
}

type Chance = readonly [weight: number, act: (group: TestRaftCoreGroup, seen: Witnessed) => void];

function pick<T>(group: TestRaftCoreGroup, items: readonly T[]): T | undefined {
  return items[Math.floor(group.random() * items.length)];
}

function anyReplica(group: TestRaftCoreGroup): TestRaftCore {
  return pick(group, [...group.replicas.values()]) as TestRaftCore;
}

const chances: readonly Chance[] = [
  [20, tickOne],
  [150, deliverAny],
  [30, flushSome],
  [3, (group) => void group.network.splice(Math.floor(group.random() * group.network.length), 1)],
  [2, repeatAny],
  [12, (group) => void proposeText(group, anyReplica(group).id, 'x')],
  [9, readAnywhere],
  [1.5, crashAny],
  [6, restartAny],
  [0.7, isolateLeader],
  [0.8, (group) => partitionPair(group, anyReplica(group).id, anyReplica(group).id)],
  [1.2, healPartitions],
  [0.3, (group) => giveRaftEvent(group, anyReplica(group), { kind: 'transfer', id: nextRequestId(), to: undefined })],
  [0.5, truncateSomewhere],
  [2, fetchWhereNeeded],
  [0.6, changeMembers],
];

/** Clocks run apart. A leader that is cut off may be stopped, and not know that it was replaced. */
function tickOne(group: TestRaftCoreGroup): void {
  group.now += group.random() < 0.4 ? 1 : 0;
  const replica = anyReplica(group);
  const isAsleep = group.partitions.size >= 2 && replica.raft.role.kind === 'leader' && group.random() < 0.95;
  if (!isAsleep) giveRaftEvent(group, replica, tickEvent(group));
}

function isolateLeader(group: TestRaftCoreGroup): void {
  const leader = leadingRaftCoreOf(group);
  if (leader === undefined) return;
  for (const id of group.replicas.keys()) partitionPair(group, leader.id, id);
}

function tickEvent(group: TestRaftCoreGroup) {
  return { kind: 'tick', now: group.now, random: group.random() } as const;
}

function deliverAny(group: TestRaftCoreGroup): void {
  // Most messages arrive in order, and some overtake others.
  const at = group.random() < 0.7 ? 0 : Math.floor(group.random() * group.network.length);
  const [sent] = group.network.splice(at, 1);
  if (sent !== undefined) deliverRaftMessage(group, sent);
}

function repeatAny(group: TestRaftCoreGroup): void {
  const sent = pick(group, group.network);
  if (sent !== undefined && group.network.length < 500) group.network.push(sent);
}

function flushSome(group: TestRaftCoreGroup): void {
  const replica = anyReplica(group);
  const isSlow = [...group.replicas.values()].indexOf(replica) === Math.floor(group.now / 25) % 3;
  if (!replica.isUp || (isSlow && group.random() < 0.9)) return;
  flushDisk(group, replica, 1 + Math.floor(group.random() * replica.queue.length));
}

function readAnywhere(group: TestRaftCoreGroup, seen: Witnessed): void {
  const id = nextRequestId();
  seen.reads.set(id, highestCommitted(seen));
  giveRaftEvent(group, anyReplica(group), { kind: 'read', id });
}

function crashAny(group: TestRaftCoreGroup): void {
  const replica = anyReplica(group);
  // Some of the writes on their way still reach the disk before the crash.
  if (replica.isUp && group.random() < 0.5) flushSome(group);
  crashRaftCore(replica);
}

function restartAny(group: TestRaftCoreGroup): void {
  const replica = anyReplica(group);
  if (!replica.isUp) restartRaftCore(group, replica);
}

function truncateSomewhere(group: TestRaftCoreGroup): void {
  const replica = anyReplica(group);
  const through = asLogIndex(Math.min(replica.disk.applied, replica.raft.commit));
  giveRaftEvent(group, replica, { kind: 'truncate_prefix', through });
}

function fetchWhereNeeded(group: TestRaftCoreGroup): void {
  for (const replica of group.replicas.values()) {
    const wanted = replica.raft.requestedSnapshot;
    const source = wanted === undefined ? undefined : group.replicas.get(wanted.from);
    if (replica.isUp && source?.isUp) installSnapshotFrom(group, replica, source);
  }
}

function changeMembers(group: TestRaftCoreGroup): void {
  const replica = anyReplica(group);
  const node = pick(group, ['n1', 'n2', 'n3', 'n4', 'n5', 'n6'].map(nodeId)) as NodeId;
  if (!group.replicas.has(node)) addRaftCore(group, node);
  const kind = pick(group, ['add_learner', 'promote_learner', 'promote_learner', 'remove'] as const);
  const isSmall = (currentMembershipOf(replica.raft)?.members.length ?? 0) <= 3;
  if (kind === undefined || (kind === 'remove' && isSmall)) return;
  giveRaftEvent(group, replica, { kind: 'change_membership', id: nextRequestId(), change: { kind, node } });
}

const weights = chances.reduce((sum, [weight]) => sum + weight, 0);

function act(group: TestRaftCoreGroup, seen: Witnessed): void {
  let left = group.random() * weights;
  for (const [weight, run] of chances) {
    left -= weight;
    if (left < 0) {
      run(group, seen);
      return;
    }
  }
}

function runSeed(seed: number, names: readonly string[], steps: number): Witnessed {
  const seen: Witnessed = {
    leaders: new Map(),
    committed: new Map(),
    acknowledged: [],
    reads: new Map(),
    readsAnswered: 0,
    recovered: 0,
  };
  const options = {
    heartbeatTicks: 1,
    electionTicksMin: 6,
    electionTicksMax: 12,
    inflightAppendsMax: 4,
    promotionLagEntriesMax: 5,
    stateTransferTicksMax: 20,
  };
  const group = createRaftCoreGroup({ names, options, seed, observe: (...observed) => observe(seen, ...observed) });
  for (let done = 0; done < steps; done++) {
    act(group, seen);
    if (done % 50 === 0) checkLogMatching(group);
  }
  healPartitions(group);
  for (const replica of group.replicas.values()) if (!replica.isUp) restartRaftCore(group, replica);
  const before = highestCommitted(seen);
  for (let round = 0; round < 12; round++) {
    tickGroup(group, 20);
    fetchWhereNeeded(group);
    for (const { id } of group.replicas.values()) proposeText(group, id, 'after healing');
  }
  checkLogMatching(group);
  assert(highestCommitted(seen) > before, 'a healed group makes progress');
  for (const { index, term } of seen.acknowledged)
    assert(seen.committed.get(index)?.term === term, 'what was acknowledged is kept');
  return seen;
}

describe('Raft cores under faults', () => {
  it.each([
    { names: ['n1', 'n2', 'n3'], seeds: 30, steps: 3000 },
    { names: ['n1', 'n2', 'n3', 'n4', 'n5'], seeds: 15, steps: 4000 },
    { names: ['n1', 'n2', 'w1:witness'], seeds: 10, steps: 3000 },
  ])('$names keep election safety, log matching, leader completeness and state machine safety', (row) => {
    let committed = 0;
    let leaders = 0;
    let reads = 0;
    for (let seed = 1; seed <= row.seeds; seed++) {
      const seen = runSeed(seed, row.names, row.steps);
      committed += seen.committed.size;
      leaders += seen.leaders.size;
      reads += seen.readsAnswered;
    }
    // The run proves nothing if nothing happened in it.
    expect(committed).toBeGreaterThan(row.seeds * 8);
    expect(leaders).toBeGreaterThan(row.seeds * 2);
    expect(reads).toBeGreaterThan(row.seeds);
  });
});
