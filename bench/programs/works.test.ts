import { describe, expect, it } from 'vitest';
import { allWorks, type Order, type OrderStore, openOrderProgram } from './works.ts';

function storeInMemory(): OrderStore {
  const orders = new Map<string, Order>();
  const raise = async (id: string, by = 1) => orders.set(id, { ...orders.get(id)!, count: orders.get(id)!.count + by });
  return {
    load: async (some) => some.map((order) => orders.set(order._id, order)),
    add: async (order) => orders.set(String(orders.size), order),
    get: async (id) => orders.get(id),
    raise,
    update: raise,
    transfer: ([from, to]) => Promise.all([raise(from, -1), raise(to)]),
    newest: async (customer, limit) =>
      [...orders.values()]
        .filter((order) => order.customer === customer)
        .slice(-limit)
        .reverse(),
    async *all() {
      yield* orders.values();
    },
  };
}

async function runAllWorks(store: OrderStore): Promise<void> {
  const program = await openOrderProgram(store, 500);
  for (const work of allWorks) await Promise.all(Array.from({ length: 32 }, program.works[work]));
  await program.verify();
}

describe('the measured program', () => {
  it('accepts a store that does all its work', () => runAllWorks(storeInMemory()));

  it.each<[string, (store: OrderStore) => Partial<OrderStore>, string]>([
    ['loses an order', ({ add }) => ({ add: async (order) => order.serial === 500 || add(order) }), 'missing'],
    ['adds twice', ({ add }) => ({ add: (order) => add(order).then(() => add(order)) }), 'stored twice'],
    ['reads nothing', () => ({ get: async () => undefined }), 'a read'],
    ['skips a transaction, which keeps the sum', () => ({ transfer: async () => {} }), 'has the count'],
    ['finds too few rows', ({ newest }) => ({ newest: (customer) => newest(customer, 19) }), 'a query'],
    ['does not find a new order', () => ({ add: async () => {} }), 'a query'],
  ])('refuses a store that %s', async (_, faultOf, message) => {
    const store = storeInMemory();
    await expect(runAllWorks({ ...store, ...faultOf(store) })).rejects.toThrow(message);
  });
});
