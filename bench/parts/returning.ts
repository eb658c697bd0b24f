/**
 * Three nodes with many small databases take steady writes. A follower stops, misses writes and returns; then it returns with an
 * empty directory. One cluster grows from size to size, and status and metrics are timed at each.
 *
 * The nodes run with their defaults. So where a log carries the documents, the follower misses more bytes than a log keeps, in a
 * database that is deleted again, and needs a snapshot.
 */

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { ClusterStatusResponse } from '../../src/core/overview/status-responses.ts';
import { raftGroupDefaults } from '../../src/replication/log/group/settings.ts';
import { statusListedDatabasesMax } from '../../src/tools/cli/output/status-text.ts';
import { agingSample, type DatabaseCountFigure } from '../aging-rows.ts';
import { until } from '../clusters/cluster.ts';
import {
  type BenchClusterMember,
  type BenchStrategy,
  creationQueryOf,
  membersFor,
  prepare,
  programOf,
  regionLeader,
} from '../clusters/tercet.ts';
import { medianMilliseconds, putAll, requestJson } from '../database-requests.ts';
import { requestText } from '../http-connection.ts';
import { residentBytes, wholeCpuMicroseconds } from '../processes.ts';
import type { BenchSample } from '../rows.ts';
import { type RunningNode, runProgram } from '../systems.ts';
import { type BenchPart, type BenchPartContext, inDirectory } from './part.ts';

type Note = (figure: DatabaseCountFigure, value: number) => void;

interface StatusTimes {
  readonly statusMs: number;
  readonly metricsMs: number;
}

const missedDatabasesMax = 100;
const steadyWritesPerSecond = 50;
const creatingConnections = 128;
const namesPerRequest = 100;
const ballastDocumentBytes = 1_000_000;

const nameOf = (number: number) => `person-${number}`;
const numbersBelow = (count: number) => Array.from({ length: count }, (_, number) => number);

async function succeeds(url: string, init?: RequestInit): Promise<boolean> {
  const response = await fetch(url, init).catch(() => undefined);
  await response?.arrayBuffer();
  return response?.ok === true;
}

class GrowingCluster {
  readonly #context: BenchPartContext;
  readonly #directory: string;
  readonly #strategy: BenchStrategy;
  readonly #members: readonly BenchClusterMember[];
  readonly #nodes = new Map<BenchClusterMember, RunningNode>();
  /** The acknowledged documents of each database. */
  readonly #documents: number[] = [];
  #written = 0;
  #firstStatusTimes: StatusTimes | undefined;

  constructor(
    context: BenchPartContext,
    directory: string,
    strategy: BenchStrategy,
    members: readonly BenchClusterMember[],
  ) {
    this.#context = context;
    this.#directory = directory;
    this.#strategy = strategy;
    this.#members = members;
  }

