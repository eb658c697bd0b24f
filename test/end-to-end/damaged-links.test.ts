/** Real nodes reach each other through relays that change, repeat and swap bytes. Clients reach the nodes directly. */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { freePorts } from '../network/ports.ts';
import { waitUntil } from '../support/waiting.ts';
import { builtMain, releasedMain } from './build.ts';
import { openHarness, type TestNode } from './harness.ts';
import { strategies } from './rolling-clients.ts';
import { agreedLeader, ask, createDatabase, untilStatus } from './single-leader-cluster.ts';

/** Gives the bytes that arrive in place of a chunk. @param at where the chunk has the text that the test aims at */
type Damage = (chunk: Buffer, at: number) => Buffer;

const flip: Damage = (chunk, at) => Buffer.from(chunk).fill(chunk[at]! ^ 0x08, at, at + 1);
const repeat: Damage = (chunk) => Buffer.concat([chunk, chunk]);
/** The length stays right, and so does the JSON. */
const swap: Damage = (chunk, at) =>
  Buffer.from(chunk)
    .fill(chunk[at + 1]!, at, at + 1)
    .fill(chunk[at]!, at + 1, at + 2);

const uncheckedLink = /checksums.{1,3}false/;

const harness = openHarness();
const sockets = new Set<Socket>();
const relays: ReturnType<typeof createServer>[] = [];
/** Each of them strikes once, at the first chunk that has its text, on the way to `node` or back from it. */
let planned: { readonly text: string; readonly damage: Damage; readonly node?: string }[] = [];

beforeEach(() => {
  planned = [];
});
afterAll(async () => {
  await harness.close();
  for (const socket of sockets) socket.destroy();
  await Promise.all(relays.map((relay) => once(relay.close(), 'close')));
});

