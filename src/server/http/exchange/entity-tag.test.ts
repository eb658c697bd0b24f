import { expect, test } from 'vitest';
import { matchesEntityTag, parseEntityTag } from './entity-tag.ts';

test.each(['"1-a"', '1-a', ' "1-a" ', 'W/"1-a"', '"1-a-gzip"', 'W/"1-a-br"', '"1-a;gzip"'])(
  'the tag %j names the revision 1-a',
  (header) => {
    expect(parseEntityTag(header)).toBe('1-a');
    expect(matchesEntityTag(header, '"1-a"')).toBe(true);
    expect(matchesEntityTag(`"2-b", ${header}`, '"1-a"')).toBe(true);
    expect(matchesEntityTag(header, '"1-b"')).toBe(false);
  },
);

test('a star names every tag', () => {
  expect(matchesEntityTag('*', '"1-a"')).toBe(true);
});
