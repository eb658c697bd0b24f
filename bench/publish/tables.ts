/** The tables of docs/reference/benchmarks.md, by the names that the page gives them. */

import type { DatabaseCountFigure, TombstoneFigure } from '../aging-rows.ts';
import { benchStrategies } from '../clusters/tercet.ts';
import { manyCallers, programMeasurements, programRowsOf } from '../programs/rows.ts';
import { workTitles } from '../programs/works.ts';
import type { RowId } from '../rows.ts';
import { type Figures, formatFigure } from './figures.ts';

/** A line's label, and the row of each column. A column without a row stays empty. */
type Lines = Readonly<Record<string, readonly (RowId | undefined)[]>>;

function table(head: readonly string[], lines: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) => `|${cells.map((cell) => (cell === '' ? ' ' : ` ${cell} `)).join('|')}|`;
  return [line(head), `|---|${'--:|'.repeat(head.length - 1)}`, ...lines.map(line)].join('\n');
}

function tableOf(head: readonly string[], lines: Lines, cellsOf: (rows: Lines[string]) => readonly string[]): string {
  return table(
    head,
    Object.entries(lines).map(([label, rows]) => [label, ...cellsOf(rows)]),
  );
}

/** Tercet's figure, and then one column for each peer. All rows of a line have the same figure of Tercet. */
function compared(figures: Figures, title: string, peers: readonly string[], lines: Lines): string {
  return tableOf([title, 'Tercet', ...peers], lines, (rows) => [
    figures.tercet(rows.find((row) => row !== undefined)!),
    ...peers.map((_, at) => (rows[at] !== undefined && figures.hasPeer(rows[at]) ? figures.beside(rows[at]) : '')),
  ]);
}

/** Figures of Tercet alone. */
function alone(figures: Figures, head: readonly string[], lines: Lines): string {
  return tableOf(head, lines, (rows) => rows.map((row) => (row === undefined ? '' : figures.tercet(row))));
}

function processorTimes(figures: Figures): string {
  const timesOf = (row: RowId | undefined, side: 'tercet' | 'peer') => {
    if (row === undefined) return '';
    const { clientMicroseconds, nodesMicroseconds } = figures.summary(row, side);
    return `${formatFigure(nodesMicroseconds!)} + ${formatFigure(clientMicroseconds!)}`;
  };
  const lines: Lines = {
    'write, 1 connection': ['three-put-leader-etcd-grpc', 'three-put-leader-mongodb', 'three-put-leader-couchdb'],
    'write, 64 connections': ['three-put-64-etcd-grpc', 'three-put-64-mongodb', 'three-put-64-couchdb'],
    'read, 64 connections': ['three-get-64-etcd-grpc', undefined, 'three-get-64-couchdb'],
  };
  return tableOf(['µs of nodes + client', 'Tercet', 'etcd', 'MongoDB', 'CouchDB'], lines, (rows) => [
    timesOf(rows[0], 'tercet'),
    ...rows.map((row) => timesOf(row, 'peer')),
  ]);
}

function delivery(figures: Figures): string {
  const line = (label: string, id: string) => [
    label,
    figures.tercet(`delivery-${id}-tercet-etcd-npm` as RowId),
    figures.tercet(`delivery-${id}-tercet-client-etcd-npm` as RowId),
    figures.beside(`delivery-${id}-tercet-etcd-npm` as RowId),
    figures.beside(`delivery-${id}-tercet-hocuspocus` as RowId),
  ];
  const keystroke = 'delivery-keystroke-tercet-hocuspocus';
  return table(
    ['For one edit and receiver', 'Device', "Client's feed", "etcd's watch", 'Hocuspocus'],
    [
      line("server's µs, 30 people", 'cpu-30'),
      line("server's µs, 300 people", 'cpu-300'),
      line('bytes, documents of 300 B', 'small'),
      line('bytes, documents of 50 KB', 'large'),
      ['bytes, a keystroke in 50,000 characters', figures.tercet(keystroke), '', '', figures.beside(keystroke)],
      line('wait, ms', 'wait'),
    ],
  );
}

/** One table for each number of databases or deleted documents that the runs have. */
function byStrategy(
  figures: Figures,
  part: string,
  counted: string,
  labels: Readonly<Partial<Record<DatabaseCountFigure | TombstoneFigure, string>>>,
): string {
  const sizes = figures.runs.flatMap(({ settings }) => (settings.parts.includes(part) ? settings.agedSizes : []));
  if (sizes.length === 0) throw new Error(`No run has the part ${part}.`);
  const tableFor = (size: number) => {
    const lines = Object.entries(labels).map(([figure, label]) => [
      label,
      benchStrategies.map((strategy) => `aging/${strategy}/${size}/${figure}`),
    ]);
    return alone(figures, [`${formatFigure(size)} ${counted}`, ...benchStrategies], Object.fromEntries(lines));
  };
  return sizes.map(tableFor).join('\n\n');
}

