/**
 * The pages about devices and texts. Other tests run the examples that need more than Node:
 *
 * | Page             | Example                           | Test                                                        |
 * |------------------|-----------------------------------|-------------------------------------------------------------|
 * | react.md         | all                               | test/react/manual.test.ts                                   |
 * | shared-texts.md  | CodeMirror                        | test/react/manual.test.ts                                   |
 * | shared-texts.md  | Tiptap                            | test/browsers/device-rich-text.test.ts                      |
 * | next-version.md  | the five steps                    | test/package/package.test.ts, by next-version.ts            |
 * | board.md         | the commands                      | test/package/package.test.ts, by board.ts                   |
 * | board.md         | the app                           | test/browsers/device-people.test.ts                         |
 * | tanstack.md      | those with a shared database      | test/tanstack/collections.test.ts                           |
 * | phones.md        | the file for the web              | test/native/react-native.test.ts                            |
 * | frameworks.md    | Next.js, Jest, and all of Vue     | test/package/bundlers.test.ts, in long runs                 |
 */

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { computed, effectScope } from '@vue/reactivity';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/sdk/client/client.ts';
import { type Device, openDevice } from '../../../src/sdk/device/device.ts';
import { openTestCluster } from '../../../src/testing.ts';
import { blocksOf } from './examples.ts';
import { programFolder, testPages, threeNodes, withSources } from './run-page.ts';

testPages({
  'docs/apps/device.md': threeNodes,
  'docs/apps/live-editing.md': threeNodes,
  'docs/apps/modelling.md': threeNodes,
  'docs/apps/next-version.md': threeNodes,
  'docs/apps/shared-texts.md': threeNodes,
  'docs/apps/tanstack.md': threeNodes,
});

/** The one call of expo-sqlite that a device makes. */
const imitatedDriver = `
  import { DatabaseSync } from 'node:sqlite';
  export function openDatabaseSync() {
    const database = new DatabaseSync(':memory:');
    return { getAllSync: (sql, values) => database.prepare(sql).all(...values) };
  }`;

test('the device of docs/apps/phones.md syncs, with an imitation of its driver', async () => {
  const cluster = await openTestCluster({ nodes: 1 });
  onTestFinished(() => cluster.close());
  const folder = await programFolder();
  const [example] = blocksOf('docs/apps/phones.md', /^ts$/);
  const program = withSources(example!.code).replace('https://db.example', cluster.urls[0]!);
  await writeFile(join(folder, 'driver.mjs'), imitatedDriver);
  await writeFile(join(folder, 'tercet.ts'), program.replace("'expo-sqlite'", "'./driver.mjs'"));
  const { tercet }: { tercet: Device } = await import(join(folder, 'tercet.ts'));
  onTestFinished(() => tercet.close());
  const notes = tercet.database('notes', { create: {} });
  await notes.put({ _id: 'tea', text: 'green' });
  await notes.sent();
  expect(await connect(cluster.urls).database('notes').get('tea')).toMatchObject({ text: 'green' });
});

test('the Vue example of docs/apps/frameworks.md follows a query and the sync', async () => {
  const cluster = await openTestCluster({ nodes: 1 });
  onTestFinished(() => cluster.close());
  const tercet = openDevice(cluster.nodes[0]!);
  onTestFinished(() => tercet.close());
  const file = join(await programFolder(), 'tercet-vue.mjs');
  const [example] = blocksOf('docs/apps/frameworks.md', /^js$/);
  await writeFile(file, example!.code.replace("'vue'", "'@vue/reactivity'"));
  const { useLive, useWatched } = await import(file);
  const notes = tercet.database('notes', { create: {} });
  const scope = effectScope();
  onTestFinished(() => scope.stop());
  const shown = scope.run(() => {
    const [{ documents }, watched] = [useLive(notes, {}), useWatched(notes)];
    return computed(() => `${documents.value?.[0]?.text}, ${watched.value.sync.state}`);
  })!;
  await notes.add({ text: 'tea' });
  await expect.poll(() => shown.value).toBe('tea, synced');
});
