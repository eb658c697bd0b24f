import { describe, expect, it } from 'vitest';
import { isLong } from '../../test/runner/cases.ts';
import {
  clientResponsesOf,
  eventsOfKind,
  formatClientOutcomes,
  laboratorySeeds,
  nodeStatesOfRun,
  playScenario,
  valuesOnRunningNodes,
} from '../../test/support/laboratory-runs.ts';
import { catalog, loadScenario } from './catalog.ts';
import { type ChapterClaims, type ClaimSequence, type EventClaim, factOf, fits, stateFact } from './claims.ts';
import type { LabEvent } from './happening.ts';
import { wordFor } from './names.ts';
import type { BilingualText, LabRun } from './run.ts';
import type { LabAction } from './setup.ts';

const asking = (run: LabRun) => run.chapters.find(({ question: quiz }) => quiz)!.at;

const written = (claims: unknown) =>
  JSON.stringify(claims, (_, value) => (typeof value === 'function' ? `${value}` : value));

/** The claims of a sequence that these events do not bear out. */
function unmetIn(sequence: ClaimSequence, span: readonly LabEvent[], run: LabRun): ClaimSequence {
  const facts = span.map((one) => factOf(one, run.events));
  const find = (claim: EventClaim, from: number) =>
    facts.findIndex((fact, index) => index >= from && fits(claim, fact));
  let next = 0;
  return sequence.filter((step) => {
    if ('never' in step) return find(step.never, 0) >= 0;
    const found = [step].flat().map((claim) => find(claim, next));
    next = Math.max(next, ...found.map((index) => index + 1));
    return found.includes(-1);
  });
}

function unmetClaims(run: LabRun): string[] {
  return run.chapters.flatMap(({ at, claims, firstEvent, title }, index) => {
    const { before = [], now = [], after = [] } = claims;
    const [from, to] = [run.chapters[index - 1]?.firstEvent ?? firstEvent, run.chapters[index + 1]?.firstEvent];
    const facts = Object.entries(run.state(at).nodes).map(([name, state]) => stateFact(name, state));
    return [
      ...unmetIn(before, run.events.slice(from, firstEvent), run),
      ...now.filter((claim) => !facts.some((fact) => fits(claim, fact))),
      ...unmetIn(after, run.events.slice(firstEvent, to), run),
    ].map((claim) => `${title.en}: ${written(claim)}`);
  });
}

/** The number of disks that the policy on the label of a write promises. */
function expectTruePolicies(run: LabRun): void {
  if (run.setup.strategy !== 'single-leader') return;
  for (const { asked, copies, outcome } of clientResponsesOf(run)) {
    const { action } = eventsOfKind(run, 'acted').find(({ id }) => id === asked)!;
    if (action.kind !== 'write' || outcome !== 'ok') continue;
    const disks = { async: [1], 'semi-sync': [2, 3], sync: [3] }[action.ack ?? run.setup.settings.ack!];
    expect(disks).toContain(copies.length);
  }
}

/** Names and units that Korean writes in Latin letters. */
const latinInKorean = /\b([env]\d|[NRW]|Tercet|CAP|CRDT|ID)\b|(?<=\d)ms/g;

