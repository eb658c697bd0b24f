/**
 * The laws of LevelDB under long readers, for the node's store and for the indexes, with tables so small that each run makes hundreds:
 *
 * 1. A read gives the last value that was written.
 * 2. A scan or snapshot shows one moment, however slowly it is read.
 * 3. No key ever lies in two tables of one level.
 */

import { createCipheriv } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTick } from 'node:timers/promises';
import { describe, expect, onTestFinished, test } from 'vitest';
import { SeededRandom } from '../../../simulation/random.ts';
import { casesOfRun } from '../../../test/runner/cases.ts';
import { filesHaving, incompressibleText } from '../../../test/support/file-search.ts';
import { openIndexLevelDb } from './index-leveldb.ts';
import { parseLevelDbLog } from './leveldb-log.ts';
import { currentLevelDbManifestPath, parseLevelDbManifest, splitKeysIn } from './leveldb-manifest.ts';
import { type LevelDbStoreOptions, openLevelDbStore } from './leveldb-store.ts';
import type {
  KeyValueStore,
  StoreEntry,
  StoreKeyRange,
  StoreOperation,
  StoreScanOptions,
  StoreSnapshot,
} from './store.ts';

/** The smallest sizes that LevelDB takes. */
const tiny = { writeBufferBytes: 65_536, tableBytesMax: 1_048_576 };
/** Bytes that do not compress. */
const noise = createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.alloc(16)).update(Buffer.alloc(2_000_000));
const keyCount = 60;
const keyOf = (number: number) => Buffer.from(`k${String(number).padStart(6, '0')}`);
const everything = { from: keyOf(0), to: Buffer.from('l') };
const put = (key: Uint8Array, value: Uint8Array): StoreOperation => ({ kind: 'put', key, value });
/** Every commit puts its number here. */
const versionKey = Buffer.from('version');

type Snapshot = Pick<StoreSnapshot, 'close' | 'scan'> & Partial<StoreSnapshot>;
type Subject = Pick<KeyValueStore, 'close' | 'commit' | 'get' | 'reclaim' | 'scan'> & { snapshot(): Snapshot };
type State = ReadonlyMap<string, Uint8Array>;

function newDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'tercet-snapshots-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return directory;
}

function openStore(directory: string, options: Partial<LevelDbStoreOptions> = {}) {
  return openLevelDbStore(directory, { createdBy: 'test', ...tiny, replacedBufferBytes: 50_000, ...options });
}

/** The indexes' LevelDB behind the interface of the store. */
async function openIndexes(directory: string): Promise<Subject> {
  const level = await openIndexLevelDb(join(directory, 'level'), tiny);
  const snapshot = () => {
    const taken = level.openSnapshot(everything);
    async function* scan(range: StoreKeyRange, { keysOnly, limit, reverse = false }: StoreScanOptions = {}) {
      let left = limit ?? Number.POSITIVE_INFINITY;
      for await (const [key, value] of level.scan(range, {
        values: keysOnly ? 'none' : 'bytes',
        reverse,
        snapshot: taken,
      }))
        if (left-- > 0) yield [{ key, value: value ?? Buffer.alloc(0) }];
    }
    return { scan, close: async () => level.closeSnapshot(taken) };
  };
  return {
    close: () => level.close(),
    commit: (operations) => level.write(operations),
    get: (key) => level.get(Buffer.from(key)),
    reclaim: (range) => level.compact(range),
    scan: (range, options) => {
      const taken = snapshot();
      return (async function* () {
        yield* taken.scan(range, options);
        await taken.close();
      })();
    },
    snapshot,
  };
}

/** Short enough to be read in a failure. */
function describeValue(value: Uint8Array | undefined): string | undefined {
  return value && `${value.length} bytes ${Buffer.from(value.subarray(0, 6)).toString('hex')}`;
}

function describeEntry({ key, value }: StoreEntry): string {
  return `${Buffer.from(key)}: ${describeValue(value)}`;
}

function expectedScan(state: State, { from, to }: StoreKeyRange, options: StoreScanOptions): string[] {
  const names = [...state.keys()].filter((name) => name >= `${from}` && name < `${to}`).sort();
  return (options.reverse ? names.reverse() : names)
    .slice(0, options.limit)
    .map((name) =>
      describeEntry({ key: Buffer.from(name), value: options.keysOnly ? noise.subarray(0, 0) : state.get(name)! }),
    );
}

/** The keys that were split after any edit of the MANIFEST, which LevelDB begins anew at each opening. */
async function splitsEverIn(directory: string): Promise<string[]> {
  const bytes = readFileSync(await currentLevelDbManifestPath(join(directory, 'level')));
  const states = parseLevelDbLog(bytes).map(({ end }) => parseLevelDbManifest(bytes.subarray(0, end))!);
  return [...new Set(states.flatMap(splitKeysIn).map((key) => `${Buffer.from(key)}`))];
}

