/** What a document says is what its readers get, to the last digit, whichever way it goes in, between nodes, and out. */

import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ok, openWorld, type World } from './replication-world.ts';

const big = '12345678901234567890';
const fine = '0.1234567890123456789012';
const fields = `"big":${big},"constructor":1,"deep":{"__proto__":{"n":[${big}]}},"fine":${fine},"nul":"\\u0000"`;

let world: World;
let here: string;
let there: string;

beforeAll(async () => {
  world = openWorld();
  [here, there] = (await Promise.all([world.openNode('n1'), world.openNode('n2')])).map(({ url }) => url) as [
    string,
    string,
  ];
});

afterAll(() => world.close());

async function ask(url: string, method = 'GET', body?: string | Uint8Array, type = 'application/json') {
  const headers = { accept: 'application/json', 'content-type': type };
  const response = await fetch(url, { method, headers, ...(body === undefined ? {} : { body }) });
  return { status: response.status, text: await response.text() };
}

async function written(url: string, method: string, body: string, type?: string): Promise<string> {
  const reply = await ask(url, method, body, type);
  expect([reply.status, reply.text]).toEqual([expect.toSatisfy((status) => status < 300), reply.text]);
  return reply.text;
}

describe.each(['single-leader', 'multi-leader', 'leaderless'])('a %s database', (strategy) => {
  const name = `kept-${strategy}`;

  beforeAll(() => ok(here, 'PUT', `/${name}?strategy=${strategy}`));

  test('keeps numbers that JavaScript would change on every way in, and gives them on every way out', async () => {
    const base = `${here}/${name}`;
    const history = '"_rev":"1-abc","_revisions":{"start":1,"ids":["abc"]}';
    const related = [
      '--b',
      'Content-Type: application/json',
      '',
      `{${fields},"_attachments":{"a":{"follows":true,"content_type":"text/plain","length":1}}}`,
      '--b',
      '',
      'x',
      '--b--',
    ].join('\r\n');
    await written(`${base}/put`, 'PUT', `{${fields}}`);
    await written(base, 'POST', `{"_id":"post",${fields}}`);
    await written(`${base}/_bulk_docs`, 'POST', `{"docs":[{"_id":"bulk",${fields}}]}`);
    await written(`${base}/_bulk_docs`, 'POST', `{"new_edits":false,"docs":[{"_id":"told",${history},${fields}}]}`);
    await written(`${base}/related`, 'PUT', related, 'multipart/related; boundary=b');
    const ids = ['put', 'post', 'bulk', 'told', 'related'];
    for (const id of ids) {
      expect((await ask(`${base}/${id}`)).text).toContain(fields);
      expect((await ask(`${base}/${id}?open_revs=all`)).text).toContain(fields);
    }
    const docs = JSON.stringify({ docs: ids.map((id) => ({ id })) });
    const lists = [
      await ask(`${base}/_all_docs?include_docs=true`),
      await ask(`${base}/_changes?include_docs=true`),
      await ask(`${base}/_bulk_get`, 'POST', docs),
    ];
    for (const { text } of lists) expect(text.split(fields)).toHaveLength(ids.length + 1);
  });

  test('keeps them in local documents and in its security object', async () => {
    const base = `${here}/${name}`;
    await written(`${base}/_local/x`, 'PUT', `{${fields}}`);
    expect((await ask(`${base}/_local/x`)).text).toContain(fields);
    await written(`${base}/_security`, 'PUT', `{"plan":{"seats":${big}}}`);
    expect((await ask(`${base}/_security`)).text).toContain(`"plan":{"seats":${big}}`);
    await written(`${base}/_revs_limit`, 'PUT', '900');
    expect((await ask(`${base}/_security`)).text).toContain(`"plan":{"seats":${big}}`);
  });

  test('finds them by a selector', async () => {
    const found = async (condition: string) => {
      const url = `${here}/${name}/_changes?filter=_selector`;
      return JSON.parse((await ask(url, 'POST', `{"selector":{"big":${condition}}}`)).text).results.length;
    };
    expect(await found(big)).toBe(5);
    expect(await found(`{"$gt":${big}}`)).toBe(0);
    expect(await found(`{"$gt":1234567890123456789}`)).toBe(5);
    expect(await found(`{"$in":[1,${big}]}`)).toBe(5);
  });
});

test('an index whose filter is written in slices keeps such numbers', async () => {
  await ok(here, 'PUT', '/filtered');
  const values = `[${Array.from({ length: 20_000 }, (_, at) => at)},${big}]`;
  const request = `{"ddoc":"long","index":{"fields":["a"],"partial_filter_selector":{"b":{"$in":${values}}}}}`;
  expect((await ask(`${here}/filtered/_index`, 'POST', request)).text).toContain('"created"');
  // The design document has the filter as it was sent, and in its normal form.
  const { text } = await ask(`${here}/filtered/_design/long`);
  expect(text.split(values)).toHaveLength(3);
});

test('a copy, and documents with rules of their own, keep such numbers', async () => {
  await ok(here, 'PUT', '/copies');
  await written(`${here}/copies/a`, 'PUT', `{${fields}}`);
  for (const target of ['b', '_local/b']) {
    await fetch(`${here}/copies/a`, { method: 'COPY', headers: { destination: target } });
    expect((await ask(`${here}/copies/${target}`)).text).toContain(fields);
  }
  const user = `{"big":${big},"name":"anna","roles":[],"type":"user"}`;
  await written(`${here}/_users/org.couchdb.user:anna`, 'PUT', user);
  expect((await ask(`${here}/_users/org.couchdb.user:anna`)).text).toContain(`"big":${big}`);
});

