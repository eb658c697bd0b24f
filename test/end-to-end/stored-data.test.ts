/**
 * Data that a released build stored opens whole. Each `fixtures/stored-by-*.tar.gz` has the data directories of three nodes
 * with databases of every strategy, and in `picture.json` what their clients were shown.
 */

import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import sqlite from 'node-sqlite3-wasm';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/sdk/client/client.ts';
import { basicAuthorization } from '../../src/sdk/client/requests/wire.ts';
import { openDevice, sqliteStorage } from '../../src/sdk/device/device.ts';
import { freePorts } from '../network/ports.ts';
import { startS3Mock } from '../support/s3-mock.ts';
import { waitUntil } from '../support/waiting.ts';
import { openHarness, type TestNode } from './harness.ts';

interface StoredDatabase {
  readonly doc_count: number;
  readonly doc_del_count: number;
  /** By id: the answer to `open_revs=all`, each leaf as JSON. */
  readonly documents: Readonly<Record<string, readonly string[]>>;
  /** SHA-256 of an attachment. */
  readonly file: string;
  /** A member of a local document. */
  readonly local: string;
  readonly security: object;
  readonly winner: object;
}

/** `sinceRegions` has the answers of queries and functions for each database, and under `pages` a live text. */
type Picture = Readonly<Record<string, StoredDatabase>> & {
  readonly sinceRegions?: Readonly<Record<string, object>>;
  /** What two users who signed up read of their databases, and the answer to a repeated transaction. */
  readonly sincePeople?: object;
  /** A shared database with merged documents, two switched databases, and the target of a lasting replication. */
  readonly sinceSharing?: object;
};

const releases = [
  { release: '7ee47a3', regions: undefined },
  { release: '35f39a2', regions: ['seoul', 'seoul', 'oregon'] },
  { release: '40e4e54', regions: ['seoul', 'seoul', 'oregon'], hasPeople: true },
  { release: '5bbb012', regions: ['seoul', 'seoul', 'oregon'], hasPeople: true, hasSharing: true },
  { release: '15cc93d', regions: ['seoul', 'seoul', 'oregon'], hasPeople: true, hasSharing: true },
];
const databases = ['ledger', 'quick', 'shared', 'carts', 'last'];
const authorization = `Basic ${Buffer.from('admin:secret').toString('base64')}`;

async function ask(node: TestNode, path: string, posted?: object): Promise<Response> {
  return fetch(`${node.url}${path}`, {
    headers: { authorization, accept: 'application/json', 'content-type': 'application/json' },
    ...(posted && { method: 'POST', body: JSON.stringify(posted) }),
  });
}

/** Asks again while the nodes still find each other. */
async function shown<Body>(node: TestNode, path: string, posted?: object): Promise<Body> {
  return waitUntil(`${node.name} answers ${path}`, async () => {
    const answer = await ask(node, path, posted);
    const body = (await answer.json()) as Body;
    return answer.status === 503 ? undefined : body;
  });
}

async function unpack(fixture: string, directory: string): Promise<void> {
  const archive = join(import.meta.dirname, '..', 'fixtures', `${fixture}.tar.gz`);
  await promisify(execFile)('tar', ['xzf', archive, '-C', directory]);
}

function pathOf(id: string): string {
  return id.startsWith('_design/') ? id : encodeURIComponent(id);
}

