/** Runs the chosen parts on the build of this tree, for `main.ts` and for an earlier build. */

import type { BenchPart, BenchPartContext } from './parts/part.ts';
import type { BenchSample, RowId } from './rows.ts';
import type { BenchSettings } from './settings.ts';
import { type MeasuredSystem, pouchdbServer, tercet } from './systems.ts';

/** A part loads only when it runs, because an earlier build may lack a module that another part imports. */
export const benchParts: Readonly<Record<string, () => Promise<BenchPart>>> = {
  programs: async () => (await import('./parts/programs.ts')).programs,
  'three-nodes': async () => (await import('./parts/three-nodes.ts')).threeNodes,
  idle: async () => (await import('./parts/three-nodes.ts')).idle,
  failover: async () => (await import('./parts/three-nodes.ts')).failover,
  growth: async () => (await import('./parts/growth.ts')).growth,
  put: async () => (await import('./parts/requests.ts')).put,
  get: async () => (await import('./parts/requests.ts')).get,
  bulk: async () => (await import('./parts/requests.ts')).bulk,
  feeds: async () => (await import('./parts/requests.ts')).feeds,
  sync: async () => (await import('./parts/sync.ts')).sync,
  device: async () => (await import('./parts/device.ts')).device,
  'device-queries': async () => (await import('./parts/device-queries.ts')).deviceQueries,
  delivery: async () => (await import('./parts/delivery.ts')).delivery,
  rooms: async () => (await import('./parts/rooms.ts')).rooms,
  replicate: async () => (await import('./parts/replicate.ts')).replicate,
  'multi-leader': async () => (await import('./parts/multi-leader.ts')).multiLeader,
  regions: async () => (await import('./parts/regions.ts')).regions,
  million: async () => (await import('./parts/million.ts')).million,
  branches: async () => (await import('./parts/branches.ts')).branches,
  'hash-tree': async () => (await import('./parts/merkle-tree.ts')).merkleTree,
  queries: async () => (await import('./parts/queries.ts')).queries,
  'single-leader': async () => (await import('./parts/single-leader.ts')).singleLeader,
  leaderless: async () => (await import('./parts/leaderless.ts')).leaderless,
  'live-editing': async () => (await import('./parts/live-editing.ts')).liveEditing,
  people: async () => (await import('./parts/people.ts')).people,
  sharing: async () => (await import('./parts/sharing.ts')).sharing,
  returning: async () => (await import('./parts/returning.ts')).returning,
  tombstones: async () => (await import('./parts/tombstones.ts')).tombstones,
  capacity: async () => (await import('./parts/capacity.ts')).capacity,
};

export interface PartsJob {
  readonly settings: BenchSettings;
  readonly directory: string;
}

export type PartsResult = Awaited<ReturnType<typeof runParts>>;

function findSystems(settings: BenchSettings, problem: (text: string) => void): MeasuredSystem[] {
  const known = { tercet: () => tercet(settings.profileDirectory), 'pouchdb-server': pouchdbServer };
  return Object.entries(known).flatMap(([name, prepare]) => {
    if (!settings.systems.includes(name)) return [];
    try {
      return [prepare()];
    } catch (error) {
      problem(`${name} is left out: ${(error as Error).message}`);
      return [];
    }
  });
}

/** @param passTurn lets the other build work, and resolves when it rests again */
export async function runParts(
  { directory, settings }: PartsJob,
  progress: (text: string) => void,
  passTurn?: () => Promise<unknown>,
) {
  const problems: string[] = [];
  const problem = (text: string) => {
    problems.push(text);
    progress(`problem: ${text}`);
  };
  // Several parts may measure one system.
  const descriptions = new Set<string>();
  let systems: readonly MeasuredSystem[] | undefined;
  const context: BenchPartContext = {
    settings,
    // Only a part that asks for them has pouchdb-server installed.
    get systems() {
      systems ??= findSystems(settings, problem);
      return systems;
    },
    directory,
    progress,
    turn: async (text) => {
      await passTurn?.();
      progress(text);
    },
    describe: (text) => descriptions.add(text),
    problem,
  };
  const samples: BenchSample[] = [];
  const rows: RowId[] = [];
  for (const [name, load] of Object.entries(benchParts)) {
    if (!settings.parts.includes(name)) continue;
    await passTurn?.();
    try {
      const part = await load();
      rows.push(...(part.rows ?? []));
      const found = await part.run(context);
      samples.push(...found);
      if (part.rows === undefined) rows.push(...new Set(found.map(({ row }) => row)));
    } catch (error) {
      problem(`${name}: ${(error as Error).message}`);
    }
  }
  return {
    samples,
    rows,
    problems,
    systems: [...(systems ?? []).map((system) => system.description), ...descriptions],
  };
}
