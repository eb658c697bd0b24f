/**
 * Tallies: the state-based CRDTs behind the field rules `counter` and `set`. A tally stands in the version vector of its
 * field (field-versions.ts), so the document stays plain JSON. tallied-fields.ts records edits in it, and field-merge.ts joins it.
 *
 *     votes: 7            {start: 4, base: 3-c, runs: {6-f~d: 2, 4-e: 1}}      3-c had 4; one writer made 4-d and 6-f, another one 4-e
 *     labels: [a, b, c]   {runs: {1-a: 0, 2-b: 0}, items: {1-a: [0, 1], 2-b: [2]}}      2-b added the item at index 2
 *
 * A run is a series of edits by one writer, each of which has seen the one before it. It is named after its first edit, and
 * its entry stands for all of them. Counters are PN-counters and sets are observed-remove sets without tombstones, with runs as
 * their replicas. Reference: Shapiro et al., A comprehensive study of CRDTs (2011); Bieniusa et al., An optimized CRDT set (2012).
 *
 * Invariants:
 * 1. An edit is in one run at all replicas, and at most one edit continues it.
 * 2. Tallies are joined only if it is certain which edits both have. Otherwise the field is merged like one without a rule.
 */

import { assert } from '../../errors/errors.ts';
import { canonicalStoredJson } from '../json/canonical-json.ts';
import { isJsonObject } from '../json/json-values.ts';
import { amountOfValue, formatAmount, parseAmount, valueOfAmount } from './counter-amounts.ts';
import type { FieldRuleName } from './field-rules.ts';
import { type FieldWriteId, generationOfWrite, isTextWithState, splitFieldWriteId } from './field-versions.ts';

/** The keys are part of the stored and the synced format. */
export interface Tally {
  /** The revision with whose value the tally began. Absent: it began with nothing. */
  readonly base?: FieldWriteId | undefined;
  /** The amount of the base and of the folded runs. */
  readonly start?: number | string | undefined;
  /** The runs that ended up to this generation have left the list, and only their checksum stays. */
  readonly folded?: readonly [generation: number, checksum: number] | undefined;
  /**
   * The last edit of each run, with the sum of the run's differences. A replication may skip edits of PouchDB. Such an edit has `@`
   * and the later edit that includes its difference, in place of a sum.
   */
  readonly runs: Readonly<Record<FieldWriteId, number | string>>;
  /** Only of a set: the edits that added its items, with their indexes in the array. */
  readonly items?: Readonly<Record<FieldWriteId, readonly number[]>> | undefined;
}

export interface TalliedValue {
  readonly value: unknown;
  readonly tally: Tally;
}

export interface TalliedEdit {
  readonly writeId: FieldWriteId;
  /** Earlier edits whose contents are unknown, so that this one includes their differences. */
  readonly skipped?: readonly FieldWriteId[];
  /** One of the skipped edits has changed the value. Another side may have that edit too, so it is listed even if the sum is 0. */
  readonly hasSkippedChange?: boolean;
  /** Whether this edit may continue the run that ends with the edit `last`. */
  readonly continues?: (last: FieldWriteId) => boolean;
}

/** A tally with more runs folds the oldest ones. About 25 bytes each must fit into the field versions. */
const runsMax = 1_500;
const runsKept = 1_200;
const checksumModulus = 2 ** 48;
const entryPattern = /^\d{1,16}-\w{10}(~\w{10})?$/;

export const runOf = (entry: FieldWriteId) => entry.slice(-10);
export const amountOf = (stored: number | string = 0) => parseAmount(stored) ?? 0n;
const entriesByRun = ({ runs }: Tally) => new Map(Object.keys(runs).map((entry) => [runOf(entry), entry]));
const totalOf = ({ runs, start }: Tally) =>
  Object.values(runs).reduce<bigint>((sum, stored) => sum + amountOf(stored), amountOf(start));

export function isTallyable(rule: FieldRuleName, value: unknown): boolean {
  if (rule === 'set') return Array.isArray(value) && !isTextWithState(value);
  return rule === 'counter' && amountOfValue(value) !== undefined;
}

export function amountOfCounter(value: unknown): bigint {
  const amount = amountOfValue(value);
  assert(amount !== undefined, 'only a number has the tally of a counter');
  return amount;
}

export function counterValueOf(tally: Tally): unknown {
  return valueOfAmount(totalOf(tally));
}

/** The tally of a value whose earlier edits are unknown. */
export function startTally(value: unknown, base: FieldWriteId): Tally {
  if (!Array.isArray(value)) return { base, start: formatAmount(amountOfCounter(value)), runs: {} };
  return { base, runs: {}, items: { [base]: [...indexesOf(value).values()] } };
}

/** The state before the first edit that gives a field this value. */
export function emptyTalliedValue(like: unknown): TalliedValue {
  return { value: Array.isArray(like) ? [] : 0, tally: { runs: {} } };
}