/** One random history. Each reader is a generator that reads a little at each step, and checks what it has seen. */
class Run {
  readonly #random: SeededRandom;
  /** By their versions. The last ones may still be on their way to the disk. */
  readonly #states: State[] = [new Map()];
  readers: AsyncGenerator<undefined>[] = [];
  subject: Subject;

  constructor(subject: Subject, random: SeededRandom) {
    this.subject = subject;
    this.#random = random;
  }

  commit(): Promise<void> {
    const random = this.#random;
    const state = new Map(this.#states.at(-1));
    const operations = Array.from({ length: random.between(1, 4) }, (): StoreOperation => {
      // A few keys get most writes, so that their versions fill a table.
      const key = keyOf(random.chance(0.6) ? random.between(0, 2) * 25 : random.between(0, keyCount));
      if (random.chance(0.2)) {
        state.delete(`${key}`);
        return { kind: 'delete', key };
      }
      const start = random.between(0, 1_000_000);
      const value = noise.subarray(start, start + random.pick([0, 40, 3_000, 100_000, 100_000, 250_000]));
      state.set(`${key}`, value);
      return put(key, value);
    });
    return this.subject.commit([...operations, put(versionKey, Buffer.from(`${this.#states.push(state) - 1}`))]);
  }

  /** @returns the states that the subject may have shown during the call, while a commit becomes visible */
  during<Result>(call: () => Result): readonly [Result, readonly State[]] {
    const version = () => Number(Buffer.from(this.subject.get(versionKey) ?? []).toString());
    const [first, result, last] = [version(), call(), version()];
    return [result, this.#states.slice(first, last + 1)];
  }

  checkReads(): void {
    for (let number = 0; number <= keyCount; number += 1) {
      const [value, states] = this.during(() => this.subject.get(keyOf(number)));
      const expected = states.map((state) => describeValue(state.get(`${keyOf(number)}`)));
      expect(expected, `the value of ${keyOf(number)}`).toContain(describeValue(value));
    }
  }

  range(): StoreKeyRange {
    const from = this.#random.between(0, keyCount);
    return this.#random.chance(0.4) ? everything : { from: keyOf(from), to: keyOf(from + this.#random.between(0, 40)) };
  }

  beginScan(): void {
    const [range, options] = [this.range(), this.#scanOptions()];
    const [scan, states] = this.during(() => this.subject.scan(range, options));
    this.readers.push(
      this.#checkScan(
        scan,
        states.map((state) => expectedScan(state, range, options)),
      ),
    );
  }

  beginSnapshot(): void {
    const [snapshot, states] = this.during(() => this.subject.snapshot());
    this.readers.push(this.#checkSnapshot(snapshot, states));
  }

  async continueReader(): Promise<void> {
    const reader = this.readers.splice(this.#random.between(0, Math.max(this.readers.length - 1, 0)), 1)[0];
    if (reader !== undefined && !(await reader.next()).done) this.readers.push(reader);
  }

  #scanOptions(): StoreScanOptions {
    const random = this.#random;
    return {
      reverse: random.chance(0.3),
      keysOnly: random.chance(0.2),
      chunkBytes: random.pick([1, 5_000, 300_000]),
      ...(random.chance(0.3) && { limit: random.between(0, 20) }),
    };
  }

  async *#checkScan(scan: AsyncIterable<readonly StoreEntry[]>, expected: string[][]): AsyncGenerator<undefined> {
    const seen: string[] = [];
    for await (const entries of scan) {
      seen.push(...entries.map(describeEntry));
      yield;
    }
    expect(seen).toEqual(expected.find((one) => one.join() === seen.join()) ?? expected[0]);
  }

  async *#checkSnapshot(snapshot: Snapshot, states: readonly State[]): AsyncGenerator<undefined> {
    for (let scans = this.#random.between(1, 3); scans > 0; scans -= 1) {
      const [range, options] = [this.range(), this.#scanOptions()];
      yield* this.#checkScan(
        snapshot.scan(range, options),
        states.map((state) => expectedScan(state, range, options)),
      );
      const { get } = snapshot;
      if (get === undefined) continue;
      const keys = Array.from({ length: keyCount }, (_, number) => keyOf(number));
      const seen = keys.map((key) => describeValue(get(key)));
      expect(states.map((state) => keys.map((key) => describeValue(state.get(`${key}`))))).toContainEqual(seen);
    }
    await snapshot.close();
  }
}

describe.each([
  { name: 'the store', open: openStore, overlaps: true },
  { name: 'the indexes', open: openIndexes, overlaps: false },
])('$name', ({ open, overlaps }) => {
  test.each(casesOfRun([1, 2], [3, 4, 5, 6, 7, 8, 9, 10]))(
    'keeps the laws under long readers, compactions and reopening (seed %i)',
    async (seed) => {
      const [directory, random] = [newDirectory(), new SeededRandom(seed)];
      const run = new Run(await open(directory), random);
      onTestFinished(() => run.subject.close());
      let usedFiles = false;
      for (let opening = 0; opening < 2; opening += 1) {
        const running: Promise<void>[] = [];
        const begin = (work: Promise<void>) =>
          overlaps && random.chance(0.5) ? running.push(work) && nextTick() : work;
        for (let step = 0; step < 300; step += 1) {
          const draw = random.between(0, 99);
          if (draw < 45) await begin(run.commit());
          else if (draw < 48) await begin(run.subject.reclaim(run.range()));
          else if (draw < 54) run.beginScan();
          else if (draw < 57) run.beginSnapshot();
          else if (draw < 62) run.checkReads();
          else await run.continueReader();
          usedFiles ||= existsSync(join(directory, 'level', 'replaced'));
        }
        while (run.readers.length > 0) await run.continueReader();
        await Promise.all(running);
        run.checkReads();
        await run.subject.close();
        expect(await splitsEverIn(directory)).toEqual([]);
        run.subject = await open(directory);
        run.checkReads();
      }
      expect(usedFiles).toBe(true);
    },
  );
});

describe('the values that are kept for a long reader', () => {
  async function filledStore(options: Partial<LevelDbStoreOptions> = {}) {
    const directory = newDirectory();
    const store = await openStore(directory, options);
    onTestFinished(() => store.close());
    const fill = async (text: string) => {
      for (let number = 0; number < 20; number += 1)
        await store.commit([put(keyOf(number), Buffer.alloc(30_000, text))]);
    };
    await fill(incompressibleText('old'));
    return { directory, fill, store, folder: join(directory, 'level', 'replaced') };
  }

  test('leave the files with an erasure, although there always is a long reader', async () => {
    const { directory, fill, folder, store } = await filledStore();
    let reader = store.snapshot();
    for (let round = 0; round < 5; round += 1) {
      await fill(`round ${round}`);
      if (round === 0) expect(filesHaving(folder, incompressibleText('old'))).not.toEqual([]);
      const next = store.snapshot();
      await fill(`round ${round} again`);
      await reader.close();
      reader = next;
    }
    expect(readdirSync(folder).length).toBeLessThanOrEqual(3);
    await reader.close();
    await store.rewrite([everything]);
    expect(filesHaving(directory, incompressibleText('old'))).toEqual([]);
    expect(readdirSync(folder)).toEqual([]);
  });

  test('are kept once, however often a key is written, and not at all behind a scan', async () => {
    const { fill, folder, store } = await filledStore();
    for await (const [entry] of store.scan(everything, { chunkBytes: 1 }))
      await store.commit([put(entry!.key, noise.subarray(0, 30_000))]);
    expect(existsSync(folder)).toBe(false);
    const reader = store.snapshot();
    for (let round = 0; round < 5; round += 1) await fill(`round ${round}`);
    expect(readFileSync(join(folder, '1', 'values')).length).toBeLessThan(20 * 30_100);
    await reader.close();
  });

  test('end the reader and no writer when the disk refuses them', async () => {
    const reports: string[] = [];
    const { fill, folder, store } = await filledStore({ report: (what) => reports.push(what) });
    mkdirSync(folder);
    writeFileSync(join(folder, '1'), 'no directory can be made here');
    const reader = store.snapshot();
    await fill('new');
    expect(() => reader.get(keyOf(0))).toThrow('The disk could not keep the data of this long read.');
    expect(reports).toEqual([expect.stringContaining('long reads were ended')]);
    const next = store.snapshot();
    await fill('newer');
    expect(next.get(keyOf(0))).toEqual(Buffer.alloc(30_000, 'new'));
    await next.close();
  });

  test('let a scan end although a writer appends keys ahead of it faster than a chunk takes them', async () => {
    const { store } = await filledStore({ writeBufferBytes: 16_777_216 });
    await store.commit([put(keyOf(999_999), noise.subarray(0, 1))]);
    const scan = store.scan({ ...everything, from: keyOf(20) }, { chunkBytes: 1 });
    let [written, isOver] = [100, false];
    const append = () => store.commit(Array.from({ length: 200 }, () => put(keyOf(written++), noise.subarray(0, 10))));
    await append();
    const writing = (async () => {
      while (!isOver && written < 500_000) await append();
    })();
    const keys: string[] = [];
    for await (const entries of scan) keys.push(...entries.map(({ key }) => `${key}`));
    isOver = true;
    await writing;
    expect(keys).toEqual(['k999999']);
    expect(written).toBeLessThan(500_000);
  });
});
