import { expect, test } from 'vitest';
import { block, fileOf, imported, occurrencesOf, period } from './test-files.ts';
import { writeIcs } from './write.ts';

const read = (file: string | Buffer) => imported([file]);

async function agendaOf(file: string | Buffer): Promise<readonly string[]> {
  const { events, remarks } = await read(file);
  expect(remarks.filter(({ cause }) => cause !== 'cancelled')).toEqual([]);
  return linesOf(events);
}

function linesOf(events: Parameters<typeof occurrencesOf>[0]): readonly string[] {
  return occurrencesOf(events)
    .map(({ local, title, note, reminders }) =>
      [local.replaceAll('2027-', ''), title, note, reminders?.join()].filter(Boolean).join(' | '),
    )
    .sort();
}

const google = fileOf(
  'X-WR-TIMEZONE:Asia/Seoul',
  block(
    'VEVENT',
    'DTSTART;TZID=Asia/Seoul:20270119T080000',
    'DTEND;TZID=Asia/Seoul:20270119T090000',
    'UID:swim',
    'RECURRENCE-ID;TZID=Asia/Seoul:20270118T070000',
    'SUMMARY:보강',
  ),
  block(
    'VEVENT',
    'DTSTART;TZID=Asia/Seoul:20270104T070000',
    'DTEND;TZID=Asia/Seoul:20270104T080000',
    'RRULE:FREQ=WEEKLY;WKST=SU;UNTIL=20270124T220000Z;BYDAY=MO',
    'EXDATE;TZID=Asia/Seoul:20270111T070000',
    'UID:swim',
    'SUMMARY:수영',
    block('VALARM', 'ACTION:DISPLAY', 'TRIGGER:-P0DT0H30M0S'),
  ),
  block(
    'VEVENT',
    'DTSTART:20270201T110000Z',
    'DURATION:PT1H',
    'UID:tea',
    'SUMMARY:Tea\\, cake\\; <b>',
    'DESCRIPTION:one\\nEND:VEV',
    ' ENT',
  ),
  block('VEVENT', 'DTSTART:20270202T110000Z', 'UID:off', 'STATUS:CANCELLED'),
);
const apple = fileOf(
  block(
    'VEVENT',
    'DTEND;VALUE=DATE:19900507',
    'DTSTART;VALUE=DATE:19900505',
    'RRULE:FREQ=YEARLY',
    'RDATE;VALUE=DATE:20270901',
    'SUMMARY:Fair',
    'UID:FAIR',
    'URL;VALUE=URI:https://example.com/fair',
    'X-APPLE-STRUCTURED-LOCATION;VALUE=URI;X-TITLE="Park: north gate":geo:37.5,127.0',
    block('VALARM', 'ACTION:AUDIO', 'TRIGGER:-PT15H', 'UID:BELL'),
    block('VALARM', 'ACTION:NONE', 'TRIGGER;VALUE=DATE-TIME:19760401T005545Z'),
  ),
);
const outlook = (zone: string) =>
  fileOf(
    block(
      'VTIMEZONE',
      'TZID:Customized Time Zone',
      period('STANDARD', '+0200', '+0100', '10;BYDAY=-1SU'),
      period('DAYLIGHT', '+0100', '+0200', '3;BYDAY=-1SU'),
    ),
    block(
      'VEVENT',
      `DTEND;TZID="${zone}":20270309T110000`,
      `DTSTART;TZID="${zone}":20270309T100000`,
      'RRULE:FREQ=MONTHLY;COUNT=2;BYDAY=TU;BYSETPOS=2',
      'SUMMARY;LANGUAGE=en-us:Bud',
      '\tget',
      'UID:0400',
    ),
    block(
      'VEVENT',
      `DTEND;TZID="${zone}":20270502T000000`,
      `DTSTART;TZID="${zone}":20270501T000000`,
      'SUMMARY:Away',
      'UID:0401',
      'X-MICROSOFT-CDO-ALLDAYEVENT:TRUE',
    ),
  );
const nextcloud = fileOf(
  block(
    'VEVENT',
    'UID:n',
    'DTSTART;TZID=Europe/Berlin:20270320T220000',
    'DURATION:PT8H',
    'RRULE:FREQ=WEEKLY;BYDAY=SA;COUNT=2',
    'SUMMARY:Shift',
    block('VALARM', 'ACTION:DISPLAY', 'TRIGGER;RELATED=START:-PT10M'),
  ),
  block('VTODO', 'UID:t', 'SUMMARY:Task'),
);
const budget = ['03-09T09:00/03-09T10:00 | Budget', '04-13T08:00/04-13T09:00 | Budget', '05-01/05-01 | Away'];