  get #isInLog(): boolean {
    return this.#strategy === 'single-leader' || this.#strategy === 'region';
  }

  async start(members = this.#members): Promise<void> {
    const started = members.map(async (member) => {
      const program = programOf(member, this.#members, this.#directory, this.#context.settings.profileDirectory);
      this.#nodes.set(member, await runProgram({ ...program, port: member.port, askFor: 'livez' }));
    });
    await Promise.all(started);
  }

  async stop(members = this.#members): Promise<void> {
    await Promise.all(members.map((member) => this.#nodes.get(member)?.stop()));
  }

  /** The node that takes the writes, and one that leads neither the cluster nor the region. */
  async #roles() {
    const members = this.#members;
    const leader = await until('somebody leads', () => prepare(members, creationQueryOf(this.#strategy)));
    const writer = this.#strategy === 'region' ? await until('the region is led', () => regionLeader(members)) : leader;
    const follower = members.find((member) => member !== leader && member !== writer)!;
    return { writer: this.#nodes.get(writer)!, follower };
  }

  async growTo(size: number, note: Note): Promise<void> {
    const { writer } = await this.#roles();
    const query = creationQueryOf(this.#strategy);
    const pathsOf = (number: number) => [`/${nameOf(number)}?${query}`, `/${nameOf(number)}/first`];
    const from = this.#documents.length;
    note('create', await putAll(writer, [from, size], pathsOf, creatingConnections));
    while (this.#documents.length < size) this.#documents.push(1);
    await Promise.all(this.#members.map((member) => this.#untilHas(member, numbersBelow(size).slice(from))));
  }

  async measureStatus(note: Note): Promise<void> {
    const { writer } = await this.#roles();
    await this.#underWrites(writer, async () => {
      // The first requests of a process are slow, which would flatter the later sizes.
      if (this.#firstStatusTimes === undefined) await timeStatus(writer, '', () => {});
      const times = await timeStatus(writer, '', note);
      this.#firstStatusTimes ??= times;
      if (times === this.#firstStatusTimes) return;
      note('status-growth', times.statusMs / this.#firstStatusTimes.statusMs);
      note('metrics-growth', times.metricsMs / this.#firstStatusTimes.metricsMs);
    });
  }

  async measureReturns(note: Note): Promise<void> {
    const { follower, writer } = await this.#roles();
    const all = numbersBelow(this.#documents.length);
    // Steady writes go to odd numbers, so that they cannot stand in for a missed write in a count.
    const step = 2 * Math.ceil(all.length / missedDatabasesMax / 2);
    const missed = all.filter((number) => number % step === 0);
    const termsBefore = await termsAt(writer);
    let failedReads = 0;
    const failedWrites = await this.#underWrites(writer, async () => {
      await this.stop([follower]);
      const id = `missed-${all.length}`;
      await putAll(writer, [0, missed.length], (at) => [`/${nameOf(missed[at]!)}/${id}`]);
      for (const number of missed) this.#documents[number]! += 1;
      if (this.#isInLog) await this.#overflowLog(writer);
      await timeStatus(writer, '-down', note);
      const reads = missed.map((number) => `/${nameOf(number)}/${id}`);
      failedReads += await this.#bringBack(follower, 'return', { awaited: missed, reads }, note);
      await this.#untilHas(follower, all);

      await this.stop([follower]);
      await rm(join(this.#directory, follower.name), { recursive: true });
      failedReads += await this.#bringBack(follower, 'refill', { awaited: all, reads }, note);
    });
    await this.#untilHas(follower, all.slice(0, 2 * missedDatabasesMax));
    note('terms', (await termsAt(writer)) - termsBefore);
    note('failed-writes', failedWrites);
    note('failed-reads', failedReads);
    const peaks = [...this.#nodes.values()].map(({ process }) => residentBytes(process.pid!)?.peak ?? Number.NaN);
    note('memory', Math.max(...peaks) / 1e6);
  }

  /** Times run from the start of the process. Returns how many reads failed once the node had said that it is ready. */
  async #bringBack(
    member: BenchClusterMember,
    what: 'return' | 'refill',
    { awaited, reads }: { readonly awaited: readonly number[]; readonly reads: readonly string[] },
    note: Note,
  ): Promise<number> {
    this.#context.progress(`returning: ${this.#strategy}, ${this.#documents.length} databases, ${what}`);
    const others = [...this.#nodes].filter(([each]) => each !== member).map(([, node]) => node.process.pid!);
    const cpuOfOthers = () => others.map((pid) => wholeCpuMicroseconds(pid) ?? Number.NaN);
    const [cpuBefore, beganMs] = [cpuOfOthers(), performance.now()];
    const seconds = () => (performance.now() - beganMs) / 1_000;
    await this.start([member]);
    const readOnceReady = async () => {
      await until(`${member.name} is ready`, () => requestJson(`${member.url}/readyz`));
      const readySeconds = seconds();
      const outcomes = await Promise.all(reads.map((path) => succeeds(member.url + path)));
      return { outcomes, readSeconds: seconds() - readySeconds, readySeconds };
    };
    const [{ outcomes, readSeconds, readySeconds }, wholeSeconds] = await Promise.all([
      readOnceReady(),
      this.#untilHas(member, awaited).then(seconds),
    ]);
    note(`${what}-ready`, readySeconds);
    note(`${what}-read`, readSeconds);
    note(`${what}-whole`, wholeSeconds);
    note(`${what}-cpu`, Math.max(...cpuOfOthers().map((now, at) => now - cpuBefore[at]!)) / 1e6);
    return outcomes.filter((isServed) => !isServed).length;
  }

  /** Waits for the documents that are acknowledged now. A node never forwards `_dbs_info`, so the counts are its own. */
  async #untilHas({ name, url }: BenchClusterMember, numbers: readonly number[]): Promise<void> {
    const expected = [...this.#documents];
    for (let at = 0; at < numbers.length; at += namesPerRequest) {
      const some = numbers.slice(at, at + namesPerRequest);
      await until(`${name} has the documents of ${nameOf(some[0]!)} and the next databases`, async () => {
        const rows = (await requestJson(`${url}/_dbs_info?consistency=eventual`, 'POST', {
          keys: some.map(nameOf),
        })) as readonly { info?: { doc_count: number } }[];
        return some.every((number, row) => (rows[row]?.info?.doc_count ?? 0) >= expected[number]!) || undefined;
      });
    }
  }

  async #overflowLog({ url }: RunningNode): Promise<void> {
    const { logBytesKept, logBytesMax } = raftGroupDefaults;
    const text = 'x'.repeat(ballastDocumentBytes);
    await requestJson(`${url}/ballast?${creationQueryOf(this.#strategy)}`, 'PUT');
    for (let bytes = 0; bytes < logBytesMax + 5 * logBytesKept; bytes += ballastDocumentBytes)
      await requestJson(`${url}/ballast/${bytes}`, 'PUT', { text });
    await requestJson(`${url}/ballast`, 'DELETE');
  }

  /** A write does not wait for the one before it. Returns how many failed. */
  async #underWrites({ url }: RunningNode, work: () => Promise<void>): Promise<number> {
    const busy = Math.min(missedDatabasesMax, Math.floor(this.#documents.length / 2));
    const write = async (count: number) => {
      const number = 2 * (count % busy) + 1;
      const isWritten = await succeeds(`${url}/${nameOf(number)}/steady-${count}`, { method: 'PUT', body: '{}' });
      if (isWritten) this.#documents[number]! += 1;
      return isWritten;
    };
    const writes: Promise<boolean>[] = [];
    const timer = setInterval(() => writes.push(write(this.#written++)), 1_000 / steadyWritesPerSecond);
    try {
      await work();
    } finally {
      clearInterval(timer);
    }
    return (await Promise.all(writes)).filter((isWritten) => !isWritten).length;
  }
}

async function termsAt({ url }: RunningNode): Promise<number> {
  const { region, term } = (await requestJson(`${url}/_cluster?limit=0`)) as ClusterStatusResponse;
  return term + (region?.term ?? 0);
}

async function timeStatus({ address }: RunningNode, suffix: '' | '-down', note: Note): Promise<StatusTimes> {
  // The other nodes need a moment to notice that one is down.
  if (suffix === '-down') await pause(2_000);
  const requests = [`/_cluster/overview?limit=${statusListedDatabasesMax}`, '/metrics'];
  const [statusMs, metricsMs] = await medianMilliseconds(
    address,
    requests.map((path) => requestText('GET', path)),
  );
  note(`status${suffix}`, statusMs!);
  note(`metrics${suffix}`, metricsMs!);
  return { statusMs: statusMs!, metricsMs: metricsMs! };
}

async function measure(context: BenchPartContext, strategy: BenchStrategy, samples: BenchSample[]): Promise<void> {
  const { agedSizes } = context.settings;
  await inDirectory(context, async (directory) => {
    const cluster = new GrowingCluster(context, directory, strategy, await membersFor(strategy));
    try {
      await cluster.start();
      for (const size of [agedSizes[0]! / 10, ...agedSizes]) {
        context.progress(`returning: ${strategy}, growing to ${size} databases`);
        const note: Note = (figure, value) => samples.push(agingSample({ strategy, size }, figure, value));
        await cluster.growTo(size, note);
        await cluster.measureStatus(note);
        if (agedSizes.includes(size)) await cluster.measureReturns(note);
      }
    } finally {
      await cluster.stop();
    }
  });
}

export const returning: BenchPart = {
  run: async (context) => {
    if (!context.settings.systems.includes('tercet')) return [];
    context.describe(`a returning node among three, under ${steadyWritesPerSecond} writes a second, once`);
    const samples: BenchSample[] = [];
    for (const strategy of context.settings.strategies) {
      await measure(context, strategy, samples).catch((error: Error) =>
        context.problem(`returning, ${strategy}: ${error.message}`),
      );
    }
    return samples;
  },
};
