/**
 * Indexes: how fast the first build is, how many queries a node then answers, and what both, and functions that decide on writes,
 * cost the writers. CouchDB takes part where it is installed.
 */

import { database, loadDocuments, requestJson } from '../database-requests.ts';
import { load } from '../processes.ts';
import { type QueryMeasurement, type QueryRowId, queryPeers, queryRows } from '../query-rows.ts';
import type { BenchSample } from '../rows.ts';
import type { MeasuredSystem, RunningNode } from '../systems.ts';
import type { BenchWorkload } from '../workloads.ts';
import { type BenchPart, type BenchPartContext, inRounds, preparedCouchdb } from './part.ts';

const connections = 16;
const rowsOfPage = 100;

const views = {
  first: { map: 'function (doc) { emit(doc.count, null); }' },
  second: { map: 'function (doc) { if (doc.done) emit([doc.kind, doc.count], doc.text); }' },
} as const;
const validation = `function (doc, old, user) {
  if (!doc._deleted && typeof doc.count !== 'number') throw { forbidden: 'A note has a count.' };
}`;

async function measure(
  { settings }: BenchPartContext,
  node: RunningNode,
  system: MeasuredSystem,
): Promise<BenchSample[]> {
  const { indexedDocuments: documents } = settings;
  const url = `${node.url}/${database}`;
  const rate = async (
    kind: BenchWorkload,
    seconds = settings.secondsPerMeasurement,
    warmUp = settings.warmUpSeconds,
  ) => {
    const job = { address: node.address, database, load: kind, connections, firstIndex: 0 };
    const limits = { warmUpSeconds: warmUp, secondsMax: seconds, requestsMax: Number.MAX_SAFE_INTEGER };
    const { latenciesMs, requests, seconds: taken } = await load({ ...job, ...limits });
    return { value: requests / taken, p50Ms: latenciesMs.p50, p99Ms: latenciesMs.p99 };
  };
  const build = async (name: keyof typeof views) => {
    await requestJson(`${url}/_design/${name}`, 'PUT', { views: { by_count: views[name] } });
    const startedAt = performance.now();
    await requestJson(`${url}/_design/${name}/_view/by_count?limit=1`);
    return (performance.now() - startedAt) / 1000;
  };

  await loadDocuments(node, 'd', documents);
  const buildSeconds = await build('first');
  const page = `_design/first/_view/by_count?limit=${rowsOfPage}&startkey=`;
  const viewed = await rate({ kind: 'numbered-path', path: page, numbers: documents - rowsOfPage });
  await requestJson(`${url}/_index`, 'POST', { index: { fields: ['count'] } });
  const find: BenchWorkload = { kind: 'find', field: 'count', numbers: documents };
  // The first query builds the index.
  await requestJson(`${url}/_find`, 'POST', { selector: { count: 1 } });
  const found = await rate(find);

  // A build beside writes takes longer than one alone, so it is not over before the writes are counted.
  const seconds = Math.min(settings.secondsPerMeasurement, buildSeconds / 2);
  const alone = await rate({ kind: 'put', prefix: 'alone-' }, seconds);
  const building = build('second');
  const beside = await rate({ kind: 'put', prefix: 'beside-' }, seconds, 0);
  await building;

  await requestJson(`${url}/_design/rules`, 'PUT', { validate_doc_update: validation });
  const validated = await rate({ kind: 'put', prefix: 'judged-' });
  const figures: Readonly<Record<QueryMeasurement, Omit<BenchSample, 'row' | 'system'>>> = {
    build: { value: documents / buildSeconds },
    view: viewed,
    find: found,
    validate: validated,
    'build-cost': { value: 100 * (1 - beside.value / alone.value) },
  };
  return samplesOf(system, figures);
}

/** Each figure stands in a row for each system that Tercet is compared with. */
function samplesOf(
  { name: system }: MeasuredSystem,
  figures: Readonly<Record<QueryMeasurement, Omit<BenchSample, 'row' | 'system'>>>,
): BenchSample[] {
  return Object.entries(figures).flatMap(([measurement, figure]) =>
    queryPeers
      .filter((peer) => system === 'tercet' || system === peer)
      .map((peer) => ({ ...figure, system, row: `query-${measurement}-${peer}` as QueryRowId })),
  );
}

export const queries: BenchPart = {
  rows: [...queryRows.keys()],
  run: (context) => {
    // pouchdb-server does not finish an index of the full size before the request for it times out.
    const able = context.systems.filter(({ name }) => name === 'tercet' || !context.settings.fullSize);
    const systems = [...able, ...preparedCouchdb(context)];
    return inRounds({ ...context, systems }, 'queries', (node, system) => measure(context, node, system));
  },
};
