import { expect, onTestFinished, test } from 'vitest';
import { openTestCluster } from '../../src/testing.ts';
import { sandboxGlobals } from '../../src/tools/push/function-source.ts';
import { ask } from './node-requests.ts';
import { openPushWorld } from './push-world.ts';
import { eventually } from './replication-world.ts';

const listWith = (definition: string) => `templates: { list: define({ ${definition} }) }`;

async function worldWithAnna(...options: Parameters<typeof openPushWorld>) {
  const world = await openPushWorld(...options);
  await world.addAccount('anna', 'root');
  return world;
}

test('the plan names each change, and a dry run makes none', async () => {
  const { create, push } = await worldWithAnna();
  await push(`templates: { list: define({ fields: { count: 'latest' } }), old: define() }`);
  await Promise.all([create('anna', 'list'), create('anna', 'list'), create('anna', 'old')]);
  const next = `version: 2, versionMin: 2, signUp: true, databases: { news: define({ access: { members: 'everybody' } }) },
    ${listWith("fields: { count: 'counter' }, validate() {}")}`;
  const dry = await push(next, { isDryRun: true });
  expect(dry.writes).toEqual([]);
  expect(dry.printed).toMatchInlineSnapshot(`
    "- change the template list
        validate_doc_update: added
        replication.fields.count: latest → counter
        app: shop.1 → shop.2
    - create the database news
    - open news to everybody
        members: none → {"names":[],"roles":[]}
        admins: none → {"names":[],"roles":[]}
    - change 2 databases of list
        fields.count: latest → counter
    - open the sign-up
    - serve shop from version 2 on
        app_version_min/shop: none → 2
    ! The file lacks these templates, which stay: old."
  `);
  expect((await push(next)).printed).toBe(dry.printed);
});

test('validate decides on creations, edits and deletions, and sees upgraded documents', async () => {
  const { as, create, must, push } = await worldWithAnna({ nodes: 1 });
  await push(
    listWith(`upgrade: (item) => { item.title ??= item.name; return item; },
      validate(item, old, user) {
        if (old?.owner && old.owner !== user.name) return old.title + ' belongs to ' + old.owner;
        if (item && !item.title) throw new Error('It needs a title.');
        if (item?.title === 'odd') return false;
      }`),
  );
  const list = await create('anna', 'list');
  const refusal = async (line: string, body?: object) => {
    const { json, status } = await as('anna', line, body);
    return `${status} ${json.reason}`;
  };
  const { rev } = await must('anna', `PUT /${list}/milk`, { name: 'Milk', owner: 'ben' });
  expect(await refusal(`PUT /${list}/milk?rev=${rev}`, { title: 'Mine' })).toBe('403 Milk belongs to ben');
  expect(await refusal(`DELETE /${list}/milk?rev=${rev}`)).toBe('403 Milk belongs to ben');
  expect(await refusal(`PUT /${list}/tea`, {})).toBe('403 It needs a title.');
  expect(await refusal(`PUT /${list}/tea`, { title: 'odd' })).toMatch(/^500 .*must return the reason/);
  const tea = await must('anna', `PUT /${list}/tea`, { title: 'Tea' });
  await must('anna', `DELETE /${list}/tea?rev=${tea.rev}`);
  await must('anna', `PUT /${list}/tea`, { title: 'Tea again' });
});

test('the sandbox has each global that a function may use', async () => {
  const { as, push } = await openPushWorld({ nodes: 1 });
  await push(`databases: { news: define({ validate: () => \`\${[${[...sandboxGlobals]}].length}\` }) }`);
  expect((await as('root', 'PUT /news/a', {})).json.reason).toBe(`${sandboxGlobals.size}`);
});

test("a push refuses an upgrade of the users' databases that the app would not find under their prefix", async () => {
  const { as, push } = await openPushWorld({ nodes: 1 });
  await as('root', 'PUT /_node/_local/_config/couch_peruser/database_prefix', 'own-');
  const perUser = 'perUser: define({ upgrade: (item) => item })';
  await expect(push(perUser)).rejects.toThrow("Add perUserPrefix: 'own-'");
  await push(`${perUser}, perUserPrefix: 'own-'`);
});

