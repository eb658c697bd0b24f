/** The lines of the table about queries in Chromium. Each measurement stands beside Dexie, and most also beside a plain array. */

import type { PerformanceTarget, RowDefinition } from '../rows.ts';

type Peer = 'array' | 'dexie';
export type DeviceQuerySystem = Peer | 'tercet';
export type DeviceQueryMeasurement = keyof typeof measurements;
export type DeviceQueryRowId = `device-query-${DeviceQueryMeasurement}-${Peer}`;

/** The peers of a measurement, each with the aim in its row. */
type Aims = { readonly [Name in Peer]?: PerformanceTarget | undefined };

const atMost = (value: number): Aims => ({ dexie: { kind: 'at_most', value }, array: undefined });

const measurements = {
  ids: ['Chromium, 50,000 cards: 50 rows by id', atMost(5)],
  equality: ['50 rows by equality, sorted', atMost(5)],
  range: ['50 rows by range', atMost(5)],
  edit: ['an edit under ten live queries', atMost(16)],
  scan: ['a scan for a word in the title', { dexie: undefined, array: { kind: 'times_peer', atLeast: 0.5 } }],
  open: ['one card after a reload', { dexie: undefined }],
  first: ['then the first query by equality', { dexie: undefined, array: undefined }],
} as const satisfies Record<string, readonly [title: string, Aims]>;

export const deviceQueryRows: ReadonlyMap<DeviceQueryRowId, RowDefinition> = new Map(
  Object.entries(measurements).flatMap(([measurement, [title, aims]]) =>
    Object.entries(aims).map(([beside, target], at): [DeviceQueryRowId, RowDefinition] => [
      `device-query-${measurement}-${beside}` as DeviceQueryRowId,
      { title: at === 0 ? title : 'the same', unit: 'milliseconds', beside: beside as Peer, ...(target && { target }) },
    ]),
  ),
);