export function isWellFormedTally(tally: unknown): tally is Tally {
  if (!isJsonObject(tally) || !isJsonObject(tally.runs)) return false;
  const { base = '', folded = [0, 0], runs, start = 0 } = tally;
  return (
    typeof base === 'string' &&
    Array.isArray(folded) &&
    folded.length === 2 &&
    folded.every(Number.isSafeInteger) &&
    [start, ...Object.values(runs)].every((stored) => typeof stored === 'number' || typeof stored === 'string') &&
    Object.keys(runs).every((entry) => entryPattern.test(entry))
  );
}

export function isCounterTally(tally: unknown): tally is Tally {
  return isWellFormedTally(tally) && tally.items === undefined;
}

/** Any device may send a tally. One that is malformed, or does not add up to its value, counts as none. */
export function isTallyOfValue(tally: unknown, value: unknown): tally is Tally {
  if (!Array.isArray(value)) return isCounterTally(tally) && showsTotal(value, totalOf(tally));
  if (!isWellFormedTally(tally) || !isJsonObject(tally.items)) return false;
  const { items } = tally;
  const isListed = ([entry, list]: [string, unknown]) => entryPattern.test(entry) && Array.isArray(list);
  const [listed, indexes] = [new Set(Object.values(items).flat()), [...indexesOf(value).values()]];
  return Object.entries(items).every(isListed) && listed.size === indexes.length && indexes.every(listed.has, listed);
}

/** A value shows its total exactly, or rounded to a JavaScript number. */
function showsTotal(value: unknown, total: bigint): boolean {
  return amountOfValue(value) === total || value === valueOfAmount(total);
}

/** The first index of each item. */
function indexesOf(array: readonly unknown[]): Map<string, number> {
  const indexes = new Map<string, number>();
  for (const [index, key] of array.map(canonicalStoredJson).entries()) if (!indexes.has(key)) indexes.set(key, index);
  return indexes;
}

/** Records the difference between the value before an edit and after it. */
export function tallyAfterEdit(before: TalliedValue, value: unknown, edit: TalliedEdit): Tally {
  const { continues, hasSkippedChange, skipped = [], writeId } = edit;
  const { tally } = before;
  // Generations order a run. A merge copies a tally into the other sides of a conflict, whose generations may be lower.
  const last = Object.keys(tally.runs).find(
    (entry) => generationOfWrite(entry) < generationOfWrite(writeId) && continues?.(splitFieldWriteId(entry)[0]),
  );
  const own = last === undefined ? writeId : `${writeId}~${runOf(last)}`;
  const { amount = 0n, isChanged, items } = differenceOf(before, value, own);
  // An edit of another field continues the run too, because the writer's next edit can continue only this one.
  if (last === undefined && !isChanged && !hasSkippedChange) return { ...tally, items };
  const runs = { ...tally.runs, [own]: formatAmount(amount + amountOf(last && tally.runs[last])) };
  if (last !== undefined) delete runs[last];
  for (const each of skipped) runs[each] = `@${runOf(writeId)}`;
  return withOldRunsFolded({ ...tally, runs, items });
}

function differenceOf(
  { tally, value: before }: TalliedValue,
  value: unknown,
  own: FieldWriteId,
): Pick<Tally, 'items'> & { readonly isChanged: boolean; readonly amount?: bigint } {
  if (!Array.isArray(value)) {
    const total = totalOf(tally);
    return showsTotal(value, total)
      ? { isChanged: false }
      : { isChanged: true, amount: amountOfCounter(value) - total };
  }
  const [keys, indexes] = [(before as readonly unknown[]).map(canonicalStoredJson), indexesOf(value)];
  const [had, moved] = [new Set(keys), keys.map((key) => indexes.get(key))];
  const kept = Object.entries(tally.items ?? {}).map(
    ([entry, list]) => [entry, list.flatMap((index) => moved[index] ?? [])] as const,
  );
  const added = [...indexes].flatMap(([key, index]) => (had.has(key) ? [] : [index]));
  const items = Object.fromEntries([...kept, [own, added] as const].filter(([, list]) => list.length > 0));
  return { items, isChanged: canonicalStoredJson(before) !== canonicalStoredJson(value) };
}

/** Runs of one generation are folded together or not at all. So any number of concurrent edits of one revision can be joined. */
function withOldRunsFolded(tally: Tally): Tally {
  const generations = Object.keys(tally.runs).map(generationOfWrite);
  return generations.length > runsMax ? foldedThrough(tally, generations.sort((a, b) => b - a)[runsKept]! - 1) : tally;
}

function foldedThrough(tally: Tally, generation: number): Tally {
  if (generation === 0) return tally;
  const [through, former] = tally.folded ?? [0, 0];
  const kept: Record<FieldWriteId, number | string> = {};
  let [checksum, start] = [former, amountOf(tally.start)];
  for (const [entry, stored] of Object.entries(tally.runs)) {
    if (generationOfWrite(entry) > generation) kept[entry] = stored;
    else {
      checksum = (checksum + Number.parseInt(runOf(splitFieldWriteId(entry)[0]), 16)) % checksumModulus;
      start += amountOf(stored);
    }
  }
  return { ...tally, start: formatAmount(start), folded: [Math.max(through, generation), checksum], runs: kept };
}

