import type { Director, QuestionWords, Waiting } from '../../engine/director.ts';
import { leaderlessStory, stored } from './opening.ts';

const question: QuestionWords = {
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

function* script(run: Director): Waiting {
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
    },
    question,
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
  });
  yield* run.rest();
  yield* run.read('minsu', 'n2');
  run.chapter({
    en: [
      'The reader gets both',
      'The database lost nothing, and leaves the decision to the application. A cart can take the union: milk and eggs. But a plain union brings back an item that only one person removed.',
    ],
    ko: [
      '읽으면 둘 다 나옵니다',
      '데이터베이스는 아무것도 잃지 않았고, 결정은 애플리케이션에 맡깁니다. 장바구니라면 둘을 합쳐 우유도 달걀도 사면 됩니다. 다만 그냥 합치기만 하면 한 사람만 뺀 물건이 되살아납니다.',
    ],
  });
}

export const stories = [leaderlessStory(script)];
