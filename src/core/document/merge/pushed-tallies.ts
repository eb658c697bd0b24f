/**
 * Compares the tally of a pushed edit (tallies.ts) with those that a node has accepted, for checked-field-versions.ts and
 * outlined-content.ts. A validation function sees the difference of the values, but merges follow the tally, which may say more:
 *
 *     votes: 5 → 5         one run has +1, and another one -1         the detour is 6
 *     labels: [a] → [a]    `a` was removed and added again            the detour is []
 *
 * People do that while they are offline. A sender who may not change the field could do it too, and later take back one half.
 * So such a tally counts only if the function would let its sender write the *detour*, and then go on from it.
 */

import { canonicalStoredJson } from '../json/canonical-json.ts';
import { amountOfValue, valueOfAmount } from './counter-amounts.ts';
import { generationOfWrite, type VersionedField } from './field-versions.ts';
import { amountOf, amountOfCounter, isTallyOfValue, joinTallies, runOf, type TalliedSide } from './tallies.ts';

const sumOf = (parts: readonly bigint[]) => parts.reduce((sum, part) => sum + part, 0n);
const itemsByKey = (value: unknown) =>
  new Map((Array.isArray(value) ? value : []).map((item) => [canonicalStoredJson(item), item as unknown]));

/** Undefined when the field has no tally that agrees with its value. */
export function asTalliedSide({ value, vector: { tally } }: VersionedField): TalliedSide | undefined {
  return isTallyOfValue(tally, value) ? { value, tally, hasSeen: () => false } : undefined;
}

/** The value of a counter or set without the amounts and the additions that none of the others has. */
export function valueWithoutNewEdits(field: VersionedField, others: readonly VersionedField[]): unknown {
  const own = asTalliedSide(field);
  if (own === undefined) return undefined;
  const { added, parts } = newEditsOf(own, others);
  if (Array.isArray(own.value)) return own.value.filter((item) => !added.has(canonicalStoredJson(item)));
  return valueOfAmount(amountOfCounter(own.value) - sumOf(parts));
}

/** Undefined when the tally does only what the difference from `base` shows. */
export function findDetour(edit: TalliedSide, base: VersionedField, accepted: readonly VersionedField[]): unknown {
  const { added, parts } = newEditsOf(edit, accepted);
  if (!Array.isArray(edit.value)) {
    const [before, after] = [amountOfValue(base.value) ?? 0n, amountOfCounter(edit.value)];
    const sizeOf = (amount: bigint) => (amount < 0n ? -amount : amount);
    const cancelled = (sumOf(parts.map(sizeOf)) - sizeOf(sumOf(parts))) / 2n;
    const hidden = cancelled + sizeOf(after - before - sumOf(parts));
    return hidden === 0n ? undefined : valueOfAmount((after > before ? after : before) + hidden);
  }
  const [before, after, start] = [itemsByKey(base.value), itemsByKey(edit.value), asTalliedSide(base)];
  const hidden = new Map([...before].filter(([key]) => added.has(key)));
  for (const side of accepted.flatMap((each) => talliedLike(edit, each) ?? [])) {
    const withBase = (Array.isArray(start?.value) && joinTallies(start, side)) || side;
    const [was, is] = [itemsByKey(withBase.value), itemsByKey((joinTallies(edit, side) ?? withBase).value)];
    for (const [key, item] of [...was, ...is])
      if (was.has(key) !== is.has(key) && before.has(key) === after.has(key)) hidden.set(key, item);
  }
  const detour = [...new Map([...after, ...hidden])].filter(([key]) => hidden.has(key) !== after.has(key));
  return hidden.size === 0 ? undefined : detour.map(([, item]) => item);
}

function talliedLike({ value }: TalliedSide, other: VersionedField): TalliedSide | undefined {
  return Array.isArray(value) === Array.isArray(other.value) ? asTalliedSide(other) : undefined;
}

/** The amount by which each run is ahead of the others, and the keys of the items whose additions they have not seen. */
function newEditsOf(own: TalliedSide, others: readonly VersionedField[]) {
  const { items = {}, runs } = own.tally;
  const tallies = others.flatMap((other) => talliedLike(own, other)?.tally ?? []);
  const folded = Math.max(0, ...tallies.map((tally) => tally.folded?.[0] ?? 0));
  const latest = new Map<string, { readonly generation: number; readonly amount: bigint }>();
  for (const [entry, stored] of tallies.flatMap((tally) => Object.entries(tally.runs)))
    if (generationOfWrite(entry) > (latest.get(runOf(entry))?.generation ?? 0))
      latest.set(runOf(entry), { generation: generationOfWrite(entry), amount: amountOf(stored) });
  const isNew = (entry: string) => generationOfWrite(entry) > (latest.get(runOf(entry))?.generation ?? folded);
  const parts = Object.entries(runs).flatMap(([entry, stored]) => {
    const known = latest.get(runOf(entry));
    const counts = isNew(entry) || generationOfWrite(entry) === known?.generation;
    return counts ? [amountOf(stored) - (known?.amount ?? 0n)] : [];
  });
  // The items with which a set began belong to no run.
  const listed = new Set(Object.keys(runs).map(runOf));
  const indexes = Object.keys(items).flatMap((entry) =>
    listed.has(runOf(entry)) && isNew(entry) ? items[entry]! : [],
  );
  return { parts, added: new Set(indexes.map((index) => canonicalStoredJson((own.value as unknown[])[index]))) };
}
