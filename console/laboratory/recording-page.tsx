/** A write that the console traced on real nodes. It can be played and asked why, but not changed. */

import { signal } from '@preact/signals';
import { useMemo } from 'preact/hooks';
import { dictionary } from '../../examples/shared/language.ts';
import type { LabParticipant } from '../../simulation/laboratory/setup.ts';
import type { Chart } from '../diagram/chart.ts';
import { parseRecording } from '../diagram/recording.ts';
import { Portrait } from './figures/person.tsx';
import { JustNow, Why } from './panels/events.tsx';
import { Stage } from './stage/stage.tsx';
import { Player } from './theatre/player.ts';
import { Theatre } from './theatre/theatre.tsx';
import { TitleBar } from './theatre/title-bar.tsx';

const words = dictionary({
  en: {
    title: 'A recorded write',
    about: 'This link holds the trace of a write on real nodes. Play it in slow motion.',
  },
  ko: {
    title: '기록된 쓰기',
    about: '실제 노드에서 추적한 쓰기가 담긴 링크입니다. 느린 화면으로 재생해 보세요.',
  },
});

/** Throws if the link's text is no recording. */
export function recordingPageOf(recording: string) {
  return <RecordingPage chart={parseRecording(recording)} />;
}

function RecordingPage({ chart }: { chart: Chart }) {
  const player = useMemo(() => new Player(signal(chart)), [chart]);
  const panel = (
    <>
      <p>{words().about}</p>
      <div class="lab-sheet">
        <Why player={player} />
      </div>
      <JustNow player={player} />
    </>
  );
  return (
    <>
      <TitleBar title={words().title} hash={() => location.hash} />
      <Theatre player={player} stage={<Scene player={player} />} panel={panel} />
    </>
  );
}

function Scene({ player }: { player: Player }) {
  const { lanes, marks } = player.chart.value;
  const places = useMemo(
    () => lanes.map(({ name, isPerson }): LabParticipant => ({ name, kind: isPerson ? 'client' : 'node' })),
    [lanes],
  );
  const passed = marks.filter(({ at }) => at <= player.time.value);
  function figure({ name }: LabParticipant) {
    const { label, isPerson } = lanes.find((lane) => lane.name === name)!;
    if (isPerson) return <Portrait name={label} />;
    return (
      <section class="lab-replica epoch" data-plug aria-label={label}>
        <header>
          <b>{label}</b>
        </header>
        <div class="lab-contents">
          {passed
            .filter(({ lane }) => lane === name)
            .slice(-3)
            .map((mark) => (
              <span key={mark.id}>✓ {mark.label}</span>
            ))}
        </div>
      </section>
    );
  }
  return <Stage player={player} places={places} figure={figure} />;
}
