import fc from 'fast-check';
import { expect, it } from 'vitest';
import { canonicalStoredJson } from '../json/canonical-json.ts';
import { valueAtFieldPath } from '../json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../json/json-values.ts';
import { findStoredFields } from '../json/stored-json-fields.ts';
import { findKeptOldField } from './kept-old-fields.ts';

type Path = readonly string[];

const names = fc.constantFrom('a', 'b', '","', '\\', '}é\n');
const primitives = fc.oneof(names, fc.constantFrom(null, false, 1, [], [{ a: '[' }, [1, 2]]));
const objectsOf = (values: fc.Arbitrary<unknown>) => fc.dictionary(names, values, { noNullPrototype: true });
const documents = objectsOf(fc.oneof(primitives, objectsOf(fc.oneof(primitives, objectsOf(primitives)))));
const patterns = fc.array(fc.oneof(names, fc.constant('*')), { minLength: 1, maxLength: 3 });

function pathsIn(value: unknown, [first, ...below]: Path): Path[] {
  if (first === undefined) return [[]];
  const matching = Object.entries(isJsonObject(value) ? value : {}).filter(([name]) => [name, '*'].includes(first));
  return matching.flatMap(([name, inner]) => pathsIn(inner, below).map((rest) => [name, ...rest]));
}

const textAt = (document: JsonObject, path: Path) => {
  const value = valueAtFieldPath(document, path);
  return value === undefined ? undefined : canonicalStoredJson(value);
};

it('finds the same fields in stored JSON as in its parsed value', () => {
  fc.assert(
    fc.property(documents, fc.array(patterns), fc.nat(9), (document, wanted, countMax) => {
      const json = canonicalStoredJson(document);
      const fieldsAt = (pattern: Path) =>
        pathsIn(JSON.parse(json), pattern).map((path) => ({ path, text: textAt(document, path) }));
      expect(findStoredFields(json, wanted, countMax)).toEqual(wanted.map((each) => fieldsAt(each).slice(0, countMax)));
    }),
    { numRuns: 1_000 },
  );
});

it('finds a kept old field exactly if a field that it fills gets another value', () => {
  const rules = fc.array(fc.record({ from: patterns, to: patterns }), { maxLength: 3 });
  fc.assert(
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
            return `${own}` === `${others}` && textAt(after, old) !== textAt(after, written);
          }),
        ),
      );
      const bodies = { before: canonicalStoredJson(before), after: canonicalStoredJson(after) };
      expect(findKeptOldField(bodies, moves) !== undefined).toBe(hides);
    }),
    { numRuns: 2_000 },
  );
});
