import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { HostAndPort } from '../http-connection.ts';
import { freePort } from '../processes.ts';
import { askMongoAdmin } from '../wires/mongodb.ts';
import { type ClusterSystem, local, type ProgramLaunchOptions, startAll, versionOf } from './cluster.ts';

const setName = 'bench';

export function mongoReplicaSet(client = 'on raw sockets'): ClusterSystem {
  const version = versionOf('mongod', ['--version']).replace('db version v', '');
  return {
    name: 'mongodb',
    protocol: 'mongodb',
    description: `MongoDB ${version}, a replica set of three, w: majority and j: true, ${client}`,
    start: async (directory) => {
      const addresses: HostAndPort[] = [];
      const programs: ProgramLaunchOptions[] = [];
      for (const name of ['m1', 'm2', 'm3']) {
        const [port, data] = [await freePort(), join(directory, name)];
        await mkdir(data);
        const parameters = [
          ...['--replSet', setName, '--dbpath', data, '--quiet'],
          ...['--bind_ip', '127.0.0.1', '--port', String(port), '--nounixsocket'],
          ...['--setParameter', 'shutdownTimeoutMillisForSignaledShutdown=0'],
        ];
        addresses.push(local(port));
        programs.push({ command: 'mongod', parameters, directory });
      }
      const { found: leader, pids, stop } = await startAll(programs, () => prepare(addresses));
      // Only the primary takes writes.
      return { addresses: [leader], leader, pids, stop };
    },
  };
}

/** Takes one step; gives the primary once the two others follow it. */
async function prepare(addresses: readonly HostAndPort[]): Promise<HostAndPort | undefined> {
  const states = await Promise.all(addresses.map((address) => askMongoAdmin(address, { hello: 1 })));
  const leader = addresses.find((_, at) => states[at]!.isWritablePrimary);
  const followers = states.filter((state) => state.secondary).length;
  if (states[0]!.setName === undefined) {
    const members = addresses.map(({ host, port }, _id) => ({ _id, host: `${host}:${port}` }));
    await askMongoAdmin(addresses[0]!, { replSetInitiate: { _id: setName, members } });
  }
  // A new set would wait ten seconds for its first election.
  if (followers === addresses.length) await askMongoAdmin(addresses[0]!, { replSetStepUp: 1 });
  return followers === addresses.length - 1 ? leader : undefined;
}
