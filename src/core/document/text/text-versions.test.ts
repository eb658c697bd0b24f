import { expect, it } from 'vitest';
import { applyUpdate, type Doc, encodeStateAsUpdate } from 'yjs';
import { createEmptyYjsDoc } from './shared-text.ts';
import { addTextHistoryVersion, diffTextVersions, listTextVersions, textAtVersion } from './text-versions.ts';

function exchange(a: Doc, b: Doc): void {
  applyUpdate(a, encodeStateAsUpdate(b));
  applyUpdate(b, encodeStateAsUpdate(a));
}

function world() {
  const [node, ann, ben] = [createEmptyYjsDoc(), createEmptyYjsDoc(), createEmptyYjsDoc()];
  const names = new Map([
    [ann.clientID, 'Ann'],
    [ben.clientID, 'Ben'],
  ]);
  const add = (at: Doc, timeMs: number) =>
    addTextHistoryVersion(at, { by: [], timeMs, nameOf: (client) => names.get(client) });
  return { node, ann, ben, add };
}

it('says who changed what and when, also what is deleted by now', () => {
  const { add, ann, ben, node } = world();
  ann.getText('text').insert(0, 'Hello world');
  exchange(node, ann);
  add(node, 1);
  add(node, 2);
  exchange(node, ben);
  ben.getText('text').delete(5, 6);
  ben.getText('text').insert(5, '!');
  exchange(node, ben);
  expect(listTextVersions(node)).toEqual([
    { by: ['Ann'], timeMs: 1 },
    { by: [], timeMs: undefined },
  ]);
  add(node, 3);
  expect(listTextVersions(node)).toEqual([
    { by: ['Ann'], timeMs: 1 },
    { by: ['Ben'], timeMs: 3 },
  ]);
  expect([0, 1, 2].map((count) => textAtVersion(node, count))).toEqual(['', 'Hello world', 'Hello!']);
  expect(diffTextVersions(node, 1, 2)).toEqual([
    { text: 'Hello' },
    { text: ' world', change: 'removed' },
    { text: '!', change: 'added', by: 'Ben' },
  ]);
});

it('is one history when nodes that were cut off meet again', () => {
  const { add, ann, ben, node } = world();
  const other = createEmptyYjsDoc();
  ann.getText('text').insert(0, 'a');
  exchange(node, ann);
  ben.getText('text').insert(0, 'b');
  exchange(other, ben);
  add(node, 1);
  add(other, 2);
  exchange(node, other);
  expect(listTextVersions(node)).toEqual(listTextVersions(other));
  expect(listTextVersions(node).map(({ by }) => by)).toEqual([['Ann'], ['Ben']]);
  expect(textAtVersion(node, 1)).toBe('a');
  expect(textAtVersion(node, 2)).toHaveLength(2);
});

it('ignores what is no version', () => {
  const { node } = world();
  const whole = { by: [], client: 1, names: {}, timeMs: 3 };
  const scribbles = [
    'a scribble',
    null,
    7,
    { timeMs: 3 },
    { ...whole, edits: 'zz' },
    { ...whole, timeMs: 1e300, edits: 'AAA=' },
  ];
  node.getArray('history').push(scribbles);
  expect(listTextVersions(node).length).toBeLessThan(2);
});
