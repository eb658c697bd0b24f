/** A short conformance run of nodes under other runtimes than the Node of these tests, and under instrumentation. The client runs there too. */

import { execFile, execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { builtDirectory, bundle, root } from '../end-to-end/build.ts';
import { fetchTrusting, type NodeOptions, openHarness, type Runtime, type TestNode } from '../end-to-end/harness.ts';
import { openEditor } from '../end-to-end/live-editors.ts';
import { connectTo, jsonRequest, rawRequest, readReply } from '../end-to-end/raw-http.ts';
import { strategies } from '../end-to-end/rolling-clients.ts';
import { ask, createDatabase, untilStatus } from '../end-to-end/single-leader-cluster.ts';
import { createAuthority } from '../network/certificates.ts';
import { freePorts } from '../network/ports.ts';
import { casesOfRun } from '../runner/cases.ts';

const folder = join(root, 'test', 'runtimes');
const installed = (name: string) => join(folder, 'node_modules', '.bin', name);

const runtimes: Readonly<Record<string, Runtime>> = {
  Bun: [installed('bun')],
  Deno: [installed('deno'), 'run', '--allow-all', '--no-lock'],
  OpenTelemetry: [process.execPath, '--require', join(folder, 'opentelemetry.cjs')],
};

beforeAll(() => {
  execFileSync(process.execPath, [join(root, 'scripts', 'install.mjs'), 'test/runtimes']);
}, 300_000);

for (const [name, runtime] of Object.entries(runtimes)) {
  describe(`under ${name}`, () => {
    const harness = openHarness();
    const options: NodeOptions = {
      runtime,
      main: () => join(builtDirectory(), 'bundle.cjs'),
      environment: { DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' },
    };
    let nodes: readonly TestNode[];
    let first: TestNode;

    beforeAll(async () => {
      nodes = await harness.startCluster(3, options);
      first = nodes[0]!;
      for (const strategy of strategies) await createDatabase(nodes, strategy, `strategy=${strategy}`);
    });
    afterAll(() => harness.close());

    test('each request makes one document and gets its own answer, also when all are sent at once', async () => {
      await createDatabase(nodes, 'posts', 'strategy=multi-leader');
      const post = (body: object) => jsonRequest('POST', '/posts', JSON.stringify(body));
      const socket = await connectTo(first.port);
      for (const body of [{}, { _id: 'a' }, { _id: 'b' }]) {
        socket.write(post(body));
        expect(await readReply(socket)).toMatchObject({
          status: 201,
          json: { id: body._id ?? expect.any(String) },
        });
      }
      socket.end(Buffer.concat(['c', 'd', 'e'].map((_id) => post({ _id }))));
      expect((await text(socket)).match(/(?<="id":")\w+/g)).toEqual(['c', 'd', 'e']);
      expect((await ask('GET', `${first.url}/posts`))?.json.doc_count).toBe(6);
    });

    // Bun and Deno have sockets and streams of their own, which each strategy uses in its own way.
    const isNode = name !== 'Bun' && name !== 'Deno';
    const databases = isNode ? casesOfRun<string>(['single-leader'], ['multi-leader', 'leaderless']) : strategies;

    test.each(databases)('every node of a %s database has exactly the bytes that were sent', async (database) => {
      const files = [1, 16_000, 300_000, 3_000_000].flatMap((size) => {
        const bytes = randomBytes(size);
        const chunk = Buffer.concat([Buffer.from(`${size.toString(16)}\r\n`), bytes, Buffer.from('\r\n0\r\n\r\n')]);
        return [
          {
            bytes,
            path: `/${database}/plain-${size}/file`,
            header: `Content-Length: ${size}`,
            body: bytes,
          },
          {
            bytes,
            path: `/${database}/chunked-${size}/file`,
            header: 'Transfer-Encoding: chunked',
            body: chunk,
          },
        ];
      });
      // Two of the three nodes pass a write on to the leader.
      for (const [at, { body, header, path }] of files.entries()) {
        const socket = await connectTo(nodes[at % nodes.length]!.port);
        socket.write(rawRequest('PUT', path, [header], body));
        expect(await readReply(socket)).toMatchObject({ status: 201 });
        socket.destroy();
      }
      for (const { url } of nodes) {
        for (const { bytes, path } of files) {
          await untilStatus(200, 'GET', `${url}${path.replace('/file', '')}`);
          const stored = Buffer.from(await (await fetch(`${url}${path}`)).arrayBuffer());
          expect(stored.equals(bytes), `${path} at ${url}`).toBe(true);
        }
      }
    });

    test('an edit over a WebSocket reaches a feed and a view at another node', async () => {
      await createDatabase(nodes, 'pages', 'strategy=multi-leader');
      const other = `${nodes[1]!.url}/pages`;
      const views = { texts: { map: 'function (doc) { emit(doc.text) }' } };
      await untilStatus(201, 'PUT', `${other}/_design/all`, { views });
      const feed = await fetch(`${other}/_changes?feed=longpoll&since=now&heartbeat=100`);
      const editor = openEditor(first.url, 'pages', 'home');
      onTestFinished(() => editor.close());
      editor.text.insert(0, 'Hello');
      expect(await feed.json()).toMatchObject({ results: [{ id: 'home' }] });
      const rows = async () => (await untilStatus(200, 'GET', `${other}/_design/all/_view/texts`)).json.rows;
      await expect.poll(rows).toMatchObject([{ key: 'Hello' }]);
    });

    test('a node with TLS keeps what it has acknowledged when it is killed', async () => {
      const authority = createAuthority(await harness.temporaryDirectory());
      const { cert, key } = authority.issue('node');
      const flags = ['--tls-cert', cert, '--tls-key', key];
      const node = await harness.startNode({ ...options, flags, ca: authority.ca });
      const send = fetchTrusting(authority.ca);
      const body = randomBytes(300_000);
      await send(`${node.url}/db`, { method: 'PUT' });
      expect((await send(`${node.url}/db/a/file`, { method: 'PUT', body })).status).toBe(201);
      await node.kill();
      await node.start();
      expect(body.equals(Buffer.from(await (await send(`${node.url}/db/a/file`)).arrayBuffer()))).toBe(true);
      expect(await node.stop()).toBe(0);
    });

    if (!isNode) {
      test('the client passes over a closed port, and does not deny a write whose connection broke', async () => {
        const outfile = join(await harness.temporaryDirectory(), 'client.mjs');
        bundle({ entryPoints: [join(root, 'test/client/closed-port-child.ts')], outfile, format: 'esm' });
        await createDatabase(nodes, 'doomed', 'strategy=multi-leader');
        const [program, ...flags] = runtime;
        const urls = [`http://127.0.0.1:${(await freePorts(1))[0]}`, first.url];
        const env = { ...process.env, ...options.environment };
        const { stdout } = await promisify(execFile)(program!, [...flags, outfile, ...urls], { env });
        expect(JSON.parse(stdout)).toEqual({
          closed: ['did_not_happen', 'did_not_happen'],
          nextAddress: 'done',
          withoutRoot: 'done',
          broken: 'unknown',
        });
      });
    }

    if (name === 'OpenTelemetry') {
      test('requests have spans', async () => {
        await ask('GET', `${first.url}/_uuids`);
        await expect.poll(() => first.output()).toMatch(/^span .*_uuids.*application\/json/m);
      });
    }
  });
}

test('a global client outlives a request that ends in the middle of its calls, as in workerd', async () => {
  const harness = openHarness();
  onTestFinished(() => harness.close());
  const [directory, node] = await Promise.all([harness.temporaryDirectory(), harness.startNode()]);
  const outfile = join(directory, 'worker.mjs');
  const banner = { js: 'globalThis.WebSocketPair = class {};' };
  bundle({ entryPoints: [join(root, 'test/client/ended-request-child.ts')], outfile, format: 'esm', banner });
  const { stdout } = await promisify(execFile)(process.execPath, [outfile, node.url]);
  expect(JSON.parse(stdout)).toEqual({ update: 1, transact: 'done' });
});
