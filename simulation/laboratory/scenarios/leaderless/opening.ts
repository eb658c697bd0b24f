/** The setup and the first steps that stories without a leader share. */

import { counting, each } from '../../claims.ts';
import type { ScenarioDirector, ScenarioScript, ScriptSteps } from '../../engine/director.ts';
import { storyOf } from '../../engine/play.ts';
import { wordFor } from '../../names.ts';
import type { ScenarioStory } from '../../run.ts';
import type { LabSetup } from '../../setup.ts';
import { LeaderlessStage } from '../../stages/leaderless/stage.ts';
import { oneRegion } from '../places.ts';

/** By default quorums are strict, and no anti-entropy runs beside the story. */
export function leaderlessStory(script: ScenarioScript, setup?: Partial<LabSetup>): ScenarioStory {
  const settings = { preset: 'voldemort', quorum: { n: 3, r: 2, w: 2 }, ...setup?.settings } as const;
  return storyOf(
    LeaderlessStage,
    { strategy: 'leaderless', places: oneRegion(3), document: 'cart', ...setup, settings },
    script,
  );
}

/** Minsu writes a value, and all replicas get it. Returns the milliseconds until his answer. */
export function* stored(run: ScenarioDirector, value: string): ScriptSteps<number> {
  const word = wordFor(value);
  const replicas = run.nodes.filter((name) => run.state(name).role === 'replica');
  run.chapter({
    en: [
      'Nobody leads',
      `Minsu writes “${word.en}”. The node that he happens to ask is his coordinator: it writes to all three replicas (N = 3), and says “saved” when two have the value (W = 2).`,
    ],
    ko: [
      '리더가 없습니다',
      `민수가 쓰는 값은 ‘${word.ko}’입니다. 요청을 받은 노드가 코디네이터가 되어 복제본 셋 모두에 쓰고(N = 3), 둘이 기록하면 저장되었다고 답합니다(W = 2).`,
    ],
    after: [
      [
        { told: 'minsu', outcome: 'ok', values: [value], copies: counting(2) },
        ...each(replicas, { values: (values) => values.includes(value) }),
      ],
    ],
  });
  yield* run.rest();
  const { ms } = yield* run.write('minsu', 'n1', value);
  yield* run.spread(value, replicas);
  yield* run.rest();
  return ms;
}

/** n3 is down while version 7 replaces version 6, and starts again. */
export function* missedWrite(run: ScenarioDirector): ScriptSteps {
  yield* stored(run, 'v6');
  run.act({ kind: 'kill', node: 'n3' });
  run.chapter({
    en: [
      'A replica misses a write',
      'n3 is down when Minsu uploads version 7 of his photo. Two confirmations are enough. Hints are switched off here, so no node keeps the write for n3.',
    ],
    ko: [
      '복제본 하나가 쓰기를 놓칩니다',
      'n3 노드가 꺼진 사이에 민수가 사진을 버전 7로 바꿉니다. 확인은 둘이면 충분합니다. 여기서는 힌트를 꺼 두어서, 나중에 전해 주려고 쓰기를 맡아 두는 노드도 없습니다.',
    ],
    now: [{ node: 'n3', status: 'down' }],
    after: [{ told: 'minsu', outcome: 'ok', values: ['v7'], copies: ['n1', 'n2'] }, { never: { kept: ['v7'] } }],
  });
  yield* run.write('minsu', 'n1', 'v7');
  yield* run.rest();
  run.act({ kind: 'restart', node: 'n3' });
}
