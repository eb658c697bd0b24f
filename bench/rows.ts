/** The lines of the table: what each is called, its unit, what was aimed for. Values come from the parts. */

import { type AgingRowId, agingRowOf } from './aging-rows.ts';
import { capacityRows } from './capacity/rows.ts';
import { type ClusterPeer, type ClusterRowId, clusterRows, peerTitles } from './cluster-rows.ts';
import { type DeliveryRowId, deliveryRows } from './delivery/rows.ts';
import { type DeviceQueryRowId, deviceQueryRows } from './device-queries/rows.ts';
import { deviceRows } from './device-rows.ts';
import { peopleRows } from './people-rows.ts';
import { type ProgramRowId, programRows } from './programs/rows.ts';
import { type QueryRowId, queryRows } from './query-rows.ts';
import { type QuorumRowId, quorumRows } from './quorum-rows.ts';
import { type RegionRowId, regionRows } from './region-rows.ts';
import { roomRows } from './rooms/rows.ts';
import { sharingRows } from './sharing-rows.ts';
import { type ThreeNodesRowId, threeNodesRows } from './three-nodes/rows.ts';

export type MeasurementUnit =
  | 'calls/s'
  | 'documents/s'
  | 'requests/s'
  | 'rows/s'
  | 'seconds'
  | 'updates/s'
  | 'megabytes'
  | 'kilobytes'
  | 'milliseconds'
  | 'microseconds'
  | 'bytes'
  | 'people'
  | 'times'
  | 'percent';

export type PerformanceTarget =
  /** Tercet's value is at least this many times as good as that of the system beside it. */
  | { readonly kind: 'times_peer'; readonly atLeast: number }
  /** The same of what CouchDB was stated to reach. */
  | { readonly kind: 'times_stated'; readonly atLeast: number }
  | { readonly kind: 'at_most'; readonly value: number };

export interface RowDefinition {
  readonly title: string;
  readonly unit: MeasurementUnit;
  readonly target?: PerformanceTarget;
  /** What Tercet is compared with; pouchdb-server where nothing is said. */
  readonly beside?: ComparisonBaseline;
  /** What CouchDB 3.5 was stated to reach on a machine of this kind, fsync before the answer; not measured here. */
  readonly couchdbStated?: number;
}

const times = (atLeast: number): PerformanceTarget => ({ kind: 'times_peer', atLeast });
const atMost = (value: number): PerformanceTarget => ({ kind: 'at_most', value });

