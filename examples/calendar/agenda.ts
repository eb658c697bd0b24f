/** Finds the occurrences that the views show, in the time of this device. */

import { computed, signal } from '@preact/signals';
import { matcher } from '../shared/search.tsx';
import { country } from './countries.ts';
import { entries, isEvent, isStored } from './database.ts';
import { titleOf } from './describe.ts';
import type { CalendarEvent, Details, Holiday } from './events/event.ts';
import {
  inAnyZone,
  isSeries,
  type Occurrence,
  occurrenceOn,
  occurrencesWithin,
  touches,
} from './events/occurrences.ts';
import { type SeriesSegment, segmentsOf } from './events/segments.ts';
import { addDays, type Days, dayOf, deviceZone, localTime, minuteMs } from './events/times.ts';

export interface Item extends Occurrence {
  /** A holiday has the shape of an event, but no id. */
  readonly event: CalendarEvent & { readonly type?: Holiday['type'] };
}

export const now = signal(localTime(new Date()));
export const today = computed(() => dayOf(now.value));
export const chosenDay = signal(today.value);

let timer: ReturnType<typeof setTimeout>;
function tick(): void {
  now.value = localTime(new Date());
  clearTimeout(timer);
  timer = setTimeout(tick, minuteMs - (Date.now() % minuteMs));
}
tick();
// Phones stop the timers of a hidden page.
document.addEventListener('visibilitychange', tick);

export function chooseDay(day: string): void {
  chosenDay.value = day;
}

/** A stretch with the document that it is a part of. */
type Part = SeriesSegment & { readonly whole: Item['event'] };

const partsByEvent = new WeakMap<CalendarEvent, readonly Part[]>();

function partsOf(whole: Item['event']): readonly Part[] {
  const make = () => orNone(whole, () => segmentsOf(whole).map((segment) => ({ ...segment, whole })));
  return partsByEvent.get(whole) ?? partsByEvent.set(whole, make()).get(whole)!;
}

const parts = computed(() => {
  const all = entries.value;
  const holidays = all.filter((entry) => entry.kind === 'holiday').filter((entry) => entry.country === country);
  return [...holidays.map(asEvent), ...all.filter(isEvent)].flatMap(partsOf);
});

function asEvent(holiday: Holiday): Item['event'] {
  const { date, days = 1, type } = holiday;
  return { kind: 'event', title: titleOf(holiday), when: `${date}/${addDays(date, days - 1)}`, type };
}

export const keyOf = ({ event, day }: Item) => `${isStored(event) ? event._id : event.title} ${day}`;
export const toneOf = ({ event, colour = 'blue' }: Item) => (event.type ? `holiday ${event.type}` : colour);
const isSame = (one: Item, other: Item) => one === other || (!isStored(one.event) && keyOf(one) === keyOf(other));
const localOf = ({ local }: Item) => local;
const compare = (one: string, other: string) => Number(one > other) - Number(one < other);

/** Another program may have written an event that makes no sense. The calendar still shows all others. */
function orNone<T>(event: CalendarEvent, read: () => readonly T[]): readonly T[] {
  try {
    return read();
  } catch (error) {
    console.error('The calendar cannot show this event.', event, error);
    return [];
  }
}

function itemsOf(part: Part, find: (event: CalendarEvent) => readonly Occurrence[]): readonly Item[] {
  return orNone(part.whole, () =>
    find(part.event).map((occurrence) => ({
      ...occurrence,
      day: part.keyOf(occurrence.day),
      event: part.whole,
    })),
  );
}

/** Gives a reader of the items on these days. After an edit elsewhere it returns the same list, so nothing is drawn again. */
export function itemsWithin(days: Days, isWanted = (_event: CalendarEvent) => true): () => readonly Item[] {
  const find = occurrencesWithin(days, deviceZone);
  const near = inAnyZone(days);
  const known = new WeakMap<Part, readonly Item[]>();
  const remembered = (part: Part) => known.get(part) ?? known.set(part, itemsOf(part, find)).get(part)!;
  let last: readonly Item[] = [];
  return () => {
    const items = parts.value
      // Nearly all events of a large calendar end here, after a comparison of texts.
      .filter(({ event }) => (isSeries(event) || touches(event.when, near)) && isWanted(event))
      .flatMap(remembered)
      .sort((one, other) => compare(one.local, other.local));
    if (items.length !== last.length || items.some((item, index) => !isSame(item, last[index]!))) last = items;
    return last;
  };
}

const foundMax = 100;
const searchedTime = ({ event: { when, repeat } }: Part) => (repeat ? today.value : when);
/** Sorting takes longer than searching, so the events are sorted once and not for each letter. */
const inOrder = computed(() => sortedBy(parts.value, searchedTime));

/** One occurrence of each event with these words: the coming ones, and then the past from today backwards. */
export function search(query: string): readonly Item[] {
  const matches = matcher(query);
  const isFound = ({ title = '', place = '', note = '' }: Partial<Details>) => matches(`${title} ${place} ${note}`);
  const foundDay = (event: CalendarEvent) =>
    Object.entries(event.exceptions ?? {}).find(([, own]) => own !== 'deleted' && isFound(own))?.[0];
  const ahead = [7, 366].map((days) => occurrencesWithin([today.value, addDays(today.value, days)], deviceZone));
  const best = (event: CalendarEvent) => {
    for (const find of event.repeat ? ahead : []) {
      const next = find(event).find(isFound);
      if (next) return [next];
    }
    return [occurrenceOn(event, foundDay(event) ?? dayOf(event.when), deviceZone)];
  };
  const found = inOrder.value.filter(({ event }) => isFound(event) || foundDay(event));
  const nearest = nearestFirst(found, searchedTime).slice(0, foundMax);
  const items = nearest.flatMap((part) => itemsOf(part, best));
  return nearestFirst(sortedBy(items, localOf), localOf);
}

function sortedBy<T>(all: readonly T[], timeOf: (each: T) => string): readonly T[] {
  return all.toSorted((one, other) => compare(timeOf(one), timeOf(other)));
}

function nearestFirst<T>(sorted: readonly T[], timeOf: (each: T) => string): readonly T[] {
  const day = today.value;
  const past = sorted.findLastIndex((each) => timeOf(each) < day) + 1;
  return [...sorted.slice(past), ...sorted.slice(0, past).reverse()];
}
