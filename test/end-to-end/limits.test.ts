/**
 * The limits of requests in docs/reference/options.md and docs/apps/queries.md are reached with default settings. Requests go to a node that leads neither
 * the cluster nor its region, and their data has to arrive on all nodes.
 *
 * The large sizes and long times take minutes. Only a long run has them, and needs `ulimit -n 20000`.
 */

import { once } from 'node:events';
import { Agent, type IncomingMessage, request } from 'node:http';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { limits } from '../../src/core/config/config.ts';
import { freePorts } from '../network/ports.ts';
import { isLong, skipUnlessLong } from '../runner/cases.ts';
import { waitUntil } from '../support/waiting.ts';
import { openHarness, type TestNode } from './harness.ts';
import { connectTo, readReply } from './raw-http.ts';
import { agreedLeader, createDatabase, regionViewOf, untilStatus } from './single-leader-cluster.ts';

const largeMsMax = 400_000;
const strategies = ['single-leader', 'multi-leader', 'leaderless'];

const harness = openHarness();
const agent = new Agent({ keepAlive: true });
let nodes: readonly TestNode[];
let follower: TestNode;
let databases = 0;

beforeAll(async () => {
  const ports = await freePorts(3);
  const peers = Object.fromEntries(ports.map((port, at) => [`n${at + 1}`, `http://127.0.0.1:${port}`]));
  nodes = await Promise.all(
    ['seoul', 'seoul', 'oregon'].map((region, at) =>
      harness.startNode({ name: `n${at + 1}`, port: ports[at]!, peers, flags: ['--region', region] }),
    ),
  );
  await untilStatus(200, 'POST', `${nodes[2]!.url}/_cluster/promote`, { node: 'n3' });
  const { leader } = await agreedLeader(nodes.slice(0, 2), regionViewOf);
  follower = nodes.find((node) => node !== leader)!;
}, 60_000);

afterAll(async () => {
  agent.destroy();
  await harness.close();
});

interface Sending {
  readonly node?: TestNode;
  readonly headers?: Readonly<Record<string, string>>;
}

/** @param body a stream, or a value for JSON */
async function send(method: string, path: string, body?: unknown, { node = follower, headers }: Sending = {}) {
  const outgoing = request(`${node.url}${path}`, {
    agent,
    method,
    headers: { 'content-type': 'application/json', ...headers },
  });
  if (body instanceof Readable) body.pipe(outgoing);
  else outgoing.end(JSON.stringify(body));
  const [answer] = await once(outgoing, 'response');
  return answer as IncomingMessage;
}

/** The JSON of an answer that reports no error, neither by its status nor in a row. */
async function ask(...asked: Parameters<typeof send>) {
  const answer = await send(...asked);
  const body = await text(answer);
  expect(/"error":.{0,300}/.exec(body)?.[0]).toBeUndefined();
  expect([200, 201]).toContain(answer.statusCode);
  return JSON.parse(body);
}

async function newDatabase(strategy: string, nameLength = 0): Promise<string> {
  databases += 1;
  const name = encodeURIComponent(`db${databases}`.padEnd(nameLength, '$'));
  await createDatabase(nodes, name, `strategy=${strategy}`);
  return `/${name}`;
}

async function untilEverywhere(database: string, documents: number): Promise<void> {
  for (const node of nodes) {
    const hasThem = async () =>
      JSON.parse(await text(await send('GET', database, undefined, { node }))).doc_count === documents;
    await waitUntil(`${node.name} has ${documents} documents`, hasThem, isLong ? 60_000 : undefined);
  }
}

function names(count: number): string[] {
  return Array.from({ length: count }, (_, at) => `k${at}`);
}

function documentOf(bytes: number): { readonly text: string } {
  return { text: 'x'.repeat(bytes - '{"text":""}'.length) };
}

/** A text of so many bytes, each of which takes three characters in a URL. */
function longInUrl(bytes: number): string {
  return encodeURIComponent('é'.repeat(bytes / 2));
}

async function viewRows(database: string, code: string): Promise<number> {
  await ask('PUT', `${database}/one`, {});
  await ask('PUT', `${database}/_design/app`, { views: { all: { map: `function () { ${code} }` } } });
  await untilEverywhere(database, 2);
  return (await ask('GET', `${database}/_design/app/_view/all`)).rows.length;
}

