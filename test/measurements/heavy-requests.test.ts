/** One user sends the requests that would take longest in one step, to three nodes with a heap of 512 MB. */

import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { openHarness, type TestNode } from '../end-to-end/harness.ts';
import { holdMsMax, type MainThreadProbe, openMainThreadProbe, probeMissing } from '../end-to-end/main-thread.ts';
import { waitUntil } from '../support/waiting.ts';

const harness = openHarness();
afterAll(() => harness.close());

let probe: MainThreadProbe;
let nodes: TestNode[];

type Request = readonly [method: string, path: string, body?: string | undefined, headers?: object];

const signedIn = (name: string) => ({ authorization: `Basic ${btoa(`${name}:secret`)}` });
const admin = signedIn('root');
const ownDocument = '/_users/org.couchdb.user:vera';
const user = '"name":"vera","type":"user","roles":[]';

async function send({ url }: TestNode, ...[method, path, body, headers]: Request): Promise<string> {
  const all = { 'content-type': 'application/json', connection: 'close', ...signedIn('vera'), ...headers };
  const reply = await fetch(url + path, { method, body: body ?? null, headers: all });
  return `${reply.status} ${(await reply.text()).slice(0, 2_000)}`;
}

const list = (length: number, item: (at: number) => string) => Array.from({ length }, (_, at) => item(at)).join();
const fields = (count: number, value = '0') => list(count, (at) => `"k${at.toString(36)}":${value}`);
const wide = fields(100_000);
const long = 'é'.repeat(1_000_000);
const mapOf = '{"map":{"fields":{"a":"asc"}}}';

/** The terms of the cluster's log and of the region's, as each node knows them. */
function terms(): Promise<unknown[]> {
  const termsAt = async ({ url }: TestNode) => {
    const answer = await fetch(`${url}/_cluster`, { headers: admin });
    const { region, term } = (await answer.json()) as { term: number; region: { term: number } | null };
    return [term, region?.term];
  };
  return Promise.all(nodes.map(termsAt));
}

beforeAll(async () => {
  probe = await openMainThreadProbe(harness);
  const environment = { ...probe.environment, TERCET_SECRET: 'the secret of these three nodes' };
  nodes = await harness.startCluster(3, { environment, flags: ['--admin', 'root:secret'] });
  const security = '{"admins":{"names":["vera"]},"members":{"names":["vera"]}}';
  const preparations: Request[] = [
    ['PUT', ownDocument, `{${user},"password":"secret"}`],
    ['PUT', '/db?strategy=single-leader'],
    ['PUT', '/db/_security', security],
    ['PUT', '/db/wide', `{${wide}}`],
    ['PUT', '/indexed?strategy=single-leader'],
    ['PUT', '/indexed/_security', security],
    ['PUT', '/indexed/_design/many', `{"language":"query","views":{${fields(2_001, mapOf)}}}`],
  ];
  for (const [method, path, body] of preparations) {
    const isDone = async () => /^(20|409|412)/.test(await send(nodes[0]!, method, path, body, admin));
    await waitUntil(`${path} is written`, isDone);
  }
  for (const node of nodes) {
    const hasAll = async () => (await send(node, 'GET', '/indexed/_design/many')).startsWith('200');
    await waitUntil(`${node.name} has all of it`, hasAll);
  }
}, 60_000);

