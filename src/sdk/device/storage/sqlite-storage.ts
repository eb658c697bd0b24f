/**
 * Keeps a device's offline replica in four tables of the app's SQLite database. Phones, Node and Electron give it to `openDevice`.
 *
 * Keys and texts are stored as JSON, because some drivers cut a text at a NUL and replace half of a surrogate pair.
 *
 * Invariants:
 * 1. Steps (reads and writes of pages and files) end in the order of their calls, also when one has to wait for a lock.
 * 2. A note is stored no later than any write that was called after it.
 */

import { abortableSleep } from '../../client/requests/waiting.ts';
import type { DeviceStoragePage } from '../core/pages.ts';
import type { SqliteDatabase, SqliteValue } from '../ports/sqlite.ts';
import type { DeviceAttachmentBlob, DeviceStorage, SynchronousKeyValueStore } from '../ports/storage.ts';
import { SqliteConnection, type SqliteWriteOptions, sqliteFailureOf, sqliteLostError } from './sqlite-connection.ts';

/** It has a table of its own, because `user_version` belongs to the app. */
const format = 1;
/** A file is its `FileHead` as part 0, and then its bytes. */
const tables = [
  'tercet_format (version INTEGER NOT NULL)',
  'tercet_pages (device TEXT, space TEXT, number INTEGER, value TEXT NOT NULL, PRIMARY KEY (device, space, number))',
  'tercet_files (device TEXT, space TEXT, hash TEXT, part INTEGER, value BLOB NOT NULL, PRIMARY KEY (device, space, hash, part))',
  'tercet_notes (device TEXT, name TEXT, value TEXT NOT NULL, PRIMARY KEY (device, name))',
];
const partBytes = 524_288;
/** A synchronous call can wait for a lock only by blocking the thread. */
const blockMs = 5_000;
/** A step waits 30 seconds for a lock. Pauses are counted, because the clock goes on while an app is suspended. */
const pauseMs = 25;
const pausesMax = 1_200;

interface FileHead {
  readonly hash: string;
  readonly size: number;
  readonly type: string;
  readonly storedMs: number;
}

/**
 * A durable storage in an open SQLite database, for React Native, Node and Electron. It adds tables named `tercet_…`, and leaves
 * the app's tables and settings alone. Close the device before the database. Asynchronous calls of expo-sqlite and op-sqlite
 * run on another thread, so an app that makes them gives the device a connection of its own.
 * @throws StorageLostError if the database is closed or locked, or a newer release has written it
 * @example const tercet = openDevice(urls, { storage: sqliteStorage(new DatabaseSync('tercet.db')) });
 */
export function sqliteStorage(database: SqliteDatabase): DeviceStorage {
  const sql = new SqliteConnection(database);
  prepareTables(sql);
  return storageOfDevice(sql, 'tercet');
}

function prepareTables(sql: SqliteConnection): void {
  const hasTables = () => sql.run("SELECT 1 FROM main.sqlite_master WHERE name = 'tercet_format'").length > 0;
  const create = () => {
    // Another process may have been faster.
    if (hasTables()) return;
    for (const table of tables) sql.run(`CREATE TABLE ${table}`);
    sql.run('INSERT INTO tercet_format VALUES (?)', format);
  };
  sql.read(() => {
    const mode = sql.pragma('main.journal_mode');
    const isFile = sql.run<{ file: string }>('PRAGMA database_list')[0]?.file;
    if (mode === 'off' || (mode === 'memory' && isFile))
      throw sqliteLostError(`with journal_mode ${mode}, a write that is interrupted damages it`);
    if (!hasTables()) sql.write({ access: 'durable', blockMs }, create);
    checkFormat(sql);
  }, blockMs);
}

function checkFormat(sql: SqliteConnection): void {
  const version = Number(sql.run<{ version: number }>('SELECT version FROM tercet_format')[0]?.version);
  if (version !== format)
    throw sqliteLostError(`it has format ${version}, and this release reads format ${format}. Update the app`);
}

