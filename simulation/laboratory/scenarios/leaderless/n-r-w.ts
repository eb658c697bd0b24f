import { counting, each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import type { ScenarioStory } from '../../run.ts';
import { surveyOf } from '../../stages/leaderless/survey.ts';
import { oneRegion } from '../places.ts';
import { leaderlessStory } from './opening.ts';

const quiz: QuizWords = {
  right: 1,
  en: {
    text: 'With N = 5 and W = 2, what is the smallest R that is sure to find the write?',
    options: ['3', '4', '5'],
    answer:
      '4. Three replicas may lack the write, so a read must ask one more. In general R + W > N makes every read share a replica with every acknowledged write.',
  },
  ko: {
    text: 'N = 5, W = 2일 때 이 쓰기를 반드시 찾는 가장 작은 R은 얼마일까요?',
    options: ['3', '4', '5'],
    answer:
      '4입니다. 쓰기를 받지 못한 복제본이 셋까지 있을 수 있으니 그보다 하나 더 물어야 합니다. R + W > N이면 읽는 복제본과 쓴 복제본이 반드시 겹칩니다.',
  },
};

function* script(run: ScenarioDirector): ScriptSteps {
  run.chapter({
    en: [
      'Three numbers',
      'Five replicas hold the photo (N = 5). A write waits for two of them (W = 2), and a read asks only one (R = 1).',
    ],
    ko: [
      '숫자 세 개',
      '복제본 다섯이 사진을 보관합니다(N = 5). 쓰기는 그중 둘을 기다리고(W = 2), 읽기는 하나에만 묻습니다(R = 1).',
    ],
    after: [[{ told: 'minsu', copies: counting(2) }, ...each(run.nodes, { values: ['v6'] })]],
  });
  yield* run.rest();
  yield* run.write('minsu', 'n1', 'v6');
  yield* run.rest();
  for (const to of ['n3', 'n4', 'n5']) run.act({ kind: 'cut', from: 'n1', to });
  yield* run.write('minsu', 'n1', 'v7');
  run.act({ kind: 'heal' });
  run.chapter({
    en: [
      'Saved on two of five',
      'Three lines dropped out for a moment, so version 7 is only on n1 and n2. That meets W = 2, and Minsu heard “saved”.',
    ],
    ko: [
      '다섯 중 둘에 저장되었습니다',
      '연결 세 개가 잠깐 끊겨서 버전 7은 n1, n2 노드에만 있습니다. 그래도 W = 2를 채웠으므로 민수는 “저장됨”을 받았습니다.',
    ],
    before: [{ told: 'minsu', outcome: 'ok', values: ['v7'], copies: ['n1', 'n2'] }],
    now: each(['n3', 'n4', 'n5'], { values: ['v6'] }),
  });
  yield* run.rest();
  yield* run.read('jiyeong', 'n5');
  run.chapter(
    {
      en: [
        'A stale read',
        'Jiyeong asked n5 after that, and got version 6. No promise was broken: the one replica that she read is not among the two that have the write.',
      ],
      ko: [
        '오래된 값을 읽었습니다',
        '그 뒤에 n5 노드에 물은 지영은 버전 6을 받았습니다. 고장이 아닙니다. 지영이 읽은 복제본 하나가 민수가 쓴 복제본 둘과 겹치지 않았을 뿐입니다.',
      ],
      before: [{ told: 'jiyeong', values: ['v6'], copies: ['n5'] }],
    },
    quiz,
  );
  yield* run.rest();
  if (!run.hasPersonDone('quorum')) run.act({ kind: 'quorum', n: 5, r: 4, w: 2 });
  yield* run.read('jiyeong', 'n5');
  run.chapter({
    en: [
      'The quorums overlap',
      'With R = 4 she gets version 7. Move the sliders and watch 2,000 reads: with a strict quorum and R + W > N, none misses an acknowledged write. The price is waiting.',
    ],
    ko: [
      '정족수가 겹칩니다',
      'R = 4로 읽으니 버전 7이 나옵니다. 슬라이더를 움직이며 읽기 2,000번의 결과를 보세요. 엄격한 정족수에서 R + W > N이면 저장이 확인된 쓰기를 놓치는 일이 없습니다. 대신 더 오래 기다립니다.',
    ],
    before: [{ told: 'jiyeong', values: ['v7'], copies: counting(4) }],
  });
}

const story = leaderlessStory(script, {
  places: oneRegion(5),
  document: 'photo',
  settings: { quorum: { n: 5, r: 1, w: 2 }, hasHints: false },
});

export const stories: readonly ScenarioStory[] = [
  { ...story, survey: (quorum, seed) => surveyOf(story.setup, quorum, seed) },
];