const rowDefinitions = {
  'put-1': { title: 'PUT, 1 connection', unit: 'requests/s', target: times(4), couchdbStated: 300 },
  'put-16': { title: 'PUT, 16 connections', unit: 'requests/s', target: times(10) },
  'put-64': { title: 'PUT, 64 connections', unit: 'requests/s', target: times(10), couchdbStated: 1_700 },
  'put-16-default': {
    title: 'PUT, 16 connections, default strategy (single-leader) on one node',
    unit: 'requests/s',
  },
  'get-1': { title: 'GET, 1 connection', unit: 'requests/s', target: times(10) },
  'get-16': { title: 'GET, 16 connections', unit: 'requests/s', target: times(10) },
  'get-64': { title: 'GET, 64 connections', unit: 'requests/s', target: times(10), couchdbStated: 2_700 },
  bulk: { title: '_bulk_docs of 500', unit: 'documents/s', target: times(7), couchdbStated: 15_000 },
  'all-docs': { title: '_all_docs?include_docs', unit: 'rows/s', target: times(10) },
  changes: { title: '_changes', unit: 'rows/s', target: times(10) },
  push: { title: 'PouchDB push', unit: 'documents/s' },
  pull: { title: 'PouchDB pull', unit: 'documents/s' },
  'replicate-time': { title: 'node to node, 100,000 documents', unit: 'seconds', target: atMost(6) },
  'replicate-rate': { title: 'node to node', unit: 'documents/s', couchdbStated: 4_700 },
  'load-million': { title: 'loading a million documents', unit: 'documents/s' },
  'memory-loaded': { title: 'resident memory after loading them', unit: 'megabytes', target: atMost(300) },
  'memory-peak': { title: 'peak resident memory while loading them', unit: 'megabytes' },
  'disk-loaded': { title: 'disk taken by them', unit: 'megabytes' },
  open: { title: 'start to first answer with them', unit: 'seconds', target: atMost(2) },
  'memory-opened': { title: 'resident memory after opening them', unit: 'megabytes', target: atMost(300) },
  'memory-read': {
    title: 'resident memory after reading them all',
    unit: 'megabytes',
    target: atMost(300),
  },
  'growth-rate': { title: 'three nodes: _bulk_docs with random ids', unit: 'documents/s' },
  'growth-first': {
    title: 'processor time of all nodes for such a document, first tenth',
    unit: 'microseconds',
    target: atMost(100),
  },
  'growth-last': { title: 'the same in the last tenth', unit: 'microseconds', target: atMost(100) },
  'growth-fill': { title: 'filling an emptied node with them', unit: 'seconds' },
  'growth-fill-cpu': { title: 'processor time of all nodes for a filled document', unit: 'microseconds' },
  'branches-load': { title: '10,000 branches joined to one document', unit: 'seconds' },
  'branches-update': { title: 'update of that document, median', unit: 'milliseconds' },
  'tree-put-without': { title: 'PUT, 64 connections, no hash tree', unit: 'requests/s' },
  'tree-put': { title: 'PUT, 64 connections, hash tree kept', unit: 'requests/s' },
  'tree-cost': { title: 'PUT throughput that the hash tree costs', unit: 'percent', target: atMost(10) },
  'tree-cpu-without': { title: 'CPU time of such a PUT, no hash tree', unit: 'microseconds' },
  'tree-cpu': { title: 'CPU time of such a PUT, hash tree kept', unit: 'microseconds' },
  'tree-cpu-cost': { title: 'CPU time of a PUT that the hash tree adds', unit: 'percent' },
  'tree-root': {
    title: 'root of a million documents after a write',
    unit: 'milliseconds',
    target: atMost(50),
  },
  'branches-read': { title: 'read of that document, median', unit: 'milliseconds' },
  'live-near': {
    title: 'keystroke to the other editor, median',
    unit: 'milliseconds',
    ...{ beside: 'hocuspocus', target: times(1) },
  },
  'live-far': {
    title: 'keystroke to an editor at another leader, median',
    unit: 'milliseconds',
    target: atMost(30),
  },
  'live-rate': {
    title: 'keystrokes of one editor that reach another',
    unit: 'updates/s',
    ...{ beside: 'hocuspocus', target: times(1) },
  },
  'live-memory': {
    title: 'memory for each open document of 1,000 characters',
    unit: 'kilobytes',
    ...{ beside: 'hocuspocus', target: times(1) },
  },
  ...peopleRows,
  ...sharingRows,
  ...deviceRows,
  ...roomRows,
  ...capacityRows,
} as const satisfies Record<string, RowDefinition>;

export type RowId =
  | keyof typeof rowDefinitions
  | AgingRowId
  | ClusterRowId
  | DeliveryRowId
  | DeviceQueryRowId
  | ProgramRowId
  | QuorumRowId
  | QueryRowId
  | RegionRowId
  | ThreeNodesRowId;
/** Systems of one node. */
export type SystemName = 'tercet' | 'pouchdb-server' | 'couchdb';
/** Other clusters, and databases of other strategies. */
export type ComparisonBaseline =
  | ClusterPeer
  | 'etcd-npm'
  | 'mongodb'
  | 'single-leader'
  | 'couchdb'
  | 'warm'
  | 'earlier'
  | 'single-requests'
  | 'array'
  | 'dexie'
  | 'hocuspocus'
  | 'pouchdb';
export type ClusterName = 'tercet' | ComparisonBaseline;

const details = ['p50Ms', 'p99Ms', 'nodesMicroseconds', 'clientMicroseconds'] as const;
/** Latencies, and the processor time of all nodes and of the client for one request, where a part measures them. */
type Details = { readonly [Name in (typeof details)[number]]?: number };

/** One round's value. */
export interface BenchSample extends Details {
  readonly row: RowId;
  readonly system: SystemName | ClusterName;
  /** Tells apart several ways in which a system was measured for one row. The way with the best median counts. */
  readonly way?: string;
  readonly value: number;
}

export interface SampleSummary extends Details {
  readonly way?: string;
  readonly median: number;
  readonly rounds: readonly number[];
}

export interface BenchResultRow extends RowDefinition {
  readonly id: RowId;
  readonly tercet?: SampleSummary;
  readonly peer?: SampleSummary;
  /** Tercet's value over the peer's; for times, memory and disk the other way round, so that more is always better. */
  readonly ratio?: number;
  readonly verdict?: 'met' | 'missed' | 'not judged';
}

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  const upper = sorted[middle] ?? Number.NaN;
  return sorted.length % 2 === 1 ? upper : ((sorted[middle - 1] ?? Number.NaN) + upper) / 2;
}

