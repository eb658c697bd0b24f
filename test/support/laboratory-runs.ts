/** Questions that tests ask of a run. */

import { loadScenario } from '../../simulation/laboratory/catalog.ts';
import type { LabEvent, LabEventOf } from '../../simulation/laboratory/happening.ts';
import type { LabRun } from '../../simulation/laboratory/run.ts';
import type { LabAction } from '../../simulation/laboratory/setup.ts';
import { sizeOfRun } from '../runner/cases.ts';

export const laboratorySeeds = Array.from({ length: sizeOfRun(4, 60) }, (_, index) => index + 1);

/** Plays a story with actions at these milliseconds. */
export async function playScenario(id: string, story = 0, ...timed: readonly [number, LabAction][]): Promise<LabRun> {
  const actions = timed.map(([ms, action]) => ({ at: ms * 1_000, action }));
  return (await loadScenario(id)).stories[story]!.play({ seed: 1, actions });
}

export function eventsOfKind<Kind extends LabEvent['kind']>(run: LabRun, kind: Kind): LabEventOf<Kind>[] {
  return run.events.filter((one): one is LabEventOf<Kind> => one.kind === kind);
}

export function sentMessagesOfKind(run: LabRun, kind: string): LabEventOf<'sent'>[] {
  return eventsOfKind(run, 'sent').filter(({ message }) => message.kind === kind);
}

/** The last action of a kind. */
export function lastActionOfKind(run: LabRun, kind: LabAction['kind']): { readonly at: number; readonly node: string } {
  const { action, at } = eventsOfKind(run, 'acted').findLast((one) => one.action.kind === kind)!;
  return { at, node: 'node' in action ? action.node : '' };
}

/** In the order of the requests. */
export function clientResponsesOf(run: LabRun) {
  return eventsOfKind(run, 'answered')
    .map(({ answer, at }) => ({ ...answer, at, took: at - run.events[answer.asked]!.at }))
    .sort((left, right) => left.asked - right.asked);
}

/** `ok Seoul, refused Busan` */
export function formatClientOutcomes(run: LabRun): string {
  return clientResponsesOf(run)
    .map(({ outcome, values }) => `${outcome} ${values.toSorted().join('+')}`.trim())
    .join(', ');
}

export function nodeStatesOfRun(run: LabRun, at = run.endsAt) {
  return Object.values(run.state(at).nodes);
}

/** The values of each node that runs: `Busan+Jeju` */
export function valuesOnRunningNodes(run: LabRun, at = run.endsAt): string[] {
  return nodeStatesOfRun(run, at)
    .filter(({ status }) => status === 'up')
    .map(({ documents }) =>
      documents
        .flatMap(({ values }) => values)
        .sort()
        .join('+'),
    );
}