test.each([
  ['pushed', (name: string) => ({ source: name, target: `${there}/${name}`, create_target: true })],
  ['pulled', (name: string) => ({ source: `${there}/${name}`, target: name, create_target: true })],
])('a document that is %s says the same at the other end', async (way, request) => {
  const name = `way-${way}`;
  const [from, to] = way === 'pushed' ? [here, there] : [there, here];
  await ok(from, 'PUT', `/${name}`);
  await written(`${from}/${name}/a`, 'PUT', `{${fields}}`);
  await ok(here, 'POST', '/_replicate', request(name));
  expect((await ask(`${to}/${name}/a`)).text).toBe((await ask(`${from}/${name}/a`)).text);
  expect((await ask(`${to}/${name}/a`)).text).toContain(fields);
});

test('a _replicator document keeps such a number when its end is written into it', async () => {
  await ok(here, 'PUT', '/ended');
  await written(
    `${here}/_replicator/r`,
    'PUT',
    `{"source":"ended","target":"ended-2","create_target":true,"n":${big}}`,
  );
  await expect
    .poll(async () => (await ask(`${here}/_replicator/r`)).text)
    .toContain('"_replication_state":"completed"');
  expect((await ask(`${here}/_replicator/r`)).text).toContain(`"n":${big}`);
});

describe('an edit is refused with the cause and the place', () => {
  const refusal = async (body: string | Uint8Array, path = '/refused/x', method = 'PUT') => {
    const { status, text } = await ask(`${here}${path}`, method, body);
    expect([status, JSON.parse(text).error]).toEqual([400, 'bad_request']);
    return JSON.parse(text).reason as string;
  };

  beforeAll(() => ok(here, 'PUT', '/refused'));

  test('of a number that neither CouchDB nor JavaScript can read', async () => {
    expect(await refusal('{"price":1e400}')).toContain('line 1, column 10: the number 1e400 is too large');
    expect(await refusal('{"docs":[{},\n{"price":-1e400}]}', '/refused/_bulk_docs', 'POST')).toContain(
      'line 2, column 10: the number -1e400 is too large',
    );
    expect((await ask(`${here}/refused/_all_docs`)).text).toContain('"total_rows":0');
  });

  test('of half a character, which CouchDB refuses too; what another replica has of it is taken', async () => {
    const half = '{"_id":"h","text":"smile \\ud83d"}';
    expect(await refusal(half)).toContain('"smile \\ud83d"');
    expect(await refusal(half, '/refused', 'POST')).toContain('half of a character');
    expect(await refusal(`{"docs":[${half}]}`, '/refused/_bulk_docs', 'POST')).toContain('half of a character');
    const whole = '{"a":"\\ud83d\\ude00 \\\\ud83d"}';
    await written(`${here}/refused/whole`, 'PUT', whole);
    expect((await ask(`${here}/refused/whole`)).text).toContain('"a":"😀 \\\\ud83d"');
    await written(`${here}/refused/h?new_edits=false`, 'PUT', half.replace('{', '{"_rev":"1-a",'));
    expect((await ask(`${here}/refused/h`)).text).toContain('"text":"smile \\ud83d"');
  });

  test('of a body that is missing, or in an encoding that nobody named', async () => {
    expect(await refusal('')).toBe('Missing request body');
    expect(await refusal(Buffer.from('{"name":"André"}', 'latin1'))).toContain('line 1, column 14: the byte 0xE9');
  });
});

test('a body is taken in the encodings that tools write', async () => {
  await ok(here, 'PUT', '/taken');
  const bodies: readonly (readonly [Uint8Array, string?])[] = [
    [Buffer.from('\ufeff{"name":"André"}')],
    [Buffer.from('\ufeff{"name":"André"}', 'utf16le')],
    [Buffer.from('{"name":"André"}', 'latin1'), 'application/json; charset=ISO-8859-1'],
    [Buffer.from('{"name":"André"}'), 'application/json;charset=ISO-8859-1'],
    [Buffer.from('{"name":\r\n\u00a0"André"}\r\n')],
  ];
  for (const [place, [body, type]] of bodies.entries()) {
    expect((await ask(`${here}/taken/${place}`, 'PUT', body, type)).status).toBe(201);
    expect((await ask(`${here}/taken/${place}`)).text).toContain('{"name":"André"}'.slice(1));
  }
});

test('contents without a name follow a document in the order in which it names its attachments', async () => {
  await ok(here, 'PUT', '/ordered');
  const names = ['b', '10', '2', 'a'];
  const stubs = names.map((name) => `"${name}":{"follows":true,"content_type":"text/plain","length":3}`);
  const parts = names.map((name) => `\r\n--b\r\n\r\n${name.padEnd(3)}`).join('');
  const body = `--b\r\nContent-Type: application/json\r\n\r\n{"_attachments":{${stubs.join(',')}}}${parts}\r\n--b--`;
  await written(`${here}/ordered/d`, 'PUT', body, 'multipart/related; boundary=b');
  for (const name of names) expect((await ask(`${here}/ordered/d/${name}`)).text).toBe(name.padEnd(3));
});
