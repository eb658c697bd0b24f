/** The lines of the table about a cluster that has aged. Each figure has a line for each strategy and size that was measured. */

import type { BenchSample, RowDefinition } from './rows.ts';

const atMost = (value: number) => ({ target: { kind: 'at_most', value } }) as const;

const databaseFigures = {
  create: { title: 'a new database with one document', unit: 'milliseconds' },
  status: { title: 'the request of tercet status', unit: 'milliseconds' },
  'status-down': { title: 'that request while a node is down', unit: 'milliseconds' },
  metrics: { title: '/metrics', unit: 'milliseconds' },
  'metrics-down': { title: '/metrics while a node is down', unit: 'milliseconds' },
  'status-growth': { title: 'the request of tercet status, against the first size', unit: 'times', ...atMost(2) },
  'metrics-growth': { title: '/metrics, against the first size', unit: 'times', ...atMost(2) },
  'return-ready': { title: 'a returning node is ready', unit: 'seconds' },
  'return-read': { title: 'the slowest read that it gets at that moment', unit: 'seconds' },
  'return-whole': { title: 'it has the writes that it missed', unit: 'seconds' },
  'return-cpu': { title: 'processor time of the busiest other node meanwhile', unit: 'seconds' },
  'refill-ready': { title: 'an emptied node is ready', unit: 'seconds' },
  'refill-read': { title: 'the slowest read that it gets at that moment', unit: 'seconds' },
  'refill-whole': { title: 'it has shown the documents of all databases', unit: 'seconds' },
  'refill-cpu': { title: 'processor time of the busiest other node meanwhile', unit: 'seconds' },
  terms: { title: 'new terms during both', unit: 'times', ...atMost(0) },
  'failed-writes': { title: 'failed writes during both', unit: 'times', ...atMost(0) },
  'failed-reads': { title: 'failed reads at the node once it said ready', unit: 'times', ...atMost(0) },
  memory: { title: 'peak resident memory of the largest node', unit: 'megabytes' },
} as const satisfies Record<string, RowDefinition>;

/** Each is divided by the same figure of a database without the deleted documents. */
const tombstoneFigures = {
  'list-first': { title: '_all_docs?limit=1', unit: 'times', ...atMost(3) },
  list: { title: '_all_docs', unit: 'times', ...atMost(3) },
  find: { title: '_find without an index', unit: 'times', ...atMost(3) },
  'find-indexed': { title: '_find with an index', unit: 'times', ...atMost(3) },
  view: { title: 'a view', unit: 'times', ...atMost(3) },
  'sync-time': { title: "time of a new device's first sync", unit: 'times', ...atMost(3) },
  'sync-bytes': { title: 'bytes of that sync', unit: 'times', ...atMost(3) },
} as const satisfies Record<string, RowDefinition>;

export type DatabaseCountFigure = keyof typeof databaseFigures;
export type TombstoneFigure = keyof typeof tombstoneFigures;
export type AgingRowId = `aging/${string}`;

const figures: Readonly<Record<string, RowDefinition>> = { ...databaseFigures, ...tombstoneFigures };

export function agingSample(
  { size, strategy }: { readonly strategy: string; readonly size: number },
  figure: DatabaseCountFigure | TombstoneFigure,
  value: number,
): BenchSample {
  return { row: `aging/${strategy}/${size}/${figure}`, system: 'tercet', value };
}

export function agingRowOf(id: string): RowDefinition | undefined {
  const [part, strategy, size, figure = ''] = id.split('/');
  const definition = figures[figure];
  if (part !== 'aging' || definition === undefined) return undefined;
  const counted = figure in databaseFigures ? 'databases' : 'deleted documents against none';
  return {
    ...definition,
    title: `${strategy}, ${Number(size).toLocaleString('en-US')} ${counted}: ${definition.title}`,
  };
}
