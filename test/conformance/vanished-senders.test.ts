/** A client may vanish while the node still checks its password, so that its body has ended before anything reads it. */

import { once } from 'node:events';
import { connect } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { openNode } from '../../src/node.ts';

it('an upload whose sender is gone already does not keep a node from closing', async () => {
  const node = await openNode({ memory: true, listen: '0', logLevel: 'error', admins: { anna: 'secret' } });
  const as = (name: string) => `Basic ${btoa(`${name}:secret`)}`;
  const put = async (name: string, path: string, body: object) => {
    const init = { method: 'PUT', headers: { authorization: as(name) }, body: JSON.stringify(body) };
    expect((await node.fetch(path, init)).ok).toBe(true);
  };
  await put('anna', '/_users/org.couchdb.user:ben', {
    name: 'ben',
    password: 'secret',
    type: 'user',
    roles: [],
  });
  await put('anna', '/files', {});
  await put('anna', '/files/_security', { members: { names: ['ben'] } });

  const { hostname, port } = new URL(node.url);
  const socket = connect(Number(port), hostname);
  const head = `PUT /files/a/large HTTP/1.1\r\nHost: ${hostname}\r\nAuthorization: ${as('ben')}\r\nContent-Length: 9000000`;
  await new Promise((resolve) => socket.write(`${head}\r\n\r\nhalf`, resolve));
  // The node reads the head in these turns, and begins to check the password.
  for (let tick = 0; tick < 3; tick++) await setImmediate();
  await once(socket.resetAndDestroy(), 'close');
  await put('ben', '/files/b', {});

  await node.close();
});
