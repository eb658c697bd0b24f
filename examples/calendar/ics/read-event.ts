/** Makes the calendar's details or event of one VEVENT. */

import ICAL from 'ical.js';
import { type CalendarEvent, colours, type Details, type Exceptions } from '../events/event.ts';
import { isRuleDay, isSeries } from '../events/occurrences.ts';
import { addDays, addMinutes, convert, dayOf, endsOf, isAllDay, minutesBetween, movedTo } from '../events/times.ts';
import { type Component, parameterOf } from './component.ts';
import { type IcsTime, parseIcsTime, readIcsTimes, timeIn, wholeDayOf } from './ics-times.ts';
import { ruleOf } from './read-rule.ts';
import { type Doubt, Unreadable } from './text.ts';
import type { ZoneFinder } from './zones.ts';

/** What the file around an event says. */
export interface Source {
  readonly findZone: ZoneFinder;
  /** The name in `X-WR-TIMEZONE`, for times without a zone. */
  readonly zoneName: string | undefined;
  /** Single events that the file gives in UTC get this zone. */
  readonly home: string;
  readonly doubt: Doubt;
}

/** @throws Error */
export function readEvent(component: Component, source: Source): CalendarEvent {
  const details = detailsOf(component, source);
  const series: CalendarEvent = { kind: 'event', ...details, repeat: ruleOf(component, details) };
  const exceptions: Record<string, Exceptions[string]> = {};
  for (const icsTime of readIcsTimes(component, 'RDATE', source.findZone)) {
    const time = timeOf(series, icsTime, source.doubt);
    const day = dayOf(time);
    if (!isUsual(series, time)) exceptions[time] = { when: movedTo(series.when, time, series.zone) };
    else if (!isRuleDay(series, day)) exceptions[day] = {};
  }
  const event = { ...series, exceptions };
  for (const icsTime of readIcsTimes(component, 'EXDATE', source.findZone))
    exceptions[keyOf(event, icsTime, source.doubt)] = 'deleted';
  return isSeries(event) ? event : atHome(series, source.home);
}

export function atHome<T extends Details>(details: T, home: string): T {
  if (details.zone !== 'UTC') return details;
  const when = convert(details.when, { from: 'UTC', to: home });
  // One hour of the autumn is on the clocks twice, and only UTC tells which one is meant.
  return convert(when, { from: home, to: 'UTC' }) === details.when ? { ...details, when, zone: home } : details;
}

const timeOf = ({ when, zone }: Details, icsTime: IcsTime, doubt?: Doubt) =>
  isAllDay(when) ? wholeDayOf(icsTime) : timeIn(zone, icsTime, doubt);

/** Whether the series has this time on this day. The times are compared in UTC, because one night of the spring lacks an hour. */
function isUsual({ when, zone }: Details, time: string): boolean {
  const inUtc = (each: string) => convert(each, { from: zone, to: 'UTC' });
  const usual = dayOf(time) + endsOf(when)[0].slice(10);
  return isAllDay(time) || time === usual || inUtc(time) === inUtc(usual);
}

/** The key in `exceptions` of the occurrence that a file names by its usual start. */
export function keyOf(event: CalendarEvent, icsTime: IcsTime, doubt: Doubt): string {
  const time = timeOf(event, icsTime);
  if (event.exceptions?.[time]) return time;
  if (!isUsual(event, time) && isRuleDay(event, dayOf(time))) doubt('day', time);
  return dayOf(time);
}

/** @throws Error */
export function detailsOf(component: Component, source: Source): Details {
  const times = timesOf(component, source);
  const [note, url] = [component.text('DESCRIPTION'), component.raw('URL')];
  const reminders = component.alarms.flatMap((alarm) => {
    try {
      return reminderOf(alarm, times, source);
    } catch (error) {
      source.doubt('reminder', (error as Error).message);
      return [];
    }
  });
  return {
    title: component.text('SUMMARY'),
    ...times,
    place: component.text('LOCATION'),
    note: note.includes(url) ? note : `${note}\n${url}`.trim(),
    colour: colours.find((colour) => colour === component.raw('COLOR')),
    reminders: [...new Set(reminders)],
  };
}

function timesOf(component: Component, { findZone, zoneName, doubt }: Source): Pick<Details, 'when' | 'zone'> {
  const [start, ...others] = readIcsTimes(component, 'DTSTART', findZone);
  if (!start || others.some(({ time }) => time !== start.time)) throw new Unreadable('damaged', 'DTSTART');
  const [given] = readIcsTimes(component, 'DTEND', findZone);
  if (isAllDay(start.time) || /TRUE/i.test(component.raw('X-MICROSOFT-CDO-ALLDAYEVENT'))) {
    const end = timeIn(start.zone, given ?? endAfter(start, component, () => {}));
    // The file names the first day after the event.
    const [first, next] = [wholeDayOf(start), wholeDayOf({ time: end, zone: start.zone })];
    if (next < first) doubt('end', next);
    return { when: `${first}/${next > first ? addDays(next, -1) : first}` };
  }
  const zone = start.zone ?? (zoneName && findZone(zoneName, start.time.slice(0, 4)));
  const end = timeIn(zone, given ?? endAfter({ ...start, zone }, component, doubt), doubt);
  const last = isAllDay(end) ? `${end}T00:00` : end;
  if (last < start.time) doubt('end', last);
  return { when: `${start.time}/${last < start.time ? start.time : last}`, zone };
}

/** The days of a duration are days of the calendar, and its hours are hours that pass. */
function endAfter({ time, zone }: IcsTime, component: Component, doubt: Doubt): IcsTime {
  const text = component.raw('DURATION');
  if (!text) return { time, zone };
  const { weeks, days, hours, minutes, isNegative } = ICAL.Duration.fromString(text);
  const sign = isNegative ? -1 : 1;
  // Each occurrence of a series here has the same number of hours.
  if (weeks + days > 0 && zone && zone !== 'UTC' && (component.raw('RRULE') || component.raw('RDATE')))
    doubt('hour', text);
  const later = convert(addDays(time, sign * (7 * weeks + days)), { from: zone, to: 'UTC' });
  return { time: addMinutes(later, sign * (60 * hours + minutes)), zone: zone && 'UTC' };
}

function reminderOf(alarm: Component, { when, zone }: Pick<Details, 'when' | 'zone'>, { home }: Source): number[] {
  const [trigger] = alarm.all('TRIGGER');
  // Apple marks "no reminder" with an alarm that does nothing.
  if (!trigger || !/\d/.test(trigger.value) || /NONE/i.test(alarm.raw('ACTION'))) return [];
  const [start, end] = endsOf(when);
  if (!trigger.value.includes('P')) return [minutesBetween(timeIn(zone ?? home, parseIcsTime(trigger.value)), start)];
  const minutes = Math.round(ICAL.Duration.fromString(trigger.value).toSeconds() / 60);
  return [minutesBetween(parameterOf(trigger, 'RELATED') === 'END' ? end : start, start) - minutes];
}
