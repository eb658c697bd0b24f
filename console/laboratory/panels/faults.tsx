/** The faults of one node: its process, its lines, and its clock. The controls show the state of the present moment. */

import { useState } from 'preact/hooks';
import { dictionary } from '../../../examples/shared/language.ts';
import type { LabAction } from '../../../simulation/laboratory/setup.ts';
import type { Experiment } from '../experiment/experiment.ts';
import { nameOf } from '../experiment/names.ts';
import { placeOf, skewText, verbs } from '../experiment/sentences.ts';
import { Switch } from '../theatre/switch.tsx';
import { Choice } from './choice.tsx';

const words = dictionary({
  en: { title: 'Faults', node: 'Node', rate: 'Clock rate' },
  ko: { title: '장애', node: '노드', rate: '시계 속도' },
});

interface NodeProps {
  readonly experiment: Experiment;
  readonly node: string;
}

export function Faults({ experiment }: { experiment: Experiment }) {
  const { places, strategy } = experiment.story.setup;
  const nodes = places.filter(({ kind }) => kind === 'node').map(({ name }) => name);
  const [node, setNode] = useState(nodes[0]!);
  const { status } = experiment.state.value.nodes[node]!;
  const button = (kind: 'kill' | 'restart' | 'pause' | 'resume' | 'promote') => (
    <button
      type="button"
      disabled={status === 'down' && kind !== 'restart'}
      onClick={() => experiment.act({ kind, node })}
    >
      {verbs()[kind]}
    </button>
  );
  return (
    <section class="lab-tools" aria-label={words().title}>
      <h2>{words().title}</h2>
      <Switch
        label={words().node}
        options={nodes.map((name) => [name, nameOf(name)])}
        value={node}
        onChange={setNode}
      />
      <div class="lab-fields">
        {button(status === 'down' ? 'restart' : 'kill')}
        {button(status === 'paused' ? 'resume' : 'pause')}
        {strategy === 'single-leader' && button('promote')}
      </div>
      {places
        .filter(({ kind, name }) => kind !== 'client' && name !== node)
        .map(({ name }) => (
          <Cuts key={name} experiment={experiment} node={node} peer={name} />
        ))}
      <Timing experiment={experiment} node={node} />
    </section>
  );
}

function Cuts({ experiment, node, peer }: NodeProps & { readonly peer: string }) {
  const isCut = (from: string, to: string) =>
    experiment.state.value.cuts.some((cut) => cut.from === from && cut.to === to);
  const ways = [
    { sign: '⇄', from: node, to: peer, isOneWay: false },
    { sign: '→', from: node, to: peer, isOneWay: true },
    { sign: '←', from: peer, to: node, isOneWay: true },
  ];
  return (
    <div class="lab-fields">
      {ways.map(({ sign, ...way }) => {
        const kind = isCut(way.from, way.to) && (way.isOneWay || isCut(way.to, way.from)) ? 'mend' : 'cut';
        return (
          <button
            key={sign}
            type="button"
            class={kind === 'mend' ? 'danger' : ''}
            onClick={() => experiment.act({ kind, ...way })}
          >
            {verbs()[kind]} {sign} {nameOf(peer)}
          </button>
        );
      })}
    </div>
  );
}

function Timing({ experiment, node }: NodeProps) {
  const { slowMs, skews } = experiment.state.value;
  const skew = { kind: 'skew', node, ms: 0, percent: 100, ...skews[node] } as const;
  const set = (action: LabAction) =>
    experiment.act(action, (earlier) => earlier.kind === action.kind && placeOf(earlier) === node);
  return (
    <div class="lab-fields">
      <Choice
        label={verbs().slow}
        options={[0, 20, 100, 500, 2_000]}
        value={slowMs[node] ?? 0}
        text={(ms) => `+${ms} ms`}
        onChange={(ms) => set({ kind: 'slow', node, ms })}
      />
      <Choice
        label={verbs().skew}
        options={[-60_000, -1_000, 0, 1_000, 60_000]}
        value={skew.ms}
        text={(ms) => skewText({ ms })}
        onChange={(ms) => set({ ...skew, ms })}
      />
      <Choice
        label={words().rate}
        options={[25, 50, 100, 200, 400]}
        value={skew.percent}
        text={(percent) => `${percent / 100}×`}
        onChange={(percent) => set({ ...skew, percent })}
      />
    </div>
  );
}
