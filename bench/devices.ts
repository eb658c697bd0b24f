/** Devices that wait for changes in long polls, as PouchDB does, each on the database of its person. */

import { setTimeout as pause } from 'node:timers/promises';
import { forEachConcurrently } from '../src/core/runtime/bounded-concurrency.ts';
import { type HostAndPort, HttpConnection, requestText } from './http-connection.ts';

const writesPerSecond = 200;
/** A device that has not heard of its write so long after the last write is lost. */
const hearingMsMax = 10_000;
const connectingAtOnce = 16;

export class LongPollingDevices {
  /** The people whose device was cut off, or did not hear of a write. */
  readonly lost = new Set<number>();
  readonly #nodes: readonly HostAndPort[];
  readonly #connections: HttpConnection[] = [];
  /** By person: when the write was sent of which the device has not heard yet. */
  readonly #sentAt = new Map<number, number>();
  readonly #delaysMs: number[] = [];

  constructor(nodes: readonly HostAndPort[]) {
    this.#nodes = nodes;
  }

  /** Spreads the devices over the nodes. Each reads its database up to the present, and then waits. */
  connect(count: number): Promise<void> {
    return forEachConcurrently(Array(count).keys(), connectingAtOnce, async (person) => {
      const connection = await this.#open(person);
      const { last_seq } = await changes(connection, person, 'since=0');
      this.#wait(connection, person, last_seq).catch(() => this.lost.add(person));
    });
  }

  /**
   * Writes once for each of the first people, at the node after that of the device. Slow answers do not slow the writes down.
   * Returns the milliseconds until the devices heard, in ascending order.
   */
  async write(count: number): Promise<readonly number[]> {
    const free = this.#nodes.map((): HttpConnection[] => []);
    const writeFor = async (person: number) => {
      const pool = free[(person + 1) % free.length]!;
      this.#sentAt.set(person, performance.now());
      const connection = pool.shift() ?? (await this.#open(person + 1));
      await connection.send(requestText('PUT', `/person-${person}/news`, '{}'));
      pool.push(connection);
    };
    const beganMs = performance.now();
    for (let person = 0; person < count; person += 1) {
      const earlyMs = beganMs + (1_000 * person) / writesPerSecond - performance.now();
      if (earlyMs > 0) await pause(earlyMs);
      writeFor(person).catch(() => this.lost.add(person));
    }
    const deadline = performance.now() + hearingMsMax;
    while (this.#sentAt.size > 0 && performance.now() < deadline) await pause(20);
    for (const person of this.#sentAt.keys()) {
      this.lost.add(person);
      this.#endDelay(person);
    }
    return this.#delaysMs.toSorted((a, b) => a - b);
  }

  close(): void {
    for (const connection of this.#connections) connection.close();
  }

  async #open(place: number): Promise<HttpConnection> {
    const connection = await HttpConnection.open(this.#nodes[place % this.#nodes.length]!, true);
    this.#connections.push(connection);
    return connection;
  }

  async #wait(connection: HttpConnection, person: number, first: string): Promise<never> {
    for (let since = first; ;) {
      const query = `feed=longpoll&heartbeat=10000&since=${encodeURIComponent(since)}`;
      const { last_seq, results } = await changes(connection, person, query);
      if (results.some(({ id }) => id === 'news')) this.#endDelay(person);
      since = last_seq;
    }
  }

  #endDelay(person: number): void {
    const sentAt = this.#sentAt.get(person);
    if (sentAt !== undefined) this.#delaysMs.push(performance.now() - sentAt);
    this.#sentAt.delete(person);
  }
}

async function changes(connection: HttpConnection, person: number, query: string) {
  const { body = '', status } = await connection.send(
    requestText('GET', `/person-${person}/_changes?style=all_docs&${query}`),
  );
  if (status !== 200) throw new Error(`a changes feed was answered ${status}: ${body}`);
  return JSON.parse(body) as {
    readonly last_seq: string;
    readonly results: readonly { readonly id: string }[];
  };
}
