import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { BoundedMap } from './bounded-map.ts';

test('keeps the keys that were set last, with their last values', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 4 }), fc.array(fc.nat(6)), (sizeMax, keys) => {
      const map = new BoundedMap<number, number>(sizeMax);
      for (const [at, key] of keys.entries()) map.set(key, at);
      const last = keys.flatMap((key, at) => (keys.lastIndexOf(key) === at ? [[key, at]] : []));
      expect([...map]).toEqual(last.slice(-sizeMax));
    }),
  );
});
