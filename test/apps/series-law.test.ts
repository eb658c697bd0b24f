/**
 * The law of the calendar's series. Three devices change one series, and sync in any order by the rule `merge`. Then on each side:
 *
 * 1. Each occurrence is there once, unless a person cancelled it.
 * 2. Each of its values comes from a change that reaches it, and that no later change has replaced.
 * 3. There are several sides only if two people changed the same thing without knowing of each other.
 * 4. A change does not vanish by a cancellation whose author has not seen it: its occurrence stays, or there are several sides.
 *
 * The model knows only what the people did. It tells an occurrence by its place in time, and knows nothing of keys.
 */

import { isDeepStrictEqual } from 'node:util';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { CalendarEvent } from '../../examples/calendar/events/event.ts';
import { occurrencesWithin } from '../../examples/calendar/events/occurrences.ts';
import { daysOf } from '../../examples/calendar/events/rules.ts';
import { daysBetween } from '../../examples/calendar/events/schedules.ts';
import { segmentsOf } from '../../examples/calendar/events/segments.ts';
import { type Changes, change, remove, type Scope, scopesOf } from '../../examples/calendar/events/series.ts';
import { addDays, addMinutes, dayOf, movedTo } from '../../examples/calendar/events/times.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { MergingTestReplica } from '../support/merging-replicas.ts';

const start = '2026-12-08';
const count = 6;
/** A person moves an occurrence by `reach` days at most, so it stays nearest to its first place. */
const kinds = [
  { repeat: 'FREQ=WEEKLY', reach: 3 },
  { repeat: 'FREQ=WEEKLY;BYDAY=TU;COUNT=6', reach: 3 },
  { repeat: 'FREQ=WEEKLY;BYDAY=TU;UNTIL=20270112', reach: 3 },
  { repeat: 'FREQ=WEEKLY;INTERVAL=2;BYDAY=TU,SA;UNTIL=20270109', reach: 1 },
  { repeat: 'FREQ=MONTHLY;COUNT=6', reach: 3 },
  { repeat: 'FREQ=MONTHLY;BYDAY=2TU;UNTIL=20270511', reach: 3 },
];

const things = ['title', 'place', 'time', 'day'] as const;
type Thing = (typeof things)[number];

interface Deed {
  readonly scope: Scope;
  readonly at: number;
  readonly values: Partial<Record<Thing | 'cancelled', string>>;
  readonly known: ReadonlySet<Deed>;
}

const device = fc.nat(2);
const step = fc.oneof(
  { weight: 1, arbitrary: fc.record({ device, from: device }) },
  {
    weight: 3,
    arbitrary: fc.record({
      device,
      at: fc.nat(count - 1),
      scope: fc.constantFrom<Scope>('this', 'following', 'following', 'all'),
      thing: fc.constantFrom(...things, 'day', 'cancelled'),
      pick: fc.nat(6),
    }),
  },
);
type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never;

const isCancel = ({ values }: Deed) => 'cancelled' in values;
const reaches = ({ scope, at }: Deed, place: number) =>
  scope === 'all' || (scope === 'this' ? at === place : at <= place);

/**
 * The values that an occurrence may have. None of them means that nobody has changed it. One side of a question lacks the contested
 * change of the other side, and so shows what that change had replaced.
 */
function allowed(deeds: readonly Deed[], place: number, thing: Thing, isAsked: boolean): readonly string[] {
  const reaching = deeds.filter((deed) => thing in deed.values && reaches(deed, place));
  const single = reaching.filter(({ scope }) => scope === 'this');
  const counted = single.length > 0 ? single : reaching;
  const isContested = (deed: Deed) =>
    isAsked && counted.some((other) => other.at === deed.at && other.scope === deed.scope && mayClash(deed, other));
  const certain = counted.filter((deed) => !isContested(deed));
  return counted.filter((deed) => !certain.some(({ known }) => known.has(deed))).map(({ values }) => values[thing]!);
}

