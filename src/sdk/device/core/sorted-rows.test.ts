import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { updateSortedRows } from './sorted-rows.ts';

it('an update equals a new sort, changes no array, and compares few rows between two pauses', async () => {
  const size = fc.constantFrom(0, 1, 5, 40, 700, 3_000);
  await fc.assert(
    fc.property(size, size, size, fc.integer({ min: 1, max: 10_006 }), (kept, gone, fresh, factor) => {
      // 10,007 is a prime, so the numbers differ.
      const rows = Array.from({ length: kept + gone + fresh }, (_, at) => (at * factor) % 10_007);
      const sorted = Object.freeze(rows.slice(0, kept + gone).sort((a, b) => a - b));
      const change = { added: Object.freeze(rows.slice(kept + gone)), removed: new Set([-1, ...rows.slice(0, gone)]) };
      let compared = 0;
      const work = updateSortedRows(sorted, change, (a, b) => {
        compared += 1;
        return a - b;
      });
      let step = work.next();
      for (; !step.done; step = work.next()) {
        expect(compared).toBeLessThan(6_000);
        compared = 0;
      }
      expect(String(step.value)).toBe(String(rows.slice(gone).sort((a, b) => a - b)));
    }),
    { numRuns: 60 },
  );
});
