/** The means of a case of the client's suite. Pages load this file too, so it has assertions of its own. */

import { type Address, type ClientOptions, connect, type Settings } from '../../src/sdk/client/client.ts';
import type { Fault, Order } from './faulty-line.ts';

export const admin = { name: 'anna', password: 'secret' };

export interface Item {
  readonly n: number;
  readonly text?: string;
}

export class Scene {
  readonly addresses: readonly Address[];
  readonly tercet;

  constructor(addresses: readonly Address[]) {
    this.addresses = addresses;
    this.tercet = this.connect();
  }

  connect(options: ClientOptions = {}, to: Address | readonly Address[] = this.addresses) {
    return connect(to, { credentials: admin, strict: true, ...options });
  }

  async database(settings: Settings = {}) {
    const name = `d${crypto.randomUUID()}`;
    await this.tercet.createDatabase(name, settings);
    return { name, items: this.tercet.database<Item>(name) };
  }

  /** A request beside the client. */
  async post(path: string, body: object): Promise<void> {
    const headers = {
      authorization: `Basic ${btoa(`${admin.name}:${admin.password}`)}`,
      'content-type': 'application/json',
    };
    await this.#fetch(path, { headers, body: JSON.stringify(body) });
  }

  order(order: Order): Promise<unknown> {
    return this.#fetch('/_line', { body: JSON.stringify(order) });
  }

  /** Runs `work`, which has to meet all the faults. */
  async despite<Result>(path: string, faults: readonly Fault[], work: () => Promise<Result>): Promise<Result> {
    await this.order({ path: `/${path}`, faults });
    const result = await work();
    same(await this.order({ path: `/${path}` }), 0);
    return result;
  }

  async #fetch(path: string, init: RequestInit): Promise<unknown> {
    const to = this.addresses[0]!;
    const post = { ...init, method: 'POST' };
    const answer = await (typeof to === 'string' ? fetch(to + path, post) : to.fetch(`http://localhost${path}`, post));
    if (!answer.ok) throw new Error(await answer.text());
    return answer.json();
  }
}

export function same(actual: unknown, expected: unknown): void {
  const [got, wanted] = [JSON.stringify(actual), JSON.stringify(expected)];
  if (got !== wanted) throw new Error(`expected ${wanted?.slice(0, 500)}, got ${got?.slice(0, 500)}`);
}

export async function fails(
  call: Promise<unknown>,
  kind: abstract new (...parameters: never) => Error,
  properties = {},
): Promise<void> {
  const [outcome] = await Promise.allSettled([call]);
  if (outcome.status === 'fulfilled') throw new Error(`expected a failure, got ${JSON.stringify(outcome.value)}`);
  if (!(outcome.reason instanceof kind)) throw outcome.reason;
  same(Object.fromEntries(Object.keys(properties).map((name) => [name, outcome.reason[name]])), properties);
}

export async function collect<Value>(values: AsyncIterable<Value>): Promise<Value[]> {
  const all: Value[] = [];
  for await (const value of values) all.push(value);
  return all;
}

export function upTo(count: number): number[] {
  return Array.from({ length: count }, (_, n) => n);
}
