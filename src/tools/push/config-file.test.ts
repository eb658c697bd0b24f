import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { OptionsError } from '../../core/config/config.ts';
import { loadAppSpec } from './config-file.ts';

const directory = await mkdtemp(join(tmpdir(), 'tercet-config-'));
afterAll(() => rm(directory, { recursive: true }));
await writeFile(
  join(directory, 'shared.ts'),
  'export const max: number = 80; export const isLong = (text: string) => text.length > max;',
);

const file = join(directory, 'tercet.config.ts');
const sourceOf = (app: string, above = '') =>
  `import { define, defineApp } from 'tercet/config';\n${above}\nexport default defineApp({ name: 'shop', ${app} });`;
const loadText = (text: string | Buffer) => writeFile(file, text).then(() => loadAppSpec(file));
const load = (app: string, above?: string) => loadText(sourceOf(app, above));
const listWith = (definition: string) => `templates: { list: define({ ${definition} }) }`;

async function refusalOf(loading: Promise<unknown>): Promise<string> {
  const error = await loading.then(
    () => undefined,
    (cause: unknown) => cause,
  );
  expect(error).toBeInstanceOf(OptionsError);
  return (error as Error).message;
}

describe('the defaults', () => {
  it.each([
    ['', { strategy: 'single-leader', resolver: 'merge', fields: { '*': 'conflict' } }],
    ["resolver: 'keep', ackTimeoutMs: 9", { strategy: 'single-leader', resolver: 'keep', ack_timeout_ms: 9 }],
    [
      "strategy: 'leaderless', fields: { n: 'counter' }",
      { strategy: 'leaderless', quorum: 'strict', resolver: 'merge', fields: { n: 'counter' } },
    ],
    [
      'upgrade: ({ name, ...item }) => ({ ...item, title: name ?? item.title })',
      { strategy: 'single-leader', resolver: 'merge', fields: { '*': 'conflict', 'name -> title': 'conflict' } },
    ],
    [
      "resolver: 'keep', upgrade: ({ name, ...item }) => ({ ...item, title: name ?? item.title })",
      { strategy: 'single-leader', resolver: 'keep' },
    ],
    [
      "strategy: 'leaderless', preset: 'riak', resolver: 'siblings', w: undefined",
      { strategy: 'leaderless', preset: 'riak', resolver: 'siblings' },
    ],
  ])('of { %s } suit an app', async (definition, replication) => {
    expect((await load(listWith(definition))).templates[0]!.document).toEqual({ replication });
  });

  it('leave a database with empty lists of members to the admins', async () => {
    const { databases } = await load(
      "databases: { a: define({ access: { members: {} } }), b: define({ access: { members: 'everybody' } }) }",
    );
    expect(databases.map(({ access }) => access?.members)).toEqual([
      { names: [], roles: ['_admin'] },
      { names: [], roles: [] },
    ]);
  });
});

describe('a function', () => {
  it.each([
    [
      'a constant',
      'const max = 80;',
      'validate(item) { if (item.n > max) return "No."; }',
      'validate: It uses max from outside',
    ],
    [
      'an import',
      "import { isLong } from './shared';",
      'validate: (item) => (isLong(item.a) ? "No." : undefined)',
      'It uses isLong from outside',
    ],
    [
      'the closure of another file',
      "import { isLong } from './shared.ts';",
      'validate: isLong',
      'It uses max from outside',
    ],
    [
      'an enum',
      'enum Kind { A }',
      'views: { all: { map(item, emit) { emit(Kind.A); } } }',
      'views.all.map: It uses Kind from',
    ],
    [
      "a name that CouchDB's functions have",
      'const sum = () => 1;',
      'views: { all: { map() {}, reduce: () => sum() } }',
      'views.all.reduce: It uses sum',
    ],
    [
      'a variable that hides a global',
      'const { isNaN } = Number;',
      'validate: (item) => (isNaN(item.n) ? "No." : undefined)',
      'It uses isNaN',
    ],
    ['a global of Node', '', 'validate() { return process.title; }', 'It uses process'],
    ['a default of a parameter', 'const max = 1;', 'validate(item, old, user, limit = max) {}', 'It uses max'],
    [
      'a constant in an upgrade that nodes need',
      'const aisle = 1;',
      'validate() {}, upgrade: (item) => ({ aisle, ...item })',
      'upgrade: It uses aisle',
    ],
    ['this', '', 'validate() { return [1].map(() => this.bytesMax)[0]; }', 'without `this`'],
    ['await', '', 'async validate() {}', 'no async functions'],
    ['bind', '', 'validate: (() => undefined).bind(null)', 'no source'],
  ])('with %s is refused by name', async (_, above, definition, message) => {
    expect(await refusalOf(load(listWith(definition), above))).toContain(message);
  });

  it.each([
    'validate(item: { n: number } | undefined) { const max = 3 as const; if ((item?.n ?? 0) > max) return `Too many.`; }',
    'validate: function check({ parts = [] }) { return parts.map(check).find(Boolean); }',
    'validate: (item) => { class Rule { a = 1; b() { return this.a; } } return Math.max(new Rule().b()) ? undefined : JSON.stringify(item); }',
    "'validate' /* why */ (item) { function max() { return arguments.length; } for (const { max } of [item]) void max; }",
    'upgrade: (item) => ({ max, ...item })',
  ])('that stands alone passes: %s', async (definition) => {
    expect((await load(listWith(definition), 'const max = 1;')).templates).toHaveLength(1);
  });
});

