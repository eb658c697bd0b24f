import { crc32 } from 'node:zlib';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { appendChecksum, appendChecksumYielding, verifyAndStripChecksum } from './value-checksums.ts';

const key = fc.uint8Array({ maxLength: 60 });
const value = fc.uint8Array({ maxLength: 600 });

test('a checksum is the CRC-32 of key and value, for long values and short ones', async () => {
  await fc.assert(
    fc.property(key, value, (ofKey, ofValue) => {
      const stored = Buffer.from(appendChecksum(ofKey, ofValue));
      expect(stored.readUInt32LE(ofValue.length)).toBe(crc32(ofValue, crc32(ofKey)));
      expect([...verifyAndStripChecksum(ofKey, stored)!]).toEqual([...ofValue]);
    }),
  );
});

test('a long value gets the same checksum over several ticks, between which other work runs', async () => {
  const [ofKey, ofValue] = [Buffer.from('key'), Buffer.alloc(9_000_001, 'value')];
  let ticks = 0;
  const count = () => {
    ticks += 1;
    counting = setImmediate(count);
  };
  let counting = setImmediate(count);
  const stored = await appendChecksumYielding(ofKey, [ofValue.subarray(0, 7), ofValue.subarray(7)]);
  clearImmediate(counting);
  expect(Buffer.compare(stored, appendChecksum(ofKey, ofValue))).toBe(0);
  expect(ticks).toBeGreaterThanOrEqual(4);
});

test('no changed bit goes unseen, in the value, in its checksum or in its key', async () => {
  await fc.assert(
    fc.property(key, value, fc.nat(), (ofKey, ofValue, place) => {
      const stored = appendChecksum(ofKey, ofValue);
      const bit = place % (8 * (ofKey.length + stored.length));
      const changed = bit < 8 * ofKey.length ? ofKey : stored;
      const at = changed === ofKey ? bit : bit - 8 * ofKey.length;
      changed[at >> 3]! ^= 1 << (at & 7);
      expect(verifyAndStripChecksum(ofKey, stored)).toBeUndefined();
    }),
  );
});
