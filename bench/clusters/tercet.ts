import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { requestJson } from '../database-requests.ts';
import { freePort } from '../processes.ts';
import { groupDatabase } from '../wires/http.ts';
import { type ClusterSystem, local, type ProgramLaunchOptions, startAll } from './cluster.ts';

const main = fileURLToPath(new URL('../../dist/src/main.js', import.meta.url));
const clusterUuid = '7e57'.repeat(8);

export interface BenchClusterMember {
  readonly name: string;
  readonly region?: string;
  readonly port: number;
  readonly url: string;
}

/** `region`: a multi-leader database in a region of three nodes. */
export const benchStrategies = ['multi-leader', 'region', 'single-leader', 'leaderless'] as const;
export type BenchStrategy = (typeof benchStrategies)[number];

const descriptions: Readonly<Record<BenchStrategy, string>> = {
  'single-leader':
    'tercet, three nodes, a single-leader database, fsync on a majority before every answer, linearizable reads',
  'multi-leader': 'tercet, three nodes, a multi-leader database, fsync on one before every answer, two copy',
  region: 'tercet, three nodes of one region, a multi-leader database, fsync on a majority before every answer',
  leaderless: 'tercet, three nodes, a leaderless database, N=3 W=2 R=2, fsync on two before every answer',
};

export function tercetCluster(profileDirectory: string | undefined, strategy: BenchStrategy): ClusterSystem {
  return {
    name: 'tercet',
    protocol: 'tercet',
    description: descriptions[strategy],
    start: async (directory) => {
      const isRegion = strategy === 'region';
      const members = await membersFor(strategy);
      const programs = members.map((member) => programOf(member, members, directory, profileDirectory));
      const {
        found: leader,
        pids,
        stop,
      } = await startAll(programs, async () => {
        const found = await prepare(members, creationQueryOf(strategy));
        return isRegion && found ? regionLeader(members) : found;
      });
      return { addresses: members.map(({ port }) => local(port)), leader: local(leader.port), pids, stop };
    },
  };
}

export async function membersFor(strategy: BenchStrategy): Promise<readonly BenchClusterMember[]> {
  return (await newMembers(3)).map((member) => ({ ...member, ...(strategy === 'region' && { region: 'seoul' }) }));
}

export function creationQueryOf(strategy: BenchStrategy): string {
  return `strategy=${strategy === 'region' ? 'multi-leader' : strategy}`;
}

export async function newMembers(count: number): Promise<readonly BenchClusterMember[]> {
  const members: BenchClusterMember[] = [];
  for (const name of Array.from({ length: count }, (_, index) => `n${index + 1}`)) {
    const port = await freePort();
    members.push({ name, port, url: `http://127.0.0.1:${port}` });
  }
  return members;
}

/** @throws Error when there is no build to run */
export function programOf(
  member: BenchClusterMember,
  members: readonly BenchClusterMember[],
  directory: string,
  profileDirectory?: string,
): ProgramLaunchOptions {
  const program = tercetCommand(serveFlags(member, members, directory), directory);
  return { ...program, parameters: [...profilingFlags(profileDirectory, member.name), ...program.parameters] };
}

/** @throws Error when there is no build to run */
export function tercetCommand(argv: readonly string[], directory: string): ProgramLaunchOptions {
  if (!existsSync(main)) throw new Error(`${main} is missing; run npm run build`);
  return { command: process.execPath, parameters: [main, ...argv], directory };
}

export function profilingFlags(directory: string | undefined, name: string): readonly string[] {
  if (directory === undefined) return [];
  return ['--cpu-prof', '--cpu-prof-dir', resolve(directory), '--cpu-prof-name', `${name}.cpuprofile`];
}

function serveFlags(
  { name, port, region }: BenchClusterMember,
  members: readonly BenchClusterMember[],
  directory: string,
): string[] {
  const peers = members.map((member) => `${member.name}=${member.url}`).join(',');
  const listen = ['--listen', `127.0.0.1:${port}`, '--data', join(directory, name)];
  const place = region === undefined ? [] : ['--region', region];
  return ['serve', '--node', name, ...listen, '--peers', peers, '--cluster', clusterUuid, ...place];
}

/** The leader of the region, once all nodes are voters of it. */
export async function regionLeader(members: readonly BenchClusterMember[]): Promise<BenchClusterMember | undefined> {
  const { region } = (await requestJson(`${members.at(-1)?.url}/_cluster`)) as {
    region: { leader: string | null; nodes: readonly { kind: string }[] } | null;
  };
  const voters = region?.nodes.filter(({ kind }) => kind === 'voter') ?? [];
  return voters.length < members.length ? undefined : members.find(({ name }) => name === region?.leader);
}

/** The leader, once there is one and all nodes have the database. */
export async function prepare(
  members: readonly BenchClusterMember[],
  query: string,
): Promise<BenchClusterMember | undefined> {
  const [first] = members;
  const { leader } = (await requestJson(`${first?.url}/_cluster`)) as { leader: string | null };
  if (leader === null) return undefined;
  await fetch(`${first?.url}/${groupDatabase}?${query}`, { method: 'PUT' });
  await Promise.all(members.map(({ url }) => requestJson(`${url}/${groupDatabase}`)));
  return members.find(({ name }) => name === leader);
}
