import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { edit } from '../database/test-database.ts';
import { openNode } from '../node.ts';

test('a reader that is still at work when its node has stopped gets an operating error', async () => {
  const dataDirectory = await mkdtemp(join(tmpdir(), 'tercet-reader-'));
  onTestFinished(() => rm(dataDirectory, { recursive: true }));
  const node = await openNode({ dataDirectory, listen: '0' });
  const database = await node.databases.create('notes');
  await database.edit([edit('a', {}), edit('b', {})]);
  const reader = database.snapshot(await database.holdCompaction()).documents[Symbol.asyncIterator]();
  await reader.next();
  await node.close();
  await expect(reader.next()).rejects.toMatchObject({ code: 'service_unavailable' });
});
