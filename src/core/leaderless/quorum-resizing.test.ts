import { expect, test } from 'vitest';
import { quorumsAfterAddingOwner, quorumsAfterRemovingOwner, quorumsBeforeAddingOwner } from './quorum-resizing.ts';

interface Counts {
  readonly n: number;
  readonly r: number;
  readonly w: number;
}

/** All settings with up to three owners in which every read meets every acknowledged write. */
const all = [1, 2, 3].flatMap((n) =>
  [1, 2, 3].flatMap((r) =>
    [1, 2, 3].map((w) => ({ n, r, w, pr: 0, pw: 0 })).filter((each) => each.w <= n && r <= n && r + each.w > n),
  ),
);

function subsets(nodes: readonly number[], size: number): readonly (readonly number[])[] {
  if (size === 0) return [[]];
  return nodes.flatMap((node, at) => subsets(nodes.slice(at + 1), size - 1).map((rest) => [node, ...rest]));
}

/** Whether each read by `reader` meets each write by `writer`. */
function meets(
  reader: Counts & { readonly asks: readonly number[] },
  writer: Counts & { readonly takes: readonly number[] },
) {
  return subsets(reader.asks, reader.r).every((read) =>
    subsets(writer.takes, writer.w).every((written) => read.some((node) => written.includes(node))),
  );
}

test.each(all)('one owner more than n=$n r=$r w=$w: reads meet writes by the old and the new counts', (old) => {
  const owners = [0, 1, 2].slice(0, old.n);
  const prepared = quorumsBeforeAddingOwner(old) ?? old;
  const next = quorumsAfterAddingOwner(prepared);
  const more = [...owners, 3];
  expect(meets({ ...old, asks: owners }, { ...prepared, takes: owners })).toBe(true);
  expect(meets({ ...prepared, asks: owners }, { ...old, takes: owners })).toBe(true);
  // The new owner takes writes at once, and answers reads only when it has everything.
  expect(meets({ ...prepared, asks: owners }, { ...next, takes: more })).toBe(true);
  expect(meets({ ...next, asks: owners }, { ...prepared, takes: owners })).toBe(true);
  expect(meets({ ...next, asks: more }, { ...next, takes: more })).toBe(true);
  expect(next.r).toBeLessThanOrEqual(old.n);
});

test.each(all.filter(({ n }) => n > 1))('one owner less than n=$n r=$r w=$w: what it confirmed is still met', (old) => {
  const owners = [0, 1, 2].slice(0, old.n);
  const stay = owners.slice(1);
  const next = quorumsAfterRemovingOwner(old);
  // The removed owner's copies do not count any more, and a write that it alone had is lost.
  const left = { ...old, w: old.w - 1 };
  if (left.w > 0) expect(meets({ ...next, asks: stay }, { ...left, takes: stay })).toBe(true);
  expect(meets({ ...next, asks: stay }, { ...next, takes: stay })).toBe(true);
});
