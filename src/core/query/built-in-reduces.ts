/**
 * CouchDB's built-in reduce functions (`_sum`, `_count`, `_stats` and others), which the index thread runs for views.
 */

import type { JsonObject } from '../document/json/json-values.ts';
import { failure } from '../errors/errors.ts';
import { compareCollatedWithTieBreak } from './collation.ts';

export interface ReduceInputRow {
  readonly id: string;
  readonly key: unknown;
  readonly value: unknown;
}

/**
 * Reduces rows, and reductions of rows: a query combines the reductions of several parts of an index. Reductions are JSON. Rows
 * and reductions come in the order of their keys.
 */
export interface ViewReducer {
  /** Identifies the function in stored indexes, so it must never change. */
  readonly name: string;
  reduce(rows: readonly ReduceInputRow[]): unknown;
  rereduce(reductions: readonly unknown[]): unknown;
  /** Converts a reduction into the value for the client. Without it, the client gets the reduction itself. */
  readonly finish?: (reduction: unknown) => unknown;
}

/** Undefined: there is no such function. As in CouchDB, text after the name is ignored. */
export function findBuiltInReducer(source: string): ViewReducer | undefined {
  const [name = ''] = /^_[a-z]+(?:_[a-z0-9]+)*/.exec(source) ?? [];
  const rank = /^_(top|bottom)_([1-9]\d{0,5})$/.exec(name);
  if (rank !== null) return ranking(name, Number(rank[2]), rank[1] === 'top' ? -1 : 1);
  return builtIn.find((reducer) => source.startsWith(reducer.name));
}

const count: ViewReducer = {
  name: '_count',
  reduce: (rows) => rows.length,
  rereduce: (reductions) => reductions.reduce<number>((sum, one) => sum + (one as number), 0),
};

const first: ViewReducer = {
  name: '_first',
  reduce: (rows) => [rows[0]?.value],
  rereduce: (reductions) => reductions[0],
  finish: (reduction) => (reduction as readonly unknown[])[0],
};

const last: ViewReducer = {
  ...first,
  name: '_last',
  reduce: (rows) => [rows.at(-1)?.value],
  rereduce: (all) => all.at(-1),
};

/** Distinct values, the greatest or the least of them first. */
function ranking(name: string, length: number, direction: 1 | -1): ViewReducer {
  const ranked = (values: readonly unknown[]) =>
    values
      .toSorted((a, b) => direction * compareCollatedWithTieBreak(a, b))
      .filter((value, at, all) => at === 0 || compareCollatedWithTieBreak(value, all[at - 1]) !== 0)
      .slice(0, length);
  return {
    name,
    reduce: (rows) => ranked(rows.map(({ value }) => value)),
    rereduce: (reductions) => ranked(reductions.flat()),
  };
}

// --- _sum

const notSummable =
  'The _sum function requires that map values be numbers, arrays of numbers, or objects. Objects cannot be mixed with other data structures. Objects can be arbitrarily nested, provided that the values for all fields are themselves numbers, arrays of numbers, or objects.';
/** A larger reduction must be at most half as long as its input. Otherwise every query would carry whole documents. */
const reductionBytesMin = 4_906;

type Summable = number | readonly number[] | { readonly [name: string]: Summable };

/** Values that cannot be added. The client gets `errorValue` in place of the sum. */
class SumFault extends Error {
  readonly errorValue: object;

  constructor(errorValue: object) {
    super(notSummable);
    this.errorValue = errorValue;
  }
}

const sum: ViewReducer = { name: '_sum', reduce: (rows) => total(rows.map(({ value }) => value)), rereduce: total };

function total(values: readonly unknown[]): unknown {
  try {
    const added = values.reduce<Summable>((subtotal, value) => sumOf(subtotal, value), 0);
    return overflowErrorOf(values, added) ?? added;
  } catch (fault) {
    if (fault instanceof SumFault) return fault.errorValue;
    throw fault;
  }
}

function sumOf(subtotal: Summable, value: unknown): Summable {
  if (typeof value === 'number') {
    if (typeof subtotal === 'number') return subtotal + value;
    if (isList(subtotal)) return sumOfLists(subtotal, [value]);
  } else if (isList(value)) {
    return sumOfLists(isList(subtotal) ? subtotal : typeof subtotal === 'number' ? [subtotal] : refuse(value), value);
  } else if (typeof value === 'object' && value !== null) {
    const fields = value as JsonObject;
    if (fields.error === 'builtin_reduce_error') throw new SumFault(fields);
    if (subtotal === 0) return fields as Summable;
    if (typeof subtotal === 'object' && !isList(subtotal)) return sumOfObjects(subtotal, fields);
  }
  return refuse(value);
}

function sumOfLists(subtotal: readonly number[], values: readonly unknown[]): readonly number[] {
  const length = Math.max(subtotal.length, values.length);
  return Array.from({ length }, (_, at) => {
    const value = values[at] ?? 0;
    return typeof value === 'number' ? (subtotal[at] ?? 0) + value : refuse(values);
  });
}

function sumOfObjects(subtotal: { readonly [name: string]: Summable }, values: JsonObject): Summable {
  const names = [...new Set([...Object.keys(subtotal), ...Object.keys(values)])].sort();
  return Object.fromEntries(
    names.map((name) => [name, name in values ? sumOf(subtotal[name] ?? 0, values[name]) : subtotal[name]!]),
  );
}

function isList(value: unknown): value is readonly number[] {
  return Array.isArray(value);
}