describe.each(releases)('stored by $release', ({ hasPeople, hasSharing, regions, release }) => {
  const harness = openHarness();
  const nodes: TestNode[] = [];
  let directory: string;
  let picture: Picture;

  beforeAll(async () => {
    directory = await harness.temporaryDirectory();
    await unpack(`stored-by-${release}`, directory);
    picture = JSON.parse(await readFile(join(directory, 'picture.json'), 'utf8')) as Picture;
    const names = ['n1', 'n2', 'n3'];
    const ports = await freePorts(names.length);
    const peers = Object.fromEntries(names.map((name, at) => [name, `http://127.0.0.1:${ports[at]}`]));
    const start = (name: string, at: number) =>
      harness.startNode({
        ...{ name, peers, port: ports[at]!, dataDirectory: join(directory, name) },
        flags: ['--cluster', 'promises', '--admin', 'admin:secret', ...(regions ? ['--region', regions[at]!] : [])],
        environment: { TERCET_SECRET: 'promises-secret-held-out' },
      });
    nodes.push(...(await Promise.all(names.map(start))));
  });

  afterAll(() => harness.close());

  async function documentsOn(node: TestNode, name: string): Promise<StoredDatabase['documents']> {
    const found: Record<string, readonly string[]> = {};
    const read = async (id: string) => {
      const leaves = await shown(node, `/${name}/${pathOf(id)}?open_revs=all&revs=true`);
      found[id] = (leaves as object[]).map((leaf) => JSON.stringify(leaf)).sort();
    };
    await Promise.all(Object.keys(picture[name]!.documents).map(read));
    return found;
  }

  describe.each(databases)('%s', (name) => {
    test('has every leaf, body, attachment and setting on every node', async () => {
      const stored = picture[name]!;
      for (const node of nodes) {
        expect(await documentsOn(node, name)).toEqual(stored.documents);
        const { doc_count, doc_del_count } = (await shown(node, `/${name}`)) as StoredDatabase;
        expect({ doc_count, doc_del_count }).toEqual({
          doc_count: stored.doc_count,
          doc_del_count: stored.doc_del_count,
        });
        expect(await shown(node, `/${name}/_security`)).toEqual(stored.security);
        expect(await shown(node, `/${name}/torn?conflicts=true`)).toEqual(stored.winner);
        const file = await ask(node, `/${name}/with-files/a%20b/%C3%BC.txt`);
        const content = Buffer.from(await file.arrayBuffer());
        expect(createHash('sha256').update(content).digest('hex')).toBe(stored.file);
      }
      expect(await shown(nodes[0]!, `/${name}/_local/checkpoint`)).toMatchObject({ last: stored.local });
    });
  });

  test('the conflicts in it are counted', async () => {
    const isLive = (leaf: string) => !(JSON.parse(leaf) as { ok: { _deleted?: boolean } }).ok._deleted;
    let all = 0;
    for (const name of databases) {
      const documents = Object.values(picture[name]!.documents);
      const expected = documents.filter((leaves) => leaves.filter(isLive).length > 1).length;
      all += expected;
      for (const node of nodes) {
        await waitUntil(`${node.name} has counted ${name}`, async () => {
          const shownNow = (await shown(node, `/${name}`)) as { open_conflicts?: number };
          return shownNow.open_conflicts === expected;
        });
      }
    }
    expect(all).toBeGreaterThan(0);
    const metrics = await (await ask(nodes[0]!, '/metrics')).text();
    expect(metrics).toMatch(/^tercet_open_conflicts\{strategy="multi-leader"\} \d+$/m);
  });

  if (regions !== undefined) {
    test.each(databases)('indexes, views and validation of %s answer as they did', async (name) => {
      const query = { selector: { text: { $gt: '8' } }, fields: ['_id'], sort: ['text'], limit: 200 };
      for (const node of nodes) {
        const { docs } = await shown<{ docs: { _id: string }[] }>(node, `/${name}/_find`, query);
        const { rows } = await shown<{ rows: unknown }>(node, `/${name}/_design/sums/_view/tens?group_level=1`);
        const { total } = await shown<{ total: number }>(node, `/${name}/_conflicts`);
        expect(picture.sinceRegions![name]).toMatchObject({
          found: docs.map(({ _id }) => _id),
          rows,
          conflicts: total,
        });
        expect(await shown(node, `/${name}`, { forbidden: true })).toMatchObject({ error: 'forbidden' });
      }
    });

    test('a live text has its history, and the settings of the cluster are there', async () => {
      for (const node of nodes) {
        const { text } = await shown<{ text: string }>(node, '/pages/home');
        const { versions } = await shown<{ versions: unknown[] }>(node, '/pages/_collaborate/home');
        const cors = await shown(node, '/_node/_local/_config/cors/origins');
        expect({ text, versions: versions.length > 0, cors }).toEqual(picture.sinceRegions!.pages);
      }
    });
  }

  if (hasPeople) {
    test("users' databases keep their rights, and a repeated transaction is recognised", async () => {
      const sale = {
        reads: { lamp: null },
        docs: [
          { _id: 'lamp', left: 19 },
          { _id: 'order-7', item: 'lamp' },
        ],
      };
      for (const node of nodes) {
        const diary = async (reader: string, owner: string) => {
          const answer = await fetch(`${node.url}/userdb-${Buffer.from(owner).toString('hex')}/diary`, {
            headers: { authorization: basicAuthorization(reader, `secret of ${reader}`) },
          });
          return ((await answer.json()) as { text?: string }).text ?? answer.status;
        };
        const repeated = await fetch(`${node.url}/shop/_transact`, {
          method: 'POST',
          headers: { authorization, 'content-type': 'application/json', 'idempotency-key': 'sale 7' },
          body: JSON.stringify(sale),
        });
        expect({
          own: await diary('지영', '지영'),
          shared: await diary('지영', 'cara'),
          closed: await diary('cara', '지영'),
          repeated: { status: repeated.status, body: await repeated.json() },
          strategy: await shown(node, '/_node/_local/_config/couch_peruser/strategy'),
        }).toEqual(picture.sincePeople);
      }
    });
  }

  if (hasSharing) {
    test('a shared database keeps its people and merges, and switched and copied ones their documents', async () => {
      const list = `/list-${createHash('sha256').update('cara').digest('hex').slice(0, 32)}-main`;
      for (const node of nodes) {
        const contentOf = async (name: string) => {
          const { replication } = await shown<{ replication: { strategy: string } }>(node, `/${name}`);
          const { rows } = await shown<{ rows: { doc: object }[] }>(node, `/${name}/_all_docs?include_docs=true`);
          return [replication.strategy, rows.map(({ doc }) => doc)];
        };
        const readerWrites = () =>
          fetch(`${node.url}${list}/no`, {
            method: 'PUT',
            headers: { authorization: basicAuthorization('지영', 'secret of 지영') },
            body: '{}',
          });
        expect({
          people: (await shown<{ people: object }>(node, `${list}/_people`)).people,
          merged: await shown(node, `${list}/merged?conflicts=true`),
          contested: await shown(node, `${list}/contested?conflicts=true`),
          readerWrites: (await readerWrites()).status,
          copying: (await shown<{ target: string }>(node, '/_replicator/copy')).target,
          'was-led': await contentOf('was-led'),
          'was-free': await contentOf('was-free'),
          copy: await contentOf('copy'),
        }).toEqual(picture.sinceSharing);
      }
    });
  }

  test('a user signs in with the password of before', async () => {
    for (const node of nodes) {
      const answer = await fetch(`${node.url}/_session`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ name: 'ben', password: 'old secret' }),
      });
      expect(answer.status).toBe(200);
    }
  });

  test('the directories have the present format, and open again after a kill', async () => {
    const [first] = nodes;
    await waitUntil('the upgrade ended', async () => {
      const format = await readFile(join(directory, 'n1', 'FORMAT'), 'utf8');
      return format.includes('"format":2') && !format.includes('upgrading');
    });
    await first!.kill();
    await first!.start();
    expect(await documentsOn(first!, 'ledger')).toEqual(picture.ledger!.documents);
  });
});