test.each([
  [
    'Google',
    google,
    [
      '01-03T22:00/01-03T23:00 | 수영 | 30',
      '01-18T23:00/01-19T00:00 | 보강',
      '01-24T22:00/01-24T23:00 | 수영 | 30',
      '02-01T11:00/02-01T12:00 | Tea, cake; <b> | one\nEND:VEVENT',
    ],
  ],
  ['Apple', apple, ['05-05/05-06', '09-01/09-02'].map((days) => `${days} | Fair | https://example.com/fair | 900`)],
  ['Nextcloud', nextcloud, ['03-20T21:00/03-21T05:00 | Shift | 10', '03-27T21:00/03-28T05:00 | Shift | 10']],
  ['Outlook', outlook('W. Europe Standard Time'), budget],
  ['Outlook with an invented zone', outlook('Customized Time Zone'), budget],
])('a file in the manner of %s comes in, and goes out whole', async (_, file, agenda) => {
  expect(await agendaOf(file)).toEqual(agenda);
  const written = writeIcs((await read(file)).events);
  expect(await agendaOf(written)).toEqual(agenda);
  // A reader that knows no zone by its name has the definitions.
  expect(await agendaOf(written.replace(/(TZID[:=]\w+)\//g, '$1 of '))).toEqual(agenda);
});

test.each([
  ['Outlook in Seoul', '20270317T150000Z', '20270310T150000Z'],
  ['Outlook in Chicago', '20270318T050000Z', '20270311T060000Z'],
  ['Apple in Seoul', '20270318T145959Z', '20270311'],
  ['Apple in Chicago', '20270319T045959Z', '20270311'],
])('a series of whole days keeps its days when %s gives midnight in UTC', async (_, until, left) => {
  const lines = ['DTSTART;VALUE=DATE:20270304', `RRULE:FREQ=WEEKLY;BYDAY=TH,FR;UNTIL=${until}`, `EXDATE:${left}`];
  const days = ['03-04', '03-05', '03-12', '03-18'].map((day) => `${day}/${day}`);
  expect(await agendaOf(fileOf(block('VEVENT', ...lines)))).toEqual(days);
});

test('a whole day that Outlook gives in UTC stays on its day', async () => {
  const lines = ['DTSTART:20270430T150000Z', 'DTEND:20270501T150000Z', 'X-MICROSOFT-CDO-ALLDAYEVENT:TRUE'];
  expect(await agendaOf(fileOf(block('VEVENT', ...lines)))).toEqual(['05-01/05-01']);
});

const bytes = Buffer.from(google);
const inLetter = bytes.indexOf('수') + 1;

test.each([
  ['line feeds and a byte order mark', `\uFEFF${google.replaceAll('\r', '')}\n\n`],
  ['a space behind a rule', google.replace('BYDAY=MO', '$& ')],
  ['UTF-16', Buffer.from(`\uFEFF${google}`, 'utf16le')],
  [
    'a line that breaks within a letter',
    Buffer.concat([bytes.subarray(0, inLetter), Buffer.from('\r\n '), bytes.subarray(inLetter)]),
  ],
  ['the calendar twice', `${google}\r\n${google}`],
])('a file with %s reads like the clean one', async (_, file) => {
  expect(await agendaOf(file)).toEqual(await agendaOf(google));
});

test.each([
  ['zip', 'PK\x03\x04'],
  ['other', '<!doctype html>'],
  ['cut', google.slice(0, -60)],
  ['encoding', Buffer.from(fileOf('X-WR-CALNAME:Café'), 'latin1')],
])('a file is refused with the cause "%s"', async (cause, file) => {
  await expect(read(file)).rejects.toMatchObject({ cause });
});

const eventOf = (lines: string) => block('VEVENT', 'UID:a', 'SUMMARY:Odd', ...lines.split('|'));
const at = 'DTSTART:20270112T100000';

test.each([
  ['DTSTART;TZID=UTC+01:20270112T100000', '01-12T09:00/01-12T09:00'],
  ['DTSTART;TZID="(GMT +01:00)":20270112T100000', '01-12T09:00/01-12T09:00'],
  ['DTSTART;TZID=GMT+05:30:20270112T100000', '01-12T04:30/01-12T04:30'],
  ['DTSTART;TZID=/example.org/Tzfile/Europe/Berlin:20270712T100000', '07-12T08:00/07-12T08:00'],
  ['DTSTART;VALUE=DATE:20270112T120000', '01-12T12:00/01-12T12:00'],
  ['DTSTART;TZID=Europe/Berlin:20270328T023000|DTEND;TZID=Europe/Berlin:20270328T031500', '03-28T01:30/03-28T01:30'],
  ['DTSTART;TZID=Europe/Berlin:20270327T120000|DURATION:P1D', '03-27T11:00/03-28T10:00'],
  [
    'DTSTART:20261229T100000|RRULE:freq=weekly;BYDAY=TU, WE;BYHOUR=10;COUNT=3;UNTIL=20280101;X-A=1',
    '01-05T10:00/01-05T10:00',
  ],
  ['DTSTART:20250725|RRULE:RSCALE=DANGI;FREQ=YEARLY;BYMONTH=6L;SKIP=BACKWARD', '07-04/07-04'],
])('%s comes in, and goes out', async (lines, when) => {
  const file = fileOf(eventOf(lines));
  expect(await agendaOf(file)).toEqual([`${when} | Odd`]);
  expect(await agendaOf(writeIcs((await read(file)).events))).toEqual([`${when} | Odd`]);
});

test('a time without a zone has the zone of its file, and an event without an end goes out without one', async () => {
  const { events } = await read(fileOf('X-WR-TIMEZONE:America/New_York', eventOf(at)));
  expect(linesOf(events)).toEqual(['01-12T15:00/01-12T15:00 | Odd']);
  expect(writeIcs(events)).not.toContain('DTEND');
});

test.each([
  ['zone', 'skipped', 'DTSTART;TZID=Moon:20270101T100000'],
  ['rule', 'skipped', `${at}|RRULE:FREQ=SECONDLY`],
  ['rule', 'skipped', `${at}|RRULE:W1 MO #4`],
  ['rule', 'skipped', `${at}|RRULE:FREQ=DAILY;UNTL=20270113`],
  ['rule', 'skipped', `${at}|RRULE:RSCALE=DANGI;FREQ=YEARLY;BYDAY=MO`],
  ['damaged', 'skipped', 'DTSTART:20270230T100000'],
  ['line', 'taken', `${at}|DESCRIPTION:Bring|a cake`],
  ['reminder', 'taken', `${at}|BEGIN:VALARM|TRIGGER:10 minutes|END:VALARM`],
  ['end', 'taken', `${at}|DTEND:20270112T090000`],
  ['day', 'taken', `${at}|RRULE:FREQ=DAILY|EXDATE:20270113T110000`],
  ['hour', 'taken', 'DTSTART;TZID=Europe/Berlin:20271031T000000|DURATION:PT3H'],
])('an event is named with the cause "%s" and is %s: %s', async (cause, outcome, lines) => {
  const { events, remarks, taken } = await read(`${fileOf(eventOf(lines))}\r\n${apple}`);
  expect(remarks).toMatchObject([{ title: 'Odd', cause }]);
  expect([...events.keys()]).toEqual(outcome === 'taken' ? ['a', 'FAIR'] : ['FAIR']);
  expect(taken).toBe(events.size);
});

const mail = (method: string, lines: string) => fileOf(`METHOD:${method}`, eventOf(lines));
const invitation = mail('REQUEST', `${at}|RRULE:FREQ=DAILY;COUNT=2`);
const cancellation = mail('CANCEL', 'SEQUENCE:1');
const second = 'RECURRENCE-ID:20270113T100000|SEQUENCE:1';
const move = mail('REQUEST', `${second}|DTSTART:20270120T100000`);

test.each<[string, string[], string, string[]]>([
  ['a cancellation', [invitation, move, cancellation], '', ['cancelled']],
  ['a cancelled status', [invitation, mail('PUBLISH', `${at}|STATUS:CANCELLED`)], '', ['cancelled']],
  ['an invitation that was cancelled', [cancellation, invitation], '', ['older']],
  ['a new invitation', [cancellation, mail('REQUEST', `${at}|SEQUENCE:2`)], '01-12', []],
  ['a moved occurrence', [invitation, move], '01-12 01-20', []],
  ['the series of a moved occurrence', [move, invitation], '01-12 01-20', []],
  ['a cancelled occurrence', [invitation, mail('CANCEL', second)], '01-12', ['cancelled']],
  ['an occurrence that the series lacks', [invitation, move.replace('0113', '0114')], '01-12 01-13 01-20', ['day']],
  ['a newer series', [invitation, move, invitation.replace('UID', 'SEQUENCE:2\r\nUID')], '01-12 01-13', []],
  ['the answer of a guest', [invitation, mail('REPLY', at)], '01-12 01-13', ['method']],
])('a later file brings %s', async (_, files, days, causes) => {
  const { events, remarks } = await imported(files);
  expect(
    linesOf(events)
      .map((line) => line.slice(0, 5))
      .join(' '),
  ).toBe(days);
  expect(remarks.map(({ cause }) => cause)).toEqual(causes);
});

test('an event that a person has edited stays, and is named when the file differs', async () => {
  const edited = { ...(await read(invitation)).events.get('a')!, place: 'Hall', edited: {} };
  const present = new Map([['a', edited]]);
  expect(await imported([move], present)).toMatchObject({
    events: present,
    taken: 0,
    remarks: [{ cause: 'edited' }],
  });
  expect(await imported([writeIcs(present)], present)).toMatchObject({
    events: present,
    taken: 1,
    remarks: [],
  });
});
