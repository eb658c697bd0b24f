import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { sizeOfRun } from '../../../../test/runner/cases.ts';
import { MergingTestReplica } from '../../../../test/support/merging-replicas.ts';
import type { RevisionId } from '../graph/revision.ts';
import type { FieldRules } from './field-rules.ts';

const numRuns = sizeOfRun(20, 1_000);
const rules: FieldRules = { votes: 'counter', 'poll.*': 'counter', labels: 'set', note: 'conflict', '*': 'latest' };

type Card = { votes: number; poll?: Record<string, number>; labels: string[]; title: number; note: number };
const first: Card = { votes: 3, labels: ['z', 'y'], title: 0, note: 0 };

/** The model: a replica is the set of edits that it has heard of. The same revision is one edit, wherever it is made. */
interface Edit {
  readonly votes?: number;
  readonly poll?: number;
  readonly adds?: readonly string[];
  /** With the edits that its author had heard of. */
  readonly removes?: { readonly item: string; readonly seen: ReadonlySet<RevisionId> };
  readonly title?: { readonly value: number; readonly ms: number };
  readonly ms?: number;
  readonly deletion?: { readonly ms: number; readonly seen: ReadonlySet<RevisionId> };
}

class Participant {
  readonly replica: MergingTestReplica;
  readonly known = new Map<RevisionId, Edit>();

  constructor(options: ConstructorParameters<typeof MergingTestReplica>[0]) {
    this.replica = new MergingTestReplica(options);
  }

  get cards(): readonly Card[] {
    return this.replica.sides as unknown as Card[];
  }

  pull({ known, replica }: Participant, withFieldVersions?: boolean): this {
    this.replica.pull(replica, withFieldVersions);
    for (const [revision, edit] of known) this.known.set(revision, edit);
    return this;
  }

  write(card: Card, edit: Edit, side: number, request?: Parameters<MergingTestReplica['put']>[2]): RevisionId {
    const revision = this.replica.put(card, this.replica.live.slice(side, side + 1), request);
    this.known.set(revision, edit);
    return revision;
  }

  /** The laws. */
  get lawful() {
    const edits = [...this.known.values()];
    const isRemoved = (revision: RevisionId, item: string) =>
      edits.some(({ removes }) => removes?.item === item && removes.seen.has(revision));
    const items = [...this.known].flatMap(([revision, { adds = [] }]) => adds.filter((i) => !isRemoved(revision, i)));
    return {
      votes: edits.reduce((sum, { votes = 0 }) => sum + votes, 0),
      poll: edits.reduce((sum, { poll = 0 }) => sum + poll, 0),
      labels: [...new Set(items)].sort(),
      title: edits.flatMap(({ title }) => title ?? []).sort((a, b) => b.ms - a.ms)[0]!.value,
    };
  }
}

const shownBy = ({ labels, poll, title, votes }: Card) => ({
  votes,
  poll: poll?.yes ?? 0,
  labels: labels.toSorted(),
  title,
});

type Field = 'votes' | 'poll' | 'labels' | 'title' | 'note';

function changeOf({ known }: Participant, card: Card, field: Field, n: number, ms: number): [Card, Edit] {
  const [difference, item] = [[1, 1, -1, 5][n % 4]!, `label ${n}`];
  if (field === 'votes') return [{ ...card, votes: card.votes + difference }, { votes: difference }];
  if (field === 'poll') return [{ ...card, poll: { yes: (card.poll?.yes ?? 0) + difference } }, { poll: difference }];
  if (field === 'note') return [{ ...card, note: n % 3 }, {}];
  if (field === 'title') return [{ ...card, title: n }, n === card.title ? {} : { title: { value: n, ms } }];
  if (!card.labels.includes(item)) return [{ ...card, labels: [item, ...card.labels] }, { adds: [item] }];
  const labels = card.labels.filter((each) => each !== item);
  return [{ ...card, labels }, { removes: { item, seen: new Set(known.keys()) } }];
}

