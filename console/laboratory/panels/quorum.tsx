/** N, R and W: sliders, the worst case of a write and a read, and a count of stale reads. */

import { useEffect, useState } from 'preact/hooks';
import { dictionary } from '../../../examples/shared/language.ts';
import type { StaleReadSurvey } from '../../../simulation/laboratory/run.ts';
import type { LabQuorum } from '../../../simulation/laboratory/setup.ts';
import { epochClass } from '../../diagram/epochs.ts';
import { durationText } from '../../diagram/scale.ts';
import type { Experiment } from '../experiment/experiment.ts';
import { verbs } from '../experiment/sentences.ts';

const words = dictionary({
  en: {
    n: 'replicas',
    r: 'to read',
    w: 'to write',
    meet: 'Reads and writes overlap.',
    miss: 'A read can miss a write.',
    stale: (stale: string, reads: string) => `${stale} of ${reads} reads were stale`,
    times: (read: string, write: string) => `Mean: read ${read}, write ${write}`,
  },
  ko: {
    n: '복제본',
    r: '읽기',
    w: '쓰기',
    meet: '읽기와 쓰기가 반드시 겹칩니다.',
    miss: '읽기가 쓰기를 놓칠 수 있습니다.',
    stale: (stale: string, reads: string) => `읽기 ${reads}번 중 ${stale}번이 오래된 값`,
    times: (read: string, write: string) => `평균 읽기 ${read}, 쓰기 ${write}`,
  },
});

export function QuorumPanel({ experiment }: { experiment: Experiment }) {
  const quorum = experiment.state.value.quorum!;
  const nodes = experiment.story.setup.places.filter(({ kind }) => kind === 'node').length;
  return (
    <section class="lab-tools" aria-label={verbs().quorum}>
      <div class="lab-fields">
        {(['n', 'r', 'w'] as const).map((name) => (
          <label key={name} class="lab-field">
            <span>
              <b>
                {name.toUpperCase()} = {quorum[name]}
              </b>{' '}
              {words()[name]}
            </span>
            <input
              type="range"
              min={1}
              max={name === 'n' ? nodes : quorum.n}
              value={quorum[name]}
              onInput={({ currentTarget }) => experiment.setQuorum({ ...quorum, [name]: currentTarget.valueAsNumber })}
            />
          </label>
        ))}
      </div>
      <Overlap {...quorum} />
      {experiment.story.survey && <StaleReads experiment={experiment} {...quorum} />}
    </section>
  );
}

/** The write takes its replicas from the left, and the read from the right. */
function Overlap({ n, r, w }: LabQuorum) {
  const meets = r + w > n;
  return (
    <>
      <div class="lab-overlap" aria-hidden="true">
        <b class={epochClass(1)} style={{ gridArea: `1 / 1 / 3 / span ${w}` }}>
          W
        </b>
        <b class={epochClass(2)} style={{ gridArea: `2 / ${n - r + 1} / 4 / span ${r}` }}>
          R
        </b>
        {Array.from({ length: n }, (_, index) => (
          <i key={index} style={{ gridArea: `2 / ${index + 1}` }} data-shared={index < w && index >= n - r} />
        ))}
      </div>
      <p>
        <b>
          {r} + {w} {meets ? '>' : '≤'} {n}.
        </b>{' '}
        {meets ? words().meet : words().miss}
      </p>
    </>
  );
}

function StaleReads({ experiment, n, r, w }: LabQuorum & { experiment: Experiment }) {
  const [survey, setSurvey] = useState<StaleReadSurvey>();
  const { seed } = experiment.run.value.choices;
  useEffect(() => {
    const steps = experiment.story.survey!({ n, r, w }, seed)[Symbol.iterator]();
    // One step for each task keeps the sliders moving, and a moving stage gets all the time.
    const timer = setInterval(() => {
      if (experiment.player.isPlaying.value && experiment.player.restMs.value === 0) return;
      const step = steps.next();
      if (step.done) clearInterval(timer);
      else setSurvey(step.value);
    });
    return () => clearInterval(timer);
  }, [experiment, n, r, w, seed]);
  if (!survey) return null;
  const { stale, reads, readsMax, readMs, writeMs } = survey;
  return (
    <div class={`lab-survey ${stale > 0 ? 'warn' : 'good'}`} aria-live="polite" aria-busy={reads < readsMax}>
      <b>{words().stale(stale.toLocaleString('en'), reads.toLocaleString('en'))}</b>
      <small>{words().times(durationText(readMs * 1_000), durationText(writeMs * 1_000))}</small>
    </div>
  );
}
