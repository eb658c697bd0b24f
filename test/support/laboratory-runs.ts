/** Questions that tests ask of a run. */

import { loadScenario } from '../../simulation/laboratory/catalog.ts';
import type { Happening, HappeningOf } from '../../simulation/laboratory/happening.ts';
import type { Run } from '../../simulation/laboratory/run.ts';
import type { Action } from '../../simulation/laboratory/setup.ts';

/** `TERCET_LAB_SEEDS=300` searches further. */
export const seeds = Array.from({ length: Number(process.env.TERCET_LAB_SEEDS ?? 10) }, (_, index) => index + 1);

export const isWide = seeds.length > 10;

/** Plays a story with actions at these milliseconds. */
export async function played(id: string, story = 0, ...timed: readonly [number, Action][]): Promise<Run> {
  const actions = timed.map(([ms, action]) => ({ at: ms * 1_000, action }));
  return (await loadScenario(id)).stories[story]!.play({ seed: 1, actions });
}

export function all<Kind extends Happening['kind']>(run: Run, kind: Kind): HappeningOf<Kind>[] {
  return run.events.filter((one): one is HappeningOf<Kind> => one.kind === kind);
}

export function sent(run: Run, kind: string): HappeningOf<'sent'>[] {
  return all(run, 'sent').filter(({ message }) => message.kind === kind);
}

/** The last action of a kind. */
export function acted(run: Run, kind: Action['kind']): { readonly at: number; readonly node: string } {
  const { action, at } = all(run, 'acted').findLast((one) => one.action.kind === kind)!;
  return { at, node: 'node' in action ? action.node : '' };
}

/** In the order of the requests. */
export function answers(run: Run) {
  return all(run, 'answered')
    .map(({ answer, at }) => ({ ...answer, at, took: at - run.events[answer.asked]!.at }))
    .sort((left, right) => left.asked - right.asked);
}

/** `ok Seoul, refused Busan` */
export function outcomes(run: Run): string {
  return answers(run)
    .map(({ outcome, values }) => `${outcome} ${values.toSorted().join('+')}`.trim())
    .join(', ');
}

export function states(run: Run, at = run.endsAt) {
  return Object.values(run.state(at).nodes);
}

/** The values of each node that runs: `Busan+Jeju` */
export function shown(run: Run, at = run.endsAt): string[] {
  return states(run, at)
    .filter(({ status }) => status === 'up')
    .map(({ documents }) =>
      documents
        .flatMap(({ values }) => values)
        .sort()
        .join('+'),
    );
}
