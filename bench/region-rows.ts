/** The lines of the table about regions. */

import type { RowDefinition } from './rows.ts';

export type RegionRowId =
  'multi-leader-put' | 'region-copy' | 'region-copy-far' | 'region-far-cost' | 'region-put' | 'region-put-cost';

export const regionRows: ReadonlyMap<RegionRowId, RowDefinition> = new Map<RegionRowId, RowDefinition>([
  [
    'multi-leader-put',
    {
      title: 'multi-leader PUT, 1 connection, while two peers copy',
      unit: 'requests/s',
      beside: 'etcd-grpc',
      target: { kind: 'times_peer', atLeast: 1.5 },
    },
  ],
  [
    'region-copy',
    {
      title: 'region to region, 100,000 documents',
      unit: 'documents/s',
      beside: 'couchdb',
      target: { kind: 'times_peer', atLeast: 8 },
    },
  ],
  ['region-copy-far', { title: 'the same with a round trip of 100 ms', unit: 'documents/s' }],
  [
    'region-far-cost',
    { title: 'rate that this round trip costs', unit: 'percent', target: { kind: 'at_most', value: 20 } },
  ],
  [
    'region-put',
    { title: 'PUT in a region of three nodes, 64 connections', unit: 'requests/s', beside: 'single-leader' },
  ],
  [
    'region-put-cost',
    {
      title: 'PUT throughput that it has less than a single-leader database',
      unit: 'percent',
      target: { kind: 'at_most', value: 10 },
    },
  ],
]);
