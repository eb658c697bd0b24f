import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { parseRestoreTime } from './restore-time.ts';

/** It is 6 January in Berlin already. */
const nowMs = Date.parse('2027-01-05T23:30:00Z');
const parse = (text: string) => parseRestoreTime(text, nowMs, 'Europe/Berlin');

test.each([
  ['2027-01-05T09:30Z', '2027-01-05T09:30:00.000Z'],
  ['2027-01-05t09:30:12,3456z', '2027-01-05T09:30:12.345Z'],
  [' 2027-01-05  18:30+09:00 ', '2027-01-05T09:30:00.000Z'],
  ['2027-01-05 04:00:00 -0530', '2027-01-05T09:30:00.000Z'],
  ['2027-01-05 9:30 UTC', '2027-01-05T09:30:00.000Z'],
  ['2027-01-05 10:30', '2027-01-05T09:30:00.000Z'],
  ['2026-07-05T10:30', '2026-07-05T08:30:00.000Z'],
  ['2026-10-25 03:00', '2026-10-25T02:00:00.000Z'],
  ['0:10', '2027-01-05T23:10:00.000Z'],
  ['14:02Z', '2027-01-05T14:02:00.000Z'],
  ['10m ago', '2027-01-05T23:20:00.000Z'],
  ['1h30m ago', '2027-01-05T22:00:00.000Z'],
  ['2 days 1.5 hours ago', '2027-01-03T22:00:00.000Z'],
  ['now', '2027-01-05T23:30:00.000Z'],
])('%j is %s', (text, expected) => {
  expect(new Date(parse(text).atMs).toISOString()).toBe(expected);
});

test('a time that depends on this machine says how it was read', () => {
  expect(parse('00:10').reading).toContain('2027-01-06T00:10:00+01:00 (local time in Europe/Berlin)');
  expect(parse('10m ago').reading).toContain('2027-01-05T23:20:00.000Z');
  expect(parse('2027-01-05T09:30Z').reading).toBeUndefined();
});

test.each([
  ['2026-02-30 10:00Z', 'calendar'],
  ['2026-13-01 10:00', 'calendar'],
  ['2026-01-01 24:00', 'calendar'],
  ['10:60', 'calendar'],
  ['2026-01-01 10:00+25:00', 'offset'],
  ['2026-03-29 02:30', 'did not exist in Europe/Berlin'],
  ['2026-10-25 02:30', '2026-10-25T02:30:00+02:00 or 2026-10-25T02:30:00+01:00'],
  ['14:02', 'future'],
  ['2026-01-01', 'time of day'],
  ['99999999999 weeks ago', '1970'],
  ...['', 'ago', '10m', '3 months ago', 'yesterday', '1402', '01/05/2027 10:00', '10:00 EST'].map((text) => [
    text,
    'is no time',
  ]),
])('%j is refused', (text, cause) => {
  expect(() => parse(text)).toThrow(cause);
});

test('the time of any point, as it is listed, means that very millisecond', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: nowMs }), (atMs) => parse(new Date(atMs).toISOString()).atMs === atMs),
  );
});
