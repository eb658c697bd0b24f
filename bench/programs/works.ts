/**
 * What a server program does with its orders, the same for every system. The program also keeps the orders in memory. It compares
 * each answer with them, and all stored orders at the end, so a system gains nothing by leaving work undone.
 */

import { documentId } from '../workloads.ts';

export interface Order {
  readonly customer: number;
  /** Rises from order to order. */
  readonly serial: number;
  readonly count: number;
  readonly note: string;
}

/** A system behind its npm client. It has one index, by customer and serial. */
export interface OrderStore {
  load(orders: readonly (Order & { readonly _id: string })[]): Promise<unknown>;
  /** The system chooses the id. */
  add(order: Order): Promise<unknown>;
  get(id: string, options?: { readonly consistency: 'session' }): Promise<Order | null | undefined>;
  /** Adds 1 to `count`, in the fastest way that the system has. */
  raise(id: string): Promise<unknown>;
  /** The same by a read and a write. Only Tercet is asked for it. */
  update?(id: string): Promise<unknown>;
  /** Moves 1 of `count` from the first order to the second, in a transaction. */
  transfer(ids: readonly [string, string]): Promise<unknown>;
  newest(customer: number, limit: number, options?: { readonly consistency: 'session' }): Promise<readonly Order[]>;
  all(): AsyncIterable<Order>;
}

export const workTitles = {
  add: 'add',
  get: 'get',
  'get-session': 'get at `session`',
  raise: 'raise a field of any document',
  update: 'raise it by `update`',
  busy: 'raise a field of one busy document',
  transact: 'a transaction over two documents',
  find: '20 rows by an index',
  'find-session': '20 rows at `session`',
  'add-find': 'add, then these 20 rows',
};
export type Work = keyof typeof workTitles;
export const allWorks = Object.keys(workTitles) as readonly Work[];

export interface OrderProgram {
  /** Each makes one call, and rejects at a wrong answer. */
  readonly works: Readonly<Record<Work, () => Promise<unknown>>>;
  /** Rejects unless the store has each order once, with its count. */
  verify(): Promise<void>;
}

const foundRows = 20;
const ordersPerLoad = 500;
const note = 'Leave the parcel with the neighbour if nobody opens. '.repeat(3);
const idOf = (serial: number) => documentId('order', serial);

/** Loads the first orders into an empty store. Their number is a multiple of 500. */
export async function openOrderProgram(store: OrderStore, loadedOrders: number): Promise<OrderProgram> {
  const customers = loadedOrders / foundRows;
  /** By serial. */
  const counts: number[] = [];
  let draws = 0;
  // A step that shares no factor with the number of orders visits each of them once before any of them twice.
  const anySerial = () => (++draws * 7_919) % loadedOrders;

  function newOrder(): Order {
    const serial = counts.push(0) - 1;
    return { customer: serial % customers, serial, count: 0, note };
  }

  function expectChange(serial: number, change: 1 | -1): string {
    counts[serial]! += change;
    return idOf(serial);
  }

  async function get(options?: { readonly consistency: 'session' }): Promise<void> {
    const serial = anySerial();
    const order = await store.get(idOf(serial), options);
    if (order?.serial !== serial || order.count !== counts[serial])
      throw new Error(`a read of order ${serial} gave ${JSON.stringify(order)}`);
  }

  /** The newest orders of the customer who has this one. */
  async function find(serial: number, options?: { readonly consistency: 'session' }): Promise<void> {
    const customer = serial % customers;
    const rows = await store.newest(customer, foundRows, options);
    if (rows.length !== foundRows || rows[0]!.serial < serial || rows.some((row) => row.customer !== customer))
      throw new Error(`a query after order ${serial} gave the orders ${rows.map((row) => row.serial)}`);
  }

  while (counts.length < loadedOrders) {
    const orders = Array.from({ length: ordersPerLoad }, newOrder);
    await store.load(orders.map((order) => ({ _id: idOf(order.serial), ...order })));
  }

  return {
    works: {
      add: () => store.add(newOrder()),
      get: () => get(),
      'get-session': () => get({ consistency: 'session' }),
      raise: () => store.raise(expectChange(anySerial(), 1)),
      update: () => store.update!(expectChange(anySerial(), 1)),
      busy: () => store.raise(expectChange(0, 1)),
      transact: () => store.transfer([expectChange(anySerial(), -1), expectChange(anySerial(), 1)]),
      find: () => find(anySerial()),
      'find-session': () => find(anySerial(), { consistency: 'session' }),
      'add-find': async () => {
        const order = newOrder();
        await store.add(order);
        await find(order.serial);
      },
    },
    async verify() {
      const unseen = new Set(counts.keys());
      for await (const { count, serial } of store.all()) {
        if (!unseen.delete(serial)) throw new Error(`order ${serial} is stored twice`);
        if (count !== counts[serial]) throw new Error(`order ${serial} has the count ${count}, not ${counts[serial]}`);
      }
      if (unseen.size > 0) throw new Error(`${unseen.size} of ${counts.length} orders are missing`);
    },
  };
}
