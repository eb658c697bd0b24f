/**
 * `npm run bench`: measures one Tercet node (and two, for replication) beside pouchdb-server, and three beside other
 * clusters that are installed, in the same run with the same client, prints a table with what was aimed for, and keeps the figures under dist/bench-runs/.
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { startEarlierBuild } from './earlier-build.ts';
import { describeCommit, describeMachine } from './machine.ts';
import { killAll } from './processes.ts';
import { describeProfiles } from './profiles.ts';
import { type BenchReport, formatReport, writeReport } from './report.ts';
import { makeRow, rowsBesideEarlier } from './rows.ts';
import { benchParts, runParts } from './run-parts.ts';
import { type BenchSettings, readSettings, usage } from './settings.ts';

const root = fileURLToPath(new URL('..', import.meta.url));

async function measure(settings: BenchSettings, directory: string): Promise<BenchReport> {
  const job = { settings, directory };
  const machine = describeMachine(directory);
  const earlier = settings.against === undefined ? undefined : await startEarlierBuild(settings.against, job);
  const startedAt = new Date();
  const say = (text: string) => {
    const elapsed = Math.round((Date.now() - startedAt.getTime()) / 1000);
    process.stderr.write(`[${String(elapsed).padStart(4)} s] ${text}\n`);
  };
  const { problems, rows, samples, systems } = await runParts(job, say, earlier?.takeTurn);
  const before = await earlier?.finish();
  const report = {
    startedAt: startedAt.toISOString(),
    seconds: (Date.now() - startedAt.getTime()) / 1000,
    commit: describeCommit(root),
    machine,
    systems,
    settings,
    rows: rows.map((row) => makeRow(row, samples, settings.fullSize)),
    problems,
  };
  if (before === undefined) return report;
  return {
    ...report,
    systems: [...systems, `the earlier build is commit ${before.commit}`],
    rows: rowsBesideEarlier(report.rows, before.samples),
    problems: [...problems, ...before.problems.map((problem) => `the earlier build, ${problem}`)],
  };
}

async function main(): Promise<number> {
  const settings = readSettings(process.argv.slice(2), Object.keys(benchParts));
  if (settings === 'help') {
    console.log(`${usage}\n\nparts: ${Object.keys(benchParts).join(', ')}`);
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
