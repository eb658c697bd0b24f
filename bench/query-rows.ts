/** The lines of the table about queries: each thing that is measured, beside each system that it is compared with. */

import type { ComparisonBaseline, PerformanceTarget, RowDefinition } from './rows.ts';

export type QueryPeer = 'couchdb' | 'pouchdb-server';
export type QueryMeasurement = 'build' | 'view' | 'find' | 'validate' | 'build-cost';
export type QueryRowId = `query-${QueryMeasurement}-${QueryPeer}`;

export const queryPeers: readonly QueryPeer[] = ['couchdb', 'pouchdb-server'];

const times = (atLeast: number): PerformanceTarget => ({ kind: 'times_peer', atLeast });

/** The aims are set for CouchDB, except for the last one. */
const measurements: Readonly<Record<QueryMeasurement, RowDefinition>> = {
  build: { title: 'first build of an index', unit: 'documents/s', target: times(2.5) },
  view: { title: '100 rows of a view from a random key on', unit: 'requests/s', target: times(5) },
  find: { title: '_find of 25 documents through an index', unit: 'requests/s', target: times(5) },
  validate: { title: 'PUT with a validation function', unit: 'requests/s', target: times(5) },
  'build-cost': {
    title: 'PUT throughput that the first build of an index costs',
    unit: 'percent',
    target: { kind: 'at_most', value: 40 },
  },
};

function rowOf(measurement: QueryMeasurement, peer: QueryPeer): [QueryRowId, RowDefinition] {
  const { target, ...row } = measurements[measurement];
  const beside: Pick<RowDefinition, 'beside'> = peer === 'couchdb' ? { beside: peer satisfies ComparisonBaseline } : {};
  return [`query-${measurement}-${peer}`, { ...row, ...beside, ...(peer === 'couchdb' && target && { target }) }];
}

export const queryRows: ReadonlyMap<QueryRowId, RowDefinition> = new Map(
  (Object.keys(measurements) as QueryMeasurement[]).flatMap((measurement) =>
    queryPeers.map((peer) => rowOf(measurement, peer)),
  ),
);
