import { type RaftOptions, raftDefaults } from '../../../src/replication/log/group/raft/state.ts';
import { noCanary } from '../../canaries.ts';
import { SimulatedCluster } from '../../cluster.ts';
import type { SimulatedWorld } from '../../world.ts';
import { visibleDisk } from '../engine/stage.ts';

/** A group of the simulator without faults of its own. It keeps its whole log, unless it is to show a snapshot. */
export function calmGroup(
  world: SimulatedWorld,
  names: readonly string[],
  leaderChoice: RaftOptions['leaderChoice'],
  hasNewcomer = false,
): SimulatedCluster {
  const raft = { ...raftDefaults, leaderChoice };
  const logEntriesKept = hasNewcomer ? 2 : Number.POSITIVE_INFINITY;
  const cluster = new SimulatedCluster({
    world,
    names,
    nodes: names.length - Number(hasNewcomer),
    settings: { tickMs: 25, logEntriesKept, recoveredOfferMs: 300, raft },
    canary: noCanary,
    driftMillionthsMax: 0,
    hasWitness: false,
    hasMoves: false,
  });
  for (const { disk } of cluster.nodes) disk.setCondition(visibleDisk);
  return cluster;
}
