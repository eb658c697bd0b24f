import { mkdir, mkdtemp, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { documentEdit } from '../../../test/support/memory-database.ts';
import { openNode } from '../../node.ts';

test('a reader that is still at work when its node has stopped gets an operating error', async () => {
  const dataDirectory = await mkdtemp(join(tmpdir(), 'tercet-reader-'));
  onTestFinished(() => rm(dataDirectory, { recursive: true }));
  const node = await openNode({ dataDirectory, listen: '0' });
  const database = await node.databases.create('notes');
  // The first document fills a chunk, so the second one is still on the disk.
  await database.edit([documentEdit('a', { text: 'a'.repeat(1_000_000) }), documentEdit('b', {})]);
  const reader = database.snapshot(await database.holdCompaction()).documents[Symbol.asyncIterator]();
  await reader.next();
  await node.close();
  await expect(reader.next()).rejects.toMatchObject({ code: 'service_unavailable' });
});

test('a client reads no path of the server when the files of indexes cannot be read', async () => {
  const dataDirectory = await mkdtemp(join(tmpdir(), 'tercet-indexes-'));
  onTestFinished(() => rm(dataDirectory, { recursive: true }));
  const node = await openNode({ dataDirectory, listen: '0', logLevel: 'silent' });
  onTestFinished(() => node.close());
  await mkdir(join(dataDirectory, 'indexes'), { recursive: true });
  await symlink('nowhere', join(dataDirectory, 'indexes', '000001.log'));
  const database = await node.databases.create('notes');
  await database.edit([documentEdit('_design/app', { views: { all: { map: 'function () {}' } } })]);
  const answer = await fetch(`${node.url}/notes/_design/app/_view/all`);
  expect(await answer.json()).toEqual({ error: 'internal_server_error', reason: 'An internal error occurred.' });
});