function storageOfDevice(sql: SqliteConnection, name: string): DeviceStorage {
  const device = JSON.stringify(name);
  /** Notes that found the database busy. Undefined removes one. */
  const waitingNotes = new Map<string, string | undefined>();
  const inOrder = createStepQueue();

  const column = <Value>(query: string, ...values: SqliteValue[]) =>
    sql.run<{ value: Value }>(query, device, ...values).map(({ value }) => value);
  const parsed = <Value>(query: string, ...values: SqliteValue[]): Value[] =>
    column<string>(query, ...values).map((text) => JSON.parse(text));

  /** @param work gives whether it has removed data that must not stay readable */
  function write(access: SqliteWriteOptions['access'], work: () => boolean): void {
    let written: [string, string | undefined][] = [];
    const erases = sql.write({ access }, () => {
      // A newer release may have opened the file in another process.
      checkFormat(sql);
      written = [...waitingNotes];
      for (const [key, text] of written) writeNote(JSON.stringify(key), text);
      return work() || written.some(([, text]) => text === undefined);
    });
    for (const [key, text] of written) if (waitingNotes.get(key) === text) waitingNotes.delete(key);
    if (erases) sql.emptyLog();
  }

  function writeNote(key: string, text: string | undefined): void {
    if (text === undefined) sql.run('DELETE FROM tercet_notes WHERE device = ? AND name = ?', device, key);
    else sql.run('INSERT OR REPLACE INTO tercet_notes VALUES (?, ?, ?)', device, key, JSON.stringify(text));
  }

  function readFile(space: string, hash: string): DeviceAttachmentBlob | undefined {
    const query = 'SELECT value FROM tercet_files WHERE device = ? AND space = ? AND hash = ? ORDER BY part';
    const [head, ...parts] = column<unknown>(query, JSON.stringify(space), JSON.stringify(hash));
    if (head === undefined) return undefined;
    const { size, storedMs, type }: FileHead = JSON.parse(head as string);
    const bytes = new Uint8Array(size);
    // op-sqlite gives an ArrayBuffer, and the others give a view.
    for (const [at, part] of parts.entries()) bytes.set(new Uint8Array(part as ArrayBuffer), at * partBytes);
    return { hash, storedMs, content: new Blob([bytes], { type }) };
  }

  /** The contents of all files would fill the memory of a phone, so each is read when it is asked for. */
  function listFiles(space: string): DeviceAttachmentBlob[] {
    const query = 'SELECT value FROM tercet_files WHERE device = ? AND space = ? AND part = 0';
    return parsed<FileHead>(query, JSON.stringify(space)).map(({ hash, size, storedMs }) => ({
      hash,
      size,
      storedMs,
      get content() {
        const file = sql.read(() => readFile(space, hash), blockMs);
        if (!file) throw sqliteLostError(`the file ${hash} was removed after it was listed`);
        return file.content;
      },
    }));
  }

  const notes: SynchronousKeyValueStore = {
    get(key) {
      if (waitingNotes.has(key)) return waitingNotes.get(key);
      const query = 'SELECT value FROM tercet_notes WHERE device = ? AND name = ?';
      return sql.read(() => parsed<string>(query, JSON.stringify(key))[0], blockMs);
    },
    set(key, text) {
      if (notes.get(key) === text) return;
      const [didWait, before] = [waitingNotes.has(key), waitingNotes.get(key)];
      const flush = () => void (waitingNotes.size > 0 && write('relaxed', () => false));
      waitingNotes.set(key, text);
      try {
        flush();
      } catch (error) {
        // If this step fails too, the next write takes the note along or reports the failure (invariant 2).
        if (sqliteFailureOf(error) === 'busy') return void inOrder(() => flush);
        if (didWait) waitingNotes.set(key, before);
        else waitingNotes.delete(key);
        throw error;
      }
    },
    keys() {
      const stored = sql.read(() => parsed<string>('SELECT name AS value FROM tercet_notes WHERE device = ?'), blockMs);
      const isRemoved = (key: string) => waitingNotes.has(key) && waitingNotes.get(key) === undefined;
      return [...new Set([...stored, ...waitingNotes.keys()])].filter((key) => !isRemoved(key));
    },
  };

  return {
    notes,
    named: (other = name) => storageOfDevice(sql, other),
    pages({ access, from, limit, space }, decide) {
      const key = JSON.stringify(space);
      const query =
        'SELECT value FROM tercet_pages WHERE device = ? AND space = ? AND number >= ? ORDER BY number LIMIT ?';
      const find = () => parsed<DeviceStoragePage>(query, key, from, limit);
      const change = () => {
        const found = find();
        const { added = [], removed = [] } = decide(found) ?? {};
        for (const number of removed)
          sql.run('DELETE FROM tercet_pages WHERE device = ? AND space = ? AND number = ?', device, key, number);
        for (const page of added)
          sql.run(
            'INSERT OR REPLACE INTO tercet_pages VALUES (?, ?, ?, ?)',
            device,
            key,
            page.number,
            JSON.stringify(page),
          );
        // A replica gets a new epoch when it is emptied.
        return removed.length > 0 && added[0]?.epoch !== found[0]?.epoch;
      };
      return inOrder(() => () => void (access === 'read' ? decide(sql.read(find)) : write(access, change)));
    },
    files(space, hash) {
      const find = () => (hash === undefined ? listFiles(space) : [readFile(space, hash) ?? []].flat());
      return inOrder(() => () => sql.read(find));
    },
    setFile: (space, hash, file) =>
      inOrder(async () => {
        const key = [device, JSON.stringify(space), JSON.stringify(hash)];
        const bytes = new Uint8Array(file ? await file.content.arrayBuffer() : new ArrayBuffer(0));
        const add = (part: number, value: SqliteValue) =>
          sql.run('INSERT INTO tercet_files VALUES (?, ?, ?, ?, ?)', ...key, part, value);
        const change = () => {
          sql.run('DELETE FROM tercet_files WHERE device = ? AND space = ? AND hash = ?', ...key);
          if (!file) return true;
          const head: FileHead = { hash, size: bytes.length, type: file.content.type, storedMs: file.storedMs };
          add(0, JSON.stringify(head));
          for (let at = 0; at < bytes.length; at += partBytes) add(1 + at / partBytes, bytes.slice(at, at + partBytes));
          return false;
        };
        return () => write('durable', change);
      }),
  };
}

/**
 * Keeps invariant 1. A step is prepared once and attempted until the database is free. It waits without blocking, because the
 * holder of the lock may need this thread to end its transaction. Its time in the queue counts, so a long queue fails together.
 */
function createStepQueue() {
  let last: Promise<unknown> = Promise.resolve();
  let pauses = 0;
  return <Result>(prepare: () => (() => Result) | Promise<() => Result>): Promise<Result> => {
    const pausesBefore = pauses;
    const running = last.then(async () => {
      const attempt = await prepare();
      for (; ; pauses++) {
        try {
          return attempt();
        } catch (error) {
          if (sqliteFailureOf(error) !== 'busy' || pauses - pausesBefore >= pausesMax) throw error;
        }
        await abortableSleep(pauseMs);
      }
    });
    last = Promise.allSettled([running]).then(() => undefined);
    return running;
  };
}
