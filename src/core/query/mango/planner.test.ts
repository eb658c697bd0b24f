import { Buffer } from 'node:buffer';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { loadCollationTable } from '../../../server/indexes/thread/collation.ts';
import { canonicalJson } from '../../document/json/canonical-json.ts';
import { parseFieldPath, valueAtFieldPath } from '../../document/json/field-paths.ts';
import type { JsonObject } from '../../document/json/json-values.ts';
import { compareCodeUnits } from '../code-units.ts';
import { compareCollated, compareCollatedWithTieBreak } from '../collation.ts';
import { compileSelector } from '../selector.ts';
import { SortKeyEncoder } from '../sort-key.ts';
import { TextCollationEncoder } from '../text-collation.ts';
import { type FieldValueIntervals, selectorIntervalsForField } from './intervals.ts';
import type { IndexKeyRange } from './key-ranges.ts';
import { normalizeSelector } from './normal-selector.ts';
import {
  type IndexScan,
  type MangoIndex,
  planQuery,
  type QueryPlannerInput,
  suggestIndexFieldsForQuery,
} from './planner.ts';

const collation = new TextCollationEncoder(loadCollationTable());
const collatedKeys = new SortKeyEncoder(collation);

type Document = JsonObject & { readonly _id: string };

function index(...fields: string[]): MangoIndex {
  return { design: `_design/${fields.join('-')}`, name: 'i', fields, filter: undefined };
}

function wanted(selector: JsonObject, more: Partial<QueryPlannerInput> = {}): QueryPlannerInput {
  return { selector: normalizeSelector(selector), sort: [], descending: false, useIndex: undefined, ...more };
}

/** Whether a key is in a range. A key that begins with an end of the range belongs to it. */
function isWithin(key: readonly unknown[], { high, low }: IndexKeyRange, sortKeys: SortKeyEncoder): boolean {
  const compare = (end: readonly unknown[]) => {
    const [own, ends] = [key.slice(0, end.length), end].map((each) => sortKeys.encode(each).subarray(0, -1));
    return Buffer.compare(own!, ends!);
  };
  return compare(low) >= 0 && compare(high) <= 0;
}

function idsOfScan({ index: { fields }, ranges }: IndexScan, documents: readonly Document[]): string[] {
  const sortKeys = new SortKeyEncoder(collation, fields.indexOf('_id'));
  const rows = documents.flatMap((document) => {
    const key = fields.map((field) => valueAtFieldPath(document, parseFieldPath(field)));
    return key.includes(undefined) ? [] : [{ id: document._id, key }];
  });
  return ranges.flatMap((range) => rows.filter(({ key }) => isWithin(key, range, sortKeys)).map(({ id }) => id));
}

function isAmong(id: string, intervals: FieldValueIntervals): boolean {
  const compare = (a: unknown, b: unknown) =>
    typeof a === 'string' && typeof b === 'string' ? compareCodeUnits(a, b) : compareCollatedWithTieBreak(a, b);
  return intervals.some(({ high, low }) => compare(id, low) >= 0 && (high === undefined || compare(id, high) <= 0));
}

function candidates(
  query: QueryPlannerInput,
  indexes: readonly MangoIndex[],
  documents: readonly Document[],
): string[] {
  const plan = planQuery(query, indexes);
  switch (plan?.kind) {
    case 'index':
      return idsOfScan(plan, documents);
    case 'union':
      return [...new Set(plan.scans.flatMap((scan) => idsOfScan(scan, documents)))];
    case 'documents':
      return documents.map(({ _id }) => _id).filter((id) => isAmong(id, plan.ids));
    default:
      return [];
  }
}

const texts = fc.constantFrom('', 'a', 'a\u0000', 'é', 'e\u0301');
/** Few values, so that documents often match. */
const scalar = fc.oneof(fc.constantFrom(null, true, 1, 2), texts);
const value = fc.oneof(
  { weight: 3, arbitrary: scalar },
  fc.array(scalar, { maxLength: 2 }),
  fc.dictionary(fc.constantFrom('x', 'é', '10'), scalar, { maxKeys: 2 }),
);
const ids = fc.constantFrom('a', 'B', 'b', 'bc', 'é', '😀', '\uffee');
const documentsArbitrary = fc
  .uniqueArray(
    fc.record({ _id: ids, a: value, b: value, c: fc.record({ d: value }) }, { requiredKeys: ['_id', 'a'] }),
    { selector: ({ _id }) => _id, maxLength: 7 },
  )
  // Documents are normalised, as in the store.
  .map((documents) => documents.map((each) => JSON.parse(canonicalJson(each, 9)) as Document));
