/**
 * A revision's id follows from its parent and its content, so equal edits are one revision. docs/concepts/guarantees.md lists the writes
 * that get lost by this, and their remedies. The test of whole nodes cannot meet them, because each of its writes is unique.
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { runBackupCommand } from '../../src/cli/backup.ts';
import { runRestoreCommand } from '../../src/cli/restore.ts';
import { openNode } from '../../src/node.ts';
import { LoneNode } from './lone-node.ts';
import { type Note, patch } from './world.ts';

const fields = { n: 'counter' } as const;

async function openNotes(settings: { readonly fields?: typeof fields } = {}) {
  const world = new LoneNode();
  world.node = await openNode({ memory: true, listen: '127.0.0.1:0', logLevel: 'error' });
  onTestFinished(() => world.node.close());
  await world.client.createDatabase('notes', settings);
  return { world, atNode: world.client.database<Note>('notes') };
}

it.each([
  { what: 'loses', settings: {}, n: 0 },
  { what: 'with `fields` keeps', settings: { fields }, n: 1 },
])('$what an offline edit that somebody else has made too, and has taken back', async ({ settings, n }) => {
  const { world, atNode } = await openNotes(settings);
  await atNode.put({ _id: 'job', n: 0 });
  const [ann, ben] = [world.phone('notes'), world.phone('notes')];
  await Promise.all([ann.notes.synced(), ben.notes.synced()]);
  await ben.offline(async () => {
    for (const value of [1, 0]) {
      await ann.notes.update('job', patch({ n: value }));
      await ann.notes.sent();
    }
    await expect.poll(async () => (await atNode.get('job'))?._rev).toMatch(/^3-/);
    await ben.notes.update('job', patch({ n: 1 }));
  });
  await ben.notes.sent();
  await expect.poll(async () => (await atNode.get('job'))?.n).toBe(n);
  expect(ben.notes.sync.refused).toEqual([]);
});

it.each([
  { what: 'loses', settings: {}, syncsFirst: false, isKept: false },
  { what: 'after `synced()` keeps', settings: {}, syncsFirst: true, isKept: true },
  { what: 'with `fields` keeps', settings: { fields }, syncsFirst: false, isKept: true },
])("$what a new device's document that equals the first revision of a deleted one", async (row) => {
  const { world, atNode } = await openNotes(row.settings);
  const ann = world.phone('notes');
  await ann.notes.put({ _id: 'job', n: 0 });
  await ann.notes.sent();
  await atNode.remove((await atNode.get('job'))!);
  const ben = world.phone('notes');
  const create = () => ben.notes.put({ _id: 'job', n: 0 });
  await (row.syncsFirst ? ben.notes.synced().then(create) : ben.offline(create));
  await ben.notes.sent();
  expect((await atNode.get('job')) !== undefined).toBe(row.isKept);
});

it('restores a deletion over a document that was written anew with the same content', async () => {
  const { world, atNode } = await openNotes();
  const directory = await mkdtemp(join(tmpdir(), 'tercet-equal-edits-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const fileAndNode = [join(directory, 'notes.backup'), '--url', world.node.url];
  await world.post('/notes', { _id: 'job', n: 0 });
  await atNode.remove((await atNode.get('job'))!);
  expect(await runBackupCommand(fileAndNode)).toBe(0);

  await world.client.deleteDatabase('notes');
  await world.client.createDatabase('notes');
  await world.post('/notes', { _id: 'job', n: 0 });
  expect(await runRestoreCommand(fileAndNode)).toBe(0);
  expect(await atNode.get('job')).toBeUndefined();
});
