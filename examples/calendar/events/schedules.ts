/**
 * A schedule gives the days of a series, and the key of each day. An occurrence keeps its key when the series moves.
 *
 *     key          1 Dec   8 Dec   15 Dec
 *     Tuesdays     1 Dec   8 Dec   15 Dec     shift 0
 *     Wednesdays   2 Dec   9 Dec   16 Dec     shift 1
 */

import type { Onward } from './event.ts';
import { daysOf, partsOf, ruleFrom, weekdays, withParts } from './rules.ts';
import { addDays, dayMinutes, minutesBetween } from './times.ts';

export interface Schedule {
  readonly start: string;
  /** A rule without an end. */
  readonly rhythm: string;
  /** The days from a key to its occurrence. */
  readonly shift: number;
  /** The distance from a second Tuesday to a third Friday varies. So a moved monthly or yearly day takes the nearest key of this. */
  readonly origin?: Schedule;
}

/** Less than half of a month. */
const nearDays = 13;
/** Most rules have a day in the first of these spans, and a short span costs little. The last one reaches a 29 February. */
const searchedDays = [7, 62, 3_000];

export const daysBetween = (first: string, last: string) => minutesBetween(first, last) / dayMinutes;
const isByWeek = (rule: string) => /FREQ=(DAILY|WEEKLY)/.test(rule);

/** Whether the rule has one day in each of its weeks, months or years. */
function hasOneDay(rule: string): boolean {
  return !rule.includes(',') && (isByWeek(rule) || !/BYDAY=[A-Z]/.test(rule));
}

/** Whether each day of one rule has a counterpart in the other. */
export function areAlike(one: string, other: string): boolean {
  return hasOneDay(one) && hasOneDay(other) && partsOf(one).FREQ === partsOf(other).FREQ;
}

/** "On the 1st and the 15th" cannot follow the move of one of its days. */
export const isMovable = (rule: string) => isByWeek(rule) || hasOneDay(rule);

/** "Monday and Thursday" becomes "Tuesday and Friday" when a Monday moves to the next day. */
export function movedRule(rule: string, { from, to }: Record<'from' | 'to', string>): string {
  if (!isByWeek(rule)) return isMovable(rule) ? ruleFrom(rule, to)! : rule;
  const { BYDAY, INTERVAL = '1', WKST = 'MO' } = partsOf(rule);
  const moved = (code: string) => weekdays.at((weekdays.indexOf(code) + daysBetween(from, to)) % 7)!;
  return withParts(rule, {
    BYDAY: BYDAY?.replace(/[A-Z]{2}/g, moved),
    ...(INTERVAL !== '1' && !hasOneDay(rule) && { WKST: moved(WKST) }),
  });
}

/** The schedule from a key on, after a person has changed the days there. */
export function changed(before: Schedule, key: string, [shift, start, rhythm]: Onward['days'] & {}): Schedule {
  if (start && rhythm) {
    const isPaired = !isByWeek(rhythm) && areAlike(before.rhythm, rhythm);
    return { start, rhythm, shift, origin: isPaired ? (before.origin ?? before) : undefined };
  }
  const from = firstDayFrom(before, key);
  // Another device may have chosen a rhythm that the author of this move did not see.
  if (from === undefined || !isMovable(before.rhythm)) return before;
  const to = addDays(keyFor(before, from), shift);
  return changed(before, key, [shift, to, movedRule(before.rhythm, { from, to })]);
}

/** The first occurrence with this key or a later one. */
export function firstDayFrom(schedule: Schedule, key: string): string | undefined {
  const { rhythm, start } = schedule;
  const day = dayFor(schedule, key);
  if (day <= start) return start;
  for (const length of searchedDays) {
    const [first] = daysOf(rhythm, start, [day, addDays(day, length)]);
    if (first) return first;
  }
  return undefined;
}

/** A key between those of two occurrences gives a day between them. */
export function dayFor(schedule: Schedule, key: string): string {
  const estimate = addDays(key, schedule.shift);
  return translated(key, estimate, keysAndDaysNear(schedule, estimate));
}

export function keyFor(schedule: Schedule, day: string): string {
  const pairs = keysAndDaysNear(schedule, day).map(([key, each]) => [each, key] as const);
  return translated(day, addDays(day, -schedule.shift), pairs);
}

function keysAndDaysNear({ start, rhythm, shift, origin }: Schedule, day: string) {
  if (origin === undefined) return [];
  const around = (middle: string) => [addDays(middle, -nearDays), addDays(middle, nearDays)] as const;
  return daysOf(rhythm, start, around(day)).map((each) => {
    const estimate = addDays(each, origin.shift - shift);
    const [nearest = estimate] = daysOf(origin.rhythm, origin.start, around(estimate));
    return [addDays(nearest, -origin.shift), each] as const;
  });
}

/** Corrects the guess, so that it lies on the same side of each known pair as the given day. */
function translated(given: string, estimate: string, known: readonly (readonly [string, string])[]): string {
  return known.reduce((best, [from, to]) => {
    if (from === given) return to;
    if (from < given) return best > to ? best : addDays(to, 1);
    return best < to ? best : addDays(to, -1);
  }, estimate);
}
