/** Clients that ask for much and read little: what waits for them is bounded, and nobody else notices. */

import { createConnection, type Socket } from 'node:net';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { startTestApp, type TestApp } from './http-app.ts';

/** More than a system keeps of what was not read, for one connection. */
const largeBytes = 7_900_000;

let app: TestApp;
let clients: Socket[] = [];

beforeAll(async () => {
  app = await startTestApp({
    limits: { documentBytesMax: 8_000_000, answerMemoryBytesMax: 30_000_000, answerTimeMsMax: 60_000 },
  });
  await app.request('PUT', '/db');
  const text = 'x'.repeat(largeBytes);
  expect((await app.request('PUT', '/db/large', { text })).status).toBe(201);
  expect((await app.request('PUT', '/db/small', {})).status).toBe(201);
});

afterAll(async () => {
  expect(app.defects).toEqual([]);
  await app.close();
});

function silentClient({ port }: TestApp, path: string, times = 1): Socket {
  const client = createConnection({ host: '127.0.0.1', port });
  client.on('error', () => undefined);
  client.pause();
  client.write(`GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`.repeat(times));
  clients.push(client);
  return client;
}

function leave(): void {
  for (const client of clients) client.destroy();
  clients = [];
}

async function read(client: Socket, bytesMin: number): Promise<number> {
  let bytes = 0;
  for await (const chunk of client) {
    bytes += (chunk as Buffer).length;
    if (bytes >= bytesMin) break;
  }
  return bytes;
}

test('a request that was sent ahead begins when the answer before it is taken, and each is answered', async () => {
  const reads = vi.spyOn(app.databases.get('db'), 'read');
  const client = silentClient(app, '/db/large', 5);
  await expect.poll(() => reads.mock.calls.length).toBeGreaterThan(0);
  for (let round = 0; round < 10; round += 1) {
    expect((await app.request('GET', '/db/small')).status).toBe(200);
  }
  expect(reads.mock.calls.filter(([id]) => id === 'large')).toHaveLength(1);
  expect(await read(client, 5 * largeBytes)).toBeGreaterThan(5 * largeBytes);
  expect(reads.mock.calls.filter(([id]) => id === 'large')).toHaveLength(5);
  reads.mockRestore();
  leave();
});

test('thousands of requests sent ahead are all answered, in their order', async () => {
  const client = createConnection({ host: '127.0.0.1', port: app.port });
  const ids = Array.from({ length: 3_000 }, (_, n) => `missing-${n}`);
  client.write(ids.map((id) => `GET /db?id=${id} HTTP/1.1\r\nHost: localhost\r\n\r\n`).join(''));
  client.write('GET /db/small HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n');
  let text = '';
  for await (const chunk of client.setEncoding('latin1')) text += chunk;
  expect(text.match(/HTTP\/1\.1 200 OK/g)).toHaveLength(ids.length + 1);
  expect(text.split('HTTP/1.1 ').at(-1)).toContain('"_id":"small"');
});

test('who has read nothing for longest makes room for others, and the operator is told', async () => {
  const silent = Array.from({ length: 12 }, () => silentClient(app, '/db/large'));
  const closed = silent.map((client) => new Promise((resolve) => client.once('close', resolve)));
  for (const client of silent) client.on('data', () => undefined).pause();
  await expect.poll(() => app.warnings).not.toEqual([]);
  expect(app.warnings[0]).toEqual({
    message: 'cut off clients that do not read their answers',
    fields: { connections: expect.any(Number), client: '127.0.0.1' },
  });
  const reading = silentClient(app, '/db/large');
  expect(await read(reading, largeBytes)).toBeGreaterThan(largeBytes);
  for (const client of silent) client.resume();
  leave();
  await Promise.all(closed);
});

