/**
 * The law: wherever a connection is reset, closed, half-closed or stalled,
 *
 * 1. no node ends or reports a defect,
 * 2. every acknowledged write is stored, and whatever is stored is exactly what was sent,
 * 3. a client that only stalls gets all answers that need no peer,
 * 4. the node gives the connection up.
 *
 * All bytes pass faulty-relay.ts: those of clients with and without TLS, of editors, and of the nodes' streams to each other.
 */

import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import * as fc from 'fast-check';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { createAuthority } from '../network/certificates.ts';
import { freePorts } from '../network/ports.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { anyFault, type Fault, type FaultyRelay, openFaultyRelay } from './faulty-relay.ts';
import { openHarness, type TestNode } from './harness.ts';
import { openEditor } from './live-editors.ts';
import { figuresMissing, openSockets } from './process-figures.ts';
import { jsonRequest, rawRequest } from './raw-http.ts';
import { strategies } from './rolling-clients.ts';
import { createDatabase, untilStatus } from './single-leader-cluster.ts';

const visitCount = sizeOfRun(400, 1_200);
const clientCount = 8;
const seed = fc.readConfigureGlobal().seed ?? Date.now();

const harness = openHarness();
afterAll(() => harness.close());

/** The content of the document or attachment with this id. Every id has its own. */
function contentOf(id: string): string {
  const length = Number(id.split('-').at(-1));
  const block = createHash('sha256').update(id).digest('base64');
  return block.repeat(Math.ceil(length / block.length)).slice(0, length);
}

const get = (path: string, ...headers: string[]) => rawRequest('GET', path, headers, '');
const upgrade = (protocol: string) => ['Connection: Upgrade', `Upgrade: ${protocol}`];

/** Requests whose answers end by themselves and leave the connection open. */
const ordinaryRequests = {
  welcome: () => get('/'),
  document: (path: string, text: string) => jsonRequest('PUT', path, JSON.stringify({ text })),
  attachment: (path: string, text: string) =>
    rawRequest('PUT', `${path}/text`, [`Content-Length: ${text.length}`], text),
  expecting: (path: string, text: string) =>
    rawRequest('PUT', `${path}/text`, [`Content-Length: ${text.length}`, 'Expect: 100-continue'], text),
  chunked: (path: string, text: string) => {
    const chunks = (text.match(/.{1,7000}/g) ?? []).map((part) => `${part.length.toString(16)}\r\n${part}\r\n`);
    return rawRequest('PUT', `${path}/text`, ['Transfer-Encoding: chunked'], `${chunks.join('')}0\r\n\r\n`);
  },
  download: () => get('/pages/large/text'),
  compressed: () => get('/pages/_all_docs?include_docs=true&attachments=true', 'Accept-Encoding: gzip'),
  declinedUpgrade: () => get('/', ...upgrade('h2c')),
};

/** Requests that keep their connection, or end it. */
const lastRequests = {
  feed: get('/multi-leader/_changes?feed=continuous&include_docs=true&heartbeat=10'),
  longPoll: get('/pages/_changes?feed=longpoll&since=now'),
  editor: get(
    '/pages/_collaborate/visited',
    ...[...upgrade('websocket'), 'Sec-WebSocket-Version: 13', 'Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA=='],
  ),
  peer: get('/_peer', ...upgrade('tercet-peer/3')),
  tunnel: rawRequest('CONNECT', 'localhost:80', [], ''),
  noHttp: Buffer.from('\0\r\n\r\n'),
};

const keyOf = <T extends object>(table: T) => fc.constantFrom(...(Object.keys(table) as (keyof T)[]));

/** A stream that lasts gets its next fault only with its next connection. It stalls in the pause before each. */
const anyEnd = (bytes: Parameters<typeof anyFault>[0]) => anyFault(bytes).filter(({ kind }) => kind !== 'stall');

