/** Three nodes of CouchDB with its defaults: three replicas, of which two answer each read and write. */

import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { couchdbAdmin, couchdbEnvironment, installedCouchdb } from '../couchdb.ts';
import { requestJson } from '../database-requests.ts';
import { freePort } from '../processes.ts';
import { groupDatabase } from '../wires/http.ts';
import { type ClusterSystem, local, type ProgramLaunchOptions, startAll } from './cluster.ts';

const names = ['c1', 'c2', 'c3'].map((name) => `${name}@127.0.0.1`);

export function couchdbCluster(): ClusterSystem {
  const { erlang, home, program, version } = installedCouchdb();
  return {
    name: 'couchdb',
    protocol: 'tercet',
    description: `CouchDB ${version}, three nodes, n=3 w=2 r=2 q=2, fsync before every answer`,
    start: async (directory) => {
      // Erlang's nodes find each other through a name server. One that a node started would outlive the benchmark.
      const namePort = String(await freePort());
      const nameServer: ProgramLaunchOptions = {
        command: join(home, `erts-${erlang}/bin/epmd`),
        parameters: ['-address', '127.0.0.1', '-port', namePort],
        directory,
      };
      const shared = `-setcookie ${randomUUID()}\n-start_epmd false\n-kernel inet_dist_use_interface {127,0,0,1}\n`;
      const [ports, nodes]: [number[], ProgramLaunchOptions[]] = [[], []];
      for (const name of names) {
        const port = await freePort();
        const own = await couchdbEnvironment(join(directory, name), port, `-name ${name}\n${shared}`);
        ports.push(port);
        nodes.push({
          command: program,
          parameters: [],
          directory,
          environment: { ...own, ERL_EPMD_PORT: namePort },
        });
      }
      const urls = ports.map((port) => `http://${couchdbAdmin}@127.0.0.1:${port}`);
      const { pids, stop } = await startAll([nameServer, ...nodes], () => prepare(urls));
      return { addresses: ports.map(local), leader: local(ports[0]!), pids: pids.slice(1), stop };
    },
  };
}

/** Takes one step; true once all nodes are joined and have the database. */
async function prepare(urls: readonly string[]): Promise<true | undefined> {
  const [first] = urls;
  const seen = (await Promise.all(urls.map((url) => requestJson(`${url}/_membership`)))) as Record<
    'all_nodes' | 'cluster_nodes',
    readonly string[]
  >[];
  for (const name of names)
    if (!seen[0]!.cluster_nodes.includes(name)) await requestJson(`${first}/_node/_local/_nodes/${name}`, 'PUT', {});
  if (seen.some(({ all_nodes }) => all_nodes.length < names.length)) return undefined;
  const present = (await requestJson(`${first}/_all_dbs`)) as readonly string[];
  // Without its own two databases, CouchDB keeps looking for them, and is not idle.
  for (const database of ['_users', '_replicator', groupDatabase])
    if (!present.includes(database)) await requestJson(`${first}/${database}`, 'PUT');
  await Promise.all(urls.map((url) => requestJson(`${url}/${groupDatabase}`)));
  return true;
}
