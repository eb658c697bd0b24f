import { expect, test } from 'vitest';
import { systemRandom } from '../../../core/runtime/system-random.ts';
import { createAscendingDocIdGenerator } from './ascending-ids.ts';

test('ids are 32 lowercase hex digits that differ and grow, but where a new beginning is drawn', () => {
  const ids = Array.from({ length: 50_000 }, createAscendingDocIdGenerator(systemRandom));
  expect(ids.every((id) => /^[0-9a-f]{32}$/.test(id))).toBe(true);
  expect(new Set(ids).size).toBe(ids.length);
  const beginnings = new Set(ids.map((id) => id.slice(0, 26)));
  expect(ids.filter((id, at) => at > 0 && id < ids[at - 1]!).length).toBeLessThan(beginnings.size);
  expect(beginnings.size).toBeLessThan(20);
});
