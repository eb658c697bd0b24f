/** The documents of the calendar's database: events that people write, and public holidays. */

export const colours = ['blue', 'green', 'orange', 'purple'] as const;
export type Colour = (typeof colours)[number];

/** The members in which one occurrence of a series may differ from the others. */
export interface Details {
  readonly title: string;
  /**
   * First and last moment: `2026-12-24T18:00/2026-12-24T21:00`, or the first and the last day: `2026-12-24/2026-12-26`. This
   * is one field, so two people who move an event do not make a time that neither of them chose.
   */
  readonly when: string;
  /** The time zone of `when`, such as `Asia/Seoul`. Without one, 18:00 is 18:00 everywhere. */
  readonly zone?: string;
  readonly place?: string;
  readonly note?: string;
  readonly colour?: Colour;
  /** Minutes before the start. An event of whole days starts at midnight. */
  readonly reminders?: readonly number[];
}

/**
 * By the day on which the rule puts the occurrence. Any other key adds an occurrence. The database merges objects member by
 * member, so two people can change two occurrences offline.
 */
export type Exceptions = Readonly<Record<string, Partial<Details> | 'deleted'>>;

/** A change of one occurrence and all later ones. Of its `when`, only the time of the day and the length count. */
export interface Onward extends Partial<Details> {
  /** By how many days the occurrences lie behind their keys. A new rhythm also has its first day, and a rule without an end. */
  readonly days?: readonly [shift: number] | readonly [shift: number, start: string, rhythm: string];
}

export interface CalendarEvent extends Details {
  readonly kind: 'event';
  /** A rule of RFC 5545 that chooses days: `FREQ=WEEKLY;BYDAY=MO,TH;UNTIL=20270630`. */
  readonly repeat?: string;
  readonly exceptions?: Exceptions;
  /** By the key of the first occurrence that changes. segments.ts explains the keys. */
  readonly following?: Readonly<Record<string, Onward>>;
  /** A person has ended the series, and has seen the changes with these fingerprints (endings.ts). */
  readonly ended?: Readonly<Record<string, true>>;
  /** The version that an .ics file gave the event, and the higher versions of single occurrences by their keys. */
  readonly sequence?: number;
  readonly sequences?: Readonly<Record<string, number>>;
  /** An .ics file has cancelled the event. No view shows it. */
  readonly cancelled?: true;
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

/** The members of `after` that differ from `before`. A missing member equals an empty one. */
export function differences<T extends object>(before: T, after: Partial<T>): Partial<T> {
  const textOf = (value: unknown) => JSON.stringify(String(value ?? '') && value);
  const changed = Object.entries(after).filter(([name, value]) => textOf(value) !== textOf(before[name as keyof T]));
  return Object.fromEntries(changed) as Partial<T>;
}
