import { expect, test } from 'vitest';
import { restoreMangoIndexFieldOrder } from './index-field-order.ts';
import { canonicalJson } from './json/canonical-json.ts';

function told(body: object): string {
  return Buffer.from(restoreMangoIndexFieldOrder(Buffer.from(canonicalJson(body, 9)))).toString();
}

function view(...fields: string[]): object {
  return { map: { fields: Object.fromEntries(fields.map((field) => [field, 'asc'])) }, options: { def: { fields } } };
}

test('the fields of an index are told in the order in which it sorts', () => {
  const views = { first: view('b', '10', 'a'), second: view('a', 'b', '10'), third: view('a', '10', 'b') };
  const text = told({ language: 'query', views, note: '"map":{"fields":{"10":"asc"}}' });
  expect(text.match(/(?<="map":\{"fields":\{)[^}]*/g)).toEqual([
    '"b":"asc","10":"asc","a":"asc"',
    '"a":"asc","b":"asc","10":"asc"',
    '"a":"asc","10":"asc","b":"asc"',
  ]);
  expect(JSON.parse(text).views).toEqual(views);
});

test.each([
  [{ language: 'query', views: { one: { map: { fields: { b: 'asc', a: 'asc' } } } } }],
  [{ language: 'query', views: { one: { ...view('b', 'a'), options: { def: { fields: ['b', 'c'] } } } } }],
  [{ language: 'query' }],
  [{ language: 'query', views: [{}, null, 3] }],
  [{ language: 'javascript', views: { one: { map: 'function () {}' } } }],
])('%j is told as it is stored', (body) => {
  expect(told(body)).toBe(canonicalJson(body, 9));
});
