import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { canonicalJsonChunks } from './json/canonical-json.ts';
import { buildDocumentFromFieldPaths } from './json/field-paths.ts';
import { keysInSourceOrder } from './json/json-values.ts';
import { parseStoredJson } from './json/stored-json.ts';
import { applyPatch, parsePatch } from './patch.ts';

function patched(body: string, patch: string): string {
  const result = applyPatch(parseStoredJson(body), parsePatch(parseStoredJson(patch)));
  return [...canonicalJsonChunks(result, keysInSourceOrder(result), 100)].join('');
}

test('a patch changes the values at its paths, and no others', async () => {
  const path = fc.constantFrom('a', 'b', 'c.a', 'c.__proto__', 'c.d.a', 'c.d.0', 'constructor.a');
  const change = fc.tuple(fc.constantFrom('set', 'unset', 'increment'), fc.integer());
  const flatten = (value: unknown, at: string[] = []): [string, unknown][] =>
    typeof value === 'object'
      ? Object.entries(value!).flatMap(([name, inner]) => flatten(inner, [...at, name]))
      : [[at.join('.'), value]];
  await fc.assert(
    fc.property(fc.dictionary(path, fc.integer()), fc.dictionary(path, change), (values, changes) => {
      const model = new Map(Object.entries(values));
      const body = buildDocumentFromFieldPaths([...model].map(([at, value]) => [at.split('.'), value]));
      const patch = { set: {}, unset: [] as string[], increment: {} };
      for (const [at, [kind, value]] of Object.entries(changes)) {
        if (kind === 'unset') patch.unset.push(at);
        else Object.assign(patch[kind], { [at]: value });
        if (kind === 'unset') model.delete(at);
        else model.set(at, kind === 'set' ? value : (model.get(at) ?? 0) + value);
      }
      expect(new Map(flatten(JSON.parse(patched(JSON.stringify(body), JSON.stringify(patch)))))).toEqual(model);
    }),
  );
});

test.each([
  ['{"a":0.1,"b":0.10000000000000001}', '{"increment":{"a":0.2}}', '{"a":0.3,"b":0.10000000000000001}'],
  ['{"a":9007199254740992}', '{"increment":{"a":1}}', '{"a":9007199254740993}'],
  ['{"a":1e-30,"b":1e+300}', '{"increment":{"a":1e-30,"b":1e300}}', '{"a":2e-30,"b":2e+300}'],
  ['{"a":[1,{"b":1}]}', '{"set":{"a.0":null},"unset":["a.1.b"]}', '{"a":[null,{}]}'],
  ['{"a":null}', '{"unset":["a.b","c.d"]}', '{"a":null}'],
  ['{}', '{"set":{"a\\\\.b":1}}', '{"a.b":1}'],
])('%s with %s gives %s', (body, patch, result) => {
  expect(patched(body, patch)).toBe(result);
});

test.each([
  ['wrong_type', { increment: { text: 1 } }, { increment: { none: 1 } }, { increment: { big: 1e308 } }],
  [
    'wrong_type',
    { set: { 'text.a': 1 } },
    { set: { 'list.1': 1 } },
    { set: { 'list.length': 0 } },
    { unset: ['list.0'] },
  ],
  ['bad_request', null, [], { inc: {} }, { set: [] }, { unset: 'a' }, { unset: [1] }, { increment: { a: '1' } }],
  ['bad_request', { set: { _deleted: true } }, { unset: ['a..b'] }, { unset: ['a.b', 'a'] }, { unset: ['a', 'a.b'] }],
])('a patch that does not fit is refused with %s', (error, ...patches) => {
  for (const patch of patches)
    expect(() => patched('{"text":"1","none":null,"list":[1],"big":1e+308}', JSON.stringify(patch))).toThrow(error);
});
