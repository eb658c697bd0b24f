import { expect, test } from 'vitest';
import { imported } from '../ics/test-files.ts';
import { writeIcs } from '../ics/write.ts';
import type { CalendarEvent } from './event.ts';
import { occurrencesWithin } from './occurrences.ts';
import { plainEventsOf, ruleAt, segmentsOf } from './segments.ts';
import { type Changes, change, remove, type Scope, scopesOf } from './series.ts';
import type { Days } from './times.ts';

const choir: CalendarEvent = {
  kind: 'event',
  title: 'Choir',
  when: '2027-03-01T20:00/2027-03-01T21:00',
  zone: 'Asia/Seoul',
  repeat: 'FREQ=WEEKLY;BYDAY=MO;COUNT=5',
  exceptions: { '2027-03-15': 'deleted', '2027-03-22': { title: 'Concert' } },
};

function seen(
  events: readonly CalendarEvent[],
  zone = 'Asia/Seoul',
  days: Days = ['2027-01-01', '2027-12-31'],
): string {
  return events
    .flatMap(segmentsOf)
    .map(({ event }) => event)
    .flatMap(occurrencesWithin(days, zone))
    .map(({ local, title }) => `${local.slice(5, 16)} ${title}`)
    .sort()
    .join(', ');
}

test('a series keeps the time of its zone when the clocks of the viewer change', () => {
  expect(seen([choir], 'America/New_York')).toBe(
    '03-01T06:00 Choir, 03-08T06:00 Choir, 03-22T07:00 Concert, 03-29T07:00 Choir',
  );
});

test('a series comes on the day that lacks its hour', () => {
  const night = { ...choir, zone: 'America/New_York', when: '2027-03-13T02:30/2027-03-13T04:00' };
  expect(seen([{ ...night, repeat: 'FREQ=DAILY;COUNT=3', exceptions: {} }], 'UTC')).toBe(
    '03-13T07:30 Choir, 03-14T07:30 Choir, 03-15T06:30 Choir',
  );
});

test('a start on another weekday than those of the rule is one of its times', () => {
  expect(seen([{ ...choir, repeat: 'FREQ=WEEKLY;BYDAY=TU,TH;COUNT=3', exceptions: {} }])).toBe(
    '03-01T20:00 Choir, 03-02T20:00 Choir, 03-04T20:00 Choir',
  );
});

test('a day shows what began earlier or was moved to it, but not what ended at its midnight', () => {
  const events: CalendarEvent[] = [
    { kind: 'event', title: 'Camp', when: '1990-05-20T10:00/1990-06-02T10:00', repeat: 'FREQ=YEARLY' },
    { kind: 'event', title: 'Party', when: '2027-05-31T20:00/2027-06-01T00:00' },
    { ...choir, exceptions: { '2027-03-08': { when: '2027-06-01T20:00/2027-06-01T21:00' } } },
  ];
  expect(seen(events, 'Asia/Seoul', ['2027-06-01', '2027-06-01'])).toBe('05-20T10:00 Camp, 06-01T20:00 Choir');
});

const earlier = { when: '2027-03-08T19:00/2027-03-08T20:00' };
const tuesday = { when: '2027-03-09T20:00/2027-03-09T21:00' };

test.each<[Scope, Changes, string]>([
  ['this', tuesday, '03-01T20:00 Choir, 03-09T20:00 Choir, 03-22T20:00 Concert, 03-29T20:00 Choir'],
  ['following', tuesday, '03-01T20:00 Choir, 03-09T20:00 Choir, 03-23T20:00 Concert, 03-30T20:00 Choir'],
  ['following', { repeat: '' }, '03-01T20:00 Choir, 03-08T20:00 Choir'],
  [
    'following',
    { repeat: 'FREQ=WEEKLY;BYDAY=TU;COUNT=5' },
    '03-01T20:00 Choir, 03-09T20:00 Choir, 03-23T20:00 Concert, 03-30T20:00 Choir',
  ],
  [
    'following',
    { repeat: 'FREQ=WEEKLY;BYDAY=MO,TH;COUNT=6' },
    '03-01T20:00 Choir, 03-08T20:00 Choir, 03-11T20:00 Choir, 03-18T20:00 Choir, 03-22T20:00 Concert, 03-25T20:00 Choir',
  ],
  [
    'following',
    { repeat: 'FREQ=MONTHLY;UNTIL=20270430' },
    '03-01T20:00 Choir, 03-08T20:00 Choir, 03-22T20:00 Concert, 04-08T20:00 Choir',
  ],
  ['all', { repeat: 'FREQ=WEEKLY;BYDAY=MO;COUNT=2' }, '03-01T20:00 Choir, 03-08T20:00 Choir'],
  ['all', earlier, '03-01T19:00 Choir, 03-08T19:00 Choir, 03-22T19:00 Concert, 03-29T19:00 Choir'],
  ['all', { title: 'Band' }, '03-01T20:00 Band, 03-08T20:00 Band, 03-22T20:00 Concert, 03-29T20:00 Band'],
  ['all', { repeat: 'FREQ=WEEKLY;BYDAY=MO;UNTIL=20270308' }, '03-01T20:00 Choir, 03-08T20:00 Choir'],
])('the second occurrence changes for "%s": %j', (scope, changes, expected) => {
  const edit = { event: choir, day: '2027-03-08', changes };
  expect(scopesOf(edit)).toContain(scope);
  expect(seen([{ ...choir, ...change(edit, scope) }])).toBe(expected);
});

