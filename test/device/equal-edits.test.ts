/**
 * Edits that equal another edit, or an earlier value, must stay like any other. docs/concepts/known-defects.md lists those that get
 * lost, and their remedies.
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { knownDefect } from '../support/known-defect.ts';
import { LoneNode } from './lone-node.ts';
import { type Note, patch } from './world.ts';

type Settings = Parameters<LoneNode['client']['createDatabase']>[1];

const fields = { n: 'counter' } as const;

async function openNotes(settings: Settings = {}) {
  const world = await LoneNode.withNotes(settings);
  /** `n` of each live side. An edit that stands in a conflict is kept. */
  const values = async () => (await world.sidesOf<Note>('job')).map(({ n }) => n);
  return { world, values, atNode: world.client.database<Note>('notes') };
}

const holds = (expectRight: () => void) => expectRight();

it.each([
  { what: 'known defect:', settings: {}, mark: knownDefect },
  { what: 'with `fields`', settings: { fields }, mark: holds },
])('$what keeps an offline edit that somebody else has made too, and has taken back', async ({ mark, settings }) => {
  const { world, values, atNode } = await openNotes(settings);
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
  if (settings.fields) await expect.poll(values).toHaveLength(1);
  const kept = await values();
  mark(() => expect(kept).toContain(1));
  expect(ben.notes.sync.refused).toEqual([]);
});

it.each([
  { what: 'known defect:', settings: {}, syncsFirst: false, mark: knownDefect },
  { what: 'after `synced()`', settings: {}, syncsFirst: true, mark: holds },
  { what: 'with `fields`', settings: { fields }, syncsFirst: false, mark: holds },
])("$what keeps a new device's document that equals the first revision of a deleted one", async (row) => {
  const { world, atNode } = await openNotes(row.settings);
  const ann = world.phone('notes');
  await ann.notes.put({ _id: 'job', n: 0 });
  await ann.notes.sent();
  await atNode.remove((await atNode.get('job'))!);
  const ben = world.phone('notes');
  const create = () => ben.notes.put({ _id: 'job', n: 0 });
  await (row.syncsFirst ? ben.notes.synced().then(create) : ben.offline(create));
  await ben.notes.sent();
  expect(ben.notes.sync.refused).toEqual([]);
  const job = await atNode.get('job');
  row.mark(() => expect(job).toBeDefined());
});

it('known defect: restores no deletion over a document that was written anew with the same content', async () => {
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
  const job = await atNode.get('job');
  knownDefect(() => expect(job).toBeDefined());
});

it('keeps a document that a device created again with its first value, beside an offline edit', async () => {
  const { world, values, atNode } = await openNotes({ strategy: 'multi-leader', resolver: 'merge' });
  await atNode.put({ _id: 'job', n: 0 });
  const [ann, ben] = [world.phone('notes'), world.phone('notes')];
  await Promise.all([ann.notes.synced(), ben.notes.synced()]);
  await ben.offline(async () => {
    await ben.notes.update('job', patch({ n: 1 }));
    await atNode.remove((await atNode.get('job'))!);
    await expect.poll(() => ann.notes.get('job')).toBeUndefined();
    await ann.notes.put({ _id: 'job', n: 0 });
    await ann.notes.sent();
  });
  await ben.notes.synced();
  expect((await values()).sort()).toEqual([0, 1]);
});

it.each([
  { settings: {}, turns: [1, 0] },
  { settings: {}, turns: [1, 3, 4, 5, 0] },
  { settings: { fields: { votes: 'counter' } as const }, turns: [1, 0] },
])('keeps the last value of a new device that has created the same document: %j', async ({ settings, turns }) => {
  const { world, values } = await openNotes({ strategy: 'multi-leader', resolver: 'merge', ...settings });
  const [ann, ben] = [world.phone('notes'), world.phone('notes')];
  await ben.offline(async () => {
    for (const { notes } of [ann, ben]) await notes.put({ _id: 'job', n: 0 });
    await ann.notes.sent();
    await ann.notes.update('job', patch({ n: 2 }));
    await ann.notes.sent();
    for (const n of turns) await ben.notes.update('job', patch({ n }));
  });
  await ben.notes.synced();
  expect((await values()).sort()).toEqual([0, 2]);
});
