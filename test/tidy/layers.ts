/**
 * Who may import whom in src/. A layer is a folder; it may import itself, the folders named here and the files that
 * everyone knows (`everywhere`). Lower layers come first. Each import that is named here exists: a new one is a decision.
 */

export const everywhere: readonly string[] = ['src/errors.ts', 'src/config.ts', 'src/strategies.ts'];

/** Files that wire the parts together, and folders made of such files: they may import everything. */
export const wiring: readonly string[] = ['src/main.ts', 'src/node.ts', 'src/cli/'];

export const mayImport: Readonly<Record<string, readonly string[]>> = {
  document: [],
  replication: [],
  'leaderless/core': ['document', 'replication'],
  runtime: ['document'],
  store: [],
  database: ['document', 'replication', 'leaderless/core', 'runtime', 'store'],
  services: ['leaderless/core', 'store', 'database'],
  access: ['runtime', 'database', 'services'],
  client: ['document', 'replication', 'leaderless/core'],
  peers: ['runtime'],
  'log/group/raft': ['replication'],
  'log/group': ['replication', 'runtime', 'store', 'peers', 'log/group/raft'],
  'log/catalog': [
    'document',
    'leaderless/core',
    'runtime',
    'store',
    'database',
    'services',
    'peers',
    'log/group/raft',
    'log/group',
  ],
  log: [
    'replication',
    'runtime',
    'store',
    'database',
    'services',
    'log/group/raft',
    'log/group',
    'log/catalog',
  ],
  'log/state-transfer': [
    'runtime',
    'store',
    'database',
    'peers',
    'log/group/raft',
    'log/group',
    'log/catalog',
  ],
  'log/writes': ['document', 'runtime', 'database', 'peers', 'log/group/raft', 'log/group', 'log/catalog'],
  cluster: [
    'replication',
    'leaderless/core',
    'runtime',
    'store',
    'database',
    'services',
    'peers',
    'log/group/raft',
    'log/group',
    'log/catalog',
    'log',
    'log/state-transfer',
    'log/writes',
  ],
  functions: ['document', 'runtime', 'database', 'services'],
  query: ['document'],
  collaborate: ['document', 'runtime', 'database', 'services', 'access', 'peers'],
  'http/input': ['document', 'replication', 'leaderless/core', 'database', 'services', 'query'],
  'http/memory': [],
  'http/exchange': ['runtime', 'store', 'database', 'services', 'access', 'http/input', 'http/memory'],
  'query/mango': ['document', 'query'],
  'http/feeds': ['document', 'runtime', 'database', 'services', 'query', 'http/input', 'http/exchange'],
  'http/request': [
    'replication',
    'runtime',
    'database',
    'services',
    'access',
    'http/input',
    'http/exchange',
    'http/feeds',
  ],
  'http/documents': [
    'document',
    'runtime',
    'database',
    'services',
    'http/input',
    'http/exchange',
    'http/request',
  ],
  'http/mango': [
    'document',
    'database',
    'services',
    'query',
    'http/input',
    'http/exchange',
    'query/mango',
    'http/documents',
  ],
  'http/endpoints': [
    'document',
    'runtime',
    'store',
    'database',
    'services',
    'http/input',
    'http/exchange',
    'http/feeds',
    'http/request',
    'http/documents',
    'http/mango',
  ],
  'http/server': ['services', 'peers', 'http/exchange'],
  http: [
    'services',
    'http/memory',
    'http/exchange',
    'http/request',
    'http/mango',
    'http/endpoints',
    'http/server',
  ],
  indexes: ['document', 'runtime', 'store', 'database', 'services', 'functions', 'query'],
  leaderless: [
    'document',
    'replication',
    'leaderless/core',
    'runtime',
    'store',
    'database',
    'services',
    'peers',
  ],
  'multi-leader/core': ['document'],
  'multi-leader': [
    'document',
    'replication',
    'runtime',
    'store',
    'database',
    'services',
    'peers',
    'query',
    'multi-leader/core',
  ],
  'multi-leader/regions': [
    'runtime',
    'store',
    'database',
    'services',
    'peers',
    'log/group/raft',
    'log/group',
    'log/catalog',
    'log',
    'log/state-transfer',
    'log/writes',
    'cluster',
    'multi-leader/core',
    'multi-leader',
  ],
  'single-leader/recovery': [
    'document',
    'runtime',
    'store',
    'database',
    'peers',
    'log/group',
    'log/catalog',
    'log/writes',
  ],
  'single-leader': [
    'runtime',
    'database',
    'services',
    'peers',
    'log/writes',
    'cluster',
    'single-leader/recovery',
  ],
};

/** The same inputs must give the same outputs here, in the simulator and in the browser. */
export const pureFolders: readonly string[] = [
  'document',
  'query',
  'replication',
  'log/group/raft',
  'multi-leader/core',
  'leaderless/core',
];

/** Runs in browsers too: no Node modules. */
export const browserFolders: readonly string[] = [...pureFolders, 'client'];

/** The only homes of packages that hide behind a port. */
export const packageHomes: Readonly<Record<string, string>> = { 'classic-level': 'store' };

/** `src/store/keys.ts` → `store`, `src/log/group/raft/log.ts` → `log/group/raft`; undefined for a file at the top of src/ or outside it. */
export function layerOf(path: string): string | undefined {
  return /^src\/(.+)\/[^/]+$/.exec(path)?.[1];
}
