/** The calendars on this device, and the writes that a person can take back. */

import { computed } from '@preact/signals';
import { mayWriteIn, type Stored } from '../shared/collection.ts';
import { commonPlace, openPlaces, type Place } from '../shared/places/places.ts';
import { toast } from '../shared/toast.tsx';
import { country } from './countries.ts';
import type { CalendarEvent, Entry } from './events/event.ts';
import { change, type Edit, type EventFields, remove, type Scope } from './events/series.ts';
import { words } from './words.ts';

export type Calendar = Place<Entry>;

// The common calendar has ten thousand holidays. This device needs those of one country.
const selector = { $or: [{ kind: 'event' }, { kind: 'holiday', country }] };
const options = { resolver: 'merge' } as const;
export const common = commonPlace<Entry>('calendar', { ...options, selector });
export const places = openPlaces<Entry>('calendar', options, [common]);
export const chosen = computed(() => places.chosen.value ?? places.own);

const calendars = new WeakMap<object, Calendar>();

/** The views show all calendars together. */
export const entries = computed(() =>
  places.all.value.flatMap((calendar) => {
    for (const entry of calendar.documents.value) calendars.set(entry, calendar);
    return calendar.documents.value;
  }),
);

/** The calendar of one of the `entries`, or the one for a new event. */
export function calendarOf(event: CalendarEvent): Calendar {
  return calendars.get(event) ?? (mayWriteIn(chosen.value) ? chosen.value : places.own);
}

export type StoredEvent = Stored<CalendarEvent>;

const wellFormed = /^(\d{4}-\d\d-\d\d(T\d\d:[\d:.]+)?(\/|$)){1,2}$/;

/** Another program may have written a time in another form. */
export function isEvent(entry: Stored<Entry>): entry is StoredEvent {
  return entry.kind === 'event' && !entry.cancelled && wellFormed.test(entry.when);
}

export function isStored(event: CalendarEvent): event is StoredEvent {
  return '_id' in event;
}

export async function saveEvent(calendar: Calendar, edit: Edit, scope: Scope): Promise<void> {
  const fields = change(edit, scope);
  if (!isStored(edit.event)) await calendar.add({ ...edit.event, ...fields });
  else if (Object.keys(edit.changes).length > 0) toast(words().changed, await write(calendar, edit.event, fields));
}

export async function removeEvent(calendar: Calendar, edit: Edit, scope: Scope): Promise<void> {
  const { event } = edit;
  if (!isStored(event)) return;
  toast(
    words().deleted,
    await (scope === 'all' ? removeWhole(calendar, event._id) : write(calendar, event, remove(edit, scope))),
  );
}

type Undo = () => Promise<unknown>;

async function write(calendar: Calendar, seen: StoredEvent, fields: EventFields): Promise<Undo> {
  const before = (await calendar.database.get(seen._id)) ?? seen;
  const after = await calendar.save(seen, fields);
  return () =>
    calendar.save(after, Object.fromEntries(Object.keys(fields).map((name) => [name, Reflect.get(before, name)])));
}

async function removeWhole({ database }: Calendar, id: string): Promise<Undo | undefined> {
  const latest = await database.get(id);
  if (latest === undefined) return undefined;
  await database.remove(latest);
  return () => database.put({ ...latest, _rev: undefined });
}
