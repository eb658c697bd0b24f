/** Who may import whom in src/: first the wings, as the picture in ARCHITECTURE.md shows them, and then the folders inside each wing. */

export const wingsBelow = {
  tools: ['sdk', 'server', 'replication', 'storage', 'core'],
  sdk: ['core'],
  server: ['replication', 'storage', 'core'],
  replication: ['storage', 'core'],
  storage: ['core'],
  core: [],
} as const;

export type Wing = keyof typeof wingsBelow;

/** Requests reach the strategies only through interfaces. Peers connect at the same port as clients. */
export const replicationForRequests = {
  from: ['src/server/operations/', 'src/server/http/', 'src/server/sync/'],
  only: ['replication/services', 'replication/peers'],
};

/** These put the parts together, and may import every folder of their wing. The files at the top of src/ may import every wing. */
export const wiring: readonly string[] = ['src/server/wiring/', 'src/tools/cli/'];

export const everywhere: readonly string[] = ['core/errors', 'core/config'];

/** A layer is a folder, and may import the named layers of its wing. Lower layers come first. Each of these imports exists. */
const layersByWing: Readonly<Record<Wing, Readonly<Record<string, readonly string[]>>>> = {
  core: {
    errors: [],
    config: [],
    document: [],
    replication: [],
    sync: ['document', 'replication'],
    leaderless: ['document', 'replication'],
    check: ['document'],
    overview: ['replication'],
    traces: [],
    calls: [],
    runtime: ['document'],
    query: ['document'],
    'query/mango': ['document', 'query'],
    selectors: ['document', 'runtime', 'query', 'query/mango'],
  },
  storage: {
    store: [],
    objects: ['store'],
    database: ['store', 'objects'],
  },
  replication: {
    'cluster/switching/core': [],
    services: [],
    'peers/heartbeat': [],
    peers: ['peers/heartbeat'],
    'log/group/raft': [],
    'log/group': ['peers', 'log/group/raft'],
    'log/catalog': ['services', 'peers', 'log/group/raft', 'log/group'],
    'log/state-transfer': ['peers', 'log/group/raft', 'log/group', 'log/catalog'],
    'log/writes': ['peers', 'log/group/raft', 'log/group', 'log/catalog'],
    log: ['services', 'peers', 'log/group/raft', 'log/group', 'log/catalog', 'log/state-transfer', 'log/writes'],
    cluster: [
      'services',
      'peers',
      'log/group/raft',
      'log/group',
      'log/catalog',
      'log/state-transfer',
      'log/writes',
      'log',
    ],
    leaderless: ['services', 'peers', 'cluster'],
    'replicator/core': [],
    'multi-leader/core': ['replicator/core'],
    replicator: ['services', 'peers', 'replicator/core'],
    'multi-leader/stream': ['peers', 'cluster', 'multi-leader/core', 'replicator/core', 'replicator'],
    'multi-leader/links': ['multi-leader/core', 'multi-leader/stream', 'replicator/core', 'replicator'],
    'multi-leader': ['services', 'peers', 'replicator', 'multi-leader/links', 'multi-leader/stream'],
    'cluster/readiness': ['services', 'peers', 'log/group', 'cluster'],
    check: ['services', 'peers', 'log/catalog', 'cluster', 'cluster/readiness'],
    'cluster/switching': [
      'services',
      'peers',
      'log/catalog',
      'log/state-transfer',
      'log/writes',
      'cluster',
      'cluster/switching/core',
    ],
    'multi-leader/regions': [
      'services',
      'peers',
      'log/group/raft',
      'log/group',
      'log/catalog',
      'log/state-transfer',
      'log/writes',
      'log',
      'cluster',
      'multi-leader/core',
      'cluster/readiness',
      'replicator',
      'multi-leader/links',
    ],
    'single-leader/recovery': ['peers', 'log/group', 'log/catalog', 'log/writes'],
    'single-leader': ['services', 'peers', 'log/writes', 'log', 'cluster', 'single-leader/recovery'],
    'multi-leader/gathering': [
      'services',
      'log/state-transfer',
      'multi-leader/core',
      'multi-leader/stream',
      'replicator',
    ],
  },
  server: {
    access: [],
    functions: [],
    collaborate: ['access'],
    operations: ['access'],
    'operations/find': ['operations'],
    'http/input': [],
    'http/memory': [],
    'http/exchange': ['operations', 'access', 'http/input', 'http/memory'],
    'http/feeds': ['operations', 'access', 'http/input', 'http/exchange'],
    'http/request': ['operations', 'access', 'http/input', 'http/exchange', 'http/feeds'],
    'http/documents': ['operations', 'http/input', 'http/exchange'],
    'http/mango': ['operations', 'operations/find', 'http/input', 'http/exchange'],
    'http/views': ['operations', 'operations/find'],
    sync: ['operations', 'http/input', 'http/exchange', 'http/feeds', 'http/request'],
    'http/endpoints': [
      'operations',
      'sync',
      'access',
      'http/input',
      'http/exchange',
      'http/feeds',
      'http/request',
      'http/documents',
      'http/views',
    ],
    'http/server': ['http/memory', 'http/exchange'],
    'http/socket': [
      'operations/find',
      'operations',
      'http/input',
      'http/memory',
      'http/exchange',
      'http/request',
      'http/documents',
    ],
    http: [
      'http/socket',
      'http/memory',
      'http/exchange',
      'http/request',
      'http/mango',
      'http/endpoints',
      'http/server',
      'sync',
    ],
    indexes: ['functions'],
    'indexes/thread': ['functions', 'indexes'],
    'per-user': ['access'],
    sharing: ['access'],
    overview: ['access'],
    traces: [],
    'bucket/core': [],
    bucket: ['bucket/core'],
    erasure: [],
    sessions: [],
    'bucket/maintenance': [],
  },
  sdk: {
    client: [],
    node: ['client'],
    worker: ['client'],
    config: ['client'],
    tanstack: ['client'],
    'device/core': [],
    'device/ports': ['client', 'device/core'],
    'device/text': ['client', 'device/ports'],
    'device/storage': ['client', 'device/core', 'device/ports'],
    'device/sync': ['client', 'device/core', 'device/ports', 'device/storage'],
    'device/database': ['client', 'device/core', 'device/ports', 'device/storage', 'device/sync'],
    device: ['client', 'device/core', 'device/ports', 'device/storage', 'device/sync', 'device/database'],
    react: ['client', 'device/ports', 'device/sync', 'device/text'],
    native: ['client', 'device/ports', 'device'],
  },
  tools: {
    files: [],
    reporting: [],
    admin: ['reporting', 'files'],
    'admin/attachments': ['reporting', 'admin'],
    'backup/format': ['reporting'],
    'backup/create': ['reporting', 'admin', 'backup/format'],
    'backup/capture': ['reporting', 'admin', 'backup/format'],
    'backup/points': ['reporting', 'admin', 'admin/attachments', 'backup/format', 'backup/capture'],
    'backup/restore': ['files', 'reporting', 'admin', 'backup/format', 'backup/points'],
    'backup/rebuild': [
      'reporting',
      'admin',
      'admin/attachments',
      'backup/format',
      'backup/capture',
      'backup/points',
      'backup/restore',
    ],
    push: ['reporting', 'admin'],
    dev: ['reporting', 'admin', 'push'],
  },
};

