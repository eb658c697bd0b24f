/** Replications through a proxy that refuses, limits, delays and cuts their requests. */

import { randomBytes } from 'node:crypto';
import type { ServerResponse } from 'node:http';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { TercetNode } from '../../src/node.ts';
import { type ProxyFault, type ProxyRules, startFaultyProxy } from '../network/faulty-proxy.ts';
import { casesOfRun } from '../runner/cases.ts';
import { waitUntil } from '../support/waiting.ts';
import { anyProxyFaults, checkFaultyReplication, fastClock, openFastNode } from './faulty-replication.ts';
import { sourceDouble, startDouble, startJudge, startProxy } from './remote-double.ts';
import { call, contentOf, ok, openWorld } from './replication-world.ts';

const world = openWorld();
let runner: TercetNode;
let remote: string;
let made = 0;

beforeAll(async () => {
  [runner, { url: remote }] = await Promise.all([openFastNode(), world.openNode('remote')]);
});

afterAll(async () => {
  await runner.close();
  await world.close();
});

describe.each(casesOfRun([0], [1, 2, 3, 4, 5, 6, 7, 8, 9]))('with random faults, round %i', async (round) => {
  const kinds = (['push', 'pull', 'remote to remote'] as const).flatMap((direction) =>
    [false, true].map((continuous) => ({ direction, continuous })),
  );
  const drawn = (await fc.sample(fc.noBias(anyProxyFaults), { numRuns: (round + 1) * kinds.length })).slice(
    -kinds.length,
  );

  test.each(kinds.map((kind, index) => ({ ...kind, faults: drawn[index]! })))(
    'every document arrives or is named, and none is fetched twice: %j',
    (run) => checkFaultyReplication({ runner, remote }, run),
  );
});

const file = (size: number) => ({
  _attachments: { file: { content_type: 'image/png', data: randomBytes(size).toString('base64') } },
});

/** A database with these documents at one end, an empty one at the other, and a proxy before the remote one. */
async function connect(direction: 'push' | 'pull', docs: readonly object[], rules: ProxyRules, upstream = remote) {
  const name = `db-${++made}`;
  const proxy = await startFaultyProxy(upstream, { clock: fastClock, rules });
  onTestFinished(proxy.close);
  const [here, there] = [`${runner.url}/${name}`, `${remote}/${name}`];
  for (const database of [here, there]) await ok(database, 'PUT', '');
  await ok(direction === 'push' ? here : there, 'POST', '/_bulk_docs', { docs });
  const address = `${proxy.url}/${name}`;
  const request = direction === 'push' ? { source: name, target: address } : { source: address, target: name };
  return {
    proxy,
    there,
    request,
    replicate: () => call(runner.url, 'POST', '/_replicate', request),
    expectEqualEnds: async () => expect(await contentOf(here)).toEqual(await contentOf(there)),
    /** Returns functions that read the document in `_replicator`, and its row. */
    async startLasting(options = {}) {
      const stored = () => ok(runner.url, 'GET', `/_replicator/${name}`);
      await ok(runner.url, 'PUT', `/_replicator/${name}`, { ...request, ...options });
      onTestFinished(async () => ok(runner.url, 'DELETE', `/_replicator/${name}?rev=${(await stored())._rev}`));
      return { stored, row: async () => (await call(runner.url, 'GET', `/_scheduler/docs/_replicator/${name}`)).body };
    },
    /** Returns a function that reads the job. */
    async keepReplicating() {
      const { _local_id: id } = await ok(runner.url, 'POST', '/_replicate', { ...request, continuous: true });
      onTestFinished(() => ok(runner.url, 'POST', '/_replicate', { cancel: true, replication_id: id }));
      return () => ok(runner.url, 'GET', `/_scheduler/jobs/${encodeURIComponent(id)}`);
    },
  };
}

/** The first requests whose method and path match meet the fault. */
function first(times: number, pattern: RegExp, fault: ProxyFault): ProxyRules {
  let left = times;
  return { faultOf: ({ method, path }) => (pattern.test(`${method} ${path}`) && left-- > 0 ? fault : undefined) };
}

const eventsOf = (job: { history: { type: string }[] }) => job.history.map(({ type }) => type);