function programTables(figures: Figures): Record<string, string> {
  const tableFor = (callers: number, title: string) => {
    const lines = programMeasurements
      .filter((measurement) => measurement.callers === callers)
      .map((measurement) => [workTitles[measurement.work], programRowsOf('tercet', measurement)]);
    return compared(figures, `Calls per second, ${title}`, ['MongoDB', 'PostgreSQL'], Object.fromEntries(lines));
  };
  return { programs: `${tableFor(manyCallers, `${manyCallers} callers`)}\n\n${tableFor(1, 'one caller')}` };
}

function clusterTables(figures: Figures): Record<string, string> {
  return {
    'three-nodes': compared(figures, 'Requests per second', ['etcd', 'MongoDB', 'CouchDB'], {
      'write, 1 connection to the leader': [
        'three-put-leader-etcd-grpc',
        'three-put-leader-mongodb',
        'three-put-leader-couchdb',
      ],
      'write, 1 connection to a follower': ['three-put-follower-etcd-grpc'],
      'write, 64 connections': ['three-put-64-etcd-grpc', 'three-put-64-mongodb', 'three-put-64-couchdb'],
      'write, 64 connections to the leader': ['three-put-64-leader-etcd-grpc', 'three-put-64-leader-mongodb'],
      'leaderless write with W = 2, 64 connections': ['three-put-leaderless-etcd-grpc'],
      'multi-leader write until it is copied, 64 connections': ['three-put-multi-leader-etcd-grpc'],
      'read, 64 connections': ['three-get-64-etcd-grpc', undefined, 'three-get-64-couchdb'],
      'read, 64 connections to the leader': ['three-get-64-leader-etcd-grpc'],
    }),
    'processor-time': processorTimes(figures),
    pauses: compared(figures, 'Pauses and idle cost', ['etcd', 'CouchDB'], {
      'pause in writes after `kill -9` of the leader, ms': ['three-gap-killed-etcd-http'],
      'pause after `SIGSTOP` of a busy leader, as at a power loss, ms': ['three-gap-silent-etcd-http'],
      'idle node, % of a core': ['three-idle-etcd-grpc', 'three-idle-couchdb'],
    }),
    'typed-client': alone(figures, ['64 calls in flight', 'Calls per second'], {
      'writes, one typed client for each node': ['three-put-client-single-requests'],
      'writes, one typed client at the leader': ['three-put-client-leader-single-requests'],
      'reads, one typed client for each node': ['three-get-client-single-requests'],
      "writes on raw sockets, in a cluster's first seconds": ['three-put-cold-warm'],
    }),
    people: compared(figures, '10,000 databases, 9,000 devices', ['CouchDB'], {
      'a new database with a document, first thousand, ms': ['people-create-first'],
      'the same, tenth thousand, ms': ['people-create-last'],
      'idle node soon after the creation, % of a core': ['people-idle'],
      'memory for each database, KB': ['people-memory'],
      'memory for each device, KB': ['devices-memory'],
      'devices that were cut off or not told of a write, %': ['devices-lost'],
      'from a write to its device at 200 writes a second, 99th percentile, ms': ['devices-delay'],
      'start with 10 databases, s': ['people-start-few'],
      'start with 10,000 databases, s': ['people-start'],
      'then catching up on 100 writes, s': ['people-catch-up'],
    }),
    returning: byStrategy(figures, 'returning', 'databases', {
      'return-ready': 'returning node is ready, s',
      'return-whole': 'it has its missed writes, s',
      'refill-ready': 'emptied node is ready, s',
      'refill-whole': 'all its databases are checked, s',
      'refill-cpu': "the busiest peer's processor time for that, s",
      memory: 'peak memory of a node, MB',
      terms: 'elections',
      'failed-writes': 'failed writes',
      'failed-reads': 'failed reads once it is ready',
    }),
    'regions-and-queries': compared(figures, '100,000 documents', ['CouchDB'], {
      'copying from region to region, documents/s': ['region-copy'],
      'the same with a round trip of 100 ms': ['region-copy-far'],
      'first build of an index, documents/s': ['query-build-couchdb'],
      'write rate that this build costs, %': ['query-build-cost-couchdb'],
      '100 rows of a view from a random key on, requests/s': ['query-view-couchdb'],
      '`_find` of 25 documents through an index, requests/s': ['query-find-couchdb'],
      'writes with a validation function, requests/s': ['query-validate-couchdb'],
    }),
    repair: alone(figures, ['Leaderless replicas', 'Tercet'], {
      'comparing two equal replicas of a million documents, bytes': ['compare-bytes'],
      'the same, ms': ['compare-time'],
      'bringing 1,000 missing documents, multiple of their size': ['heal-bytes'],
      'bringing them, ms': ['heal-time'],
      'bringing an owner 100,000 hints, s': ['hints-replay'],
    }),
  };
}

