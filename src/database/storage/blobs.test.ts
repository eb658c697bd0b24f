/** Contents of attachments that arrive while a compaction looks for contents without a name. */

import { expect, test } from 'vitest';
import { systemRandom } from '../../runtime/system-random.ts';
import { DatabaseKeyBuilder } from '../../store/keys.ts';
import { createMemoryStore } from '../../store/memory-store.ts';
import { AttachmentBlobStore } from './blobs.ts';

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
])('a content that becomes durable during a sweep keeps its chunks: $way', async ({ bring }) => {
  let now = 0;
  const held: (() => void)[] = [];
  let isSlow = false;
  const store = createMemoryStore({
    sync: async () => {
      if (isSlow) await new Promise<void>((resolve) => held.push(resolve));
    },
  });
  const clock = { now: () => now, monotonic: () => now, after: () => () => {} };
  const blobs = new AttachmentBlobStore({ store, keys: new DatabaseKeyBuilder(1), clock, random: systemRandom });
  const unnamed = await blobs.store(content('unnamed'), 100);
  now += 2 * hourMs;
  const answerOnce = async () => {
    await expect.poll(() => held.length).toBe(1);
    held.pop()?.();
  };
  isSlow = true;
  const bringing = bring(blobs);
  if (bring === installed) await answerOnce();
  // Its record is being written to the disk, and the sweep reads only records that are there.
  await expect.poll(() => held.length).toBe(1);
  const sweeping = blobs.sweep(async () => new Set());
  await new Promise((resolve) => setImmediate(resolve));
  isSlow = false;
  held.pop()?.();
  const { blob } = await bringing;
  await sweeping;
  expect(await textOf(blobs, blob)).toBe('new');
  await expect(textOf(blobs, unnamed.blob)).rejects.toMatchObject({ code: 'not_found' });
});
