/**
 * The end of a series cancels only the changes that its author has seen. So it stores their fingerprints in `ended`, and a change
 * without one keeps its occurrence behind the end. The fingerprints are names of members, so those of two devices merge.
 */

import { hashOf } from '../../shared/field-changes.ts';
import type { CalendarEvent, Exceptions } from './event.ts';

type Ended = NonNullable<CalendarEvent['ended']>;

/** The database may return the members of a value in another order. */
function fingerprint(key: string, value: object | string): string {
  return `${key} ${hashOf(JSON.stringify(value, Object.keys(value).sort()))}`;
}

/** Each value has its own, because a change at an earlier occurrence takes values out of an entry. */
function fingerprintsOfEntry({ following }: CalendarEvent, key: string): readonly string[] {
  const values = Object.entries(following![key]!).filter(([, value]) => value !== undefined);
  return [[], ...values].map((value) => fingerprint(key, value));
}

/** The value of `ended` for a person who ends this series. */
export function allSeen(event: CalendarEvent): Ended {
  const seen = [
    ...Object.entries(event.exceptions ?? {}).map(([key, own]) => fingerprint(key, own)),
    ...Object.keys(event.following ?? {}).flatMap((key) => fingerprintsOfEntry(event, key)),
  ];
  return { ...event.ended, ...Object.fromEntries(seen.map((name) => [name, true] as const)) };
}

/** A new exception counts behind the end, even if it equals one that the end has cancelled. */
export function withException(
  { exceptions, ended }: CalendarEvent,
  key: string,
  own: Exceptions[string],
): Partial<CalendarEvent> {
  const { [fingerprint(key, own)]: wasSeen, ...others } = ended ?? {};
  return { exceptions: { ...exceptions, [key]: own }, ...(wasSeen && { ended: others }) };
}

/**
 * The occurrences that no end cancels, as exceptions. An entry of `following` keeps the first occurrence that it changes.
 *
 * @param firstKeyFrom gives the key of that occurrence
 */
export function unseenIn(event: CalendarEvent, firstKeyFrom: (key: string) => string): Exceptions {
  const { exceptions = {}, following = {}, ended = {} } = event;
  const firsts = Object.keys(following)
    .filter((key) => fingerprintsOfEntry(event, key).some((name) => !ended[name]))
    .map(firstKeyFrom)
    .map((key) => [key, typeof exceptions[key] === 'object' ? exceptions[key] : {}] as const);
  const own = Object.entries(exceptions).filter(([key, value]) => !ended[fingerprint(key, value)]);
  return Object.fromEntries([...firsts, ...own]);
}
