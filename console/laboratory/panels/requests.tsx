/** Writes and reads in the name of a person of the story. */

import { useState } from 'preact/hooks';
import { dictionary } from '../../../examples/shared/language.ts';
import { limits } from '../../../simulation/laboratory/limits.ts';
import type { LabAckPolicy, LabReadConsistency } from '../../../simulation/laboratory/setup.ts';
import type { Experiment } from '../experiment/experiment.ts';
import { nameOf } from '../experiment/names.ts';
import { policies, verbs } from '../experiment/sentences.ts';
import { Choice } from './choice.tsx';

const words = dictionary({
  en: {
    title: 'Requests',
    client: 'Who',
    node: 'Asks',
    value: 'Value',
    ack: 'Ack policy',
    consistency: 'Consistency',
    sample: 'Paris',
  },
  ko: {
    title: '요청',
    client: '누가',
    node: '어디에',
    value: '값',
    ack: '응답 정책',
    consistency: '읽기 일관성',
    sample: '파리',
  },
});

const acks: readonly LabAckPolicy[] = ['async', 'semi-sync', 'sync'];
const consistencies: readonly LabReadConsistency[] = ['eventual', 'session', 'linearizable'];

export function Requests({ experiment }: { experiment: Experiment }) {
  const { places, strategy, settings } = experiment.story.setup;
  const nodes = places.filter(({ kind }) => kind === 'node').map(({ name }) => name);
  const clients = places.filter(({ kind }) => kind !== 'node').map(({ name }) => name);
  const [client, setClient] = useState(clients[0]!);
  const [node, setNode] = useState(nodes[0]!);
  const [value, setValue] = useState(words().sample);
  const [ack, setAck] = useState(settings.ack ?? 'semi-sync');
  const [consistency, setConsistency] = useState(consistencies[0]!);
  const hasLeader = strategy === 'single-leader';
  const isPhone = places.some(({ name, kind }) => name === client && kind === 'phone');

  function write(event: Event) {
    event.preventDefault();
    experiment.act({ kind: 'write', client, node, value, ...(hasLeader && { ack }) });
  }

  return (
    <form class="lab-tools" aria-label={words().title} onSubmit={write}>
      <h2>{words().title}</h2>
      <div class="lab-fields">
        <Choice label={words().client} options={clients} value={client} text={nameOf} onChange={setClient} />
        {!isPhone && <Choice label={words().node} options={nodes} value={node} text={nameOf} onChange={setNode} />}
        <label class="lab-field">
          {words().value}
          <input
            required
            maxLength={limits.valueLength}
            value={value}
            onInput={({ currentTarget }) => setValue(currentTarget.value)}
          />
        </label>
      </div>
      {hasLeader && (
        <div class="lab-fields">
          <Choice label={words().ack} options={acks} value={ack} text={(name) => policies()[name]} onChange={setAck} />
          <Choice
            label={words().consistency}
            options={consistencies}
            value={consistency}
            text={(name) => policies()[name]}
            onChange={setConsistency}
          />
        </div>
      )}
      <div class="lab-fields">
        <button type="submit">{verbs().write}</button>
        <button
          type="button"
          onClick={() => experiment.act({ kind: 'read', client, node, ...(hasLeader && { consistency }) })}
        >
          {verbs().read}
        </button>
      </div>
    </form>
  );
}