function expectBothLanguages(texts: readonly BilingualText[]): void {
  expect(JSON.stringify(texts)).not.toMatch(/undefined|NaN|\[object/);
  const isMixed = ({ en, ko }: BilingualText) => /[가-힣]/.test(en) || /[a-z]/i.test(ko.replace(latinInKorean, ''));
  expect(texts.filter(isMixed)).toEqual([]);
}

function expectWholeStory(run: LabRun): void {
  const { chapters, endsAt } = run;
  // A script that waits in vain would end seconds after its last chapter.
  expect(endsAt - chapters.at(-1)!.at).toBeLessThan(1_000_000);
  expect(new Set(chapters.map(({ at }) => at)).size).toBe(chapters.length);
  expect(chapters.filter(({ claims }) => Object.keys(claims).length === 0)).toEqual([]);
  const [quiz, ...others] = chapters.slice(0, -1).flatMap((chapter) => chapter.question ?? []);
  expect(others).toEqual([]);
  expect(quiz!.options[quiz!.right]).toBeDefined();
  const values = eventsOfKind(run, 'changed').flatMap(({ state }) => [
    ...(state.log ?? []).flatMap(({ value }) => value ?? []),
    ...state.documents.flatMap(({ id, values }) => [id, ...values]),
  ]);
  expectBothLanguages([
    ...chapters.flatMap(({ text, title }) => [title, text]),
    ...[quiz!.text, ...quiz!.options, quiz!.answer],
    ...Object.values(run.messages).flatMap(({ label, why }) => [label, why]),
    ...[...new Set(values)].map(wordFor),
  ]);
}

describe.each(catalog)('$id', ({ id, summary, title, topic }) => {
  it.each(laboratorySeeds)('shows all that its texts claim, with seed %i', async (seed) => {
    for (const story of (await loadScenario(id)).stories) {
      const run = story.play({ seed, actions: [] });
      expect(unmetClaims(run)).toEqual([]);
      expectTruePolicies(run);
      expectWholeStory(run);
      expectBothLanguages([title, summary, topic ?? title, story.label ?? title]);
    }
  });
});

it('finds a claim false that has the wrong event, order, stretch or state', async () => {
  const run = await playScenario('wait-for-nobody');
  const [saved, sent] = [{ told: 'minsu' }, { sent: 'append_request', values: ['Seoul'] }];
  const unmet = (claims: ChapterClaims) =>
    unmetClaims({ ...run, chapters: run.chapters.with(1, { ...run.chapters[1]!, claims }) }).length;
  expect(unmet({ before: [sent, saved, { never: { sent: 'fenced' } }] })).toBe(0);
  expect(unmet({ before: [[saved, sent]] })).toBe(0);
  for (const claims of [
    { before: [{ ...sent, values: ['Busan'] }] },
    { before: [saved, sent] },
    { before: [{ never: saved }] },
    { after: [saved] },
    { now: [{ values: ['Seoul'] }] },
  ])
    expect(unmet(claims)).toBe(1);
});

it('shows the first election only in the first scenario', async () => {
  const showing: string[] = [];
  for (const { id } of catalog) {
    const run = await playScenario(id);
    const elected = eventsOfKind(run, 'changed').find(({ state }) => state.log && state.role === 'leader');
    if (elected !== undefined && elected.at > run.beginsAt) showing.push(id);
  }
  // An appointment is the topic of the second one.
  expect(showing).toEqual([catalog[0]!.id, 'appointed-leader']);
});

it('opens every story of release 0.3.0 under its name and number', async () => {
  const released = `one-dies copy-nearby wait-for-all wait-for-nobody wait-for-some wavering-reads follower-returns leader-dies
    leader-cut-off sleeping-leader appointed-leader two-datacenters:1 calendar-on-a-plane wiki-for-two add-never-change
    versions-6-and-7 what-nobody-reads:1 no-order no-failover n-r-w only-a-cut-asks:2 free-play:2`;
  for (const [id, last = 0] of released.split(/\s+/).map((link) => link.split(':')))
    expect((await loadScenario(id!)).stories.length).toBeGreaterThan(Number(last));
});

describe('what a text says would have happened', () => {
  it('happens to a write on the small side of a cut with W = 1', async () => {
    const at = asking(await playScenario('only-a-cut-asks', 2)) / 1_000;
    const run = await playScenario('only-a-cut-asks', 2, [Math.ceil(at), { kind: 'quorum', n: 3, r: 2, w: 1 }]);
    expect(formatClientOutcomes(run)).toBe('ok Seoul, ok Busan, ok Jeju');
  });

  it('happens to two edits of one paragraph', async () => {
    const edit = (client: string, node: string, value: string): [number, LabAction] => [
      5_000,
      { kind: 'write', client, node, value, line: 0 },
    ];
    const run = await playScenario('wiki-for-two', 0, edit('minsu', 'n1', 'a'), edit('emma', 'n2', 'b'));
    expect(new Set(valuesOnRunningNodes(run))).toEqual(new Set(['a\nTwo nights+b\nTwo nights']));
  });

  it.each([
    ['7', '3', '5'],
    ['9', '6', '10'],
    ['6', 'many', '6+many'],
  ])('happens to a counter at 5 that becomes %s and %s', async (first, second, result) => {
    const at = Math.ceil((await playScenario('lost-vote', 1)).endsAt / 1_000);
    const run = await playScenario(
      'lost-vote',
      1,
      [at, { kind: 'write', client: 'minsu', node: 'n1', value: first }],
      [at, { kind: 'write', client: 'emma', node: 'n2', value: second }],
    );
    expect(new Set(valuesOnRunningNodes(run))).toEqual(new Set([result]));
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
  const enough = isLong || (n === 5 && r === 4) ? 2_000 : 200;
  let last = { reads: 0, stale: 0 };
  for (last of stories[0]!.survey!({ n, r, w }, n * r + w)) if (last.stale > 0 || last.reads >= enough) break;
  if (r + w <= n) expect(last.stale).toBeGreaterThan(0);
  else expect(last).toMatchObject({ reads: enough, stale: 0 });
});

it.each(['leader', 'follower'])(
  'reopens a closed database whose %s is killed, and switches when it is back',
  async (role) => {
    const story = (await loadScenario('second-thoughts')).stories[0]!;
    const calm = story.play({ seed: 1, actions: [] });
    const at = asking(calm);
    const [node] = Object.entries(calm.state(at).nodes).find(([, state]) => state.role === role)!;
    const actions = [
      { at, action: { kind: 'kill', node } },
      { at: at + 3_000_000, action: { kind: 'restart', node } },
    ] as const;
    const run = story.play({ seed: 1, actions });
    for (const { log } of nodeStatesOfRun(run))
      expect(log!.flatMap(({ value }) => value ?? [])).toEqual(['prepare', 'close', 'reopen', 'close', 'succeed']);
  },
);
