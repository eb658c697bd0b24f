/** What the calendar's database holds: events that people write, and public holidays. */

import type { Stored } from '../shared/collection.ts';
import { language } from '../shared/language.ts';

export const colours = ['blue', 'green', 'orange', 'purple'] as const;
export type Colour = (typeof colours)[number];

export interface CalendarEvent {
  readonly kind: 'event';
  readonly title: string;
  /**
   * First and last moment: `2026-12-24T18:00/2026-12-24T21:00`, or the first and the last day: `2026-12-24/2026-12-26`. This
   * is one field, so two people who move an event do not make a time that neither of them chose.
   */
  readonly when: string;
  readonly place?: string;
  readonly note?: string;
  readonly colour?: Colour;
}

export interface Holiday {
  readonly kind: 'holiday';
  /** `YYYY-MM-DD`. */
  readonly date: string;
  readonly days: number;
  readonly country: string;
  /** By language. */
  readonly name: Readonly<Record<string, string>>;
  readonly type: 'public' | 'bank' | 'observance' | 'optional' | 'school';
}

export type Entry = CalendarEvent | Holiday;
export type StoredEvent = Stored<CalendarEvent>;

const dayMs = 86_400_000;

export function isEvent(entry: Stored<Entry>): entry is StoredEvent {
  return entry.kind === 'event';
}

export function titleOf(entry: Entry): string {
  if (entry.kind === 'event') return entry.title;
  return entry.name[language.value] ?? entry.name.en ?? Object.values(entry.name)[0] ?? '';
}

/** The two ends, both included. */
export function endsOf(entry: Entry): readonly [string, string] {
  if (entry.kind === 'event') {
    const [start = '', end = start] = entry.when.split('/');
    return [start, end];
  }
  return [entry.date, addDays(entry.date, entry.days - 1)];
}

export function isAllDay(when: string): boolean {
  return !when.includes('T');
}

export function addDays(day: string, count: number): string {
  return new Date(Date.parse(day) + count * dayMs).toISOString().slice(0, 10);
}

/** `2026-12-24T18:00`, in the time of this device. */
export function localTime(date: Date): string {
  const local = new Date(date.getTime() - date.getTimezoneOffset() * 60_000);
  return local.toISOString().slice(0, 16);
}

export function describeWhen(when: string): string {
  const [start = '', end = start] = when.split('/');
  const day = { month: 'short', day: 'numeric', weekday: 'short' } as const;
  const options = isAllDay(when) ? day : ({ ...day, hour: 'numeric', minute: '2-digit' } as const);
  const format = new Intl.DateTimeFormat(language.value, options);
  // A day without a time would be read as UTC.
  const [first, last] = [start, end].map((text) => new Date(isAllDay(text) ? `${text}T00:00` : text));
  return first && last ? format.formatRange(first, last) : '';
}