const anyVisit = fc.record({
  isTls: fc.constantFrom(false, false, true),
  welcomes: fc.constantFrom(0, 0, 1, 2, 30, 100),
  requests: fc.array(
    fc.record({
      kind: keyOf(ordinaryRequests),
      database: fc.constantFrom('multi-leader', ...strategies),
      bytes: fc.constantFrom(1, 300, 300, 20_000, 100_000),
    }),
    { maxLength: 3 },
  ),
  last: fc.option(keyOf(lastRequests), { nil: undefined, freq: 2 }),
  fault: anyFault({ min: 8, max: 30_000 }),
});
type Visit = typeof anyVisit extends fc.Arbitrary<infer T> ? T : never;

function requestsOf({ last, requests, welcomes }: Visit, visit: number): readonly Buffer[] {
  return [
    ...Array.from({ length: welcomes }, ordinaryRequests.welcome),
    ...requests.map(({ bytes, database, kind }, at) => {
      const id = `${visit}-${at}-${bytes}`;
      return ordinaryRequests[kind](`/${database}/${id}`, contentOf(id));
    }),
    ...(last === undefined ? [] : [lastRequests[last]]),
  ];
}

/** Other strategies write over the peers' connections, whose faults may cut an answer. */
function needsAllAnswers({ fault, last, requests }: Visit): boolean {
  return fault.kind === 'stall' && last === undefined && requests.every(({ database }) => database === 'multi-leader');
}

/** Sends all requests at once, closes its half when `answerCount` answers have begun, and gives what came back. */
function converse(socket: Socket, requests: readonly Buffer[], answerCount: number): Promise<string> {
  let received = '';
  socket.setEncoding('latin1').write(Buffer.concat(requests));
  if (answerCount === 0) socket.end();
  socket.on('data', (text: string) => {
    received += text;
    if (socket.writable && statusesIn(received).length >= answerCount) socket.end();
  });
  // The fault's reset shows as a missing answer.
  socket.on('error', () => socket.destroy());
  return new Promise((resolve) => socket.on('close', () => resolve(received)));
}

function statusesIn(received: string): readonly string[] {
  return received.match(/HTTP\/1\.1 (?!100)\d{3} /g) ?? [];
}

/** Gives the faults one after the other, and none once the list is empty. */
async function relayWith(port: number, faults: Fault[]): Promise<FaultyRelay> {
  const relay = await openFaultyRelay(port, () => faults.shift());
  onTestFinished(() => relay.close());
  return relay;
}

async function startCluster(peerFaults: Fault[]) {
  const authority = createAuthority(await harness.temporaryDirectory());
  const ports = await freePorts(3);
  const relays = await Promise.all(ports.map((port) => relayWith(port, peerFaults)));
  // One node is reached with TLS, so both kinds of stream break.
  const urls = relays.map(({ port }, at) => `${at === 1 ? 'https' : 'http'}://127.0.0.1:${port}`);
  const peers = Object.fromEntries(urls.map((url, at) => [`n${at + 1}`, url]));
  const nodes = await Promise.all(
    ports.map((port, at) => {
      const name = `n${at + 1}`;
      const { cert, key } = authority.issue(name);
      const flags = ['--tls-cert', cert, '--tls-key', key, '--tls-ca', authority.ca, '--tls-optional', 'on'];
      return harness.startNode({ name, port, peers, flags });
    }),
  );
  return { ca: readFileSync(authority.ca), nodes, relays };
}

interface Stored {
  readonly _id: string;
  readonly text?: string;
  readonly _attachments?: { readonly text: { readonly data: string } };
}

/** The paths of all documents at a node, after their contents were checked. */
async function checkedPaths({ url }: TestNode): Promise<readonly string[]> {
  const paths: string[] = [];
  for (const database of strategies) {
    const { json } = await untilStatus(200, 'GET', `${url}/${database}/_all_docs?include_docs=true&attachments=true`);
    for (const { doc } of json.rows as { doc: Stored }[]) {
      const content = doc.text ?? atob(doc._attachments?.text.data ?? '');
      expect(content === contentOf(doc._id), `the content of ${database}/${doc._id}`).toBe(true);
      paths.push(`${database}/${doc._id}`);
    }
  }
  return paths;
}

