import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { basename, dirname, join, posix } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { adjustableLimitNames, limits } from '../../src/core/config/config.ts';
import { errorCodes, failure } from '../../src/core/errors/errors.ts';
import { ackParameterNames } from '../../src/server/http/input/ack-parameters.ts';
import { leaderlessParameterNames } from '../../src/server/http/input/leaderless-parameters.ts';
import { httpRoutes } from '../../src/server/http/routes.ts';
import { serveSettingFlags } from '../../src/tools/cli/input/serve-options.ts';
import { sourceFiles, testFiles } from '../runner/source-files.ts';
import { deadLinks, linksIn, withoutCodeBlocks } from './page-links.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const read = (path: string) => readFileSync(join(root, path), 'utf8');

const has = (path: string) => existsSync(join(root, path));
const linksOf = (page: string) => linksIn(read(page));

/** The Markdown files of the project, without those that a build or an installation has made. */
function pagesIn(folder: string): readonly string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = posix.join(folder, entry.name);
    if (/^(\.|node_modules$|dist$)/.test(entry.name) || path === 'site/pages') return [];
    if (entry.isDirectory()) return pagesIn(path);
    return path.endsWith('.md') ? [path] : [];
  });
}

const pages = pagesIn('.');

/** Cells of the table rows whose first cell is one word in backquotes: name → the other cells. */
function rowsByName(text: string): ReadonlyMap<string, readonly string[]> {
  const rows = [...text.matchAll(/^\| `([^`]+)` \|(.*)\|$/gm)];
  return new Map(rows.map(([, name = '', rest = '']) => [name, rest.split('|').map((cell) => cell.trim())]));
}

/** The paths from the root that a text has in backquotes, and that do not exist. */
function deadPaths(text: string): readonly string[] {
  const quoted = /(?<=`)(api|bench|console|deploy|docs|examples|scripts|simulation|site|src|test)\/[\w./-]*(?=`)/g;
  // Vitest takes the beginning of a test's path.
  const beginsTest = (path: string) =>
    /^test\/[^.]*[^/.]$/.test(path) &&
    has(dirname(path)) &&
    readdirSync(join(root, dirname(path))).some((name) => name.startsWith(basename(path)));
  return (withoutCodeBlocks(text).match(quoted) ?? []).filter((path) => !has(path) && !beginsTest(path));
}

describe('links in the pages', () => {
  it.each(pages)('%s leads to files and headings that exist', (page) => {
    expect(deadLinks(page, { has, read })).toEqual([]);
  });

  it.each(pages)('%s names paths that exist', (page) => {
    expect(deadPaths(read(page))).toEqual([]);
  });

  it('are dead without their file, picture or heading', () => {
    const files: Readonly<Record<string, string>> = {
      'docs/a.md': `[a](../b.md#the-b-call) [a](../b.md#twice-1) [a](https://example.com) \`[a](code)\`
        [a](b.md) ![a](a.svg) <img src="a.png"> [a](#twice) [a](../b.md#comment) [a](../../b.md)`,
      'b.md': '# The `b()` call\n## Twice\n## Twice\n```sh\n# comment\n```',
    };
    const tree = { has: (path: string) => path in files, read: (path: string) => files[path]! };
    expect(deadLinks('docs/a.md', tree)).toEqual(['b.md', 'a.svg', 'a.png', '#twice', '../b.md#comment', '../../b.md']);
    expect(deadPaths('`src/node.ts` `test/repository/docs` `src/nod` `test/none.ts`')).toEqual([
      'src/nod',
      'test/none.ts',
    ]);
  });
});

