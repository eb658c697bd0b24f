/** Clients that break HTTP in the middle of a request: each gets one answer, at once, and the connection ends. */

import { createConnection } from 'node:net';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startTestApp, type TestApp } from '../conformance/http-app.ts';

let app: TestApp;

beforeAll(async () => {
  app = await startTestApp({ admins: { anna: 'secret' }, limits: { requestBodyBytesMax: 1_000 } });
  await app.request('PUT', '/db', undefined, authorization);
});

afterAll(async () => {
  expect(app.defects).toEqual([]);
  await app.close();
});

/** Proving a password takes a moment, in which nobody reads the body yet. */
const authorization = { authorization: `Basic ${btoa('anna:secret')}` };
const head = `Host: localhost\r\nAuthorization: ${authorization.authorization}\r\nTransfer-Encoding: chunked`;

/** Sends the parts one after the other, each when the one before it has been read, and gives all that comes back. */
async function send(...parts: string[]): Promise<string> {
  const accepted = new Promise<{ bytesRead: number }>((resolve) => app.server.once('connection', resolve));
  const client = createConnection({ host: '127.0.0.1', port: app.port, noDelay: true, allowHalfOpen: true });
  let answers = '';
  client.setEncoding('latin1').on('data', (text: string) => {
    answers += text;
  });
  client.on('error', () => undefined);
  const ended = new Promise((resolve) => client.once('end', resolve).once('close', resolve));
  const socket = await accepted;
  let sent = 0;
  for (const part of parts) {
    client.write(part);
    sent += part.length;
    await expect.poll(() => socket.bytesRead, { interval: 5 }).toBeGreaterThanOrEqual(sent);
  }
  await ended;
  client.destroy();
  return answers;
}

const statuses = (answers: string) => [...answers.matchAll(/HTTP\/1\.1 (\d+)/g)].map(([, status]) => status);

test.each([
  ['PUT /db/x', 'application/json'],
  ['POST /db/_bulk_docs', 'application/json'],
  ['POST /db/_all_docs', 'application/json'],
  ['PUT /db/x/file', 'text/plain'],
  ['PUT /db/x', 'multipart/related; boundary=b'],
])('%s as %s whose chunks are malformed is 400, wherever they begin to be', async (request, type) => {
  const begun = `${request} HTTP/1.1\r\n${head}\r\nContent-Type: ${type}\r\n\r\n`;
  for (const parts of [[`${begun}ZZ\r\n`], [begun, 'ZZ\r\n'], [begun, '2\r\n{"\r\n', 'ZZ\r\n', 'ZZ\r\n']]) {
    const answers = await send(...parts);
    expect(statuses(answers)).toEqual(['400']);
    expect(answers).toContain('Tercet-Write: did_not_happen');
  }
  expect((await app.request('GET', '/db/x', undefined, authorization)).status).toBe(404);
});

test('a request that needs no body is answered before the connection ends', async () => {
  expect(statuses(await send(`GET /db HTTP/1.1\r\n${head}\r\n\r\nZZ\r\n`))).toEqual(['200']);
});

test('what is malformed behind a refusal gets no answer of its own', async () => {
  const large = `${(2_000).toString(16)}\r\n${'x'.repeat(2_000)}\r\n`;
  const begun = `PUT /db/x HTTP/1.1\r\n${head}\r\n\r\n`;
  expect(statuses(await send(begun, large, 'ZZ\r\n'))).toEqual(['413']);
});

test('requests before the malformed one have their answers first', async () => {
  const whole = `GET /db HTTP/1.1\r\n${head.replace(/\r\nTransfer.*/, '')}\r\n\r\n`;
  const answers = await send(`${whole}${whole}PUT /db/x HTTP/1.1\r\n${head}\r\n\r\nZZ\r\n`);
  expect(statuses(answers)).toEqual(['200', '200', '400']);
});
