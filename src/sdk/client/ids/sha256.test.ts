import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { sha256Digest128 as nativeDigest } from '../../../core/runtime/digest.ts';
import { portableDigest128 } from './sha256.ts';

test('digests what the node digests to the same', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 300 }), (bytes) => {
      expect(portableDigest128(bytes)).toBe(nativeDigest(bytes));
    }),
  );
});

test('digests the bytes behind the first ones, too', () => {
  const [bytes, behind] = [Uint8Array.of(1, 2, 3), new Uint8Array(70_000).fill(7)];
  expect(portableDigest128(bytes, behind)).toBe(nativeDigest(bytes, behind));
});

test.each([0, 1, 55, 56, 63, 64, 65, 119, 120, 128, 100_000])('pads %i bytes as the standard says', (length) => {
  const bytes = new Uint8Array(length).fill(0x61);
  expect(portableDigest128(bytes)).toBe(nativeDigest(bytes));
});
