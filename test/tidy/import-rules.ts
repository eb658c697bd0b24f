import { posix } from 'node:path';
import { browserFolders, everywhere, layerOf, mayImport, packageHomes, wiring } from './layers.ts';
import { example, type Finding, type Rule } from './rule.ts';
import type { SourceFile } from './source-file.ts';

/** Tests may reach anywhere: they build the world around the file they test. */
function isRestricted(file: SourceFile): boolean {
  return file.path.startsWith('src/') && !file.isTest && !wiring.some((path) => file.path.startsWith(path));
}

function resolve(file: SourceFile, specifier: string): string | undefined {
  return specifier.startsWith('.') ? posix.join(posix.dirname(file.path), specifier) : undefined;
}

function findUpwardImports(file: SourceFile): Finding[] {
  if (!isRestricted(file)) return [];
  const folder = layerOf(file.path);
  const allowed = folder === undefined ? [] : mayImport[folder];
  if (allowed === undefined) return [{ line: 1, message: `folder src/${folder}/ has no row in layers.ts` }];
  return file.imports.flatMap(({ specifier, line }) => {
    const target = resolve(file, specifier);
    if (target === undefined) return [];
    const targetFolder = layerOf(target);
    if (targetFolder !== undefined && [folder, ...everywhere, ...allowed].includes(targetFolder)) return [];
    return [{ line, message: `${folder ?? 'src'} may not import ${target}` }];
  });
}

export const importDirection: Rule = {
  name: 'imports point down',
  why: 'a lower layer that knows a higher one cannot be tested, simulated or understood alone',
  broken: [
    example('src/core/document/winner.ts', "import { commit } from '../store/store.ts';"),
    example('src/storage/store/keys.ts', "import type { Database } from '../database/database.ts';"),
    example('src/storage/database/apply.ts', "export { app } from '../http/app.ts';"),
    example('src/core/leaderless/hint-scheduler.ts', "import { vote } from '../../group/raft/raft.ts';"),
    example(
      'src/replication/multi-leader/core/ends.ts',
      "type Place = import('../../leaderless/core/placement.ts').Place;",
    ),
    example('src/server/http/app.ts', "const { openNode } = await import('../node.ts');"),
    example('src/core/config/config.ts', "import { serve } from '../cli/serve.ts';"),
    example('src/core/document/winner.ts', "import type { Services } from '../services/services.ts';"),
    example('src/storage/store/keys.ts', "import { drive } from '../group/driver.ts';"),
    example('src/unheard-of/thing.ts', 'export const thing = 1;'),
  ],
  allowed: [
    example(
      'src/server/http/endpoints/database.ts',
      "import { Database } from '../../../storage/database/database.ts';",
    ),
    example('src/core/leaderless/hint-scheduler.ts', "import type { NodeId } from '../replication/quorum.ts';"),
    example('src/core/document/winner.ts', "import { failure } from '../errors/errors.ts';"),
    example('src/node.ts', "import { app } from './http/app.ts';"),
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
