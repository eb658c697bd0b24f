/** The port for objects, and real `tercet` processes, against SeaweedFS. A start takes 15 seconds, so all tests share one store. */

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { Agent, request } from 'node:http';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { ClusterOverview } from '../../src/core/overview/overview.ts';
import { toDnsLookupFunction } from '../../src/core/runtime/dns-lookups.ts';
import { systemClock as clock } from '../../src/core/runtime/system-clock.ts';
import { connect } from '../../src/sdk/client/client.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { openObjectStore, type S3Settings } from '../../src/storage/objects/open-object-store.ts';
import { listAll, testObjectStore } from '../conformance/object-store-conformance.ts';
import { openHarness, type TestNode, type TestProcess } from '../end-to-end/harness.ts';
import { closedUrl, freePorts } from '../network/ports.ts';
import { waitUntil } from '../support/waiting.ts';
import { isSeaweedFsInstalled, type SeaweedFs, startSeaweedFs } from './seaweedfs.ts';

// skip: needs SeaweedFS (`weed`), which .ci/run installs from conda-forge
describe.skipIf(!isSeaweedFsInstalled())('SeaweedFS', () => {
  let weed: SeaweedFs;
  let stores = 0;
  beforeAll(async () => {
    weed = await startSeaweedFs();
  }, 120_000);
  afterAll(() => weed?.close());

  const open = (prefix: string, settings: S3Settings = {}) =>
    openObjectStore(`s3://${weed.bucket}/${prefix}`, { ...weed.settings, ...settings }, { clock });

  describe('as an object store', () => {
    testObjectStore(() => open(`a b+c&<d>'(é)%41/${stores++}`), { walksDirectories: true });

    test('lists more objects than a page has', async () => {
      const store = open('pages');
      const names = Array.from({ length: 1_010 }, (_, index) => `${index % 3}/${index}`).sort();
      for (let at = 0; at < names.length; at += 20)
        await Promise.all(names.slice(at, at + 20).map((name) => store.put(name, new Uint8Array())));
      expect((await listAll(store, '', names[4])).map(({ name }) => name)).toEqual(names.slice(5));
    });

    test('takes the bucket in the host name', async () => {
      const agent = new Agent({ lookup: toDnsLookupFunction(async () => [{ address: '127.0.0.1', family: 4 }]) });
      const endpoint = weed.endpoint.replace('127.0.0.1', 'localhost');
      const settings = { ...weed.settings, endpoint, addressing: 'virtual' };
      const store = openObjectStore(`s3://${weed.bucket}/virtual`, settings, { clock, tlsOptions: () => ({ agent }) });
      await store.put('a', Buffer.from('x'));
      expect([await listAll(store), await open('virtual').get('a')]).toEqual([
        [{ name: 'a', bytes: 1 }],
        Buffer.from('x'),
      ]);
    });

    test('names the right that a key lacks, also for a large upload', async () => {
      await expect(open('rights', weed.readerKey).put('a', Buffer.alloc(8_000_000))).rejects.toThrow('s3:PutObject');
    });
  });

  describe('behind real processes', () => {
    const harness = openHarness();
    const commands: TestProcess[] = [];
    const [attachments, backups] = ['s3://tercet/files', 's3://tercet/backups'];
    const credential = /WEED[A-Z]|weed\/[A-Z]|Signature=/;
    let node: TestNode;
    beforeAll(async () => {
      node = await harness.startNode({
        flags: ['--attachments', attachments, ...weed.flags],
        environment: weed.environment,
      });
    }, 60_000);
    afterAll(() => harness.close());

    async function run(argv: readonly string[], environment: Record<string, string> = {}) {
      const variables = {
        ...weed.environment,
        TERCET_S3_ENDPOINT: weed.endpoint,
        TERCET_URL: node.url,
        ...environment,
      };
      const command = harness.run(argv, { environment: variables });
      commands.push(command);
      return { code: await command.exited, output: command.output() };
    }
    const succeeds = async (...argv: string[]) => expect(await run(argv)).toMatchObject({ code: 0 });
    const count = async (prefix: string) => (await listAll(open(''), prefix)).length;

    test('a node and a backup name a wrong key, secret, bucket or endpoint', async () => {
      const mistakes: [location: string, environment: Record<string, string>, cause: string][] = [
        [backups, { TERCET_S3_KEY_ID: 'WEEDWRONG' }, 'Check TERCET_S3_KEY_ID'],
        [backups, { TERCET_S3_SECRET: 'weed/Wrong' }, 'Check TERCET_S3_SECRET'],
        ['s3://mistyped/x', {}, 'the bucket "mistyped" does not exist'],
        [backups, { TERCET_S3_ENDPOINT: await closedUrl() }, 'nothing listens at'],
        [backups, { TERCET_S3_ENDPOINT: node.url }, 'but not as an S3 store does'],
      ];
      for (const [location, environment, cause] of mistakes) {
        const place = [
          '--data',
          await harness.temporaryDirectory(),
          '--listen',
          `127.0.0.1:${(await freePorts(1))[0]}`,
        ];
        const results = await Promise.all([
          run(['backup', location, '--every', '1m'], environment),
          run(['serve', ...place, '--attachments', location], environment),
        ]);
        for (const { code, output } of results)
          expect([code !== 0, output]).toEqual([true, expect.stringContaining(cause)]);
      }
    }, 60_000);

    test('its kill during an upload and a point loses no attachment and no point', async () => {
      const files = new Map<string, Buffer>();
      const headers = { 'content-type': 'image/jpeg' };
      const upload = async (id: string, bytes: number) => {
        files.set(id, randomBytes(bytes));
        const response = await fetch(`${node.url}/photos/${id}/file`, { method: 'PUT', headers, body: files.get(id)! });
        expect(response.status, await response.text()).toBe(201);
      };
      const expectFiles = async (database: string, expected: ReadonlyMap<string, Buffer>) => {
        const listed = await fetch(`${node.url}/${database}/_all_docs`);
        expect(await listed.json()).toMatchObject({ total_rows: expected.size });
        for (const [id, bytes] of expected) {
          const response = await fetch(`${node.url}/${database}/${id}/file`);
          expect([id, response.status, bytes.equals(Buffer.from(await response.arrayBuffer()))]).toEqual([
            id,
            200,
            true,
          ]);
        }
      };
      await fetch(`${node.url}/photos`, { method: 'PUT' });
      const hasBucket = async () => {
        await upload(`first-${files.size}`, 1_500_000);
        return (await count('files/contents/')) > 0;
      };
      await waitUntil('the node uses the bucket', hasBucket);
      const inBucket = `first-${files.size - 1}`;
      await succeeds('backup', backups);
      const [firstFiles, firstTime] = [new Map(files), new Date().toISOString()];

      // Small attachments are in the point itself. These need two of its objects.
      for (let index = 0; index < 45; index += 1) await upload(`small-${index}`, 250_000);
      const [contents, points] = [await count('files/contents/'), await count('backups/points/')];
      const held = randomBytes(8_000_000);
      const unfinished = request(`${node.url}/photos/held/file`, { method: 'PUT', headers, agent: false });
      unfinished.write(held.subarray(0, 5_000_000));
      await waitUntil('the upload has begun', async () => (await count('files/contents/')) > contents);
      const secondPoint = run(['backup', backups]);
      await waitUntil('the point has begun', async () => (await count('backups/points/')) > points);
      await weed.kill();

      const [answer] = await once(unfinished.end(held.subarray(5_000_000)), 'response');
      expect(answer.resume().statusCode).toBe(201);
      files.set('held', held);
      await upload('meanwhile', 1_500_000);
      const refused = await fetch(`${node.url}/photos/${inBucket}/file`);
      expect([refused.status, refused.headers.has('retry-after')]).toEqual([503, true]);
      expect(await refused.text()).not.toMatch(credential);

      await weed.start();
      await waitUntil('the node reads again', async () => (await fetch(`${node.url}/photos/${inBucket}/file`)).ok);
      await expectFiles('photos', files);
      expect(await secondPoint).toMatchObject({ code: 0 });
      await succeeds('backup', backups);
      await succeeds('backup', backups, '--verify');
      await succeeds('restore', backups, '--at', firstTime, '--database', 'photos', '--as', 'first');
      await expectFiles('first', firstFiles);
      await succeeds('restore', backups, '--at', new Date().toISOString(), '--database', 'photos', '--as', 'last');
      await expectFiles('last', files);
    }, 180_000);

    test('one command rebuilds a lost cluster, also after its kill, and an open device goes on', async () => {
      const [admin, target] = [{ name: 'anna', password: 'a long word' }, 's3://tercet/lost/backups'];
      const nodes = await harness.startCluster(3, {
        flags: ['--attachments', 's3://tercet/lost/files', '--region', 'eu', ...weed.flags],
        environment: { ...weed.environment, TERCET_ADMIN: `anna:${admin.password}`, TERCET_SECRET: 's'.repeat(32) },
      });
      const urls = nodes.map(({ url }) => url);
      const environment = { ...weed.environment, TERCET_URL: urls[1]!, TERCET_ADMIN: `anna:${admin.password}` };
      const start = (...argv: string[]) => harness.run([...argv, ...weed.flags], { environment });
      const root = connect(urls, { credentials: admin });
      const ask = async (path: string) =>
        (await fetch(urls[0] + path, { headers: { authorization: `Basic ${btoa(`anna:${admin.password}`)}` } })).json();
      const allNodesFind = (state: string) =>
        waitUntil(`the bucket is ${state}`, async () => {
          const { nodes: reports = [] } = (await ask('/_cluster/overview')) as Partial<ClusterOverview>;
          return reports.filter(({ health }) => health?.bucket?.state === state).length === 3;
        });
      await allNodesFind('active');
      await root.signUp('ben', 'another long word');
      await root.createDatabase('_templates');
      await root.database('_templates').put({ _id: '_design/list', replication: { strategy: 'multi-leader' } });
      const device = openDevice(urls, { storage: memoryStorage() });
      onTestFinished(() => device.close());
      await device.signIn('ben', 'another long word');
      const list = device.database(device.newDatabase('list'));
      const photos = Array.from({ length: 4 }, () => randomBytes(1_500_000));
      for (const [index, photo] of photos.entries())
        await list.attach(await list.put({ _id: `order-${index}` }), 'photo', photo);
      await list.sent();
      const backup = start('backup', target, '--every', '1h');
      await waitUntil('the point is known', async () => JSON.stringify(await ask('/_backup/targets')).includes(target));
      backup.child.kill('SIGKILL');
      const objects = await listAll(open('lost/files'), 'contents/');

      for (const each of nodes) await each.kill();
      for (const each of nodes) await rm(each.dataDirectory, { recursive: true });
      await Promise.all(nodes.map((each) => each.start()));
      await allNodesFind('foreign');
      await list.put({ _id: 'meanwhile' });
      await waitUntil('the device meets the empty cluster', () => list.sync.state === 'signed-out');
      const killed = start('rebuild', target);
      await waitUntil('the restore has begun', async () => JSON.stringify(await ask('/_all_dbs')).includes(list.name));
      killed.child.kill('SIGKILL');
      const rebuild = start('rebuild', target);
      expect([await rebuild.exited, rebuild.output()]).toEqual([0, expect.stringContaining('The cluster is rebuilt.')]);

      await waitUntil('the device has sent its edit', async () => !!(await root.database(list.name).get('meanwhile')));
      for (const url of urls)
        for (const [index, photo] of photos.entries()) {
          const read = await connect(url, { credentials: admin })
            .database(list.name)
            .attachment(`order-${index}`, 'photo');
          expect(photo.equals(Buffer.from(await read!.arrayBuffer()))).toBe(true);
        }
      expect([await listAll(open('lost/files'), 'contents/'), list.sync.refused]).toEqual([objects, []]);
      const pointBytes = (await listAll(open('lost/backups'))).reduce((sum, { bytes }) => sum + bytes, 0);
      expect(pointBytes, 'the new full point only refers to the photos').toBeLessThan(100_000);
      expect(await ask('/_backup/targets')).toMatchObject({ targets: [{ target, interval_ms: 3_600_000 }] });
      const next = start('backup', target);
      expect([await next.exited, next.output()]).toEqual([0, expect.stringContaining('point with changes')]);
      await Promise.all(nodes.map((each) => each.kill()));
    }, 180_000);

    test('no output has a credential', async () => {
      const status = await run(['status']);
      const outputs = [status.output, node.output(), ...commands.map((command) => command.output())];
      expect(outputs.join('\n')).not.toMatch(credential);
    });
  });
});
