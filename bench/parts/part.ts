import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { ClusterSystem } from '../clusters/cluster.ts';
import { couchdb } from '../couchdb.ts';
import { createDatabase } from '../database-requests.ts';
import type { BenchSample, RowId } from '../rows.ts';
import type { BenchSettings } from '../settings.ts';
import type { MeasuredSystem, RunningNode } from '../systems.ts';

export interface BenchPartContext {
  readonly settings: BenchSettings;
  readonly systems: readonly MeasuredSystem[];
  /** For data directories; everything in it goes at the end. */
  readonly directory: string;
  /** Tells whoever waits what goes on. */
  readonly progress: (text: string) => void;
  /** The same before a measurement. With `--against`, the other build has its turn first. */
  readonly turn: (text: string) => Promise<void>;
  /** Says how a system was run, or why not, for the report. */
  readonly describe: (text: string) => void;
  /** Notes something that went wrong without ending the benchmark. */
  readonly problem: (text: string) => void;
}

export interface BenchPart {
  /** Undefined where the settings decide them: the report then has the rows of the part's samples. */
  readonly rows?: readonly RowId[] | undefined;
  readonly run: (context: BenchPartContext) => Promise<readonly BenchSample[]>;
}

/** Those of the known clusters that are asked for and are on this machine; why others are not is said in the report. */
export function preparedClusters(
  { settings, describe }: BenchPartContext,
  known: readonly (readonly [name: string, prepare: () => ClusterSystem])[],
): ClusterSystem[] {
  return known.flatMap(([name, prepare]) => {
    if (!settings.systems.includes(name)) return [];
    try {
      const system = prepare();
      describe(system.description);
      return [system];
    } catch (error) {
      describe(`${name} is left out: ${(error as Error).message}`);
      return [];
    }
  });
}

/** CouchDB, if it is asked for and on this machine. Otherwise the report says why not. */
export function preparedCouchdb({ describe, settings }: BenchPartContext): readonly MeasuredSystem[] {
  if (!settings.systems.includes('couchdb')) return [];
  try {
    const system = couchdb();
    describe(system.description);
    return [system];
  } catch (error) {
    describe(`couchdb is left out: ${(error as Error).message}`);
    return [];
  }
}

export async function inDirectory<T>(context: BenchPartContext, use: (directory: string) => Promise<T>): Promise<T> {
  const directory = await mkdtemp(join(context.directory, 'node-'));
  try {
    return await use(directory);
  } finally {
    await rm(directory, { recursive: true, force: true, maxRetries: 3 });
  }
}

export async function whileRunning<T>(
  system: MeasuredSystem,
  directory: string,
  use: (node: RunningNode) => Promise<T>,
): Promise<T> {
  const node = await system.start(directory);
  try {
    return await use(node);
  } finally {
    await node.stop();
  }
}

/**
 * Runs a measurement for every system in every round, each on a new node with an empty database. The systems take turns
 * and the turn's order changes, so that neither always meets the warmer machine. What fails is noted, the rest goes on.
 */
export async function inRounds(
  context: BenchPartContext,
  what: string,
  measure: (node: RunningNode, system: MeasuredSystem) => Promise<readonly BenchSample[]>,
): Promise<readonly BenchSample[]> {
  const samples: BenchSample[] = [];
  for (let round = 1; round <= context.settings.rounds; round++) {
    const order = round % 2 === 1 ? context.systems : context.systems.toReversed();
    for (const system of order) {
      await context.turn(`${what}: ${system.name}, round ${round} of ${context.settings.rounds}`);
      const measureFresh = (directory: string) =>
        whileRunning(system, directory, async (node) => {
          await createDatabase(node);
          return measure(node, system);
        });
      try {
        samples.push(...(await inDirectory(context, measureFresh)));
      } catch (error) {
        context.problem(`${what}, ${system.name}: ${(error as Error).message}`);
      }
    }
  }
  return samples;
}