test.each(['/db/large', '/db/_all_docs?include_docs=true', '/db/_changes?include_docs=true&feed=continuous'])(
  'a client that takes nothing of %s is cut off in the end',
  async (path) => {
    const shortTimeoutApp = await startTestApp({ limits: { answerTimeMsMax: 50 } });
    await shortTimeoutApp.request('PUT', '/db');
    await shortTimeoutApp.request('PUT', '/db/large', { text: 'x'.repeat(largeBytes) });
    const accepted = new Promise<Socket>((resolve) => shortTimeoutApp.server.once('connection', resolve));
    silentClient(shortTimeoutApp, path);
    const socket = await accepted;
    await expect.poll(() => socket.destroyed).toBe(true);
    await expect.poll(() => shortTimeoutApp.warnings).toHaveLength(1);
    leave();
    expect(shortTimeoutApp.defects).toEqual([]);
    await shortTimeoutApp.close();
  },
);

test.each(['/news/_changes?since=now', '/_db_updates?since=now'])(
  'long polls of %s that only wait stay open, also while silent clients fill the memory',
  async (path) => {
    await app.request('PUT', '/news');
    const url = `http://127.0.0.1:${app.port}${path}&feed=longpoll&heartbeat=1000`;
    const polls = await Promise.all(Array.from({ length: 250 }, () => fetch(url)));
    const heard = Promise.all(polls.map((poll) => poll.text().catch(() => 'cut off')));
    const warnings = app.warnings.length;
    for (let client = 0; client < 6; client += 1) silentClient(app, '/db/large');
    await expect.poll(() => app.warnings.length).toBeGreaterThan(warnings);
    await app.request('POST', '/news', {});
    expect((await heard).filter((text) => text.includes('"seq"')).length).toBe(polls.length);
    leave();
  },
);

describe('on a machine where each read uses up a time slice', () => {
  const [crowd, chapterBytes, chaptersInLimit] = [60, 500_000, 10];

  /** Counts the answers that have read a chapter and have not ended, because each of them holds its last one. */
  async function slowBook(answerMemoryBytesMax: number) {
    const book = await startTestApp({ limits: { documentBytesMax: 2 * chapterBytes, answerMemoryBytesMax } });
    onTestFinished(async () => {
      leave();
      await book.close();
      expect(book.defects).toEqual([]);
    });
    await book.request('PUT', '/db');
    for (const id of 'abc') await book.request('PUT', `/db/${id}`, { text: 'x'.repeat(chapterBytes) });
    const answers = { begun: new Set(), holding: new Set(), holdingMax: 0 };
    async function* slowly<Batch>(batches: AsyncIterable<Batch>): AsyncIterable<Batch> {
      try {
        for await (const batch of batches) {
          Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 6);
          answers.begun.add(batches);
          answers.holdingMax = Math.max(answers.holdingMax, answers.holding.add(batches).size);
          yield batch;
        }
      } finally {
        answers.holding.delete(batches);
      }
    }
    const database = book.databases.get('db');
    const [changes, allDocuments] = [database.changes.bind(database), database.allDocuments.bind(database)];
    vi.spyOn(database, 'changes').mockImplementation((query) => slowly(changes(query)));
    vi.spyOn(database, 'allDocuments').mockImplementation((query) => slowly(allDocuments(query)));
    return { answers, book };
  }

  describe.each(['/db/_changes?include_docs=true', '/db/_all_docs?include_docs=true'])('%s', (path) => {
    test('holds no more documents for a silent crowd than the limit has room for', async () => {
      const { answers, book } = await slowBook(chaptersInLimit * chapterBytes);
      for (let client = 0; client < crowd; client += 1) silentClient(book, path);
      await expect.poll(() => answers.begun.size).toBe(crowd);
      expect(answers.holdingMax).toBeLessThanOrEqual(chaptersInLimit);
    });

    test('gives all documents to a crowd that reads, within the limit', async () => {
      const { book } = await slowBook(2 * crowd * chapterBytes);
      const chapters = async () =>
        (await (await fetch(`http://127.0.0.1:${book.port}${path}`)).text()).match(/"text"/g);
      for (const found of await Promise.all(Array.from({ length: crowd }, chapters))) expect(found).toHaveLength(3);
    });
  });
});
