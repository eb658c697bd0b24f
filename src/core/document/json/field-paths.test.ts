import { expect, test, vi } from 'vitest';
import { buildDocumentFromFieldPaths, parseFieldPath, projectDocumentFields } from './field-paths.ts';

const document = JSON.parse('{"a":{"b":1,"c":[5,6]},"x.y":2,"__proto__":{"z":3},"$z":4}');

test.each([
  [['a.b'], '{"a":{"b":1}}'],
  [['a.b', 'a.c', 'none', 'a.none.x'], '{"a":{"b":1,"c":[5,6]}}'],
  [['x\\.y'], '{"x.y":2}'],
  [['\\$z'], '{"$z":4}'],
  [['__proto__.z'], '{"__proto__":{"z":3}}'],
  [['a.c.0', 'a'], '{"a":{"b":1,"c":[5,6]}}'],
  [['a', 'a.b'], '{"a":{"b":1,"c":[5,6]}}'],
])('of the fields %j a document has %s', (fields, expected) => {
  expect(JSON.stringify(projectDocumentFields(document, fields.map(parseFieldPath)))).toBe(expected);
});

test('a document with many fields is built without a copy for each of them', () => {
  const fields = Array.from({ length: 100 }, (_, at) => [['a', `b${at}`], at] as const);
  const built = vi.spyOn(Object, 'fromEntries');
  const { a } = buildDocumentFromFieldPaths(fields);
  const copies = built.mock.calls.length;
  built.mockRestore();
  expect([Object.keys(a as object).length, copies]).toEqual([100, 2]);
});
