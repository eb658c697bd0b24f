import { expect, it } from 'vitest';
import type { JsonObject } from '../json/json-values.ts';
import { diffDocumentFields } from './field-differences.ts';

it('names the innermost fields that differ, and no equal ones', () => {
  const same = { empty: {}, list: [{ a: 1 }] };
  const found = diffDocumentFields({ o: { x: 0 } }, [
    { same, o: { x: 1 }, p: {} },
    { same, o: {}, p: 1 },
  ]);
  const value = (value: unknown) => ({ kind: 'value', value });
  expect([...found]).toEqual([
    { path: ['o', 'x'], before: value(0), values: [value(1), { kind: 'missing' }] },
    { path: ['p'], before: { kind: 'missing' }, values: [value({}), value(1)] },
  ]);
});

it('does not read a value again for each object around it', () => {
  const readsAtDepth = (depth: number) => {
    let reads = 0;
    const nested = (value: number) => {
      let object: JsonObject = {
        get value() {
          reads += 1;
          return value;
        },
      };
      for (let level = 0; level < depth; level++) object = { inner: object };
      return object;
    };
    expect([...diffDocumentFields({}, [nested(1), nested(2)])]).toHaveLength(1);
    return reads;
  };
  expect(readsAtDepth(200)).toBe(readsAtDepth(0));
});
