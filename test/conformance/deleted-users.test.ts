/** Set-ups of tests delete `_users` and create it again. */

import { expect, onTestFinished, test } from 'vitest';
import { openNode } from '../../src/node.ts';
import { openWorld } from './replication-world.ts';

test('admins and origins that were written over HTTP outlast `_users`, also across a restart', async () => {
  const world = openWorld();
  const dataDirectory = await world.directory();
  const open = () =>
    openNode({ dataDirectory, listen: '0', logLevel: 'silent', passwordIterations: 10, admins: { root: 'word' } });
  let node = await open();
  onTestFinished(() => node.close().then(world.close));
  const ask = (user: string, method: string, path: string, body: string | null = null) =>
    fetch(`${node.url}${path}`, {
      method,
      body,
      headers: { authorization: `Basic ${btoa(`${user}:word`)}` },
    });
  const origins = '/_node/_local/_config/cors/origins';
  await ask('root', 'PUT', '/_node/_local/_config/admins/kim', '"word"');
  await ask('root', 'PUT', origins, '"app://notes"');
  expect((await ask('root', 'DELETE', '/_users')).status).toBe(200);
  expect((await ask('kim', 'PUT', '/_users')).status).toBe(201);
  expect((await ask('kim', 'DELETE', '/_users')).status).toBe(200);
  await node.close();
  node = await open();
  expect(await (await ask('kim', 'GET', origins)).json()).toBe('app://notes');
});
