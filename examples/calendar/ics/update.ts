/**
 * Brings a file together with the events that the calendar has. A series and each of its occurrences have a version, the
 * `SEQUENCE`. The higher one counts, in whichever order the files come. Between equal ones, the later file counts.
 */

import { type CalendarEvent, type Details, differences } from '../events/event.ts';
import { detailsOn, isRuleDay } from '../events/occurrences.ts';
import { dayOf, endsOf, movedTo } from '../events/times.ts';
import { parseIcsTime } from './ics-times.ts';
import { type Change, cancelledEvent, entriesIn, type Message } from './read.ts';
import { keyOf } from './read-event.ts';
import { type Cause, type Doubt, Unreadable } from './text.ts';
import { isWrittenAlike } from './write.ts';

/** By UID. */
type Events = ReadonlyMap<string, CalendarEvent & { readonly edited?: unknown }>;
/** By UID. An undefined event is to be deleted. */
type Writes = Map<string, CalendarEvent | undefined>;

export interface Update {
  readonly writes: Writes;
  /** The number of the file's UIDs, and of those that the calendar follows after the writes. */
  readonly total: number;
  readonly taken: number;
  readonly remarks: readonly { readonly title: string; readonly cause: Cause; readonly value: string }[];
}

const eventsAtOnce = 200;

/** @throws Unreadable when the file is no calendar */
export async function updateFrom(file: Blob, present: Events): Promise<Update> {
  const entries = await entriesIn(file);
  const loose = looseIn(present);
  const writes: Writes = new Map();
  const remarks: Update['remarks'][number][] = [];
  let taken = 0;
  for (const [index, { title, read }] of entries.entries()) {
    // The page stays usable during a long file.
    if ((index + 1) % eventsAtOnce === 0) await new Promise((resolve) => setTimeout(resolve));
    const causes = new Map<Cause, string>();
    const doubt: Doubt = (cause, value = '') => void causes.set(cause, value);
    try {
      const changed = read(doubt)
        .flatMap((message) => [...writesOf(message, present, loose.get(message.uid) ?? new Map(), doubt)])
        .filter(([uid, event]) => !isSame(present.get(uid), event));
      if (changed.some(([uid]) => present.get(uid)?.edited)) throw new Unreadable('edited');
      for (const [uid, event] of changed) writes.set(uid, event);
      if (changed.length > 0 || !causes.has('older')) taken += 1;
    } catch (error) {
      doubt(error instanceof Unreadable ? error.cause : 'damaged', (error as Error).message);
    }
    for (const [cause, value] of causes) remarks.push({ title, cause, value });
  }
  return { writes, total: entries.length, taken, remarks };
}

function isSame(one: CalendarEvent | undefined, other: CalendarEvent | undefined): boolean {
  return one && other ? one.cancelled === other.cancelled && isWrittenAlike(one, other) : one === other;
}

/** The occurrences that came without their series, by the UID of that series. */
function looseIn(present: Events): ReadonlyMap<string, Message['changes']> {
  const loose = new Map<string, Map<string, Change>>();
  for (const [own, event] of present) {
    const [, uid, time] = /^(\S+) (\d{4}-\d\d-\d\d(?:T[\d:]+Z?)?)$/.exec(own) ?? [];
    if (!uid || !time) continue;
    const details = event.cancelled ? 'deleted' : detailsOn(event, dayOf(event.when));
    const change = { usual: parseIcsTime(time), sequence: event.sequence ?? 0, details } as const;
    loose.set(uid, (loose.get(uid) ?? new Map()).set(own, change));
  }
  return loose;
}

function writesOf({ uid, series, changes }: Message, present: Events, loose: Message['changes'], doubt: Doubt): Writes {
  const before = present.get(uid);
  const isNews = (sequence = 0, known: CalendarEvent | undefined) => {
    if (known && sequence < (known.sequence ?? 0)) doubt('older');
    return !known || sequence >= (known.sequence ?? 0);
  };
  const writes: Writes = new Map();
  if (series && isNews(series.sequence, before)) {
    if (series.cancelled) doubt('cancelled');
    const earlier = [...(before ? changesIn(before, series) : []), ...loose.values()];
    const kept = earlier.filter(({ sequence }) => !series.cancelled && sequence > series.sequence!);
    const isLeftOut = ({ usual }: Change) => series.exceptions?.[keyOf(series, usual, () => {})] === 'deleted';
    const all = [...kept, ...changes.values()].map((change) =>
      isLeftOut(change) ? { ...change, details: 'deleted' as const } : change,
    );
    writes.set(uid, withChanges(series, all, doubt));
    for (const own of loose.keys()) writes.set(own, undefined);
  } else if (before?.cancelled) doubt('older');
  else if (before) writes.set(uid, withChanges(before, [...changes.values()], doubt));
  else {
    for (const [own, { sequence, details }] of changes) {
      const event = details === 'deleted' ? cancelledEvent : ({ kind: 'event', ...details } as const);
      if (isNews(sequence, present.get(own))) writes.set(own, { ...event, sequence });
    }
  }
  if (!series)
    for (const { details, usual } of changes.values())
      if (details === 'deleted') doubt('cancelled', [usual.time, usual.zone].join(' ').trim());
  return writes;
}

/** The occurrences of a series that have a version of their own, as far as its next version still has them. */
function changesIn(event: CalendarEvent, next: CalendarEvent): readonly Change[] {
  return Object.entries(event.sequences ?? {})
    .filter(([key]) => next.exceptions?.[key] || isRuleDay(next, key))
    .map(([key, sequence]) => ({
      usual: { time: endsOf(movedTo(next.when, key))[0], zone: next.zone },
      sequence,
      details: event.exceptions?.[key] === 'deleted' ? 'deleted' : detailsOn(event, key),
    }));
}

function withChanges(event: CalendarEvent, changes: readonly Change[], doubt: Doubt): CalendarEvent {
  if (changes.length === 0) return event;
  const [exceptions, sequences] = [{ ...event.exceptions }, { ...event.sequences }];
  for (const { usual, sequence, details } of changes) {
    const key = keyOf(event, usual, doubt);
    if (details !== 'deleted' && !exceptions[key] && !isRuleDay(event, key)) doubt('day', key);
    if (sequence < (sequences[key] ?? event.sequence ?? 0)) doubt('older', key);
    else {
      if (sequence > (event.sequence ?? 0)) sequences[key] = sequence;
      exceptions[key] =
        details === 'deleted' ? details : ownDetails(detailsOn({ ...event, exceptions: {} }, key), details);
    }
  }
  return { ...event, exceptions, sequences };
}

function ownDetails(usual: Details, { title, zone, colour, ...own }: Details): Partial<Details> {
  // Outlook leaves out a title that has not changed.
  return differences(usual, {
    ...own,
    title: title || usual.title,
    zone: zone ?? '',
    colour: colour ?? usual.colour,
  });
}