const condition = fc.oneof(
  fc.tuple(fc.constantFrom('$eq', '$ne', '$lt', '$lte', '$gt', '$gte'), value),
  fc.tuple(fc.constantFrom('$in', '$nin'), fc.array(value, { maxLength: 3 })),
  fc.tuple(fc.constant('$exists'), fc.boolean()),
  fc.tuple(fc.constant('$beginsWith'), texts),
  fc.tuple(fc.constant('$regex'), fc.constantFrom('a', '^b')),
  fc.tuple(fc.constant('$type'), fc.constantFrom('null', 'boolean', 'number', 'string', 'array', 'object')),
  fc.tuple(fc.constant('$mod'), fc.constant([2, 1])),
  fc.tuple(fc.constant('$size'), fc.nat({ max: 2 })),
  fc.tuple(fc.constant('$all'), fc.array(scalar, { minLength: 1, maxLength: 2 })),
  fc.tuple(fc.constantFrom('$elemMatch', '$allMatch'), fc.record({ $gt: scalar })),
);
const onField = fc
  .tuple(fc.constantFrom('a', 'b', 'c.d', 'a', '_id'), fc.array(condition, { minLength: 1, maxLength: 2 }))
  .map(([field, conditions]): JsonObject => ({ [field]: Object.fromEntries(conditions) }));
const { selector: selectors } = fc.letrec<{ selector: JsonObject }>((tie) => ({
  selector: fc.oneof(
    { maxDepth: 3, withCrossShrink: true },
    { weight: 3, arbitrary: onField },
    fc.array(tie('selector'), { minLength: 1, maxLength: 3 }).map((list) => ({ $and: list })),
    fc.array(tie('selector'), { minLength: 1, maxLength: 3 }).map((list) => ({ $or: list })),
    fc.array(tie('selector'), { minLength: 1, maxLength: 2 }).map((list) => ({ $nor: list })),
    tie('selector').map((inner) => ({ $not: inner })),
  ),
}));
const indexesArbitrary = fc.subarray([
  index('a'),
  index('b'),
  index('a', 'b'),
  index('b', 'a'),
  index('c.d', 'a'),
  index('_id'),
  index('a', '_id'),
]);

describe('a normal selector', () => {
  it('matches what the selector matches', async () => {
    await fc.assert(
      fc.property(selectors, documentsArbitrary, (selector, documents) => {
        const matching = (each: JsonObject) => documents.filter(compileSelector(each));
        expect(matching(normalizeSelector(selector))).toEqual(matching(selector));
      }),
      { numRuns: 1_000 },
    );
  });

  it.each([
    [{ a: 1 }, { a: { $eq: 1 } }],
    [{ a: { b: 1, c: 2 } }, { $and: [{ 'a.b': { $eq: 1 } }, { 'a.c': { $eq: 2 } }] }],
    [{ $not: { a: { $gt: 1 } } }, { a: { $lte: 1 } }],
    [{ $nor: [{ a: 1 }, { b: { $regex: 'x' } }] }, { $and: [{ a: { $ne: 1 } }, { b: { $not: { $regex: 'x' } } }] }],
    [{}, {}],
  ])('of %j is %j, as in CouchDB', (selector, normal) => {
    expect(normalizeSelector(selector)).toEqual(normal);
  });

  it('refuses an operator without a field', () => {
    expect(() => normalizeSelector({ $gt: 1 })).toThrow('missing a field name');
  });
});