/** How often an occurrence may take place when nobody is asked. */
function timesOf(deeds: readonly Deed[], place: number): readonly number[] {
  const cancels = deeds.filter((deed) => isCancel(deed) && reaches(deed, place));
  if (cancels.length === 0) return [1];
  const single = cancels.filter(({ scope }) => scope === 'this');
  const changes = deeds.filter((deed) => !isCancel(deed) && deed.scope !== 'all' && deed.at === place);
  const hasSeen = (deed: Deed) => (cancel: Deed) => cancel.known.has(deed);
  const mustStay = (deed: Deed) => {
    // A move there and back leaves what the other person has seen.
    const twins = changes.filter(({ values }) => isDeepStrictEqual(values, deed.values));
    if (twins.some((twin) => cancels.some(hasSeen(twin)))) return false;
    // A change of several occurrences yields to the cancellation of one, and to a change that replaces it.
    const [thing] = Object.keys(deed.values);
    const isReplaced = deeds.some((other) => other.known.has(deed) && thing! in other.values);
    return deed.scope === 'this' || (single.length === 0 && !isReplaced);
  };
  if (changes.some(mustStay)) return [1];
  return changes.some((deed) => !cancels.every(hasSeen(deed)) && !single.some(hasSeen(deed))) ? [0, 1] : [0];
}

function mayClash(one: Deed, other: Deed): boolean {
  if (one === other || one.known.has(other) || other.known.has(one)) return false;
  const isSameThing = Object.keys(one.values).some((thing) => thing in other.values);
  if (one.scope !== 'this' && other.scope !== 'this') return isSameThing;
  return one.scope === other.scope && one.at === other.at && (isSameThing || isCancel(one));
}

