import { expect, it } from 'vitest';
import { expectToHold } from './expect-to-hold.ts';
import { findings } from './findings.ts';
import { otherSeeds, quickSeeds } from './fixed-seeds.ts';
import { layoutOf } from './layout.ts';
import { drawPlan, parsePlan } from './plan.ts';
import { runPlan } from './run.ts';
import { failureText } from './search/report.ts';
import { steps } from './steps.ts';

/** In their plans people edit together while the nodes are up. Another plan may restart the nodes during all such edits. */
const seedsWithBatches = [51, 1843];

it('has seeds for every kind of step, and for every strategy with and without `fields`', () => {
  const plans = [...quickSeeds, ...otherSeeds].map(drawPlan);
  expect(new Set(plans.flatMap((plan) => plan.steps.map(({ kind }) => kind)))).toEqual(new Set(steps.keys()));
  const settings = plans.flatMap((plan) => {
    const hasFields = plan.steps.some(({ kind }) => steps.get(kind)!.needsFields);
    return layoutOf(plan.seed, hasFields).databases.map(({ replication }) => replication);
  });
  expect(new Set(settings.map(({ fields, strategy }) => `${strategy} ${fields !== undefined}`)).size).toBe(6);
});

it.each(otherSeeds)('keeps the promises of the manual with the seed %i', async (seed) => {
  const plan = drawPlan(seed);
  const { broken, traffic } = await runPlan(plan);
  expect(broken && failureText(plan, broken)).toBeUndefined();
  // Pulls and whole pushes keep all promises too, so a run must not fall back to them unnoticed.
  if (!seedsWithBatches.includes(seed)) return;
  expect(traffic.some(({ applied, receivedDeltas }) => applied.size > 0 && receivedDeltas > 0)).toBe(true);
  expect(traffic.some(({ pushedDeltas }) => pushedDeltas > 0)).toBe(true);
});

it('keeps the promises while the links of a restarted node open late', async () => {
  const plan = parsePlan('1262 keep-writing:1+0 restart:4+500');
  const { broken, story } = await runPlan(plan);
  expect(broken && failureText(plan, broken)).toBeUndefined();
  expect(story.join('\n')).toMatch(/links open [1-9]\d* ms late/);
});

it('keeps the words that a live editor types into a rich text, through a switch', async () => {
  const [plan, lines] = [parsePlan('32 edit-live:6+0 switch:2+450'), [] as string[]];
  const { broken } = await runPlan(plan, { onLine: (line) => void lines.push(line) });
  expect(broken && failureText(plan, broken)).toBeUndefined();
  expect(lines.join('\n')).toMatch(/has typed .*\/rich-page/);
});

it('says that a cluster differs from its point, if it is rebuilt on too few nodes', async () => {
  const plan = parsePlan('33 rebuild:2+0 shrink:1+20000');
  const { broken, story } = await runPlan(plan);
  expect(broken && failureText(plan, broken)).toBeUndefined();
  expect(story.join('\n')).toMatch(/n 3 in place of 2.*tercet rebuild [^\n]* exits with 3/s);
});

it.each([
  ['single-leader', 1262],
  ['multi-leader', 1843],
  ['leaderless', 536],
])('shows one moment in a slow backup of a %s database on the real store, and starts again', async (_, seed) => {
  const plan = parsePlan(`${seed} read-slowly:1+0 compact:1+3000 restart:1+7000`);
  const { broken, story } = await runPlan(plan);
  expect(broken && failureText(plan, broken)).toBeUndefined();
  expect(story.join('\n')).toContain('a slow backup has 8 notes, from before 24 edits');
});

it.each(Object.entries(findings))('does not show this fault: %s', (_, plan) => expectToHold(parsePlan(plan)));
