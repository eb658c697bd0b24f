/**
 * What the document `card` of a database with `fields` may contain, given the changes that people tried. Its edits carry no token,
 * so that two people often make equal ones. A change is certain if it was acknowledged, and no excuse covers its loss.
 *
 * 1. `votes` is the sum of all certain differences, and of any subset of the uncertain ones.
 * 2. `labels` has each certain item once, unless somebody may have removed it. It has no item that was certainly removed.
 * 3. `status` is a value that no certain write has replaced, or has clearly followed.
 * 4. No conflict stays, unless PouchDB may have passed a revision on, or an overwrite has brought back a conflict that its backup has.
 *    Even then no side counts a difference twice.
 * 5. A status that a device wrote before its first sync may stand in a side of its own, which has all votes and labels.
 */

import { BrokenPromise, type Excuse } from './broken-promise.ts';
import { clocksDifferMsMax, type Revision, type Write } from './documents.ts';

export const cardId = 'card';
export const cardRules = { votes: 'counter', labels: 'set', status: 'latest' } as const;

export interface CardRevision extends Revision {
  readonly votes?: number;
  readonly labels?: readonly string[];
  readonly status?: string;
}

export type CardChange =
  | { readonly kind: 'vote'; readonly difference: number }
  | { readonly kind: 'add' | 'remove'; readonly item: string }
  | { readonly kind: 'status'; readonly value: string; readonly replaced: string | undefined };

type Tried = CardChange & { readonly write: Write };

export function applyCardChange(card: CardRevision, change: CardChange): CardRevision {
  const { labels = [], votes = 0 } = card;
  switch (change.kind) {
    case 'vote':
      return { ...card, votes: votes + change.difference };
    case 'add':
      return { ...card, labels: [...labels, change.item] };
    case 'remove':
      return { ...card, labels: labels.filter((item) => item !== change.item) };
    case 'status':
      return { ...card, status: change.value };
  }
}

export class Card {
  hasRelay = false;
  hasRestoredConflict = false;
  readonly #name: string;
  readonly #count: (excuse: Excuse) => void;
  /** The values of rule 5. */
  readonly blindStatuses = new Set<string | undefined>();
  readonly #tried: Tried[] = [];

  constructor(name: string, count: (excuse: Excuse) => void) {
    this.#name = name;
    this.#count = count;
  }

  /** The model of documents keeps the outcome and the excuse of the write. */
  begin(change: CardChange, write: Write): void {
    this.#tried.push({ ...change, write });
  }

  /** @param leaves the live leaves of the whole database */
  judge(leaves: readonly Revision[]): void {
    const sides: readonly CardRevision[] = leaves.filter(({ _id }) => _id === cardId);
    const possible = this.#tried.filter(({ write }) => write.outcome !== 'refused');
    const isBlind = ({ status }: CardRevision) => sides.length > 1 && this.blindStatuses.has(status);
    const isWhole = sides.filter((side) => !isBlind(side)).length <= 1;
    if (!isWhole && !this.hasRelay && !this.hasRestoredConflict) this.#fail('a conflict', sides);
    if (!isWhole)
      this.#count(
        this.hasRelay ? 'PouchDB passed a revision on without its tallies' : 'the database was set back to a backup',
      );
    const certain = possible.filter(({ write }) => isWhole && write.outcome === 'acknowledged' && !write.excuse);
    const timed = certain.filter(
      (each) => !sides.some((side) => isBlind(side) && each.kind === 'status' && each.value === side.status),
    );
    for (const side of sides.length > 0 ? sides : [{ _id: cardId }]) {
      if (!isPossibleSum(side, possible, certain)) this.#fail('a wrong sum', sides);
      if (!isPossibleSet(side, possible, certain)) this.#fail('wrong labels', sides);
      if (!isBlind(side) && !isPossibleStatus(side, possible, timed)) this.#fail('a wrong status', sides);
    }
  }

  #fail(what: string, sides: readonly Revision[]): never {
    const tried = this.#tried.map(
      ({ write, ...change }) => `${write.token} ${Object.values(change).join(' ')}: ${write.excuse ?? write.outcome}`,
    );
    const detail = [`${this.#name}/${cardId} has ${what}: ${JSON.stringify(sides)}`, ...tried].join('\n');
    throw new BrokenPromise('fields merge by their rules', detail);
  }
}

type Rule = (card: CardRevision, possible: readonly Tried[], certain: readonly Tried[]) => boolean;

const isPossibleSum: Rule = ({ votes = 0 }, possible, certain) => {
  let sums = new Set([0]);
  for (const tried of possible) {
    if (tried.kind !== 'vote') continue;
    const counted = [...sums].map((sum) => sum + tried.difference);
    sums = new Set(certain.includes(tried) ? counted : [...sums, ...counted]);
  }
  return sums.has(votes);
};

/** Only an item with one author is ever removed, so each removal has seen the only addition. */
const isPossibleSet: Rule = ({ labels = [] }, possible, certain) => {
  const itemsOf = (changes: readonly Tried[], kind: 'add' | 'remove') =>
    changes.flatMap((each) => (each.kind === kind ? [each.item] : []));
  const allowed = itemsOf(possible, 'add').filter((item) => !itemsOf(certain, 'remove').includes(item));
  const needed = itemsOf(certain, 'add').filter((item) => !itemsOf(possible, 'remove').includes(item));
  return (
    new Set(labels).size === labels.length &&
    labels.every((item) => allowed.includes(item)) &&
    needed.every((item) => labels.includes(item))
  );
};

const isPossibleStatus: Rule = ({ status }, possible, certain) => {
  const rivals = certain.filter((each) => each.kind === 'status');
  if (status === undefined) return rivals.length === 0;
  const own = possible.find((each) => each.kind === 'status' && each.value === status)?.write;
  if (own === undefined) return false;
  const madeByMs = (own.madeByMs ?? own.endedAtMs) + clocksDifferMsMax;
  return rivals.every(({ replaced, write }) => replaced !== status && write.beganAtMs <= madeByMs);
};