test('a change for all reaches the exception at which it is made', () => {
  const fields = change({ event: choir, day: '2027-03-22', changes: { title: 'Band' } }, 'all');
  expect(seen([{ ...choir, ...fields }])).toContain('03-22T20:00 Band');
});

test('deleting the following occurrences deletes their exceptions, too', () => {
  const fields = remove({ event: choir, day: '2027-03-08', changes: {} }, 'following');
  expect(seen([{ ...choir, ...fields }])).toBe('03-01T20:00 Choir');
});

const edited = (event: CalendarEvent, day: string, changes: Changes, scope: Scope = 'following') => ({
  ...event,
  ...change({ event, day, changes }, scope),
});

test('changes that the end has not seen go into a file, and a person can delete their days', async () => {
  const cut = remove({ event: choir, day: '2027-03-08', changes: {} }, 'following');
  const changed = edited(edited(choir, '2027-03-15', { title: 'Band' }), '2027-03-22', { title: 'Gala' }, 'this');
  const series = { ...changed, ...cut };
  const expected = '03-01T20:00 Choir, 03-15T20:00 Band, 03-22T20:00 Gala';
  expect(seen([series])).toBe(expected);
  const file = writeIcs(new Map(plainEventsOf('choir', series)));
  expect(seen([...(await imported([file])).events.values()])).toBe(expected);
  expect(seen([edited(series, '2027-03-22', { title: 'Concert' }, 'this')])).toContain('Concert');
  const fields = remove({ event: series, day: '2027-03-15', changes: {} }, 'this');
  expect(seen([{ ...series, ...fields }])).toBe('03-01T20:00 Choir, 03-22T20:00 Gala');
});

test('the last day moves with its series, and a person then chooses it among the new days', () => {
  const moved = edited({ ...choir, repeat: 'FREQ=WEEKLY;BYDAY=MO;UNTIL=20270329' }, '2027-03-08', tuesday);
  expect(ruleAt(moved, '2027-03-08')).toBe('FREQ=WEEKLY;BYDAY=TU;UNTIL=20270330');
  const shorter = edited(moved, '2027-03-08', { repeat: 'FREQ=WEEKLY;BYDAY=TU;UNTIL=20270329' }, 'all');
  expect(ruleAt(shorter, '2027-03-01')).toBe('FREQ=WEEKLY;BYDAY=MO;UNTIL=20270329');
  expect(seen([shorter])).toBe('03-01T20:00 Choir, 03-09T20:00 Choir, 03-23T20:00 Concert');
});

test('a series that moves from the 31st comes in the shorter months, and its exceptions keep their month', () => {
  const rent: CalendarEvent = {
    kind: 'event',
    title: 'Rent',
    when: '2027-01-31T09:00/2027-01-31T10:00',
    repeat: 'FREQ=MONTHLY;UNTIL=20270531',
    exceptions: { '2027-03-31': { title: 'More' } },
  };
  expect(seen([edited(rent, '2027-01-31', { when: '2027-01-28T09:00/2027-01-28T10:00' }, 'all')])).toBe(
    '01-28T09:00 Rent, 02-28T09:00 Rent, 03-28T09:00 More, 04-28T09:00 Rent, 05-28T09:00 Rent',
  );
});

test('an added day behind the end of an imported rule outlasts changes of the series', () => {
  const event = { ...choir, repeat: 'FREQ=WEEKLY;UNTIL=20270308', exceptions: { '2027-03-22': {} } };
  expect(seen([edited(event, '2027-03-08', { title: 'Band' })])).toBe(
    '03-01T20:00 Choir, 03-08T20:00 Band, 03-22T20:00 Band',
  );
});

test('a changed series goes into a file with the same occurrences, and that file changes nothing here', async () => {
  const series = edited(edited(choir, '2027-03-08', tuesday), '2027-03-29', { title: 'Band' });
  const present = new Map(plainEventsOf('choir', series));
  const file = writeIcs(present);
  const expected = '03-01T20:00 Choir, 03-09T20:00 Choir, 03-23T20:00 Concert, 03-30T20:00 Band';
  expect(seen([series])).toBe(expected);
  expect(seen([...(await imported([file])).events.values()])).toBe(expected);
  expect((await imported([file], present)).writes.size).toBe(0);
});
