/** Runs the suite of object stores over memory, a directory and the mock of S3. test/servers/ adds real stores. */

import { mkdtempSync, rmSync } from 'node:fs';
import * as files from 'node:fs/promises';
import { Agent } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe } from 'vitest';
import { toDnsLookupFunction } from '../../src/core/runtime/dns-lookups.ts';
import { systemClock as clock } from '../../src/core/runtime/system-clock.ts';
import { createDirectoryObjectStore } from '../../src/storage/objects/directory-object-store.ts';
import { createMemoryObjectStore } from '../../src/storage/objects/memory-object-store.ts';
import { openObjectStore } from '../../src/storage/objects/open-object-store.ts';
import { fsyncDirectory } from '../../src/storage/store/data-directory.ts';
import { refuseConditionalWrites, type S3Mock, startS3Mock } from '../support/s3-mock.ts';
import { testObjectStore } from './object-store-conformance.ts';

const directory = mkdtempSync(join(tmpdir(), 'tercet-objects-'));
afterAll(() => rmSync(directory, { recursive: true }));
let stores = 0;

describe('an object store in memory', () => testObjectStore(() => createMemoryObjectStore()));

describe('an object store in a directory', () => {
  testObjectStore(() => openObjectStore(join(directory, `${stores++}`, 'new'), {}, { clock }));
});

describe('an object store in a directory without hard links', () => {
  const link = () => Promise.reject(Object.assign(new Error('not supported'), { code: 'ENOTSUP' }));
  testObjectStore(() => createDirectoryObjectStore(join(directory, `${stores++}`), { ...files, fsyncDirectory, link }));
});

describe.each([
  { addressing: 'path', ignores: [] },
  { addressing: 'virtual', ignores: ['range', 'encoding-type'] },
] as const)('an object store in S3 with $addressing addresses, which ignores $ignores', ({ addressing, ignores }) => {
  const lookup = toDnsLookupFunction(async () => [{ address: '127.0.0.1', family: 4 }]);
  const agent = new Agent({ keepAlive: true, lookup });
  let mock: S3Mock;
  beforeAll(async () => {
    mock = await startS3Mock();
    mock.pageKeysMax = 3;
    for (const habit of ignores) mock.ignores.add(habit);
  });
  afterAll(async () => {
    agent.destroy();
    await mock.close();
  });
  testObjectStore(() => {
    const settings = { ...mock.settings, addressing, endpoint: mock.endpoint.replace('127.0.0.1', 'localhost') };
    const location = `s3://bucket/a b+c&<d>'(é)%41/${stores++}`;
    return openObjectStore(location, settings, { clock, tlsOptions: () => ({ agent }) });
  });
});

describe('an object store in S3 that answers conditional writes with 501', () => {
  let mock: S3Mock;
  beforeAll(async () => {
    mock = await startS3Mock();
    mock.fault = refuseConditionalWrites;
  });
  afterAll(() => mock.close());
  testObjectStore(() => openObjectStore(`s3://bucket/${stores++}`, mock.settings, { clock }), { overwrites: true });
});
