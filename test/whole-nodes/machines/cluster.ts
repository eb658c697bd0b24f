/** The machines of a run, the options with which an operator starts their nodes, and the way of a request to one of them. */

import type { SeededRandom } from '../../../simulation/random.ts';
import type { NodeOptions } from '../../../src/node.ts';
import { testProvider } from '../../../src/testing.ts';
import { Host, type Surroundings } from './host.ts';

export const admin = { name: 'root', password: 'secret' } as const;
/** It lets in the people of one company. */
export const provider = testProvider('company', { claims: { '/hd': ['acme.example'] } });

export class Cluster {
  /** The nodes that the cluster has admitted and not removed. */
  readonly members: Host[];
  readonly #hosts: Host[] = [];
  readonly #surroundings: Surroundings;
  readonly #prefix: string;
  isClosed = false;
  /** For the nodes that start from now on. */
  secrets: { readonly secret: string } & Pick<NodeOptions, 'endLogins' | 'oldSecret'> = {
    secret: 'the secret of all nodes',
  };
  options: Pick<NodeOptions, 'attachments' | 'oldRevisionsBytesMax' | 'sessionMinutes' | 'signUp' | 'topology'> = {};

  /** @param prefix begins the names of the machines, and differs between the clusters of one network */
  constructor(regions: readonly (string | undefined)[], surroundings: Surroundings, prefix = 'n') {
    this.#prefix = prefix;
    this.#surroundings = surroundings;
    this.members = regions.map((region) => this.newHost(region));
  }

  /** The addresses of the members, as a client has them in its configuration. */
  get urls(): string[] {
    return this.members.map(({ url }) => url);
  }

  /** Addresses for clients that outlive changes of the members. Each leads to the member that has its place in the list. */
  balancers(random: SeededRandom): string[] {
    return random.sample([0, 1, 2], 3).map((place) => `http://place-${place}.test:5984`);
  }

  newHost(region: string | undefined): Host {
    const host = new Host(`${this.#prefix}${this.#hosts.length + 1}`, region, this.#surroundings);
    this.#hosts.push(host);
    return host;
  }

  /** @param way by default the members are the peers */
  async start(host: Host, way?: Pick<NodeOptions, 'join' | 'peers'>): Promise<void> {
    if (this.isClosed) throw new Error('The run is over.');
    const peers = Object.fromEntries([host, ...this.members].map(({ name, url }) => [name, url]));
    const admins = { [admin.name]: admin.password };
    const { providers } = provider;
    const common = { admins, providers, cluster: 'whole', ...this.secrets, ...this.options, passwordIterations: 1_000 };
    await host.start({ ...common, ...(way ?? (this.members.length > 1 && { peers })) }).catch(async (error: Error) => {
      // A node with an empty disk cannot tell an outage from a wrong endpoint. Its supervisor starts it again.
      if (!error.message.includes('(--attachments) cannot be used')) throw error;
      await this.#surroundings.time.wait(1_000);
      await this.start(host, way);
    });
  }

  /** Takes a request to the node that its URL names, and its answer back. Each way takes a moment. */
  readonly fetch = async (
    url: string | URL | Request,
    init: RequestInit & { remoteAddress?: string } = {},
  ): Promise<Response> => {
    const { random, time } = this.#surroundings;
    await time.wait(random.between(1, 3));
    const serving = this.#hostAt(String(url))?.serving;
    if (serving === undefined) {
      const cause = Object.assign(new Error('connect ECONNREFUSED'), { code: 'ECONNREFUSED' });
      throw new TypeError('fetch failed', { cause });
    }
    const signal = AbortSignal.any([serving.ended, ...(init.signal ? [init.signal] : [])]);
    const answer = await serving.node.fetch(url, { ...init, signal });
    await time.wait(random.between(1, 3));
    return answer;
  };

  #hostAt(url: string): Host | undefined {
    const [, place] = /^http:\/\/place-(\d)/.exec(url) ?? [];
    if (place !== undefined) return this.members[Number(place) % this.members.length];
    return this.#hosts.find((host) => url.startsWith(host.url));
  }

  async close(): Promise<void> {
    this.isClosed = true;
    await Promise.all(this.#hosts.map((host) => host.close()));
  }
}