it.each([
  ['singUp: true', 'There is no setting of an app singUp: did you mean signUp?'],
  [listWith("fields: { 'name->title': 'conflict' }"), 'fields: Write the move "name->title" as "name -> title".'],
  [listWith('validat() {}'), 'templates.list: There is no setting of a template validat: did you mean validate?'],
  [listWith("fields: { n: 'countr' }"), 'did you mean counter?'],
  [listWith("strategy: 'multi-leader', ack: 'sync'"), 'A multi-leader database has no setting "ack"'],
  [listWith("indexes: ['due']"), 'such as ["due"], not "due"'],
  [listWith("views: { a: { map() {}, reduce: '_total' } }"), 'no built-in reduce function _total'],
  [listWith("access: { members: 'everybody' }"), 'no setting of a template access'],
  ['templates: { List: define() }', 'templates.List: A template needs a name of'],
  ['databases: { _users: define() }', 'belongs to the system'],
  ["databases: { a: define({ access: { members: { name: ['anna'] } } }) }", 'did you mean names?'],
  ['databases: { a: define({ access: {} }) }', 'databases.a: access: members: It must be an object.'],
  ["origins: ['app.example']", 'is no origin'],
  ['version: 1.5', 'version must be a whole number from 1'],
  ['versionMin: 2', 'would retire this version'],
  ['(', 'cannot be loaded'],
])('names the mistake in %s', async (app, message) => {
  expect(await refusalOf(load(app))).toContain(message);
});

it('says what a missing file or export needs', async () => {
  expect(await refusalOf(loadAppSpec(join(directory, 'none.ts')))).toContain('tercet init');
  expect(await refusalOf(loadText('export const app = {};'))).toContain('export default defineApp');
});

it('reads a file that Windows has saved like a plain one, so that no index is built again', async () => {
  const text = sourceOf(listWith('views: { a: { map(item, emit) {\n/* two\nlines */\nemit(`a\nb`);\n} } }'));
  expect(await loadText(`\ufeff${text.replaceAll('\n', '\r\n')}`)).toEqual(await loadText(text));
});

it('names the imported files, and reads them anew', async () => {
  const quota = join(directory, 'quota.ts');
  await writeFile(file, sourceOf(listWith('bytesMax'), "import { bytesMax } from './quota.ts';"));
  for (const bytesMax of [1, 2]) {
    await writeFile(quota, `export const bytesMax = ${bytesMax};`);
    const files = new Set<string>();
    const { templates } = await loadAppSpec(file, (path) => files.add(path));
    expect([templates[0]!.document.bytes_max, files]).toEqual([bytesMax, new Set([file, quota])]);
  }
});

it("follows the paths of the app's tsconfig.json", async () => {
  await writeFile(join(directory, 'tsconfig.json'), '{ "compilerOptions": { "paths": { "@/*": ["./*"] } } }');
  const { templates } = await load(listWith('bytesMax: max'), "import { max } from '@/shared';");
  expect(templates[0]!.document.bytes_max).toBe(80);
});