function refuse(value: unknown): never {
  throw new SumFault({ error: 'builtin_reduce_error', reason: notSummable, caused_by: value });
}

/** The error in place of a reduction that is hardly shorter than its input. */
function overflowErrorOf(values: readonly unknown[], reduction: unknown): object | undefined {
  const bytes = JSON.stringify(reduction)?.length ?? 0;
  if (bytes <= reductionBytesMin) return undefined;
  const bytesBefore = JSON.stringify(values).length;
  if (bytes * 2 <= bytesBefore) return undefined;
  const reason = `Reduce output must shrink more rapidly: input size: ${bytesBefore} output size: ${bytes}`;
  return { error: 'builtin_reduce_error', reason };
}

// --- _stats

interface Stats {
  readonly sum: number;
  readonly count: number;
  readonly min: number;
  readonly max: number;
  readonly sumsqr: number;
}

const statNames = ['sum', 'count', 'min', 'max', 'sumsqr'] as const;

const stats: ViewReducer = {
  name: '_stats',
  reduce: (rows) => rows.map(({ value }) => statsOf(value)).reduce(joinStats),
  rereduce: (reductions) => (reductions as readonly (Stats | readonly Stats[])[]).reduce(joinStats),
};

/** Statistics of a number, or of each item of a list. An object that has the five fields already is taken as it is. */
function statsOf(value: unknown): Stats | readonly Stats[] {
  if (typeof value === 'number') return { sum: value, count: 1, min: value, max: value, sumsqr: value * value };
  if (Array.isArray(value)) return value.map((item) => statsOf(item) as Stats);
  if (typeof value !== 'object' || value === null)
    throw invalidStatsInput(`non-numeric _stats input: ${JSON.stringify(value)}`);
  const fields = value as JsonObject;
  for (const name of statNames) {
    if (!(name in fields)) {
      throw invalidStatsInput(`user _stats input missing required field ${name} (${JSON.stringify(value)})`);
    }
    if (typeof fields[name] !== 'number')
      throw invalidStatsInput(`non-numeric _stats input received for ${name}: ${JSON.stringify(fields[name])}`);
  }
  return fields as unknown as Stats;
}

function joinStats(one: Stats | readonly Stats[], other: Stats | readonly Stats[]): Stats | readonly Stats[] {
  if (Array.isArray(one) && Array.isArray(other) && one.length === other.length)
    return one.map((item, at) => joinStats(item, other[at]) as Stats);
  if (Array.isArray(one) || Array.isArray(other)) throw invalidStatsInput('_stats input of different lengths');
  const [a, b] = [one as Stats, other as Stats];
  return {
    sum: a.sum + b.sum,
    count: a.count + b.count,
    min: Math.min(a.min, b.min),
    max: Math.max(a.max, b.max),
    sumsqr: a.sumsqr + b.sumsqr,
  };
}

function invalidStatsInput(reason: string) {
  return failure('invalid_value', reason);
}

// --- _approx_count_distinct

/** 2,048 registers give an estimate within about two percent. */
const registerBits = 11;
const registers = 1 << registerBits;

/**
 * HyperLogLog: a hash of each key selects a register, which keeps the longest run of zeros in the rest of such a hash. A few
 * keys use few registers, so a reduction lists only those in use.
 */
type Registers = Readonly<Record<string, number>>;

const distinct: ViewReducer = {
  name: '_approx_count_distinct',
  reduce: (rows) => rows.map(({ key }) => registerOf(JSON.stringify(key))).reduce<Registers>(joinRegisters, {}),
  rereduce: (reductions) => (reductions as readonly Registers[]).reduce(joinRegisters, {}),
  finish: (reduction) => estimate(reduction as Registers),
};

function registerOf(text: string): Registers {
  const [high, low] = hashOf(text);
  return { [high >>> (32 - registerBits)]: Math.clz32(low) + 1 };
}

function joinRegisters(one: Registers, other: Registers): Registers {
  const joined: Record<string, number> = { ...one };
  for (const [name, run] of Object.entries(other)) joined[name] = Math.max(run, joined[name] ?? 0);
  return joined;
}

function estimate(used: Registers): number {
  const runs = Object.values(used);
  const empty = registers - runs.length;
  const inverse = runs.reduce((subtotal, run) => subtotal + 2 ** -run, empty);
  const raw = ((0.7213 / (1 + 1.079 / registers)) * registers * registers) / inverse;
  // For few keys the number of empty registers gives a better estimate.
  return Math.round(raw <= 2.5 * registers && empty > 0 ? registers * Math.log(registers / empty) : raw);
}

/** Two independent halves of 32 bits, well mixed: FNV-1a with another start for each, and the last steps of MurmurHash. */
function hashOf(text: string): readonly [number, number] {
  let [high, low] = [0x811c9dc5, 0x9747b28c];
  for (let at = 0; at < text.length; at++) {
    const unit = text.charCodeAt(at);
    high = Math.imul(high ^ unit, 0x01000193);
    low = Math.imul(low ^ unit, 0x85ebca6b) ^ (low >>> 15);
  }
  return [mixBits(high), mixBits(low)];
}

function mixBits(hash: number): number {
  let bits = hash;
  bits = Math.imul(bits ^ (bits >>> 16), 0x85ebca6b);
  bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2ae35);
  return (bits ^ (bits >>> 16)) >>> 0;
}

const builtIn: readonly ViewReducer[] = [count, sum, stats, distinct, first, last];
