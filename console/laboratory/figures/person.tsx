/** A person or the backup, with the request that is open or the last answer. */

import { Archive, Check, CircleHelp, Hourglass, UserRound, X } from 'lucide-preact';
import { dictionary } from '../../../examples/shared/language.ts';
import type { LabEventOf } from '../../../simulation/laboratory/happening.ts';
import type { ClusterState } from '../../../simulation/laboratory/run.ts';
import type { LabParticipant } from '../../../simulation/laboratory/setup.ts';
import { durationText } from '../../diagram/scale.ts';
import type { Experiment } from '../experiment/experiment.ts';
import { nameOf } from '../experiment/names.ts';
import { actionText, answerText, placeOf, policyText } from '../experiment/sentences.ts';
import './figures.css';

const words = dictionary({
  en: {
    waits: 'waiting…',
    write: (count: number) => (count === 1 ? '1 copy' : `${count} copies`),
    read: (count: number) => (count === 1 ? '1 replica' : `${count} replicas`),
  },
  ko: {
    waits: '기다리는 중…',
    write: (count: number) => `사본 ${count}개`,
    read: (count: number) => `복제본 ${count}곳`,
  },
});

const signs = {
  ok: [Check, 'good'],
  refused: [X, 'bad'],
  conflict: [X, 'bad'],
  partial: [CircleHelp, 'warn'],
  unknown: [CircleHelp, 'warn'],
  silence: [CircleHelp, 'warn'],
} as const;

export interface FigureProps {
  readonly experiment: Experiment;
  readonly state: ClusterState;
  readonly place: LabParticipant;
}

export function Portrait({ name, icon: Icon = UserRound }: { name: string; icon?: typeof UserRound }) {
  return (
    <div class="lab-portrait" data-plug>
      <Icon aria-hidden="true" />
      <b>{name}</b>
    </div>
  );
}

export function PersonFigure(props: FigureProps) {
  const name = nameOf(props.place.name);
  return (
    <section class="lab-person" aria-label={name}>
      <Portrait name={name} icon={props.place.name === 'backup' ? Archive : UserRound} />
      <Bubble {...props} />
    </section>
  );
}

export function Bubble({ experiment, state, place }: FigureProps) {
  const { events, setup } = experiment.run.value;
  const answer = state.answers[place.name];
  const open = state.waiting
    .map((id) => events[id] as LabEventOf<'acted'>)
    .findLast(({ action }) => placeOf(action) === place.name);
  if (open && open.id > (answer?.asked ?? -1)) {
    return (
      <button type="button" class="lab-bubble" onClick={() => experiment.explain(open.id)}>
        <b>
          <Hourglass aria-hidden="true" /> {actionText(open.action)}
        </b>
        <small>
          <span>{policyText(setup, open.action)}</span> <span>{words().waits}</span>
        </small>
      </button>
    );
  }
  if (!answer) return null;
  const { copies, request, event, asked } = answer;
  const [Sign, tone] = signs[answer.outcome];
  const nodes = setup.places.filter(({ kind }) => kind !== 'client');
  return (
    <button type="button" class={`lab-bubble ${tone}`} onClick={() => experiment.explain(event)}>
      <b>
        <Sign aria-hidden="true" /> {answerText(answer)}
      </b>
      <small>
        {copies.length > 0 && (
          <span>
            {nodes.map(({ name }) => (
              <i key={name} title={nameOf(name)} data-has={copies.includes(name)} />
            ))}{' '}
            {words()[request](copies.length)}
          </span>
        )}{' '}
        <span>{policyText(setup, (events[asked] as LabEventOf<'acted'>).action)}</span>{' '}
        <span>{durationText(events[event]!.at - events[asked]!.at)}</span>
      </small>
    </button>
  );
}
