/** A feed skips nothing after data directories were put back from copies, whatever the strategy is. */

import { cp, rm } from 'node:fs/promises';
import { afterAll, describe, expect, test } from 'vitest';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import type { TercetNode } from '../../src/node.ts';
import { freePorts } from '../network/ports.ts';
import { call, eventually, ok, openWorld, untilInRegions } from './replication-world.ts';
import { switchTo } from './switching-world.ts';

const world = openWorld();

afterAll(() => world.close());

/** Nodes with a database of each strategy, which is named after it. */
class Nodes {
  urls: readonly string[] = [];
  #running: readonly TercetNode[] = [];
  readonly #options: readonly Parameters<typeof world.openNode>[1][];

  constructor(options: readonly Parameters<typeof world.openNode>[1][]) {
    this.#options = options;
  }

  async start(): Promise<void> {
    this.#running = await Promise.all(this.#options.map((each, at) => world.openNode(`n${at + 1}`, each)));
    this.urls = this.#running.map(({ url }) => url);
    const regions = this.#options.map((each) => each?.region);
    await untilInRegions(regions, (at) => ok(this.urls[at]!, 'GET', '/_cluster'));
    for (const strategy of replicationStrategyNames) await this.#put(`/${strategy}?strategy=${strategy}`);
  }

  /** Stops the nodes, does the work for each data directory, and starts them again. */
  async restart(work: (directory: string) => Promise<void>): Promise<void> {
    await Promise.all(this.#running.map((node) => node.close()));
    for (const each of this.#options) await work(each!.dataDirectory!);
    await this.start();
  }

  /** Writes new documents into each database, and waits until every replica has them. */
  async write(ids: readonly string[]): Promise<void> {
    for (const name of replicationStrategyNames) {
      for (const id of ids) await this.#put(`/${name}/${id}`, {});
      for (const url of this.urls) {
        const hasAll = async () => {
          const { results = [] } = (await call(url, 'GET', `/${name}/_changes`)).body;
          return ids.every((id) => results.some((row: { id: string }) => row.id === id));
        };
        await eventually(hasAll, `${url} has ${ids} in ${name}`);
      }
    }
  }

  /** Nobody may lead yet, and a try may have been made although it failed. */
  #put(path: string, body?: object): Promise<void> {
    const isDone = async () => [201, 409, 412].includes((await call(this.urls[0]!, 'PUT', path, body)).status);
    return eventually(isDone, `PUT ${path}`);
  }

  /** The ends of the feeds at the first node, by database. */
  async ends(): Promise<Readonly<Record<string, string>>> {
    const endOf = async (name: string) => [name, (await ok(this.urls[0]!, 'GET', `/${name}/_changes`)).last_seq];
    return Object.fromEntries(await Promise.all(replicationStrategyNames.map(endOf)));
  }
}

async function openNodes(count: number, region?: string): Promise<Nodes> {
  const ports = await freePorts(count);
  const peers = Object.fromEntries(ports.map((port, at) => [`n${at + 1}`, `http://127.0.0.1:${port}`]));
  const optionsAt = async (port: number) => ({
    dataDirectory: await world.directory(),
    listen: `127.0.0.1:${port}`,
    // Without this option, a node with peers refuses a directory that it recognises as a copy.
    ...(count > 1 && { peers, copy: 'moved' as const }),
    ...(region && { region }),
  });
  const nodes = new Nodes(await Promise.all(ports.map(optionsAt)));
  await nodes.start();
  return nodes;
}

async function idsAfter(url: string, name: string, since: string): Promise<readonly string[]> {
  const { results } = await ok(url, 'GET', `/${name}/_changes?since=${since}`);
  return results.map(({ id }: { id: string }) => id).sort();
}

/** Writes `a`, copies, writes `b` and `c`, puts the copy back, and writes `d` to `f`. Gives the ends after `a` and after `c`. */
async function loseTwoWrites(nodes: Nodes) {
  const copies = await world.directory();
  const copyOf = (directory: string) => `${copies}/${Buffer.from(directory).toString('hex').slice(-32)}`;
  await nodes.write(['a']);
  const copied = await nodes.ends();
  await nodes.restart((directory) => cp(directory, copyOf(directory), { recursive: true }));
  await nodes.write(['b', 'c']);
  const lost = await nodes.ends();
  await nodes.restart(async (directory) => {
    await rm(directory, { recursive: true });
    await cp(copyOf(directory), directory, { recursive: true });
  });
  await nodes.write(['d', 'e', 'f']);
  return { copied, lost };
}

describe('after data directories were put back and written again', () => {
  test('the feeds of a single node begin again for readers of lost changes, and go on for the others', async () => {
    const nodes = await openNodes(1);
    const { copied, lost } = await loseTwoWrites(nodes);
    const [url] = nodes.urls as [string];
    const expectFeeds = async () => {
      for (const name of replicationStrategyNames) {
        expect(await idsAfter(url, name, lost[name]!), name).toEqual([...'adef']);
        expect(await idsAfter(url, name, copied[name]!), name).toEqual([...'def']);
      }
    };
    await expectFeeds();
    for (const [at, name] of replicationStrategyNames.entries())
      await switchTo(nodes.urls, name, { strategy: replicationStrategyNames.at(at - 1)! });
    await expectFeeds();
  }, 60_000);

  test('no feed of a cluster with a region skips a change, at whichever node its reader goes on', async () => {
    const nodes = await openNodes(2, 'west');
    const { copied, lost } = await loseTwoWrites(nodes);
    for (const url of nodes.urls) {
      for (const name of replicationStrategyNames)
        expect.soft(await idsAfter(url, name, lost[name]!), name).toEqual(expect.arrayContaining([...'def']));
      // The replicas of a log count alike, so these readers repeat nothing.
      for (const name of ['single-leader', 'multi-leader'])
        expect(await idsAfter(url, name, copied[name]!), name).toEqual([...'def']);
    }
  }, 60_000);
});
