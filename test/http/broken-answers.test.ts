/** Answers that cannot be given as they were meant: a client hears of it at once, and is never left waiting. */

import { afterEach, expect, test } from 'vitest';
import { failure } from '../../src/core/errors/errors.ts';
import type { CorsSettings } from '../../src/replication/services/node-services.ts';
import { defaultCorsSettings } from '../../src/server/http/exchange/cors.ts';
import { startTestApp, type TestApp } from '../conformance/http-app.ts';

let app: TestApp | undefined;
afterEach(() => app?.close());

const page = 'http://page.example';

const unsendable: CorsSettings = { ...defaultCorsSettings, origins: [page], headers: ['x-\u{20ac}'] };

/** Settings that are lost once they were read so many times. */
function readable(times: number): CorsSettings {
  let left = times;
  return {
    ...defaultCorsSettings,
    get origins(): readonly string[] {
      if (left === 0) throw new Error('the settings cannot be read');
      left -= 1;
      return [page];
    },
  };
}

test.each([
  ['an answer without a body', unsendable, 'OPTIONS /db HTTP/1.1\r\nAccess-Control-Request-Method: PUT\r\n'],
  ['every answer, that of an error too', readable(0), 'GET /db HTTP/1.1\r\n'],
  ['an answer that is being compressed', readable(1), 'GET /db/long HTTP/1.1\r\nAccept-Encoding: gzip\r\n'],
])('what stops %s is reported, and ends the connection', async (_, cors, head) => {
  app = await startTestApp({ cors });
  await app.request('PUT', '/db');
  await app.request('PUT', '/db/long', { text: 'x'.repeat(10_000) });
  expect(await app.raw(`${head}Host: db.example\r\nOrigin: ${page}\r\n\r\n`)).toBe('');
  expect(app.defects).not.toEqual([]);
});

test('answers are given without the settings that admins wrote, which let no page in then', async () => {
  app = await startTestApp();
  await app.databases.get('_users').retire(failure('damaged_data'));
  const reply = await app.request('GET', '/_all_dbs', undefined, { origin: page });
  expect([reply.status, reply.headers.get('access-control-allow-origin')]).toEqual([200, null]);
  expect((await app.request('PUT', '/db', undefined, { origin: page })).status).toBe(403);
});
