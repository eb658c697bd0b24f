/** A node that does not lead forwards some writes in a frame of its own, which must still tell a script from an app. */

import { expect, it } from 'vitest';
import { admin } from '../client/scene.ts';
import { strategies } from './ruled-world.ts';
import { DeviceWorld } from './world.ts';

const world = new DeviceWorld();
const headers = {
  authorization: `Basic ${btoa(`${admin.name}:${admin.password}`)}`,
  'content-type': 'application/json',
};

it.each(strategies)('each node of a %s database refuses a hidden write of a script alone', async (strategy) => {
  const { name } = await world.database({ strategy, fields: { 'name -> title': 'conflict' } });
  for (const [at, url] of world.cluster.urls.entries()) {
    const put = (document: object, query = '') =>
      fetch(`${url}/${name}/item${at}${query}`, { method: 'PUT', headers, body: JSON.stringify(document) });
    const { rev } = (await (await put({ name: 'milk' })).json()) as { rev: string };
    const hidden = { _rev: rev, name: 'milk', title: 'soy' };
    expect(await (await put(hidden)).json()).toMatchObject({ reason: expect.stringContaining('keeps "name"') });
    expect((await put(hidden, '?tercet_app=shop.1')).status).toBe(201);
  }
});