function play({ repeat, reach }: (typeof kinds)[number], steps: readonly Step[]): 'joined' | 'asked' {
  const original = { title: 'Choir', place: 'Church', time: '06:00', day: '0' };
  const when = `${start}T06:00/${start}T07:00`;
  const places = daysOf(repeat, start, [start, '2027-05-31']).slice(0, count);
  const within = occurrencesWithin(['2026-11-01', addDays(places.at(-1)!, repeat === 'FREQ=WEEKLY' ? 3 : 60)], 'UTC');
  const placeOf = (day: string) => {
    const distances = places.map((each) => Math.abs(daysBetween(each, day)));
    return distances.indexOf(Math.min(...distances));
  };
  const shownIn = (side: object) =>
    segmentsOf(side as CalendarEvent).flatMap(({ event, keyOf }) =>
      within(event).map((each) => ({ ...each, key: keyOf(each.day), at: placeOf(dayOf(each.when)) })),
    );
  const first = new MergingTestReplica().change({ kind: 'event', title: 'Choir', place: 'Church', when, repeat });
  const devices = [first, new MergingTestReplica().pull(first), new MergingTestReplica().pull(first)].map(
    (replica) => ({
      replica,
      known: new Set<Deed>(),
    }),
  );
  type Device = (typeof devices)[number];

  function act({ replica, known }: Device, number: number, action: Exclude<Step, { from: number }>): void {
    const { at, scope, thing, pick } = action;
    const event = replica.sides[0] as unknown as CalendarEvent;
    const opened = shownIn(event).find((each) => each.at === at);
    if (opened === undefined) return;
    const isOwn = [...known].some((deed) => deed.scope === 'this' && deed.at === at && thing in deed.values);
    const isTime = thing === 'time' || thing === 'day';
    // The form has one field for day and time, so a series would take both from such an occurrence.
    if (isTime && isOwn && scope !== 'this') return;
    const day = thing === 'day' ? addDays(places[at]!, (pick % (2 * reach + 1)) - reach) : dayOf(opened.when);
    const isNewTime = thing === 'time' || scope === 'this';
    const time = isNewTime ? addMinutes(`${day}T06:00`, number + 1) : day;
    if (!isNewTime && isTime && day === dayOf(opened.when)) return;
    const text = `${thing} ${number}`;
    const changes: Changes = isTime
      ? { when: movedTo(opened.when, time) }
      : thing === 'cancelled'
        ? {}
        : { [thing]: text };
    const edit = { event, day: opened.key, changes };
    if (!scopesOf(edit).includes(scope)) return;
    if (thing !== 'cancelled') replica.change(change(edit, scope) as never);
    else if (scope !== 'all') replica.change(remove(edit, scope) as never);
    else return;
    const times = { time: time.slice(11), day: `${daysBetween(places[at]!, day)}` };
    const values = isTime ? (scope === 'this' ? times : { [thing]: times[thing] }) : { [thing]: text };
    const deed = { scope, at, values, known: new Set(known) };
    known.add(deed);
    if (isOwn) known.add({ ...deed, scope: 'this' });
  }

  function check({ replica: { sides }, known }: Device): void {
    const deeds = [...known];
    if (sides.length > 1) expect(deeds.some((one) => deeds.some((other) => mayClash(one, other)))).toBe(true);
    for (const shown of sides.map(shownIn)) {
      for (const [at, usualDay] of places.entries()) {
        const found = shown.filter((each) => each.at === at);
        const cancels = deeds.filter((deed) => isCancel(deed) && reaches(deed, at));
        const counts = sides.length > 1 && cancels.length > 0 ? [0, 1] : timesOf(deeds, at);
        expect(counts, `times that ${usualDay} takes place`).toContain(found.length);
        // A cancellation also replaces its author's earlier changes of that day.
        if (cancels.some(({ scope }) => scope === 'this')) continue;
        for (const { title, place, when } of found) {
          const values = {
            title,
            place,
            time: when.slice(11, 16),
            day: `${daysBetween(usualDay, dayOf(when))}`,
          };
          // "The second Tuesday" and "the first Monday" are not always a day apart.
          for (const thing of things.filter((each) => each !== 'day' || !repeat.includes('2TU'))) {
            const wanted = allowed(deeds, at, thing, sides.length > 1);
            expect(wanted.length > 0 ? wanted : [original[thing]], `${thing} of ${usualDay}`).toContain(values[thing]);
          }
        }
      }
    }
  }

  // At the end the first device hears of all changes.
  const meeting = [1, 2].map((from) => ({ device: 0, from }));
  for (const [number, next] of [...steps, ...meeting].entries()) {
    const own = devices[next.device]!;
    if (!('from' in next)) act(own, number, next);
    else {
      own.replica.pull(devices[next.from]!.replica).resolveConflicts();
      for (const deed of devices[next.from]!.known) own.known.add(deed);
      check(own);
      if (own.replica.sides.length > 1) return 'asked';
    }
  }
  return 'joined';
}

test('changes on three devices end in one series with all of them, or in a question', async () => {
  const ends = { joined: 0, asked: 0 };
  const steps = fc.array(step, { minLength: 2, maxLength: 14, size: 'max' });
  await fc.assert(
    fc.property(fc.constantFrom(...kinds), steps, (kind, all) => {
      ends[play(kind, all)] += 1;
    }),
    { numRuns: sizeOfRun(60, 1_000) },
  );
  expect(ends.asked).toBeGreaterThan(0);
  expect(ends.joined).toBeGreaterThan(ends.asked);
}, 300_000);

test('a change that another device has made and replaced at the same occurrence is a question', () => {
  const title = (device: number, at: number, scope: Scope): Step => ({
    device,
    at,
    scope,
    thing: 'title',
    pick: 0,
  });
  const steps = [title(1, 1, 'following'), title(1, 5, 'following'), title(0, 5, 'following'), title(0, 0, 'all')];
  expect(play(kinds[0]!, steps)).toBe('asked');
});

