/** A device on a real SQLite that it shares with the app: restarts, the app's transactions, failures, and removed data. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import sqlite from 'node-sqlite3-wasm';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { openNode } from '../../src/node.ts';
import { openDevice, StorageFullError, StorageLostError, sqliteStorage } from '../../src/sdk/device/device.ts';
import { pageBundle } from '../client/page-bundle.ts';
import { filesHaving } from '../support/file-search.ts';
import { idsIn, LoneNode } from './lone-node.ts';

const lone = new LoneNode();
let directory: string;
let name: string;
let count = 0;

beforeAll(async () => {
  lone.node = await openNode({ memory: true, listen: false, logLevel: 'error' });
});
afterAll(() => lone.node.close());
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'tercet-sqlite-'));
  name = `notes-${++count}`;
  await lone.node.fetch(`/${name}?strategy=multi-leader`, { method: 'PUT' });
  return () => rmSync(directory, { recursive: true });
});

function openFile(pragmas = '') {
  const database = new sqlite.Database(join(directory, 'app.db'));
  onTestFinished(() => void (database.isOpen && database.close()));
  database.exec(pragmas);
  return database;
}

function offlineDevice(database: sqlite.Database, options: { name?: string; user?: string } = {}) {
  const fetch = () => Promise.reject(new TypeError('no network'));
  const device = openDevice('http://localhost', { ...options, storage: sqliteStorage(database), fetch });
  onTestFinished(() => device.close());
  return { device, notes: device.database<{ text?: string }>(name) };
}

const fileOf = (bytes: number) => ({ hash: 'h', storedMs: 1, content: new Blob([new Uint8Array(bytes).fill(7)]) });

it('opens what format 1 has stored, and sends its edits and its journaled draft', async () => {
  const stored = readFileSync(new URL('../fixtures/stored-in-sqlite-format-1.db.gz', import.meta.url));
  writeFileSync(join(directory, 'app.db'), gunzipSync(stored));
  await lone.node.fetch('/notes?strategy=multi-leader', { method: 'PUT' });
  const { notes } = lone.phone('notes', { storage: sqliteStorage(openFile()) });
  await notes.sent();
  const remote = lone.client.database('notes');
  expect(await remote.get('tea')).toMatchObject({ text: '녹차 🍵' });
  expect(await (await remote.attachment('tea', 'a.txt'))?.text()).toBe('leaves '.repeat(80_000));
  expect(await remote.get('draft')).toMatchObject({ text: 'typed' });
});

it('refuses a newer format, also when another process brings it later', async () => {
  const database = openFile();
  const { notes } = offlineDevice(database);
  await notes.put({ _id: 'a' });
  database.exec('UPDATE tercet_format SET version = 2');
  await expect(notes.put({ _id: 'b' })).rejects.toThrow('it has format 2');
  expect(() => sqliteStorage(database)).toThrow('it has format 2');
});

it.each([
  ['nothing', undefined],
  ['a path', 'app.db'],
  ['a promise', Promise.resolve({ getAllSync: () => [] })],
  ['an asynchronous driver', { all: async () => [] }],
  ['asynchronous statements', { prepare: () => ({ all: async () => [] }) }],
])('refuses %s', (_, database) => {
  expect(() => sqliteStorage(database as never)).toThrow(/needs an open database with synchronous calls/);
});

it.each(['off', 'memory'])('refuses a file with journal_mode %s, which a crash would damage', (mode) => {
  expect(() => sqliteStorage(openFile(`PRAGMA journal_mode = ${mode}`))).toThrow(`journal_mode ${mode}`);
});

it('says that the database is closed, in words that need no page', async () => {
  const database = openFile();
  const { notes } = offlineDevice(database);
  await notes.put({ _id: 'a' });
  database.close();
  const error = await notes.put({ _id: 'b' }).catch((thrown) => thrown);
  expect(error).toBeInstanceOf(StorageLostError);
  expect(error).toMatchObject({ writeOutcome: 'did_not_happen', message: expect.stringMatching(/SQLite.*closed/) });
  expect(error.stack).not.toContain('Reload');
});

it('commits with the settings that reach the disk, and gives the app its own back', async () => {
  const database = openFile('PRAGMA synchronous = 0; PRAGMA secure_delete = FAST; PRAGMA busy_timeout = 70');
  const names = ['synchronous', 'fullfsync', 'secure_delete', 'busy_timeout', 'user_version'];
  const settings = () => names.flatMap((each) => Object.values(database.get(`PRAGMA ${each}`)!));
  let atCommit: unknown;
  const storage = sqliteStorage({
    getAllSync(sql, values) {
      if (sql === 'COMMIT') atCommit = settings();
      return database.all(sql, values);
    },
  });
  await storage.setFile('s', 'h', fileOf(1));
  expect(atCommit).toEqual([3, 1, 1, 0, 0]);
  expect(settings()).toEqual([0, 0, 2, 70, 0]);
});

it.each(['', 'PRAGMA synchronous = 3'])(
  'waits in order for a transaction of the app that rolls back %s',
  async (pragma) => {
    const database = openFile(`${pragma}; CREATE TABLE own (a)`);
    const storage = sqliteStorage(database);
    const attempts = vi.spyOn(database, 'all');
    database.exec('BEGIN; INSERT INTO own VALUES (1)');
    const ended: string[] = [];
    const steps = [
      storage.setFile('s', 'h', fileOf(1)).then(() => ended.push('write')),
      storage.files('s').then(({ length }) => ended.push(`read ${length}`)),
    ];
    await expect.poll(() => attempts.mock.results.filter(({ type }) => type === 'throw').length).toBeGreaterThan(1);
    storage.notes.set('key', 'text');
    expect([storage.notes.get('key'), storage.notes.keys(), ended]).toEqual(['text', ['key'], []]);
    database.exec('ROLLBACK');
    await Promise.all(steps);
    expect(ended).toEqual(['write', 'read 1']);
    expect(sqliteStorage(database).notes.get('key')).toBe('text');
    expect(database.all('SELECT * FROM own')).toEqual([]);
  },
);

it('gives up on a lock that stays, and stores the waiting note with the next write', async () => {
  const [database, other] = [openFile(), openFile()];
  const storage = sqliteStorage(database);
  database.exec('BEGIN');
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  storage.notes.set('key', 'text');
  database.exec('ROLLBACK');
  other.exec('BEGIN EXCLUSIVE');
  const failing = storage.setFile('s', 'h').catch((error) => error);
  await vi.advanceTimersByTimeAsync(31_000);
  expect(await failing).toMatchObject({ name: 'StorageLostError', message: expect.stringContaining('it is locked') });
  other.exec('ROLLBACK');
  await storage.setFile('s', 'h');
  expect(sqliteStorage(other).notes.get('key')).toBe('text');
});

it('keeps the old version of a document, a file and a note that find no room', async () => {
  const database = openFile('PRAGMA max_page_count = 200');
  const { notes } = offlineDevice(database);
  const storage = sqliteStorage(database);
  await notes.put({ _id: 'a', text: 'old' });
  await storage.setFile('s', 'h', fileOf(3));
  storage.notes.set('key', 'old');
  const text = 'x'.repeat(900_000);
  await expect(notes.update('a', () => ({ text }))).rejects.toThrow(StorageFullError);
  expect(notes.sync.state).toBe('full');
  // The first part fits.
  await expect(storage.setFile('s', 'h', fileOf(1_500_000))).rejects.toThrow(StorageFullError);
  expect(() => storage.notes.set('key', text)).toThrow(StorageFullError);
  expect(await offlineDevice(database).notes.get('a')).toMatchObject({ text: 'old' });
  expect([(await storage.files('s', 'h'))[0]?.content.size, storage.notes.get('key')]).toEqual([3, 'old']);
  await notes.put({ _id: 'b' });
});

it('rejects `close` when neither the replica nor the journal has room for a draft', async () => {
  const database = openFile();
  const faults: unknown[] = [];
  const storage = sqliteStorage(database);
  const tercet = openDevice([], { storage, onFault: (fault) => faults.push(fault) });
  const draft = tercet.database(name).draft('a');
  await draft.ready;
  database.exec(`PRAGMA max_page_count = ${database.get('PRAGMA page_count')!.page_count}`);
  draft.change({ text: 'x'.repeat(100_000) });
  await expect(tercet.close()).rejects.toThrow(StorageFullError);
  expect(faults).toContainEqual(expect.any(StorageFullError));
});

it('trims its attachments without reading them', async () => {
  const database = openFile();
  const { notes } = offlineDevice(database);
  const reads = vi.spyOn(database, 'all');
  await notes.put({ _id: 'a', _attachments: { file: { data: new Blob(['bytes']) } } });
  reads.mockClear();
  await notes.forget();
  expect(database.all('SELECT * FROM tercet_files')).toEqual([]);
  expect(reads.mock.results.flatMap(({ value }) => value).filter((row) => row.value instanceof Uint8Array)).toEqual([]);
});

it.each(['delete', 'wal'])('leaves nothing readable after signOut and forget, with journal_mode %s', async (mode) => {
  // This driver has a write-ahead log only with an exclusive lock.
  const wal = mode === 'wal' ? 'PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL' : '';
  const storage = sqliteStorage(openFile(`PRAGMA secure_delete = 0; ${wal}`));
  const { device, notes, offline } = lone.phone(name, { storage, user: 'ann' });
  await notes.put({ _id: 'a', text: 'sent secret' });
  await notes.synced();
  await offline(async () => {
    await notes.put({ _id: 'b', text: 'kept secret', _attachments: { file: { data: new Blob(['file secret']) } } });
    expect(filesHaving(directory, 'sent secret')).not.toEqual([]);
    await device.signOut();
    expect(filesHaving(directory, 'sent secret')).toEqual([]);
    expect(filesHaving(directory, 'file secret')).not.toEqual([]);
    await lone.phone(name, { storage, user: 'ann' }).notes.forget();
    expect(filesHaving(directory, ' secret')).toEqual([]);
  });
});

it('keeps devices of different names apart in one database', async () => {
  const database = openFile();
  await offlineDevice(database).notes.put({ _id: 'a' });
  await offlineDevice(database, { name: 'other' }).notes.put({ _id: 'b' });
  expect(await idsIn(offlineDevice(database, { name: 'tercet' }).notes)).toEqual(['a']);
  expect(await idsIn(offlineDevice(database, { name: 'other' }).notes)).toEqual(['b']);
});

it('decides no write on old data when two devices share a file', async () => {
  const [one, other] = [offlineDevice(openFile()).notes, offlineDevice(openFile()).notes];
  await other.get('a');
  await one.put({ _id: 'a', text: 'one' });
  await expect(other.put({ _id: 'a', text: 'other' })).rejects.toMatchObject({ status: 409 });
  expect(await other.get('a')).toMatchObject({ text: 'one' });
});

it('is no part of a page that does not use it', () => {
  const program = "import { openDevice } from './src/sdk/device/device.ts'; openDevice('/');";
  expect(pageBundle(program, { minify: true })).not.toMatch(/tercet_pages|PRAGMA/);
});
