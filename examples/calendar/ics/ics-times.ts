/** The days and times in an .ics file. */

import { Temporal } from 'temporal-polyfill';
import { addMinutes, convert, dayMinutes, dayOf, isAllDay } from '../events/times.ts';
import { type Component, parameterOf } from './component.ts';
import { type Doubt, Unreadable } from './text.ts';
import type { ZoneFinder } from './zones.ts';

export interface IcsTime {
  readonly time: string;
  readonly zone?: string;
}

/** Reads by the digits, because `VALUE=DATE` is often missing or wrong. @throws Unreadable */
export function parseIcsTime(value: string): IcsTime {
  const digits = value.replace(/[-:\s]/g, '').replace(/[TZ]+$/, '');
  try {
    if (!/^\d{8}(T\d{4}(\d\d(\.\d+)?)?)?$/.test(digits)) throw new RangeError();
    const time = Temporal.PlainDateTime.from(digits).toString().slice(0, 16);
    return isAllDay(digits) ? { time: dayOf(time) } : { time, zone: value.includes('Z') ? 'UTC' : undefined };
  } catch {
    throw new Unreadable('damaged', value);
  }
}

/** @throws Unreadable */
export function readIcsTimes(component: Component, name: string, findZone: ZoneFinder): readonly IcsTime[] {
  return component.all(name).flatMap((property) => {
    const [tzid, range, type] = ['TZID', 'RANGE', 'VALUE'].map((each) => parameterOf(property, each));
    if (range || property.value.includes('/')) throw new Unreadable('rule', range ?? 'PERIOD');
    const values = property.value.split(',').filter((value) => /\d/.test(value));
    return values.map(parseIcsTime).map(({ time, zone }) => {
      if (isAllDay(time) || (type === 'DATE' && time.endsWith('T00:00'))) return { time: dayOf(time) };
      return { time, zone: zone ?? (tzid ? findZone(tzid, time.slice(0, 4)) : undefined) };
    });
  });
}

/** The moment on the clocks of a zone. An hour of the autumn is on the clocks twice, and the calendar only has the first one. */
export function timeIn(to: string | undefined, { time, zone }: IcsTime, doubt?: Doubt): string {
  const there = convert(time, { from: zone, to });
  if (there === time || !doubt) return there;
  if (convert(there, { from: to, to: 'UTC' }) !== convert(time, { from: zone, to: 'UTC' })) doubt('hour', there);
  return there;
}

/**
 * The day that a file means for an event of whole days. Outlook gives the writer's midnight in UTC, and Apple the last minute of
 * the writer's day. The file does not name the writer's zone, and nearly all zones are between 10 hours behind UTC and 13 ahead.
 */
export function wholeDayOf({ time, zone }: IcsTime): string {
  if (zone !== 'UTC') return dayOf(time);
  const midnight = time.endsWith('9') ? addMinutes(time, 1 - dayMinutes) : time;
  return dayOf(addMinutes(midnight, 13 * 60));
}