async function openRelay(name: string, nodePort: number): Promise<string> {
  const damaged = (chunk: Buffer) => {
    const index = planned.findIndex(({ node = name, text }) => node === name && chunk.includes(text));
    const [hit] = index < 0 ? [] : planned.splice(index, 1);
    return hit?.damage(chunk, chunk.indexOf(hit.text)) ?? chunk;
  };
  const relay = createServer({ noDelay: true }, (near) => {
    const far = connect({ host: '127.0.0.1', port: nodePort, noDelay: true });
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      sockets.add(from);
      from
        .on('data', (chunk: Buffer) => to.write(damaged(chunk)))
        .on('error', () => to.destroy())
        .on('close', () => to.end());
    }
  });
  relays.push(relay);
  const [port] = await freePorts(1);
  await once(relay.listen(port, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${port}`;
}

async function startCluster(mains: readonly string[]) {
  const ports = await freePorts(mains.length);
  const peers: Record<string, string> = {};
  for (const [index, port] of ports.entries()) peers[`n${index + 1}`] = await openRelay(`n${index + 1}`, port);
  const start = (port: number, index: number) =>
    harness.startNode({ name: `n${index + 1}`, port, peers, main: () => mains[index]! });
  return { nodes: await Promise.all(ports.map(start)), peers };
}

async function countedDamage(nodes: readonly TestNode[]): Promise<number> {
  const pages = await Promise.all(nodes.map(async ({ url }) => (await fetch(`${url}/metrics`)).text()));
  const samples = [...pages.join('').matchAll(/^tercet_link_damage_total\{peer="n\d"\} (\d+)$/gm)];
  return samples.reduce((sum, [, count]) => sum + Number(count), 0);
}

/** The bodies and attachments of all leaves in a node's own replica. */
async function leavesAt({ url }: TestNode, path: string): Promise<unknown> {
  const query = 'open_revs=all&attachments=true&consistency=eventual';
  const response = await fetch(`${url}/${path}?${query}`, { headers: { accept: 'application/json' } });
  const leaves = (await response.json()) as { ok: { euros: number; _attachments?: { file: { data: string } } } }[];
  if (!response.ok) return leaves;
  return leaves.map(({ ok }) => ({ euros: ok.euros, file: ok._attachments && atob(ok._attachments.file.data) }));
}

/** A write whose answer was lost is repeated, and may then meet itself. */
function insist(method: string, url: string, body: object): Promise<unknown> {
  return waitUntil(`${url} is written`, async () =>
    [201, 202, 409].includes((await ask(method, url, body))?.status ?? 0),
  );
}

describe('between nodes of this release', { timeout: 120_000 }, () => {
  let nodes: TestNode[];
  let peers: Record<string, string>;
  let amount = 1_234_500;

  beforeAll(async () => {
    ({ nodes, peers } = await startCluster([builtMain(), builtMain(), builtMain()]));
    for (const strategy of strategies) await createDatabase(nodes, strategy, `strategy=${strategy}`);
    await createDatabase(nodes, 'one-owner', 'strategy=leaderless&n=1');
  }, 120_000);

  test('a sound link counts no damage, also with large forwarded bodies and answers', async () => {
    const file = Buffer.alloc(3_000_000, 'sound bytes');
    for (const { name, url } of nodes) {
      await waitUntil(
        'the file is stored',
        async () => (await fetch(`${url}/one-owner/${name}/file`, { method: 'PUT', body: file })).ok,
      );
      expect(Buffer.from(await (await fetch(`${url}/one-owner/${name}/file`)).arrayBuffer()).equals(file)).toBe(true);
    }
    expect(await countedDamage(nodes)).toBe(0);
    expect(await (await fetch(`${nodes[0]!.url}/metrics`)).text()).toContain('tercet_link_damage_total{peer="n2"} 0');
  });

  test.each(strategies)('no replica of a %s database stores changed bytes', async (database) => {
    const before = await countedDamage(nodes);
    const { leader } = await agreedLeader(nodes);
    const follower = nodes.find((node) => node !== leader)!;
    for (const [damage, form] of [
      [flip, 'edit'],
      [repeat, 'edit'],
      [swap, 'bulk'],
      [flip, 'attachment'],
    ] as const) {
      const euros = amount++;
      const file = form === 'attachment' ? `contents of ${euros} `.repeat(20_000) : undefined;
      const attachments = file && { _attachments: { file: { content_type: 'image/png', data: btoa(file) } } };
      // The first damage strikes a follower's way to the leader, where there is one, and the second one a copy.
      const text = file === undefined ? String(euros) : `contents of ${euros}`;
      planned = [
        { text, damage },
        { text, damage },
      ];
      const [id, document] = [`${form}-${amount % 100}`, { euros, ...attachments }];
      if (form === 'bulk')
        await insist('POST', `${follower.url}/${database}/_bulk_docs`, { docs: [{ _id: id, ...document }] });
      else await insist('PUT', `${follower.url}/${database}/${id}`, document);
      for (const node of nodes)
        await expect.poll(() => leavesAt(node, `${database}/${id}`), { timeout: 60_000 }).toEqual([{ euros, file }]);
      expect(planned).toEqual([]);
    }
    expect(await countedDamage(nodes)).toBeGreaterThan(before);
    expect(nodes.map((node) => node.output()).join('')).toMatch(
      /^(?=.*changed on their way and were dropped).*peer.{1,4}n\d/m,
    );
  });

  test('a client never gets a forwarded answer that has changed', async () => {
    const euros = amount++;
    await insist('PUT', `${nodes[0]!.url}/one-owner/read`, { euros });
    const before = await countedDamage(nodes);
    for (const { url } of nodes) {
      planned = [{ text: String(euros), damage: flip }];
      expect((await untilStatus(200, 'GET', `${url}/one-owner/read`)).json.euros).toBe(euros);
    }
    expect(await countedDamage(nodes)).toBe(before + 2);
  });

  test('a changed handshake does not turn the checksums off', async () => {
    const [n1, , n3] = nodes as [TestNode, TestNode, TestNode];
    planned = [
      { text: 'checksums=crc32', damage: flip, node: 'n3' },
      { text: 'tercet-peer/4', damage: flip, node: 'n3' },
    ];
    for (const socket of sockets) socket.destroy();
    await expect.poll(() => planned, { timeout: 60_000 }).toEqual([]);
    await insist('PUT', `${n1.url}/single-leader/later`, { euros: 1 });
    await expect.poll(() => leavesAt(n3, 'single-leader/later'), { timeout: 60_000 }).toEqual([{ euros: 1 }]);
    expect(nodes.map((node) => node.output()).join('')).not.toMatch(uncheckedLink);
  });

  test('a node that joins does not take a changed uuid for that of its cluster', async () => {
    const { uuid } = (await untilStatus(200, 'GET', nodes[0]!.url)).json;
    planned = [{ text: `${String(uuid)}"`, damage: flip, node: 'n1' }];
    const joining = await harness.startNode({ name: 'n4', flags: ['--join', peers.n1!] });
    expect((await untilStatus(200, 'GET', joining.url)).json.uuid).toBe(uuid);
    expect(joining.output()).toContain('an answer fails its digest');
  });
});