function begin(count: number, options: ConstructorParameters<typeof Participant>[0] = { rules }): Participant[] {
  const author = new Participant(options);
  author.write(first, { votes: first.votes, adds: first.labels, title: { value: 0, ms: 0 } }, 0);
  return Array.from({ length: count }, () => new Participant(options).pull(author));
}

/** A ring in which each replica hears only of one neighbour, and all merge at the same time. */
function comeToRest(nodes: readonly Participant[], withFieldVersions?: boolean): void {
  const goRound = (rounds: number) => {
    for (let round = 0; round < rounds * nodes.length; round++) {
      for (const [at, node] of nodes.entries()) node.pull(nodes[(at + 1) % nodes.length]!, withFieldVersions);
      for (const { replica } of nodes) replica.resolveConflicts();
    }
    return nodes.reduce((sum, { replica }) => sum + replica.merges.size, 0);
  };
  expect(goRound(5)).toBe(goRound(1));
  for (const { replica } of nodes) expect(replica.live).toEqual(nodes[0]!.replica.live);
}

const who = fc.nat(4);
const anyField = fc.constantFrom<Field>('votes', 'votes', 'poll', 'labels', 'labels', 'title', 'note');

function stories(kinds: Record<string, number>) {
  const steps = Object.entries(kinds).map(([kind, weight]) => ({
    weight,
    arbitrary: fc.record({ kind: fc.constant(kind), at: who, from: who, field: anyField, n: fc.nat(3) }),
  }));
  return fc.tuple(fc.integer({ min: 2, max: 5 }), fc.array(fc.oneof(...steps), { maxLength: 60, size: 'max' }));
}

it('keeps the laws of counters, sets and latest values, however replicas copy, merge, compact and repeat requests', async () => {
  const all = stories({ edit: 10, keyed: 4, repeated: 3, copy: 10, cross: 3, compact: 2, restart: 1, stem: 1 });
  const property = fc.property(all, ([count, steps]) => {
    const nodes = begin(count);
    let follows: RevisionId | undefined;
    for (const [step, { at, field, from, kind, n }] of steps.entries()) {
      const [node, other] = [nodes[at % count]!, nodes[from % count]!];
      const [ms, side] = [100 * (step + 1), from % node.replica.live.length];
      for (const { replica } of nodes) replica.nowMs = ms;
      if (kind === 'repeated' && node !== other) other.pull(node);
      const change = changeOf(node, node.cards[side]!, field, n, ms);
      const request = { key: String(step), follows };
      const otherSide = node === other ? -1 : other.replica.live.indexOf(node.replica.live[side]!);
      if (kind === 'edit') node.write(...change, side);
      if (kind === 'keyed' || kind === 'repeated') follows = node.write(...change, side, request);
      if (kind === 'repeated' && otherSide >= 0) other.write(...change, otherSide, request);
      if (kind === 'copy' || kind === 'cross') node.pull(other);
      if (kind === 'cross') other.pull(nodes[(from + 1) % count]!);
      if (kind === 'compact') node.replica.compact();
      if (kind === 'restart') node.replica.restart();
      if (kind === 'stem') node.replica.revisionsLimit = 4;
      for (const each of [node, other]) {
        each.replica.resolveConflicts();
        for (const card of each.cards) expect(shownBy(card)).toEqual(each.lawful);
        expect(each.cards.length).toBe(new Set(each.cards.map(({ note }) => note)).size);
      }
    }
    if (steps.every(({ kind }) => kind !== 'stem')) comeToRest(nodes);
  });
  await fc.assert(property, { numRuns: 2 * numRuns, endOnFailure: true });
}, 600_000);

