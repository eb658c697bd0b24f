/** Replications whose other end misbehaves: the node says so, gives up or goes on trying, and its other clients notice nothing. */

import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { freePorts } from '../network/ports.ts';
import { waitUntil } from '../support/waiting.ts';
import { allBehaviours, type Behaviour, type EvilServer, startEvilServer } from './evil-server.ts';
import { openHarness, type TestNode } from './harness.ts';
import { type Neighbour, startNeighbour } from './neighbour.ts';
import { figuresMissing, openSockets, peakResidentBytes, residentBytes } from './process-figures.ts';
import { jsonRequest, sendRaw } from './raw-http.ts';

const peakGrowthBytesMax = 500_000_000;

const harness = openHarness();
let node: TestNode;
let neighbour: Neighbour;
let evil: EvilServer;
let quietSockets: number;
let quietBytes: number;

beforeAll(async () => {
  evil = await startEvilServer();
  node = await harness.startNode();
  neighbour = await startNeighbour(node.url);
  await neighbour.untilRounds(20);
  for (const name of ['source', 'target']) expect((await ask('PUT', `/${name}`)).status).toBe(201);
  expect((await ask('PUT', '/source/doc', { a: 1 })).status).toBe(201);
  if (!figuresMissing) {
    quietSockets = openSockets(node.pid);
    quietBytes = residentBytes(node.pid);
  }
});
afterEach(async () => {
  await neighbour.untilRounds(3);
  expect(neighbour.complaints).toEqual([]);
});
afterAll(async () => {
  await neighbour.stop();
  await harness.close();
  await evil.close();
});

type Reply = { readonly status: number; readonly json: Readonly<Record<string, unknown>> };

/** On a connection of its own: one that is kept would be counted as one that the node did not let go of. */
async function ask(method: string, path: string, body: object = {}): Promise<Reply> {
  const reply = await sendRaw(node.port, jsonRequest(method, path, JSON.stringify(body)));
  if (reply?.json === undefined) throw new Error(`${method} ${path}: ${JSON.stringify(reply)}`);
  return { status: reply.status, json: reply.json };
}

/** Those whose reply never ends keep a one-shot replication waiting, so they are met by continuous ones below. */
const waiting: readonly Behaviour[] = ['silent', 'trickles'];
const answering = allBehaviours.filter((behaviour) => !waiting.includes(behaviour));

test('a source that misbehaves ends a one-shot replication, with a reason', async () => {
  const failing = answering.filter((behaviour) => behaviour !== 'wrongDocuments');
  await Promise.all(
    failing.map(async (behaviour) => {
      const reply = await ask('POST', '/_replicate', { source: evil.url(behaviour), target: 'target' });
      expectFailure(behaviour, reply);
    }),
  );
});

test('of a source’s documents those that can be kept are kept, and the others counted', async () => {
  // This server forgets checkpoints, so with them the documents would be read and counted three times.
  const request = { source: evil.url('wrongDocuments'), target: 'target', use_checkpoints: false };
  const reply = await ask('POST', '/_replicate', request);
  expect(reply).toMatchObject({
    status: 200,
    json: { history: [{ docs_read: 4, docs_written: 1, doc_write_failures: 3 }] },
  });
  expect((await ask('GET', '/target/other')).status).toBe(200);
});

test('a target that misbehaves ends a one-shot replication, with a reason', async () => {
  await Promise.all(
    answering.map(async (behaviour) => {
      const reply = await ask('POST', '/_replicate', { source: 'source', target: evil.url(behaviour) });
      // One that says {} to everything lacks nothing.
      if (behaviour.startsWith('wrong')) expect(reply).toMatchObject({ status: 200, json: { ok: true } });
      else expectFailure(behaviour, reply);
    }),
  );
});

test('an end that speaks no HTTP, or is not there at all, ends a one-shot replication', async () => {
  const [port] = await freePorts(1);
  const urls = [evil.noiseUrl, `http://127.0.0.1:${port}/nobody`];
  const requests = urls.flatMap((url) => [
    { source: url, target: 'target' },
    { source: 'source', target: url },
  ]);
  await Promise.all(
    requests.map(async (request) => {
      expectFailure(JSON.stringify(request), await ask('POST', '/_replicate', request));
    }),
  );
});

function expectFailure(what: string, { status, json }: Reply): void {
  const text = `${what}: ${status} ${JSON.stringify(json)}`;
  expect(json, text).toEqual({ error: expect.any(String), reason: expect.stringMatching(/./) });
  expect(status, text).toBeGreaterThanOrEqual(400);
  expect(status, text).not.toBe(500);
}

test('continuous replications keep trying, say what is wrong, and let go of everything when cancelled', async () => {
  const requests = allBehaviours.flatMap((behaviour) => [
    { source: evil.url(behaviour), target: 'target', continuous: true },
    { source: 'source', target: evil.url(behaviour), continuous: true },
  ]);
  for (const request of requests) expect((await ask('POST', '/_replicate', request)).status).toBe(202);
  await waitUntil('those that answered wrongly are shown as crashing, with the error', async () => {
    const { jobs } = (await ask('GET', '/_scheduler/jobs?limit=100')).json;
    const crashing = (jobs as { info: { error?: string } }[]).filter((job) => job.info.error !== undefined);
    return crashing.length >= 2 * (answering.length - 2);
  });
  expect(evil.connections()).toBeGreaterThanOrEqual(2 * waiting.length);
  await neighbour.untilRounds(50);
  for (const request of requests) {
    expect((await ask('POST', '/_replicate', { ...request, cancel: true })).status).toBe(200);
  }
  expect((await ask('GET', '/_scheduler/jobs')).json).toMatchObject({ total_rows: 0 });
  await waitUntil('no connection is left', () => evil.connections() === 0);
});

test('documents that ask for hopeless replications show it, and go when they are deleted', async () => {
  const bodies = allBehaviours.map((behaviour) => ({ source: evil.url(behaviour), target: 'target' }));
  const written: { id: string; rev: string }[] = [];
  for (const body of bodies) {
    const { status, json } = await ask('POST', '/_replicator', body);
    expect(status).toBe(201);
    written.push(json as unknown as { id: string; rev: string });
  }
  await waitUntil('they are tried', async () => {
    const { docs } = (await ask('GET', '/_scheduler/docs?limit=100')).json;
    const states = (docs as { state: string }[]).map((doc) => doc.state);
    return states.filter((state) => /crashing|failed/.test(state)).length >= answering.length - 1;
  });
  for (const { id } of written) {
    const { json } = await ask('GET', `/_replicator/${id}`);
    expect((await ask('DELETE', `/_replicator/${id}?rev=${json._rev}`)).status).toBe(200);
  }
  await waitUntil('no connection is left', () => evil.connections() === 0);
});

// skip: where the system does not say what a process holds
test.skipIf(figuresMissing)('after all this neither memory nor sockets are kept', async () => {
  await waitUntil('sockets are back to where they were', () => openSockets(node.pid) <= quietSockets + 2);
  expect(peakResidentBytes(node.pid) - quietBytes).toBeLessThan(peakGrowthBytesMax);
  expect(node.output()).not.toContain('defect');
});
