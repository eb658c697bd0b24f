/** Contents of attachments that arrive while a sweep deletes contents without a name. */

import { expect, test } from 'vitest';
import { openTestDatabase } from '../../../../test/support/memory-database.ts';
import { TestClock } from '../../../../test/support/test-clock.ts';
import { createMemoryStore } from '../../store/memory-store.ts';
import type { AttachmentBlobStore } from './blobs.ts';

const hourMs = 3_600_000;

async function* content(text: string): AsyncGenerator<Uint8Array> {
  yield Buffer.from(text);
}

async function textOf(blobs: AttachmentBlobStore, blob: string): Promise<string> {
  const parts: Uint8Array[] = [];
  for await (const part of blobs.read(blob)) parts.push(part);
  return Buffer.concat(parts).toString();
}

const stored = (blobs: AttachmentBlobStore) => blobs.store(content('new'), 100);

const installed = async (blobs: AttachmentBlobStore) => {
  const reference = { blob: 'b0', digest: 'md5-new', length: 3 };
  await blobs.installChunk('c0', 0, Buffer.from('new'));
  await blobs.installRecord(reference, 'c0');
  return reference;
};

test.each([
  { way: 'stored here', bring: stored },
  { way: 'brought by another replica', bring: installed },
])('a content stays when it arrives again at any step of its sweep: $way', async ({ bring }) => {
  for (let steps = 0; steps < 12; steps += 1) {
    const clock = new TestClock();
    const nextTick = () => new Promise<void>((resolve) => setImmediate(resolve));
    const { blobs, compactor } = await openTestDatabase(createMemoryStore({ sync: nextTick }), clock);
    const unnamed = await blobs.store(content('unnamed'), 100);
    await bring(blobs);
    clock.jump(2 * hourMs);
    const sweeping = compactor.sweep(clock.monotonic());
    for (let step = 0; step < steps; step += 1) await nextTick();
    const { blob } = await bring(blobs);
    await sweeping;
    expect(await textOf(blobs, blob)).toBe('new');
    await expect(textOf(blobs, unnamed.blob)).rejects.toMatchObject({ code: 'not_found' });
  }
});

test('chunks that another replica sends again stay, also when their record does not follow', async () => {
  const clock = new TestClock();
  const { blobs, compactor } = await openTestDatabase(undefined, clock);
  const { blob } = await installed(blobs);
  clock.jump(hourMs);
  await blobs.installChunk('c0', 0, Buffer.from('new'));
  await compactor.sweep(clock.monotonic());
  expect(await textOf(blobs, blob)).toBe('new');
  clock.jump(hourMs);
  expect(blobs.willBeNamed(blob)).toBe(true);
  await compactor.sweep(clock.monotonic());
  expect(await textOf(blobs, blob)).toBe('new');
});
