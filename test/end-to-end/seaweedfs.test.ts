/** The port for objects, and real `tercet` processes, against SeaweedFS. A start takes 15 seconds, so all tests share one store. */

import { Agent } from 'node:http';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { openObjectStore, type S3Settings } from '../../src/objects/open-object-store.ts';
import { toDnsLookupFunction } from '../../src/runtime/dns-lookups.ts';
import { systemClock as clock } from '../../src/runtime/system-clock.ts';
import { listAll, testObjectStore } from '../conformance/object-store-conformance.ts';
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
});
