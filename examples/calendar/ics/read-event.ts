/** Makes one event of the components that share a UID: the series, and its changed occurrences. */

import ICAL from 'ical.js';
import { Temporal } from 'temporal-polyfill';
import { type CalendarEvent, colours, type Details, differences, type Exceptions } from '../events/event.ts';
import { detailsOn, isRuleDay, isSeries } from '../events/occurrences.ts';
import { daysOf, endingOn, frequencies, partsOf, withParts } from '../events/rules.ts';
import {
  addDays,
  addMinutes,
  convert,
  dayMinutes,
  dayOf,
  endsOf,
  isAllDay,
  minutesBetween,
  movedTo,
} from '../events/times.ts';
import { Unreadable } from './text.ts';
import type { ZoneFinder } from './zones.ts';

export type Component = InstanceType<typeof ICAL.Component>;

export interface Zones {
  readonly find: ZoneFinder;
  /** Single events that the file gives in UTC get this zone. */
  readonly home: string;
}

interface Moment {
  readonly time: string;
  readonly zone?: string;
}

export const valueIn = (component: Component, name: string) =>
  String(component.getFirstProperty(name)?.jCal[3] ?? '');
export const isCancelled = (component: Component) => /CANCELLED/i.test(valueIn(component, 'status'));
const timeIn = (zone: string | undefined, moment: Moment) =>
  convert(moment.time, { from: moment.zone, to: zone });

/**
 * The day that a file means for an event of whole days. Outlook gives the writer's midnight in UTC, and Apple the last minute of
 * the writer's day. The file does not name the writer's zone, and nearly all zones are between 10 hours behind UTC and 13 ahead.
 */
function wholeDayOf({ time, zone }: Moment): string {
  if (zone !== 'UTC') return dayOf(time);
  const midnight = time.endsWith('9') ? addMinutes(time, 1 - dayMinutes) : time;
  return dayOf(addMinutes(midnight, 13 * 60));
}

/** @throws Error */
export function readEvent(main: Component, changed: readonly Component[], zones: Zones): CalendarEvent {
  const details = detailsOf(main, zones);
  const series: CalendarEvent = { kind: 'event', ...details, repeat: ruleOf(main, details) };
  const event = { ...series, exceptions: exceptionsOf(series, main, changed, zones) };
  if (isSeries(event)) return event;
  if (series.zone !== 'UTC') return series;
  const when = convert(series.when, { from: 'UTC', to: zones.home });
  // One hour of the autumn is on the clocks twice, and only UTC tells which one is meant.
  return convert(when, { from: zones.home, to: 'UTC' }) === series.when
    ? { ...series, when, zone: zones.home }
    : series;
}

/** Reads by the digits, because many programs write a day without `VALUE=DATE`. */
function momentOf(value: string): Moment {
  const digits = value.replace(/[-:\s]/g, '').replace(/[TZ]+$/, '');
  const time = Temporal.PlainDateTime.from(digits).toString().slice(0, 16);
  return isAllDay(digits) ? { time: dayOf(time) } : { time, zone: value.includes('Z') ? 'UTC' : undefined };
}

function momentsOf(component: Component, name: string, zones: Zones): readonly Moment[] {
  return component.getAllProperties(name).flatMap(({ jCal: [, { tzid, range }, type, ...values] }) => {
    if (range || type === 'period') throw new Unreadable('rule', range ?? 'PERIOD');
    return values
      .filter((value) => /\d/.test(value))
      .map(momentOf)
      .map(({ time, zone }) => ({
        time,
        zone: zone ?? (tzid && !isAllDay(time) ? zones.find(tzid, time.slice(0, 4)) : undefined),
      }));
  });
}

const minutesOf = (duration: string) =>
  Math.round(ICAL.Duration.fromString(duration.trim()).toSeconds() / 60);

function timesOf(component: Component, zones: Zones): Pick<Details, 'when' | 'zone'> {
  const [start] = momentsOf(component, 'dtstart', zones);
  if (start === undefined) throw new Unreadable('damaged', 'DTSTART');
  const [given] = momentsOf(component, 'dtend', zones);
  const end = given
    ? timeIn(start.zone, given)
    : addMinutes(start.time, minutesOf(valueIn(component, 'duration') || 'PT0S'));
  if (isAllDay(start.time) || /TRUE/i.test(valueIn(component, 'x-microsoft-cdo-alldayevent'))) {
    // The file names the first day after the event.
    const [first, last] = [wholeDayOf(start), addDays(wholeDayOf({ time: end, zone: start.zone }), -1)];
    return { when: `${first}/${last < first ? first : last}` };
  }
  const last = isAllDay(end) ? `${end}T00:00` : end;
  return { when: `${start.time}/${last < start.time ? start.time : last}`, zone: start.zone };
}

