/** Puts the faulty proxy on a machine of its own in the network of a run, in front of a cluster. */

import { type FaultyProxy, startFaultyProxy } from '../../network/faulty-proxy.ts';
import { admin, type Cluster } from './cluster.ts';
import type { Surroundings } from './host.ts';

export interface ClusterProxy extends Pick<FaultyProxy, 'close' | 'rules'> {
  /** The address of a database behind the proxy, with the admin's login. */
  urlOf(database: string): string;
}

/** The proxy passes all requests to the oldest member. */
export async function startProxy({ network, random, time }: Surroundings, cluster: Cluster): Promise<ClusterProxy> {
  const hostname = `proxy-${random.hex(4)}.test`;
  const machine = { url: `http://${hostname}`, ...network.attach(hostname, new AbortController().signal) };
  const options = { clock: time, machine, seed: random.between(1, 9_999) };
  const proxy = await startFaultyProxy(() => cluster.urls[0]!, options);
  const urlOf = (database: string) => `http://${admin.name}:${admin.password}@${hostname}/${database}`;
  return Object.assign(proxy, { urlOf });
}
