import * as fc from 'fast-check';
import { expect, it, onTestFinished } from 'vitest';
import {
  applyUpdate,
  createID,
  Doc,
  encodeStateAsUpdate,
  equalSnapshots,
  getItem,
  Item,
  snapshot,
  Map as YMap,
} from 'yjs';
import { fragmentYjsUpdates } from '../../core/document/text/split-updates.ts';
import { TimeSlicedYjsDoc } from './time-sliced-yjs-doc.ts';

const tenant = 'user:ann';

function take(text: TimeSlicedYjsDoc, update: Uint8Array): Promise<void> {
  return text.runExclusive(tenant, () => text.apply(fragmentYjsUpdates([update])!, { origin: undefined, tenant }));
}

function shown(doc: Doc) {
  return [doc.getText('text').toString(), doc.getMap('notes').toJSON()];
}

/** An editor that gets every change of the text. */
function listenTo({ doc }: TimeSlicedYjsDoc): Doc {
  const listener = new Doc();
  doc.on('update', (update: Uint8Array) => applyUpdate(listener, update));
  return listener;
}

const moves = fc.array(
  fc.record({
    who: fc.nat(2),
    kind: fc.constantFrom('type', 'type', 'delete', 'note', 'meet'),
    at: fc.nat(),
    words: fc.string({ minLength: 1, maxLength: 6 }),
    arrival: fc.nat(),
  }),
  { maxLength: 40, size: 'max' },
);

it('ends as Yjs does and tells of every change, in whatever order the edits come', () =>
  fc.assert(
    fc.property(moves, async (all) => {
      const people = [new Doc(), new Doc(), new Doc()];
      const sent: { readonly arrival: number; readonly update: Uint8Array }[] = [];
      for (const { arrival, at, kind, who, words } of all) {
        const doc = people[who]!;
        const text = doc.getText('text');
        const send = (update: Uint8Array) => sent.push({ arrival, update });
        doc.on('update', send);
        if (kind === 'type') text.insert(at % (text.length + 1), words);
        if (kind === 'delete' && text.length > 0) text.delete(at % text.length, words.length);
        if (kind === 'note') doc.getMap('notes').set(String(at % 2), new YMap([['words', words]]));
        if (kind === 'meet') applyUpdate(doc, encodeStateAsUpdate(people[at % 3]!));
        doc.off('update', send);
      }
      const [expected, text] = [new Doc(), new TimeSlicedYjsDoc()];
      const listener = listenTo(text);
      for (const doc of people) applyUpdate(expected, encodeStateAsUpdate(doc));
      await Promise.all(sent.sort((a, b) => a.arrival - b.arrival).map(({ update }) => take(text, update)));
      expect([shown(text.doc), shown(listener)]).toEqual([shown(expected), shown(expected)]);
      expect(equalSnapshots(snapshot(text.doc), snapshot(expected))).toBe(true);
    }),
  ));

/** Types more pieces at one place, and sets one key more often, than the text compares at once. */
function writeMuch(doc: Doc, at: number): void {
  doc.transact(() => {
    for (let count = 0; count < 1_100; count++) {
      doc.getText('text').insert(at + (count % 3), String(count % 10));
      doc.getMap('notes').set('0', count);
      doc.getMap('notes').set('1', count);
    }
  });
}

it('puts the pieces of returning editors where Yjs does, and Yjs passes few others for them', async () => {
  let passedMax = 0;
  const { integrate } = Item.prototype;
  let watched: Doc | undefined;
  Item.prototype.integrate = function (this: Item, transaction, known) {
    if (transaction.doc === watched) {
      const { client, clock } = this.id;
      const left = known > 0 ? getItem(watched.store, createID(client, clock + known - 1)) : this.left;
      let passed = 0;
      for (let other = left?.right; other && other !== this.right; other = other.right) passed++;
      passedMax = Math.max(passedMax, passed);
    }
    integrate.call(this, transaction, known);
  };
  onTestFinished(() => {
    Item.prototype.integrate = integrate;
  });
  const authors = fc.shuffledSubarray([1, 2, 3, 4], { minLength: 4 });
  await fc.assert(
    fc.property(authors, fc.nat(4), moves, async (ids, at, all) => {
      const [expected, text] = [new Doc(), new TimeSlicedYjsDoc()];
      const listener = listenTo(text);
      watched = text.doc;
      const send = (doc: Doc) => {
        applyUpdate(expected, encodeStateAsUpdate(doc));
        return take(text, encodeStateAsUpdate(doc));
      };
      const [busy, ...away] = ids.map((clientID) => Object.assign(new Doc(), { clientID })) as [Doc, ...Doc[]];
      away[0]!.getText('text').insert(0, 'base');
      for (const doc of [busy, ...away]) applyUpdate(doc, encodeStateAsUpdate(away[0]!));
      writeMuch(busy, at);
      await send(busy);
      for (const [place, doc] of away.entries()) doc.getText('text').insert(at, `<${place}>`);
      for (const { arrival, kind, who, words } of all) {
        const doc = away[who]!;
        if (kind === 'type') doc.getText('text').insert(arrival % 2 === 0 ? at : at + 3, words);
        if (kind === 'note') doc.getMap('notes').set(String(arrival % 2), words);
        if (kind === 'meet') applyUpdate(doc, encodeStateAsUpdate(away[arrival % 3]!));
        if (kind === 'delete') await send(doc);
      }
      for (const doc of away) await send(doc);
      expect([shown(text.doc), shown(listener)]).toEqual([shown(expected), shown(expected)]);
    }),
    { numRuns: 15 },
  );
  expect(passedMax).toBeLessThanOrEqual(1_000);
}, 30_000);

it('takes many pieces, and their deletion in one range, in small transactions', async () => {
  const doc = new Doc();
  for (let at = 0; at < 1_000; at++) doc.getText('text').insert(0, 'a');
  const text = new TimeSlicedYjsDoc();
  const listener = listenTo(text);
  const sizes: number[] = [];
  text.doc.on('update', ({ length }: Uint8Array) => sizes.push(length));
  await take(text, encodeStateAsUpdate(doc));
  expect(shown(listener)).toEqual(shown(doc));
  expect(sizes.splice(0).length).toBeGreaterThanOrEqual(10);
  doc.getText('text').delete(0, 1_000);
  await take(text, encodeStateAsUpdate(doc));
  expect(shown(listener)).toEqual(['', {}]);
  expect(sizes.length).toBeGreaterThanOrEqual(10);
});

it('counts the values of an edit once, however often it comes', async () => {
  const doc = new Doc();
  doc.getMap('notes').set('numbers', Array(1_000).fill(0));
  const text = new TimeSlicedYjsDoc();
  for (let round = 0; round < 3; round++) await take(text, encodeStateAsUpdate(doc));
  expect(Math.round(text.pieces / 1_000)).toBe(1);
});
