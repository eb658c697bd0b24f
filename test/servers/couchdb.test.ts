/** Lasting replications to and from a real CouchDB, directly and through a proxy with random faults. */

import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { couchdb, couchdbAdmin } from '../../bench/couchdb.ts';
import type { RunningNode } from '../../bench/systems.ts';
import type { TercetNode } from '../../src/node.ts';
import { anyProxyFaults, checkFaultyReplication, openFastNode } from '../conformance/faulty-replication.ts';
import { type Double, startProxy } from '../conformance/remote-double.ts';
import { contentOf, fillWithEverything, ok, openWorld } from '../conformance/replication-world.ts';
import { casesOfRun } from '../runner/cases.ts';

const isInstalled = (process.env.PATH ?? '').split(delimiter).some((folder) => existsSync(join(folder, 'couchdb')));
const world = openWorld();
let server: RunningNode;
let asAdmin: Double;
/** Its clock is fast, so that retries take no long time. A large write could miss its timeout there. */
let runner: TercetNode;
let node: TercetNode;

beforeAll(async () => {
  if (!isInstalled) return;
  [server, runner, node] = await Promise.all([
    couchdb().start(await world.directory()),
    openFastNode(),
    world.openNode('plain'),
  ]);
  asAdmin = await startProxy(new URL(server.url).origin, ({ headers }) => {
    headers.authorization = `Basic ${btoa(couchdbAdmin)}`;
    return 'forward';
  });
});

afterAll(async () => {
  await Promise.all([runner?.close(), asAdmin?.close(), server?.stop()]);
  await world.close();
});

describe('a real CouchDB', async () => {
  const reason = 'needs the program couchdb, which .ci/run installs from conda-forge';
  const kinds = casesOfRun(['push', 'pull'], ['remote to remote']).flatMap((direction) =>
    casesOfRun([true], [false, true, false]).map((continuous) => ({ direction, continuous })),
  );
  const drawn = await fc.sample(fc.noBias(anyProxyFaults), { numRuns: kinds.length });

  test.for(kinds.map((kind, index) => ({ ...kind, faults: drawn[index]! })))(
    'behind a proxy with random faults, every document arrives or is named: %j',
    (run, { skip }) => {
      skip(!isInstalled, reason);
      return checkFaultyReplication({ runner, remote: asAdmin.url }, run);
    },
  );

  test('keeps its own side of a conflict while it refuses the merge', async ({ skip }) => {
    skip(!isInstalled, reason);
    const [here, there] = [`${node.url}/merging`, `${asAdmin.url}/strict`];
    const replicate = (source: string, target: string) =>
      ok(node.url, 'POST', '/_replicate', { source, target, doc_ids: ['a'] });
    await ok(here, 'PUT', '?strategy=multi-leader&resolver=merge');
    await ok(there, 'PUT', '');
    const validate_doc_update = 'function (doc) { if (doc.text) throw { forbidden: "No texts." }; }';
    await ok(there, 'PUT', '/_design/v', { validate_doc_update });
    await ok(there, 'PUT', '/a', { title: 'tea' });
    await ok(here, 'PUT', '/a', { _rev: (await ok(here, 'PUT', '/a', {})).rev, text: 'hot' });
    await replicate(there, here);
    await expect.poll(() => ok(here, 'GET', '/a')).toMatchObject({ text: 'hot', title: 'tea' });
    expect(await replicate(here, there)).toMatchObject({ missing: { documents: [{ id: 'a' }] } });
    expect(await ok(there, 'GET', '/a')).toMatchObject({ title: 'tea' });
  });

  test('gives back what it got, and a document that it refuses is named', async ({ skip }) => {
    skip(!isInstalled, reason);
    const here = `${node.url}/here`;
    await ok(here, 'PUT', '');
    await fillWithEverything(here);
    const putText = (id: string, bytes: number) =>
      ok(here, 'PUT', `/${id}/file`, randomBytes(bytes / 2).toString('hex'));
    await putText('text', 400_000);
    const content = await contentOf(here);
    await putText('large', 4_000_000);
    await ok(asAdmin.url, 'PUT', '/_node/_local/_config/chttpd/max_http_request_size', '1000000');
    const replicate = (source: string, target: string) =>
      ok(node.url, 'POST', '/_replicate', { source, target, create_target: true });
    expect(await replicate('here', `${server.url}/there`)).toMatchObject({
      missing: { documents: [{ id: 'large', reason: expect.stringContaining('413') }] },
    });
    await replicate(`${server.url}/there`, 'back');
    expect(await contentOf(`${node.url}/back`)).toEqual(content);
  });
});