test('a download goes on where it was cut, however often that happens', async () => {
  const pull = await connect('pull', [{ _id: 'a', ...file(300_000) }], first(10, /\/a\/file/, 'cut-answer'));
  expect((await pull.replicate()).body.history[0]).toMatchObject({ docs_read: 1, docs_written: 1 });
  await pull.expectEqualEnds();
  expect(pull.proxy.requests.findLast(({ path }) => path.includes('/a/file'))!.receivedBytes).toBeLessThan(30_000);
});

test('a download that was cut is whole also when the server knows no ranges', async () => {
  const server = await startProxy(remote, (request) => {
    delete request.headers.range;
    return 'forward';
  });
  onTestFinished(server.close);
  const pull = await connect('pull', [{ _id: 'a', ...file(300_000) }], first(2, /\/a\/file/, 'cut-answer'), server.url);
  expect((await pull.replicate()).body.history[0]).toMatchObject({ docs_read: 1, docs_written: 1 });
  await pull.expectEqualEnds();
  expect(pull.proxy.requests.filter(({ path }) => path.includes('_bulk_get'))).toHaveLength(1);
});

test('a checkpoint whose answer was lost does not conflict with its own repeat', async () => {
  const seen = new Set<string>();
  const strict = await startJudge(remote, ({ body }) => {
    if (!body.includes('session_id')) return undefined;
    if (seen.has(body)) return { status: 409, body: { error: 'conflict', reason: 'Document update conflict.' } };
    return void seen.add(body);
  });
  onTestFinished(strict.close);
  const push = await connect('push', [{}], first(1, /PUT .*_local/, 'lose-answer'), strict.url);
  const job = await push.keepReplicating();
  await waitUntil('the copy has a checkpoint', async () => {
    const { info } = await job();
    return info.docs_written === 1 && info.checkpointed_source_seq === info.source_seq;
  });
  expect(eventsOf(await job())).toEqual(['started', 'added']);
});

test.each([
  ['push', '_bulk_docs', (error: object) => [error]],
  ['pull', '_bulk_get', (error: object) => ({ results: [{ id: 'a', docs: [{ error }] }] })],
] as const)('a %s repeats a request whose rows tell of a busy server', async (direction, route, bodyOf) => {
  let left = 5;
  const busy = await startJudge(remote, ({ path }) =>
    path.includes(route) && left-- > 0
      ? { status: 200, body: bodyOf({ id: 'a', error: 'too_many_requests', reason: 'later' }) }
      : undefined,
  );
  onTestFinished(busy.close);
  const { expectEqualEnds, replicate } = await connect(direction, [{ _id: 'a' }], {}, busy.url);
  expect((await replicate()).body.history[0]).toMatchObject({ missing_checked: 1, docs_written: 1 });
  await expectEqualEnds();
});

test('a server that answers 500 to everything for a while makes no document fail', async () => {
  let left = 6;
  const failing = await startJudge(remote, ({ path }) =>
    (left < 6 || path.includes('_bulk_get')) && left-- > 0
      ? { status: 500, body: { error: 'boom', reason: 'x' } }
      : undefined,
  );
  onTestFinished(failing.close);
  const { proxy, replicate } = await connect('pull', [{}], {}, failing.url);
  expect((await replicate()).body.history[0]).toMatchObject({ missing_checked: 1, docs_written: 1 });
  expect(proxy.requests.filter(({ path }) => path.includes('open_revs'))).toEqual([]);
});

test('the 404 of a proxy is not taken for a document that is gone', async () => {
  let left = 2;
  const starting = await startProxy(remote, ({ url }, response) => {
    if (!/_bulk_get|open_revs/.test(url!) || left-- <= 0) return 'forward';
    response.writeHead(404).end('{"error":"Not Found"}');
    return 'handled';
  });
  onTestFinished(starting.close);
  const { expectEqualEnds, replicate } = await connect('pull', [{}], {}, starting.url);
  await replicate();
  await expectEqualEnds();
});

/** A proxy that answers some requests itself, without the JSON of a database. */
async function startFirewall(status: number, refuses: (request: { path: string; body: string }) => boolean) {
  const firewall = await startJudge(remote, (request) => (refuses(request) ? { status, body: 'No.' } : undefined));
  onTestFinished(firewall.close);
  return firewall.url;
}

