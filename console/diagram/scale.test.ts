import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type Chart, causesOf } from './chart.ts';
import { foldedScale } from './scale.ts';

function chartOf(...flights: (readonly [at: number, length: number])[]): Chart {
  const arrows = flights.map(([at, length], id) => {
    return { id, at, endsAt: at + length, from: 'n1', to: 'n2', label: '', cause: 1 - id };
  });
  return { lanes: [], arrows, marks: [], bands: [], from: 0, to: 10_000 };
}

describe('the folded scale', () => {
  it('gives a flight room beside a pause that is a thousand times as long', () => {
    const scale = foldedScale(chartOf([0, 10], [9_990, 10]));
    expect(scale.shareOf(10)).toBeGreaterThan(0.15);
    expect(scale.folds).toEqual([{ from: 10, to: 9_990 }]);
  });

  it('keeps a short hop visible among long flights', () => {
    expect(foldedScale(chartOf([0, 1], [1, 5_000], [5_001, 4_999])).shareOf(1)).toBeGreaterThan(0.15);
  });

  it('keeps the order of times, and finds each time again', async () => {
    const time = fc.nat(9_999);
    await fc.assert(
      fc.property(fc.array(fc.tuple(time, time)), time, (flights, at) => {
        const { shareOf, timeOf } = foldedScale(chartOf(...flights));
        expect(shareOf(at + 1)).toBeGreaterThan(shareOf(at));
        expect(timeOf(shareOf(at))).toBeCloseTo(at);
      }),
    );
  });
});

it('ends a chain of causes that runs in a circle', () => {
  expect(causesOf(chartOf([0, 1], [1, 1]), 1).map(({ id }) => id)).toEqual([0, 1]);
});
