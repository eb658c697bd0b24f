/** What runs tell people: a failure with the way to see it again, and how much of the product the runs have reached. */

import type { BrokenPromise } from '../model/broken-promise.ts';
import { type Plan, planText } from '../plan.ts';
import { type Outcome, runPlan } from '../run.ts';
import { steps } from '../steps.ts';
import { shorten } from './shorten.ts';

export function failureText(plan: Plan, { law, message }: BrokenPromise): string {
  return `Seed ${plan.seed} breaks the promise "${law}":\n${message}\n\nnpm run search -- --plan '${planText(plan)}'\n`;
}

export async function shortFailureText(plan: Plan, broken: BrokenPromise, onRun: () => void): Promise<string> {
  let shown = broken;
  const short = await shorten(plan, async (shorter) => {
    onRun();
    const again = (await runPlan(shorter)).broken;
    if (again?.law === broken.law) shown = again;
    return again?.law === broken.law;
  });
  return failureText(short, shown);
}

export class Coverage {
  readonly #met = new Set<string>();
  readonly #excuses = new Map<string, number>();
  #runs = 0;
  #passedMs = 0;

  add({ excuses, met, passedMs }: Outcome): void {
    this.#runs += 1;
    this.#passedMs += passedMs;
    for (const pair of met) this.#met.add(pair);
    for (const excuse of excuses) this.#excuses.set(excuse, (this.#excuses.get(excuse) ?? 0) + 1);
  }

  text(): string {
    const kinds = [...steps.keys()];
    const strangers = kinds.map((kind, at) => ({
      kind,
      others: kinds.slice(at).filter((other) => !this.#met.has(`${kind} ${other}`)),
    }));
    const pairs = (kinds.length * (kinds.length + 1)) / 2;
    return [
      `${this.#runs} runs, in which ${Math.round(this.#passedMs / 86_400_000)} days passed.`,
      `${pairs - this.#met.size} of ${pairs} pairs of steps never met.`,
      ...strangers.flatMap(({ kind, others }) => (others.length > 0 ? `  ${kind}: ${others.join(', ')}` : [])),
      'The model has excused:',
      ...[...this.#excuses].map(([excuse, count]) => `  ${count} × ${excuse}`),
      '',
    ].join('\n');
  }
}
