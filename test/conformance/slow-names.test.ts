/** Nodes whose peers have host names, under a resolver that never answers for a dead peer. No real resolver is asked. */

import dns from 'node:dns';
import { afterAll, expect, test, vi } from 'vitest';
import { freePorts } from '../network/ports.ts';
import { eventually, openWorld } from './replication-world.ts';

const world = openWorld();
/** Nodes with host names need both a secret and an admin. */
const access = { secret: 'a secret that only this test knows', passwordIterations: 10, admins: { anna: 'password' } };
let dead: string | undefined;
/** Ends the lookups of the dead name that have begun. */
const hanging: (() => void)[] = [];

type Found = (error: Error | null, address?: string | dns.LookupAddress[], family?: number) => void;

/** As in libuv's pool, two lookups that hang keep all later ones from beginning. Addresses need no lookup. */
function lookUp(name: string, ...rest: [Found] | [dns.LookupOptions, Found]): void {
  const [options, found] = rest.length === 1 ? [{}, rest[0]] : rest;
  const address = '127.0.0.1';
  if (name === dead || (name !== address && hanging.length >= 2))
    hanging.push(() => found(Object.assign(new Error(`no answer for ${name}`), { code: 'EAI_AGAIN' })));
  else setImmediate(found, null, options.all === true ? [{ address, family: 4 }] : address, 4);
}

afterAll(async () => {
  await world.close();
  for (const end of hanging) end();
  vi.restoreAllMocks();
});

async function statusOf(method: string, url: string, body?: object): Promise<number> {
  const headers = { authorization: `Basic ${btoa('anna:password')}`, 'content-type': 'application/json' };
  const answer = await fetch(url, { method, headers, body: body ? JSON.stringify(body) : null });
  await answer.arrayBuffer();
  return answer.status;
}

/** Nobody may lead yet, and a try may have been made although it failed. */
function put(url: string, path: string): Promise<void> {
  const isDone = async () => [201, 409, 412].includes(await statusOf('PUT', url + path, {}));
  return eventually(isDone, `PUT ${url}${path}`);
}

test('a node returns to its cluster, forwards requests and replicates while the lookup of a dead peer hangs', async () => {
  vi.spyOn(dns, 'lookup').mockImplementation(lookUp as typeof dns.lookup);
  const ports = await freePorts(3);
  const peers = Object.fromEntries(
    ports.map((port, at) => [`n${at + 1}`, `http://n${at + 1}.slow-names.test:${port}`]),
  );
  const directories = await Promise.all(ports.map(() => world.directory()));
  const open = (at: number) =>
    world.openNode(`n${at + 1}`, {
      dataDirectory: directories[at]!,
      listen: `127.0.0.1:${ports[at]}`,
      peers,
      ...access,
    });
  const nodes = await Promise.all([0, 1, 2].map(open));
  const urls = ports.map((port) => `http://127.0.0.1:${port}`);
  for (const url of urls) {
    await put(url, '/notes');
    await eventually(async () => (await statusOf('GET', `${url}/readyz`)) === 200, `${url} is ready`);
  }

  dead = 'n3.slow-names.test';
  await nodes[2]!.close();
  await eventually(async () => hanging.length > 0, 'the dead peer is dialled');
  await nodes[1]!.close();
  await open(1);

  // One of the two nodes is a follower, and passes these requests on over HTTP.
  for (const at of [0, 1]) {
    await put(urls[at]!, `/files-${at}?strategy=single-leader`);
    await put(urls[at]!, `/files-${at}/note/file.json`);
  }
  const replicate = (target: string, continuous: boolean) =>
    statusOf('POST', `${urls[0]}/_replicate`, {
      source: 'files-0',
      target: target.replace('//', '//anna:password@'),
      continuous,
    });
  await eventually(async () => (await replicate(`${peers.n3}/notes`, true)) === 202, 'a replication to n3 begins');
  await eventually(async () => (await replicate(`${peers.n2}/files-1`, false)) === 200, 'one to n2 ends');
  expect(hanging).toHaveLength(1);
}, 60_000);