it('gives the same document, with its items in the same order, whoever merges first', async () => {
  const edits = fc.array(fc.tuple(who, fc.constantFrom<Field>('votes', 'labels', 'labels', 'title'), fc.nat(5)));
  const orders = fc.array(fc.array(fc.tuple(who, who), { maxLength: 8 }), { minLength: 3, maxLength: 3 });
  const property = fc.property(edits, orders, (story, merges) => {
    const authors = begin(5);
    // Clocks that stand still make ties.
    for (const [at, field, n] of story)
      authors[at]!.write(...changeOf(authors[at]!, authors[at]!.cards[0]!, field, n, 0), 0);
    const results = merges.map((order) => {
      const nodes = authors.map((author) => new Participant({ rules }).pull(author));
      for (const [to, from] of order) nodes[to]!.pull(nodes[from]!).replica.resolveConflicts();
      for (const node of nodes) nodes[0]!.pull(node).replica.resolveConflicts();
      return nodes[0]!.cards;
    });
    for (const result of results) expect(result).toEqual([results[0]![0]]);
  });
  await fc.assert(property, { numRuns, endOnFailure: true });
}, 600_000);

it('shows the right value or a conflict where PouchDB writes and relays, and replicas learn the rules late', async () => {
  const all = stories({ edit: 6, copy: 8, pouch: 8, pouchPushes: 4, pouchPulls: 3, relay: 1, compact: 1 });
  let [judged, contested] = [0, 0];
  const property = fc.property(all, fc.nat(20), ([count, steps], ruledFrom) => {
    const nodes = begin(count, {});
    const pouches = nodes.slice(0, 2).map((node) => new Participant({ keepsFieldVersions: false }).pull(node));
    const expectRightOrContested = (node: Participant) => {
      judged += 1;
      contested += Number(node.cards.length > 1);
      const { title } = node.lawful;
      if (node.cards.length === 1) expect({ ...shownBy(node.cards[0]!), title }).toEqual(node.lawful);
    };
    for (const [step, { at, field, from, kind, n }] of steps.entries()) {
      const [node, other, pouch] = [nodes[at % count]!, nodes[from % count]!, pouches[from % 2]!];
      if (step === ruledFrom) for (const { replica } of nodes) replica.rules = rules;
      const author = kind === 'pouch' ? pouch : node;
      // Each item is added once, so the model need not know which side of a conflict its remover saw.
      const item = Number(author.cards[0]!.labels[n]?.split(' ')[1] ?? 10 + step);
      const change = changeOf(author, author.cards[0]!, field, field === 'labels' ? item : n, step);
      if ((kind === 'edit' || kind === 'pouch') && field !== 'note' && field !== 'title') author.write(...change, 0);
      if (kind === 'copy' || kind === 'relay') node.pull(other, kind === 'copy');
      if (kind === 'pouchPushes') node.pull(pouch);
      if (kind === 'pouchPulls') pouch.pull(node);
      if (kind === 'compact') node.replica.compact();
      if (step < ruledFrom) continue;
      node.replica.resolveConflicts();
      expectRightOrContested(node);
    }
    for (const { replica } of nodes) replica.rules = rules;
    comeToRest(nodes, ruledFrom % 2 === 0);
    expectRightOrContested(nodes[0]!);
  });
  await fc.assert(property, { numRuns, endOnFailure: true });
  // A rule that never merged would pass the property, too.
  expect(judged - contested).toBeGreaterThan(judged / 4);
}, 600_000);

describe('two sides that each take back a vote from before they parted', () => {
  const withVotes = (participant: Participant, votes: number) => {
    participant.write({ ...participant.cards[0]!, votes }, { votes: votes - participant.cards[0]!.votes }, 0);
    return participant;
  };
  const expectRightVotesOrTwoSides = ({ cards, lawful }: Participant) => {
    if (cards.length === 1) expect(cards[0]!.votes).toBe(lawful.votes);
    else expect(cards).toHaveLength(2);
  };

  it('are not taken for unchanged when the rule comes later, beside a third side', () => {
    const [node, ann, ben, eve] = begin(4, {}) as [Participant, Participant, Participant, Participant];
    ben.pull(withVotes(ann, 4));
    ben.replica.change({ title: 1 });
    eve.replica.change({ note: 1 });
    node.pull(withVotes(ann, 3)).pull(withVotes(ben, 3)).pull(eve).replica.rules = rules;
    node.replica.resolveConflicts();
    expectRightVotesOrTwoSides(node);
  });

  it('are not taken for unchanged if no node has had that vote of PouchDB', () => {
    const [node] = begin(1) as [Participant];
    const ann = withVotes(new Participant({ keepsFieldVersions: false }).pull(node), 4);
    const ben = new Participant({ keepsFieldVersions: false }).pull(ann);
    ben.replica.change({ title: 1 });
    node.pull(withVotes(ann, 3)).pull(withVotes(ben, 3)).replica.resolveConflicts();
    expectRightVotesOrTwoSides(node);
  });
});