test.each(['single-leader', 'multi-leader', 'leaderless'])(
  'views and indexes reach existing %s databases, at the same address in each kind',
  async (strategy) => {
    const { as, create, must, push } = await worldWithAnna();
    const appWith = (definition: string) => {
      const each = `define({ strategy: '${strategy}', ${definition} })`;
      return `templates: { list: ${each} }, perUser: ${each}, databases: { news: { ...${each}, access: { members: { names: ['anna'] } } } }`;
    };
    await push(appWith(''));
    const databases = [await create('anna', 'list'), 'userdb-616e6e61', 'news'];
    const docs = [
      { _id: 'a', amount: 3, shop: 'z' },
      { _id: 'b', price: 4, shop: 'y' },
    ];
    for (const name of databases)
      await eventually(async () => (await as('anna', `POST /${name}/_bulk_docs`, { docs })).status === 201, name);
    const answersAre = async (sum: unknown, sorted: unknown) => {
      for (const name of [...databases, ...databases, ...databases].sort())
        await expect
          .poll(async () => {
            const view = (await as('anna', `GET /${name}/_design/tercet/_view/total`)).json;
            const found = (await as('anna', `POST /${name}/_find`, { selector: {}, sort: ['shop'] })).json;
            return [
              view.rows?.[0]?.value ?? view.error,
              found.docs?.map(({ _id }: { _id: string }) => _id) ?? found.error,
            ];
          })
          .toEqual([sum, sorted]);
    };
    const contents = (factor: number) => `indexes: [['shop']],
      upgrade: ({ price, amount = price, shop }) => ({ amount, shop }),
      views: { total: { map(item, emit) { emit(item._id.length, item.amount * ${factor}); }, reduce: '_sum' } }`;
    await answersAre('not_found', 'no_usable_index');
    await push(appWith(contents(1)));
    await answersAre(7, ['b', 'a']);
    await push(appWith(contents(10)));
    await answersAre(70, ['b', 'a']);
    expect((await as('root', `DELETE /${databases[0]}/_index/tercet-indexes/json/shop`)).json.reason).toContain(
      'template',
    );
    expect((await must('anna', `GET /${databases[0]}/_design_docs`)).rows).toEqual([]);
    await push(appWith(''));
    await answersAre('not_found', 'no_usable_index');
  },
);

test("the clean-up keeps a template's indexes, and a database's own design document hides the template's", async () => {
  const { create, must, push } = await worldWithAnna({ nodes: 1 });
  await push(listWith("views: { all: { map: (item, emit) => emit('of the template') } }"));
  const list = await create('anna', 'list');
  await must('anna', `PUT /${list}/a`, {});
  const keys = async (query = '') =>
    (await must('anna', `GET /${list}/_design/tercet/_view/all${query}`)).rows.map(({ key }: { key: string }) => key);
  expect(await keys()).toEqual(['of the template']);
  await must('root', `POST /${list}/_view_cleanup`, {});
  expect(await keys('?update=false')).toEqual(['of the template']);
  await must('root', `PUT /${list}/_design/tercet`, { views: { all: { map: "() => emit('own')" } } });
  expect(await keys()).toEqual(['own']);
});

test.each([[['due']], [[[]]], [[['a', 'a']]], [[['a..b']]], [{}]])(
  'a template cannot have the indexes %j',
  async (indexes) => {
    const { as, must } = await openPushWorld({ nodes: 1 });
    await must('root', 'PUT /_templates');
    expect((await as('root', 'PUT /_templates/_design/list', { indexes })).status).toBe(400);
  },
);

test('a fixed database gets a quota, and loses it again', async () => {
  const { as, push } = await worldWithAnna({ nodes: 1 });
  const appWith = (quota: string) =>
    `databases: { 'a/b': define({ ${quota} access: { members: { names: ['anna'] } } }) }`;
  const statusOf = async (id: string, length: number) =>
    (await as('anna', `PUT /a%2Fb/${id}`, { text: 'x'.repeat(length) })).status;
  await push(appWith('bytesMax: 50_000,'));
  expect([await statusOf('small', 1_000), await statusOf('large', 60_000)]).toEqual([201, 507]);
  await push(appWith(''));
  expect(await statusOf('large', 60_000)).toBe(201);
  for (const [name, value] of [
    ['_users', '1'],
    ['Bad', '1'],
    ['a', '0'],
    ['a', '1e3'],
  ])
    expect((await as('root', `PUT /_node/_local/_config/database_bytes_max/${name}`, value)).status).toBe(400);
});

test('the sign-up and the origins follow the file, and stay when it is silent', async () => {
  const { addAccount, cluster, push } = await openPushWorld({ nodes: 1 });
  const state = async (name: string) => {
    const answer = await cluster.nodes[0]!.fetch('/', { headers: { origin: 'https://app.example' } });
    return [(await addAccount(name, undefined)).status, answer.headers.get('access-control-allow-origin')];
  };
  await push("signUp: true, origins: ['https://App.example/']");
  expect(await state('anna')).toEqual([201, 'https://app.example']);
  expect((await push('')).writes).toEqual([]);
  await push('signUp: false, origins: []');
  expect(await state('ben')).toEqual([401, null]);
});

