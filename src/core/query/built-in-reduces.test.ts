import { describe, expect, it } from 'vitest';
import { findBuiltInReducer } from './built-in-reduces.ts';

/** Reduces values in one go and in parts, and checks that both give the same. */
function reduced(name: string, values: readonly unknown[], keys: readonly unknown[] = values): unknown {
  const reducer = findBuiltInReducer(name)!;
  const rows = values.map((value, at) => ({ id: `d${at}`, key: keys[at], value }));
  const shown = (reduction: unknown) => (reducer.finish === undefined ? reduction : reducer.finish(reduction));
  const whole = shown(reducer.reduce(rows));
  const parts = rows.map((row) => JSON.parse(JSON.stringify(reducer.reduce([row]))));
  expect(shown(reducer.rereduce(parts))).toEqual(whole);
  return whole;
}

it.each([
  ['_count', ['a', null, 3], 3],
  ['_sum', [1, 2.5, -1], 2.5],
  ['_sum', [1, [1, 2], [1, 1, 1]], [3, 3, 1]],
  [
    '_sum',
    [
      { a: 1, b: { c: [1] } },
      { b: { c: [2, 2] }, d: 4 },
    ],
    { a: 1, b: { c: [3, 2] }, d: 4 },
  ],
  ['_stats', [3, 1, 2], { sum: 6, count: 3, min: 1, max: 3, sumsqr: 14 }],
  [
    '_stats',
    [
      [1, 10],
      [2, 20],
    ],
    [
      { sum: 3, count: 2, min: 1, max: 2, sumsqr: 5 },
      { sum: 30, count: 2, min: 10, max: 20, sumsqr: 500 },
    ],
  ],
  ['_first', ['x', 'y', 'z'], 'x'],
  ['_last', ['x', 'y', 'z'], 'z'],
  ['_top_2', [1, 5, 3, 5], [5, 3]],
  ['_bottom_2', ['b', 1, 1, 'a'], [1, 'a']],
])('%s of %j is %j', (name, values, expected) => {
  expect(reduced(name, values)).toEqual(expected);
});

it('counts distinct keys to within a few percent', () => {
  const keys = Array.from({ length: 30_000 }, (_, at) => [`key ${at % 10_000}`, at % 2]);
  const reducer = findBuiltInReducer('_approx_count_distinct')!;
  const estimate = reducer.finish!(reducer.reduce(keys.map((key, at) => ({ id: `${at}`, key, value: null }))));
  expect(estimate).toBeGreaterThan(9_400);
  expect(estimate).toBeLessThan(10_600);
  expect(reduced('_approx_count_distinct', ['a', 'b', 'a', 'c'])).toBe(3);
});

describe('what cannot be reduced', () => {
  it('is named in place of a sum', () => {
    expect(reduced('_sum', [1, 'two', 3])).toMatchObject({ error: 'builtin_reduce_error', caused_by: 'two' });
    expect(reduced('_sum', [[1], { a: 1 }])).toMatchObject({ error: 'builtin_reduce_error' });
  });

  it('is an error of _stats', () => {
    expect(() => reduced('_stats', ['two'])).toThrow('non-numeric _stats input: "two"');
    expect(() => reduced('_stats', [{ sum: 1 }])).toThrow('missing required field count');
  });

  it('is a sum that hardly shrinks', () => {
    const long = Object.fromEntries(Array.from({ length: 1_000 }, (_, at) => [`name ${at}`, 1]));
    expect(reduced('_sum', [long])).toMatchObject({ reason: expect.stringContaining('must shrink') });
  });

  it('is a function that there is not', () => {
    expect(findBuiltInReducer('_top_0')).toBeUndefined();
    expect(findBuiltInReducer('_median')).toBeUndefined();
  });
});
