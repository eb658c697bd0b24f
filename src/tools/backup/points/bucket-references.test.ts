import { expect, test } from 'vitest';
import { OptionsError } from '../../../core/config/config.ts';
import { systemRandom } from '../../../core/runtime/system-random.ts';
import { newBucketContentIdentity, writeBucketContent } from '../../../storage/objects/content-objects.ts';
import { createMemoryObjectStore } from '../../../storage/objects/memory-object-store.ts';
import {
  type AttachmentBucketOpener,
  AttachmentBucketReader,
  withResolvedBucketReferences,
} from './bucket-references.ts';

const photo = Buffer.alloc(300_000, 'photo');

/** Two documents. The first has a photo in the bucket between an attachment with data and an empty one, and a last one with data. */
async function databaseWithPhoto() {
  const objects = new Map<string, Uint8Array>();
  const store = createMemoryObjectStore(objects);
  const content = await writeBucketContent(store, newBucketContentIdentity(systemRandom), [photo]);
  const attachments = [
    { name: 'a', length: 4 },
    { name: 'photo', length: photo.length, bucket: { ...content, location: 's3://files/app' } },
    { name: 'empty', length: 0 },
    { name: 'z', length: 1 },
  ];
  const data = ['abc', 'd', 'z'].map((text) => ({ data: btoa(text) }));
  const lines = [{ attachments }, { doc: { _id: 'one' } }, ...data, { doc: { _id: 'two' } }];
  const read = async (open: AttachmentBucketOpener = () => store) => {
    const source = (async function* () {
      yield* lines.map((line) => JSON.stringify(line));
    })();
    const options = { buckets: new AttachmentBucketReader(open), ids: undefined };
    const result = [];
    for await (const line of withResolvedBucketReferences(source, options)) result.push(JSON.parse(line));
    return result;
  };
  return { objects, read };
}

test('the bytes from the bucket take their place among the other attachments of the leaf', async () => {
  const lines = await (await databaseWithPhoto()).read();
  expect(lines[0].attachments[1]).toEqual({ name: 'photo', length: photo.length });
  expect(lines.map(({ data = '' }) => atob(data)).join('')).toBe(`abcd${photo}z`);
  expect(lines.at(-1)).toEqual({ doc: { _id: 'two' } });
});

test('a lost attachment says so, and has no bytes among those of the others', async () => {
  const { objects, read } = await databaseWithPhoto();
  objects.clear();
  const lines = await read();
  expect(lines[0].attachments[1]).toEqual({
    name: 'photo',
    length: photo.length,
    lost: expect.stringMatching(/missing/),
  });
  expect([lines.map(({ data = '' }) => atob(data)).join(''), lines.at(-1)]).toEqual(['abcdz', { doc: { _id: 'two' } }]);
});

test('an error of the settings says that the attachments need them', async () => {
  const { read } = await databaseWithPhoto();
  const open = () => {
    throw new OptionsError('Name the endpoint.');
  };
  await expect(read(open)).rejects.toThrow('are in s3://files/app, and need that bucket too. Name the endpoint.');
});
