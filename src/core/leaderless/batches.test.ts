import { expect, it } from 'vitest';
import { countItemsInNextBatch } from './batches.ts';

const limits = { itemsMax: 3, bytesMax: 300 };

it('bounds a batch in number and in bytes, but sends what is larger than a batch', () => {
  expect(countItemsInNextBatch([1, 1, 1, 1], limits)).toBe(3);
  expect(countItemsInNextBatch([400, 1], limits)).toBe(1);
  expect(countItemsInNextBatch([200, 100, 1], limits)).toBe(2);
  expect(countItemsInNextBatch([], limits)).toBe(0);
});

it('asks for no more sizes than it needs: whoever tells them reads documents', () => {
  let sizesRead = 0;
  const sizes = (function* () {
    for (;;) {
      sizesRead += 1;
      yield 200;
    }
  })();
  expect([countItemsInNextBatch(sizes, limits), sizesRead]).toEqual([1, 2]);
});
