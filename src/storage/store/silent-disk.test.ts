/** The disk answers a write after its caller has been told that the outcome is unknown. */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { ClassicLevel } from 'classic-level';
import { afterEach, expect, test, vi } from 'vitest';
import { openLevelDbStore } from './leveldb-store.ts';
import type { KeyValueStore } from './store.ts';

const directories: string[] = [];
afterEach(async () => {
  vi.restoreAllMocks();
  vi.useRealTimers();
  await Promise.all(directories.splice(0).map((directory) => rm(directory, { recursive: true })));
});

const key = Uint8Array.of(1);
const put = (value: string) => [{ kind: 'put', key, value: Buffer.from(value) }] as const;

async function readIn(store: KeyValueStore): Promise<readonly string[]> {
  const scanned: string[] = [];
  for await (const entries of store.scan({ from: key, to: Uint8Array.of(2) }))
    for (const { value } of entries) scanned.push(Buffer.from(value).toString());
  return [Buffer.from(store.get(key) ?? []).toString(), ...scanned];
}

/** Holds the next write back. The returned function lets it reach the disk, and `then` runs before its caller hears of it. */
function holdNextWrite(then: (level: ClassicLevel) => Promise<void> = async () => {}): () => Promise<void> {
  const { batch: begin } = ClassicLevel.prototype;
  let go = () => {};
  let written: Promise<void> = Promise.resolve();
  const released = new Promise<void>((resolve) => {
    go = resolve;
  });
  vi.spyOn(ClassicLevel.prototype, 'batch').mockImplementationOnce(function (this: ClassicLevel) {
    const batch = begin.call(this) as unknown as { write: (options: object) => Promise<void> };
    const write = batch.write.bind(batch);
    batch.write = (options) => {
      written = released.then(() => write(options)).then(() => then(this));
      return written;
    };
    return batch as never;
  } as never);
  return () => {
    go();
    return written;
  };
}

test.each([
  ['is never seen, as it will be cut off', undefined],
  // A reclaim that waited behind the write does the same.
  ['is taken back where the log began anew behind it', (level: ClassicLevel) => level.compactRange('', '~')],
])('%s', async (_, behindIt) => {
  const directory = await mkdtemp(join(tmpdir(), 'tercet-silent-'));
  directories.push(directory);
  // The store counts a silence in beats of an interval. The real disk must not be taken for silent when it is slow.
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  const store = await openLevelDbStore(directory, { createdBy: '0.0.0', silenceMsMax: 250 });
  await store.commit(put('old'));
  const answer = holdNextWrite(behindIt);
  const another = { kind: 'put', key: Uint8Array.of(1, 1), value: Buffer.from('added') } as const;
  const timers = vi.getTimerCount();
  const writing = store.commit([...put('new'), another]);
  while (vi.getTimerCount() === timers) await setImmediate();
  vi.advanceTimersByTime(250);
  await expect(writing).rejects.toMatchObject({ code: 'write_outcome_unknown' });
  await answer();
  expect(await readIn(store)).toEqual(['old', 'old']);
  await expect.poll(() => store.health().kind).toBe('writable');
  expect(await readIn(store)).toEqual(['old', 'old']);
  await store.commit(put('newer'));
  expect(await readIn(store)).toEqual(['newer', 'newer']);
  await store.close();
  const reopened = await openLevelDbStore(directory, { createdBy: '0.0.0' });
  expect(await readIn(reopened)).toEqual(['newer', 'newer']);
  await reopened.close();
});

test('a scan fails at once that would have to wait for the silent disk', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'tercet-silent-'));
  directories.push(directory);
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  const store = await openLevelDbStore(directory, { createdBy: '0.0.0', silenceMsMax: 250 });
  await store.commit(put('old'));
  const answer = holdNextWrite();
  const writing = store.commit(put('new'));
  while (vi.getTimerCount() === 0) await setImmediate();
  const reclaiming = store.reclaim({ from: key, to: Uint8Array.of(2) });
  vi.advanceTimersByTime(250);
  await expect(writing).rejects.toMatchObject({ code: 'write_outcome_unknown' });
  await expect(readIn(store)).rejects.toThrow('The disk is silent during a compaction');
  await Promise.all([answer(), expect(reclaiming).rejects.toMatchObject({ code: 'disk_failure' })]);
  expect(await readIn(store)).toEqual(['old', 'old']);
  await store.close();
});
