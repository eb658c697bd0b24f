import { expect, test } from 'vitest';
import { TercetError } from '../../../core/errors/errors.ts';
import {
  booleanQueryParameter,
  booleanQueryParameterDefaultTrue,
  decodePercentEncoding,
  integerQueryParameter,
  jsonQueryParameter,
  mergeQueryParameters,
  parseQueryString,
  queryParametersOfBody,
} from './query-parameters.ts';

test.each([
  ['', []],
  [
    'a=1&b=2',
    [
      ['a', '1'],
      ['b', '2'],
    ],
  ],
  ['a', [['a', '']]],
  ['a=b=c', [['a', 'b=c']]],
  ['&&a=1&', [['a', '1']]],
  ['k=%22x%2Fy%22', [['k', '"x/y"']]],
  ['name=J%C3%B6rg+M', [['name', 'Jörg M']]],
  ['a=1&a=2', [['a', '2']]],
  ['__proto__=1', [['__proto__', '1']]],
])('the query %j is read as %j', (text, expected) => {
  expect([...parseQueryString(text)]).toEqual(expected);
});

test.each(['%', '%2', '%ZZ', '100%'])('%j is text that no browser would encode', (text) => {
  expect(decodePercentEncoding(text)).toBe(text);
});

test.each(['%ff', 'a%C3'])('the broken percent-encoding %j is a bad request', (text) => {
  expect(() => decodePercentEncoding(text)).toThrow(TercetError);
  expect(() => parseQueryString(`a=${text}`)).toThrow('invalid percent-encoding');
});

test('a flag is true, false or an error, and absent means false', () => {
  const query = parseQueryString('yes=true&no=false&odd=1');
  expect([
    booleanQueryParameter(query, 'yes'),
    booleanQueryParameter(query, 'no'),
    booleanQueryParameter(query, 'absent'),
  ]).toEqual([true, false, false]);
  expect(booleanQueryParameterDefaultTrue(query, 'absent')).toBe(true);
  expect(() => booleanQueryParameter(query, 'odd')).toThrow('Invalid boolean parameter: "1"');
});

test.each(['-1', 'abc', '1.5', '', '1e3', '99999999999999999999'])('%j is no count', (text) => {
  expect(() => integerQueryParameter(parseQueryString(`limit=${text}`), 'limit')).toThrow('query_parse_error');
});

test('a count is a whole number from 0 up, or absent', () => {
  const query = parseQueryString('limit=0&skip=17');
  expect([
    integerQueryParameter(query, 'limit'),
    integerQueryParameter(query, 'skip'),
    integerQueryParameter(query, 'absent'),
  ]).toEqual([0, 17, undefined]);
});

test('JSON parameters are parsed, and a name is given for one that is not JSON', () => {
  const query = parseQueryString('startkey=%22a%22&endkey=a');
  expect(jsonQueryParameter(query, 'startkey')).toBe('a');
  expect(jsonQueryParameter(query, 'absent')).toBeUndefined();
  expect(() => jsonQueryParameter(query, 'endkey')).toThrow(
    'JSON parameter: endkey: line 1, column 1: a text stands in double quotes',
  );
});

test('a body stands for the query it would be in a URL', () => {
  const body = { limit: 5, startkey: 'a', include_docs: true, style: 'all_docs', keys: ['x'], endkey: null };
  const query = mergeQueryParameters(queryParametersOfBody(body), parseQueryString('limit=1&skip=2'));
  expect([
    integerQueryParameter(query, 'limit'),
    integerQueryParameter(query, 'skip'),
    booleanQueryParameter(query, 'include_docs'),
  ]).toEqual([1, 2, true]);
  expect([jsonQueryParameter(query, 'startkey'), jsonQueryParameter(query, 'keys'), query.get('style')]).toEqual([
    'a',
    ['x'],
    'all_docs',
  ]);
  expect(query.get('endkey')).toBe('null');
  expect(queryParametersOfBody({ limit: null }).size).toBe(0);
});
