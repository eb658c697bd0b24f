/**
 * Chooses from which other regions a region pulls multi-leader databases (`--topology`), for `RegionLinkPlanner`. All
 * regions get every change, on different paths:
 *
 *     all (default)      ring               star:b
 *
 *       a ─── b          a ──► b            a ◄─► b
 *       │ ╲ ╱ │          ▲     │                  ▲ ◄─► d
 *       │ ╱ ╲ │          │     ▼                  ▼
 *       d ─── c          d ◄── c                  c
 *
 * A ring and a star have fewer links, and a change passes through other regions on its way. So they hold only while every region
 * can copy from every other one, and all of them were told the same. Otherwise each region copies from all that it hears.
 *
 * In a ring, each region copies from the one before it in the order of their names, and the first one from the last. In a star, all
 * copy from one, and that one copies from all.
 */

import type { ReplicationTopology } from '../../../core/config/config.ts';

const defaultFallbackDelayMs = 10_000;

export interface PeerRegionConnectivity {
  readonly name: string;
  /** What it was told; undefined: its nodes do not answer, or were told different ones. */
  readonly topology: string | undefined;
  /** Whether changes pass through it: it gives them here, and says that it gets those of all other regions. */
  readonly passesOn: boolean;
}

export interface ChosenSourceRegions {
  readonly names: readonly string[];
  /** Why the region copies from all others, although it was told otherwise; undefined when it does as it was told. */
  readonly reason: string | undefined;
}

export class SourceRegionChooser {
  readonly #topology: ReplicationTopology;
  readonly #fallbackDelayMs: number;
  /** Since when the topology has not been possible. */
  #brokenSince: number | undefined;

  /** @param fallbackDelayMs a node that restarts, or is busy for so long, changes no links */
  constructor(topology: ReplicationTopology, fallbackDelayMs: number = defaultFallbackDelayMs) {
    this.#topology = topology;
    this.#fallbackDelayMs = fallbackDelayMs;
  }

  /** @param now milliseconds of a clock that never goes back */
  choose(self: string, others: readonly PeerRegionConnectivity[], now: number): ChosenSourceRegions {
    const names = others.map(({ name }) => name);
    const reason = findTopologyProblem(self, this.#topology, others);
    this.#brokenSince = reason === undefined ? undefined : (this.#brokenSince ?? now);
    const isOver = this.#brokenSince !== undefined && now - this.#brokenSince >= this.#fallbackDelayMs;
    return isOver ? { names, reason } : { names: sourcesByTopology(self, this.#topology, names), reason: undefined };
  }
}

function findTopologyProblem(
  self: string,
  topology: ReplicationTopology,
  others: readonly PeerRegionConnectivity[],
): string | undefined {
  if (topology === 'all') return undefined;
  const gap = others.find(({ passesOn }) => !passesOn);
  if (gap !== undefined) return `changes do not pass through ${gap.name}`;
  const different = others.find((other) => other.topology !== topology);
  if (different !== undefined) return `${different.name} has another --topology`;
  const names = [self, ...others.map(({ name }) => name)];
  const isThere = topology === 'ring' || names.includes(centerOf(topology));
  return isThere ? undefined : `there is no region ${centerOf(topology)}`;
}

function sourcesByTopology(self: string, topology: ReplicationTopology, names: readonly string[]): readonly string[] {
  // While a region forms, two groups may have its name.
  const areDifferent = new Set([self, ...names]).size === names.length + 1;
  if (topology === 'all' || !areDifferent) return names;
  if (topology === 'ring') {
    const before = names.filter((name) => name < self);
    return (before.length > 0 ? before : names).toSorted().slice(-1);
  }
  const center = centerOf(topology);
  return self === center || !names.includes(center) ? names : [center];
}

function centerOf(topology: `star:${string}`): string {
  return topology.slice('star:'.length);
}
