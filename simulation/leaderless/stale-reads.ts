/**
 * Measures how often a read misses the last acknowledged write if R + W ≤ N, by the time between the acknowledgement and the
 * read.
 *
 * Each trial has one write, then reads, through the production coordinators. Every message gets a random delay (the WARS model
 * of Bailis et al., Probabilistically Bounded Staleness, 2012). Coordinators are random replicas; a read asks R of them, its
 * own first. There are no faults and no repairs, so the result shows the effect of the counts alone.
 */

import type { RevisionId } from '../../src/core/document/graph/revision.ts';
import { hashLeafRevisions } from '../../src/core/leaderless/merkle-buckets.ts';
import { runWithoutPausing } from '../../src/core/leaderless/pausable-work.ts';
import {
  addQuorumReadReply,
  decideQuorumRead,
  type QuorumReadState,
  type QuorumReadStep,
  startQuorumRead,
} from '../../src/core/leaderless/read-coordinator.ts';
import type { RevisionWithPath } from '../../src/core/leaderless/replica-leaves.ts';
import {
  addQuorumWriteReply,
  decideQuorumWrite,
  type QuorumWriteState,
  startQuorumWrite,
} from '../../src/core/leaderless/write-coordinator.ts';
import { digest128 } from '../digest.ts';
import type { SeededRandom } from '../random.ts';
import { microsecondsOf, SimulatedWorld } from '../world.ts';

export interface QuorumSizes {
  readonly n: number;
  readonly r: number;
  readonly w: number;
}

export interface LatencyModel {
  readonly name: string;
  /** Delay of one message in one direction, in milliseconds. For a write it includes the disk. */
  readonly message: (random: SeededRandom) => number;
  readonly write: (random: SeededRandom) => number;
}

export interface StaleRow extends QuorumSizes {
  readonly delays: string;
  /** Time from the acknowledgement to the start of the read. */
  readonly afterMs: number;
  readonly stale: number;
  readonly reads: number;
}

const steady = (random: SeededRandom) => 0.2 + random.next() * 1.3;
/**
 * A distribution with a long tail: half of all delays are below twice the least. It needs no logarithm, whose last digit
 * differs between machines.
 */
const tailed = (least: number, most: number) => (random: SeededRandom) => Math.min(most, least / (1 - random.next()));

export const longTails: LatencyModel = {
  name: 'long tails: from 0.5 ms, 1 in 100 over 50 ms',
  message: tailed(0.5, 100),
  write: tailed(0.5, 100),
};

export const allDelays: readonly LatencyModel[] = [
  {
    name: 'steady links: 0.2 to 1.5 ms',
    message: steady,
    write: (random) => steady(random) + 0.2 + random.next() * 1.8,
  },
  longTails,
  { name: 'slow disks: writes from 2 ms, 1 in 20 over 40 ms', message: steady, write: tailed(2, 400) },
];

export const allCounts: readonly QuorumSizes[] = [
  { n: 3, r: 1, w: 1 },
  { n: 3, r: 1, w: 2 },
  { n: 3, r: 2, w: 1 },
  { n: 3, r: 2, w: 2 },
  { n: 5, r: 1, w: 1 },
  { n: 5, r: 2, w: 2 },
];

export const timesMs: readonly number[] = [0, 0.5, 1, 2, 4, 8, 16, 32, 64];

const old: RevisionWithPath = heldAt(1, ['old']);
const written: RevisionWithPath = heldAt(2, ['new', 'old']);

export function measureStaleReads(seed: number, trials: number): readonly StaleRow[] {
  return allDelays.flatMap((delays, index) =>
    allCounts.flatMap((counts) => {
      const stale = timesMs.map(() => 0);
      const random = new SimulatedWorld(seed).random.fork(`${index} ${counts.n} ${counts.r} ${counts.w}`);
      for (let trial = 0; trial < trials; trial += 1) {
        for (const [place, isStale] of staleReadsOfTrial(counts, delays, random).entries()) {
          if (isStale) stale[place]! += 1;
        }
      }
      return timesMs.map((afterMs, place) => {
        return { ...counts, delays: delays.name, afterMs, stale: stale[place]!, reads: trials };
      });
    }),
  );
}