test.each([
  ['push', 403, 'content', [{ _id: 'a', text: 'drop-table' }]],
  ['push', 403, 'id', [{ _id: 'drop-table' }]],
  ['push', 404, 'id', [{ _id: 'drop-table', ...file(300_000) }]],
  ['pull', 403, 'id', [{ _id: 'drop-table' }]],
  ['pull', 404, 'id', [{ _id: 'drop-table', ...file(10) }]],
] as const)('a %s names a document that gets a %i for its %s, and goes on', async (direction, status, _, docs) => {
  const firewall = await startFirewall(status, ({ path, body }) =>
    (status === 404 ? path : path + body).includes('drop-table'),
  );
  const { replicate } = await connect(direction, [...docs, { _id: 'z' }], {}, firewall);
  const documents = [{ id: docs[0]._id, reason: expect.stringContaining(`${status} by a proxy`) }];
  expect((await replicate()).body).toMatchObject({ history: [{ docs_written: 1 }], missing: { documents } });
});

test('the 404 of a proxy is not taken for a filter that is gone', async () => {
  let left = 1;
  const restarting = await startFirewall(404, ({ path }) => path.includes('_changes') && left-- > 0);
  const docs = [{ _id: '_design/app', filters: { all: 'function () { return true; }' } }];
  const { expectEqualEnds, request } = await connect('pull', docs, {}, restarting);
  await ok(runner.url, 'POST', '/_replicate', { ...request, filter: 'app/all' });
  await expectEqualEnds();
});

test.each([403, 404])('a lasting replication outlasts a proxy that answers %i to everything', async (status) => {
  let isClosed = true;
  const closed = await startFirewall(status, () => isClosed);
  const { expectEqualEnds, request, startLasting } = await connect('push', [{}], {}, closed);
  const named = expect.stringContaining(`${status} by a proxy`);
  const trial = await ok(runner.url, 'POST', '/_scheduler/trial', { ...request, create_target: true });
  expect(trial).toMatchObject({ ok: false, target: { reason: named } });
  const { row, stored } = await startLasting();
  await waitUntil('it has a fault', async () => (await row()).info?.error);
  expect(await row()).toMatchObject({ state: 'crashing', info: { error: named } });
  isClosed = false;
  await waitUntil('it completes', async () => (await stored())._replication_state === 'completed');
  await expectEqualEnds();
});

test('a page with status 200 is named as that of a proxy', async () => {
  const server = await startDouble((_, response) => response.writeHead(200, { server: 'nginx' }).end('<html></html>'));
  onTestFinished(server.close);
  const trial = await ok(runner.url, 'POST', '/_scheduler/trial', { source: `${server.url}/db`, target: 'none' });
  expect(trial.source.reason).toContain('200 by a proxy (nginx)');
});

test('a continuous replication that is refused after each start backs off', async () => {
  const refusing = await startJudge(remote, ({ path }) =>
    path.includes('_bulk_get') ? { status: 403, body: { error: 'forbidden', reason: 'no' } } : undefined,
  );
  onTestFinished(refusing.close);
  const { row } = await (await connect('pull', [{}], {}, refusing.url)).startLasting({ continuous: true });
  await waitUntil('the errors add up', async () => (await row()).error_count >= 3);
});

test.each([[['a', 'bad-1']], [['bad-1', 'bad-2']]])(
  'a source that fails all of %j over a bad document gives the good ones',
  async (ids) => {
    const error = { error: 'internal_fabric_error', reason: 'badarg' };
    // As CouchDB does.
    const source = await startJudge(remote, ({ path, body }) => {
      if (path.includes('/bad-')) return { status: 500, body: error };
      if (!path.includes('_bulk_get') || !body.includes('bad-')) return undefined;
      const asked: readonly { id: string }[] = JSON.parse(body).docs;
      const results = asked.map((each) => ({ id: each.id, docs: [{ error: { ...each, ...error } }] }));
      return { status: 200, body: { results } };
    });
    onTestFinished(source.close);
    const docs = ids.map((_id) => ({ _id }));
    const documents = ids.filter((id) => id !== 'a').map((id) => ({ id, reason: expect.stringContaining('badarg') }));
    expect((await (await connect('pull', docs, {}, source.url)).replicate()).body).toMatchObject({
      history: [{ docs_written: ids.length - documents.length }],
      missing: { documents },
    });
  },
);