test('a push sets the length of logins at all nodes, and leaves it without the setting', async () => {
  const { addAccount, as, push } = await openPushWorld();
  await addAccount('anna', 'root');
  await expect(push('loginDays: 367')).rejects.toThrow('loginDays can be at most 366');
  await push('loginDays: 30');
  expect([(await push('loginDays: 30')).writes, (await push('')).writes]).toEqual([[], []]);
  const cookie = async () =>
    (await as(undefined, 'POST /_session', { name: 'anna', password: 'word' })).headers.get('set-cookie');
  await expect
    .poll(() => Promise.all([cookie(), cookie(), cookie()]))
    .toEqual(Array(3).fill(expect.stringContaining('Max-Age=2592000')));
});

test("a push says which of the nodes' flags overrules the file", async () => {
  const { push } = await openPushWorld({ nodes: 1, signUp: true, corsOrigins: ['https://old.example'] });
  await expect(push("origins: ['https://app.example']")).rejects.toThrow(/^--cors-origins says/);
  await expect(push(`signUp: false, ${listWith('')}`)).rejects.toThrow('see --sign-up');
  expect((await push("signUp: true, origins: ['https://old.example']")).writes).toEqual([]);
});

test.each([
  [`version: 2, ${listWith('')}`, 'version 3 has pushed the template list'],
  ['version: 2, databases: { news: define() }', 'version 3 has pushed _design/tercet of news'],
  [`name: 'other', ${listWith('')}`, 'The app shop has pushed the template list'],
  ['', 'has retired all of shop below 2'],
])('an old or foreign file, with { %s }, changes nothing unless it is forced', async (app, message) => {
  const { push } = await openPushWorld({ nodes: 1 });
  const latest = `version: 3, versionMin: 2, databases: { news: define({ validate() {} }) }, ${listWith('')}`;
  await push(latest);
  await expect(push(app)).rejects.toThrow(message);
  expect((await push(latest)).writes).toEqual([]);
  expect((await push(app, { isForced: true })).writes).not.toEqual([]);
  expect((await push(app)).writes).toEqual([]);
});

test('a database that refuses holds up no other one, and no version retires', async () => {
  const { create, must, push } = await worldWithAnna({ nodes: 1 });
  await push(listWith(''));
  const [odd, other] = [await create('anna', 'list'), await create('anna', 'list')].sort();
  const refusal = () => Response.json({ error: 'damaged_data', reason: 'It is damaged.' }, { status: 500 });
  const pushing = push(`version: 2, versionMin: 2, ${listWith("fields: { count: 'counter' }")}`, {
    aroundWrite: async (line, send) => (line.includes(odd!) ? refusal() : send()),
  });
  await expect(pushing).rejects.toThrow(new RegExp(`^1 database could not be changed: ${odd}.*It is damaged`));
  expect((await must('root', `GET /${other}/_replication`)).fields).toEqual({ count: 'counter' });
  expect(await must('root', 'GET /_node/_local/_config/app_version_min')).toEqual({});
});

test('a database that somebody creates or switches during a push gets the rules, and keeps its strategy', async () => {
  const { create, must, push } = await worldWithAnna();
  await push(listWith("strategy: 'multi-leader'"));
  const names = [await create('anna', 'list')];
  const strategyOf = async (name: string) => (await must('root', `GET /${name}/_replication`)).strategy;
  await push(listWith("strategy: 'multi-leader', fields: { count: 'counter' }"), {
    async aroundWrite(line, send) {
      if (line.includes('/_templates/')) {
        names.push(await create('anna', 'list'));
        await must('root', `PUT /${names[0]}/_replication`, { strategy: 'single-leader' });
      }
      return send();
    },
  });
  for (const name of names)
    await expect
      .poll(async () => (await must('root', `GET /${name}`)).replication.fields)
      .toEqual({ count: 'counter' });
  expect(await Promise.all(names.map(strategyOf))).toEqual(['single-leader', 'multi-leader']);
});

test('a cluster for tests has the config file at each node when it opens', async () => {
  const { write } = await openPushWorld({ nodes: 1 });
  const config = await write(
    "signUp: true, databases: { news: define({ strategy: 'multi-leader', validate: () => 'No.' }) }",
  );
  const cluster = await openTestCluster({ config });
  onTestFinished(() => cluster.close());
  const statuses = cluster.nodes.map(async (node) => (await ask(node, 'PUT /news/a', {})).status);
  expect(await Promise.all(statuses)).toEqual([403, 403, 403]);
});
