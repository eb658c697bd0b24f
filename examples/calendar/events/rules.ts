/** Rules of recurrence. A rule chooses days, and the event gives each day its time: 9:00 stays 9:00 in summer. */

import { RRuleTemporal } from 'rrule-temporal';
import { isLunar, lunarDateOf, lunarDays } from './lunar.ts';
import { addDays, type Days, weekdayOf } from './times.ts';

/** `{ FREQ: 'WEEKLY', BYDAY: 'MO,TH' }` */
export type Parts = Readonly<Record<string, string | undefined>>;

export type Frequency = 'DAILY' | 'WEEKLY' | 'MONTHLY' | 'YEARLY';
export const weekdays = ['SU', 'MO', 'TU', 'WE', 'TH', 'FR', 'SA'];

export function partsOf(rule = ''): Parts {
  return Object.fromEntries(
    rule
      .split(';')
      .filter(Boolean)
      .map((part) => part.split('=')),
  );
}

/** An empty value removes its part. */
export function withParts(rule: string | undefined, parts: Parts): string {
  return Object.entries({ ...partsOf(rule), ...parts })
    .filter(([, value]) => value)
    .map((part) => part.join('='))
    .join(';');
}

/** The rule with another last day. `''` makes it endless. */
export function endingOn(rule: string | undefined, day: string): string {
  return withParts(rule, { UNTIL: day.replaceAll('-', ''), COUNT: '' });
}

export function lastDayOf(rule: string | undefined): string | undefined {
  return partsOf(rule).UNTIL?.replace(/^(\d{4})(\d\d)(\d\d).*/, '$1-$2-$3');
}

/** The days of a series within a range. Its start is always one of its days. @throws Error for a wrong rule */
export function daysOf(rule: string | undefined, start: string, [first, last]: Days): readonly string[] {
  if (start > last) return [];
  const days = start >= first ? [start] : [];
  if (!rule || (lastDayOf(rule) ?? last) < first) return days;
  const { COUNT } = partsOf(rule);
  // The library counts only the days that the rule chooses.
  const isStartExtra = Number(COUNT) > 0 && chosenDays(rule, start, [start, start]).length === 0;
  if (isStartExtra && COUNT === '1') return days;
  const rest = isStartExtra ? withParts(rule, { COUNT: String(Number(COUNT) - 1) }) : rule;
  return [...new Set([...days, ...chosenDays(rest, start, [first, last])])];
}

function chosenDays(rule: string, start: string, [first, last]: Days): readonly string[] {
  const parts = partsOf(rule);
  if (isLunar(parts)) {
    const until = lastDayOf(rule) ?? last;
    const days = lunarDays(parts, start, until < last ? until : last);
    return days.slice(0, Number(parts.COUNT ?? days.length)).filter((day) => day >= first);
  }
  const rruleString = `DTSTART;VALUE=DATE:${start.replaceAll('-', '')}\nRRULE:${rule}`;
  return new RRuleTemporal({ rruleString, tzid: 'UTC' })
    .between(new Date(first), new Date(last), true)
    .map((time) => time.toPlainDate().toString());
}

/** The names of a day within its month: `4FR` for the fourth Friday, and `-1FR` if that is the last one. */
export function placesInMonth(day: string): readonly string[] {
  const nth = Math.ceil(Number(day.slice(8)) / 7);
  const isLast = addDays(day, 7).slice(0, 7) !== day.slice(0, 7);
  return [...(nth < 5 ? [nth] : []), ...(isLast ? [-1] : [])].map((place) => place + weekdays[weekdayOf(day)]!);
}

/** "Every Monday" becomes "every Tuesday" when the series moves to a Tuesday. A rule with several days stays. */
export function ruleFrom(rule: string | undefined, day: string): string | undefined {
  if (isLunar(partsOf(rule))) return withParts(rule, lunarDateOf(partsOf(rule), day));
  if (!rule || /,|RSCALE/.test(rule)) return rule;
  const { BYDAY, BYMONTH, BYMONTHDAY } = partsOf(rule);
  const place = placesInMonth(day).at(BYDAY?.startsWith('-') ? -1 : 0);
  return withParts(rule, {
    BYDAY: BYDAY && (/\d/.test(BYDAY) ? place : weekdays[weekdayOf(day)]),
    BYMONTH: BYMONTH && String(Number(day.slice(5, 7))),
    BYMONTHDAY: BYMONTHDAY && String(Number(day.slice(8))),
  });
}