describe('a retry still names a document', () => {
  test('whose id is too long for a node, and for the filter of the source', async () => {
    const [id, digest] = ['M'.repeat(7_169), 'a'.repeat(32)];
    const document = { _id: id, _rev: `1-${digest}`, _revisions: { start: 1, ids: [digest] } };
    const answer = sourceDouble({
      changes: (response: ServerResponse) => {
        const isShown = /since=0&(?!.*_doc_ids)/.test(response.req.url!);
        const results = isShown ? [{ id, changes: [{ rev: document._rev }] }] : [];
        response.end(JSON.stringify({ results, last_seq: 1, pending: 0 }));
      },
      bulk_get: { results: [{ id, docs: [{ ok: document }] }] },
    });
    const source = await startDouble(answer);
    onTestFinished(source.close);
    const { replicate } = await connect('pull', [], {}, source.url);
    await replicate();
    expect((await replicate()).body.missing?.documents).toMatchObject([{ id }]);
  });

  test('whose id a firewall refuses', async () => {
    const refuses = ({ path, body }: { path: string; body: string }) =>
      !path.includes('/_local/') && (path + body).includes('drop-table');
    const { replicate } = await connect('pull', [{ _id: 'drop-table' }], {}, await startFirewall(403, refuses));
    await replicate();
    expect((await replicate()).body.missing?.documents).toMatchObject([{ id: 'drop-table' }]);
  });
});

describe('a lasting replication that has completed without a document', () => {
  async function complete(upstream = remote) {
    const docs = [{ _id: 'a' }, { _id: 'large', text: 'x'.repeat(20_000) }];
    const push = await connect('push', docs, { bodyBytesMax: 10_000 }, upstream);
    const { stored } = await push.startLasting({ create_target: true });
    await waitUntil('it completes', async () => (await stored())._replication_stats?.missing);
    const untilWhole = () =>
      waitUntil('no document is missing', async () => {
        const { _replication_stats: stats, _rev } = await stored();
        return stats !== undefined && stats.missing === undefined && _rev;
      });
    return { ...push, untilWhole };
  }

  test('fills a target that is created again', async () => {
    const { expectEqualEnds, proxy, there, untilWhole } = await complete();
    await ok(there, 'DELETE', '');
    proxy.rules = {};
    await ok(there, 'PUT', '');
    await untilWhole();
    await expectEqualEnds();
  });

  test('does not begin anew at a target that keeps no checkpoint', async () => {
    const forgetful = await startJudge(remote, ({ path, body }) =>
      path.includes('/_local/') && body !== '' ? { status: 201, body: { ok: true, rev: '0-1' } } : undefined,
    );
    onTestFinished(forgetful.close);
    const { proxy, untilWhole } = await complete(forgetful.url);
    proxy.rules = {};
    expect(await untilWhole()).toMatch(/^3-/);
  });
});

describe('a target that', () => {
  const idsIn = (body: string): string[] => JSON.parse(body).docs.map(({ _id }: { _id: string }) => _id);
  const acknowledged = { status: 201, body: [] };
  const docs = ['a', 'b', 'c'].map((_id) => ({ _id }));

  async function pushTo(judge: Parameters<typeof startJudge>[1], options = {}) {
    const target = await startJudge(remote, judge);
    onTestFinished(target.close);
    const { expectEqualEnds, request } = await connect('push', docs, {}, target.url);
    const body = { ...request, checkpoint_interval: 600_000, ...options };
    return { expectEqualEnds, reply: (await call(runner.url, 'POST', '/_replicate', body)).body };
  }

  test('always fails over two documents of a batch gets the others', async () => {
    const { reply } = await pushTo(({ path, body }) => {
      if (!path.endsWith('/_bulk_docs')) return undefined;
      const failed = idsIn(body).filter((id) => id !== 'a');
      return { status: 201, body: failed.map((id) => ({ id, error: 'unknown_error', reason: 'a function throws' })) };
    });
    expect(reply).toMatchObject({ ok: true, missing: { documents: [{ id: 'b' }, { id: 'c' }] } });
  });

  test('loses a later one of the writes between two checkpoints gets it again', async () => {
    let writes = 0;
    const judge = ({ path }: { path: string }) =>
      path.endsWith('/_bulk_docs') && ++writes === 3 ? acknowledged : undefined;
    await (await pushTo(judge, { worker_batch_size: 1 })).expectEqualEnds();
  });

  test('shows a write a moment late is not taken for a restored one', async () => {
    let comparisons = 0;
    const { reply } = await pushTo(({ path, body }) => {
      if (!path.endsWith('/_revs_diff') || ++comparisons !== 2) return undefined;
      const rows = Object.entries(JSON.parse(body)).map(([id, missing]) => [id, { missing }]);
      return { status: 200, body: Object.fromEntries(rows) };
    });
    expect(reply.history[0]).toMatchObject({ missing_checked: 3, docs_written: 3 });
  });

  test('drops its documents on purpose does not keep the replication for ever', async () => {
    const { reply } = await pushTo(({ path }) => (path.endsWith('/_bulk_docs') ? acknowledged : undefined));
    expect(reply).toMatchObject({ ok: true, history: [{ docs_written: 9 }] });
  });

  test('is created again before each checkpoint fails the replication', async () => {
    const { reply } = await pushTo(async ({ path }) => {
      if (!path.endsWith('/_ensure_full_commit')) return undefined;
      for (const method of ['DELETE', 'PUT']) await ok(remote, method, path.replace('/_ensure_full_commit', ''));
      return undefined;
    });
    expect(reply).toMatchObject({ error: 'replication_failed', reason: expect.stringContaining('loses') });
  });
});