/** The same table, with paths from src/. */
export const mayImport: Readonly<Record<string, readonly string[]>> = Object.fromEntries(
  Object.entries(layersByWing).flatMap(([wing, layers]) =>
    Object.entries(layers).map(([layer, lower]) => [`${wing}/${layer}`, lower.map((each) => `${wing}/${each}`)]),
  ),
);

/** The same inputs must give the same outputs here, in the simulator and in the browser. */
export const pureFolders: readonly string[] = [
  'core/document',
  'core/query',
  'core/query/mango',
  'core/replication',
  'core/sync',
  'replication/log/group/raft',
  'replication/replicator/core',
  'replication/multi-leader/core',
  'core/leaderless',
  'core/check',
  'core/overview',
  'replication/cluster/switching/core',
  'core/traces',
  'core/calls',
  'server/bucket/core',
  'sdk/device/core',
];

/** Runs in browsers too: no Node modules. */
export const browserFolders: readonly string[] = [
  ...everywhere,
  ...pureFolders,
  'tools/files',
  ...Object.keys(mayImport).filter((folder) => folder.startsWith('sdk/') && folder !== 'sdk/node'),
];

/** The only homes of packages that hide behind a port. */
export const packageHomes: Readonly<Record<string, string>> = { 'classic-level': 'storage/store' };

/** Layers whose subfolders only sort their files by job, and may use each other. A subfolder with a row in `mayImport` is a layer. */
const grouped: readonly string[] = [
  'sdk/client',
  'storage/database',
  'core/document',
  'replication/leaderless',
  'server/sync',
];

/** `src/storage/store/keys.ts` → `storage/store`. Undefined for a file at the top of src/ or outside it. */
export function layerOf(path: string): string | undefined {
  const folder = /^src\/(.+)\/[^/]+$/.exec(path)?.[1];
  if (folder === undefined || folder in mayImport) return folder;
  return grouped.find((layer) => folder.startsWith(`${layer}/`)) ?? folder;
}

export function wingOf(path: string): Wing | undefined {
  return (Object.keys(wingsBelow) as Wing[]).find((wing) => path.startsWith(`src/${wing}/`));
}
