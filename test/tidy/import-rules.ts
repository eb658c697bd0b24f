import { posix } from 'node:path';
import {
  browserFolders,
  everywhere,
  layerOf,
  mayImport,
  packageHomes,
  replicationForRequests,
  wingOf,
  wingsBelow,
  wiring,
} from './layers.ts';
import { example, type Finding, type Rule } from './rule.ts';
import type { SourceFile } from './source-file.ts';

/** Tests may reach anywhere: they build the world around the file they test. */
function isRestricted(file: SourceFile): boolean {
  return !file.isTest && layerOf(file.path) !== undefined;
}

function resolve(file: SourceFile, specifier: string): string | undefined {
  return specifier.startsWith('.') ? posix.join(posix.dirname(file.path), specifier) : undefined;
}

const isInside = (folders: readonly string[], path: string) => folders.some((folder) => path.startsWith(folder));

/** Undefined when the import is allowed. */
function refusalOfImport(path: string, target: string): string | undefined {
  const [wing, targetWing] = [wingOf(path)!, wingOf(target)];
  const [layer, targetLayer] = [layerOf(path)!, layerOf(target) ?? target];
  if (path.startsWith('src/tools/cli/') && target === 'src/node.ts') return undefined;
  if (wing === targetWing) {
    const isAllowed = isInside(wiring, path) || [layer, ...everywhere, ...mayImport[layer]!].includes(targetLayer);
    return isAllowed ? undefined : `the row of ${layer} in layers.ts lacks ${targetLayer}`;
  }
  if (!wingsBelow[wing].some((below) => below === targetWing)) return `${target} is not below the wing ${wing}`;
  const { from, only } = replicationForRequests;
  if (targetWing === 'replication' && isInside(from, path) && !only.includes(targetLayer))
    return `${layer} must reach ${targetLayer} through replication/services`;
  const isPortable = browserFolders.includes(targetLayer) || targetLayer === 'replication/services';
  return browserFolders.includes(layer) && !isPortable ? `${targetLayer} does not run in browsers` : undefined;
}

function findUpwardImports(file: SourceFile): Finding[] {
  if (!isRestricted(file)) return [];
  const layer = layerOf(file.path)!;
  if (!(layer in mayImport) && !isInside(wiring, file.path))
    return [{ line: 1, message: `folder src/${layer}/ has no row in layers.ts` }];
  return file.imports.flatMap(({ specifier, line }) => {
    const target = resolve(file, specifier);
    const message = target && refusalOfImport(file.path, target);
    return message ? [{ line, message }] : [];
  });
}

export const importDirection: Rule = {
  name: 'imports point down',
  why: 'a lower layer that knows a higher one cannot be tested, simulated or understood alone',
  broken: [
    example('src/core/document/winner.ts', "import { commit } from '../../storage/store/store.ts';"),
    example('src/storage/store/keys.ts', "import type { Database } from '../database/database.ts';"),
    example('src/storage/database/apply.ts', "export { app } from '../../server/http/app.ts';"),
    example('src/replication/multi-leader/ends.ts', "type Purge = import('../leaderless/purge.ts').Purge;"),
    example('src/server/http/app.ts', "const { openNode } = await import('../../node.ts');"),
    example('src/server/http/app.ts', "import { Cluster } from '../../replication/cluster/cluster.ts';"),
    example('src/server/wiring/http.ts', "import { connect } from '../../sdk/client/client.ts';"),
    example('src/sdk/client/client.ts', "import type { Edit } from '../../storage/database/model.ts';"),
    example('src/sdk/client/client.ts', "import { digest } from '../../core/runtime/digest.ts';"),
    example('src/unheard-of/thing.ts', 'export const thing = 1;'),
  ],
  allowed: [
    example('src/server/http/app.ts', "import { Database } from '../../storage/database/database.ts';"),
    example('src/core/leaderless/placement.ts', "import type { Quorum } from '../replication/quorum.ts';"),
    example('src/core/document/winner.ts', "import { failure } from '../errors/errors.ts';"),
    example('src/node.ts', "import { app } from './server/http/app.ts';"),
    example('src/storage/store/keys.test.ts', "import { Database } from '../database/database.ts';"),
  ],
  find: findUpwardImports,
};

/** Imports between folders that {@link mayImport} allows and no file has: `from > to`. */
export function unusedPermissions(files: readonly SourceFile[], table = mayImport): readonly string[] {
  const used = new Set<string>();
  for (const file of files.filter(isRestricted)) {
    for (const { specifier } of file.imports) {
      const target = resolve(file, specifier);
      if (target !== undefined) used.add(`${layerOf(file.path)} > ${layerOf(target)}`);
    }
  }
  return Object.entries(table)
    .flatMap(([from, allowed]) => allowed.map((to) => `${from} > ${to}`))
    .filter((permission) => !used.has(permission));
}

/** Permissions to import a folder that the table names later: where there are none, no two folders can import each other. */
export function upwardPermissions(table = mayImport): readonly string[] {
  const order = Object.keys(table);
  return Object.entries(table).flatMap(([from, allowed]) =>
    allowed.filter((to) => order.indexOf(to) >= order.indexOf(from)).map((to) => `${from} > ${to}`),
  );
}

export const noNodeModules: Rule = {
  name: 'browser code imports nothing of Node',
  why: 'pure cores and the client run in the browser and the simulator unchanged',
  broken: [
    example('src/core/document/revision.ts', "import { createHash } from 'node:crypto';"),
    example('src/sdk/client/client.ts', "import type { Socket } from 'node:net';"),
  ],
  allowed: [
    example('src/core/runtime/digest.ts', "import { createHash } from 'node:crypto';"),
    example('src/core/document/revision.test.ts', "import { createHash } from 'node:crypto';"),
  ],
  find: (file) => {
    const folder = layerOf(file.path);
    if (file.isTest || folder === undefined || !browserFolders.includes(folder)) return [];
    return file.imports
      .filter(({ specifier }) => specifier.startsWith('node:'))
      .map(({ specifier, line }) => ({ line, message: `${folder} may not import ${specifier}` }));
  },
};

export const packagesStayHome: Rule = {
  name: 'a package behind a port is imported by its adapter only',
  why: 'the choice of a store must stay a choice of one file',
  broken: [example('src/storage/database/apply.ts', "import { ClassicLevel } from 'classic-level';")],
  allowed: [example('src/storage/store/leveldb-store.ts', "import { ClassicLevel } from 'classic-level';")],
  find: (file) =>
    file.imports
      .filter(({ specifier }) => Object.hasOwn(packageHomes, specifier))
      .filter(({ specifier }) => !file.isTest && layerOf(file.path) !== packageHomes[specifier])
      .map(({ specifier, line }) => ({
        line,
        message: `${specifier} belongs to src/${packageHomes[specifier]}/`,
      })),
};
