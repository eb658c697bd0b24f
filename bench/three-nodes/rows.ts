/** The lines of the parts `three-nodes`, `idle` and `failover`. Each names a figure of Tercet, and the figures of another system that it stands beside. */

import type { BenchSample, ClusterName, ComparisonBaseline, MeasurementUnit, RowDefinition } from '../rows.ts';

type Put =
  | 'leader'
  | 'follower'
  | '64'
  | '64-leader'
  | 'socket-leader'
  | 'leaderless'
  | 'multi-leader'
  | 'client'
  | 'client-leader'
  | 'cold';
export type ThreeNodesMeasurement =
  `put-${Put}` | `get-${'64' | '64-leader' | 'client'}` | `gap-${'killed' | 'silent'}` | 'idle';

export type ThreeNodesRowId = `three-${ThreeNodesMeasurement}-${ComparisonBaseline}`;

interface Line {
  readonly title: string;
  readonly unit?: MeasurementUnit;
  /** The best of these figures of the other system counts. By default it is the figure of the same name. */
  readonly against?: readonly ThreeNodesMeasurement[];
  /** How many times as good Tercet aims to be. Null: no aim. */
  readonly aims: Partial<Record<ComparisonBaseline, number | null>>;
}

const puts: readonly ThreeNodesMeasurement[] = ['put-64', 'put-64-leader'];
const gets: readonly ThreeNodesMeasurement[] = ['get-64', 'get-64-leader'];

const lines: Readonly<Record<ThreeNodesMeasurement, Line>> = {
  'put-leader': {
    title: 'PUT, 1 connection to the leader',
    aims: { 'etcd-grpc': 1.1, mongodb: null, couchdb: null },
  },
  'put-follower': { title: 'PUT, 1 connection to a follower', aims: { 'etcd-grpc': 1 } },
  'put-64': {
    title: 'PUT, 64 connections, single-leader',
    against: puts,
    aims: { 'etcd-grpc': 1, mongodb: null, couchdb: null },
  },
  'put-64-leader': {
    title: 'PUT, 64 connections to the leader',
    against: puts,
    aims: { 'etcd-grpc': null, mongodb: null },
  },
  'put-socket-leader': { title: '64 writes in flight on one WebSocket', against: puts, aims: { 'etcd-grpc': 1 } },
  'put-leaderless': { title: 'PUT, 64 connections, leaderless', against: puts, aims: { 'etcd-grpc': 1 } },
  'put-multi-leader': {
    title: 'PUT, 64 connections, multi-leader',
    against: puts,
    aims: { 'etcd-grpc': 1 },
  },
  'get-64': {
    title: 'GET, 64 connections, linearizable',
    against: gets,
    aims: { 'etcd-grpc': 2, couchdb: null },
  },
  'get-64-leader': { title: 'GET, 64 connections to the leader', against: gets, aims: { 'etcd-grpc': null } },
  'put-client': {
    title: '64 puts in flight, typed client',
    against: ['put-client', ...puts],
    aims: { 'single-requests': 2, 'etcd-npm': 3 },
  },
  'put-client-leader': {
    title: '64 puts in flight, one typed client at the leader',
    against: puts,
    aims: { 'single-requests': 2 },
  },
  'get-client': {
    title: '64 gets in flight, typed client',
    against: ['get-client', ...gets],
    aims: { 'single-requests': null, 'etcd-npm': 3 },
  },
  'put-cold': {
    title: 'PUT, 64 connections, first seconds after a start',
    against: ['put-64'],
    aims: { warm: 0.8 },
  },
  idle: { title: 'share of a core of an idle node', unit: 'percent', aims: { 'etcd-grpc': 1, couchdb: 1 } },
  'gap-killed': { title: 'gap after kill -9 of the leader', unit: 'milliseconds', aims: { 'etcd-http': 10 } },
  'gap-silent': {
    title: 'gap after SIGSTOP of a busy leader',
    unit: 'milliseconds',
    aims: { 'etcd-http': 2 },
  },
};

interface Comparison extends RowDefinition {
  readonly figure: ThreeNodesMeasurement;
  readonly against: readonly ThreeNodesMeasurement[];
  readonly beside: ComparisonBaseline;
}

export const threeNodesRows: ReadonlyMap<ThreeNodesRowId, Comparison> = new Map(
  (Object.keys(lines) as ThreeNodesMeasurement[]).flatMap((figure) => {
    const { against = [figure], aims, title, unit = 'requests/s' } = lines[figure];
    return (Object.keys(aims) as ComparisonBaseline[]).map((beside): [ThreeNodesRowId, Comparison] => {
      const atLeast = aims[beside];
      const aim = atLeast ? ({ target: { kind: 'times_peer', atLeast } } as const) : {};
      return [`three-${figure}-${beside}`, { title: `three nodes: ${title}`, unit, figure, against, beside, ...aim }];
    });
  }),
);

export function rowsIn(unit: MeasurementUnit): readonly ThreeNodesRowId[] {
  return [...threeNodesRows].flatMap(([id, row]) => (row.unit === unit ? [id] : []));
}

/** A figure stands in every row that compares it. */
export function samplesOf(
  name: ClusterName,
  figure: ThreeNodesMeasurement,
  found: Omit<BenchSample, 'row' | 'system'>,
): BenchSample[] {
  return [...threeNodesRows].flatMap(([row, { against, beside, figure: own }]): BenchSample[] => {
    if (name === 'tercet' && own === figure) return [{ row, system: name, ...found }];
    const isBeside = name === (beside === 'warm' || beside === 'single-requests' ? 'tercet' : beside);
    return isBeside && against.includes(figure) ? [{ row, system: beside, way: figure, ...found }] : [];
  });
}
