import { expect, it } from 'vitest';
import { concatBuffersYielding } from './concat-buffers.ts';

it('gives the bytes of all pieces, and yields to other work where they are many', async () => {
  const lengths = [0, 3, 1_999_997, 1, 4_500_000, 10];
  const pieces = lengths.map((length, at) => Buffer.alloc(length, at + 1));
  let ticks = 0;
  const count = () => {
    ticks += 1;
    counting = setImmediate(count);
  };
  let counting = setImmediate(count);
  const joined = await concatBuffersYielding(pieces);
  clearImmediate(counting);
  expect(Buffer.compare(joined, Buffer.concat(pieces))).toBe(0);
  expect(ticks).toBeGreaterThanOrEqual(3);
  expect(await concatBuffersYielding([Buffer.from('a'), Buffer.from('b')])).toEqual(Buffer.from('ab'));
});
