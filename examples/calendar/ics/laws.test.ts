import ICAL from 'ical.js';
import { expect, test } from 'vitest';
import { addDays, addMinutes, convert, endsOf, minutesBetween } from '../events/times.ts';
import { block, fileOf, imported, occurrencesOf, period } from './test-files.ts';
import { writeIcs } from './write.ts';

const seeds = Array.from({ length: 40 }, (_, index) => index + 1);
const zones = [
  block(
    'VTIMEZONE',
    'TZID:Europe/Berlin',
    period('STANDARD', '+0200', '+0100', '10;BYDAY=-1SU'),
    period('DAYLIGHT', '+0100', '+0200', '3;BYDAY=-1SU'),
  ),
  block(
    'VTIMEZONE',
    'TZID:EST',
    period('STANDARD', '-0400', '-0500', '11;BYDAY=1SU'),
    period('DAYLIGHT', '-0500', '-0400', '3;BYDAY=2SU'),
  ),
];
const rules = [
  'DAILY;INTERVAL=13',
  'DAILY;BYDAY=SA,SU;BYMONTH=3,10',
  'WEEKLY',
  'WEEKLY;INTERVAL=2;BYDAY=SA,SU;WKST=SU',
  'WEEKLY;INTERVAL=3;BYDAY=MO,SU',
  'MONTHLY;INTERVAL=2',
  'MONTHLY;BYMONTHDAY=31',
  'MONTHLY;BYMONTHDAY=1,-1',
  'MONTHLY;BYDAY=-1SA',
  'MONTHLY;BYDAY=SA;BYSETPOS=2',
  'MONTHLY;BYDAY=MO,TU,WE,TH,FR;BYSETPOS=-1',
  'YEARLY;BYMONTH=3,10;BYDAY=4SA',
];
const oddLines = ['X-APPLE-STRUCTURED-LOCATION;X-TITLE=Lane 4\r\nTown:geo:52,0', 'ATTENDEE;CN="Ann', 'CREATED:soon'];
const digits = (time: string) => time.replace(/[-:]/g, '') + (time.includes('T') ? '00' : '');

function diceOf(seed: number) {
  let state = seed * 7919;
  return <T>(choices: readonly T[]): T => {
    state = (state * 48271) % 2147483647;
    return choices[Math.floor((state / 2147483647) * choices.length)]!;
  };
}

function startsOf(rule: string, from: string): readonly string[] {
  const times = ICAL.Recur.fromString(`FREQ=${rule}`).iterator(ICAL.Time.fromDateString(from));
  return Array.from({ length: 5 }, () => times.next().toString());
}

