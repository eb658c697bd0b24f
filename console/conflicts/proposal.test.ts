import { expect, test } from 'vitest';
import { diffDocumentFields } from '../../src/core/document/merge/field-differences.ts';
import { documentRuleScope } from '../../src/core/document/merge/field-rules.ts';
import { applyChanges, equallyChangedTallies, isClash } from './proposal.ts';

test.each([
  ['changes of two fields', '{"a":1,"b":1}', ['{"a":2,"b":1}', '{"a":1,"b":2}'], '{"a":2,"b":2}', 0],
  ['a removal in an object', '{"o":{"a":1}}', ['{"o":{"a":1,"b":1}}', '{"o":{}}'], '{"o":{"b":1}}', 0],
  ['a clash of the losing sides', '{"a":1}', ['{"a":1}', '{"a":2}', '{"a":3}'], '{"a":2}', 1],
  ['a member called __proto__', '{}', ['{}', '{"__proto__":{"a":1}}'], '{"__proto__":{"a":1}}', 0],
])('proposes a merge for %s', (_, base, sides, merged, clashes) => {
  const found = [
    ...diffDocumentFields(
      JSON.parse(base),
      sides.map((side) => JSON.parse(side)),
    ),
  ];
  expect(JSON.stringify(applyChanges(JSON.parse(sides[0]!), found))).toBe(merged);
  expect(found.filter(isClash)).toHaveLength(clashes);
});

test('lists the counters and sets that all sides have changed alike, and no other field', () => {
  const scope = documentRuleScope({ '*': 'counter', labels: 'set', title: 'conflict' });
  const side = { votes: 4, poll: { yes: 1 }, labels: ['a'], title: 'new', untouched: 1 };
  const sides = [1, 2].map((differing) => ({ ...side, differing }));
  const found = [...equallyChangedTallies({ votes: 3, title: 'old', untouched: 1 }, sides, scope)];
  expect(found.map(({ path }) => path.join('.'))).toEqual(['votes', 'poll.yes', 'labels']);
  expect(applyChanges(structuredClone(sides[0]!), found)).toEqual(sides[0]);
});
