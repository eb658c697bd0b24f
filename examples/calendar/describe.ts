/** Times, rules and reminders in words. */

import { language } from '../shared/language.ts';
import type { Shown } from '../shared/shown.ts';
import type { CalendarEvent, Entry } from './events/event.ts';
import { detailsOn } from './events/occurrences.ts';
import { type Frequency, lastDayOf, partsOf, weekdays } from './events/rules.ts';
import {
  addDays,
  addMinutes,
  addMonths,
  convert,
  dayMinutes,
  deviceZone,
  endsOf,
  isAllDay,
  localDate,
} from './events/times.ts';
import { words } from './words.ts';

export const clock = { hour: 'numeric', minute: '2-digit' } as const;
const date = { year: 'numeric', month: 'short', day: 'numeric' } as const;
const newYearSunday = '2023-01-01';
/** Making a format takes far longer than using it. */
const formats = new Map<string, Intl.DateTimeFormat>();

/** @param when one time, or two with a slash */
export function format(when: string, options: Intl.DateTimeFormatOptions): string {
  const key = language.value + JSON.stringify(options);
  if (!formats.has(key)) {
    // The browser's region knows whether clocks have 12 or 24 hours.
    const locale = navigator.languages.find((each) => new RegExp(`^${language.value}-\\w+$`).test(each));
    formats.set(key, new Intl.DateTimeFormat(locale ?? language.value, options));
  }
  const [start, end] = endsOf(when);
  return formats.get(key)!.formatRange(localDate(start), localDate(end));
}

export function titleOf(entry: Entry): string {
  if (entry.kind !== 'holiday') return entry.title || words().untitled;
  return entry.name[language.value] ?? entry.name.en ?? Object.values(entry.name)[0] ?? '';
}

/** In the time of this device. */
export function describeWhen({ when, zone }: Pick<CalendarEvent, 'when' | 'zone'>): string {
  return format(convert(when, { from: zone, to: deviceZone }), {
    ...date,
    weekday: 'short',
    ...(!isAllDay(when) && clock),
  });
}

/** @param code `TU`, or `2TU` for the second Tuesday */
export function describeWeekday(code: string, weekday: 'long' | 'short' | 'narrow' = 'long'): string {
  const name = format(addDays(newYearSunday, weekdays.indexOf(code.slice(-2))), { weekday });
  const place = Number(code.slice(0, -2));
  if (place === 0) return name;
  return place >= -1 && place <= 5 ? words().onPlace(place, name) : `${name} (${place})`;
}

function describeSpan(count: number, unit: string): string {
  return count.toLocaleString(language.value, { style: 'unit', unit, unitDisplay: 'long' });
}

const units = { DAILY: 'day', WEEKLY: 'week', MONTHLY: 'month', YEARLY: 'year' };

export function describeRule(rule: string | undefined): string {
  if (!rule) return words().never;
  const { FREQ, INTERVAL = '1', BYDAY, BYMONTH, BYMONTHDAY, COUNT, UNTIL, WKST: _, ...rare } = partsOf(rule);
  const frequency = FREQ as Frequency;
  const pieces = [
    INTERVAL === '1'
      ? words().frequencies[frequency]
      : words().every(describeSpan(Number(INTERVAL), units[frequency])),
    BYMONTH?.split(',').map((month) =>
      format(addMonths(newYearSunday, Number.parseInt(month, 10) - 1), { month: 'long' }),
    ),
    BYDAY?.split(',').map((code) => describeWeekday(code)),
    BYMONTHDAY?.split(',').map(Number).map(words().onDate),
    Object.entries(rare).map((part) => part.join(' ')),
    COUNT && words().times(COUNT),
    UNTIL && words().until(format(lastDayOf(rule)!, date)),
  ];
  return pieces.flat().filter(Boolean).join(', ');
}

export function describeReminder(minutes: number, when: string): string {
  const { atStart, before, after, sameDay } = words();
  if (isAllDay(when) && minutes > -dayMinutes) {
    const days = Math.ceil(minutes / dayMinutes);
    const time = format(addMinutes(`${newYearSunday}T00:00`, -minutes), clock);
    return `${days > 0 ? before(describeSpan(days, 'day')) : sameDay}, ${time}`;
  }
  if (minutes === 0) return atStart;
  const [unit, size] = Object.entries({ day: dayMinutes, hour: 60 }).find(
    ([, each]) => minutes % each === 0,
  ) ?? ['minute', 1];
  return (minutes > 0 ? before : after)(describeSpan(Math.abs(minutes) / size, unit));
}

const inWords = {
  when: describeWhen,
  zone: ({ zone }) => zone || words().noZone,
  repeat: ({ repeat }) => describeRule(repeat),
  reminders: ({ reminders = [], when }) =>
    reminders.map((minutes) => describeReminder(minutes, when)).join('\n'),
  colour: ({ colour = 'blue' }) => words().colours[colour],
  exceptions: describeExceptions,
} satisfies Record<string, (event: CalendarEvent) => string>;

function describeExceptions(event: CalendarEvent): string {
  const lines = Object.entries(event.exceptions ?? {}).map(([day, own]) => {
    const textOf = ([name, value]: [string, unknown]) =>
      Reflect.get(inWords, name)?.(detailsOn(event, day)) ?? value;
    return `${format(day, date)}: ${own === 'deleted' ? words().deleted : Object.entries(own).map(textOf).join(' · ')}`;
  });
  return lines.join('\n');
}

/** An event in a conflict, or after a node has refused it. */
export function shown(): Shown<Entry> {
  const labels = { ...words(), reminders: words().reminder };
  const choices = Object.entries(inWords).map(([name, describe]) => [
    name,
    {
      label: Reflect.get(labels, name),
      input: 'choice',
      text: (_: unknown, event: CalendarEvent) => describe(event),
    },
  ]);
  return {
    title: titleOf,
    fields: {
      title: { label: labels.title, input: 'text' },
      place: { label: labels.place, input: 'text' },
      note: { label: labels.note, input: 'long' },
      ...Object.fromEntries(choices),
    },
  };
}
