import { each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import { leaderlessStory, stored } from './opening.ts';

const quiz: QuizWords = {
  right: 2,
  en: {
    text: 'Which write will the replicas treat as the earlier one?',
    options: ['The one that reaches n2 first', 'The one with the earlier timestamp', 'Neither'],
    answer:
      'Neither. Writes are concurrent when neither was based on the other, whatever the clocks say. This database keeps both.',
  },
  ko: {
    text: '복제본들은 어느 쓰기를 먼저라고 볼까요?',
    options: ['n2 노드에 먼저 닿은 것', '타임스탬프가 더 이른 것', '어느 쪽도 아니다'],
    answer:
      '어느 쪽도 아닙니다. 서로를 모르고 한 쓰기는 시계와 상관없이 동시 쓰기입니다. 이 데이터베이스는 둘 다 보관합니다.',
  },
};

function* script(run: ScenarioDirector): ScriptSteps {
  yield* stored(run, 'Bread');
  run.act({ kind: 'write', client: 'minsu', node: 'n1', value: 'Milk' });
  run.act({ kind: 'write', client: 'jiyeong', node: 'n3', value: 'Eggs' });
  yield* run.spread('Milk', ['n1']);
  yield* run.spread('Eggs', ['n3']);
  run.chapter(
    {
      en: [
        'Two hands in one cart',
        'Minsu swaps the bread for milk, and Jiyeong swaps it for eggs. n1 saw the milk first, and n3 saw the eggs first.',
      ],
      ko: [
        '장바구니 하나에 손이 둘',
        '민수는 빵을 우유로, 지영은 빵을 달걀로 바꿉니다. n1 노드는 우유를, n3 노드는 달걀을 먼저 보았습니다.',
      ],
      now: [
        { node: 'n1', values: ['Milk'] },
        { node: 'n2', values: ['Bread'] },
        { node: 'n3', values: ['Eggs'] },
      ],
    },
    quiz,
  );
  yield* run.spread('Milk');
  yield* run.spread('Eggs');
  run.chapter({
    en: [
      'Siblings',
      'Both writes replace the bread, but neither replaces the other. Every replica keeps them side by side, as siblings.',
    ],
    ko: [
      '형제 값',
      '두 쓰기 모두 빵을 대체하지만 서로를 대체하지는 않습니다. 모든 복제본이 둘을 형제 값으로 나란히 보관합니다.',
    ],
    now: each(run.nodes, { values: ['Eggs', 'Milk'], parents: [0, 1, 1] }),
  });
  yield* run.rest();
  yield* run.write('minsu', 'n1', 'Tea');
  yield* run.spread('Tea');
  run.chapter({
    en: [
      'A write replaces what its author knew',
      'Minsu swapped his milk for tea. He knew of the milk, so that write happened before this one. He has never seen the eggs, so they stay. Each edge of the graph means “happened before”.',
    ],
    ko: [
      '쓰기는 알고 있던 값만 대체합니다',
      '민수가 우유를 차로 바꿨습니다. 우유를 알고 쓴 것이므로 우유가 먼저 일어난 쓰기입니다. 달걀은 본 적이 없으니 그대로 남습니다. 그래프의 선 하나하나가 이 ‘이전 발생’ 관계입니다.',
    ],
    now: each(run.nodes, { values: ['Eggs', 'Tea'], parents: [0, 1, 1, 1] }),
  });
  yield* run.rest();
  yield* run.read('jiyeong', 'n3');
  yield* run.write('jiyeong', 'n3', 'Tea+Eggs');
  yield* run.spread('Tea+Eggs');
  run.chapter({
    en: [
      'The branches join',
      'Jiyeong read both siblings and wrote their union, a revision with two parents. The graph does the job of a version vector: it tells a replica which values a write replaces, and which it must keep.',
    ],
    ko: [
      '가지가 합쳐집니다',
      '지영이 두 형제 값을 모두 읽고 합쳐서 썼습니다. 부모가 둘인 리비전입니다. 이 그래프는 버전 벡터와 같은 일을 합니다. 쓰기가 어떤 값을 대체하고 어떤 값을 남겨야 하는지 알려 줍니다.',
    ],
    before: [{ told: 'jiyeong', values: ['Eggs', 'Tea'] }],
    now: each(run.nodes, { values: ['Tea+Eggs'], parents: [0, 1, 1, 1, 2] }),
  });
}

export const stories = [leaderlessStory(script, { settings: { showsGraphs: true } })];
