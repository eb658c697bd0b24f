/**
 * `npm run bench`: measures one Tercet node (and two, for replication) beside pouchdb-server, and three beside other
 * clusters that are installed, in the same run with the same client, prints a table with what was aimed for, and keeps the figures under dist/bench-runs/.
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describeCommit, describeMachine } from './machine.ts';
import { branches } from './parts/branches.ts';
import { capacity } from './parts/capacity.ts';
import { delivery } from './parts/delivery.ts';
import { device } from './parts/device.ts';
import { deviceQueries } from './parts/device-queries.ts';
import { growth } from './parts/growth.ts';
import { leaderless } from './parts/leaderless.ts';
import { liveEditing } from './parts/live-editing.ts';
import { merkleTree } from './parts/merkle-tree.ts';
import { million } from './parts/million.ts';
import { multiLeader } from './parts/multi-leader.ts';
import type { BenchPart, BenchPartContext } from './parts/part.ts';
import { people } from './parts/people.ts';
import { queries } from './parts/queries.ts';
import { regions } from './parts/regions.ts';
import { replicate } from './parts/replicate.ts';
import { bulk, feeds, get, put } from './parts/requests.ts';
import { returning } from './parts/returning.ts';
import { rooms } from './parts/rooms.ts';
import { sharing } from './parts/sharing.ts';
import { singleLeader } from './parts/single-leader.ts';
import { sync } from './parts/sync.ts';
import { failover, idle, threeNodes } from './parts/three-nodes.ts';
import { tombstones } from './parts/tombstones.ts';
import { killAll } from './processes.ts';
import { describeProfiles } from './profiles.ts';
import { type BenchReport, formatReport, writeReport } from './report.ts';
import { type BenchSample, makeRow, type RowId } from './rows.ts';
import { type BenchSettings, readSettings, usage } from './settings.ts';
import { type MeasuredSystem, pouchdbServer, tercet } from './systems.ts';

const root = fileURLToPath(new URL('..', import.meta.url));
const parts: readonly BenchPart[] = [
  threeNodes,
  idle,
  failover,
  growth,
  put,
  get,
  bulk,
  feeds,
  sync,
  device,
  deviceQueries,
  delivery,
  rooms,
  replicate,
  multiLeader,
  regions,
  million,
  branches,
  merkleTree,
  queries,
  singleLeader,
  leaderless,
  liveEditing,
  people,
  sharing,
  returning,
  tombstones,
  capacity,
];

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

async function measure(settings: BenchSettings, directory: string): Promise<BenchReport> {
  const startedAt = new Date();
  const machine = describeMachine(directory);
  const problems: string[] = [];
  const say = (text: string) => {
    const elapsed = Math.round((Date.now() - startedAt.getTime()) / 1000);
    process.stderr.write(`[${String(elapsed).padStart(4)} s] ${text}\n`);
  };
  const problem = (text: string) => {
    problems.push(text);
    say(`problem: ${text}`);
  };
  // Several parts may measure one system.
  const descriptions = new Set<string>();
  const context: BenchPartContext = {
    settings,
    systems: findSystems(settings, problem),
    directory,
    progress: say,
    describe: (text) => descriptions.add(text),
    problem,
  };
  const samples: BenchSample[] = [];
  const rows: RowId[] = [];
  for (const part of parts.filter(({ name }) => settings.parts.includes(name))) {
    const from = samples.length;
    try {
      samples.push(...(await part.run(context)));
    } catch (error) {
      problem(`${part.name}: ${(error as Error).message}`);
    }
    rows.push(...(part.rows ?? new Set(samples.slice(from).map(({ row }) => row))));
  }
  return {
    startedAt: startedAt.toISOString(),
    seconds: (Date.now() - startedAt.getTime()) / 1000,
    commit: describeCommit(root),
    machine,
    systems: [...context.systems.map((system) => system.description), ...descriptions],
    settings,
    rows: rows.map((row) => makeRow(row, samples, settings.fullSize)),
    problems,
  };
}

async function main(): Promise<number> {
  const settings = readSettings(
    process.argv.slice(2),
    parts.map((part) => part.name),
  );
  if (settings === 'help') {
    console.log(`${usage}\n\nparts: ${parts.map((part) => part.name).join(', ')}`);
    return 0;
  }
  const directory = await mkdtemp(join(settings.directory ?? tmpdir(), 'tercet-bench-'));
  try {
    const report = await measure(settings, directory);
    console.log(formatReport(report));
    if (settings.profileDirectory !== undefined) console.log(await describeProfiles(settings.profileDirectory));
    if (settings.writeResults) console.log(`Written to ${await writeReport(join(root, 'dist/bench-runs'), report)}`);
    return report.problems.length > 0 || report.rows.some((row) => row.verdict === 'missed') ? 1 : 0;
  } finally {
    killAll();
    await rm(directory, { recursive: true, force: true, maxRetries: 3 });
  }
}

main()
  .then((code) => process.exit(code))
  .catch((error: Error) => {
    process.stderr.write(`${error.message}\n`);
    process.exit(2);
  });
