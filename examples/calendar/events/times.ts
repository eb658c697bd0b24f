/** Days (`2026-12-24`) and times on a clock (`2026-12-24T18:00`). They are texts, which sort in the order of time. */

import { Temporal } from 'temporal-polyfill';

/** Both days are included. */
export type Days = readonly [first: string, last: string];

export const minuteMs = 60_000;
export const dayMinutes = 1_440;
export const deviceZone = Intl.DateTimeFormat().resolvedOptions().timeZone;

export const dayOf = (time: string) => time.slice(0, 10);
export const isAllDay = (when: string) => !when.includes('T');
const msOf = (time: string) => Date.parse(isAllDay(time) ? time : `${time}Z`);

export function endsOf(when: string): readonly [string, string] {
  const slash = when.indexOf('/');
  return slash < 0 ? [when, when] : [when.slice(0, slash), when.slice(slash + 1)];
}

export function minutesBetween(start: string, end: string): number {
  return (msOf(end) - msOf(start)) / minuteMs;
}

export function addMinutes(time: string, count: number): string {
  return new Date(msOf(time) + count * minuteMs).toISOString().slice(0, time.length);
}

export function addDays(time: string, count: number): string {
  return addMinutes(time, count * dayMinutes);
}

export function addMonths(day: string, months: number): string {
  return Temporal.PlainDate.from(day).add({ months }).toString();
}

/** Sunday is 0. */
export function weekdayOf(day: string): number {
  return new Date(day).getUTCDay();
}

export function monthOf(day: string): Days {
  const first = `${day.slice(0, 8)}01`;
  return [first, addDays(addMonths(first, 1), -1)];
}

/** From the Sunday before these days to the Saturday after them. */
export function wholeWeeks([first, last]: Days): Days {
  return [addDays(first, -weekdayOf(first)), addDays(last, 6 - weekdayOf(last))];
}

export function eachDay([first, last]: Days): readonly string[] {
  return Array.from({ length: minutesBetween(first, last) / dayMinutes + 1 }, (_, index) => addDays(first, index));
}

/**
 * The same length from another start. A day alone keeps the time of the day. In a zone the length is the time that passes, so
 * eight hours from 22:00 end at 07:00 in the night in which the clocks go forward.
 */
export function movedTo(when: string, next: string, zone?: string): string {
  const [start, end] = endsOf(when);
  const moved = next + start.slice(next.length);
  if (moved === start) return `${start}/${end}`;
  const inUtc = (time: string) => convert(time, { from: zone, to: 'UTC' });
  const later = addMinutes(inUtc(moved), minutesBetween(...endsOf(inUtc(when))));
  return `${moved}/${convert(later, { from: 'UTC', to: zone })}`;
}

/** Gives a time, or both ends of `when`, as the clocks of another zone show it. Days and times without a zone stay. */
export function convert(when: string, { from, to }: { readonly from?: string; readonly to?: string }): string {
  if (!from || !to || from === to || isAllDay(when)) return when;
  const times = when
    .split('/')
    .map((time) => Temporal.PlainDateTime.from(time).toZonedDateTime(from).withTimeZone(to).toString().slice(0, 16));
  // A change of the clocks in one of the zones can put the end before the start.
  return times.map((time) => (time < times[0]! ? times[0] : time)).join('/');
}

/** The time on this device's clock. */
export function localTime(date: Date): string {
  return new Date(date.getTime() - date.getTimezoneOffset() * minuteMs).toISOString().slice(0, 16);
}

/** The moment at which this device's clock shows the time. */
export function localDate(time: string): Date {
  return new Date(isAllDay(time) ? `${time}T00:00` : time);
}
