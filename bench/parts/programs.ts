/**
 * A server program's calls to three nodes of Tercet, MongoDB and PostgreSQL, each through its own npm client. All clusters run at
 * once, and take turns at each work. A failed call or a wrong answer ends the part without figures.
 */

import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { mongoReplicaSet } from '../clusters/mongodb.ts';
import { postgresCluster } from '../clusters/postgres.ts';
import { profilingFlags, tercetCluster } from '../clusters/tercet.ts';
import { askClient, childPids, startClient, stopProcess, wholeCpuMicroseconds } from '../processes.ts';
import type { ProgramCallsResult, ProgramJob } from '../programs/program-client.ts';
import { type ProgramMeasurement, type ProgramSystem, programMeasurements, programRowsOf } from '../programs/rows.ts';
import { peerClientVersions } from '../programs/stores.ts';
import type { BenchSample } from '../rows.ts';
import type { BenchSettings } from '../settings.ts';
import { type BenchPart, type BenchPartContext, preparedClusters } from './part.ts';

interface Running {
  readonly system: ProgramSystem;
  readonly pids: readonly number[];
  ask<Result>(job: ProgramJob): Promise<Result>;
}

async function measureRate({ programs }: BenchSettings, { ask, pids }: Running, measurement: ProgramMeasurement) {
  await ask({ kind: 'call', ...measurement, secondsMax: programs.leadInSeconds });
  // PostgreSQL has a process for each connection.
  const before = [...pids, ...pids.flatMap(childPids)].map((pid) => [pid, wholeCpuMicroseconds(pid) ?? 0] as const);
  const job = { kind: 'call', ...measurement, secondsMax: programs.seconds } as const;
  const { calls, ...figures } = await ask<ProgramCallsResult>(job);
  const used = before.reduce((sum, [pid, then]) => sum + (wholeCpuMicroseconds(pid) ?? then) - then, 0);
  return { ...figures, nodesMicroseconds: used / calls };
}

async function measureAll({ settings, turn }: BenchPartContext, programs: readonly Running[]): Promise<BenchSample[]> {
  const turns = programMeasurements.flatMap((measurement) =>
    programs.flatMap((program) => {
      const rows = programRowsOf(program.system, measurement, settings.works);
      const name = `programs: ${measurement.work} by ${measurement.callers}, ${program.system}`;
      return rows.length === 0 ? [] : [{ measurement, name, program, rows }];
    }),
  );
  for (const { measurement, name, program } of turns) {
    await turn(`${name}, warm-up`);
    // Calls that wait for each other are slow, and the others have run most of their code already.
    const isSerial = measurement.callers === 1 || measurement.work === 'busy';
    await program.ask({ kind: 'call', ...measurement, callsMax: settings.programs.warmUpCalls / (isSerial ? 10 : 1) });
  }
  const samples: BenchSample[] = [];
  for (let round = 1; round <= settings.rounds; round++)
    for (const { measurement, name, program, rows } of round % 2 === 1 ? turns : turns.toReversed()) {
      await turn(`${name}, round ${round} of ${settings.rounds}`);
      const figures = await measureRate(settings, program, measurement);
      samples.push(...rows.map((row) => ({ row, system: program.system, ...figures })));
    }
  await turn('programs: checking the stored orders');
  await Promise.all(programs.map(({ ask }) => ask({ kind: 'verify' })));
  const rowOrder: readonly string[] = programMeasurements.flatMap((each) => programRowsOf('tercet', each));
  return samples.sort((a, b) => rowOrder.indexOf(a.row) - rowOrder.indexOf(b.row));
}

export const programs: BenchPart = {
  async run(context) {
    const { profileDirectory, programs: sizes } = context.settings;
    const clusters = preparedClusters(context, [
      ['tercet', () => tercetCluster(profileDirectory, 'single-leader')],
      ['mongodb', () => mongoReplicaSet(`by mongodb ${peerClientVersions.mongodb}`)],
      ['postgres', () => postgresCluster(`by pg ${peerClientVersions.pg}`)],
    ]);
    const stops: (() => Promise<void>)[] = [];
    const running: Running[] = [];
    try {
      for (const cluster of clusters) {
        const system = cluster.name as ProgramSystem;
        context.progress(`programs: ${system}, loading ${sizes.orders} orders`);
        const { addresses, pids, stop } = await cluster.start(await mkdtemp(join(context.directory, system)));
        const flags = system === 'tercet' ? profilingFlags(profileDirectory, 'client') : [];
        const client = startClient('./programs/program-client.ts', flags);
        stops.push(() => stopProcess(client).then(stop));
        const ask = <Result>(job: ProgramJob) =>
          askClient<Result>(client, job).catch(({ message }) => Promise.reject(new Error(`${system}: ${message}`)));
        await ask({ kind: 'open', system, addresses, orders: sizes.orders });
        running.push({ system, pids, ask });
      }
      return await measureAll(context, running);
    } finally {
      await Promise.all(stops.map((stop) => stop()));
    }
  },
};
