// Keeps the types of the package's entries written down in api/. These snapshots are the API reference, and their diff shows a change
// of the API.
//
//   node scripts/api.mjs           fails if a snapshot differs from the source, or a public function, class or method has no comment
//   node scripts/api.mjs --update  writes the snapshots anew
//
// A snapshot is made from API Extractor's rollup: the exports of an entry and the types that they reach, sorted by name, with their
// comments, and without paths and private members.
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { CompilerState, Extractor, ExtractorConfig } from '@microsoft/api-extractor';
import { apiPages, parseDeclarations } from './api-pages.mjs';
import { entries, manifest } from './package-entries.mjs';

/**
 * The classes of the deprecated members in src/server/wiring/embedded.ts. A snapshot has the signatures of those members, but not the types
 * that they reach, which are most of the engine.
 */
const engine = {
  EngineDatabase: 'storage/database/database',
  EngineDatabases: 'storage/database/databases',
  EngineFeed: 'storage/database/feed/replica-feed',
};
/** A program cannot get the arguments of these constructors, so the snapshots leave them out. */
const madeByThePackage = ['TercetClient', 'DatabaseClient', 'ReplicasClient', 'ReplicatedDatabase'];

const comments = /^ *\/\*\*[\s\S]*?\*\/\n?/gm;
/** A member of a class that begins in this way, with its comment. */
const membersLike = (start) => new RegExp(`^( {4}/\\*\\*((?!\\*/)[^])*\\*/\\n)? {4}${start};\\n`, 'gm');
const read = (path) => readFileSync(path, 'utf8').replaceAll('\r\n', '\n');

function emitDeclarations(folder) {
  const flags = ['-p', 'tsconfig.build.json', '--emitDeclarationOnly', '--noCheck', '--outDir', folder];
  const { status } = spawnSync(process.execPath, ['node_modules/typescript/bin/tsc', ...flags], {
    stdio: 'inherit',
  });
  if (status !== 0) throw new Error('tsc could not write the declarations.');
}

function rewrite(path, pattern, replacement) {
  const text = read(path);
  if (text.search(pattern) < 0) throw new Error(`${path} lacks ${pattern}; correct scripts/api.mjs.`);
  writeFileSync(path, text.replace(pattern, replacement));
}

/** Declarations have no empty lines, so the comment of a file would pass for that of its first export. */
function withoutHeader(folder, file) {
  const text = read(join(folder, file));
  const source = read(join('src', file.replace(/\.d\.ts$/, '.ts')));
  const [header = ''] = /^\/\*\*((?!\*\/)[\s\S])*\*\/\n(?=\n)/.exec(source) ?? [];
  return text.startsWith(header) ? text.slice(header.length) : text;
}

/** API Extractor stops at an import that it cannot resolve. `engine:` and `entry:` are such names. */
function cutInternals(folder) {
  const engineImport = /\{ \w+ as (Engine\w+) \} from '.*'/g;
  rewrite(join(folder, 'server/wiring/embedded.d.ts'), engineImport, "{ $1 } from 'engine:'");
  rewrite(join(folder, 'testing.d.ts'), /'\.\/node\.ts'/g, "'entry:'");
  for (const file of readdirSync(folder, { recursive: true }).filter((path) => path.endsWith('.d.ts'))) {
    const text = withoutHeader(folder, file)
      .replace(membersLike('(#private|private .*)'), '')
      .replace(/^(?:export )?declare class (\w+)[\s\S]*?^}/gm, (whole, name) =>
        madeByThePackage.includes(name) ? whole.replace(membersLike('constructor\\([^]*?\\)'), '') : whole,
      );
    writeFileSync(join(folder, file), text);
  }
}

function configOf(folder, { file, name }) {
  const quiet = { default: { logLevel: 'none' } };
  const compilerOptions = { module: 'nodenext', lib: ['es2023', 'dom'], types: ['node'], skipLibCheck: true };
  return ExtractorConfig.prepare({
    packageJsonFullPath: resolve('package.json'),
    configObject: {
      projectFolder: folder,
      mainEntryPointFilePath: join(folder, file),
      compiler: { overrideTsconfig: { compilerOptions, files: [file] } },
      newlineKind: 'lf',
      dtsRollup: { enabled: true, untrimmedFilePath: join(folder, `${name}.d.ts`) },
      messages: { extractorMessageReporting: quiet, tsdocMessageReporting: quiet },
    },
  });
}

/** The declaration of one member of a class of the engine, without its comments. */
function memberOf(folder, owner, name) {
  const text = read(join(folder, `src/${engine[owner]}.d.ts`)).replace(comments, '');
  const body = text.slice(text.indexOf('export declare class'));
  return new RegExp(`^ {4}(readonly |get )?${name}\\b(.*|.*\\n[\\s\\S]*?^ {4}\\S.*);$`, 'm').exec(body)[0];
}

function declarationsOf(folder, { name }) {
  const ofEngine = /^( {4}(?:\/\*\* @deprecated \*\/ )?)(?:readonly )?(\w+)(?:: |\(.*<)(Engine\w+)\['(\w+)'\].*$/gm;
  const text = read(join(folder, `${name}.d.ts`))
    .replace(/^import .* from 'engine:';\n/gm, '')
    .replaceAll("'entry:'", `'${manifest.name}'`)
    .replace(
      ofEngine,
      (_, start, released, owner, member) => start + memberOf(folder, owner, member).trim().replace(member, released),
    )
    // Only the keys of the table of errors are public. Its sentences may change.
    .replace(/\{\s+readonly status: \d+;\s+readonly \w+: [\s\S]*?\n {4}\}/g, 'ErrorShape');
  return parseDeclarations(text);
}

function makeSnapshots(folder) {
  emitDeclarations(folder);
  cutInternals(join(folder, 'src'));
  const configs = entries.map((entry) => configOf(folder, entry));
  const additionalEntryPoints = configs.map(({ mainEntryPointFilePath }) => mainEntryPointFilePath);
  const compilerState = CompilerState.create(configs[0], { additionalEntryPoints });
  const messageCallback = (message) => {
    message.handled = message.logLevel !== 'error';
  };
  const declared = entries.map((entry, at) => {
    const { errorCount } = Extractor.invoke(configs[at], {
      compilerState,
      localBuild: true,
      messageCallback,
    });
    if (errorCount > 0) throw new Error(`API Extractor could not read ${entry.specifier}.`);
    return { ...entry, ...declarationsOf(folder, entry) };
  });
  return apiPages(declared);
}

// In dist/, the declarations find the packages that they import, and the other checks pass over them.
mkdirSync('dist', { recursive: true });
const folder = mkdtempSync(resolve('dist/api-'));
try {
  const snapshots = makeSnapshots(folder);
  const changed = snapshots.filter(({ path, text }) => !existsSync(path) || read(path) !== text);
  if (process.argv.includes('--update')) for (const { path, text } of changed) writeFileSync(path, text);
  else if (changed.length > 0) {
    process.stderr.write(`The public types differ from ${changed.map(({ path }) => path).join(', ')}.
Run "npm run api", and read the diff of api/: programs that were written for any release must keep compiling.\n`);
    process.exitCode = 1;
  }
  const uncommented = new Set(snapshots.flatMap((snapshot) => snapshot.uncommented));
  if (uncommented.size > 0) {
    process.stderr.write(`These are public and have no comment in src/:\n  ${[...uncommented].join('\n  ')}\n`);
    process.exitCode = 1;
  }
} finally {
  rmSync(folder, { recursive: true });
}
