import { join } from 'node:path';
import { requestJson } from '../database-requests.ts';
import { freePort } from '../processes.ts';
import { etcdClientDirectory } from '../wires/etcd-npm.ts';
import { type ClusterSystem, local, type RunningCluster, startAll, versionOf } from './cluster.ts';

interface Member {
  readonly name: string;
  readonly port: number;
  readonly clientUrl: string;
  readonly peerUrl: string;
}

export function etcdByGateway(): ClusterSystem {
  return {
    name: 'etcd-http',
    protocol: 'etcd-http',
    description: `${versionOf('etcd', ['--version'])}, three nodes, its HTTP gateway`,
    start: startEtcd,
  };
}

export function etcdByGrpc(): ClusterSystem {
  return {
    name: 'etcd-grpc',
    protocol: 'etcd-grpc',
    description: `${versionOf('etcd', ['--version'])}, three nodes, gRPC on a raw socket to each node`,
    start: startEtcd,
  };
}

export function etcdByNpmClient(): ClusterSystem {
  const version = versionOf('etcd', ['--version']);
  etcdClientDirectory();
  return {
    name: 'etcd-npm',
    protocol: 'etcd-npm',
    description: `${version}, three nodes, its npm client etcd3 with a channel per node`,
    start: startEtcd,
  };
}

export async function startEtcd(directory: string, names = ['e1', 'e2', 'e3']): Promise<RunningCluster> {
  const members: Member[] = [];
  for (const name of names) {
    const port = await freePort();
    const peerUrl = `http://127.0.0.1:${await freePort()}`;
    members.push({ name, port, clientUrl: `http://127.0.0.1:${port}`, peerUrl });
  }
  const cluster = members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(',');
  const programs = members.map(({ name, clientUrl, peerUrl }) => ({
    command: 'etcd',
    parameters: [
      ...['--name', name, '--data-dir', join(directory, name), '--log-level', 'error', '--logger', 'zap'],
      ...['--listen-client-urls', clientUrl, '--advertise-client-urls', clientUrl],
      ...['--listen-peer-urls', peerUrl, '--initial-advertise-peer-urls', peerUrl],
      ...['--initial-cluster', cluster, '--initial-cluster-state', 'new'],
    ],
    directory,
  }));
  const { found: leader, pids, stop } = await startAll(programs, () => leaderOf(members));
  return { addresses: members.map(({ port }) => local(port)), leader: local(leader.port), pids, stop };
}

/** Each member says who leads, by an id, and which id is its own. */
async function leaderOf(members: readonly Member[]): Promise<Member | undefined> {
  const answers = (await Promise.all(
    members.map(({ clientUrl }) => requestJson(`${clientUrl}/v3/maintenance/status`, 'POST', {})),
  )) as { readonly header: { readonly member_id: string }; readonly leader?: string }[];
  return members.find((_, index) => answers[index]?.leader === answers[index]?.header.member_id);
}