describe.each(strategies)('%s', (strategy) => {
  test('takes the longest names of a database, a document and an attachment together', async () => {
    const database = await newDatabase(strategy, limits.databaseNameLengthMax);
    const document = `${database}/${longInUrl(limits.documentIdBytesMax)}`;
    const attachment = `${document}/${longInUrl(limits.attachmentNameBytesMax)}`;
    const { rev } = await ask('PUT', document, {});
    const content = documentOf(1_000_000);
    await ask('PUT', `${attachment}?rev=${rev}`, content);
    for (const node of nodes)
      await expect
        .poll(async () => (await ask('GET', attachment, undefined, { node })).text.length)
        .toBe(content.text.length);
  });

  test('takes the longest head of a request', async () => {
    const database = await newDatabase(strategy);
    const headers = { 'x-padding': 'x'.repeat(limits.headerBytesMax - 150) };
    await ask('POST', `${database}/_bulk_docs`, { docs: [{}] }, { headers });
    const longer = await send('GET', `${database}?${'x'.repeat(150)}`, undefined, { headers });
    expect(longer.resume().statusCode).toBe(431);
  });

  test('takes the deepest document, alone and among others', async () => {
    const database = await newDatabase(strategy);
    const deepest = names(limits.jsonDepthMax - 1).reduce((inner) => ({ inner }), {});
    await ask('PUT', `${database}/alone`, deepest);
    await ask('POST', `${database}/_bulk_docs`, { docs: [deepest] });
    await untilEverywhere(database, 2);
    expect((await ask('POST', `${database}/_find`, { selector: {} })).docs).toMatchObject([deepest, deepest]);
  });

  test('takes the largest document', async () => {
    const database = await newDatabase(strategy);
    await ask('PUT', `${database}/largest`, documentOf(limits.documentBytesMax));
    await untilEverywhere(database, 1);
  });
});

describe.each(strategies)('large, %s', { timeout: largeMsMax }, (strategy) => {
  beforeEach(skipUnlessLong);

  test('queries have the most conditions, shown fields and fields of an index', async () => {
    const database = await newDatabase(strategy);
    const having = (count: number) => Object.fromEntries(names(count).map((name) => [name, 1]));
    const selector = having(limits.selectorConditionsMax - 1);
    await ask('PUT', `${database}/one`, selector);
    await ask('POST', `${database}/_index`, { index: { fields: names(limits.indexFieldsMax) } });
    await untilEverywhere(database, 2);
    const found = await ask('POST', `${database}/_find`, { selector, fields: names(limits.shownFieldsMax) });
    expect(found.docs).toEqual([having(limits.shownFieldsMax)]);
  });

  test.each([
    ['the most rows', 'for (var n = 0; n < 10000; n++) emit(n, n);', 10_000],
    ['the longest key', 'emit("Xé".repeat(10600));', 1],
    ['the most memory', 'emit("x".repeat(60000000).length);', 1],
    ['the most time', 'for (var end = Date.now() + 4500; Date.now() < end; ); emit(1);', 1],
  ])('queries have a view with %s', async (_what, code, rows) => {
    expect(await viewRows(await newDatabase(strategy), code)).toBe(rows);
  });

  test('functions get the largest document', async () => {
    const database = await newDatabase(strategy);
    await ask('PUT', `${database}/_design/app`, {
      views: { all: { map: 'function (doc) { emit(doc.text.length); }' } },
      validate_doc_update: 'function () {}',
    });
    const largest = documentOf(limits.documentBytesMax);
    const { rev } = await ask('PUT', `${database}/largest`, largest);
    await ask('PUT', `${database}/largest?rev=${rev}`, largest);
    await untilEverywhere(database, 2);
    expect((await ask('GET', `${database}/_design/app/_view/all`)).rows).toHaveLength(1);
  });

  test('two of the largest bodies arrive at once', async () => {
    const database = await newDatabase(strategy);
    const docs = Array(64).fill(documentOf(limits.requestBodyBytesMax / 64 - 10));
    await Promise.all([1, 2].map(() => ask('POST', `${database}/_bulk_docs`, { docs })));
    await untilEverywhere(database, 2 * docs.length);
  });

  test('the most documents are written, read, compared and purged', async () => {
    const database = await newDatabase(strategy);
    const keys = names(limits.bulkDocumentsMax);
    const written: { id: string; rev: string }[] = await ask('POST', `${database}/_bulk_docs`, {
      docs: keys.map((_id) => ({ _id })),
    });
    await untilEverywhere(database, keys.length);
    expect((await ask('POST', `${database}/_all_docs`, { keys })).rows.length).toBe(keys.length);
    expect((await ask('POST', `${database}/_bulk_get`, { docs: keys.map((id) => ({ id })) })).results.length).toBe(
      keys.length,
    );
    const revisions = (count: number) =>
      Object.fromEntries(written.slice(0, count / 2).map(({ id, rev }) => [id, [rev]]));
    expect(await ask('POST', `${database}/_revs_diff`, revisions(limits.comparedRevisionsMax))).toEqual({});
    const { purged } = await ask('POST', `${database}/_purge`, revisions(limits.purgedRevisionsMax));
    expect(purged).toEqual(revisions(limits.purgedRevisionsMax));
  });

  test('the highest limit of revisions is set, and keeps a long history', async () => {
    const database = await newDatabase(strategy);
    const start = limits.clusterRevisionsMax;
    await ask('PUT', `${database}/_revs_limit`, limits.revisionsLimitMax);
    const ids = Array.from({ length: start }, (_, at) => at.toString(16).padStart(32, '0'));
    await ask('POST', `${database}/_bulk_docs`, {
      new_edits: false,
      docs: [{ _id: 'old', _revisions: { start, ids } }],
    });
    await untilEverywhere(database, 1);
    const { rev } = await ask('PUT', `${database}/old?rev=${start}-${ids[0]}`, {});
    for (const node of nodes) {
      await expect
        .poll(async () => (await ask('GET', `${database}/old`, undefined, { node }))._rev, {
          timeout: 30_000,
        })
        .toBe(rev);
      expect((await ask('GET', `${database}/old?revs=true`, undefined, { node }))._revisions.ids.length).toBe(
        start + 1,
      );
    }
  });

  test('the largest body with attachments arrives', async () => {
    const database = await newDatabase(strategy);
    const photoBytes = (limits.attachedBodyBytesMax / 100 - 100) * 0.75;
    function* body() {
      for (let at = 0; at < 100; at += 1) {
        const data = Buffer.alloc(photoBytes, at).toString('base64');
        yield `${at === 0 ? '{"docs":[' : ','}{"_attachments":{"photo":{"content_type":"image/jpeg","data":"${data}"}}}`;
      }
      yield ']}';
    }
    await ask('POST', `${database}/_bulk_docs`, Readable.from(body()));
    await untilEverywhere(database, 100);
  });

  test('the largest attachment arrives', async () => {
    const database = await newDatabase(strategy);
    const film = Readable.from(Array(1_024).fill(Buffer.alloc(limits.attachmentBytesMax / 1_024, 'film')));
    await ask('PUT', `${database}/one/film`, film, { headers: { 'content-type': 'video/mp4' } });
    await untilEverywhere(database, 1);
    const end = await send('GET', `${database}/one/film`, undefined, {
      node: nodes[2]!,
      headers: { range: 'bytes=-4' },
    });
    expect(await text(end)).toBe('film');
  });

  test('almost all connections are long polls, which hear of a write at another node', async () => {
    const database = await newDatabase(strategy);
    const poll = (at: number) =>
      send('GET', `${database}/_changes?feed=longpoll&heartbeat=10000`, undefined, {
        headers: { connection: 'close', 'accept-encoding': at % 2 === 0 ? 'gzip' : 'identity' },
      });
    const heard: Promise<string>[] = [];
    while (heard.length < limits.connectionsMax - 100)
      heard.push(...(await Promise.all(names(100).map((_, at) => poll(at)))).map((answer) => text(answer)));
    await ask('PUT', `${database}/news`, {}, { node: nodes[2]! });
    expect((await Promise.all(heard)).filter((body) => !body.includes('"news"'))).toEqual([]);
  });
});

