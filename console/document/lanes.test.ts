import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { layOut } from './lanes.ts';

const graphOf = (parents: readonly number[][]) =>
  parents.map((rows, row) => ({ rev: String(row), parents: rows.map(String) }));

test('a merged branch leaves the first lane and comes back', () => {
  expect(layOut(graphOf([[1, 2], [3], [3], []])).lanes).toEqual([0, 0, 1, 0]);
});

test('a hundred sides of one parent need three lanes', () => {
  expect(Math.max(...layOut(graphOf([...Array(100).fill([100]), []])).lanes)).toBe(2);
});

test('no line runs through another revision', async () => {
  const steps = fc.array(fc.uniqueArray(fc.integer({ min: 1, max: 6 }), { maxLength: 3 }));
  await fc.assert(
    fc.property(steps, (rows) => {
      const { lanes, lines } = layOut(graphOf(rows.map((each, row) => each.map((step) => row + step))));
      expect(lines).toHaveLength(rows.flat().length);
      for (const { from, to, lane } of lines) expect(lanes.slice(from + 1, to)).not.toContain(lane);
    }),
  );
});
