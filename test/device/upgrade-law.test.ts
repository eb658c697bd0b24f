/**
 * The law of `upgrade`, in random stories: an edit of version 1 ends as if the person had made it in version 2.
 * Version 2 adds `aisle` with a default, renames `name` to `title`, and makes `count` a counter.
 *
 * The model knows no versions. Under `latest` a field ends with its last write. Under `conflict` it ends with each value that nobody
 * has seen and written over. A count is the sum of its differences. Each story is also played with everybody on version 2.
 */

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ConflictError, type DeviceDatabase } from '../../src/sdk/device/device.ts';
import { collect } from '../client/scene.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { noNetwork, RuledWorld } from './ruled-world.ts';
import { type Item, ShoppingList, sidesIn } from './shopping-list.ts';

const world = new RuledWorld();

const kinds = ['title', 'title', 'aisle', 'note', 'take', 'settle', 'sync', 'sync', 'sync', 'update'] as const;
/** Some faults take a fourth person, but the few stories of a short run would seldom bring four together. */
const peopleCount = sizeOfRun(3, 4);
const steps = fc.record({ person: fc.nat(peopleCount - 1), kind: fc.constantFrom(...kinds) });
const stories = fc.record({
  steps: fc.array(steps, { maxLength: 24, size: 'max' }),
  beginsUpdated: fc.tuple(...Array.from({ length: peopleCount }, () => fc.boolean())),
  counterAt: fc.nat(12),
  hasName: fc.constantFrom(true, true, false),
});
type Story = typeof stories extends fc.Arbitrary<infer Each> ? Each : never;
type Rule = 'latest' | 'conflict';

const textFields = ['title', 'aisle', 'note'] as const;
type TextField = (typeof textFields)[number];

class Model {
  readonly values: Record<TextField, (string | undefined)[]>;
  count = 100;
  /** Somebody has changed the count without having seen a change that the node took under `latest`. That one has no difference. */
  mayContestCount = false;
  readonly #rule: Rule;
  readonly #people = [0, 1, 2, 3].map(() => ({ pulled: 0, unsent: false }));
  /** The syncs that have brought the node a count, and those of them before the counter. */
  #pushes = 0;
  #uncounted = 0;

  constructor(rule: Rule, first: Item) {
    this.#rule = rule;
    this.values = { title: [first.name], aisle: ['none'], note: [undefined] };
  }

