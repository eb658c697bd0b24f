/** The orders in Tercet, MongoDB and PostgreSQL, each through its npm client and in the way that its users write. */

import { createRequire } from 'node:module';
import type * as TercetClient from '../../src/sdk/client/client.ts';
import type { HostAndPort } from '../http-connection.ts';
import { cachedPackage } from '../npm-cache.ts';
import { groupDatabase } from '../wires/http.ts';
import { benchUser } from '../wires/postgres.ts';
import { manyCallers } from './rows.ts';
import type { Order, OrderStore } from './works.ts';

export const peerClientVersions = { mongodb: '7.0.0', pg: '8.23.1' };
/** The compiled client, as programs get it. A literal in `import()` would make the check of types need a build. */
const builtClient = 'tercet/client';

/** The peers' clients are not installed when types are checked, so they have no types here. */
function peerClient(name: keyof typeof peerClientVersions) {
  return createRequire(`${cachedPackage(name, peerClientVersions[name])}/package.json`)(name);
}

async function tercet(addresses: readonly HostAndPort[]): Promise<OrderStore> {
  const { connect }: typeof TercetClient = await import(builtClient);
  const urls = addresses.map(({ host, port }) => `http://${host}:${port}`);
  const orders = connect(urls, { strict: true }).database<Order>(groupDatabase);
  await orders.createIndex(['customer', 'serial']);
  const update = (id: string) => orders.update(id, (order) => ({ ...order!, count: order!.count + 1 }));
  // An earlier build may have no `patch`. Its `find` then has no `consistency` either.
  const patch = (orders as { patch?(id: string, change: object): Promise<unknown> }).patch?.bind(orders);
  return {
    load: (some) => orders.bulk(some),
    add: (order) => orders.add(order),
    get: (id, options) => orders.get(id, options),
    raise: patch ? (id) => patch(id, { increment: { count: 1 } }) : update,
    update,
    transfer: (ids) =>
      orders.transact(async (tx) => {
        const [from, to] = await Promise.all(ids.map((id) => tx.get(id)));
        tx.put({ ...from!, count: from!.count - 1 });
        tx.put({ ...to!, count: to!.count + 1 });
      }),
    newest: async (customer, limit, options) => {
      const found = orders.find(
        { selector: { customer }, sort: [{ customer: 'desc' }, { serial: 'desc' }], limit },
        patch && options,
      );
      return (await found.page()).documents;
    },
    all: () => orders.all(),
  };
}

async function mongodb(addresses: readonly HostAndPort[]): Promise<OrderStore> {
  const hosts = addresses.map(({ host, port }) => `${host}:${port}`);
  const client = await peerClient('mongodb').MongoClient.connect(`mongodb://${hosts}/?w=majority&journal=true`);
  const orders = client.db(groupDatabase).collection('orders');
  await orders.createIndex({ customer: 1, serial: 1 });
  return {
    load: (some) => orders.insertMany(some),
    add: (order) => orders.insertOne(order),
    get: (_id) => orders.findOne({ _id }),
    raise: (_id) => orders.updateOne({ _id }, { $inc: { count: 1 } }),
    transfer: ([from, to]) => {
      const session = client.startSession();
      const transfer = async () => {
        await orders.updateOne({ _id: from }, { $inc: { count: -1 } }, { session });
        await orders.updateOne({ _id: to }, { $inc: { count: 1 } }, { session });
      };
      return session.withTransaction(transfer).finally(() => session.endSession());
    },
    newest: (customer, limit) => orders.find({ customer }, { sort: { serial: -1 }, limit }).toArray(),
    all: () => orders.find(),
  };
}

/** A statement with a name is prepared once for each connection. */
const statements = {
  load: 'INSERT INTO orders SELECT * FROM json_populate_recordset(NULL::orders, $1)',
  add: 'INSERT INTO orders VALUES (gen_random_uuid(), $1, $2, $3, $4) RETURNING _id',
  get: 'SELECT * FROM orders WHERE _id = $1',
  raise: 'UPDATE orders SET count = count + $2 WHERE _id = $1',
  newest: 'SELECT * FROM orders WHERE customer = $1 ORDER BY serial DESC LIMIT $2',
  all: 'SELECT * FROM orders',
};

async function postgres([leader]: readonly HostAndPort[]): Promise<OrderStore> {
  const { Pool } = peerClient('pg');
  const pool = new Pool({ ...leader, user: benchUser, database: 'postgres', max: manyCallers, idleTimeoutMillis: 0 });
  const run = async (name: keyof typeof statements, values: readonly unknown[], connection = pool): Promise<Order[]> =>
    (await connection.query({ name, text: statements[name], values })).rows;
  await pool.query('CREATE TABLE orders (_id text PRIMARY KEY, customer int, serial int, count int, note text)');
  await pool.query('CREATE INDEX ON orders (customer, serial)');
  return {
    load: (some) => run('load', [JSON.stringify(some)]),
    add: ({ count, customer, note, serial }) => run('add', [customer, serial, count, note]),
    get: async (id) => (await run('get', [id]))[0],
    raise: (id) => run('raise', [id, 1]),
    transfer: async ([from, to]) => {
      const connection = await pool.connect();
      await connection.query('BEGIN');
      await run('raise', [from, -1], connection);
      await run('raise', [to, 1], connection);
      await connection.query('COMMIT');
      connection.release();
    },
    newest: (customer, limit) => run('newest', [customer, limit]),
    async *all() {
      yield* await run('all', []);
    },
  };
}

export const orderStores = { tercet, mongodb, postgres };