/** A side of a join, with a test for the edits that its revision is known to come from. */
export interface TalliedSide extends TalliedValue {
  readonly hasSeen: (writeId: FieldWriteId) => boolean;
}

/** The value that has the edits of both. Undefined when the tallies cannot be compared (invariant 2). */
export function joinTallies(one: TalliedSide, other: TalliedSide): TalliedValue | undefined {
  const generation = Math.max(one.tally.folded?.[0] ?? 0, other.tally.folded?.[0] ?? 0);
  const a = { ...one, tally: foldedThrough(one.tally, generation) };
  const b = { ...other, tally: foldedThrough(other.tally, generation) };
  const pastOf = ({ base, folded, start }: Tally) => `${base} ${folded} ${amountOf(start)}`;
  if (pastOf(a.tally) !== pastOf(b.tally)) return undefined;
  const [ofA, ofB] = [newerRunsOf(a, b), newerRunsOf(b, a)];
  if (ofA === undefined || ofB === undefined) return undefined;
  if (ofA.length === 0 || ofB.length === 0) return ofB.length === 0 ? a : b;
  const [runs, replaced] = [{ ...a.tally.runs }, entriesByRun(a.tally)];
  for (const entry of ofB) {
    delete runs[replaced.get(runOf(entry)) ?? entry];
    runs[entry] = b.tally.runs[entry]!;
  }
  const tally = withOldRunsFolded({ ...a.tally, runs });
  if (!Array.isArray(a.value)) return { tally, value: counterValueOf(tally) };
  const { items, value } = joinItems(a, b);
  return { tally: { ...tally, items }, value };
}

/**
 * The entries of `side` with edits that `other` lacks. Undefined when the two disagree about an edit. That happens when two nodes got
 * edits of PouchDB in different portions, so that one of them took several edits for one edit.
 */
function newerRunsOf({ tally }: TalliedSide, other: TalliedSide): FieldWriteId[] | undefined {
  const known = entriesByRun(other.tally);
  const newer: FieldWriteId[] = [];
  for (const [entry, stored] of Object.entries(tally.runs)) {
    const lead = generationOfWrite(entry) - generationOfWrite(known.get(runOf(entry)) ?? '0');
    if (lead === 0 && other.tally.runs[entry] !== stored) return undefined;
    if (lead > 0 && other.hasSeen(entry)) return undefined;
    if (lead > 0) newer.push(entry);
  }
  return newer;
}

/** For each edit, the items that it has added, by their canonical JSON. */
type Additions = ReadonlyMap<FieldWriteId, ReadonlyMap<string, unknown>>;

function additionsOf({ tally, value }: TalliedValue): Additions {
  const keyed = (value as readonly unknown[]).map((item) => [canonicalStoredJson(item), item] as const);
  assert(tally.items, 'a tally is checked against its set before a join');
  const entries = Object.entries(tally.items);
  return new Map(entries.map(([entry, indexes]) => [entry, new Map(indexes.map((index) => keyed[index]!))]));
}

/** An addition stays unless the other side has seen it and lacks it. Items stand in the order of the edits that added them. */
function joinItems(a: TalliedValue, b: TalliedValue): Pick<Tally, 'items'> & { readonly value: unknown[] } {
  const [ofA, ofB] = [a, b].map((side) => ({ additions: additionsOf(side), runs: entriesByRun(side.tally) }));
  const surviving = new Map([...survivingAdditions(ofA!, ofB!), ...survivingAdditions(ofB!, ofA!)]);
  const entries = [...surviving.keys()].sort((x, y) => generationOfWrite(x) - generationOfWrite(y) || (x < y ? -1 : 1));
  const value: unknown[] = [];
  const indexes = new Map<string, number>();
  const indexOf = ([key, item]: readonly [string, unknown]) => {
    if (!indexes.has(key)) indexes.set(key, value.push(item) - 1);
    return indexes.get(key)!;
  };
  return { items: Object.fromEntries(entries.map((entry) => [entry, surviving.get(entry)!.map(indexOf)])), value };
}

interface SetSide {
  readonly additions: Additions;
  readonly runs: ReadonlyMap<string, FieldWriteId>;
}

function survivingAdditions(side: SetSide, other: SetSide) {
  return [...side.additions].flatMap(([entry, added]) => {
    const run = runOf(entry);
    // A tally does not list its base and its folded runs. Both sides have seen those.
    const isSeen = !side.runs.has(run) || generationOfWrite(other.runs.get(run) ?? '0') >= generationOfWrite(entry);
    const items = [...added].filter(([key]) => !isSeen || other.additions.get(entry)?.has(key));
    return items.length > 0 ? [[entry, items] as const] : [];
  });
}
