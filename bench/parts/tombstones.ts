/**
 * What deleted documents cost. Two databases on three nodes have the same live documents. In one of them, deleted documents lie
 * between the live ones, by id and by sequence. Both get each request in turns, and a row is the ratio of the medians.
 */

import { type Device, memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { agingSample, type TombstoneFigure } from '../aging-rows.ts';
import { until } from '../clusters/cluster.ts';
import { type BenchStrategy, creationQueryOf, tercetCluster } from '../clusters/tercet.ts';
import { countDocuments, medianMilliseconds, requestJson } from '../database-requests.ts';
import { type HostAndPort, requestText } from '../http-connection.ts';
import { type BenchSample, median } from '../rows.ts';
import { type BenchPart, type BenchPartContext, inDirectory } from './part.ts';

const liveDocuments = 100;
const documentsPerRequest = 1_000;
const syncs = 7;

const urlOf = ({ host, port }: HostAndPort) => `http://${host}:${port}`;
const findBy = (database: string, field: string) =>
  requestText(
    'POST',
    `/${database}/_find`,
    JSON.stringify({ selector: { [field]: { $gte: 0 } }, limit: liveDocuments }),
  );

const requests = {
  'list-first': (database) => requestText('GET', `/${database}/_all_docs?limit=1`),
  list: (database) => requestText('GET', `/${database}/_all_docs`),
  find: (database) => findBy(database, 'plain'),
  'find-indexed': (database) => findBy(database, 'indexed'),
  view: (database) => requestText('GET', `/${database}/_design/items/_view/all`),
} satisfies { readonly [Figure in TombstoneFigure]?: (database: string) => string };

async function write(url: string, docs: readonly object[]): Promise<readonly string[]> {
  const results = (await requestJson(`${url}/_bulk_docs`, 'POST', { docs })) as readonly { rev?: string }[];
  return results.map((result) => {
    if (result.rev === undefined) throw new Error(`a write to ${url} failed: ${JSON.stringify(result)}`);
    return result.rev;
  });
}

/** Every live document comes after its share of the deleted ones. It is updated among their deletions. */
async function fill(url: string, strategy: BenchStrategy, deleted: number): Promise<void> {
  await requestJson(`${url}?${creationQueryOf(strategy)}`, 'PUT');
  const stride = deleted / liveDocuments + 1;
  const total = liveDocuments * stride;
  for (let from = 0; from < total; from += documentsPerRequest) {
    const numbers = Array.from({ length: Math.min(documentsPerRequest, total - from) }, (_, at) => from + at);
    const documents = numbers.map((number) => {
      const rank = Math.floor(number / stride);
      // Ids that begin with a digit come before those of design documents.
      return { _id: String(number).padStart(8, '0'), plain: rank, indexed: rank, text: 'x'.repeat(200) };
    });
    const revisions = await write(url, documents);
    const edits = documents.map((document, at) => {
      const isLive = (numbers[at]! + 1) % stride === 0;
      return { ...(isLive ? document : { _id: document._id, _deleted: true }), _rev: revisions[at] };
    });
    await write(url, edits);
  }
  await requestJson(`${url}/_index`, 'POST', { index: { fields: ['indexed'] } });
  await requestJson(`${url}/_design/items`, 'PUT', { views: { all: { map: 'function (doc) { emit(doc.plain); }' } } });
}

/** The real device, with its replica in memory. Bytes are those of the answers' bodies, without compression. */
async function firstSync(url: string, database: string): Promise<{ readonly ms: number; readonly bytes: number }> {
  let bytes = 0;
  const counting: typeof fetch = async (input, init) => {
    const response = await fetch(input, init);
    const counter = new TransformStream<Uint8Array, Uint8Array>({
      transform: (chunk, controller) => {
        bytes += chunk.length;
        controller.enqueue(chunk);
      },
    });
    return new Response(response.body?.pipeThrough(counter), response);
  };
  const beganMs = performance.now();
  const device: Device = openDevice(url, { name: crypto.randomUUID(), storage: memoryStorage(), fetch: counting });
  try {
    const replica = device.database<object>(database);
    await replica.synced();
    const cost = { ms: performance.now() - beganMs, bytes };
    const { documents } = await replica.find({ limit: 2 * liveDocuments }).page();
    if (documents.length !== liveDocuments) throw new Error(`a device has ${documents.length} documents`);
    return cost;
  } finally {
    await device.close();
  }
}

async function measure(context: BenchPartContext, strategy: BenchStrategy, directory: string): Promise<BenchSample[]> {
  const { addresses, leader, stop } = await tercetCluster(context.settings.profileDirectory, strategy).start(directory);
  const url = urlOf(leader);
  const samples: BenchSample[] = [];
  try {
    await fill(`${url}/fresh`, strategy, 0);
    for (const size of context.settings.agedSizes) {
      context.progress(`tombstones: ${strategy}, ${size} deleted documents`);
      const note = (figure: TombstoneFigure, [fresh, aged]: readonly number[]) =>
        samples.push(agingSample({ strategy, size }, figure, aged! / fresh!));
      const databases = ['fresh', `aged-${size}`] as const;
      await fill(`${url}/${databases[1]}`, strategy, size);
      const expected = await countDocuments(`${url}/fresh`);
      for (const address of addresses) {
        const count = () => countDocuments(`${urlOf(address)}/${databases[1]}?consistency=eventual`);
        await until('all nodes have the documents', async () => (await count()) === expected || undefined);
      }
      for (const [figure, requestOf] of Object.entries(requests))
        note(figure as TombstoneFigure, await medianMilliseconds(leader, databases.map(requestOf)));

      const costs = databases.map((): Awaited<ReturnType<typeof firstSync>>[] => []);
      for (let turn = 0; turn < 2 * syncs; turn++) costs[turn % 2]!.push(await firstSync(url, databases[turn % 2]!));
      const mediansOf = (field: 'ms' | 'bytes') => costs.map((each) => median(each.map((cost) => cost[field])));
      note('sync-time', mediansOf('ms'));
      note('sync-bytes', mediansOf('bytes'));
    }
    return samples;
  } finally {
    await stop();
  }
}

export const tombstones: BenchPart = {
  run: async (context) => {
    if (!context.settings.systems.includes('tercet')) return [];
    context.describe(`deleted documents between ${liveDocuments} live ones, on three nodes`);
    const samples: BenchSample[] = [];
    for (const strategy of context.settings.strategies) {
      await inDirectory(context, async (directory) =>
        samples.push(...(await measure(context, strategy, directory))),
      ).catch((error: Error) => context.problem(`tombstones, ${strategy}: ${error.message}`));
    }
    return samples;
  },
};
