/** Writes an .ics file. The lists are jCal (RFC 7265), which ical.js escapes and folds. */

import ICAL from 'ical.js';
import type { CalendarEvent, Details } from '../events/event.ts';
import { detailsOn, isRuleDay } from '../events/occurrences.ts';
import { lastDayOf, partsOf, withParts } from '../events/rules.ts';
import { addDays, convert, dayOf, endsOf, isAllDay, movedTo } from '../events/times.ts';
import { definitionOf } from './zones.ts';

/** @param events by UID */
export function writeIcs(events: ReadonlyMap<string, CalendarEvent>): string {
  const shown = [...events].filter(([, event]) => !event.cancelled);
  const stamp = new Date().toISOString().slice(0, 16);
  const zones = new Set<string>();
  let firstDay = '9999';
  for (const [, event] of shown) {
    for (const { zone, when } of [event, ...Object.keys(event.exceptions ?? {}).map((day) => detailsOn(event, day))]) {
      if (!zone || zone === 'UTC' || isAllDay(when)) continue;
      zones.add(zone);
      if (when < firstDay) firstDay = dayOf(when);
    }
  }
  return ICAL.stringify([
    'vcalendar',
    texts({ version: '2.0', prodid: '-//Tercet//Calendar//EN' }),
    [
      ...[...zones].map((zone) => definitionOf(zone, firstDay)),
      ...shown.flatMap(([uid, event]) => seriesOf(event, [uidOf(uid), timeProperty('dtstamp', stamp, 'UTC')])),
    ],
  ]);
}

export function isWrittenAlike(one: CalendarEvent, other: CalendarEvent): boolean {
  const textOf = (event: CalendarEvent) => JSON.stringify(seriesOf(event, []));
  return textOf(one) === textOf(other);
}

function texts(values: Readonly<Record<string, string | undefined>>): unknown[] {
  return Object.entries(values).flatMap(([name, value]) =>
    value ? [[name, {}, 'text', value.replace(/\r\n?/g, '\n')]] : [],
  );
}

/** An import keeps a UID with its escapes. ical.js adds none to a property whose name is in capitals. */
const uidOf = (uid: string) => ['UID', {}, 'unknown', uid.replace(/[\r\n]/g, ' ')];

function timeProperty(name: string, time: string, zone: string | undefined): unknown[] {
  if (isAllDay(time)) return [name, {}, 'date', time];
  return zone === 'UTC'
    ? [name, {}, 'date-time', `${time}:00Z`]
    : [name, zone ? { tzid: zone } : {}, 'date-time', `${time}:00`];
}

function seriesOf(event: CalendarEvent, shared: readonly unknown[]): unknown[] {
  const recurrence: unknown[] = event.repeat ? [['rrule', {}, 'recur', partsOf(ruleOf(event))]] : [];
  const identityProperties = (sequence = event.sequence ?? 0) => [...shared, ['sequence', {}, 'integer', sequence]];
  const changed = [];
  for (const day of Object.keys(event.exceptions ?? {}).sort()) {
    const usual = (name: string) => timeProperty(name, endsOf(movedTo(event.when, day))[0], event.zone);
    if (!isRuleDay(event, day)) recurrence.push(usual('rdate'));
    if (event.exceptions![day] === 'deleted') recurrence.push(usual('exdate'));
    else
      changed.push(
        componentOf(detailsOn(event, day), [...identityProperties(event.sequences?.[day]), usual('recurrence-id')]),
      );
  }
  return [componentOf(event, [...identityProperties(), ...recurrence]), ...changed];
}

/** A series with times must end with a time, which is in UTC if the series has a zone. */
function ruleOf({ repeat, when, zone }: CalendarEvent): string | undefined {
  const last = lastDayOf(repeat);
  if (last === undefined || isAllDay(when)) return repeat;
  if (last >= '9999') return withParts(repeat, { UNTIL: '' });
  const until = convert(`${last}T23:59`, { from: zone, to: 'UTC' }).replace(/[-:]/g, '');
  return withParts(repeat, { UNTIL: `${until}59${zone ? 'Z' : ''}` });
}

function componentOf(details: Details, more: readonly unknown[]): unknown[] {
  const { title, when, zone, place, note, colour, reminders = [] } = details;
  const [start, end] = endsOf(when);
  const last = isAllDay(when) ? addDays(end, 1) : end;
  const properties = [
    ...texts({ summary: title, location: place, description: note, color: colour }),
    timeProperty('dtstart', start, zone),
    // RFC 5545 forbids an end that equals the start.
    ...(last > start ? [timeProperty('dtend', last, zone)] : []),
    ...more,
  ];
  const alarms = reminders.map((minutes) => {
    const trigger = ['trigger', {}, 'duration', ICAL.Duration.fromSeconds(-60 * minutes).toString()];
    return ['valarm', [...texts({ action: 'DISPLAY', description: title }), trigger], []];
  });
  return ['vevent', properties, alarms];
}
