// Keeps the types of the package's entries written down in api/, so that a change of the API shows in the diff.
//
//   node scripts/api.mjs           fails if a snapshot differs from the source
//   node scripts/api.mjs --update  writes the snapshots anew
//
// A snapshot is API Extractor's report: the exports of an entry and the types that they reach, sorted by name, without paths,
// comments and private members.
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { CompilerState, Extractor, ExtractorConfig } from '@microsoft/api-extractor';
import { entries, manifest } from './package-entries.mjs';

/**
 * The classes of the deprecated members in src/wiring/embedded.ts. A snapshot has the signatures of those members, but not the types
 * that they reach, which are most of the engine.
 */
const engine = {
  EngineDatabase: 'database/database',
  EngineDatabases: 'database/databases',
  EngineFeed: 'database/feed/replica-feed',
};
/** A program cannot get the arguments of these constructors, so the snapshots leave them out. */
const madeByThePackage = ['TercetClient', 'DatabaseClient', 'ReplicasClient', 'ReplicatedDatabase'];

const comments = /^ *\/\*\*[\s\S]*?\*\/\n?/gm;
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

/** API Extractor stops at an import that it cannot resolve. `engine:` and `entry:` are such names. */
function cutInternals(folder) {
  const engineImport = /\{ \w+ as (Engine\w+) \} from '.*'/g;
  rewrite(join(folder, 'wiring/embedded.d.ts'), engineImport, "{ $1 } from 'engine:'");
  rewrite(join(folder, 'testing.d.ts'), /'\.\/node\.ts'/g, "'entry:'");
  for (const file of readdirSync(folder, { recursive: true }).filter((path) => path.endsWith('.d.ts'))) {
    const text = read(join(folder, file)).replace(/^export declare class (\w+)[\s\S]*?^}/gm, (whole, name) =>
      madeByThePackage.includes(name) ? whole.replace(/^ {4}constructor\([\s\S]*?\);\n/m, '') : whole,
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
      apiReport: {
        enabled: true,
        includeForgottenExports: true,
        reportFileName: name,
        reportFolder: folder,
        reportTempFolder: folder,
      },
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

function snapshotOf(folder, { name, specifier }) {
  const types = /```ts\n([\s\S]*)```/
    .exec(read(join(folder, `${name}.api.md`)))[1]
    .replace(/^import .* from 'engine:';\n/gm, '')
    .replaceAll("'entry:'", `'${manifest.name}'`)
    .replace(/^.*?(\w+)(?:: |\(.*<)(Engine\w+)\['(\w+)'\].*$/gm, (_, released, owner, member) =>
      memberOf(folder, owner, member).replace(member, released),
    )
    // Only the keys of the table of errors are public. Its sentences may change.
    .replace(/\{\s+readonly status: \d+;\s+readonly \w+: [\s\S]*?\n {4}\}/g, 'ErrorShape')
    .replace(comments, '')
    .replace(/^ *\/\/ (?!.*@deprecated).*\n/gm, '')
    .replace(/\/\/ .*@deprecated.*\n */g, '/** @deprecated */ ');
  return `# The types of \`${specifier}\`\n\n\`npm run api\` writes this file.\n\n\`\`\`ts\n${types.trim()}\n\`\`\`\n`;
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
  return entries.map((entry, at) => {
    const { errorCount } = Extractor.invoke(configs[at], {
      compilerState,
      localBuild: true,
      messageCallback,
    });
    if (errorCount > 0) throw new Error(`API Extractor could not read ${entry.specifier}.`);
    return { path: `api/${entry.name}.md`, text: snapshotOf(folder, entry) };
  });
}

// In dist/, the declarations find the packages that they import, and the other checks pass over them.
mkdirSync('dist', { recursive: true });
const folder = mkdtempSync(resolve('dist/api-'));
try {
  const changed = makeSnapshots(folder).filter(({ path, text }) => !existsSync(path) || read(path) !== text);
  if (process.argv.includes('--update')) for (const { path, text } of changed) writeFileSync(path, text);
  else if (changed.length > 0) {
    process.stderr.write(`The public types differ from ${changed.map(({ path }) => path).join(', ')}.
Run "npm run api", and read the diff of api/: programs that were written for any release must keep compiling.\n`);
    process.exitCode = 1;
  }
} finally {
  rmSync(folder, { recursive: true });
}
