/** Takes a rule of a file only when the calendar follows each of its parts. */

import type { Details } from '../events/event.ts';
import { isLunar, lunarDateOf } from '../events/lunar.ts';
import { daysOf, endingOn, type Parts, partsOf, withParts } from '../events/rules.ts';
import { addDays, dayOf, endsOf, isAllDay } from '../events/times.ts';
import type { Component } from './component.ts';
import { parseIcsTime, timeIn, wholeDayOf } from './ics-times.ts';
import { Unreadable } from './text.ts';

const number = '[1-9]\\d*';
const weekday = '(SU|MO|TU|WE|TH|FR|SA)';
const listOf = (value: string) => `${value}(,${value})*`;
const common = { INTERVAL: number, COUNT: number, UNTIL: '.+', WKST: weekday, SKIP: 'OMIT|BACKWARD|FORWARD' };

/** Patterns of the values that the calendar follows. */
const solar: Parts = {
  ...common,
  RSCALE: 'GREGORIAN',
  FREQ: 'DAILY|WEEKLY|MONTHLY|YEARLY',
  BYDAY: listOf(`(-?${number})?${weekday}`),
  BYMONTH: listOf('([1-9]|1[0-2])'),
  BYMONTHDAY: listOf(`-?${number}`),
  BYYEARDAY: listOf(`-?${number}`),
  BYWEEKNO: listOf(`-?${number}`),
  BYSETPOS: listOf(`-?${number}`),
};
const lunar: Parts = {
  ...common,
  RSCALE: '.+',
  FREQ: 'MONTHLY|YEARLY',
  BYMONTH: '([1-9]|1[0-2])L?',
  BYMONTHDAY: '-1|[1-9]|[12]\\d|30',
};

function isFollowed(parts: Parts): boolean {
  const { FREQ, BYMONTH, BYMONTHDAY } = parts;
  const patterns = isLunar(parts) ? lunar : solar;
  // A lunar rule has one day in its year or its month.
  if (isLunar(parts) && (FREQ === 'MONTHLY' ? BYMONTH : BYMONTHDAY && !BYMONTH)) return false;
  return Object.entries({ FREQ, ...parts }).every(
    ([name, value = '']) => patterns[name] && new RegExp(`^(${patterns[name]})$`).test(value),
  );
}

/** Leaves out what changes no day: spaces, plus signs, leading zeros, and the parts that a program has added for itself. */
const tidied = (rule: string) => rule.toUpperCase().replace(/[\s+]|(?<=[=,]-?)0+(?=\d)|(^|;)X-[^;]*/g, '');

/** @throws Unreadable */
export function ruleOf(component: Component, details: Details): string | undefined {
  const [given, second] = new Set(component.all('RRULE').flatMap(({ value }) => tidied(value) || []));
  const other = second ?? component.raw('EXRULE');
  if (other) throw new Unreadable('rule', other);
  if (!given) return undefined;
  const [start] = endsOf(details.when);
  const day = dayOf(start);
  const { BYHOUR, BYMINUTE, BYSECOND = '', ...parts } = partsOf(withParts(given, {}));
  const isAt = (part: string | undefined, digits: string) => !part || Number(part) === Number(digits);
  const keepsTime = isAt(BYHOUR, start.slice(11, 13)) && isAt(BYMINUTE, start.slice(14)) && !BYSECOND.includes(',');
  if (!isFollowed(parts) || !(keepsTime || isAllDay(start))) throw new Unreadable('rule', given);

  let rule = withParts(
    '',
    isLunar(parts) ? { RSCALE: parts.RSCALE, FREQ: parts.FREQ, ...lunarDateOf(parts, day), ...parts } : parts,
  );
  const { FREQ, BYDAY, BYSETPOS, BYMONTHDAY } = parts;
  // This is Outlook's way to say "the second Tuesday".
  if (FREQ === 'MONTHLY' && !BYMONTHDAY && /^-?\d [A-Z]{2}$/.test(`${BYSETPOS} ${BYDAY}`)) {
    rule = withParts(rule, { BYDAY: `${BYSETPOS}${BYDAY}`, BYSETPOS: '' });
  }
  try {
    rule = withOneEnd(rule, details);
    // A rule that the library refuses fails here, where the person is told.
    daysOf(rule, day, [day, day]);
    return rule;
  } catch {
    throw new Unreadable('rule', given);
  }
}

/** The calendar keeps a count or a last day. When a rule has both, the earlier end counts. */
function withOneEnd(rule: string, { when, zone }: Details): string {
  const { UNTIL, COUNT } = partsOf(rule);
  const counted = withParts(rule, { UNTIL: '' });
  // Some programs write "for ever" as the year 9999.
  if (!UNTIL || UNTIL.startsWith('9999')) return counted;
  const [start] = endsOf(when);
  const until = isAllDay(when) ? wholeDayOf(parseIcsTime(UNTIL)) : timeIn(zone, parseIcsTime(UNTIL));
  const last = addDays(dayOf(until), !isAllDay(until) && until.slice(10) < start.slice(10) ? -1 : 0);
  const isCountFirst = COUNT && daysOf(counted, dayOf(start), [dayOf(start), last]).length === Number(COUNT);
  return isCountFirst ? counted : endingOn(rule, last);
}