function capacityTables(figures: Figures): Record<string, string> {
  return {
    growth: alone(figures, ['A growing database', 'Tercet'], {
      '`_bulk_docs` with random ids, documents/s': ['growth-rate'],
      'µs of all nodes for a document, first tenth': ['growth-first'],
      'the same, last tenth': ['growth-last'],
      'bootstrapping an emptied node, s': ['growth-fill'],
    }),
    learner: alone(figures, ["The leader's µs for a read at a learner", '1 connection', '32 connections'], {
      '`linearizable`': ['learner-linearizable-1', 'learner-linearizable-32'],
      '`session`': ['learner-session-1', 'learner-session-32'],
      '`bounded`, at most a second old': ['learner-bounded-1', 'learner-bounded-32'],
      '`eventual`': ['learner-eventual-1', 'learner-eventual-32'],
    }),
    photos: alone(figures, ['100 photos of 3 MB on three nodes', 'Without a bucket', 'With a bucket'], {
      'written by the busiest node, MB': ['photos-disk-written', 'photos-bucket-written'],
      'start of a follower until it is ready, s': ['photos-disk-start', 'photos-bucket-start'],
    }),
    points: alone(figures, ['A backup point of 100,000 documents', 'Stored bytes', 'Requests', 'Restore, s'], {
      full: ['point-full-bytes', 'point-full-requests', undefined],
      'without changes': ['point-idle-bytes', 'point-idle-requests', undefined],
      'with 100 changed documents': ['point-changed-bytes', 'point-changed-requests', 'point-restore'],
    }),
    tombstones: byStrategy(figures, 'tombstones', 'deleted documents', {
      list: '`_all_docs`',
      find: '`_find` without an index',
      view: 'a view',
      'sync-time': "time of a device's first sync",
      'sync-bytes': 'bytes of that sync',
    }),
    sharing: alone(figures, ['One node', 'Tercet'], {
      "node's µs for a read with a cookie": ['login-cookie'],
      'the same with a token that it has seen': ['login-token'],
      'connections of a device with 200 idle databases': ['shared-idle-connections'],
      'its new requests in 12 seconds': ['shared-idle-requests'],
      "a person's list of three shared databases, µs": ['shared-list-few'],
      'the same among 100,000 databases, µs': ['shared-list'],
    }),
  };
}

function appTables(figures: Figures): Record<string, string> {
  return {
    'one-node': compared(figures, 'Per second', ['pouchdb-server'], {
      'writes, 1 connection': ['put-1'],
      'writes, 16 connections': ['put-16'],
      'writes, 64 connections': ['put-64'],
      'reads, 1 connection': ['get-1'],
      'reads, 16 connections': ['get-16'],
      'documents by `_bulk_docs` of 500': ['bulk'],
      'rows of `_all_docs?include_docs=true`': ['all-docs'],
      'rows of `_changes`': ['changes'],
    }),
    delivery: delivery(figures),
    rooms: alone(figures, ['Rooms of ten, three nodes', 'Tercet'], {
      'people whose edits arrive in time': ['rooms-people'],
      'their wait, 99th percentile, ms': ['rooms-wait'],
      'the three nodes together, % of a core': ['rooms-nodes'],
      'the load generator, % of a core': ['rooms-generator'],
    }),
    device: compared(figures, '10,000 documents', ['PouchDB'], {
      'first sync, ms': ['device-first'],
      'longest block of the page meanwhile, ms': ['device-block'],
      'reading them all after a reload, ms': ['device-read'],
    }),
    cards: compared(figures, '50,000 cards, ms', ['Dexie', 'An array'], {
      '50 rows by id': ['device-query-ids-dexie', 'device-query-ids-array'],
      '50 rows by equality, sorted': ['device-query-equality-dexie', 'device-query-equality-array'],
      '50 rows by range': ['device-query-range-dexie', 'device-query-range-array'],
      'an edit under ten live queries': ['device-query-edit-dexie', 'device-query-edit-array'],
      'a scan for a word': ['device-query-scan-dexie', 'device-query-scan-array'],
      'the first card after a reload': ['device-query-open-dexie'],
      'then the first query': ['device-query-first-dexie'],
    }),
    'live-editing': compared(figures, 'Two editors', ['Hocuspocus'], {
      'a keystroke reaches the other editor, median, ms': ['live-near'],
      'the same with the editors at two leaders': ['live-far'],
      'keystrokes per second': ['live-rate'],
      'memory for each open document of 1,000 characters, KB': ['live-memory'],
    }),
  };
}

export function tablesOf(figures: Figures): Record<string, string> {
  return { ...programTables(figures), ...clusterTables(figures), ...capacityTables(figures), ...appTables(figures) };
}
