/** A disk that says nothing, as that of a network does whose server is gone: others take over, and nobody waits for it. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { freePorts } from '../network/ports.ts';
import { waitUntil } from '../support/waiting.ts';
import { openHarness, type TestNode } from './harness.ts';
import {
  agreedLeader,
  ask,
  createDatabase,
  createLedger,
  missingOn,
  untilStatus,
  viewOf,
} from './single-leader-cluster.ts';
import { buildFailingDisk, type FailingDisk } from './store-faults-world.ts';

const harness = openHarness();
afterAll(() => harness.close());

let nodes: readonly TestNode[] = [];
let disks: ReadonlyMap<string, FailingDisk> = new Map();
let skipReason: string | undefined;

beforeAll(async () => {
  const ports = await freePorts(3);
  const peers = Object.fromEntries(ports.map((port, at) => [`n${at + 1}`, `http://127.0.0.1:${port}`]));
  const disk = await buildFailingDisk(await harness.temporaryDirectory());
  if (typeof disk === 'string') {
    skipReason = disk;
    return;
  }
  disks = new Map(Object.keys(peers).map((name) => [name, disk.another(name)]));
  nodes = await Promise.all(
    ports.map((port, at) => {
      const name = `n${at + 1}`;
      return harness.startNode({ name, port, peers, environment: disks.get(name)!.environment });
    }),
  );
  await createLedger(nodes);
});

interface Written {
  readonly status: number;
  readonly json: { readonly rev?: string; readonly error?: string };
}

async function write(node: TestNode, path: string, rev?: string): Promise<Written> {
  const body = JSON.stringify({ ...(rev && { _rev: rev }) });
  const answer = await fetch(`${node.url}/${path}`, { method: 'PUT', body });
  return { status: answer.status, json: (await answer.json()) as Written['json'] };
}

/** What an honest node says of a write that it could not make. */
const honest = ['write_outcome_unknown', 'not_leader', 'no_leader', 'disk_failure'];

test('of the leader lets another one lead; its clients are answered, it says so, and comes back by itself', async (context) => {
  if (skipReason !== undefined) return context.skip(skipReason);
  await createDatabase(nodes, 'carts', 'strategy=leaderless&n=3&w=2&r=2');
  const { leader } = await agreedLeader(nodes);
  const others = nodes.filter((node) => node !== leader);
  const before = await write(leader, 'ledger/a');
  const acknowledged = [{ id: 'a', rev: before.json.rev! }];

  await disks.get(leader.name)!.fail(['hang']);
  // The second of them waits for the first to be applied.
  const ids = ['a', 'b', 'c'];
  const answers = Promise.all([
    write(leader, 'ledger/a', before.json.rev),
    write(leader, 'ledger/b'),
    write(leader, 'ledger/c'),
  ]);
  await agreedLeader(others);
  for (const other of others) {
    await waitUntil(`${other.name} writes`, async () => {
      const { json, status } = await write(other, `ledger/${other.name}`);
      if (status === 201) acknowledged.push({ id: other.name, rev: json.rev! });
      return status === 201;
    });
  }
  const ready = await ask('GET', `${leader.url}/readyz`);
  expect([ready?.status, JSON.stringify(ready?.json)]).toEqual([
    503,
    expect.stringMatching(/disk has not answered|disk_silent/),
  ]);
  expect((await viewOf(leader))?.disk).toMatch(/disk has not answered|disk_silent/);
  expect(leader.output()).toContain('the disk has not answered for 2.5 s');
  for (const [at, { json, status }] of (await answers).entries()) {
    if (status === 201) acknowledged.push({ id: ids[at]!, rev: json.rev! });
    else expect(honest).toContain(json.error);
  }
  // Two of three are enough for a leaderless database, whichever node is asked.
  for (const id of ['x', 'y', 'z']) expect((await write(leader, `carts/${id}`)).status).toBe(201);

  await disks.get(leader.name)!.heal();
  await agreedLeader(nodes);
  for (const node of nodes) {
    await untilStatus(200, 'GET', `${node.url}/ledger/a`);
    expect(await missingOn(node, acknowledged), node.name).toEqual({});
    await untilStatus(200, 'GET', `${node.url}/carts/z?r=1`);
  }
}, 60_000);