const filter = `{"a":{"$in":[${list(60_000, String)}]}}`;
const refused: readonly (readonly [limit: string, ...Request])[] = [
  ['definitionSizeMax', 'PUT', '/db/_design/wide', `{${wide}}`],
  ['definitionSizeMax', 'PUT', '/db/_design/wide?new_edits=false', `{"_rev":"1-a",${wide}}`],
  ['definitionSizeMax', 'COPY', '/db/wide', undefined, { destination: '_design/copy' }],
  ['definitionSizeMax', 'POST', '/db/_index', `{"index":{"fields":["a"],"partial_filter_selector":${filter}}}`],
  ['definitionSizeMax', 'PUT', ownDocument, `{${user},${wide}}`],
  ['definitionSizeMax', 'PUT', '/db/_security', `{${wide}}`],
  ['objectMembersMax', 'PUT', '/db/wider', `{${fields(200_001)}}`],
  ['databaseIndexesMax', 'POST', '/indexed/_explain', '{"selector":{"a":1}}'],
  ['parameterBytesMax', 'POST', '/db/_changes', `{"a":{${wide}}}`],
  ['parameterBytesMax', 'POST', '/db/_changes?filter=a/b', `{"selector":{${wide}}}`],
  ['parameterBytesMax', 'POST', '/db/_find', `{"selector":{},"bookmark":"${long}"}`],
  ['parameterBytesMax', 'POST', '/db/_sync', `{"ids":["${long}"]}`],
  ['parameterBytesMax', 'POST', '/db/_bulk_get', `{"docs":[{"id":"${long}"}]}`],
  ['parameterBytesMax', 'POST', '/db/_revs_diff', `{"${long}":["1-a"]}`],
  ['more than 50000 revisions', 'POST', '/db/_revs_diff', `{"a":[${list(50_001, (at) => `"1-${at}"`)}]}`],
];

const deep = `${'['.repeat(300)}${']'.repeat(300)}`;
const sliced: readonly (readonly [answer: string, ...Request])[] = [
  ['{"k1":0}', 'POST', '/db/_find', '{"selector":{},"fields":["k1"]}'],
  ['{"k1":0}', 'POST', '/db/_changes?filter=_selector&include_docs=true', '{"selector":{},"fields":["k1"]}'],
  ['"wide"', 'POST', '/db/_changes?filter=_doc_ids', `{"doc_ids":["wide",${list(99_999, (at) => `"${at}"`)}]}`],
  ['_local/copy', 'COPY', '/db/wide', undefined, { destination: '_local/copy' }],
  ['nested too deeply', 'PUT', '/db/deep', `{"a":[${list(300_000, () => '{}')},${deep}]}`],
  ['at most 10000 documents', 'POST', '/db/_transact', `{"reads":{${wide}}}`],
];

describe('Heavy requests of one user', { timeout: 60_000 }, () => {
  // skip: the probe reads the processor time of a thread from /proc.
  it.skipIf(probeMissing).for(sliced)('leave the main thread free: %s from %s %s', async ([answer, ...request]) => {
    const work = async () => expect(await send(nodes[0]!, ...request)).toContain(answer);
    expect(await probe.longestHoldMs(nodes, work)).toBeLessThan(holdMsMax);
  });

  it('are answered or refused while all nodes get them, and no leader changes', async () => {
    const before = await terms();
    const left = [...refused, ...sliced];
    const sendSome = async (node: TestNode) => {
      for (let next = left.shift(); next !== undefined; next = left.shift()) {
        const [answer, ...request] = next;
        expect.soft(await send(node, ...request), `${request[0]} ${request[1]}`).toContain(answer);
      }
    };
    await Promise.all(nodes.map(sendSome));
    expect(await terms()).toEqual(before);
  });

  it('are not those of ordinary programs, or of a server admin', async () => {
    const [node] = nodes as [TestNode];
    const library = JSON.stringify({ views: { lib: { large: 'exports.a = 1;\n'.repeat(70_000) } } });
    expect(await send(node, 'PUT', '/db/_design/library', library)).toMatch(/^201/);
    const names = `{"names":["vera",${list(20_000, (at) => `"user${at}@example.com"`)}]}`;
    const security = `{"admins":{"names":["vera"]},"members":${names}}`;
    expect(await send(node, 'PUT', '/db/_security', security)).toMatch(/^200/);
    expect(await send(node, 'PUT', '/db/_design/wide', `{${fields(20_000)}}`, admin)).toMatch(/^201/);
    expect(await send(node, 'POST', '/indexed/_explain', '{"selector":{"a":1}}', admin)).toMatch(/^200/);
  });
});