test('unread answers fill their three quarters of the memory, and arrive whole', {
  timeout: largeMsMax,
}, async (context) => {
  skipUnlessLong(context);
  const database = await newDatabase('single-leader');
  const largest = documentOf(limits.documentBytesMax);
  await ask('PUT', `${database}/largest`, largest);
  await untilEverywhere(database, 1);
  const answers: IncomingMessage[] = [];
  while ((answers.length + 1) * limits.documentBytesMax < 0.75 * limits.answerMemoryBytesMax)
    answers.push(await send('GET', `${database}/largest`));
  for (const answer of answers) expect(JSON.parse(await text(answer)).text.length).toBe(largest.text.length);
});

describe.concurrent('a slow client', { timeout: largeMsMax }, () => {
  beforeEach(skipUnlessLong);
  const almost = 0.85;

  test('takes its time for a head', async () => {
    const socket = await connectTo(follower.port);
    socket.write('GET / HTTP/1.1\r\n');
    await pause(almost * limits.headerTimeMsMax);
    socket.write('Host: localhost\r\n\r\n');
    expect((await readReply(socket))?.status).toBe(200);
    socket.destroy();
  });

  test.each(strategies)('takes its time for a body, %s', async (strategy) => {
    async function* body() {
      yield '{"docs":[{}';
      await pause(almost * limits.requestTimeMsMax);
      yield ']}';
    }
    await ask('POST', `${await newDatabase(strategy)}/_bulk_docs`, Readable.from(body()));
  });

  test('takes its time for an answer', async () => {
    const database = await newDatabase('single-leader');
    await ask('PUT', `${database}/largest`, documentOf(limits.documentBytesMax));
    const answer = await send('GET', `${database}/largest`);
    await pause(almost * limits.answerTimeMsMax);
    expect((await text(answer)).length).toBeGreaterThan(limits.documentBytesMax);
  });

  test('gets a heartbeat on an idle feed, which stays open', async ({ expect }) => {
    const database = await newDatabase('single-leader');
    const answer = await send('GET', `${database}/_changes?feed=continuous&heartbeat=true`);
    const parts: string[] = [];
    answer.on('data', (part) => parts.push(String(part)));
    await pause(almost * limits.changesHeartbeatMsDefault);
    expect(parts).toEqual([]);
    await once(answer, 'data');
    expect(parts).toEqual(['\n']);
    await ask('PUT', `${database}/news`, {});
    await expect.poll(() => parts.join('')).toContain('"news"');
    answer.destroy();
  });

  test('hears of a change at the end of a long poll', async () => {
    const database = await newDatabase('single-leader');
    const answer = await send('GET', `${database}/_changes?feed=longpoll`);
    await pause(almost * limits.changesTimeoutMsDefault);
    await ask('PUT', `${database}/news`, {});
    expect(await text(answer)).toContain('"news"');
  });
});