  write(field: TextField, seen: readonly unknown[], value: string): void {
    this.values[field] = [
      ...this.values[field].filter((each) => this.#rule === 'conflict' && !seen.includes(each)),
      value,
    ];
  }

  take(person: number, amount: number): void {
    this.count -= amount;
    this.#people[person]!.unsent = true;
  }

  /** Until `count` is a counter, its rule discards one of two concurrent changes, in every version. */
  wouldDiscardCount(person: number): boolean {
    const { pulled, unsent } = this.#people[person]!;
    return unsent && pulled < this.#uncounted;
  }

  sync(person: number, isCounter: boolean): void {
    this.mayContestCount ||= this.wouldDiscardCount(person);
    this.#pushes += Number(this.#people[person]!.unsent);
    if (!isCounter) this.#uncounted = this.#pushes;
    this.#people[person] = { pulled: this.#pushes, unsent: false };
  }
}

async function play({ beginsUpdated, counterAt, hasName, steps }: Story, rule: Rule, isValidated: boolean) {
  const first = { count: 100, ...(hasName && { name: 'milk' }) };
  const list = await ShoppingList.create(world, { count: 'latest', '*': rule }, first);
  if (isValidated) await world.validateBy('', list.name);
  const model = new Model(rule, first);
  const people = await Promise.all(beginsUpdated.map((isUpdated) => list.person(isUpdated)));
  const makeCounter = () => world.configure(list.name, { fields: { count: 'counter', '*': rule } });
  for (const [at, { kind, person: index }] of steps.entries()) {
    const person = people[index]!;
    world.letTimePass();
    const nameOf = (field: string) => (field === 'title' && !person.isUpdated ? 'name' : field);
    if (at === counterAt) await makeCounter();
    if (kind === 'update') person.isUpdated = true;
    else if (kind === 'take') {
      await person.patch({ increment: { count: -at - 1 } });
      model.take(index, at + 1);
    } else if (kind === 'settle') {
      const settle = async (items: DeviceDatabase<Item>) => {
        const [conflict] = await collect(items.conflicts());
        if (!conflict || model.mayContestCount) return;
        const valuesOf = (field: TextField) => conflict.sides.map(({ document }) => list.upgrade(document)[field]);
        const contested = textFields.filter((field) => new Set(valuesOf(field)).size > 1);
        const chosen = Object.fromEntries(contested.map((field) => [nameOf(field), `${field} ${at} by ${index}`]));
        await items.settle(conflict, { merged: { ...conflict.sides[0]!.document, ...chosen } });
        for (const field of contested) model.write(field, valuesOf(field), chosen[nameOf(field)]!);
      };
      // A choice fails once if it differs from a write that not all sides had.
      await person.tab(noNetwork, (items) =>
        settle(items).catch((error) => (error instanceof ConflictError ? settle(items) : Promise.reject(error))),
      );
    } else if (kind !== 'sync') {
      const value = `${kind} ${at} by ${index}`;
      const seen = await person.tab(noNetwork, async (items) => {
        const sides = await sidesIn(items);
        // A device ends a side in which its person has only an earlier value of this field. So people write on their own side.
        const side = sides.find((each) => list.upgrade(each)[kind]?.endsWith(`by ${index}`)) ?? sides[0]!;
        await items.put({ ...side, [nameOf(kind)]: value });
        return list.upgrade(side)[kind];
      });
      model.write(kind, [seen], value);
    } else if (at >= counterAt || !model.wouldDiscardCount(index)) {
      expect(await person.sync()).toEqual([]);
      model.sync(index, at >= counterAt);
    }
  }
  if (counterAt >= steps.length) await makeCounter();
  for (const [index, person] of people.entries()) {
    person.isUpdated = true;
    model.sync(index, true);
  }
  const sides = await list.sidesAfter(...people);
  const valuesOf = (field: keyof Item) => [...new Set(sides.map((side) => side[field]))].sort();
  for (const field of textFields) expect(valuesOf(field), field).toEqual(model.values[field].toSorted());
  if (model.mayContestCount && sides.length > 1) return;
  expect(valuesOf('count')).toEqual([model.count]);
  if (textFields.every((field) => model.values[field].length === 1)) expect(sides).toHaveLength(1);
}

describe.each(['latest', 'conflict'] as const)("under '*': '%s'", (rule) => {
  const holds = (numRuns: number, run: (story: Story) => Promise<void>) =>
    fc.assert(fc.property(stories, run), { numRuns: sizeOfRun(numRuns, numRuns * 20) });
  const timeout = sizeOfRun(120_000, 1_200_000);

  it('the model tells how a story ends with everybody on version 2', { timeout }, () =>
    holds(20, (story) => play({ ...story, beginsUpdated: story.beginsUpdated.map(() => true) }, rule, false)),
  );

  it('a story ends in the same way whenever people update', { timeout }, () =>
    holds(60, (story) => play(story, rule, false)),
  );

  it('a validation function changes nothing of that', { timeout }, () => holds(20, (story) => play(story, rule, true)));
});

const stepsOf = (text: string) =>
  text.split(', ').map((step) => ({ person: Number(step[0]), kind: step.slice(2) as (typeof kinds)[number] }));

it.each([
  [
    'a count after the offline resolution of a conflict',
    5,
    '1 title, 0 title, 1 sync, 0 sync, 2 sync, 2 settle, 2 take, 0 take',
  ],
  [
    'the upgrade of a name that its author has replaced',
    0,
    '1 title, 0 title, 0 sync, 0 title, 2 sync, 2 aisle, 0 sync',
  ],
])('the law holds for %s', (_, counterAt, text) =>
  play({ steps: stepsOf(text), beginsUpdated: [false, false, false], counterAt, hasName: true }, 'conflict', false),
);

it('the law holds for a new title that version 1 has replaced, beside a conflict about it', { repeats: 4 }, () => {
  const steps = stepsOf('0 title, 2 title, 2 sync, 1 sync, 1 title, 1 sync, 2 take');
  return play({ steps, beginsUpdated: [false, false, true], counterAt: 0, hasName: true }, 'conflict', false);
});

it('the law holds for an edit that is two titles behind the one that version 1 has replaced', { repeats: 4 }, () => {
  const steps = stepsOf('3 title, 1 title, 1 sync, 0 sync, 0 take, 1 title, 1 sync, 2 sync, 2 title, 2 sync, 3 sync');
  return play({ steps, beginsUpdated: [true, true, false, true], counterAt: 0, hasName: true }, 'conflict', false);
});

it('the law holds for a count and a note on two sides of a conflict that is then settled', { repeats: 4 }, () => {
  const steps = stepsOf('2 note, 1 note, 1 sync, 2 sync, 2 take, 2 note, 2 settle');
  return play({ steps, beginsUpdated: [true, true, true], counterAt: 3, hasName: true }, 'conflict', false);
});

it('the law holds for a replaced title whose side wins, beside one that version 1 has replaced', { repeats: 8 }, () => {
  const steps = stepsOf('1 title, 1 sync, 3 title, 0 sync, 0 title, 3 update, 3 sync, 0 title, 3 title, 0 sync');
  return play({ steps, beginsUpdated: [false, true, false, false], counterAt: 1, hasName: true }, 'conflict', false);
});