test(`faults of connections end no node and change no bytes (TERCET_SEED=${seed})`, {
  timeout: 180_000,
}, async () => {
  const sample = <T>(arbitrary: fc.Arbitrary<T>, numRuns: number) => fc.sample(fc.noBias(arbitrary), { numRuns, seed });
  const peerFaults: Fault[] = [];
  const { ca, nodes, relays } = await startCluster(peerFaults);
  const [first] = nodes as [TestNode];
  for (const strategy of strategies) await createDatabase(nodes, strategy, `strategy=${strategy}`);
  await createDatabase(nodes, 'pages', 'strategy=multi-leader');
  const large = {
    _attachments: { text: { content_type: 'text/plain', data: btoa(contentOf('large-200000')) } },
  };
  await untilStatus(201, 'PUT', `${first.url}/pages/large`, large);

  peerFaults.push(...(await sample(anyEnd({ min: 64, max: 500_000 }), 60)));
  for (const relay of relays) relay.cut();
  const editorFaults = await sample(anyEnd({ min: 100, max: 2_000 }), 30);
  const editorRelay = await relayWith(first.port, editorFaults);
  const editors = [1, 2].map(() => openEditor(`http://127.0.0.1:${editorRelay.port}`, 'pages', 'typed'));
  for (const editor of editors) onTestFinished(() => editor.close());

  const visits = (await sample(anyVisit, visitCount)).entries();
  const acknowledged: string[] = [];
  const visitorRelays: FaultyRelay[] = [];
  const visitAll = async () => {
    const faults: Fault[] = [];
    const relay = await relayWith(first.port, faults);
    visitorRelays.push(relay);
    for (const [at, visit] of visits) {
      faults.push(visit.fault);
      editors[at % 2]!.text.insert(0, `${at} `);
      const address = { host: '127.0.0.1', port: relay.port, noDelay: true };
      const requests = requestsOf(visit, at);
      // Every other client closes its half at once, and a long poll has no answer to wait for.
      const answerCount = at % 2 === 0 ? 0 : requests.length - Number(visit.last === 'longPoll');
      const socket = visit.isTls ? connectTls({ ...address, ca }) : connect(address);
      const received = await converse(socket, requests, answerCount);
      for (const [, id, place] of received.matchAll(/"ok":true,"id":"(\d+-(\d+)-\d+)"/g))
        acknowledged.push(`${visit.requests[Number(place)]!.database}/${id}`);
      if (needsAllAnswers(visit)) expect(statusesIn(received), JSON.stringify(visit)).toHaveLength(requests.length);
    }
  };
  const visiting = Promise.all(Array.from({ length: clientCount }, visitAll));
  // The end of a node explains every other failure.
  await visiting.finally(() => {
    for (const node of nodes) expect(node.output()).not.toMatch(/"level":(50|60|"error"|"fatal")|^ +at /m);
  });
  peerFaults.length = 0;
  editorFaults.length = 0;

  const struckAt = (all: readonly FaultyRelay[]) => all.reduce((sum, relay) => sum + relay.struck(), 0);
  expect(struckAt(visitorRelays)).toBeGreaterThan(visitCount / 3);
  expect(struckAt(relays)).toBeGreaterThan(5);
  expect(editorRelay.struck()).toBeGreaterThan(2);
  expect(acknowledged.length).toBeGreaterThan(50);
  for (const node of nodes) {
    const missing = async () => {
      const stored = new Set(await checkedPaths(node));
      return acknowledged.filter((path) => !stored.has(path));
    };
    await expect.poll(missing, { interval: 500 }).toEqual([]);
    const numbers = async () => {
      const { json } = await untilStatus(200, 'GET', `${node.url}/pages/typed`);
      return (String(json.text).match(/\d+/g) ?? []).map(Number).sort((a, b) => a - b);
    };
    await expect.poll(numbers).toEqual(Array.from({ length: visitCount }, (_, at) => at));
  }
  // A few streams and kept connections of peers remain.
  if (!figuresMissing) await expect.poll(() => openSockets(first.pid)).toBeLessThan(40);
});
