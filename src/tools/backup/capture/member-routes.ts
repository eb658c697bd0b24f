/**
 * Brings a request of point-capturer.ts to one member of a cluster. The node at `--url` passes it on, so a balancer or a proxy
 * is enough. The members' own URLs serve when that way fails.
 */

import { fetchClusterMembers } from '../../admin/cluster-members.ts';
import { NodeAdminRequestError, type RunningNodeClient } from '../../admin/running-node-client.ts';

/** A balancer may send a request to a node that has stopped, and the next one to another. */
const proxyAttemptsMax = 3;

export class MemberRoutes {
  readonly #seed: RunningNodeClient;
  #urls = new Map<string, string | null>();
  /** The members that were reached last at their own URLs. A silent `--url` costs a long wait. */
  readonly #direct = new Set<string | undefined>();

  constructor(seed: RunningNodeClient) {
    this.#seed = seed;
  }

  learn(members: Readonly<Record<string, string | null>>): void {
    this.#urls = new Map(Object.entries(members));
  }

  /** The members that keep documents: the known ones, and then those that `--url` names, because all may have been replaced. */
  async *members(): AsyncGenerator<string> {
    yield* [...this.#urls.keys()];
    const { nodes } = await fetchClusterMembers(this.#seed).catch((error: unknown) =>
      error instanceof NodeAdminRequestError ? { nodes: [] } : Promise.reject(error),
    );
    const unknown = nodes.filter(({ kind, name }) => kind !== 'witness' && !this.#urls.has(name));
    for (const { name, url } of unknown) this.#urls.set(name, url);
    yield* unknown.map(({ name }) => name);
  }

  /** @param member undefined: the node at `--url` @throws NodeAdminRequestError of the first way, when all have failed */
  async call<Result>(
    member: string | undefined,
    request: (entry: RunningNodeClient) => Promise<Result>,
  ): Promise<Result> {
    const url = member === undefined ? undefined : this.#urls.get(member);
    const ways = url && url !== this.#seed.url ? [this.#seed, this.#seed.at(url)] : [this.#seed];
    if (this.#direct.has(member)) ways.reverse();
    const failures: NodeAdminRequestError[] = [];
    for (const entry of ways) {
      try {
        const result = await request(entry);
        if (entry === this.#seed) this.#direct.delete(member);
        else this.#direct.add(member);
        return result;
      } catch (error) {
        if (!(error instanceof NodeAdminRequestError) || isRefusalOfMember(error)) throw error;
        failures.push(error);
        if (error.answer?.subcode === 'proxy' && failures.length < proxyAttemptsMax) ways.push(entry);
      }
    }
    throw failures[0];
  }
}

/** Another way would lead to the same answer. */
function isRefusalOfMember(error: NodeAdminRequestError): boolean {
  return error.answer?.error === 'no_leader' || error.isFromNodeWith(400, 401, 403, 409, 412, 413);
}
