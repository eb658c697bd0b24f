/** The page of the part `device`: the same work for `tercet/device` and for PouchDB. */

import { openDevice } from '../src/sdk/device/device.ts';

interface Replica {
  fill(): Promise<unknown>;
  /** Reads all documents. */
  count(): Promise<number>;
  /** Syncs both ways, and follows the changes. */
  follow(): void;
}

declare const PouchDB: new (
  name: string,
) => {
  readonly replicate: { from(url: string, options: object): Promise<unknown> };
  allDocs(options: object): Promise<{ readonly rows: readonly unknown[] }>;
  sync(url: string, options: object): void;
  changes(options: object): void;
};

const systems = {
  tercet(name: string, url: string, database: string): Replica {
    const documents = openDevice(url, { name }).database<object>(database);
    return {
      fill: () => documents.synced(),
      count: async () => (await documents.find({ limit: Number.MAX_SAFE_INTEGER }).page()).documents.length,
      async follow() {
        for await (const _ of documents.changes({ live: true, since: 'now' }));
      },
    };
  },
  pouchdb(name: string, url: string, database: string): Replica {
    const local = new PouchDB(name);
    return {
      fill: () => local.replicate.from(`${url}/${database}`, { batch_size: 500 }),
      count: async () => (await local.allDocs({ include_docs: true })).rows.length,
      follow() {
        local.sync(`${url}/${database}`, { live: true });
        local.changes({ live: true, since: 'now' });
      },
    };
  },
};

type Place = readonly [system: keyof typeof systems, url: string, database: string];

const open = (name: string, [system, url, database]: Place) => systems[system](name, url, database);

/** A block is the time between two calls of a timer that asks to run all the time. */
export async function firstSync(place: Place): Promise<number[]> {
  const start = performance.now();
  let [last, blockMs] = [start, 0];
  const tick = () => {
    blockMs = Math.max(blockMs, performance.now() - last);
    last = performance.now();
  };
  const timer = setInterval(tick);
  await open('large', place).fill();
  tick();
  clearInterval(timer);
  return [last - start, blockMs];
}

export async function readAll(place: Place): Promise<number[]> {
  const start = performance.now();
  const count = await open('large', place).count();
  return [performance.now() - start, count];
}

export function follow(place: Place): void {
  open('large', place).follow();
}
