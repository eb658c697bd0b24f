/** Requests that ask for another protocol than HTTP/1.1. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { startTestApp, type TestApp } from '../conformance/http-app.ts';

const h2c = 'Host: localhost\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABk\r\n';
const last = 'GET /db/a HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n';
const statusesIn = (answers: string) => answers.match(/(?<=HTTP\/1\.1 )\d{3}/g);

let app: TestApp;
beforeAll(async () => {
  app = await startTestApp();
  await app.request('PUT', '/db');
  await app.request('PUT', '/db/large', { text: 'x'.repeat(5_000_000) });
});
afterAll(() => app.close());

test('a request for HTTP/2 is answered as if it had not asked, and neither its body nor the next request is lost', async () => {
  const write = `PUT /db/a HTTP/1.1\r\n${h2c}Content-Length: 11\r\n\r\n{"n":"one"}`;
  const answers = await app.raw(`${write}GET /db HTTP/1.1\r\n${h2c}\r\n${last}`);
  expect(statusesIn(answers)).toEqual(['201', '200', '200']);
  expect(answers).toContain('"n":"one"');
});

test('an unreadable request behind one for HTTP/2 is refused as unreadable', async () => {
  const answers = await app.raw(`GET /db HTTP/1.1\r\n${h2c}\r\nGET /db HTTP/1.1\r\nno header\r\n\r\n`);
  expect(statusesIn(answers)).toEqual(['200', '400']);
});

test.each([
  ['HTTP/2', `GET /missing HTTP/1.1\r\n${h2c}Connection: close\r\n\r\n`, '404'],
  ['a tunnel', 'CONNECT localhost:80 HTTP/1.1\r\nHost: localhost\r\n\r\n', '405'],
])('a request for %s waits behind an answer that fills the network', async (_, request, status) => {
  const answers = await app.raw(`GET /db/large HTTP/1.1\r\nHost: localhost\r\n\r\n${request}`);
  expect(statusesIn(answers)).toEqual(['200', status]);
  expect(answers.length).toBeGreaterThan(5_000_000);
});
