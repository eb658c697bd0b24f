import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { type IdScan, type StoredIdRange, scanIdsByCodeUnits } from './scan-ids.ts';

const compareBytes = (a: string, b: string) => Buffer.compare(Buffer.from(a), Buffer.from(b));

/** Scans a store that gives chunks of this many rows, and stops when it has `limit` ids. */
async function scan(ids: readonly string[], chunkRows: number, wanted: IdScan, limit = Number.POSITIVE_INFINITY) {
  const stored = ids.toSorted(compareBytes);
  const work = { ranges: 0, rows: 0 };
  async function* read({ from, to }: StoredIdRange) {
    expect(from.isWellFormed() && to?.isWellFormed() !== false).toBe(true);
    work.ranges += 1;
    const inside = stored.filter(
      (id) => compareBytes(from, id) <= 0 && (to === undefined || compareBytes(id, to) <= 0),
    );
    if (wanted.descending) inside.reverse();
    while (inside.length > 0) {
      const chunk = inside.splice(0, chunkRows).map((id) => ({ id }));
      work.rows += chunk.length;
      yield chunk;
    }
  }
  const found: string[] = [];
  for await (const rows of scanIdsByCodeUnits(read, wanted))
    if (found.push(...rows.map(({ id }) => id)) >= limit) break;
  return { found: found.slice(0, limit), ...work };
}

it('gives the ids between the ends by code units, wherever the chunks of the store end', async () => {
  const characters = [...'a\0\ud7ff\ue000\uffff\u{10000}\u{103ff}\u{10400}\u{10ffff}'];
  const id = fc.string({ unit: fc.constantFrom(...characters), minLength: 1, maxLength: 4 });
  const end = fc.oneof(id, fc.string({ unit: fc.constantFrom(...characters, '\ud800', '\udfff'), maxLength: 3 }));
  const wanted = fc.record({
    low: fc.option(end, { nil: '', freq: 3 }),
    high: fc.option(end, { nil: undefined, freq: 3 }),
    descending: fc.boolean(),
  });
  const ids = fc.uniqueArray(id, { maxLength: 60, size: 'max' });
  const property = fc.property(ids, fc.integer({ min: 1, max: 5 }), wanted, async (ids, chunkRows, wanted) => {
    const { descending, high, low } = wanted;
    const expected = ids.filter((each) => each >= low && (high === undefined || each <= high)).sort();
    expect((await scan(ids, chunkRows, wanted)).found).toEqual(descending ? expected.reverse() : expected);
  });
  await fc.assert(property, { numRuns: 1_000 });
});

const numbered = (name: (digits: string) => string) => Array.from({ length: 1_000 }, (_, n) => name(`${1_000 + n}`));

it.each([
  ['ordinary ids', numbered((digits) => `차${digits}`)],
  ['ids with a group each', numbered((digits) => `${digits}🍵`)],
])('reads %s as one range', async (_, ids) => {
  for (const descending of [false, true])
    expect(await scan(ids, 10, { low: '', high: undefined, descending })).toMatchObject({ ranges: 1, rows: 1_000 });
});

it('reads a few chunks for a page in the middle of a large group, and one row for one id', async () => {
  const ids = numbered((digits) => `🍵:${digits}`);
  const page = await scan(ids, 10, { low: ids[500]!, high: undefined, descending: false }, 10);
  expect(page).toMatchObject({ found: ids.slice(500, 510), rows: 30 });
  const one = await scan(ids, 10, { low: ids[500]!, high: ids[500], descending: false });
  expect(one).toEqual({ found: [ids[500]], ranges: 1, rows: 1 });
});
