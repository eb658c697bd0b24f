/**
 * A series is one document, whatever people change in it. Each change stands under the key of an occurrence, which is the day that
 * the occurrence had before any move. So the database's rule `merge` joins the changes of several devices, and asks a person only
 * when two of them changed the same thing at the same occurrence.
 *
 *     when, repeat   Tuesdays at 20:00 from 1 December
 *     following      { "2026-12-08": { days: [1] }, "2026-12-22": { place: "Hall" } }
 *     exceptions     { "2026-12-15": "deleted" }
 *
 * This file cuts a series into stretches: Tuesday 1, Wednesdays 9 to 16 without the 16th, and Wednesdays from 23 in the hall. Each
 * stretch is a plain event, as RFC 5545 has them. The views and the export read only those.
 */

import { unseenIn } from './endings.ts';
import type { CalendarEvent, Details, Exceptions } from './event.ts';
import { detailsOn } from './occurrences.ts';
import { daysOf, endingOn, lastDayOf, partsOf, withParts } from './rules.ts';
import { changed, dayFor, firstDayFrom, keyFor, type Schedule } from './schedules.ts';
import { addDays, dayOf } from './times.ts';

/** The values that hold from one key up to the next span. */
interface Span {
  readonly from: string;
  readonly details: Details;
  readonly schedule: Schedule;
}

export interface SeriesSegment {
  readonly from: string;
  /** Has no `following`, and its exceptions stand under their days. */
  readonly event: CalendarEvent;
  readonly keyOf: (day: string) => string;
}

const lastDayMax = '2999-12-31';
/** The rhythm for entries of `following` whose rule another device has removed. */
const anyDay = 'FREQ=DAILY';

function spansOf(event: CalendarEvent): readonly Span[] {
  const start = dayOf(event.when);
  const schedule = { start, rhythm: endingOn(event.repeat || anyDay, ''), shift: 0 };
  const spans: Span[] = [{ from: start, details: detailsOn({ ...event, exceptions: {} }, start), schedule }];
  const following = event.following ?? {};
  for (const from of Object.keys(following).sort()) {
    if (Object.keys(following[from]!).length === 0) continue;
    const { days, ...details } = following[from]!;
    const before = spans.at(-1)!;
    if (from <= before.from) spans.pop();
    spans.push({
      from,
      details: { ...before.details, ...details },
      schedule: days ? changed(before.schedule, from, days) : before.schedule,
    });
  }
  return spans;
}

export function spanAt(event: CalendarEvent, key: string): Span {
  return spansOf(event).findLast(({ from }, at) => from <= key || at === 0)!;
}

/** The details of an occurrence without its exception. */
export function usualAt(event: CalendarEvent, key: string): Details {
  const { details, schedule } = spanAt(event, key);
  return detailsOn({ kind: 'event', ...details }, dayFor(schedule, key));
}

export function detailsAt(event: CalendarEvent, key: string): Details {
  const own = event.exceptions?.[key];
  return { ...usualAt(event, key), ...(own !== 'deleted' && own) };
}

/** The rhythm at an occurrence, with the end of the whole series. The stored rule names its end by a key. */
export function ruleAt(event: CalendarEvent, key: string): string | undefined {
  if (!event.repeat || !event.following) return event.repeat;
  const { rhythm } = spanAt(event, key).schedule;
  const last = lastDayOf(event.repeat);
  if (last === undefined) return withParts(rhythm, { COUNT: partsOf(event.repeat).COUNT });
  return endingOn(rhythm, dayFor(spanAt(event, last).schedule, last));
}

/** The key at which a series must end to have no occurrence after this day. */
export function lastKeyFor(event: CalendarEvent, day: string): string {
  const spans = spansOf(event);
  const at = spans.findLastIndex(({ from, schedule }, index) => index === 0 || from <= keyFor(schedule, day));
  const [key, next] = [keyFor(spans[at]!.schedule, day), spans[at + 1]?.from];
  return next !== undefined && next <= key ? addDays(next, -1) : key;
}

