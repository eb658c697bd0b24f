/**
 * Turns the change of an occurrence into changes of documents.
 *
 *     this        the series gets an exception
 *     following   the series ends on the day before, and a new one begins
 *     all         the series changes, and its exceptions keep their own values
 */

import { type CalendarEvent, type Details, differences, type Exceptions } from './event.ts';
import { detailsOn, isRuleDay, isSeries } from './occurrences.ts';
import { daysOf, endingOn, lastDayOf, partsOf, ruleFrom, withParts } from './rules.ts';
import { addDays, addMinutes, dayOf, minutesBetween, movedTo } from './times.ts';

export type Scope = 'this' | 'following' | 'all';
export type Changes = Partial<Details & Pick<CalendarEvent, 'repeat'>>;

export interface Edit {
  readonly event: CalendarEvent;
  /** The key of the occurrence that the person opened. */
  readonly day: string;
  readonly changes: Changes;
}

export interface Writes {
  readonly members: Partial<CalendarEvent>;
  readonly added?: CalendarEvent;
}

/** The scopes that make sense. One occurrence has no rule, and another day or rhythm does not rewrite the past. */
export function scopesOf(edit: Edit): readonly Scope[] {
  const { event, day, changes } = edit;
  if (!isSeries(event)) return ['all'];
  const one: Scope[] = changes.repeat === undefined ? ['this'] : [];
  if (day === dayOf(event.when)) return [...one, 'all'];
  const isMoved = newDayOf(edit) !== undefined;
  if (!isRuleDay(event, day)) return isMoved && one.length > 0 ? one : [...one, 'all'];
  const keepsRhythm = endingOn(changes.repeat ?? event.repeat, '') === endingOn(event.repeat, '');
  return keepsRhythm && !isMoved ? [...one, 'following', 'all'] : [...one, 'following'];
}

/** The rule after the edit. */
export function ruleOf(edit: Edit): string | undefined {
  const newDay = newDayOf(edit);
  return edit.changes.repeat ?? (newDay ? ruleFrom(edit.event.repeat, newDay) : edit.event.repeat);
}

export function change(edit: Edit, scope: Scope): Writes {
  const { event, day, changes } = edit;
  if (scope === 'all') return { members: differences(event, changeAll(edit)) };
  if (scope === 'this') {
    const usual = detailsOn({ ...event, exceptions: {} }, day);
    const own = differences(usual, { ...detailsOn(event, day), ...changes });
    return { members: { exceptions: { ...event.exceptions, [day]: own } } };
  }
  const rest: CalendarEvent = {
    kind: 'event',
    ...detailsOn({ ...event, exceptions: {} }, day),
    repeat: event.repeat,
    exceptions: exceptionsWhere(event.exceptions, (key) => key >= day),
  };
  const added = { ...rest, ...changeAll({ ...edit, event: rest }) };
  return { ...remove(edit, scope), added: { ...added, repeat: withoutPast(added.repeat, edit) } };
}

export function remove({ event, day }: Edit, scope: Exclude<Scope, 'all'>): Writes {
  if (scope === 'this') return { members: { exceptions: { ...event.exceptions, [day]: 'deleted' } } };
  const exceptions = exceptionsWhere(event.exceptions, (key) => key < day);
  return { members: { repeat: endingOn(event.repeat, addDays(day, -1)), exceptions } };
}

function newDayOf({ event, day, changes: { when } }: Edit): string | undefined {
  return when && dayOf(when) !== dayOf(detailsOn(event, day).when) ? dayOf(when) : undefined;
}

function changeAll(edit: Edit): Partial<CalendarEvent> {
  const { event, changes } = edit;
  const when = movedTo(changes.when ?? event.when, newDayOf(edit) ?? dayOf(event.when));
  const repeat = ruleOf(edit) || undefined;
  if (changes.repeat === '')
    return { ...detailsOn(event, edit.day), ...changes, repeat, exceptions: undefined };
  const next = { ...event, when, repeat };
  return { ...changes, when, repeat, ...(isSeries(next) && { exceptions: carriedOver(edit, next) }) };
}

/** Exceptions follow their series to its new days, and end with it. The opened occurrence takes the changes in any case. */
function carriedOver({ event, day, changes }: Edit, next: CalendarEvent): Exceptions {
  const distance = minutesBetween(dayOf(event.when), dayOf(next.when));
  const last = changes.repeat && lastDayOf(changes.repeat);
  const kept = exceptionsWhere(event.exceptions, (key) => !last || key <= last);
  const entries = Object.entries(kept).map(([key, own]) => {
    const moved = addMinutes(key, distance);
    const follows = distance !== 0 && !isRuleDay(next, key) && isRuleDay(next, moved);
    return [follows ? moved : key, key === day && own !== 'deleted' ? overwritten(own, changes) : own];
  });
  return Object.fromEntries(entries);
}

function overwritten(own: Partial<Details>, changes: Changes): Partial<Details> {
  return { ...own, ...Object.fromEntries(Object.entries(changes).filter(([name]) => name in own)) };
}

/** A course of ten lessons that is split at the fourth has seven left. */
function withoutPast(rule: string | undefined, { event, day }: Edit): string | undefined {
  const { COUNT } = partsOf(rule);
  if (!COUNT || COUNT !== partsOf(event.repeat).COUNT) return rule;
  const start = dayOf(event.when);
  const past = daysOf(event.repeat, start, [start, addDays(day, -1)]).length;
  return withParts(rule, { COUNT: String(Math.max(1, Number(COUNT) - past)) });
}

function exceptionsWhere(exceptions: Exceptions | undefined, isKept: (day: string) => boolean): Exceptions {
  return Object.fromEntries(Object.entries(exceptions ?? {}).filter(([day]) => isKept(day)));
}
