/**
 * Stories in which field versions begin at different revisions: people create one id apart, edit before they hear of the rule, and
 * write deleted documents anew. Such sides may stay in conflict without need. But the law holds: a value stays in some side until
 * somebody replaces it who has received its write.
 */

import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { sizeOfRun } from '../../../../test/runner/cases.ts';
import { MergingTestReplica } from '../../../../test/support/merging-replicas.ts';
import type { RevisionId } from '../graph/revision.ts';
import type { JsonObject } from '../json/json-values.ts';

interface Write {
  readonly name: string;
  readonly value: unknown;
  readonly replaced: readonly Write[];
}

const names = ['a', 'b'];

class Person {
  readonly replica = Object.assign(new MergingTestReplica({ keepsFieldVersions: false }), { isDevice: true });
  readonly received = new Set<Write>();

  get liveWrites(): Write[] {
    const replaced = new Set([...this.received].flatMap((write) => write.replaced));
    return [...this.received].filter((write) => !replaced.has(write));
  }

  act(kind: string, side: number, name: string, value: number, key: string): void {
    const { keepsFieldVersions, live, sides } = this.replica;
    const [shown, parent] = [sides[side % sides.length], live[side % live.length]!];
    const put = (document: JsonObject | undefined, parents?: readonly RevisionId[]) =>
      this.replica.put(document, parents, { key });
    if (shown === undefined) {
      const document = { a: value, b: side % 2 };
      put(document);
      for (const each of names) this.#write(each, document[each as 'a']);
    } else if (kind === 'delete' && keepsFieldVersions) {
      for (const each of live) put(undefined, [each]);
      for (const each of names) this.#write(each, undefined);
    } else if (kind === 'settle' && live.length > 1) {
      put(shown, live);
      for (const each of names) if (sides.some((other) => other[each] !== shown[each])) this.#write(each, shown[each]);
    } else if (shown[name] !== value) {
      // Without field versions, nothing tells of an equal value or one that has returned (known-defects.md).
      const written = keepsFieldVersions ? value : key;
      put({ ...shown, [name]: written }, [parent]);
      this.#write(name, written, (write) => write.value === shown[name]);
    }
  }

  pull(from: Person): void {
    this.replica.pull(from.replica);
    for (const write of from.received) this.received.add(write);
  }

  merge(): void {
    const { sides } = this.replica.resolveConflicts();
    const lost = this.liveWrites.filter(
      ({ name, value }) => value !== undefined && !sides.some((side) => side[name] === value),
    );
    expect(lost.map(({ name, value }) => `${name}: ${value}`)).toEqual([]);
  }

  #write(name: string, value: unknown, replaces = (_: Write) => true): void {
    const replaced = this.liveWrites.filter((write) => write.name === name && replaces(write));
    this.received.add({ name, value, replaced });
  }
}

type Step = readonly [kind: string, at: number, other: number, name: string, value: number];

function tell(isShared: boolean, steps: readonly Step[]): void {
  const people = Array.from({ length: 4 }, () => new Person());
  if (isShared) {
    people[0]!.act('edit', 0, 'a', 0, 'first');
    people[0]!.act('edit', 0, 'a', 1, 'second');
    for (const person of people) person.pull(people[0]!);
  }
  const pull = (to: Person, from: Person) => {
    to.replica.keepsFieldVersions = true;
    to.pull(from);
    to.merge();
  };
  for (const [step, [kind, at, other, name, value]] of steps.entries()) {
    if (kind === 'pull') pull(people[at]!, people[other]!);
    else people[at]!.act(kind, other, name, value, `key ${step}`);
    if (people[at]!.replica.keepsFieldVersions) people[at]!.merge();
  }
  for (let round = 0; round < 3 * people.length; round++)
    for (const [at, person] of people.entries()) pull(person, people[(at + 1) % people.length]!);
  for (const { replica } of people) expect(replica.live).toEqual(people[0]!.replica.live);
}

it('loses no value that nobody has replaced, wherever the field versions of the sides began', async () => {
  const kinds = fc.constantFrom('pull', 'pull', 'pull', 'pull', 'edit', 'edit', 'edit', 'settle', 'delete');
  const step = fc.tuple(kinds, fc.nat(3), fc.nat(3), fc.constantFrom(...names), fc.nat(2));
  const property = fc.property(fc.boolean(), fc.array(step, { maxLength: 30, size: 'max' }), tell);
  await fc.assert(property, { numRuns: sizeOfRun(100, 1_500), endOnFailure: true });
});
