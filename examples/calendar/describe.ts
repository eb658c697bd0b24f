/** Times, rules and reminders in words. */

import { language } from '../shared/language.ts';
import type { Shown } from '../shared/shown.ts';
import type { CalendarEvent, Entry } from './events/event.ts';
import { isLunar } from './events/lunar.ts';
import { type Frequency, lastDayOf, type Parts, partsOf, weekdays } from './events/rules.ts';
import { detailsAt, firstKeyOf, ruleAt, usualAt } from './events/segments.ts';
import {
  addDays,
  addMinutes,
  addMonths,
  convert,
  dayMinutes,
  dayOf,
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
  const parts = partsOf(rule);
  const { FREQ, INTERVAL = '1', COUNT, UNTIL, WKST: _, ...days } = parts;
  const frequency = FREQ as Frequency;
  const pieces = [
    INTERVAL === '1' ? words().frequencies[frequency] : words().every(describeSpan(Number(INTERVAL), units[frequency])),
    isLunar(parts) ? describeLunarDay(days) : describeDays(days),
    COUNT && words().times(COUNT),
    UNTIL && words().until(format(lastDayOf(rule)!, date)),
  ];
  return pieces.flat().filter(Boolean).join(', ');
}

function describeDays({ BYMONTH, BYDAY, BYMONTHDAY, ...rare }: Parts) {
  return [
    BYMONTH?.split(',').map((month) =>
      format(addMonths(newYearSunday, Number.parseInt(month, 10) - 1), { month: 'long' }),
    ),
    BYDAY?.split(',').map((code) => describeWeekday(code)),
    BYMONTHDAY?.split(',').map(Number).map(words().onDate),
    Object.entries(rare).map((part) => part.join(' ')),
  ].flat();
}

function describeLunarDay({ BYMONTH = '', BYMONTHDAY }: Parts): string {
  return words().lunarDate(BYMONTH, BYMONTHDAY ? words().onDate(Number(BYMONTHDAY)) : '');
}

export function describeReminder(minutes: number, when: string): string {
  const { atStart, before, after, sameDay } = words();
  if (isAllDay(when) && minutes > -dayMinutes) {
    const days = Math.ceil(minutes / dayMinutes);
    const time = format(addMinutes(`${newYearSunday}T00:00`, -minutes), clock);
    return `${days > 0 ? before(describeSpan(days, 'day')) : sameDay}, ${time}`;
  }
  if (minutes === 0) return atStart;
  const [unit, size] = Object.entries({ day: dayMinutes, hour: 60 }).find(([, each]) => minutes % each === 0) ?? [
    'minute',
    1,
  ];
  return (minutes > 0 ? before : after)(describeSpan(Math.abs(minutes) / size, unit));
}

const inWords = {
  when: describeWhen,
  zone: ({ zone }) => zone || words().noZone,
  repeat: ({ repeat }) => describeRule(repeat),
  reminders: ({ reminders = [], when }) => reminders.map((minutes) => describeReminder(minutes, when)).join('\n'),
  colour: ({ colour = 'blue' }) => words().colours[colour],
} satisfies Record<string, (event: CalendarEvent) => string>;

/** The series as it is at one occurrence. */
const seriesAt = (event: CalendarEvent, key: string): CalendarEvent => ({
  kind: 'event',
  ...usualAt(event, key),
  repeat: ruleAt(event, key),
});

/** One line for each change about which the sides disagree: "From 22 Dec · Place: Hall". Without sides, all changes. */
function describeChanges(
  changesField: 'exceptions' | 'following',
  event: CalendarEvent,
  sides: readonly CalendarEvent[],
): string {
  const versions = sides.length > 0 ? sides.map((side) => side[changesField] ?? {}) : [event[changesField] ?? {}, {}];
  const lines = namesThatDiffer(versions).flatMap((key) => {
    const day = format(dayOf(usualAt(event, key).when), { ...date, weekday: 'short' });
    if (event[changesField]?.[key] === 'deleted') return [`${day} · ${words().deleted}`];
    const value = { ...seriesAt(event, key), ...(changesField === 'exceptions' && detailsAt(event, key)) };
    const changes = versions.map((version) => version[key]).map((own) => (typeof own === 'object' ? own : {}));
    return namesThatDiffer(changes).map((name) => {
      const field = name === 'days' ? 'repeat' : name;
      const text = Reflect.get(inWords, field)?.(value) ?? Reflect.get(value, field) ?? '';
      return `${changesField === 'following' ? words().from(day) : day} · ${labelOf(field)}: ${text}`;
    });
  });
  return lines.join('\n');
}

function namesThatDiffer(objects: readonly object[]): readonly string[] {
  const differs = (name: string) => new Set(objects.map((each) => JSON.stringify(Reflect.get(each, name)))).size > 1;
  return [...new Set(objects.flatMap(Object.keys))].filter(differs).sort();
}

const labelOf = (name: string): string => Reflect.get(words(), name === 'reminders' ? 'reminder' : name);

/** An event in a conflict, or after a node has refused it. */
export function shown(): Shown<Entry> {
  const choice = (name: string, text: (event: CalendarEvent, sides: readonly CalendarEvent[]) => string) => [
    name,
    {
      label: labelOf(name),
      input: 'choice',
      text: (_: unknown, ...events: Parameters<typeof text>) => text(...events),
    },
  ];
  const choices = [
    ...Object.entries(inWords).map(([name, describe]) =>
      choice(name, (event) => describe(seriesAt(event, firstKeyOf(event)))),
    ),
    ...(['exceptions', 'following'] as const).map((name) =>
      choice(name, (event, sides) => describeChanges(name, event, sides)),
    ),
  ];
  return {
    title: titleOf,
    fields: {
      title: { label: words().title, input: 'text' },
      place: { label: words().place, input: 'text' },
      note: { label: words().note, input: 'long' },
      ...Object.fromEntries(choices),
    },
  };
}
