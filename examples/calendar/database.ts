/** The calendar's database on this device, and the writes that a person can take back. */

import { openCollection, type Stored } from '../shared/collection.ts';
import { toast } from '../shared/toast.tsx';
import { country } from './countries.ts';
import type { CalendarEvent, Entry } from './events/event.ts';
import { change, type Edit, remove, type Scope, type Writes } from './events/series.ts';
import { words } from './words.ts';

// The database has ten thousand holidays. This device needs those of one country.
const selector = { $or: [{ kind: 'event' }, { kind: 'holiday', country }] };
export const calendar = openCollection<Entry>('calendar', { selector });
const { database } = calendar;

export type StoredEvent = Stored<CalendarEvent>;

const wellFormed = /^(\d{4}-\d\d-\d\d(T\d\d:[\d:.]+)?(\/|$)){1,2}$/;

/** Another program may have written a time in another form. */
export function isEvent(entry: Stored<Entry>): entry is StoredEvent {
  return entry.kind === 'event' && wellFormed.test(entry.when);
}

export function isStored(event: CalendarEvent): event is StoredEvent {
  return '_id' in event;
}

export async function saveEvent(edit: Edit, scope: Scope): Promise<void> {
  const writes = change(edit, scope);
  if (!isStored(edit.event)) await calendar.add({ ...edit.event, ...writes.members });
  else if (Object.keys(edit.changes).length > 0) toast(words().changed, await write(edit.event, writes));
}

export async function removeEvent(edit: Edit, scope: Scope): Promise<void> {
  const { event } = edit;
  if (!isStored(event)) return;
  toast(
    words().deleted,
    await (scope === 'all' ? removeWhole(event._id) : write(event, remove(edit, scope))),
  );
}

type Undo = () => Promise<unknown>;

async function write(seen: StoredEvent, { members, added }: Writes): Promise<Undo> {
  // In this order no occurrence is lost when the page is closed in between.
  const rest = added && (await calendar.add(added));
  const before = (await database.get(seen._id)) ?? seen;
  const after = await calendar.save(seen, members);
  return async () => {
    await calendar.save(
      after,
      Object.fromEntries(Object.keys(members).map((name) => [name, Reflect.get(before, name)])),
    );
    if (rest) await removeWhole(rest.id);
  };
}

async function removeWhole(id: string): Promise<Undo | undefined> {
  const latest = await database.get(id);
  if (latest === undefined) return undefined;
  await database.remove(latest);
  return () => database.put({ ...latest, _rev: undefined });
}
