import { expect, test } from 'vitest';
import { occurrencesWithin } from '../events/occurrences.ts';
import { readIcs } from './read.ts';
import { writeIcs } from './write.ts';

const block = (name: string, ...lines: string[]) => [`BEGIN:${name}`, ...lines, `END:${name}`].join('\r\n');
const fileOf = (...lines: string[]) => block('VCALENDAR', 'VERSION:2.0', ...lines);
const read = (content: string | Buffer) => readIcs(new Blob([new Uint8Array(Buffer.from(content))]));

async function agendaOf(content: string | Buffer): Promise<readonly string[]> {
  const { events, skipped } = await read(content);
  expect(skipped).toEqual([]);
  return [...events.values()]
    .flatMap(occurrencesWithin(['2027-01-01', '2027-12-31'], 'UTC'))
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
const period = (name: string, from: string, to: string, month: number) =>
  block(
    name,
    'DTSTART:16010101T020000',
    `TZOFFSETFROM:${from}`,
    `TZOFFSETTO:${to}`,
    `RRULE:FREQ=YEARLY;BYDAY=-1SU;BYMONTH=${month}`,
  );
const outlook = (zone: string) =>
  fileOf(
    block(
      'VTIMEZONE',
      'TZID:Customized Time Zone',
      period('STANDARD', '+0200', '+0100', 10),
      period('DAYLIGHT', '+0100', '+0200', 3),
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
  [
    'Apple',
    apple,
    ['05-05/05-06', '09-01/09-02'].map((days) => `${days} | Fair | https://example.com/fair | 900`),
  ],
  ['Outlook', outlook('W. Europe Standard Time'), budget],
  ['Outlook with an invented zone', outlook('Customized Time Zone'), budget],
])('a file in the manner of %s comes in, and goes out whole', async (_, file, agenda) => {
  expect(await agendaOf(file)).toEqual(agenda);
  const written = writeIcs((await read(file)).events);
  expect(await agendaOf(written)).toEqual(agenda);
  // A reader that knows no zone by its name has the definitions.
  expect(await agendaOf(written.replace(/TZID[:=]/g, '$&Own'))).toEqual(agenda);
});

test.each([
  ['Outlook in Seoul', '20270317T150000Z', '20270310T150000Z'],
  ['Outlook in Chicago', '20270318T050000Z', '20270311T060000Z'],
  ['Apple in Seoul', '20270318T145959Z', '20270311'],
  ['Apple in Chicago', '20270319T045959Z', '20270311'],
])('a series of whole days keeps its days when %s gives midnight in UTC', async (_, until, left) => {
  const lines = [
    'DTSTART;VALUE=DATE:20270304',
    `RRULE:FREQ=WEEKLY;BYDAY=TH,FR;UNTIL=${until}`,
    `EXDATE:${left}`,
  ];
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

test.each([
  ['zone', 'DTSTART;TZID=Moon:20270101T100000'],
  ['rule', 'DTSTART:20270101T100000\r\nRRULE:FREQ=SECONDLY'],
  ['damaged', 'DTSTART:20270230T100000'],
])('an event is named with the cause "%s", and the others come in', async (cause, lines) => {
  const { events, skipped } = await read(`${fileOf(block('VEVENT', 'SUMMARY:Odd', lines))}\r\n${apple}`);
  expect(skipped).toMatchObject([{ title: 'Odd', error: { cause } }]);
  expect([...events.keys()]).toEqual(['FAIR']);
});
