import { expect, test } from 'vitest';
import { parseFieldPath, withFields } from './field-paths.ts';

const document = JSON.parse('{"a":{"b":1,"c":[5,6]},"x.y":2,"__proto__":{"z":3},"$z":4}');

test.each([
  [['a.b'], '{"a":{"b":1}}'],
  [['a.b', 'a.c', 'none', 'a.none.x'], '{"a":{"b":1,"c":[5,6]}}'],
  [['x\\.y'], '{"x.y":2}'],
  [['\\$z'], '{"$z":4}'],
  [['__proto__.z'], '{"__proto__":{"z":3}}'],
  [['a', 'a.b'], '{"a":{"b":1,"c":[5,6]}}'],
])('of the fields %j a document has %s', (fields, expected) => {
  expect(JSON.stringify(withFields(document, fields.map(parseFieldPath)))).toBe(expected);
});
