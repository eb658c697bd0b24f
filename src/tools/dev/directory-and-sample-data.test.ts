import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import {
  clearDevClusterDirectory,
  findDevClusterDirectory,
  prepareDevClusterDirectory,
  recordDevClusterProcesses,
} from './directory.ts';
import { pickNearestYears, readSampleCalendar } from './sample-data.ts';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'tercet-dev-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

describe('the directory', () => {
  const at = () => join(directory, 'dev');
  const open = (names: readonly string[] = ['n1', 'n2']) =>
    prepareDevClusterDirectory(at(), names, findDevClusterDirectory(at()));
  const put = (name: string) => {
    mkdirSync(join(at(), name), { recursive: true });
    writeFileSync(join(at(), name, 'data'), 'x');
  };
  const has = (name: string) => existsSync(join(at(), name, 'data'));

  test('is made, and keeps its cluster and all nodes it ever had', () => {
    const { cluster, path } = open(['n1', 'n2', 'n3']);
    put('n1');
    expect(path).toBe(at());
    expect(open()).toEqual({ path, cluster, nodes: ['n1', 'n2', 'n3'], run: undefined });
    expect(has('n1')).toBe(true);
  });

  test('remembers the latest start until the next', () => {
    const run = { pid: 7, nodes: [{ name: 'n1', url: 'http://127.0.0.1:5984', pid: 8 }] };
    recordDevClusterProcesses(open(), run);
    expect(findDevClusterDirectory(at())?.run).toEqual(run);
    open();
    expect(findDevClusterDirectory(at())?.run).toBeUndefined();
  });

  test("is emptied of the data of any node it ever had and PouchDB's copy, and of nothing else", () => {
    open(['n1', 'n2', 'n3']);
    for (const name of ['n1', 'n3', 'pouchdb-calendar', 'mine']) put(name);
    clearDevClusterDirectory(open());
    expect(['n1', 'n3', 'pouchdb-calendar', 'mine'].map(has)).toEqual([false, false, false, true]);
  });

  test('is refused when something else made it', () => {
    put('n1');
    expect(() => findDevClusterDirectory(at())).toThrow('was not made by "tercet dev"');
  });

  test.each(['{', '{}', '{"createdBy":"tercet dev","cluster":"x","nodes":[]}'])(
    'with the marker %j is refused',
    (text) => {
      open();
      writeFileSync(join(at(), 'dev.json'), text);
      expect(() => findDevClusterDirectory(at())).toThrow('is damaged');
    },
  );

  test('deletes nothing outside of itself, whatever its marker says', () => {
    const { cluster } = open();
    const marker = { createdBy: 'tercet dev', cluster, nodes: ['../victim'] };
    writeFileSync(join(at(), 'dev.json'), JSON.stringify(marker));
    expect(() => findDevClusterDirectory(at())).toThrow('is damaged');
  });

  test('that is a file is refused', () => {
    writeFileSync(at(), 'a file');
    expect(() => findDevClusterDirectory(at())).toThrow('--data DIR');
  });
});

describe('the sample', () => {
  test('covers the years around now, or the nearest that there are', () => {
    expect(pickNearestYears([2025, 2026, 2027, 2028, 2029], 2027)).toEqual([2026, 2027, 2028]);
    expect(pickNearestYears([2029, 2025, 2026, 2028, 2027], 2040)).toEqual([2027, 2028, 2029]);
    expect(pickNearestYears([2026], 2027)).toEqual([2026]);
  });

  test('is read from its file, and its absence is told with what to do', () => {
    const file = join(directory, 'calendar.gz');
    expect(() => readSampleCalendar(file, 2027)).toThrow('npm run build');
    const events = ['2020-01-01', '2026-01-01', '2027-01-01', '2028-01-01'].map((date) => ({
      _id: date,
      date,
      country: 'KR',
    }));
    writeFileSync(file, gzipSync(events.map((event) => JSON.stringify(event)).join('\n')));
    expect(readSampleCalendar(file, 2027).map(({ _id }) => _id)).toEqual(['2026-01-01', '2027-01-01', '2028-01-01']);
  });
});