/** A series and later versions of its occurrences. Each title ends with the length in minutes. */
function randomSeries(seed: number) {
  const pick = diceOf(seed);
  const kind = pick([';VALUE=DATE', '', 'Z', ';TZID=Europe/Berlin', ';TZID=Europe/Berlin', ';TZID=EST']);
  const clocks = kind === ';VALUE=DATE' ? [''] : ['T00:00', 'T09:15', 'T22:00', 'T23:30'];
  const zone = { ';TZID=EST': 'America/New_York', ';TZID=Europe/Berlin': 'Europe/Berlin', Z: 'UTC' }[kind];
  const inUtc = (time: string) => convert(time, { from: zone, to: 'UTC' });
  const line = (name: string, time: string) =>
    kind === 'Z' ? `${name}:${digits(time)}Z` : `${name}${kind}:${digits(time)}`;
  const eventAt = (start: string, title: string, ...more: string[]) => {
    const minutes = pick(kind === ';VALUE=DATE' ? [1440, 2880] : [0, 45, 480, 1440]);
    const end = convert(addMinutes(inUtc(start), minutes), { from: 'UTC', to: zone });
    const length = pick([line('DTEND', end), `DURATION:PT${minutes}M`]);
    return block('VEVENT', 'UID:a,b\\;c', line('DTSTART', start), length, `SUMMARY:${title} ${minutes}`, ...more);
  };
  const [rule, clock] = [pick(rules), pick(clocks)];
  const from = addDays('2027-02-20', pick([0, 1, 7, 8, 16, 28, 217, 238]));
  const times = startsOf(rule, startsOf(rule, from)[1]!).map((day) => day + clock);
  const until = digits(inUtc(times[4]!)) + (zone ? 'Z' : '');
  const isRefused = clock !== '' && pick([true, false, false, false, false, false]);
  const rest =
    pick(['', ';COUNT=9', `;UNTIL=${until}`]) +
    (isRefused ? pick([';BYHOUR=18', ';BYMINUTE=5,15', ';RSCALE=COPTIC']) : '');
  const series = eventAt(
    times[0]!,
    'Usual',
    `RRULE:FREQ=${rule}${rest}`,
    ...pick([[], [line('EXDATE', times[1]!)]]),
    ...pick([
      [],
      [line('RDATE', `2027-12-28${clock}`)],
      [line('RDATE', addDays(times[4]!.slice(0, 10), 1) + pick(clocks))],
    ]),
    'SEQUENCE:1',
  );
  const changeOf = (usual: string, sequence: number) =>
    eventAt(
      addDays(usual.slice(0, 10), pick([-3, 0, 2])) + pick(clocks),
      `Version${sequence}`,
      line('RECURRENCE-ID', usual),
      `SEQUENCE:${sequence}`,
      pick(['STATUS:CANCELLED', 'STATUS:CONFIRMED', 'STATUS:TENTATIVE']),
    );
  const changed = times.slice(2, pick([2, 3, 4]));
  const outdated = [eventAt(times[1]!, 'Old', 'RRULE:FREQ=DAILY'), ...changed.map((time) => changeOf(time, 2))];
  return { pick, isRefused, outdated, latest: [series, ...changed.map((time) => changeOf(time, 3))] };
}

/** ical.js gives the starts. The titles give the lengths, because ical.js adds a length on the clock. */
function expansionOf(file: string): readonly string[] {
  const [series, ...exceptions] = ICAL.Component.fromString(file).getAllSubcomponents('vevent');
  const event = new ICAL.Event(series, { exceptions });
  const found = new Set<string>();
  const times = event.iterator();
  for (let time = times.next(); time && time.toString() < '2028-02'; time = times.next()) {
    const { item, startDate } = event.getOccurrenceDetails(time);
    const start = startDate.convertToZone(ICAL.Timezone.utcTimezone).toString().slice(0, 16);
    if (item.component.getFirstPropertyValue('status') !== 'CANCELLED') found.add(`${start} ${item.summary}`);
  }
  return [...found].filter((each) => each < '2028').sort();
}

function shown(events: Parameters<typeof occurrencesOf>[0]): readonly string[] {
  return occurrencesOf(events)
    .map(({ local, title }) => {
      const [start, end] = endsOf(local);
      return `${start} ${title.split(' ')[0]} ${minutesBetween(start, end) + (local.includes('T') ? 0 : 1440)}`;
    })
    .sort();
}

test.each(seeds)(
  'random series %i has the occurrences that ical.js finds or is named, and its export changes nothing',
  async (seed) => {
    const { pick, isRefused, latest } = randomSeries(seed);
    const file = fileOf(...zones, ...latest);
    const { events, remarks } = await imported([file.replace('SEQUENCE:1', `$&\r\n${pick(oddLines)}`)]);
    expect(remarks, file).toMatchObject(isRefused ? [{ cause: 'rule' }] : []);
    expect(shown(events), file).toEqual(isRefused ? [] : expansionOf(file));
    const written = writeIcs(events);
    expect(shown((await imported([written])).events), written).toEqual(shown(events));
    expect((await imported([written], events)).writes, written).toEqual(new Map());
  },
);

test.each(seeds.filter((seed) => !randomSeries(seed).isRefused))(
  'mails about random series %i give its latest version, in any order',
  async (seed) => {
    const { pick, outdated, latest } = randomSeries(seed);
    const mails: string[] = [];
    for (const event of [...outdated, ...latest, pick(latest)])
      mails.splice(pick([...mails.keys(), mails.length]), 0, fileOf(...zones, event));
    expect(shown((await imported(mails)).events), mails.join('\n')).toEqual(expansionOf(fileOf(...zones, ...latest)));
  },
);