test('an occurrence keeps its own title when its place changes, also if the series has the same title', () => {
  const step = (scope: Scope, thing: Thing, at = 5): Step => ({ device: 0, at, scope, thing, pick: 0 });
  const steps = [step('this', 'title'), step('following', 'title'), step('this', 'place'), step('all', 'title', 0)];
  expect(play(kinds[0]!, steps)).toBe('joined');
});

type Act = readonly [day: string, scope: Scope, changes: Changes | 'cancel'];
const seven = (day: string) => ({ when: `${day}T19:00/${day}T20:00` });

test.each<[string, readonly Act[], readonly Act[], string]>([
  [
    'a time and a place from the same day',
    [['2026-12-15', 'following', seven('2026-12-15')]],
    [['2026-12-15', 'following', { place: 'Hall' }]],
    '08T20 Church, 15T19 Hall, 22T19 Hall, 29T19 Hall',
  ],
  [
    'a time and a place from two days',
    [['2026-12-15', 'following', seven('2026-12-15')]],
    [['2026-12-22', 'following', { place: 'Hall' }]],
    '08T20 Church, 15T19 Church, 22T19 Hall, 29T19 Hall',
  ],
  [
    'a move to Wednesdays and changes of single Tuesdays',
    [['2026-12-08', 'following', { when: '2026-12-09T20:00/2026-12-09T21:00' }]],
    [
      ['2026-12-15', 'this', 'cancel'],
      ['2026-12-22', 'this', { place: 'Hall' }],
    ],
    '09T20 Church, 23T20 Hall, 30T20 Church',
  ],
  [
    'a new rhythm and a later move',
    [['2026-12-08', 'following', { repeat: 'FREQ=WEEKLY;INTERVAL=2' }]],
    [['2026-12-15', 'following', { when: '2026-12-16T20:00/2026-12-16T21:00' }]],
    '08T20 Church, 23T20 Church',
  ],
  [
    'an end and a change of one day behind it',
    [
      ['2026-12-29', 'this', { place: 'Barn' }],
      ['2026-12-15', 'following', 'cancel'],
    ],
    [['2026-12-22', 'this', { place: 'Hall' }]],
    '08T20 Church, 22T20 Hall',
  ],
  [
    'an end and a change of all days from one behind it',
    [['2026-12-15', 'following', 'cancel']],
    [['2026-12-22', 'following', { when: '2026-12-23T19:00/2026-12-23T20:00' }]],
    '08T20 Church, 23T19 Church',
  ],
  [
    'the removal of the rule and a change of later days',
    [['2026-12-01', 'all', { repeat: '' }]],
    [['2026-12-15', 'following', { place: 'Hall' }]],
    '15T20 Hall',
  ],
])('%s make one series', (_, annas, bens, expected) => {
  const when = '2026-12-01T20:00/2026-12-01T21:00';
  const anna = new MergingTestReplica().change({
    kind: 'event',
    title: 'Choir',
    place: 'Church',
    when,
    repeat: 'FREQ=WEEKLY',
  });
  const ben = new MergingTestReplica().pull(anna);
  const perform = (replica: MergingTestReplica, [day, scope, changes]: Act) => {
    const edit = { event: replica.sides[0] as unknown as CalendarEvent, day };
    replica.change(
      (changes === 'cancel'
        ? remove({ ...edit, changes: {} }, scope as 'this' | 'following')
        : change({ ...edit, changes }, scope)) as never,
    );
  };
  for (const act of annas) perform(anna, act);
  for (const act of bens) perform(ben, act);
  const shown = anna
    .pull(ben)
    .resolveConflicts()
    .sides.flatMap((side) => segmentsOf(side as unknown as CalendarEvent))
    .flatMap(({ event }) => occurrencesWithin(['2026-12-07', '2026-12-31'], 'UTC')(event));
  expect(shown.map(({ when, place }) => `${when.slice(8, 13)} ${place}`).join(', ')).toBe(expected);
});
