/** Writes small .ics files for tests, and imports them into a calendar in memory. */

import type { CalendarEvent } from '../events/event.ts';
import { occurrencesWithin } from '../events/occurrences.ts';
import { type Update, updateFrom } from './update.ts';

type Events = ReadonlyMap<string, CalendarEvent>;

export const block = (name: string, ...lines: string[]) => [`BEGIN:${name}`, ...lines, `END:${name}`].join('\r\n');
export const fileOf = (...lines: string[]) => block('VCALENDAR', 'VERSION:2.0', ...lines);
export const period = (name: string, from: string, to: string, month: string) =>
  block(
    name,
    'DTSTART:19700101T020000',
    `TZOFFSETFROM:${from}`,
    `TZOFFSETTO:${to}`,
    `RRULE:FREQ=YEARLY;BYMONTH=${month}`,
  );

/** Gives the events after all files, and the update of the last file. */
export async function imported(files: readonly (string | Buffer)[], present: Events = new Map()) {
  const events = new Map(present);
  let update!: Update;
  for (const file of files) {
    update = await updateFrom(new Blob([new Uint8Array(Buffer.from(file))]), events);
    for (const [uid, event] of update.writes) {
      if (event) events.set(uid, JSON.parse(JSON.stringify(event)));
      else events.delete(uid);
    }
  }
  return { ...update, events };
}

export function occurrencesOf(events: Events) {
  const shown = [...events.values()].filter(({ cancelled }) => !cancelled);
  return shown.flatMap(occurrencesWithin(['2027-01-01', '2027-12-31'], 'UTC'));
}
