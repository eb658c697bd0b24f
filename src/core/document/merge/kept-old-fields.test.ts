import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { canonicalStoredJson } from '../json/canonical-json.ts';
import type { JsonObject } from '../json/json-values.ts';
import { findStoredFields, mayHaveStoredField } from '../json/stored-json-fields.ts';
import { findKeptOldField } from './kept-old-fields.ts';

type Path = readonly string[];

const names = fc.constantFrom('a', '0', '","', '\\', '}é\n\ud800');
const primitives = fc.oneof(names, fc.constantFrom(null, false, 1, [], [{ a: '[' }, [1, 2]]));
const objectsOf = (values: fc.Arbitrary<unknown>) => fc.dictionary(names, values, { noNullPrototype: true });
const documents = objectsOf(fc.oneof(primitives, objectsOf(fc.oneof(primitives, objectsOf(primitives)))));
const patterns = fc.array(fc.oneof(names, fc.constant('*')), { minLength: 1, maxLength: 3 });

const membersOf = (value: unknown) => (typeof value === 'object' ? { ...value } : {}) as JsonObject;

function pathsIn(value: unknown, [first, ...below]: Path): Path[] {
  if (first === undefined) return [[]];
  const matching = Object.entries(membersOf(value)).filter(([name]) => [name, '*'].includes(first));
  return matching.flatMap(([name, inner]) => pathsIn(inner, below).map((rest) => [name, ...rest]));
}

const textAt = (document: JsonObject, path: Path) => {
  const value = path.reduce<unknown>((inner, name) => membersOf(inner)[name], document);
  return value === undefined ? undefined : canonicalStoredJson(value);
};

it('finds the same fields in stored JSON as in its parsed value', async () => {
  const unordered = (fields: readonly { readonly path: Path }[]) => new Set(fields);
  await fc.assert(
    fc.property(documents, fc.array(patterns), (document, wanted) => {
      const json = canonicalStoredJson(document);
      const fieldsAt = (pattern: Path) =>
        pathsIn(document, pattern).map((path) => ({ path, text: textAt(document, path) }));
      const { found, steps } = findStoredFields(json, wanted, Infinity);
      expect(found.map(unordered)).toEqual(wanted.map(fieldsAt).map(unordered));
      expect(wanted.filter((each) => !mayHaveStoredField(json, each)).flatMap(fieldsAt)).toEqual([]);
      expect(findStoredFields(json, wanted, steps)).toEqual({ found, steps });
      expect(findStoredFields(json, wanted, 2).found.flat().length).toBeLessThanOrEqual(2);
    }),
    { numRuns: 1_000 },
  );
});

it('finds a kept old field exactly if a field that it fills gets another value', async () => {
  const rules = fc.array(fc.record({ from: patterns, to: patterns }), { maxLength: 3 });
  await fc.assert(
    fc.property(documents, documents, rules, (before, changes, moves) => {
      const after = { ...before, ...changes };
      const isKept = (path: Path) => textAt(before, path) === textAt(after, path);
      const starred = (path: Path, pattern: Path) => path.filter((_, at) => pattern[at] === '*');
      const hides = moves.some(({ from, to }) =>
        pathsIn(after, from).some((old) =>
          pathsIn(after, to).some((written) => {
            const [own, others] = [starred(old, from), starred(written, to)];
            if (!isKept(old) || isKept(written)) return false;
            if (own.length !== others.length || `${from}` === `${to}`) return true;
            return `${own}` === `${others}`;
          }),
        ),
      );
      const kept = findKeptOldField(canonicalStoredJson(after), [canonicalStoredJson(before)], moves, () => {});
      expect(kept !== undefined).toBe(hides);
    }),
    { numRuns: 2_000 },
  );
});
