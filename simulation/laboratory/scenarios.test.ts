import { describe, expect, it } from 'vitest';
import { catalog, loadScenario } from './catalog.ts';
import type { ShownDocument } from './happening.ts';
import type { Run } from './run.ts';
import { acted, all, answers, isWide, outcomes, seeds, sent, shown, states } from './test-runs.ts';

/** The facts that the texts of a story state. */
interface Claims {
  readonly chapters: number;
  readonly outcomes: string;
  /** The values at the end: of each node, or of all nodes, which must be equal then. */
  readonly end: string | readonly string[];
  readonly more?: (run: Run) => void;
}

const asking = (run: Run) => run.chapters.find(({ question }) => question)!.at;
const leaders = (run: Run, at: number) => states(run, at).filter(({ role }) => role === 'leader');
const holders = (run: Run, at: number, value: string) =>
  states(run, at).filter(({ log }) => log!.some((cell) => cell.value === value));

const claims: Readonly<Record<string, readonly Claims[]>> = {
  'one-dies': [
    {
      chapters: 5,
      outcomes: 'ok Seoul, ok Seoul, ok Seoul',
      end: ['Seoul', 'Seoul'],
      more(run) {
        expect(sent(run, 'read_index_request')[0]!.from).toBe(answers(run)[2]!.node);
      },
    },
  ],
  'copy-nearby': [
    {
      chapters: 4,
      outcomes: 'ok Jeju, ok Jeju, ok Jeju',
      end: 'Jeju',
      more(run) {
        const [, far, near] = answers(run);
        expect(near!.took * 5).toBeLessThan(far!.took);
      },
    },
  ],
  'wait-for-all': [
    {
      chapters: 6,
      outcomes: 'ok Seoul, ok Busan',
      end: 'Busan',
      more(run) {
        expect(answers(run)[1]!.at).toBeGreaterThan(acted(run, 'restart').at);
        expect(answers(run)[1]!.copies).toHaveLength(3);
      },
    },
  ],
  'wait-for-nobody': [
    {
      chapters: 4,
      outcomes: 'ok Seoul',
      end: 'Seoul',
      more(run) {
        const { at, copies, node } = answers(run)[0]!;
        expect(copies).toEqual([node]);
        expect(holders(run, at, 'Seoul')).toHaveLength(1);
      },
    },
  ],
  'wait-for-some': [
    {
      chapters: 4,
      outcomes: 'ok Seoul, ok Jeju',
      end: 'Jeju',
      more(run) {
        const [some, every] = answers(run);
        expect([...some!.copies, acted(run, 'slow').node].sort()).toEqual(every!.copies);
        expect(holders(run, some!.at, 'Seoul')).toHaveLength(2);
        expect(some!.took * 3).toBeLessThan(every!.took);
      },
    },
  ],
  'wavering-reads': [
    {
      chapters: 5,
      outcomes: 'ok 0:0, ok 1:0, ok 1:0, ok 0:0, ok 1:0',
      end: '1:0',
      more(run) {
        expect(answers(run)[4]!.at).toBeGreaterThan(acted(run, 'mend').at);
      },
    },
  ],
  'follower-returns': [
    {
      chapters: 6,
      outcomes: 'ok Seoul, ok Busan, ok Jeju',
      end: 'Jeju',
      more(run) {
        const { at, node } = acted(run, 'restart');
        const later = all(run, 'sent').filter((one) => one.to === node && one.arrivesAt > at);
        expect(later.flatMap(({ message }) => message.values)).toEqual(['Busan', 'Jeju']);
      },
    },
  ],
  'leader-dies': [
    {
      chapters: 6,
      outcomes: 'ok Seoul, ok Jeju',
      end: 'Jeju',
      more(run) {
        const election = run.chapters[4]!.at;
        expect(leaders(run, election - 1)).toEqual([]);
        expect(holders(run, election, 'Jeju')).toEqual([]);
        expect(leaders(run, election)[0]!.epoch).toBeGreaterThan(leaders(run, asking(run) - 1)[0]!.epoch!);
      },
    },
  ],
  'leader-cut-off': [
    {
      chapters: 7,
      outcomes: 'ok Seoul, ok Busan, ok Jeju',
      end: 'Jeju',
      more(run) {
        expect(answers(run)[1]!.copies).toEqual([acted(run, 'isolate').node]);
        expect(states(run)[0]!.documents[0]!.branches).toEqual(['Busan']);
      },
    },
  ],
  'sleeping-leader': [
    {
      chapters: 6,
      outcomes: 'ok Seoul, ok Busan',
      end: 'Busan',
      more(run) {
        const [old, present] = leaders(run, asking(run))
          .map(({ epoch }) => epoch!)
          .sort();
        const cells = all(run, 'changed').flatMap(({ state }) => state.log ?? []);
        expect(new Set(cells.filter(({ value }) => value === 'Busan').map(({ epoch }) => epoch))).toEqual(
          new Set([present]),
        );
        const { at, node } = acted(run, 'resume');
        const steppedDown = all(run, 'changed').find(
          (one) => one.at >= at && one.node === node && one.state.role !== 'leader',
        );
        expect(steppedDown!.state.epoch).toBe(old);
      },
    },
  ],
  'appointed-leader': [
    {
      chapters: 5,
      outcomes: 'ok Seoul, ok Jeju',
      end: 'Jeju',
      more(run) {
        const [from, to] = [acted(run, 'kill').at, acted(run, 'promote').at];
        expect(
          all(run, 'sent').filter(({ at, message }) => at > from && at < to && message.topic === 'election'),
        ).toEqual([]);
        expect(leaders(run, to)).toEqual([]);
      },
    },
  ],
  'two-datacenters': [
    { chapters: 4, outcomes: 'ok Sokcho, ok Busan, ok Jeju', end: 'Busan+Jeju' },
    { chapters: 4, outcomes: 'ok Sokcho, ok Busan, ok Jeju', end: 'Busan' },
  ],
  'calendar-on-a-plane': [
    {
      chapters: 4,
      outcomes: 'ok Dentist, ok Hiking, ok Dinner',
      end: 'Dentist+Dinner+Hiking',
      more(run) {
        expect(shown(run, asking(run))).toEqual(['Dentist+Dinner', 'Dentist+Hiking']);
      },
    },
  ],
  'wiki-for-two': [
    {
      chapters: 4,
      outcomes: 'ok By bus\nOne night, ok By train, ok Two nights',
      end: 'By train\nTwo nights',
      more(run) {
        expect(states(run)[0]!.documents[0]!.graph!.map(({ parents }) => parents.length)).toEqual([
          0, 1, 1, 2,
        ]);
      },
    },
  ],
  'add-never-change': [
    {
      chapters: 4,
      outcomes: 'ok Sokcho, ok Busan, ok Jeju',
      end: 'Busan+Jeju',
      more(run) {
        expect(shown(run, asking(run))).toEqual(['Busan', 'Jeju', 'Busan', 'Jeju']);
      },
    },
  ],
  'versions-6-and-7': [
    {
      chapters: 5,
      outcomes: 'ok v6, ok v7, ok v7',
      end: 'v7',
      more(run) {
        expect(shown(run, acted(run, 'read').at)).toEqual(['v7', 'v7', 'v6']);
      },
    },
  ],
  'what-nobody-reads': [
    { chapters: 4, outcomes: 'ok v6, ok v7', end: ['v7', 'v7', 'v6'] },
    {
      chapters: 4,
      outcomes: 'ok v6, ok v7',
      end: 'v7',
      more(run) {
        expect(shown(run, asking(run))).toEqual(['v7', 'v7', 'v6']);
        expect(sent(run, 'sums')).not.toEqual([]);
      },
    },
  ],
  'no-order': [
    {
      chapters: 4,
      outcomes: 'ok Bread, ok Milk, ok Eggs, ok Eggs+Milk',
      end: 'Eggs+Milk',
      more(run) {
        expect(shown(run, asking(run))).toEqual(['Milk', 'Bread', 'Eggs']);
      },
    },
  ],
  'no-failover': [
    {
      chapters: 5,
      outcomes: 'ok Bread, ok Milk',
      end: 'Milk',
      more(run) {
        const [before, after] = answers(run);
        expect(after!.took).toBeLessThan(before!.took * 1.5);
        expect(sent(run, 'hint').at(-1)).toMatchObject({ from: 'n2', to: 'n1' });
      },
    },
  ],
  'only-a-cut-asks': [
    { chapters: 5, outcomes: 'ok Seoul, refused Busan, ok Jeju', end: 'Jeju' },
    { chapters: 4, outcomes: 'ok Sokcho, ok Busan, ok Jeju', end: 'Busan+Jeju' },
    { chapters: 4, outcomes: 'ok Seoul, partial Busan, ok Jeju', end: 'Busan+Jeju' },
  ],
  'n-r-w': [
    {
      chapters: 4,
      outcomes: 'ok v6, ok v7, ok v6, ok v7',
      end: ['v7', 'v7', 'v7', 'v6', 'v7'],
      more(run) {
        expect(shown(run, asking(run))).toEqual(['v7', 'v7', 'v6', 'v6', 'v6']);
      },
    },
  ],
};