/** The key of the day on which the rule begins. */
export function firstKeyOf(event: CalendarEvent): string {
  const first = segmentsOf(event).find((segment) => segment.event.repeat);
  return first ? first.keyOf(dayOf(first.event.when)) : dayOf(event.when);
}

function firstKeyFrom(event: CalendarEvent, key: string): string {
  const { schedule } = spanAt(event, key);
  const day = firstDayFrom(schedule, key);
  return day ? keyFor(schedule, day) : key;
}

/** @throws Error for a wrong rule */
export function segmentsOf(event: CalendarEvent): readonly SeriesSegment[] {
  if (!event.following && !event.ended) return [{ from: dayOf(event.when), event, keyOf: (day) => day }];
  if (!event.repeat) return segmentsOf({ ended: {}, ...event, repeat: endingOn(anyDay, dayOf(event.when)) });
  const spans = spansOf(event);
  let lastKey = lastDayOf(event.repeat);
  // An imported rule may end before its start, which takes place all the same.
  if (lastKey && lastKey < dayOf(event.when) && !event.ended) lastKey = dayOf(event.when);
  let left = Number(partsOf(event.repeat).COUNT ?? Number.POSITIVE_INFINITY);
  const unseen = event.ended && unseenIn(event, (key) => firstKeyFrom(event, key));
  return spans.flatMap((span, at) => {
    const { from, schedule } = span;
    const next = spans[at + 1]?.from;
    const [endKey] = [lastKey, next && addDays(next, -1)].filter(Boolean).sort();
    const [first, last] = [firstDayFrom(schedule, from), endKey && dayFor(schedule, endKey)];
    const hasDays = first !== undefined && first <= (last ?? first);
    let repeat = hasDays ? endingOn(schedule.rhythm, last ?? '') : undefined;
    if (hasDays && Number.isFinite(left)) {
      const days = daysOf(withParts(schedule.rhythm, { COUNT: `${left}` }), first, [first, last ?? lastDayMax]);
      repeat = withParts(schedule.rhythm, { COUNT: `${days.length}` });
      left -= days.length;
      if (left === 0) lastKey = keyFor(schedule, days.at(-1)!);
    }
    const isBehindEnd = (key: string) => unseen && lastKey !== undefined && dayOf(key) > lastKey;
    const own = [
      ...Object.entries(event.exceptions ?? {}).filter(([key]) => !isBehindEnd(key)),
      ...Object.entries(unseen ?? {}).filter(([key, kept]) => isBehindEnd(key) && kept !== 'deleted'),
    ].filter(([key]) => (at === 0 || key >= from) && (next === undefined || key < next));
    if (!hasDays && own.every(([, exception]) => exception === 'deleted')) return [];
    return [segmentOf(span, { start: hasDays ? first : dayFor(schedule, from), repeat }, Object.fromEntries(own))];
  });
}

function segmentOf(
  { from, details, schedule }: Span,
  { start, repeat }: { readonly start: string; readonly repeat: string | undefined },
  byKey: Exceptions,
): SeriesSegment {
  const keys = new Map(Object.keys(byKey).map((key) => [dayFor(schedule, key), key]));
  const exceptions: Exceptions = {
    // An event always has its start, but a stretch without a rule has only its exceptions.
    ...(!repeat && { [start]: 'deleted' }),
    ...Object.fromEntries([...keys].map(([day, key]) => [day, byKey[key]!])),
  };
  return {
    from,
    event: { kind: 'event', ...detailsOn({ kind: 'event', ...details }, start), repeat, exceptions },
    keyOf: (day) => keys.get(day) ?? keyFor(schedule, day),
  };
}

/** The stretches of a series by UID, as an .ics file has them. The first one keeps the UID, and all keep the other members. */
export function plainEventsOf<T extends CalendarEvent>(uid: string, whole: T): readonly (readonly [string, T])[] {
  const plain = { ...whole, following: undefined, ended: undefined };
  return segmentsOf(whole).map(({ from, event }, at) => [at === 0 ? uid : `${uid}~${from}`, { ...plain, ...event }]);
}