test('a follower repairs itself from a leader of 0.5.0 whose entry was damaged on its way', {
  timeout: 120_000,
}, async (context) => {
  const released = releasedMain('0.5.0');
  if (released === undefined)
    return context.skip('git has no history back to that release here: "git fetch --unshallow" brings it');
  const { nodes } = await startCluster([released, released, builtMain()]);
  const [n1, , n3] = nodes as [TestNode, TestNode, TestNode];
  await createDatabase(nodes, 'ledger', 'strategy=single-leader');
  await waitUntil('n1 leads', async () => {
    const { leader } = await agreedLeader(nodes);
    if (leader !== n1) await ask('POST', `${leader.url}/_cluster/transfer`, { node: 'n1' });
    return leader === n1;
  });
  // The entry that creates a database is JSON, and loses its brace.
  planned = [{ text: '{"kind":"create"', damage: flip, node: 'n3' }];
  await createDatabase(nodes, 'later', 'strategy=single-leader');
  await insist('POST', `${n3.url}/later/_bulk_docs`, { docs: [{ _id: 'a', euros: 100 }] });
  await expect.poll(() => leavesAt(n3, 'later/a'), { timeout: 60_000 }).toEqual([{ euros: 100 }]);
  expect(n3.output()).toMatch(uncheckedLink);
  expect(n3.output()).toContain('all databases are fetched anew');
  expect(n3.output()).not.toContain('until the disk takes writes');
});

test('after an upgrade, `tercet check` finds and repairs the bytes that 0.5.0 has let change, while clients write', {
  timeout: 180_000,
}, async (context) => {
  const released = releasedMain('0.5.0');
  if (released === undefined)
    return context.skip('git has no history back to that release here: "git fetch --unshallow" brings it');
  const mains = [released, released, released];
  const { nodes } = await startCluster(mains);
  for (const strategy of strategies) await createDatabase(nodes, strategy, `strategy=${strategy}`);
  const { leader } = await agreedLeader(nodes);
  const [odd, other] = nodes.filter((node) => node !== leader) as [TestNode, TestNode];
  // Otherwise the third node might pass a sound copy on before the damaged one arrives.
  await other.stop();
  for (const database of strategies) {
    planned = [{ text: '1234500', damage: flip }];
    await insist('PUT', `${leader.url}/${database}/bill`, { euros: 1_234_500 });
    const stored = async () => (await ask('GET', `${odd.url}/${database}/_changes?include_docs=true`))?.json;
    await expect.poll(stored, { timeout: 60_000 }).toMatchObject({ results: [{ doc: { euros: 9_234_500 } }] });
  }
  await Promise.all([leader.stop(), odd.stop()]);
  mains.fill(builtMain());
  await Promise.all(nodes.map((node) => node.start()));
  for (const { url } of nodes) await untilStatus(200, 'GET', `${url}/readyz`);

  let isWriting = true;
  const writers = strategies.map(async (database) => {
    for (let count = 0; isWriting; count += 1)
      await ask('POST', `${nodes[count % 3]!.url}/${database}`, { _id: `order-${count}` });
  });
  const cwd = await harness.temporaryDirectory();
  const check = async (...flags: readonly string[]) => {
    const command = harness.run(['check', '--url', other.url, ...flags], { cwd });
    return { code: await command.exited, lines: command.stdout().trim().split('\n') };
  };
  try {
    const found = await check();
    expect(found.lines.slice(0, -1).sort()).toEqual(
      strategies.toSorted().map((name) => expect.stringMatching(`^${name} "bill": .*${odd.name} has other bytes`)),
    );
    expect(found.code).toBe(1);
    expect(await check('--repair')).toMatchObject({ code: 0 });
  } finally {
    isWriting = false;
    await Promise.all(writers);
  }
  for (const { url } of nodes)
    for (const database of strategies)
      expect(
        (await untilStatus(200, 'GET', `${url}/${database}/_all_docs?key="bill"&include_docs=true`)).json,
      ).toMatchObject({
        rows: [{ doc: { euros: 1_234_500 } }],
      });
  expect(readFileSync(join(cwd, 'tercet-odd-copies.jsonl'), 'utf8')).toContain('"body":{"euros":9234500}');
});