function detailsOf(component: Component, zones: Zones): Details {
  const times = timesOf(component, zones);
  const text = (name: string) => valueIn(component, name).trim();
  const [note, url] = [text('description'), text('url')];
  const reminders = new Set(
    component.getAllSubcomponents('valarm').flatMap((alarm) => reminderOf(alarm, times, zones)),
  );
  return {
    title: text('summary'),
    ...times,
    place: text('location'),
    note: note.includes(url) ? note : `${note}\n${url}`.trim(),
    colour: colours.find((colour) => colour === text('color')),
    reminders: [...reminders],
  };
}

function reminderOf(
  alarm: Component,
  { when, zone }: Pick<Details, 'when' | 'zone'>,
  zones: Zones,
): number[] {
  const trigger = valueIn(alarm, 'trigger');
  // Apple marks "no reminder" with an alarm that does nothing.
  if (!/\d/.test(trigger) || /NONE/i.test(valueIn(alarm, 'action'))) return [];
  const [start, end] = endsOf(when);
  if (!trigger.includes('P')) return [minutesBetween(timeIn(zone ?? zones.home, momentOf(trigger)), start)];
  const isFromEnd = alarm.getFirstProperty('trigger')?.getParameter('related') === 'END';
  return [minutesBetween(isFromEnd ? end : start, start) - minutesOf(trigger)];
}

function ruleOf(component: Component, { when, zone }: Details): string | undefined {
  const lines = ['rrule', 'exrule'].flatMap((name) => component.getAllProperties(name));
  const [given, second] = new Set(lines.map((line) => line.toICALString().replace(/^RRULE.*?:|\s/g, '')));
  if (!given?.includes('FREQ')) return undefined;
  const { FREQ, UNTIL, BYDAY, BYSETPOS } = partsOf(given);
  const choosesDays =
    frequencies.some((known) => known === FREQ) && !/BY(HOUR|MINUTE|SECOND)=\d+,/.test(given);
  if (second || !choosesDays) throw new Unreadable('rule', second ?? given);
  const [start] = endsOf(when);
  let rule = withParts(given, { BYHOUR: '', BYMINUTE: '', BYSECOND: '' });
  // This is Outlook's way to say "the second Tuesday".
  if (FREQ === 'MONTHLY' && /^-?\d[A-Z]{2}$/.test(`${BYSETPOS}${BYDAY}`)) {
    rule = withParts(rule, { BYDAY: `${BYSETPOS}${BYDAY}`, BYSETPOS: '' });
  }
  if (UNTIL) {
    const until = isAllDay(when) ? wholeDayOf(momentOf(UNTIL)) : timeIn(zone, momentOf(UNTIL));
    const isBeforeStart = !isAllDay(until) && until.slice(10) < start.slice(10);
    rule = endingOn(rule, addDays(dayOf(until), isBeforeStart ? -1 : 0));
  }
  // A wrong rule fails here, where the person is told.
  daysOf(rule, dayOf(start), [dayOf(start), dayOf(start)]);
  return rule;
}

function exceptionsOf(
  series: CalendarEvent,
  main: Component,
  changed: readonly Component[],
  zones: Zones,
): Exceptions {
  const exceptions: Record<string, Exceptions[string]> = {};
  const times = (component: Component, name: string) =>
    momentsOf(component, name, zones).map((moment) =>
      isAllDay(series.when) ? wholeDayOf(moment) : timeIn(series.zone, moment),
    );
  const keyOf = (time: string) => (time in exceptions ? time : dayOf(time));
  for (const time of times(main, 'rdate')) {
    const day = dayOf(time);
    const when = movedTo(series.when, time);
    if (when !== movedTo(series.when, day)) exceptions[time] = { when };
    else if (!isRuleDay(series, day)) exceptions[day] = {};
  }
  for (const component of changed) {
    const key = keyOf(times(component, 'recurrence-id')[0]!);
    exceptions[key] = isCancelled(component)
      ? 'deleted'
      : ownDetails(detailsOn(series, key), detailsOf(component, zones));
  }
  for (const time of times(main, 'exdate')) exceptions[keyOf(time)] = 'deleted';
  return exceptions;
}

function ownDetails(usual: Details, { title, zone, ...own }: Details): Partial<Details> {
  // Outlook leaves out a title that has not changed.
  return differences(usual, { ...own, title: title || usual.title, zone: zone ?? '' });
}