it.each([
  ['an edit that no deletion had seen', rules],
  ['an edit after the last deletion, under `_deleted: latest`', { ...rules, _deleted: 'latest' } as const],
])(
  'keeps a document exactly if it has %s, and then with all its counts',
  async (_, rules: FieldRules) => {
    const all = stories({ edit: 8, remove: 3, copy: 10, unmerged: 3, cross: 3, compact: 1, restart: 1 });
    const property = fc.property(all, ([count, steps]) => {
      const nodes = begin(count, { rules });
      const expectLaw = ({ cards, known, lawful }: Participant) => {
        const deletions = [...known.values()].flatMap(({ deletion }) => deletion ?? []);
        const isEnded = ([revision, { ms = 0 }]: [RevisionId, Edit]) =>
          deletions.some((deletion) => deletion.seen.has(revision) || (rules._deleted && deletion.ms > ms));
        const stays = [...known].some((entry) => !entry[1].deletion && !isEnded(entry));
        const { title, ...counts } = lawful;
        expect(cards.map(shownBy)).toMatchObject(stays ? [counts] : []);
      };
      for (const [step, { at, field, from, kind, n }] of steps.entries()) {
        const [node, other] = [nodes[at % count]!, nodes[from % count]!];
        const [ms, { known, replica }] = [100 * (step + 1), node];
        replica.nowMs = ms;
        if (kind === 'edit' && replica.resolveConflicts().live.length > 0) {
          // An edit that has lost under `latest` may be gone before the deletion arrives, so plain edits do not meet.
          const plain: [Card, Edit] = [{ ...node.cards[0]!, [`note ${step}`]: n }, {}];
          const isPlain = field === 'title' || field === 'note';
          const [card, edit] = isPlain ? plain : changeOf(node, node.cards[0]!, field, n, ms);
          node.write(card, { ...edit, ms }, 0);
        }
        if (kind === 'remove')
          for (const side of replica.live)
            known.set(replica.put(undefined, [side]), { deletion: { ms, seen: new Set(known.keys()) } });
        if (kind === 'copy' || kind === 'cross' || kind === 'unmerged') node.pull(other);
        if (kind === 'cross') other.pull(nodes[(from + 1) % count]!);
        if (kind === 'compact') replica.compact();
        if (kind === 'restart') replica.restart();
        for (const each of kind === 'unmerged' ? [] : [node, other]) {
          each.replica.resolveConflicts();
          expectLaw(each);
        }
      }
      comeToRest(nodes);
      expectLaw(nodes[0]!);
    });
    await fc.assert(property, { numRuns: 5 * numRuns, endOnFailure: true });
  },
  600_000,
);

it('lets a later deletion end a document that has taken the counts of an earlier one', () => {
  const [ann, ben, cleo, dan] = begin(4, { rules: { ...rules, _deleted: 'latest' } }).map(({ replica }) => replica);
  const at = (nowMs: number, replica: MergingTestReplica) => Object.assign(replica, { nowMs });
  at(100, ann!).change({ votes: 4 });
  at(150, ben!).change({ votes: 4 });
  ann!.pull(ben!).resolveConflicts();
  at(200, ben!).put(undefined);
  ben!.pull(ann!).resolveConflicts();
  at(300, cleo!).change({ votes: 4 });
  expect(cleo!.pull(ben!).resolveConflicts().sides).toMatchObject([{ votes: 6 }]);
  at(400, dan!).put(undefined);
  expect(dan!.pull(cleo!).resolveConflicts().sides).toEqual([]);
});