function summarize(samples: readonly BenchSample[], unit: MeasurementUnit): SampleSummary | undefined {
  const summaries = [...new Set(samples.map(({ way }) => way))].map((way): SampleSummary => {
    const own = samples.filter((sample) => sample.way === way);
    const rounds = own.map((sample) => sample.value);
    const medians = details.flatMap((name) => {
      const values = own.flatMap((sample) => sample[name] ?? []);
      return values.length === 0 ? [] : [[name, median(values)] as const];
    });
    return {
      ...(way !== undefined && { way }),
      median: median(rounds),
      rounds,
      ...Object.fromEntries(medians),
    };
  });
  return summaries.sort((a, b) => a.median - b.median).at(isMoreBetter(unit) ? -1 : 0);
}

function isMoreBetter(unit: MeasurementUnit): boolean {
  return unit.endsWith('/s') || unit === 'people';
}

function ratioOf(unit: MeasurementUnit, { peer, tercet }: Pick<BenchResultRow, 'peer' | 'tercet'>) {
  if (!tercet?.median || !peer) return {};
  return { ratio: isMoreBetter(unit) ? tercet.median / peer.median : peer.median / tercet.median };
}

function definitionOf(id: RowId): RowDefinition {
  const named =
    agingRowOf(id) ??
    clusterRows.get(id as ClusterRowId) ??
    deliveryRows.get(id as DeliveryRowId) ??
    deviceQueryRows.get(id as DeviceQueryRowId) ??
    programRows.get(id as ProgramRowId) ??
    quorumRows.get(id as QuorumRowId) ??
    threeNodesRows.get(id as ThreeNodesRowId) ??
    queryRows.get(id as QueryRowId) ??
    regionRows.get(id as RegionRowId);
  const definition = named ?? rowDefinitions[id as keyof typeof rowDefinitions];
  if (definition === undefined) throw new Error(`there is no row ${id}`);
  return definition;
}

/** What the row's system beside Tercet is called. */
export function peerTitle({ id, beside }: BenchResultRow): string {
  if (beside !== undefined) return peerTitles[beside];
  const isAlone = quorumRows.has(id as QuorumRowId) || regionRows.has(id as RegionRowId) || id in sharingRows;
  return /^(group|growth|aging|rooms)\b/.test(id) || isAlone ? '' : 'pouchdb-server';
}

/** `fullSize: false` leaves absolute targets unjudged: they were set for more documents than were used. */
export function makeRow(id: RowId, samples: readonly BenchSample[], fullSize: boolean): BenchResultRow {
  const definition = definitionOf(id);
  const of = (system: SystemName | ClusterName) =>
    summarize(
      samples.filter((sample) => sample.row === id && sample.system === system),
      definition.unit,
    );
  const tercet = of('tercet');
  const peer = of(definition.beside ?? 'pouchdb-server');
  const sides = { ...(tercet && { tercet }), ...(peer && { peer }) };
  const row: BenchResultRow = { id, ...definition, ...sides, ...ratioOf(definition.unit, sides) };
  return definition.target ? { ...row, verdict: judge(row, definition.target, fullSize) } : row;
}

/** Puts an earlier build in the place of the other systems. A figure that has a row for each of them keeps one row. */
export function rowsBesideEarlier(
  rows: readonly BenchResultRow[],
  earlierSamples: readonly BenchSample[],
): BenchResultRow[] {
  return rows.flatMap(({ id, tercet, title, unit }, at) => {
    const above = rows[at - 1];
    if (!tercet || (title === above?.title && tercet.median === above.tercet?.median)) return [];
    const peer = makeRow(id, earlierSamples, false).tercet;
    const sides = { tercet, ...(peer && { peer }) };
    return [{ id, title, unit, beside: 'earlier', ...sides, ...ratioOf(unit, sides) }];
  });
}

function judge({ tercet, ratio, couchdbStated }: BenchResultRow, target: PerformanceTarget, fullSize: boolean) {
  switch (target.kind) {
    case 'times_peer':
      if (ratio === undefined) return 'not judged';
      return ratio >= target.atLeast ? 'met' : 'missed';
    case 'times_stated':
      if (tercet === undefined || couchdbStated === undefined) return 'not judged';
      return tercet.median >= target.atLeast * couchdbStated ? 'met' : 'missed';
    case 'at_most':
      if (tercet === undefined || !fullSize) return 'not judged';
      return tercet.median <= target.value ? 'met' : 'missed';
  }
}
