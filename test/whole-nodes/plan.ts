/**
 * What a run does: a cluster and its databases, which a seed decides, and a list of steps. A step draws its own choices from a seed
 * of its own, so it does much the same when other steps are left out. As text, a plan is
 *
 *     17 write:8812+0 cut:310+40 switch:77+1200
 *
 * where `cut:310+40` is the step `cut` with the seed 310, begun 40 ms after the one before it, which may still be going on.
 */

import { SeededRandom } from '../../simulation/random.ts';
import { layoutOf } from './layout.ts';
import { steps } from './steps.ts';

export interface PlannedStep {
  readonly kind: string;
  readonly seed: number;
  readonly delayMs: number;
}

export interface Plan {
  readonly seed: number;
  readonly steps: readonly PlannedStep[];
}

/** A run has only some kinds of steps. With all kinds, each would be too rare to meet the others. */
export function drawPlan(seed: number): Plan {
  const random = new SeededRandom(seed).fork('steps');
  const share = 0.2 + 0.6 * random.next();
  // Many steps do nothing on a single node, so that node may always grow.
  const certain = layoutOf(seed).regions.length === 1 ? ['write', 'grow'] : ['write'];
  const kinds = [...steps]
    .filter(([kind]) => certain.includes(kind) || random.fork(kind).chance(share))
    .flatMap(([kind, { weight }]) => Array<string>(weight).fill(kind));
  const drawStep = () => ({
    kind: random.pick(kinds),
    seed: random.between(0, 9_999),
    delayMs: random.between(0, random.pick([5, 50, 500, 2_000])),
  });
  return { seed, steps: Array.from({ length: random.between(30, 70) }, drawStep) };
}

export function planText(plan: Plan): string {
  return [plan.seed, ...plan.steps.map(({ delayMs, kind, seed }) => `${kind}:${seed}+${delayMs}`)].join(' ');
}

/** A seed alone stands for all of its steps. */
export function parsePlan(text: string): Plan {
  const [seed = '', ...words] = text.trim().split(/\s+/);
  if (!/^\d+$/.test(seed)) throw new Error(`A plan begins with a seed, not with "${seed}".`);
  const parseStep = (word: string) => {
    const [, kind = '', stepSeed, delayMs] = /^([a-z-]+):(\d+)\+(\d+)$/.exec(word) ?? [];
    if (!steps.has(kind))
      throw new Error(`"${word}" is no step. Write KIND:SEED+DELAY, with one of ${[...steps.keys()].join(', ')}.`);
    return { kind, seed: Number(stepSeed), delayMs: Number(delayMs) };
  };
  return words.length === 0 ? drawPlan(Number(seed)) : { seed: Number(seed), steps: words.map(parseStep) };
}
