/**
 * The law: a call over the WebSocket ends as its HTTP request does, or the node declines it without a trace. Two equal databases get
 * the same random calls, good and bad ones, and HTTP is the model.
 */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import type { TestCluster } from '../../src/testing.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { asRoot, byHttp, loginOf, openCluster, openRawSocket, type RawCall } from './raw-socket.ts';

const ids = ['a', 'b', 'ü/ +%'];
const validate_doc_update = 'function (doc) { if (doc.n === 7) throw { forbidden: "not seven" }; }';
let cluster: TestCluster;

beforeAll(async () => {
  cluster = await openCluster({ limits: { documentBytesMax: 20_000 } });
  for (const name of ['writer', 'reader', 'stranger'])
    await asRoot(cluster.urls[0]!, `PUT /_users/org.couchdb.user:${name}`, {
      name,
      password: 'word',
      roles: [],
      type: 'user',
    });
});
afterAll(() => cluster.close());

/** The URL lacks its database. */
function drawCall(random: SeededRandom, revisions: ReadonlyMap<string, string>): RawCall {
  const rarely = <Value>(usual: Value, ...odd: Value[]) =>
    random.chance(0.15) ? odd[random.between(0, odd.length - 1)]! : usual;
  const id = rarely(random.pick(ids), 'a', '_design/x', '_local/x', '_x');
  const _rev = rarely(revisions.get(id), undefined, 'nonsense');
  const path = `/${encodeURIComponent(id)}`;
  const odd = [
    { _deleted: true },
    { _odd: 1 },
    { text: '\ud83d' },
    { text: 'x'.repeat(30_000) },
    { _attachments: { f: { data: 'YQ==' } } },
  ];
  const document = { _id: id, _rev, n: random.between(0, 9), ...rarely<object>({ text: '한\x1e\n' }, ...odd) };
  const ofRead = rarely('', 'consistency=eventual', 'consistency=x', 'conflicts=true', 'revs=true', 'r=9');
  const ofWrite = rarely('', 'retry=true', 'ack=x', 'w=9', 'if_changed=true', 'if_strategy=leaderless');
  const [method, url, value] = random.pick<readonly [string, string, object?]>([
    ['GET', `${path}?${ofRead}`],
    ['PUT', `${path}?${ofWrite}`, document],
    ['POST', `?${ofWrite}`, rarely<object>(document, { n: 1 })],
    ['DELETE', `${path}?${_rev ? `rev=${_rev}` : ''}&sides=${rarely('all', 'x')}&${ofWrite}`],
    [
      'PATCH',
      `${path}?${ofWrite}`,
      rarely<object>(
        { increment: { n: 1 }, remember_key: false },
        { unset: ['n'] },
        { increment: { text: 1 } },
        { x: 1 },
      ),
    ],
    ['POST', `/_find?${ofRead}`, { selector: { n: rarely<object>({ $gt: 2 }, { $x: 1 }) }, limit: 3 }],
    [
      'POST',
      `/_transact?${ofWrite}`,
      { reads: { b: rarely(revisions.get('b'), undefined) ?? null }, docs: [document] },
    ],
  ]);
  const headers = {
    ...rarely<object>(loginOf('writer'), loginOf('root'), loginOf('reader'), loginOf('stranger'), {}),
    ...rarely<object>({}, {}, { 'tercet-after': '?' }, { authorization: 'Bearer x' }),
    'idempotency-key': rarely(String(random.word()), 'same', 'k'.repeat(300)),
  };
  return {
    method,
    url,
    headers,
    body: value && rarely(JSON.stringify(value), '[]', '{"n":', '{"n":12345678901234567890}'),
  };
}

async function resultOf(answer: Response, database: string) {
  const { headers, status } = answer;
  const { hint: _, ...body } = JSON.parse((await answer.text()).replaceAll(database, 'db'));
  const told = ['tercet-write', 'tercet-subcode', 'retry-after', 'tercet-consistency'].map(
    (name) => headers.get(name)?.split(';')[0],
  );
  return { status, body, told, hasPosition: headers.has('tercet-position') };
}

test.each([
  ['at the leader', 0, 'strategy=single-leader'],
  ['at a follower', 1, 'strategy=single-leader'],
  ['in a multi-leader database', 2, 'strategy=multi-leader'],
  ['in a leaderless database', 3, 'strategy=leaderless&w=3'],
  ['at a node without a replica', 4, 'strategy=leaderless&n=1&w=1&r=1'],
])('a call ends as its request does %s', async (_, seed, settings) => {
  const random = new SeededRandom(seed);
  const [model, tested] = [`model${seed}`, `tested${seed}`];
  const nodeOf = (run: number) => cluster.urls[(settings.includes('n=1') ? run : seed) % 3]!;
  for (const name of [model, tested]) {
    await asRoot(nodeOf(0), `PUT /${name}?${settings}`);
    await asRoot(nodeOf(0), `PUT /${name}/_security`, {
      members: { names: ['writer'] },
      readers: { names: ['reader'] },
    });
    await asRoot(nodeOf(0), `PUT /${name}/_design/rules`, { validate_doc_update });
  }
  // A linearizable read makes each node apply the users and rights.
  for (const url of cluster.urls) await asRoot(url, 'GET /_users/_all_docs');
  const sockets = await Promise.all([0, 1, 2].map((run) => openRawSocket(nodeOf(run))));
  const revisions = new Map<string, string>();
  const seen = new Set<string>();
  let call: RawCall | undefined;
  for (let run = 0; run < sizeOfRun(250, 5_000); run++) {
    // A repeated call has the key of the first one.
    if (call === undefined || random.chance(0.9)) call = drawCall(random, revisions);
    // An eventual read may miss the latest write, until a linearizable one has made the node apply it.
    if (call.url.includes('eventual')) await asRoot(nodeOf(run), 'GET /_users/_all_docs');
    const expected = await resultOf(await byHttp(nodeOf(run), { ...call, url: `/${model}${call.url}` }), model);
    const twin = { ...call, url: `/${tested}${call.url}` };
    const answer = await sockets[run % 3]!.call(twin);
    const result = await resultOf(answer ?? (await byHttp(nodeOf(run), twin)), tested);
    expect(result, JSON.stringify(call).slice(0, 500)).toEqual(expected);
    const { id, rev } = result.body[0] ?? result.body;
    if (rev) revisions.set(id, rev);
    if (answer) seen.add(answer.ok ? `${call.method} ${answer.status}` : String(answer.status));
  }
  const outcomes = [
    'GET 200',
    'PUT 201',
    'POST 201',
    'POST 200',
    'PATCH 201',
    'DELETE 200',
    '400',
    '401',
    '403',
    '404',
    '409',
  ];
  expect([...seen]).toEqual(expect.arrayContaining(outcomes));
});
