/** Everything that a person can do to a run. */

import { dictionary } from '../../../examples/shared/language.ts';
import { limits } from '../../../simulation/laboratory/limits.ts';
import type { Experiment } from '../experiment/experiment.ts';
import { verbs } from '../experiment/sentences.ts';
import { Deeds } from './deeds.tsx';
import { Faults } from './faults.tsx';
import { QuorumPanel } from './quorum.tsx';
import { Requests } from './requests.tsx';

const words = dictionary({
  en: {
    about: 'You act at the moment on the clock, also in the past. Then press Play.',
    run: 'The whole run',
    longer: 'Run longer',
    seed: (seed: number) => `Try seed ${seed}`,
  },
  ko: {
    about: '조작은 시계에 보이는 시점에 적용됩니다. 과거도 바꿀 수 있습니다. 조작한 뒤 재생을 누르세요.',
    run: '실행 전체',
    longer: '더 오래 실행',
    seed: (seed: number) => `시드 ${seed} 실행`,
  },
});

export function Acting({ experiment }: { experiment: Experiment }) {
  const { choices, endsAt, setup } = experiment.run.value;
  const seed = choices.seed + 1;
  return (
    <>
      <p class="quiet">{words().about}</p>
      <Faults experiment={experiment} />
      <Requests experiment={experiment} />
      {setup.strategy === 'leaderless' && <QuorumPanel experiment={experiment} />}
      <section class="lab-tools">
        <h2>{words().run}</h2>
        <div class="lab-fields">
          {(['heal', 'leave'] as const).map((kind) => (
            <button key={kind} type="button" onClick={() => experiment.act({ kind })}>
              {verbs()[kind]}
            </button>
          ))}
        </div>
        <div class="lab-fields">
          <button type="button" disabled={endsAt >= limits.time} onClick={() => experiment.extend()}>
            {words().longer}
          </button>
          <button type="button" onClick={() => location.assign(experiment.freshHash({ seed }))}>
            {words().seed(seed)}
          </button>
        </div>
      </section>
      {choices.actions.length > 0 && <Deeds experiment={experiment} />}
    </>
  );
}