/** A merge may arrive before one of its parents, whose value is then never fetched. */
function withoutOldValues({ graph, ...document }: ShownDocument) {
  return { ...document, graph: graph?.map(({ parents, revision }) => ({ parents, revision })) };
}

function expectClaims(run: Run, claimed: Claims): void {
  expect(outcomes(run)).toBe(claimed.outcomes);
  expect(new Set(run.chapters.map(({ at }) => at)).size).toBe(claimed.chapters);
  if (typeof claimed.end === 'string') {
    const [first, ...others] = states(run)
      .filter(({ status }) => status === 'up')
      .map(({ documents, log }) => ({ documents: documents.map(withoutOldValues), log }));
    for (const other of others) expect(other).toEqual(first);
    expect(shown(run)[0]).toBe(claimed.end);
  } else expect(shown(run)).toEqual(claimed.end);
  claimed.more?.(run);
}

function expectTexts({ chapters }: Run): void {
  const questions = chapters.slice(0, -1).flatMap(({ question }) => question ?? []);
  expect(questions).toHaveLength(1);
  expect(questions[0]!.options[questions[0]!.right]!.ko).toBeTruthy();
  expect(JSON.stringify(chapters)).not.toMatch(/undefined|NaN|\[object/);
  expect(chapters.filter(({ text }) => !/[가-힣]/.test(text.ko) || /[가-힣]/.test(text.en))).toEqual([]);
}

describe.each(catalog)('$id', ({ id }) => {
  it.each(seeds)('runs as its texts say, with seed %i', async (seed) => {
    const { stories } = await loadScenario(id);
    expect(stories).toHaveLength(claims[id]!.length);
    for (const [index, story] of stories.entries()) {
      const run = story.play({ seed, actions: [] });
      expectClaims(run, claims[id]![index]!);
      expectTexts(run);
    }
  });
});

it.each([
  [1, 1, 1],
  [2, 1, 1],
  [3, 1, 2],
  [3, 2, 2],
  [3, 3, 1],
  [4, 2, 2],
  [4, 2, 3],
  [5, 3, 2],
  [5, 4, 2],
  [5, 1, 5],
])('finds stale reads exactly if R + W ≤ N, with N = %i, R = %i and W = %i', async (n, r, w) => {
  const { stories } = await loadScenario('n-r-w');
  // The quorum of the story gets all 2,000 reads.
  const enough = isWide || (n === 5 && r === 4) ? 2_000 : 200;
  let last = { reads: 0, stale: 0 };
  for (last of stories[0]!.survey!({ n, r, w }, n * r + w)) if (last.stale > 0 || last.reads >= enough) break;
  if (r + w <= n) expect(last.stale).toBeGreaterThan(0);
  else expect(last).toMatchObject({ reads: enough, stale: 0 });
});
