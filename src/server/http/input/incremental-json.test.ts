import * as fc from 'fast-check';
import { expect, it, vi } from 'vitest';
import { canonicalJson, canonicalJsonChunks } from '../../../core/document/json/canonical-json.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { keysInSourceOrder } from '../../../core/document/json/json-values.ts';
import { jsonParseChunkBytes, parseJsonIncrementally } from './incremental-json.ts';
import { parseLargeRequestJson, parseRequestJson } from './request-json.ts';

const depthMax = 20;
const rules = { depthMax, tenant: 'user:anna', admit: () => undefined } as const;
const long = 'x'.repeat(100_000);
const items = Array.from({ length: 12 }, (_, number) => ({ _id: `é${number}`, value: number / 3, long }));

async function outcome(read: () => unknown): Promise<object> {
  try {
    return { value: await read() };
  } catch (error) {
    return { error: (error as Error).message };
  }
}

/** Checks that reading in parts gives the same result as reading the whole, also for errors and their places. */
async function expectSame(text: string): Promise<void> {
  const bytes = Buffer.from(text);
  const whole = await outcome(() => parseRequestJson(bytes, depthMax));
  expect(await outcome(() => parseLargeRequestJson(bytes, rules))).toEqual(whole);
}

const docs = JSON.stringify(items);
const members = items.map((item) => `"${item._id}": ${JSON.stringify(item)}`).join(' ,\n');
const lines = JSON.stringify(items, undefined, 2);

it.each([
  ['one long array', `{"new_edits":false,"docs":${docs},"w":[0]}`],
  ['several, in lines', `\ufeff{"docs": ${lines} ,\r\n"more":${lines}, "__proto__": ${docs}}`],
  ['a name that comes twice', `{"docs":${docs},"docs":[1]}`],
  ['arrays in an array', `[${docs},${docs}]`],
  ['a number that JavaScript would change', `{"docs":${docs.slice(0, -1)},{"n":12345678901234567890}]}`],
  ['nothing behind the last comma', `{"docs":${lines.slice(0, -2)},\n]}`],
  ['two commas', `{"docs":[${docs.slice(1, -1)},,${docs.slice(1)}}`],
  ['an end in the middle of an item', `{"docs":${lines.slice(0, -200)}`],
  ['an end between two items', `{"docs":${lines.slice(0, -2)}`],
  ['no end of the whole', `{"docs":${lines}`],
  ['no end behind a byte-order mark', `\ufeff{"docs":${lines}`],
  ['another end', `{"docs":${docs.slice(0, -1)}}]`],
  ['a fault in the middle', `{"docs":${lines.replace('"_id": "é7"', "'_id': 1")}}`],
  ['a fault behind it', `{"docs":${lines},\n new_edits: false}`],
  ['many members', `{${members}}`],
  ['members that come twice, around an array', `{${members}, "__proto__":{"a":1}, "docs":${docs}, ${members},"é3":1}`],
  ['two commas between members', `{${members},,${members}}`],
  ['nothing behind the last member', `{${members},}`],
  ['a fault in a member far behind', `{${members},"a":[nope]}`],
  ['too deep a place', `{"docs":${docs.slice(0, -1)},${'['.repeat(depthMax)}${']'.repeat(depthMax)}]}`],
])('reads in parts what it reads as a whole: %s', async (_, text) => {
  await expectSame(text);
});

it('reads in parts what it reads as a whole, wherever something is missing or too much', async () => {
  const text = `{"docs":${lines},"new_edits":false}`;
  const places = [...text.matchAll(/[[\]{},:"]/g)].map(({ index }) => index);
  const change = fc.tuple(fc.constantFrom(...places), fc.constantFrom('', ',', '"', ']', '}', '[', '{', ' 1 '));
  await fc.assert(
    fc.property(change, async ([at, put]) => {
      const bytes = Buffer.from(text.slice(0, at) + put + text.slice(at + 1));
      const whole = await outcome(() => parseRequestJson(bytes, depthMax));
      const inParts = await outcome(() => parseLargeRequestJson(bytes, rules));
      expect('value' in whole ? inParts : Object.keys(inParts)).toEqual('value' in whole ? whole : ['error']);
    }),
    { numRuns: 30 },
  );
}, 30_000);

it.each([
  ['an array', `{"docs":${docs}}`],
  ['many members', `{${members}}`],
  ['an array deep inside', `[{"a":{"b":[${'{},'.repeat(400_000)}1]}}]`],
  ['a string', `"${'é'.repeat(600_000)}"`],
])('lets others through between the parts of %s', (_, text) => {
  const parse = vi.spyOn(JSON, 'parse');
  const steps = [...parseJsonIncrementally(Buffer.from(text), depthMax)].length;
  const longest = Math.max(...parse.mock.calls.map(([part]) => part.length));
  parse.mockRestore();
  expect(steps).toBeGreaterThan(15);
  expect(longest).toBeLessThan(3 * jsonParseChunkBytes);
});

it('keeps the order of very many attachments, although JavaScript sorts names that are numbers', async () => {
  const names = Array.from({ length: 20_000 }, (_, number) => String(20_000 - number));
  const text = `{"_attachments":{${names.map((name) => `"${name}":{"follows":true}`)}}}`;
  const { _attachments } = (await parseLargeRequestJson(Buffer.from(text), rules)) as { _attachments: object };
  expect(keysInSourceOrder(_attachments)).toEqual(names);
});

it.each([
  ['UTF-16', Buffer.from(`\ufeff["${'a😀'.repeat(100_000)}"]`, 'utf16le'), undefined],
  ['Latin-1', Buffer.from(lines, 'latin1'), 'application/json; charset=latin1'],
  ['Latin-1 without its name', Buffer.from(`[\n"${long}",\n${lines}]`, 'latin1'), undefined],
])('reads %s in parts as it reads it as a whole', async (_, bytes, contentType) => {
  const whole = await outcome(() => parseRequestJson(bytes, depthMax, contentType));
  expect(await outcome(() => parseLargeRequestJson(bytes, { ...rules, contentType }))).toEqual(whole);
});

it('reads and writes any nesting of long and short values in parts as it does at once', async () => {
  const text = fc
    .tuple(fc.string({ unit: 'binary', minLength: 1 }), fc.constantFrom('', '"', '\\', '\u0001', '\ud83d'))
    .map((pieces) => pieces.join('').repeat(70_000).slice(0, 70_000));
  const wide = fc.nat(9).map((step) => {
    return Object.fromEntries(Array.from({ length: 9_000 }, (_, at) => [`${(at * 7_919) % 9_001}n`, at * step]));
  });
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.oneof(fc.jsonValue({ maxDepth: 2 }), text, wide),
      fc.array(tie('value'), { maxLength: 3 }),
      fc.dictionary(fc.oneof(fc.string(), text), tie('value'), { maxKeys: 3 }),
    ),
  }));
  await fc.assert(
    fc.property(value, async (sent) => {
      const bytes = Buffer.from(JSON.stringify({ sent }));
      const read = (await parseLargeRequestJson(bytes, rules)) as JsonObject;
      expect(JSON.stringify(read) === JSON.stringify(parseRequestJson(bytes, depthMax))).toBe(true);
      const written = [...canonicalJsonChunks(read, ['sent'], depthMax)].join('');
      expect(written === canonicalJson({ sent }, depthMax)).toBe(true);
    }),
    { numRuns: 25 },
  );
}, 30_000);