/** The head of `second` lies in two tables, and the log's only commit has a renewal of that key before its commit record. */
test('a directory opens that release 0.5.0 wrote and then called damaged', async () => {
  const harness = openHarness();
  onTestFinished(() => harness.close());
  const directory = await harness.temporaryDirectory();
  await unpack('refused-by-15cc93d', directory);
  const node = await harness.startNode({
    name: 'n1',
    dataDirectory: join(directory, 'n1'),
    flags: ['--admin', 'admin:secret'],
  });
  const documents = [
    { _rev: '1-0a31ebd3b55926d2157aa42b827160d7', title: 'first' },
    { _rev: '1-088a6e1bec6cd189a7568ea6b5eafaa8', title: 'second' },
    { _rev: '1-d0213149eca79942c9b7774f7cf733c1', title: 'third' },
  ];
  const read = () => Promise.all(documents.map(({ title }) => shown(node, `/notes/${title}`)));
  expect(await read()).toMatchObject(documents);
  await node.kill();
  await node.start();
  expect(await read()).toMatchObject(documents);
});

/** The node has format 3. `picture.json` has the objects of its bucket as Latin-1, and the device has one unsent vote. */
test('a node with a bucket, its points, its backup file and the SQLite file of a device open as 0.5.0 left them', async () => {
  const [harness, s3] = [openHarness(), await startS3Mock({ bucket: 'files' })];
  onTestFinished(() => harness.close().then(s3.close));
  const directory = await harness.temporaryDirectory();
  await unpack('stored-beside-by-15cc93d', directory);
  const stored = JSON.parse(await readFile(join(directory, 'picture.json'), 'utf8'));
  for (const [key, text] of Object.entries<string>(stored.objects)) s3.objects.set(key, Buffer.from(text, 'latin1'));
  const { environment } = s3;
  const flags = ['--attachments', 's3://files/app', '--moved', ...s3.flags];
  const { url } = await harness.startNode({ dataDirectory: join(directory, 'node'), flags, environment });
  const pictureOf = async (name: string) => {
    const database = connect(url).database<{ votes: number; labels: string[]; text: string }>(name);
    const { labels, votes } = (await database.get('card'))!;
    const bytes = Buffer.from(await (await database.attachment('photo', 'a.jpg'))!.arrayBuffer());
    const photo = createHash('md5').update(bytes).digest('hex');
    return { card: [votes, labels.toSorted().join()], photo, late: (await database.get('late'))?.text };
  };
  await expect.poll(() => pictureOf('board'), { timeout: 30_000 }).toEqual(stored.shown);

  const sources = { points: ['s3://files/points', ...s3.flags], file: [join(directory, 'file.backup')] };
  for (const [name, source] of Object.entries(sources)) {
    const verify = harness.run(['backup', ...source, '--verify'], { environment });
    const restore = harness.run(['restore', ...source, '--database', 'board', '--as', name, '--url', url], {
      environment,
    });
    for (const command of [verify, restore]) expect(await command.exited, command.output()).toBe(0);
    expect(await pictureOf(name)).toEqual(stored.shown);
  }

  const file = new sqlite.Database(join(directory, 'phone.db'));
  const phone = openDevice(url, { storage: sqliteStorage(file) });
  onTestFinished(() => phone.close().then(() => file.close()));
  const board = phone.database('board');
  await expect.poll(() => board.get('card'), { timeout: 30_000 }).toMatchObject({ votes: 6 });
  await expect.poll(() => pictureOf('board'), { timeout: 30_000 }).toMatchObject({ card: [6, 'node,sent,unsent'] });
});
