/**
 * Turns the change of an occurrence into changed members of its document. A change writes only the things that the person changed,
 * so it merges with other changes (segments.ts).
 *
 *     this        the occurrence gets an exception
 *     following   the series gets an entry in `following`, and later entries lose their values of the same things
 *     all         the series changes, and all entries lose those values
 *
 * Exceptions keep their own values. An exception on a day that a new rhythm lacks stays as an occurrence of its own.
 */

import { allSeen, withException } from './endings.ts';
import { type CalendarEvent, type Details, differences, type Onward } from './event.ts';
import { isRuleDay, isSeries } from './occurrences.ts';
import { daysOf, endingOn, lastDayOf, partsOf, weekdays, withParts } from './rules.ts';
import { areAlike, dayFor, daysBetween, isMovable, movedRule } from './schedules.ts';
import { detailsAt, firstKeyOf, lastKeyFor, ruleAt, segmentsOf, spanAt, usualAt } from './segments.ts';
import { addDays, dayOf, movedTo, weekdayOf } from './times.ts';

export type Scope = 'this' | 'following' | 'all';
export type Changes = Partial<Details & Pick<CalendarEvent, 'repeat'>>;
export type EventFields = Partial<CalendarEvent>;

export interface Edit {
  readonly event: CalendarEvent;
  /** The key of the occurrence that the person opened. */
  readonly day: string;
  readonly changes: Changes;
}

/** The scopes that make sense. One occurrence has no rule, and another day or rhythm does not rewrite the past. */
export function scopesOf(edit: Edit): readonly Scope[] {
  const { event, day, changes } = edit;
  if (!isSeries(event)) return ['all'];
  const one: Scope[] = changes.repeat === undefined ? ['this'] : [];
  if (day === firstKeyOf(event)) return [...one, 'all'];
  const isMoved = newDayOf(edit) !== undefined;
  const { schedule } = spanAt(event, day);
  const plain = segmentsOf(event).findLast(({ from }) => from <= day)?.event;
  const isInRule = plain?.repeat && isRuleDay(plain, dayFor(schedule, day));
  if (!isInRule) return isMoved && one.length > 0 ? one : [...one, 'all'];
  const keepsRhythm = endingOn(ruleOf(edit), '') === schedule.rhythm;
  return keepsRhythm && !isMoved ? [...one, 'following', 'all'] : [...one, 'following'];
}

/** The rule after the edit. */
export function ruleOf(edit: Edit): string | undefined {
  const { event, day, changes } = edit;
  const [rule, to] = [ruleAt(event, day), newDayOf(edit)];
  return changes.repeat ?? (rule && to ? movedRule(rule, { from: dayOf(usualAt(event, day).when), to }) : rule);
}

export function change(edit: Edit, scope: Scope): EventFields {
  const { event, day, changes } = edit;
  if (scope === 'this') {
    const own = differences(usualAt(event, day), { ...detailsAt(event, day), ...changes });
    const before = event.exceptions?.[day];
    const untouched = Object.entries(typeof before === 'object' ? before : {}).filter(([name]) => !(name in changes));
    return withException(event, day, { ...Object.fromEntries(untouched), ...own });
  }
  if (changes.repeat === '' && scope === 'all') {
    const none = { repeat: undefined, exceptions: undefined, following: undefined, ended: undefined };
    return differences(event, { ...detailsAt(event, day), ...changes, ...none });
  }
  const fields = event.repeat ? changeSeries(edit, scope) : changeWithoutRule(edit);
  return differences(event, { ...fields, ...changeOpened(edit) });
}

export function remove({ event, day }: Edit, scope: Exclude<Scope, 'all'>): EventFields {
  if (scope === 'this') return withException(event, day, 'deleted');
  return { repeat: endingOn(event.repeat, addDays(day, -1)), ended: allSeen(event) };
}

function newDayOf({ event, day, changes: { when } }: Edit): string | undefined {
  return when && dayOf(when) !== dayOf(detailsAt(event, day).when) ? dayOf(when) : undefined;
}

function changeWithoutRule(edit: Edit): EventFields {
  const { event, changes } = edit;
  return { ...changes, when: movedTo(changes.when ?? event.when, newDayOf(edit) ?? dayOf(event.when)) };
}

/** The opened occurrence takes the changes, also where it has values of its own. */
function changeOpened({ event: { exceptions }, day, changes }: Edit): EventFields {
  const own = exceptions?.[day];
  if (own === undefined || own === 'deleted') return {};
  const overwritten = Object.entries(changes).filter(([name]) => name in own);
  return { exceptions: { ...exceptions, [day]: { ...own, ...Object.fromEntries(overwritten) } } };
}

