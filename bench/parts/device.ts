/** A replica in Chromium: `tercet/device` beside PouchDB, against the same node, each in a new browser with its data on the disk. */

import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Page } from 'playwright-core';
import { pageBundle } from '../../test/client/page-bundle.ts';
import { launchProfile } from '../../test/end-to-end/chromium.ts';
import { createDatabase, database, loadDocuments } from '../database-requests.ts';
import { deviceRows } from '../device-rows.ts';
import type { BenchSample } from '../rows.ts';
import type { RunningNode } from '../systems.ts';
import { type BenchPart, type BenchPartContext, inDirectory, whileRunning } from './part.ts';

type DeviceRow = keyof typeof deviceRows;

const rows = Object.keys(deviceRows) as DeviceRow[];
/** A new browser is busy with itself for a while. */
const calmMs = 1_000;
const idleMs = 2_000;

async function measure(page: Page, system: string, url: string, documents: number): Promise<Record<DeviceRow, number>> {
  const content = pageBundle("export * from './bench/device-page.ts';", {
    globalName: 'bench',
    minify: true,
  });
  async function inNewPage(work: string, name: string, waitMs = 0) {
    // The node's root leads a browser to the console, which allows no other scripts.
    await page.goto(`${url}/_up`);
    await page.addScriptTag({ path: createRequire(import.meta.url).resolve('pouchdb/dist/pouchdb.min.js') });
    await page.addScriptTag({ content });
    await sleep(waitMs);
    return page.evaluate<[number, number]>(`bench.${work}(${JSON.stringify([system, url, name])})`);
  }
  const [firstMs, blockMs] = await inNewPage('firstSync', database, calmMs);
  const [readMs, count] = await inNewPage('readAll', database);
  if (count !== documents) throw new Error(`${count} of ${documents} documents arrived in ${system}`);
  await inNewPage('follow', database);
  return {
    'device-first': firstMs,
    'device-block': blockMs,
    'device-read': readMs,
    ...(await measureIdle(page)),
  };
}

async function measureIdle(page: Page) {
  const session = await page.context().newCDPSession(page);
  await session.send('Performance.enable', { timeDomain: 'threadTicks' });
  const busyMs = async () =>
    1_000 * (await session.send('Performance.getMetrics')).metrics.find(({ name }) => name === 'TaskDuration')!.value;
  await sleep(calmMs / 2);
  let requests = 0;
  page.on('request', () => requests++);
  const before = await busyMs();
  await sleep(idleMs);
  return { 'device-idle': (100 * ((await busyMs()) - before)) / idleMs, 'device-idle-requests': requests };
}

async function measureRounds(context: BenchPartContext, node: RunningNode): Promise<BenchSample[]> {
  const { rounds, syncDocuments } = context.settings;
  await createDatabase(node);
  await loadDocuments(node, 'd', syncDocuments);
  context.describe('PouchDB 9 in Chromium: IndexedDB, batches of 500, one round');
  const samples: BenchSample[] = [];
  // PouchDB takes half a minute, so it has one round, between those of Tercet.
  for (const system of Array<'tercet' | 'pouchdb'>(rounds).fill('tercet').toSpliced(1, 0, 'pouchdb')) {
    await context.turn(`replica in Chromium: ${system}`);
    await inDirectory(context, async (directory) => {
      const browser = await launchProfile(directory);
      const values = await measure(browser.pages()[0]!, system, node.url, syncDocuments).finally(() => browser.close());
      samples.push(...rows.map((row) => ({ row, system, value: values[row] })));
    });
  }
  return samples;
}

export const device: BenchPart = {
  rows,
  async run(context) {
    const tercet = context.systems.find(({ name }) => name === 'tercet');
    if (tercet === undefined) return [];
    try {
      return await inDirectory(context, (directory) =>
        whileRunning(tercet, directory, (node) => measureRounds(context, node)),
      );
    } catch (error) {
      context.problem(`replica in Chromium: ${(error as Error).message}`);
      return [];
    }
  },
};
