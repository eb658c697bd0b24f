/**
 * Every setting of a database at its smallest and its largest allowed value, in every strategy that has it, on a cluster of three:
 * a document lives a small life under each, and all nodes agree on it.
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import { freePorts } from '../network/ports.ts';

const names = ['n1', 'n2', 'n3'];
const yearMs = 365 * 24 * 3_600_000;
const waitOptions = { timeout: 20_000, interval: 50 };

let directory: string;
let nodes: TercetNode[] = [];
let number = 0;

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'tercet-extremes-'));
  const ports = await freePorts(names.length);
  const peers = Object.fromEntries(names.map((name, at) => [name, `http://127.0.0.1:${ports[at]}`]));
  const open = (name: string, at: number) => {
    const listen = `127.0.0.1:${ports[at]}`;
    return openNode({ dataDirectory: join(directory, name), name, listen, peers, logLevel: 'silent' });
  };
  nodes = await Promise.all(names.map(open));
  for (const node of nodes.keys())
    await eventually(async () => expect((await ask(node, 'GET', '/readyz')).status).toBe(200));
});

afterAll(async () => {
  await Promise.all(nodes.map((node) => node.close()));
  await rm(directory, { recursive: true });
});

const eventually = (check: () => Promise<void>) => vi.waitFor(check, waitOptions);

interface Answer {
  readonly status: number;
  // biome-ignore lint/suspicious/noExplicitAny: answers are read member by member, and a wrong one fails the test.
  readonly json: any;
  /** What a failed write says of itself. */
  readonly outcome: string | null;
}

async function ask(node: number, method: string, path: string, body?: unknown): Promise<Answer> {
  const headers = { 'content-type': 'application/json' };
  const sent = body === undefined ? {} : { headers, body: JSON.stringify(body) };
  const response = await fetch(`${nodes[node]?.url}${path}`, { method, ...sent });
  const outcome = response.headers.get('tercet-write');
  return { status: response.status, json: await response.json(), outcome };
}

/** A write that did not happen, for want of a leader for example, is sent again, as clients do. */
async function done(...request: Parameters<typeof ask>): Promise<Answer['json']> {
  const answer = await vi.waitFor(async () => {
    const { status, json, outcome } = await ask(...request);
    if (status === 503 && outcome === 'did_not_happen') throw new Error(json.reason);
    return { status, json };
  }, waitOptions);
  expect([request, answer]).toEqual([request, { status: expect.toSatisfy(isDone), json: expect.anything() }]);
  return answer.json;
}

const isDone = (status: number) => status === 200 || status === 201 || status === 202;

const smallest = '_revs_limit=1&_purged_infos_limit=1';
const largest = `_revs_limit=1000000&_purged_infos_limit=${Number.MAX_SAFE_INTEGER}`;

test.each([
  ['single-leader', `${smallest}&ack=async`],
  ['single-leader', `${largest}&ack=sync&on_timeout=fail&ack_timeout_ms=600000`],
  ['single-leader', 'ack=semi-sync&followers=1&on_timeout=block'],
  ['single-leader', 'ack=semi-sync&followers=2&on_timeout=degrade&ack_timeout_ms=1'],
  ['multi-leader', smallest],
  ['multi-leader', largest],
  ['leaderless', `${smallest}&n=1&r=1&w=1&pr=0&pw=0&hint_window_ms=1&tombstone_horizon_ms=1`],
  ['leaderless', `${smallest}&n=3&r=1&w=1&pr=0&pw=0&hints=false`],
  ['leaderless', `${largest}&n=3&r=3&w=3&pr=3&pw=3&read_timeout_ms=600000&write_timeout_ms=600000`],
  ['leaderless', `hint_window_ms=${yearMs}&tombstone_horizon_ms=${yearMs}&quorum=strict`],
])('a document lives in a %s database with %s', async (strategy, settings) => {
  number += 1;
  const [path, copy] = [`/db${number}`, `/copy${number}`];
  for (const database of [path, copy]) await create(database, strategy, settings);
  const at = (node: number) => ask(node, 'GET', `${path}/x?conflicts=true`);
  const everywhere = async (expected: object) => {
    for (const node of nodes.keys()) await eventually(async () => expect(await at(node)).toMatchObject(expected));
  };
  const first = await done(0, 'PUT', `${path}/x`, { n: 1 });
  const second = await done(0, 'PUT', `${path}/x`, { n: 2, _rev: first.rev });
  await everywhere({ status: 200, json: { _id: 'x', _rev: second.rev, n: 2 } });
  expect((await at(0)).json._conflicts).toBeUndefined();

  // Made elsewhere from the first revision: it loses.
  const sibling = { _id: 'x', _rev: '2-0', _revisions: { start: 2, ids: ['0', first.rev.slice(2)] }, n: 3 };
  await done(0, 'POST', `${path}/_bulk_docs`, { new_edits: false, docs: [sibling] });
  await everywhere({ status: 200, json: { _rev: second.rev, _conflicts: ['2-0'] } });
  await done(0, 'DELETE', `${path}/x?rev=2-0`);
  await done(0, 'DELETE', `${path}/x?rev=${second.rev}`);
  await everywhere({ status: 404, json: { reason: 'deleted' } });

  const again = await done(0, 'PUT', `${path}/x`, { n: 4 });
  await done(0, 'PUT', `${path}/purged`, {}).then(({ rev }) => done(0, 'POST', `${path}/_purge`, { purged: [rev] }));
  await everywhere({ status: 200, json: { _rev: again.rev, n: 4 } });
  const [source, target] = [path, copy].map((database) => `${nodes[0]?.url}${database}`);
  for (const n of [5, 6]) {
    await done(0, 'POST', '/_replicate', { source, target });
    const { _rev } = (await ask(0, 'GET', `${copy}/x`)).json;
    expect((await ask(0, 'GET', `${copy}/x?conflicts=true`)).json).toEqual((await at(0)).json);
    await done(0, 'PUT', `${path}/x`, { n, _rev });
  }
});

async function create(path: string, strategy: string, settings: string): Promise<void> {
  const query = new URLSearchParams({ strategy });
  const limited: [name: string, value: number][] = [];
  for (const [name, value] of new URLSearchParams(settings)) {
    if (name.startsWith('_')) limited.push([name, Number(value)]);
    else query.set(name, value);
  }
  await done(0, 'PUT', `${path}?${query}`);
  for (const [name, value] of limited) await done(0, 'PUT', `${path}/${name}`, value);
  for (const node of nodes.keys()) {
    await eventually(async () => expect((await ask(node, 'GET', path)).status).toBe(200));
    for (const [name, value] of limited)
      await eventually(async () => expect((await ask(node, 'GET', `${path}/${name}`)).json).toBe(value));
  }
}
