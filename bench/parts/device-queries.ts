/** Queries over the cards of a board in Chromium: `tercet/device` beside Dexie and a plain array. The browser's data is on the disk. */

import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { pageBundle } from '../../test/client/page-bundle.ts';
import { launchProfile } from '../../test/end-to-end/chromium.ts';
import { createDatabase, database, requestJson } from '../database-requests.ts';
import { cardsOf } from '../device-queries/cards.ts';
import { type DeviceQuerySystem, deviceQueryRows } from '../device-queries/rows.ts';
import { cachedPackage } from '../npm-cache.ts';
import { type BenchSample, median } from '../rows.ts';
import type { RunningNode } from '../systems.ts';
import { type BenchPart, type BenchPartContext, inDirectory, whileRunning } from './part.ts';

const dexieVersion = '4.4.7';
const cardsPerRequest = 1_000;

/** The path of Dexie's script, if Dexie is asked for and npm can install it. */
function preparedDexie({ describe, settings }: BenchPartContext): string | undefined {
  if (!settings.systems.includes('dexie')) return undefined;
  try {
    const path = join(cachedPackage('dexie', dexieVersion), 'node_modules/dexie/dist/dexie.min.js');
    describe(`Dexie ${dexieVersion} in Chromium, with an index for each query but the scan`);
    return path;
  } catch (error) {
    describe(`dexie is left out: ${(error as Error).message}`);
    return undefined;
  }
}

async function loadCards(node: RunningNode, count: number): Promise<void> {
  await createDatabase(node);
  const cards = cardsOf(count);
  for (let at = 0; at < count; at += cardsPerRequest)
    await requestJson(`${node.url}/${database}/_bulk_docs`, 'POST', { docs: cards.slice(at, at + cardsPerRequest) });
}

async function measure(context: BenchPartContext, page: Page, url: string): Promise<BenchSample[]> {
  const { cards, rounds } = context.settings;
  const dexie = preparedDexie(context);
  const systems: DeviceQuerySystem[] = dexie ? ['tercet', 'dexie', 'array'] : ['tercet', 'array'];
  const content = pageBundle("export * from './bench/device-queries/page.ts';", { globalName: 'bench', minify: true });
  async function inNewPage(work: 'fill' | 'measure', system: DeviceQuerySystem) {
    await context.turn(`queries in Chromium: ${work} ${system}`);
    // The node's root leads a browser to the console, which allows no other scripts.
    await page.goto(`${url}/_up`);
    if (dexie) await page.addScriptTag({ path: dexie });
    await page.addScriptTag({ content });
    return page.evaluate<Record<string, number[]>>(`bench.${work}(${JSON.stringify([system, url, database, cards])})`);
  }
  for (const system of systems) await inNewPage('fill', system);
  const samples: BenchSample[] = [];
  for (let round = 1; round <= rounds; round++)
    for (const system of round % 2 === 1 ? systems : systems.toReversed())
      for (const [measurement, times] of Object.entries(await inNewPage('measure', system)))
        for (const row of deviceQueryRows.keys())
          if (row.startsWith(`device-query-${measurement}-`)) samples.push({ row, system, value: median(times) });
  return samples;
}

export const deviceQueries: BenchPart = {
  rows: [...deviceQueryRows.keys()],
  async run(context) {
    const tercet = context.systems.find(({ name }) => name === 'tercet');
    if (tercet === undefined) return [];
    return inDirectory(context, (directory) =>
      whileRunning(tercet, directory, async (node) => {
        await loadCards(node, context.settings.cards);
        const browser = await launchProfile(join(directory, 'browser'));
        return measure(context, browser.pages()[0]!, node.url).finally(() => browser.close());
      }),
    );
  },
};