function changeSeries(edit: Edit, scope: Exclude<Scope, 'this'>): EventFields {
  const { event, day } = edit;
  const { when, repeat: _, ...others } = edit.changes;
  const opened = detailsAt(event, day);
  const timeOf = (times: string) => movedTo(times, dayOf(event.when), others.zone ?? opened.zone);
  const isNewTime = when && [usualAt(event, day), opened].some((known) => timeOf(known.when) !== timeOf(when));
  const details: Partial<Details> = isNewTime ? { ...others, when: timeOf(when) } : others;
  let next = scope === 'all' ? { ...without(event, '', details), ...details } : withOnward(event, day, details);
  const from = scope === 'all' ? firstKeyOf(event) : day;
  const days = newDaysOf(edit, from);
  if (days) {
    // A new rhythm may begin before the opened occurrence, and then replaces the days between.
    const firstKey = days[1] ? addDays(days[1], -days[0]) : from;
    next = withOnward(next, firstKey < from ? firstKey : from, { days });
  }
  return { ...next, ...newEndOf(edit, { ...next, ...changeOpened(edit) }, from) };
}

function withOnward(event: CalendarEvent, key: string, onward: Onward): CalendarEvent {
  if (Object.keys(onward).length === 0) return event;
  const { following } = without(event, key, onward);
  return { ...event, following: { ...following, [key]: { ...following?.[key], ...onward } } };
}

/** An entry stays when it becomes empty. Its removal would be in conflict with each change that another device makes in it. */
function without(event: CalendarEvent, from: string, values: Onward): CalendarEvent {
  const entries = Object.entries(event.following ?? {}).map(([key, onward]) => [
    key,
    Object.fromEntries(Object.entries(onward).filter(([name]) => key < from || !(name in values))),
  ]);
  return event.following ? { ...event, following: Object.fromEntries(entries) } : event;
}

/** A move stores no rule, so it also moves a rhythm that another device has chosen. */
function newDaysOf(edit: Edit, key: string): Onward['days'] {
  const { schedule } = spanAt(edit.event, key);
  const usualDay = dayFor(schedule, key);
  const newDay = key === edit.day ? newDayOf(edit) : undefined;
  const rhythm = endingOn(ruleOf(edit), '');
  if (!newDay && [spanAt(edit.event, edit.day).schedule.rhythm, ''].includes(rhythm)) return undefined;
  if (rhythm === '') return [daysBetween(key, newDay!), newDay!, schedule.rhythm];
  const isAlike = areAlike(schedule.rhythm, rhythm);
  // A person who presses "Wednesday" in place of "Tuesday" moves the opened Tuesday too.
  const weekday = isAlike ? weekdays.indexOf(partsOf(rhythm).BYDAY ?? '') : -1;
  const chosen = newDay ?? usualDay;
  const start = weekday < 0 ? chosen : addDays(chosen, weekday - weekdayOf(chosen));
  const shift = daysBetween(key, start);
  if (isMovable(rhythm) && rhythm === movedRule(schedule.rhythm, { from: usualDay, to: start })) return [shift];
  // The days that both rhythms have must keep their keys.
  return [isAlike ? shift : daysBetween(key, usualDay), start, rhythm];
}

/** The end belongs to the whole series. A new number of times counts from the first occurrence that changes. */
function newEndOf({ event, day, changes: { repeat } }: Edit, next: CalendarEvent, from: string): EventFields {
  if (repeat === '') return { repeat: endingOn(event.repeat, day), ended: allSeen(next) };
  const [shown, { COUNT, UNTIL }] = [partsOf(ruleAt(event, day)), partsOf(repeat)];
  if (repeat === undefined || (COUNT === shown.COUNT && UNTIL === shown.UNTIL)) return {};
  const last = lastDayOf(repeat);
  const ended = endingOn(event.repeat, last ? lastKeyFor(next, last) : '');
  return {
    repeat: withParts(ended, { COUNT: COUNT && `${Number(COUNT) + countBefore(next, from)}` }),
    ended: allSeen(next),
  };
}

function countBefore(event: CalendarEvent, key: string): number {
  const past = segmentsOf({
    ...event,
    ...remove({ event, day: key, changes: {} }, 'following'),
    exceptions: {},
  });
  return past.flatMap(({ event: { repeat, when } }) => daysOf(repeat, dayOf(when), [dayOf(when), lastDayOf(repeat)!]))
    .length;
}
