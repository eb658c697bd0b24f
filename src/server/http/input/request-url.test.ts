import { expect, test } from 'vitest';
import { formatUrlPath, parseDocumentPath, parseRequestUrl } from './request-url.ts';

test.each([
  ['/', [], ''],
  ['/db', ['db'], ''],
  ['/db/', ['db'], ''],
  ['/db/doc?rev=1-a', ['db', 'doc'], 'rev=1-a'],
  ['/?x', [], 'x'],
  ['/a%2Fb/c%2Fd', ['a/b', 'c/d'], ''],
  ['/db/..', ['db', '..'], ''],
  ['//db//doc', ['db', 'doc'], ''],
  ['//', [], ''],
  ['/db/doc/a//b', ['db', 'doc', 'a', '', 'b'], ''],
  ['/db/two+words/a+b%2Bc', ['db', 'two words', 'a b+c'], ''],
  ['/a+b', ['a+b'], ''],
  ['/db/100%/%ZZ%', ['db', '100%', '%ZZ%'], ''],
  ['/db/%E2%82%AC', ['db', '€'], ''],
  ['http://other:1/db/x?y', ['db', 'x'], 'y'],
  ['http://other', [], ''],
  ['*', [], ''],
])('the target %j has the segments %j and the query %j', (url, segments, query) => {
  expect(parseRequestUrl(url)).toEqual({ segments, query });
});

test.each(['/%FF', '/db/%E2%82', 'db'])('the target %j is a bad request', (url) => {
  expect(() => parseRequestUrl(url)).toThrow('bad_request');
});

test.each([
  [['a+b', 'c d', '1+1=2/3', '100%', 'é', '..']],
  [['db', '_design', 'x', 'a', '', 'b']],
  [['db', 'x', 'a', '']],
  [[]],
])('the path of %j is read as that', (segments) => {
  expect(parseRequestUrl(formatUrlPath(segments)).segments).toEqual(segments);
});

test.each([
  [['db', 'x'], 'x', undefined],
  [['db', 'x', 'a', 'b.txt'], 'x', 'a/b.txt'],
  [['db', '_design', 'x'], '_design/x', undefined],
  [['db', '_design', 'x', 'a.txt'], '_design/x', 'a.txt'],
  [['db', '_design/x', 'a.txt'], '_design/x', 'a.txt'],
  [['db', '_local', 'x'], '_local/x', undefined],
])('the segments %j name the document %j and the attachment %j', (segments, id, attachment) => {
  expect(parseDocumentPath(segments)).toEqual({ id, attachment });
});
