/** The lines of the part `three-nodes`. Each names a figure of Tercet, and the figure of another system that it stands beside. */

import type { Peer, RowDefinition, Unit } from '../rows.ts';

export type Figure =
  | `put-${'leader' | 'follower' | '64' | 'leaderless' | 'multi-leader' | 'client' | 'cold'}`
  | `get-${'64' | 'client'}`
  | `gap-${'killed' | 'silent'}`
  | 'put-cpu'
  | 'idle';

export type ThreeNodesRowId = `three-${Figure}-${Peer}`;

interface Line {
  readonly title: string;
  readonly unit?: Unit;
  /** The figure of the other system, where it has none of this name. */
  readonly against?: Figure;
  /** How many times as good Tercet aims to be. Null: no aim. */
  readonly aims: Partial<Record<Peer, number | null>>;
}

const lines: Readonly<Record<Figure, Line>> = {
  'put-leader': { title: 'PUT, 1 connection to the leader', aims: { 'etcd-grpc': 1, couchdb: null } },
  'put-follower': { title: 'PUT, 1 connection to a follower', aims: { 'etcd-http': 1 } },
  'put-64': {
    title: 'PUT, 64 connections, single-leader',
    aims: { 'etcd-grpc': 1.5, 'etcd-http': null, couchdb: null },
  },
  'put-leaderless': {
    title: 'PUT, 64 connections, leaderless',
    against: 'put-64',
    aims: { 'etcd-grpc': 1.5 },
  },
  'put-multi-leader': {
    title: 'PUT, 64 connections, multi-leader',
    against: 'put-64',
    aims: { 'etcd-grpc': 1.5 },
  },
  'put-cpu': {
    title: 'processor time of all nodes for a single-leader PUT, 64 connections',
    unit: 'microseconds',
    aims: { 'etcd-grpc': null, couchdb: null },
  },
  'get-64': { title: 'GET, 64 connections, linearizable', aims: { 'etcd-grpc': 2, couchdb: null } },
  'put-client': { title: '64 puts in flight, typed client', against: 'put-64', aims: { 'etcd-grpc': 3 } },
  'get-client': { title: '64 gets in flight, typed client', against: 'get-64', aims: { 'etcd-grpc': 3 } },
  'put-cold': {
    title: 'PUT, 64 connections, first seconds after a start',
    against: 'put-64',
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
  readonly figure: Figure;
  readonly against: Figure;
  readonly beside: Peer;
}

export const threeNodesRows: ReadonlyMap<ThreeNodesRowId, Comparison> = new Map(
  (Object.keys(lines) as Figure[]).flatMap((figure) => {
    const { against = figure, aims, title, unit = 'requests/s' } = lines[figure];
    return (Object.keys(aims) as Peer[]).map((beside): [ThreeNodesRowId, Comparison] => {
      const atLeast = aims[beside];
      const aim = atLeast ? ({ target: { kind: 'times_peer', atLeast } } as const) : {};
      return [
        `three-${figure}-${beside}`,
        { title: `three nodes: ${title}`, unit, figure, against, beside, ...aim },
      ];
    });
  }),
);
