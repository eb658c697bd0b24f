/**
 * What the laws of docs/concepts/conflicts.md demand. An oracle knows only the edits, and what each author had on the screen. It uses no
 * revisions, marks or stamps. Every value is written once, so a value tells which write it comes from.
 */

import type { SeededRandom } from '../random.ts';

/** A name with a dot is that of a member in a nested object. */
export type FieldValues = Readonly<Record<string, number | undefined>>;

export interface AuthorView {
  readonly author: string;
  readonly hasClock: boolean;
  readonly mayResolve: boolean;
  /** The winner first. */
  readonly sides: readonly FieldValues[];
  /** The content of the deletion that a document without sides shows. */
  readonly tombstone?: FieldValues | undefined;
}

export interface PlannedEdit {
  /** The places of the sides that the edit replaces. */
  readonly of: readonly number[];
  readonly members: FieldValues;
  readonly deleted?: boolean;
}

export interface ResolverOracle {
  readonly first: FieldValues;
  /** Chooses an edit, and notes it. */
  next(screen: AuthorView, random: SeededRandom): PlannedEdit;
  /** What is wrong with these sides, once all replicas have all edits. */
  faults(sides: readonly FieldValues[]): readonly string[];
}

/** A member's values are those of its writes that no other write of it had seen. */
export class MergeOracle implements ResolverOracle {
  readonly first: FieldValues;
  readonly #unseen = new Map<string, Set<number | undefined>>();
  /** A member is removed at most once, so that its absence tells of one write, too. */
  readonly #removed = new Set<string>();
  readonly #isShared: boolean;
  #values = 0;

  /** @param isShared false: each person writes only the member with the own name, and goes on from the own last write */
  constructor(authors: readonly string[], isShared: boolean) {
    this.#isShared = isShared;
    const names = [...authors, 'shared', 'nested.one', 'nested.two'];
    this.first = Object.fromEntries(names.map((name) => [name, 0]));
    for (const name of names) this.#unseen.set(name, new Set([0]));
  }

  next({ author, mayResolve, sides }: AuthorView, random: SeededRandom): PlannedEdit {
    const names = Object.keys(this.first);
    const isShared = this.#isShared;
    const resolves = isShared && mayResolve && sides.length > 1 && random.chance(0.3);
    const own = sides.findIndex((side) => this.#unseen.get(author)!.has(side[author]));
    const one = isShared ? random.pick([0, random.between(0, sides.length - 1)]) : Math.max(own, 0);
    const of = resolves ? [...sides.keys()] : [one];
    const seen = of.map((at) => sides[at]!);
    const differing = names.filter((name) => seen.some((side) => side[name] !== seen[0]![name]));
    const members = { ...seen[0] };
    for (const name of new Set([...differing, isShared && random.chance(0.3) ? random.pick(names) : author])) {
      const removes = !resolves && !this.#removed.has(name) && random.chance(0.1);
      if (removes) this.#removed.add(name);
      members[name] = removes ? undefined : ++this.#values;
      for (const side of seen) this.#unseen.get(name)!.delete(side[name]);
      this.#unseen.get(name)!.add(members[name]);
    }
    return { of, members };
  }

  faults(sides: readonly FieldValues[]): readonly string[] {
    const faults = [...this.#unseen].flatMap(([name, values]) => {
      const shown = new Set(sides.map((side) => side[name]));
      const isLawful = [...values].every((value) => shown.has(value)) && shown.size === values.size;
      return isLawful ? [] : [`${name} is ${listed(shown)}, and must be ${listed(values)}`];
    });
    const contents = new Set(sides.map((side) => JSON.stringify(side)));
    return contents.size < sides.length ? [...faults, 'two sides say the same'] : faults;
  }
}

/** The latest edit stays, and beside it each one whose time nobody knows. */
export class TimeOracle implements ResolverOracle {
  readonly first: FieldValues = { edit: 0 };
  /** In the order in which they were made. */
  readonly #edits = [{ isTimed: true, deleted: false, isReplaced: false }];

  next({ hasClock, sides, tombstone }: AuthorView, random: SeededRandom): PlannedEdit {
    const of = sides.length === 0 ? [] : [random.between(0, sides.length - 1)];
    const deleted = sides.length > 0 && random.chance(0.2);
    const base = (sides[of[0] ?? 0] ?? tombstone)?.edit;
    if (base !== undefined) this.#edits[base]!.isReplaced = true;
    // A person who sees several sides and deletes one of them wants to keep the others.
    this.#edits.push({ isTimed: hasClock && !(deleted && sides.length > 1), deleted, isReplaced: false });
    return { of, deleted, members: { edit: this.#edits.length - 1 } };
  }

  faults(sides: readonly FieldValues[]): readonly string[] {
    const edits = this.#edits;
    const latest = edits.findLast(({ isTimed }) => isTimed)!;
    const lawful = edits.flatMap((edit, number) =>
      (edit === latest || !edit.isTimed) && !edit.deleted && !edit.isReplaced ? [number] : [],
    );
    const shown = sides.map(({ edit }) => edit!);
    // An edit without a time can replace the latest one, but not win in its place. So one earlier edit may stay.
    const spare = latest.isReplaced ? shown.findIndex((number) => edits[number]!.isTimed) : -1;
    const rest = shown.filter((_, at) => at !== spare);
    const isLawful = listed(rest) === listed(lawful) && rest.length === lawful.length;
    return isLawful ? [] : [`the sides are the edits ${shown.join(', ') || 'none'}, and must be ${listed(lawful)}`];
  }
}

function listed(values: Iterable<number | undefined>): string {
  return (
    [...new Set(values)]
      .map((value) => String(value ?? 'missing'))
      .sort()
      .join(', ') || 'none'
  );
}
