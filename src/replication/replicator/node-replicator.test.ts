import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { openTestDatabases, writeDocument } from '../../../test/support/memory-database.ts';
import { openTestReplications } from '../../../test/support/replications.ts';
import { systemClock } from '../../core/runtime/system-clock.ts';
import type { Databases } from '../../storage/database/databases.ts';
import type { Principal } from '../services/node-services.ts';
import type { NodeReplicator } from './node-replicator.ts';

let databases: Databases;
let replications: NodeReplicator;
const defects: unknown[] = [];

const admin: Principal = { name: 'root', roles: ['_admin'], isAdmin: true, isPeer: false, by: 'basic' };
const user: Principal = { name: 'anna', roles: [], isAdmin: false, isPeer: false, by: 'cookie' };
const nobody: Principal = { name: undefined, roles: [], isAdmin: false, isPeer: false, by: 'anonymous' };

beforeEach(async () => {
  defects.length = 0;
  databases = await openTestDatabases();
  await writeDocument(await databases.create('a'), 'one', {});
  replications = openTestReplications(databases, { clock: systemClock, onDefect: (error) => defects.push(error) });
});

afterEach(async () => {
  await replications.close();
  await databases.close();
  expect(defects).toEqual([]);
});

const request = { source: 'a', target: 'b', create_target: true };

test('only a server admin may replicate', async () => {
  await expect(replications.replicate(request, user)).rejects.toMatchObject({ code: 'forbidden' });
  await expect(replications.replicate(request, nobody)).rejects.toMatchObject({ code: 'unauthorized' });
  expect(databases.has('b')).toBe(false);
});

test('the same one-shot replication asked for twice at once runs once and answers both', async () => {
  const [one, other] = await Promise.all([
    replications.replicate(request, admin),
    replications.replicate(request, admin),
  ]);
  expect(one.body).toMatchObject({ ok: true, history: [{ docs_written: 1 }] });
  expect(other).toEqual(one);
});

test('a continuous replication is answered at once, shown while it runs, and gone after a cancel', async () => {
  const begun = await replications.replicate({ ...request, continuous: true }, admin);
  expect(begun).toMatchObject({ status: 202, body: { ok: true } });
  expect(await replications.replicate({ ...request, continuous: true }, admin)).toEqual(begun);
  expect(await replications.jobs()).toMatchObject([
    { source: 'a', target: 'b', database: null, doc_id: null, node: 'n1' },
  ]);
  expect(await replications.activeTasks()).toMatchObject([
    { type: 'replication', source: 'a', target: 'b', continuous: true },
  ]);
  await replications.replicate({ ...request, continuous: true, cancel: true }, admin);
  expect(await replications.jobs()).toEqual([]);
  expect(await replications.activeTasks()).toEqual([]);
});

test('a one-shot replication that is cancelled says so to whoever waits for it', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  const silent = { source: `http://127.0.0.1:${port}/never`, target: 'b', create_target: true };
  const waiting = replications.replicate(silent, admin);
  const refused = expect(waiting).rejects.toMatchObject({ code: 'service_unavailable' });
  await replications.replicate({ ...silent, cancel: true }, admin);
  await refused;
});

test('cancelling what is not there is answered 404', async () => {
  const cancel = replications.replicate({ cancel: true, replication_id: 'none' }, admin);
  await expect(cancel).rejects.toMatchObject({ code: 'not_found' });
});