describe('a plan', () => {
  it('finds every document that a look at all of them finds', async () => {
    await fc.assert(
      fc.property(selectors, documentsArbitrary, indexesArbitrary, (selector, documents, indexes) => {
        const found = candidates(wanted(selector), indexes, documents);
        const matching = documents.filter(compileSelector(selector)).map(({ _id }) => _id);
        expect(matching.filter((id) => !found.includes(id))).toEqual([]);
        expect(new Set(found).size).toBe(found.length);
      }),
      { numRuns: 3_000 },
    );
  });

  it('reads all texts with a prefix, in the order of a node and in that of a device', () => {
    // The first and last characters of the collation, marks, characters without weight, and halves of contractions.
    const ends = ['', ...'z\uffff\ufffe\u{10ffff}\u0301\u0338\u0000\u200d\u00b7\u0e40\u4e00'];
    const missed: string[] = [];
    for (let code = 0x20; code < 0x7f; code++) {
      const prefix = `a${String.fromCharCode(code)}`;
      const { high, low } = selectorIntervalsForField({ a: { $beginsWith: prefix } }, 'a', 'collated')[0]!;
      const isRead = (text: string) =>
        isWithin([text], { low: [low], high: [high] }, collatedKeys) &&
        compareCollated(low, text) <= 0 &&
        compareCollated(text, high) <= 0;
      missed.push(...ends.flatMap((one) => ends.map((other) => prefix + one + other)).filter((text) => !isRead(text)));
      expect(isRead('b'), prefix).toBe(false);
    }
    expect(missed).toEqual([]);
  });

  const planOf = (selector: JsonObject, indexes: readonly MangoIndex[], more: Partial<QueryPlannerInput> = {}) => {
    const plan = planQuery(wanted(selector, more), indexes);
    return plan?.kind === 'index' ? { design: plan.index.design, ranges: plan.ranges } : plan;
  };
  const [a, b, ab] = [index('a'), index('b'), index('a', 'b')];

  it('reads several places for $in, and all arrays, which may have one of them inside', () => {
    expect(planOf({ a: { $in: [3, 1] } }, [a])).toEqual({
      design: '_design/a',
      ranges: [
        { low: [1], high: [1] },
        { low: [3], high: [3] },
        { low: [[]], high: [{}] },
      ],
    });
  });

  it('bounds a field behind those with one value', () => {
    const ranges = [{ low: [1, 5], high: [1] }];
    expect(planOf({ a: 1, b: { $gte: 5 } }, [a, b, ab])).toEqual({ design: '_design/a-b', ranges });
  });

  it('joins two indexes for alternatives, where each has one', () => {
    const either = { $or: [{ a: 1 }, { b: 2 }] };
    const scans = [
      { index: a, ranges: [{ low: [1], high: [1] }] },
      { index: b, ranges: [{ low: [2], high: [2] }] },
    ];
    expect(planOf(either, [a, b])).toEqual({ kind: 'union', scans });
    expect(planOf(either, [a])).toMatchObject({ kind: 'documents' });
  });

  it('needs no index for what contradicts itself', () => {
    expect(planOf({ a: { $gt: 5, $lt: 3 } }, [a])).toEqual({ kind: 'nothing' });
    expect(planOf({ $or: [] }, [])).toEqual({ kind: 'nothing' });
  });

  it('sorts by an index alone, behind fields with one value', () => {
    expect(planOf({ a: 1 }, [a, b], { sort: ['b'] })).toMatchObject({ design: '_design/b' });
    expect(planOf({ a: 1 }, [a, ab], { sort: ['b'] })).toMatchObject({ design: '_design/a-b' });
    expect(planOf({ a: { $gt: 1 } }, [a, ab], { sort: ['b'] })).toBeUndefined();
  });

  it('takes an index with a filter only when it is named', () => {
    const partial: MangoIndex = { ...a, design: '_design/partial', filter: { b: { $eq: 1 } } };
    expect(planOf({ a: 1 }, [partial])).toMatchObject({ kind: 'documents' });
    const useIndex = { design: '_design/partial' };
    expect(planOf({ a: 1 }, [a, partial], { useIndex })).toMatchObject(useIndex);
  });

  it('reads everything rather than sort thousands of values or plan hundreds of alternatives', () => {
    const many = Array.from({ length: 10_001 }, (_, number) => number);
    expect(planOf({ a: { $in: many } }, [a])).toMatchObject({ ranges: [{ low: [], high: [] }] });
    const alternatives = many.slice(0, 101).map((number) => (number % 2 === 0 ? { a: number } : { b: number }));
    expect(planOf({ $or: alternatives.slice(1) }, [a, b])).toMatchObject({ kind: 'union' });
    expect(planOf({ $or: alternatives }, [a, b])).toMatchObject({ kind: 'documents' });
  });

  it('reads documents that are named by their names', () => {
    const selector = { _id: { $in: ['y', 'x'] }, a: { $gt: 1 } };
    const ids = ['x', 'y'].map((id) => ({ low: id, high: id }));
    expect(planOf(selector, [a])).toEqual({ kind: 'documents', ids });
    expect(planOf(selector, [a], { sort: ['a'] })).toMatchObject({ design: '_design/a' });
  });

  it('does not take an index that lacks documents which match', () => {
    expect(planOf({ a: 1 }, [ab])).toMatchObject({ kind: 'documents' });
    expect(planOf({ a: { $exists: false } }, [a])).toMatchObject({ kind: 'documents' });
  });

  it.each([
    [{ a: 1, b: { $gt: 1 }, c: { $ne: 1 } }, [], [['a', 'b']]],
    [{ a: 1 }, ['b'], [['a', 'b']]],
    [{ $or: [{ a: 1 }, { b: 2 }] }, [], [['a'], ['b']]],
    [{ a: { $ne: 1 } }, [], []],
  ])('names for %j, sorted by %j, the missing indexes %j', (selector, sort, fields) => {
    expect(suggestIndexFieldsForQuery({ selector: normalizeSelector(selector), sort })).toEqual(fields);
  });
});
