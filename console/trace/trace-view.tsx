/** One trace: what the client waited for, the diagram, and its steps as a table. */

import { useEffect, useState } from 'preact/hooks';
import type { WriteTrace } from '../../src/core/traces/trace.ts';
import { pathOf } from '../api/paths.ts';
import { ask } from '../api/requests.ts';
import { type Chart, causesOf } from '../diagram/chart.ts';
import { recordingLink } from '../diagram/recording.ts';
import { durationText, foldedScale } from '../diagram/scale.ts';
import { SpaceTime } from '../diagram/space-time.tsx';
import { useAnswer } from '../parts/answers.ts';
import { Problem } from '../parts/problem.tsx';
import { linkTo } from '../shell/place.ts';
import { chartOf } from './trace-chart.ts';
import { words } from './words.ts';

const lookAgainMs = 400;
/** The way back from the laboratory shows the trace, also when the nodes have forgotten it. */
const seen = new Map<string, WriteTrace>();

export function TraceView({ id }: { readonly id: string }) {
  const answer = useAnswer(
    async (signal) => {
      const trace = await ask<WriteTrace>(pathOf('_cluster', 'traces', id), { signal });
      seen.set(id, trace);
      return trace;
    },
    [id],
  );
  useEffect(() => {
    const timer = !answer.isLoading && answer.value?.listening ? setTimeout(answer.reload, lookAgainMs) : undefined;
    return () => clearTimeout(timer);
  });
  const trace = seen.get(id);
  return trace ? <Drawn trace={trace} /> : <Problem of={answer} />;
}

function Drawn({ trace }: { readonly trace: WriteTrace }) {
  const [picked, pick] = useState<number | undefined>(undefined);
  const chart = chartOf(trace);
  const answer = trace.events.find(({ kind }) => kind === 'answered');
  const chosen = picked ?? answer?.id;
  const missing = trace.nodes.filter(({ recorded }) => recorded !== 'all').map(({ name }) => name);
  const disks = (isLater: boolean) =>
    trace.events
      .filter(({ id, kind }) => kind === 'persisted' && id > (answer?.id ?? id) === isLater)
      .map(({ node }) => node)
      .sort()
      .join(', ');
  return (
    <>
      <section class="card trace-picture">
        <div class="heading">
          <p role="status">
            <strong>{answer ? words().answered(durationText(answer.at), answer.status!) : words().unanswered}</strong>{' '}
            {words().onDisk(disks(false))} {disks(true) && words().later(disks(true))}
          </p>
          <a href={recordingLink(chart)}>{words().laboratory}</a>
        </div>
        {missing.length > 0 && <p class="note warn">{words().missing(missing.join(', '))}</p>}
        <SpaceTime
          chart={chart}
          scale={foldedScale(chart)}
          label={words().diagram}
          chosen={chosen}
          onChoose={pick}
          labelled
        />
        <small>
          <a href={linkTo('document', { db: trace.database, id: trace.document })}>
            {trace.database}/{trace.document}
          </a>{' '}
          · {words().uncertainty(durationText(trace.uncertainty_us))}
        </small>
      </section>
      <Steps chart={chart} answer={answer?.id} chosen={chosen} onChoose={pick} />
    </>
  );
}

interface StepsProps {
  readonly chart: Chart;
  readonly answer: number | undefined;
  readonly chosen: number | undefined;
  readonly onChoose: (id: number) => void;
}

function Steps({ answer, chart, chosen, onChoose }: StepsProps) {
  const [awaited, causes] = [causesOf(chart, answer).slice(1, -1), causesOf(chart, chosen)];
  const labelOf = (lane: string) => chart.lanes.find(({ name }) => name === lane)?.label;
  const { columns } = words();
  return (
    <table class="list trace-steps">
      <thead>
        <tr>
          <th class="number">{columns.at}</th>
          <th>{columns.where}</th>
          <th class="half">{columns.step}</th>
          <th class="number wide-only">{columns.flight}</th>
        </tr>
      </thead>
      <tbody>
        {[...chart.arrows, ...chart.marks]
          .sort((left, right) => left.id - right.id)
          .map((step) => (
            <tr key={step.id} class={causes.includes(step) ? 'is-cause' : ''}>
              <td class="number">{exactMs(step.at)}</td>
              <td>{'lane' in step ? labelOf(step.lane) : `${labelOf(step.from)} → ${labelOf(step.to)}`}</td>
              <td>
                <button type="button" class="plain" aria-pressed={step.id === chosen} onClick={() => onChoose(step.id)}>
                  {step.label}
                </button>
                {awaited.includes(step) && <span class="badge">{words().waited}</span>}
              </td>
              <td class="number wide-only">
                {'endsAt' in step && step.endsAt > step.at && exactMs(step.endsAt - step.at)}
              </td>
            </tr>
          ))}
      </tbody>
    </table>
  );
}

function exactMs(microseconds: number): string {
  return `${(microseconds / 1_000).toFixed(2)} ms`;
}