/** For one write: whether each of the later reads missed it. */
function staleReadsOfTrial(counts: QuorumSizes, delays: LatencyModel, random: SeededRandom): readonly boolean[] {
  const trial = newTrial(counts, delays, random);
  const { world } = trial;
  const stale: boolean[] = [];
  write(trial, () => {
    for (const [place, afterMs] of timesMs.entries()) {
      world.after(microsecondsOf(afterMs), () => {
        read(trial, (isStale) => {
          stale[place] = isStale;
        });
      });
    }
  });
  world.runUntil(Number.MAX_SAFE_INTEGER, () => timesMs.every((_, place) => stale[place] !== undefined));
  return stale;
}

/** One write, and one read that begins when the write is acknowledged. */
export function readAfterWrite(counts: QuorumSizes, delays: LatencyModel, random: SeededRandom) {
  const trial = newTrial(counts, delays, random);
  const { world } = trial;
  const result = { isStale: false, writeMs: 0, readMs: 0 };
  write(trial, () => {
    result.writeMs = world.now() / 1_000;
    read(trial, (isStale) => {
      result.isStale = isStale;
      result.readMs = world.now() / 1_000 - result.writeMs;
    });
  });
  world.runUntil(Number.MAX_SAFE_INTEGER);
  return result;
}

function newTrial(counts: QuorumSizes, delays: LatencyModel, random: SeededRandom): Trial {
  const owners = Array.from({ length: counts.n }, (_, index) => `n${index + 1}`);
  return { world: new SimulatedWorld(random.word()), owners, counts, delays, random, has: new Set() };
}

interface Trial {
  readonly world: SimulatedWorld;
  readonly owners: readonly string[];
  readonly counts: QuorumSizes;
  readonly delays: LatencyModel;
  readonly random: SeededRandom;
  /** Replicas that have the write by now. */
  readonly has: Set<string>;
}

function write({ world, owners, counts, delays, random, has }: Trial, acknowledged: () => void): void {
  const self = random.pick(owners);
  const step = startQuorumWrite({ owners, fallbackNodes: [], w: counts.w, pw: 0, quorum: 'strict', suspected: [] });
  let state: QuorumWriteState = step.state;
  const durable = (from: string) => {
    const wasOpen = decideQuorumWrite(state).kind === 'open';
    state = addQuorumWriteReply(state, { from, kind: 'durable' }).state;
    if (wasOpen && decideQuorumWrite(state).kind === 'met') acknowledged();
  };
  for (const { to } of step.sends) {
    world.after(microsecondsOf(delays.write(random)), () => {
      has.add(to);
      world.after(to === self ? 0 : microsecondsOf(delays.message(random)), () => durable(to));
    });
  }
}

function read({ world, owners, counts, delays, random, has }: Trial, answered: (isStale: boolean) => void): void {
  const asked = random.sample(owners, owners.length);
  const plan = {
    owners: asked,
    fallbackNodes: [],
    r: counts.r,
    pr: 0,
    quorum: 'strict',
    readRepair: 'off',
    digests: false,
  } as const;
  const take = ({ state, requests }: QuorumReadStep<RevisionWithPath>): void => {
    current = state;
    for (const { to } of requests) {
      const way = () => (to === asked[0] ? 0 : microsecondsOf(delays.message(random)));
      world.after(way(), () => {
        const held = has.has(to) ? written : old;
        const digest = hashLeafRevisions([held.revision], digest128);
        world.after(way(), () =>
          take(runWithoutPausing(addQuorumReadReply(current, { kind: 'full', from: to, digest, held: [held] }))),
        );
      });
    }
    const outcome = runWithoutPausing(decideQuorumRead(current));
    if (outcome.kind === 'answered') answered(!outcome.leaves.includes(written));
  };
  let current: QuorumReadState<RevisionWithPath>;
  take(startQuorumRead(plan, digest128));
}

function heldAt(start: number, ids: readonly string[]): RevisionWithPath {
  return { revision: `${start}-${ids[0]}` as RevisionId, deleted: false, path: { start, ids } };
}
