import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import { leaderlessStory, stored } from './opening.ts';

const quiz: QuizWords = {
  right: 0,
  en: {
    text: 'Minsu turns to n2. How long must he wait before it takes writes?',
    options: ['Not at all', 'Until the failure is detected', 'Until an election ends'],
    answer: 'Not at all. n1 had no special role that another node must take over. Any two replicas make W = 2.',
  },
  ko: {
    text: '민수가 n2 노드로 옮겨 갑니다. 다시 쓰려면 얼마나 기다려야 할까요?',
    options: ['기다릴 필요가 없다', '장애가 감지될 때까지', '선거가 끝날 때까지'],
    answer:
      '기다릴 필요가 없습니다. n1 노드에게서 넘겨받을 역할이 없기 때문입니다. 어느 복제본이든 둘이면 W = 2를 채웁니다.',
  },
};

function* script(run: ScenarioDirector): ScriptSteps {
  const before = yield* stored(run, 'Bread');
  run.act({ kind: 'kill', node: 'n1' });
  run.chapter(
    {
      en: ['The coordinator dies', `That write took ${before} ms. Now n1 dies, the very node that coordinated it.`],
      ko: [
        '코디네이터가 죽습니다',
        `방금 쓰기는 ${before}ms가 걸렸습니다. 그런데 그 쓰기를 맡았던 n1 노드가 죽습니다.`,
      ],
      before: [{ told: 'minsu', by: 'n1' }],
      now: [{ node: 'n1', status: 'down' }],
    },
    quiz,
  );
  yield* run.rest(1);
  const { ms } = yield* run.write('minsu', 'n2', 'Milk');
  run.chapter({
    en: [
      'No pause',
      `“Milk” was saved in ${ms} ms. n2 did not even know of the failure: it wrote to all replicas, and two were enough.`,
    ],
    ko: [
      '멈추지 않습니다',
      `‘우유’는 ${ms}ms 만에 저장되었습니다. n2 노드는 장애가 난 줄도 몰랐습니다. 모든 복제본에 썼고, 둘이 기록했으니 그것으로 충분했습니다.`,
    ],
    before: [
      { lost: 'join', from: 'n2', to: 'n1' },
      {
        told: 'minsu',
        outcome: 'ok',
        values: ['Milk'],
        copies: ['n2', 'n3'],
        ms: (took) => took < before * 1.5,
      },
    ],
  });
  yield () => run.state('n2').kept.length > 0;
  run.chapter({
    en: [
      'A parcel for the neighbour',
      'n1 never confirmed, so n2 keeps the write for it. Such a parcel is called a hint.',
    ],
    ko: [
      '이웃의 택배를 맡아 둡니다',
      'n1 노드가 끝내 답하지 않자 n2 노드가 그 몫의 쓰기를 맡아 둡니다. 이렇게 맡아 둔 쓰기를 힌트라고 합니다.',
    ],
    now: [{ node: 'n2', kept: ['Milk'] }],
  });
  yield* run.rest();
  run.act({ kind: 'restart', node: 'n1' });
  yield* run.spread('Milk');
  yield () => run.state('n2').kept.length === 0;
  run.chapter({
    en: [
      'Delivered',
      'n1 is back, and n2 has delivered the write. This is hinted handoff. A node died and returned, and nobody held an election.',
    ],
    ko: [
      '전달 완료',
      'n1 노드가 돌아오자 n2 노드가 맡아 둔 쓰기를 전했습니다. 이것이 힌티드 핸드오프입니다. 노드가 죽었다 살아나는 동안 선거는 한 번도 없었습니다.',
    ],
    before: [{ arrived: 'hint', from: 'n2', to: 'n1' }],
    now: [
      { node: 'n1', values: ['Milk'] },
      { node: 'n2', kept: [] },
    ],
  });
}

export const stories = [leaderlessStory(script)];
