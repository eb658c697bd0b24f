/** One node with databases that have `fields`, and people whose devices have wrong clocks and sync only when a test says so. */

import { AsyncLocalStorage } from 'node:async_hooks';
import { afterAll, beforeAll, expect } from 'vitest';
import { openNode } from '../../src/node.ts';
import type { Settings } from '../../src/sdk/client/types/client-types.ts';
import { type DatabaseOptions, type DeviceDatabase, memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { LoneNode } from './lone-node.ts';

export interface Card {
  readonly votes?: number;
  readonly labels?: readonly string[];
  readonly title?: string;
  readonly col?: string;
  readonly updatedAt?: number;
  readonly text?: string;
}

export type Cards = DeviceDatabase<Card>;
/** Stands between a device and the node. */
export type Line = (url: string, send: () => Promise<Response>, init?: RequestInit) => Promise<Response>;

export const strategies = ['single-leader', 'multi-leader', 'leaderless'] as const;
export const fields = { votes: 'counter', labels: 'set', title: 'conflict', '*': 'latest' } as const;
export const soon = { interval: 2, timeout: 5_000 };

export const noNetwork: Line = () => Promise.reject(new TypeError('no network'));
export const pullsOnly: Line = (url, send) => (url.endsWith('/_bulk_docs') ? noNetwork(url, send) : send());

const clockErrorMs = new AsyncLocalStorage<number>();

export class RuledWorld extends LoneNode {
  #aheadMs = 0;
  #count = 0;

  constructor() {
    super();
    const realNow = Date.now;
    beforeAll(async () => {
      Date.now = () => realNow() + this.#aheadMs + (clockErrorMs.getStore() ?? 0);
      this.node = await openNode({ memory: true, listen: false, logLevel: 'error' });
    });
    afterAll(async () => {
      await this.node.close();
      Date.now = realNow;
    });
  }

  /** More than any request takes. */
  letTimePass(): void {
    this.#aheadMs += 10_000;
  }

  /** A database with the card `a`. */
  async board(settings: Settings, first: Card = { votes: 0, labels: [] }) {
    const board = await this.emptyBoard(settings);
    await board.remote.put({ _id: 'a', ...first });
    return board;
  }

  async emptyBoard(settings: Settings) {
    const name = `board${this.#count++}`;
    await this.client.createDatabase(name, settings);
    const remote = this.client.database<Card>(name);
    /** Waits until the node shows the card so, and without a conflict. */
    const shows = (card: Card) => expect.poll(() => shownBy(remote), soon).toEqual(card);
    return { name, remote, shows };
  }

  async configure(name: string, settings: object): Promise<void> {
    const init = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: JSON.stringify(settings) };
    expect((await this.fetch(`/${name}/_replication`, init)).status).toBe(200);
  }

  /** A device that has synced once, unless it `isNew`. Each call opens a tab, and closes it after the work. */
  async person(
    name: string,
    { errorMs = 0, isNew, open = openDevice, storage = memoryStorage(), ...options }: PersonOptions = {},
  ) {
    const tab = <Result>(line: Line | undefined, work: (cards: Cards, device: Device) => Promise<Result>) =>
      clockErrorMs.run(errorMs, async () => {
        const between: typeof fetch = (url, init) => {
          const send = () => clockErrorMs.run(0, () => this.fetch(url, init));
          return line ? line(String(url), send, init) : send();
        };
        const device = open('http://localhost', { storage, fetch: between });
        try {
          return await work(device.database<Card>(name, options), device);
        } finally {
          await device.close();
        }
      });
    const sync = () =>
      tab(undefined, async (cards) => {
        await cards.synced();
        return cards.sync.refused;
      });
    const edit = (change: (card: Card) => Card) => tab(noNetwork, (cards) => editCard(cards, change));
    if (!isNew) await sync();
    return { edit, storage, sync, tab, shown: () => tab(noNetwork, shownBy) };
  }
}

type Device = ReturnType<typeof openDevice>;

interface PersonOptions extends DatabaseOptions<Card> {
  readonly errorMs?: number;
  readonly isNew?: boolean;
  readonly open?: typeof openDevice;
  readonly storage?: ReturnType<typeof memoryStorage>;
}

export function editCard(cards: Cards, change: (card: Card) => Card): Promise<unknown> {
  return cards.update('a', (card = {} as never) => ({ ...card, ...change(card) }));
}

export const vote = ({ votes = 0 }: Card): Card => ({ votes: votes + 1 });

/** The fields of the card `a`, with `_conflicts` if it has any. */
export async function shownBy(cards: { get(id: string, options: { conflicts: true }): Promise<unknown> }) {
  const { _id, _rev, ...card } = ((await cards.get('a', { conflicts: true })) ?? {}) as Record<string, unknown>;
  return card;
}
