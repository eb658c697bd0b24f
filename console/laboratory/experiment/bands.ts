/** The stretches of each lane: roles, outages, cuts, and the waiting of people. */

import type { NodeState } from '../../../simulation/laboratory/happening.ts';
import type { ClusterState, LabRun } from '../../../simulation/laboratory/run.ts';
import type { Band } from '../../diagram/chart.ts';
import { roleSymbol } from '../../diagram/epochs.ts';
import type { Colours } from './colours.ts';
import { listOf } from './names.ts';
import { roleText, shownRole, terms, verbs } from './sentences.ts';

type Look = Pick<Band, 'kind' | 'label' | 'epoch'>;

export function bandsOf(run: LabRun, colours: Colours): Band[] {
  const afterActions = run.events
    .filter(({ kind }) => kind === 'acted')
    .map(({ at }) => ({ at, state: run.state(at) }));
  const cut: Look = { kind: 'cut', label: verbs().isolate };
  const ofPlaces = run.setup.places.flatMap(({ name }) => {
    const roles = run.events.flatMap((event) =>
      event.kind === 'changed' && event.node === name ? [{ at: event.at, look: lookOf(event.state, colours) }] : [],
    );
    const cuts = afterActions.map(({ at, state }) => ({
      at,
      look: isCutOff(run, state, name) ? cut : undefined,
    }));
    return [roles, cuts].flatMap((changes) => join(name, changes, run.endsAt));
  });
  const waits = run.events.flatMap((event): Band[] =>
    event.kind === 'answered'
      ? [{ lane: event.client, kind: 'waits', from: run.events[event.answer.asked]!.at, to: event.at }]
      : [],
  );
  return [...ofPlaces, ...waits];
}

/** The place reaches no other node. */
export function isCutOff({ setup }: LabRun, { cuts }: ClusterState, place: string): boolean {
  const others = setup.places.filter(({ kind, name }) => kind === 'node' && name !== place);
  return others.length > 0 && others.every(({ name }) => cuts.some(({ from, to }) => from === place && to === name));
}

function lookOf(state: NodeState, colours: Colours): Look {
  const { epoch, role } = state;
  const symbol = roleSymbol(shownRole(state));
  if (state.status !== 'up') return { kind: 'off', label: `${symbol} ${roleText(state)}` };
  if (state.log)
    return {
      kind: role === 'leader' ? 'leads' : 'follows',
      label: `${symbol} ${terms().epoch} ${epoch}`,
      epoch,
    };
  const values = state.documents.flatMap((document) => document.values);
  return {
    kind: values.length > 0 ? 'holds' : 'follows',
    label: listOf(values),
    epoch: colours.get(values[0]),
  };
}

/** Makes one band of neighbours that look alike. */
function join(lane: string, changes: readonly { at: number; look: Look | undefined }[], endsAt: number): Band[] {
  return changes
    .filter(({ look }, index) => JSON.stringify(look) !== JSON.stringify(changes[index - 1]?.look))
    .flatMap(({ at, look }, index, all) =>
      look ? [{ ...look, lane, from: at, to: all[index + 1]?.at ?? endsAt }] : [],
    );
}
