import { expect, it } from 'vitest';
import { EditAges } from './edit-age.ts';
import type { DocumentPushOfferRevision } from './push-offers.ts';

it.each([
  ['the same clock', [90, 130], 0],
  ['a slower clock', [-700, -680], 0],
  ['a faster clock', [820, 840], 700],
  ['an offset that only a device with a new time can see', [3_600_000, 3_600_020], 0],
] as const)('an edit that goes again to a node with %s gets no later time there', (_, offsetMs, addedMs) => {
  const ages = new EditAges();
  const madeAt = (ms: number) => ({ isOwn: true, ms }) as DocumentPushOfferRevision;
  ages.offsetMs = [100, 120];
  expect(ages.of(madeAt(1_000), 1_010)).toBe(10);
  ages.offsetMs = offsetMs;
  expect([ages.of(madeAt(1_000), 3_000), ages.of(madeAt(2_000), 3_000)]).toEqual([2_000 + addedMs, 1_000]);
});
