/** A node comes back with an older copy of its data directory. A device may then have the last copy of its own edits. */

import { cp, mkdtemp, rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/client.ts';
import { memoryStorage, openDevice } from '../../src/device/device.ts';
import { openNode } from '../../src/node.ts';
import { collect } from '../client/scene.ts';
import { type Note, patch } from './world.ts';

it('gives a restored node the edits and deletions that it has lost, also after the tab was closed', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'tercet-restored-'));
  const [dataDirectory, copy] = [join(directory, 'data'), join(directory, 'copy')];
  const start = () => openNode({ dataDirectory, listen: false, logLevel: 'error' });
  let node = await start();
  const storage = memoryStorage();
  const openTab = () => openDevice('http://localhost', { fetch: node.fetch, storage });
  const names = ['single-leader', 'multi-leader', 'leaderless'] as const;
  for (const strategy of names) {
    await connect(node).createDatabase(strategy, { strategy });
    await connect(node)
      .database(strategy)
      .bulk([{ _id: 'changed' }, { _id: 'deleted' }]);
  }
  await node.close();
  await cp(dataDirectory, copy, { recursive: true });

  node = await start();
  let tab = openTab();
  onTestFinished(async () => {
    await tab.close();
    await node.close();
    await rm(directory, { recursive: true });
  });
  for (const name of names) {
    const notes = tab.database<Note>(name);
    await notes.synced();
    await notes.update('changed', patch({ n: 1 }));
    await notes.remove((await notes.get('deleted'))!);
    await notes.put({ _id: 'new' });
    await notes.sent();
    await connect(node).database(name).put({ _id: 'seen' });
    await expect.poll(() => notes.get('seen')).toBeDefined();
  }
  await tab.close();
  await node.close();
  await rm(dataDirectory, { recursive: true });
  await rename(copy, dataDirectory);

  node = await start();
  tab = openTab();
  for (const name of names) {
    await tab.database(name).synced();
    expect(await collect(connect(node).database(name).all()), name).toMatchObject([
      { _id: 'changed', n: 1 },
      { _id: 'new' },
    ]);
  }
});
