/** A device of a user whose database has a size, in a cluster of two regions. */

import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { eventually, untilInRegions } from '../conformance/replication-world.ts';
import { freePorts } from '../network/ports.ts';

const regions = ['east', 'east', 'west'];
const name = `userdb-${Buffer.from('ann').toString('hex')}`;
const headers = { authorization: `Basic ${btoa('root:word')}`, 'content-type': 'application/json' };
let nodes: TercetNode[];

beforeAll(async () => {
  const ports = await freePorts(regions.length);
  const shared = {
    peers: Object.fromEntries(ports.map((port, at) => [`n${at}`, `http://127.0.0.1:${port}`])),
    passwordIterations: 10,
    admins: { root: 'word' },
    secret: 'the secret of the cluster',
    memory: true,
    logLevel: 'silent',
    perUser: true,
    perUserStrategy: 'multi-leader',
    perUserBytesMax: 2_000_000,
  } as const;
  nodes = await Promise.all(
    regions.map((region, at) => openNode({ ...shared, region, name: `n${at}`, listen: `${ports[at]}` })),
  );
  await untilInRegions(regions, async (at) => (await nodes[at]!.fetch('/_cluster', { headers })).json());
  const body = JSON.stringify({ name: 'ann', password: 'word', roles: [], type: 'user' });
  const create = () => nodes[0]!.fetch('/_users/org.couchdb.user:ann', { method: 'PUT', headers, body });
  await eventually(async () => (await create()).ok, 'the user exists');
}, 30_000);
afterAll(() => Promise.all(nodes.map((node) => node.close())));

const countsAre = (count: number) => async () =>
  nodes.every(({ databases }) => databases.has(name) && databases.get(name).documentCount() === count);

test('sends a deletion past its refused photos, and the next photo gets the room in both regions', async () => {
  const pushes: string[] = [];
  const device = openDevice([nodes[0]!.url, nodes[1]!.url], {
    storage: memoryStorage(),
    credentials: { name: 'ann', password: 'word' },
    async fetch(url, init) {
      if (String(url).endsWith('/_bulk_docs')) pushes.push(await new Response(init?.body).text());
      return fetch(url, init);
    },
  });
  onTestFinished(() => device.close());
  const photos = device.database(name);
  const add = async (_id: string) =>
    photos.attach(await photos.put({ _id }), 'photo', new Blob([randomBytes(600_000)]));
  for (const id of ['a', 'b', 'c']) await add(id);
  await photos.sent();
  await eventually(countsAre(3), 'both regions have the photos');
  const inWest = (id: string) =>
    nodes[2]!.fetch(`/${name}/${id}/photo`, {
      method: 'PUT',
      headers: { authorization: `Basic ${btoa('ann:word')}` },
      body: randomBytes(600_000),
    });
  expect((await inWest('west')).status).toBe(507);

  const later = ['d', 'e', 'f', 'g', 'h', 'i'];
  for (const id of later) await add(id);
  await photos.remove((await photos.get('a'))!);
  const before = pushes.length;
  const hasDeletion = (push: string) => push.includes('"_deleted":true');
  await eventually(async () => pushes.some(hasDeletion), 'the deletion is sent');
  // Refused photos are repeated beside the other requests, so only first attempts can hold the deletion up.
  const isFirstAttempt = (push: string, at: number) =>
    push
      .match(/(?<="ids":\["|"_rev":"\d+-)\w+/g)!
      .some((digest) => pushes.findIndex((each) => each.includes(digest)) === at);
  const firstAttempts = pushes.slice(0, pushes.findIndex(hasDeletion)).map(isFirstAttempt);
  expect(firstAttempts.slice(before).filter(Boolean).length).toBeLessThanOrEqual(1);
  const hasPhoto = (id: string) => {
    const outcome = nodes[2]!.databases.get(name).read(id);
    return outcome.kind === 'found' && outcome.document.attachments.length === 1;
  };
  await eventually(async () => later.some(hasPhoto), 'a refused photo reaches the other region');
  expect([later.filter(hasPhoto).length, hasPhoto('a')]).toEqual([1, false]);
}, 30_000);