describe('the manual', () => {
  const manual = pages.filter((page) => page.startsWith('docs/') && !page.startsWith('docs/internals/'));

  it('lists every page in docs/README.md', () => {
    const listed = linksOf('docs/README.md').map((target) => posix.join('docs', target));
    expect(manual.filter((page) => !listed.includes(page))).toEqual(['docs/README.md']);
  });

  it('begins each guide with an example, and a test reads that page', () => {
    // These pages begin with a picture, or are lists.
    const withoutCode = /\/(console|laboratory|ddia|ddia\.ko|known-defects)\.md$/;
    const guides = manual.filter((page) => /^docs\/(?!reference)\w+\//.test(page) && !withoutCode.test(page));
    const tests = sourceFiles('test/').map(read).join('\n');
    const beginsWithExample = (page: string) => /^(.*\n){1,17} *```/.test(read(page));
    expect(guides.filter((page) => !beginsWithExample(page) || !tests.includes(`'${page}'`))).toEqual([]);
  });
});

describe('the design pages', () => {
  const design = pages.filter((page) => posix.dirname(page) === 'docs/internals');

  it('begin with their purpose and their invariant', () => {
    const beginning = /^# .+\n\n\*\*Purpose\.\*\* (.+\n)+\n?\*\*Invariant\.\*\*\s/;
    expect(design.filter((page) => !beginning.test(read(page)))).toEqual([]);
  });
});

describe('ARCHITECTURE.md', () => {
  const page = read('ARCHITECTURE.md');
  const foldersIn = (folder: string, recursive: boolean) =>
    readdirSync(join(root, folder), { recursive, encoding: 'utf8' })
      .filter((path) => statSync(join(root, folder, path)).isDirectory())
      .map((path) => `${path.replaceAll('\\', '/')}/`)
      .sort();
  const wings = foldersIn('src', false);

  it('begins with a picture of the wings of src/', () => {
    expect(
      page
        .split('```')[1]
        ?.match(/[a-z]+\//g)
        ?.sort(),
    ).toEqual(wings);
  });

  it.each(wings)('leaves the folders of %s to a README, which has all and no others', (wing) => {
    expect([...rowsByName(read(`src/${wing}README.md`)).keys()].sort()).toEqual(foldersIn(`src/${wing}`, true));
  });

  it('names only files that exist', () => {
    const paths = page.match(/(?<=`)[a-z/-]+(\.ts|\/)(?=`)/g) ?? [];
    expect(paths).toContain('replication/peers/messages.ts');
    expect(paths.filter((path) => !['.', 'src'].some((from) => existsSync(join(root, from, path))))).toEqual([]);
  });
});

describe('docs/reference/platforms.md', () => {
  const rows = [...read('docs/reference/platforms.md').matchAll(/^\| .+? \| (.+?) \| (.+?) \|/gm)].slice(1);

  it.each(rows.map(([, platform = '', status = '']) => [platform, status]))('gives %s a status', (_, status) => {
    expect(status).toMatch(/^(tested: .*|expected to work|not supported)$/);
    const named = status.match(/\btest\/[\w./-]+/g) ?? [];
    expect(testFiles()).toEqual(expect.arrayContaining(named));
    expect(named.length > 0).toBe(status.startsWith('tested'));
  });
});

describe('docs/reference/options.md', () => {
  const rows = rowsByName(read('docs/reference/options.md'));

  it.each(Object.entries(limits))('states the limit %s and its default', (name, value) => {
    expect(rows.get(name)?.[0]).toBe(value.toLocaleString('en-US'));
  });

  it.each(Object.keys(limits))('says of the limit %s if it can be set', (name) => {
    expect(rows.get(name)?.[2] === 'yes').toBe(adjustableLimitNames.some((adjustable) => adjustable === name));
  });

  it.each(Object.entries(serveSettingFlags))('states the flag --%s and its variable', (name, flag) => {
    const row = rows.get(`--${name} ${flag.value}`);
    expect(row?.[0]).toContain(`\`TERCET_${name.replaceAll('-', '_').toUpperCase()}\``);
  });

  it('names no flag or limit that does not exist', () => {
    const known = [
      ...Object.keys(limits),
      ...Object.entries(serveSettingFlags).map(([name, { value }]) => `--${name} ${value}`),
    ];
    expect([...rows.keys()].filter((name) => !name.includes('/') && !known.includes(name))).toEqual([]);
  });
});

/** Paths of the routing table that CouchDB 3.5 has as well. What is not listed here is Tercet's own. */
const pathsOfCouchdb: ReadonlySet<string> = new Set(
  [
    '/_active_tasks /_all_dbs /_cluster_setup /_db_updates /_dbs_info /_membership /_node /_replicate /_scheduler',
    '/_session /_up /_uuids',
    '/{db}/_all_docs /{db}/_bulk_docs /{db}/_bulk_get /{db}/_changes /{db}/_compact /{db}/_design_docs',
    '/{db}/_ensure_full_commit /{db}/_explain /{db}/_find /{db}/_index /{db}/_local_docs /{db}/_missing_revs',
    '/{db}/_partition /{db}/_purge /{db}/_purged_infos /{db}/_purged_infos_limit /{db}/_revs_diff /{db}/_revs_limit',
    '/{db}/_security /{db}/_shards /{db}/_sync_shards /{db}/_temp_view /{db}/_view_cleanup',
    '/{db}/{ddoc}/_info /{db}/{ddoc}/_list /{db}/{ddoc}/_nouveau /{db}/{ddoc}/_rewrite /{db}/{ddoc}/_search',
    '/{db}/{ddoc}/_show /{db}/{ddoc}/_update /{db}/{ddoc}/_view',
  ].flatMap((line) => line.split(' ')),
);

function ownEndpoints(): readonly string[] {
  const { inDatabase, inDesign, server, unlessDatabase } = httpRoutes;
  const below = (start: string, table: ReadonlyMap<string, ReadonlyMap<string, unknown>>) =>
    [...table].flatMap(([name, methods]) =>
      pathsOfCouchdb.has(start + name) ? [] : [...methods.keys()].map((method) => `${method} ${start}${name}`),
    );
  return [
    ...[...below('/', server), ...below('/', unlessDatabase)],
    ...[...below('/{db}/', inDatabase), ...below('/{db}/{ddoc}/', inDesign)],
  ];
}

describe('docs/reference/http-api.md', () => {
  const page = read('docs/reference/http-api.md');
  const rows = rowsByName(page);

  it.each(ownEndpoints())('names the endpoint %s', (endpoint) => {
    expect(page).toContain(`\`${endpoint}`);
  });

  it.each(errorCodes)('names the error %s with its status', (code) => {
    expect(rows.get(code)?.[0]).toBe(String(failure(code).status));
  });

  it.each([...ackParameterNames, ...leaderlessParameterNames])('names the setting %s', (name) => {
    expect(page).toContain(`\`${name}\``);
  });

  it('names every header that answers have', () => {
    const folders = ['exchange', 'request', 'documents', 'feeds'].map((name) =>
      join(root, 'src', 'server', 'http', name),
    );
    const sources = folders.flatMap((folder) =>
      readdirSync(folder).map((file) => readFileSync(join(folder, file), 'utf8')),
    );
    const headers = sources.flatMap((text) => text.match(/(?<=')Tercet-[A-Za-z-]+(?=')/g) ?? []);
    expect(headers).toContain('Tercet-Quorum');
    expect(headers.filter((header) => !rows.has(header))).toEqual([]);
  });
});

describe('a page and its Korean twin', () => {
  const shapeOf = (path: string) => ({
    headings: read(path).match(/^#+ /gm),
    code: read(path).match(/^```[\s\S]*?^```/gm),
    names: read(path)
      .replace(/^```[\s\S]*?^```/gm, '')
      .match(/`[^`]+`/g)
      ?.sort(),
    tableRows: read(path).match(/^\|/gm)?.length,
    links: linksOf(path).map((target) => target.replace('.ko.md', '.md')),
  });

  it.each(['README.md', 'docs/concepts/ddia.md'])('say the same things in the same order: %s', (page) => {
    expect(shapeOf(page.replace('.md', '.ko.md'))).toEqual(shapeOf(page));
  });
});
