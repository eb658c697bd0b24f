/**
 * Many people, each with a database and a waiting device: what idle databases cost, how soon devices hear of writes, and how
 * long a node needs after a restart.
 *
 * Tercet runs as three nodes, which each have every database. CouchDB runs as one node, so it copies nothing, its devices wait
 * at the node that takes the writes, and it has nothing to catch up on.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { until } from '../clusters/cluster.ts';
import { creationQueryOf, membersFor, prepare, programOf, regionLeader } from '../clusters/tercet.ts';
import { putAll, requestJson } from '../database-requests.ts';
import { LongPollingDevices } from '../devices.ts';
import { peopleRows } from '../people-rows.ts';
import { cpuMicroseconds, residentBytes } from '../processes.ts';
import type { BenchSample } from '../rows.ts';
import { type MeasuredSystem, type RunningNode, runProgram } from '../systems.ts';
import { type BenchPart, type BenchPartContext, inDirectory, preparedCouchdb } from './part.ts';

type PeopleRowId = keyof typeof peopleRows;
type Note = (row: PeopleRowId, value: number) => void;

interface Host {
  /** Each function starts one node, also again. */
  readonly starts: readonly (() => Promise<RunningNode>)[];
  readonly ready: () => Promise<unknown>;
  /** The query with which a database is created. */
  readonly query: string;
}

const few = 10;
const missedWrites = 100;

async function tercetHost({ settings }: BenchPartContext, directory: string): Promise<Host> {
  const isRegion = settings.peopleStrategy === 'region';
  const members = await membersFor(settings.peopleStrategy);
  const query = creationQueryOf(settings.peopleStrategy);
  return {
    query,
    starts: members.map(
      (member) => () =>
        runProgram({
          ...programOf(member, members, directory, settings.profileDirectory),
          port: member.port,
        }),
    ),
    ready: () =>
      until('somebody leads', async () => (await prepare(members, query)) && (!isRegion || regionLeader(members))),
  };
}

function couchdbHost(system: MeasuredSystem, directory: string): Host {
  return { query: 'q=1', starts: [() => system.start(directory)], ready: async () => {} };
}

function meanOf(nodes: readonly RunningNode[], figureOf: (pid: number) => number | undefined): number {
  return nodes.reduce((sum, node) => sum + (figureOf(node.process.pid!) ?? Number.NaN), 0) / nodes.length;
}

function kilobytesOf(nodes: readonly RunningNode[]): number {
  return meanOf(nodes, (pid) => residentBytes(pid)?.now) / 1_000;
}

/** Lets the nodes come to rest, and then watches them for as long again. */
async function idle(nodes: readonly RunningNode[], seconds: number) {
  await pause(1_000 * seconds);
  const before = meanOf(nodes, cpuMicroseconds);
  await pause(1_000 * seconds);
  return {
    percent: (meanOf(nodes, cpuMicroseconds) - before) / (10_000 * seconds),
    kilobytes: kilobytesOf(nodes),
  };
}

/** Restarts the last node. The first one takes writes meanwhile, unless it is the same one. */
async function restart(host: Host, nodes: RunningNode[], databases: number, note: Note): Promise<void> {
  const suffix = databases === few ? '-few' : '';
  const missed = (number: number) =>
    `/person-${Math.floor((number * databases) / missedWrites)}/missed-${databases}-${number}`;
  await nodes.pop()!.stop();
  const [writer] = nodes;
  if (writer !== undefined) await putAll(writer, [0, missedWrites], (number) => [missed(number)]);
  const beganMs = performance.now();
  const node = await host.starts.at(-1)!();
  const answersMs = performance.now();
  nodes.push(node);
  note(`people-start${suffix}`, (answersMs - beganMs) / 1_000);
  if (writer === undefined) return;
  for (let number = 0; number < missedWrites; number += 1)
    await until('a missed write is there', () => requestJson(`${node.url}${missed(number)}?consistency=eventual`));
  note(`people-catch-up${suffix}`, (performance.now() - answersMs) / 1_000);
}

async function serveDevices(nodes: readonly RunningNode[], count: number, note: Note): Promise<void> {
  const devices = new LongPollingDevices(nodes.map(({ address }) => address));
  try {
    const before = kilobytesOf(nodes);
    await devices.connect(count);
    const delaysMs = await devices.write(Math.floor(count / 3));
    note('devices-memory', ((kilobytesOf(nodes) - before) * nodes.length) / count);
    note('devices-delay', delaysMs[Math.floor(0.99 * delaysMs.length)]!);
    note('devices-lost', (100 * devices.lost.size) / count);
  } finally {
    devices.close();
  }
}

async function measure({ progress, settings }: BenchPartContext, host: Host, note: Note): Promise<void> {
  const { devices, idleSeconds, people } = settings;
  const nodes = await Promise.all(host.starts.map((start) => start()));
  const create = (from: number, to: number) =>
    putAll(nodes[0]!, [from, to], (person) => [`/person-${person}?${host.query}`, `/person-${person}/first`]);
  try {
    await host.ready();
    await create(0, few);
    await restart(host, nodes, few, note);
    // The few databases get as many documents as the many will have, so that caches and heaps have grown in both cases.
    await putAll(nodes[0]!, [0, people], (number) => [`/person-${number % few}/warm-${number}`]);
    const withFew = await idle(nodes, idleSeconds);
    progress(`people: creating ${people} databases`);
    const tenth = people / 10;
    note('people-create-first', await create(few, tenth));
    await create(tenth, people - tenth);
    note('people-create-last', await create(people - tenth, people));
    const withMany = await idle(nodes, idleSeconds);
    note('people-idle', withMany.percent);
    note('people-idle-growth', withMany.percent / withFew.percent);
    note('people-memory', (withMany.kilobytes - withFew.kilobytes) / (people - few));
    progress(`people: ${devices} devices`);
    await serveDevices(nodes, devices, note);
    await restart(host, nodes, people, note);
  } finally {
    await Promise.all(nodes.map((node) => node.stop()));
  }
}

export const people: BenchPart = {
  rows: Object.keys(peopleRows) as PeopleRowId[],
  run: async (context) => {
    const { peopleStrategy, rounds } = context.settings;
    const systems = [...context.systems.filter(({ name }) => name === 'tercet'), ...preparedCouchdb(context)];
    context.describe(`for many people, tercet as three nodes (${peopleStrategy}) and CouchDB as one with q=1`);
    const samples: BenchSample[] = [];
    for (let round = 1; round <= rounds; round++) {
      for (const system of systems) {
        const { name } = system;
        await context.turn(`people: ${name}, round ${round} of ${rounds}`);
        await inDirectory(context, async (directory) => {
          const host = name === 'tercet' ? await tercetHost(context, directory) : couchdbHost(system, directory);
          await measure(context, host, (row, value) => samples.push({ row, system: name, value }));
        }).catch((error: Error) => context.problem(`people, ${name}: ${error.message}`));
      }
    }
    return samples;
  },
};