test.each([
  ['refuses', { bodyBytesMax: 100_000 }, /413 by a proxy \(nginx\).*limit/],
  ['always fails', first(1_000, /PUT .*\/large/, '502'), /502 by a proxy \(nginx\)/],
])('a document that the proxy %s is named with the proxy, and the others arrive', async (_, rules, reason) => {
  const { replicate } = await connect('push', [{ _id: 'large', ...file(300_000) }, {}], rules);
  expect((await replicate()).body).toMatchObject({
    history: [{ docs_written: 1 }],
    missing: { documents: [{ id: 'large', reason: expect.stringMatching(reason) }] },
  });
});

test('a proxy that ends every quiet long poll does not end the attempt', async () => {
  const { keepReplicating, proxy, there } = await connect('pull', [], { answerMsMax: 2_000 });
  const job = await keepReplicating();
  await waitUntil('many polls have ended', () => proxy.requests.filter(({ fault }) => fault === '504').length > 9);
  await ok(there, 'PUT', '/a', {});
  await waitUntil('the document arrives', async () => (await job()).info.docs_written === 1);
  expect(eventsOf(await job())).toEqual(['started', 'added']);
});

test('a job that only waits names the status and the server, and then goes on with what it has', async () => {
  const rules = first(1_000, /\/a\/file/, '429-seconds');
  const { keepReplicating, proxy } = await connect('pull', [{ _id: 'a', ...file(10) }], rules);
  const job = await keepReplicating();
  const error = await waitUntil('the wait shows', async () => (await job()).info.error);
  expect(error).toMatch(new RegExp(`${proxy.url}.* 429 .*too_many_requests`));
  expect(await (await runner.fetch('/metrics')).text()).toContain('tercet_replications{state="crashing"} 1');
  proxy.rules = {};
  await waitUntil('the document arrives', async () => (await job()).info.docs_written === 1);
  expect(await job()).toMatchObject({ info: { docs_read: 1 }, history: [{ type: 'started' }, { type: 'added' }] });
});

test.each([
  ['a dead server', 502, {}, 8],
  ['a server that asks for a wait of a year', 429, { 'retry-after': '31536000' }, 1],
])('a client does not wait for %s', async (_, status, headers, requestsMax) => {
  let requests = 0;
  const server = await startDouble((_request, response) => {
    requests += 1;
    response.writeHead(status, headers).end();
  });
  onTestFinished(server.close);
  const request = { source: `${server.url}/db`, target: 'none', create_target: true };
  const reason = expect.stringContaining(`answered ${status}`);
  expect((await call(runner.url, 'POST', '/_replicate', request)).body).toMatchObject({ reason });
  expect(requests).toBeLessThanOrEqual(requestsMax);
  expect(await ok(runner.url, 'POST', '/_scheduler/trial', request)).toMatchObject({ source: { reason } });
  expect(requests).toBeLessThanOrEqual(requestsMax + 2);
});
