import { expect, it } from 'vitest';
import { drawPlan, parsePlan, planText } from '../plan.ts';
import { runPlan } from '../run.ts';
import { Coverage } from './report.ts';
import { shorten } from './shorten.ts';

it('reads a plan as it was printed, and names a word that is no step', () => {
  expect(parsePlan(planText(drawPlan(7)))).toEqual(drawPlan(7));
  expect(parsePlan('7')).toEqual(drawPlan(7));
  expect(() => parsePlan('7 wirte:1+0')).toThrow('"wirte:1+0" is no step');
});

it('keeps only the steps that a failure needs, at their times', async () => {
  const plan = parsePlan('1 write:1+1 cut:2+10 write:3+100 write:4+1000 switch:5+10000 write:6+1');
  const short = await shorten(plan, async (shorter) => /cut.*switch/.test(planText(shorter)));
  expect(planText(short)).toBe('1 cut:2+11 switch:5+11100');
});

it('runs a plan alike each time, lets months pass, and reports the steps that never met', async () => {
  const plan = parsePlan('6 cut:1+0 write:2+5 pass-days:5+5 write:4+5 restart:5+900 compact:6+15000');
  const [first, second] = [await runPlan(plan), await runPlan(plan)];
  expect(first.broken).toBeUndefined();
  expect(second.story).toEqual(first.story);
  expect(first.passedMs).toBeGreaterThan(30 * 86_400_000);
  const coverage = new Coverage();
  coverage.add(first);
  const strangersOf = (kind: string) => new RegExp(`^  ${kind}: (.*)`, 'm').exec(coverage.text())![1]!.split(', ');
  expect(strangersOf('compact')).toContain('write');
  expect(strangersOf('cut')).not.toContain('write');
});
