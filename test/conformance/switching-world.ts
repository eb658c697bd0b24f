/** Clients that work on a database while it switches, and the checks of what they saw. */

import { randomUUID } from 'node:crypto';
import { expect, vi } from 'vitest';
import type { TercetNode } from '../../src/node.ts';
import { freePorts } from '../network/ports.ts';
import { call, eventually, ok, untilInRegions, type World } from './replication-world.ts';

/** @param regions one for each node; undefined: the node has none */
export async function openCluster(world: World, regions: readonly (string | undefined)[]): Promise<TercetNode[]> {
  const ports = await freePorts(regions.length);
  const peers = Object.fromEntries(ports.map((port, at) => [`n${at + 1}`, `http://127.0.0.1:${port}`]));
  const nodes = await Promise.all(
    regions.map((region, at) =>
      world.openNode(`n${at + 1}`, { listen: `127.0.0.1:${ports[at]}`, peers, ...(region && { region }) }),
    ),
  );
  await untilInRegions(regions, (at) => ok(nodes[at]!.url, 'GET', '/_cluster'));
  for (const { url } of nodes)
    await eventually(async () => {
      const { filling: bootstrapping, leader } = await ok(url, 'GET', '/_cluster');
      return leader !== null && bootstrapping === null;
    }, `${url} is in its cluster`);
  return nodes;
}

/** Resolves when every node says that the switch has succeeded. */
export async function switchTo(urls: readonly string[], name: string, settings: object): Promise<void> {
  const { id } = await ok(urls.at(-1)!, 'PUT', `/${name}/_replication`, settings);
  for (const url of urls) {
    const ended = async () => {
      const { body } = await call(url, 'GET', `/${name}/_replication`);
      if (body.last_switch?.id !== id) throw new Error(`the switch has not ended: ${JSON.stringify(body)}`);
      return body.last_switch;
    };
    const outcome = await vi.waitFor(ended, { timeout: 40_000, interval: 25 });
    expect(outcome).toMatchObject({ outcome: 'succeeded', reason: null });
  }
}

export interface Row {
  readonly id: string;
  readonly changes: readonly { readonly rev: string }[];
}

/** Follows the feed of one node, and keeps the last revision that it was told of each document. */
export class Reader {
  readonly revisions = new Map<string, string>();
  /** The ids of rows that it had been given before. */
  readonly repeated = new Set<string>();
  readonly #databaseUrl: string;
  #since = '0';

  constructor(databaseUrl: string) {
    this.#databaseUrl = databaseUrl;
  }

  async read(query = ''): Promise<void> {
    const feed = await ok(this.#databaseUrl, 'GET', `/_changes?since=${this.#since}${query}`);
    for (const { changes, id } of feed.results as Row[]) {
      if (this.revisions.get(id) === changes[0]!.rev) this.repeated.add(id);
      this.revisions.set(id, changes[0]!.rev);
    }
    this.#since = feed.last_seq;
  }
}

/** As the typed client does, it keeps the latest mark of each kind, also those from before a switch. */
class Session {
  readonly #positions = new Map<string, string>();

  note({ headers }: Response): void {
    for (const position of headers.get('tercet-position')!.split(','))
      this.#positions.set(position.replace(/\d+$/, ''), position);
  }

  headers(): Record<string, string> {
    return this.#positions.size === 0 ? {} : { 'tercet-after': [...this.#positions.values()].join() };
  }
}

/** At each node one client adds documents and reads them elsewhere, one counts up in a document, and one follows the feed. */
export class Load {
  /** The revision of each document that was acknowledged last. */
  readonly acknowledged = new Map<string, string>();
  readonly readers: readonly Reader[];
  /** The answers that were no success. */
  readonly refusals: string[] = [];
  writeMsMax = 0;
  readMsMax = 0;
  readonly #rounds: number[] = [];
  readonly #clients: readonly Promise<void>[];
  #isStopped = false;

  constructor(databaseUrls: readonly string[], readers: readonly Reader[]) {
    this.readers = readers;
    const rounds = databaseUrls.flatMap((url, at) => [
      this.#adder(url, databaseUrls[(at + 1) % databaseUrls.length]!),
      this.#counter(url),
      () => readers[at]!.read('&feed=longpoll&timeout=100'),
    ]);
    this.#clients = rounds.map(async (round, client) => {
      for (this.#rounds[client] = 0; !this.#isStopped; this.#rounds[client] += 1) {
        await round().catch((error: Error) => this.refusals.push(error.message));
        // The clients share their thread with the nodes.
        await new Promise((resolve) => setTimeout(resolve, 10));
      }
    });
  }

  /** Resolves when each client has made a few more requests. */
  async goesOn(): Promise<void> {
    const before = [...this.#rounds];
    await eventually(async () => this.#rounds.every((now, at) => now >= before[at]! + 3), 'all clients go on');
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#clients);
  }

  /** The node chooses the ids, so a write that is made twice leaves a document that nobody was told of. */
  #adder(url: string, elsewhere: string): () => Promise<void> {
    const session = new Session();
    return async () => {
      const written = await this.#write(`${url}/_bulk_docs`, 'POST', { docs: [{}, {}] });
      const rows = (await written.json()) as { id: string; rev: string }[];
      for (const { id, rev } of rows) this.acknowledged.set(id, rev);
      session.note(written);
      const startedAt = performance.now();
      const read = await fetch(`${elsewhere}/${rows[0]!.id}`, { headers: session.headers() });
      await read.arrayBuffer();
      this.readMsMax = Math.max(this.readMsMax, performance.now() - startedAt);
      if (!read.ok) throw new Error(`a session does not read its write: ${read.status}`);
    };
  }

  #counter(url: string): () => Promise<void> {
    const id = `counter-${randomUUID()}`;
    return async () => {
      const written = await this.#write(`${url}/${id}`, 'PUT', { _rev: this.acknowledged.get(id) });
      this.acknowledged.set(id, ((await written.json()) as { rev: string }).rev);
    };
  }

  async #write(url: string, method: string, body: object): Promise<Response> {
    const startedAt = performance.now();
    const headers = { 'content-type': 'application/json' };
    const response = await fetch(url, { method, headers, body: JSON.stringify(body) });
    this.writeMsMax = Math.max(this.writeMsMax, performance.now() - startedAt);
    if (!response.ok) throw new Error(`${method} ${url}: ${response.status} ${await response.text()}`);
    return response;
  }
}
