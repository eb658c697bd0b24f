import type { QuizWords, ScenarioDirector, ScriptSteps } from '../engine/director.ts';
import type { BilingualText, ScenarioStory } from '../run.ts';
import { leaderlessStory } from './leaderless/opening.ts';
import { opening, singleLeaderStory } from './single-leader/opening.ts';
import { strategyLabels } from './strategy-labels.ts';

const [riddle, solution] = ['Who am I?', 'An echo'];

function quizWith(right: number, answer: BilingualText): QuizWords {
  return {
    right,
    en: {
      text: 'Can Jiyeong see the solution there without the riddle?',
      options: ['Yes', 'No'],
      answer: answer.en,
    },
    ko: {
      text: '지영이 그 노드에서 수수께끼 없이 정답만 보게 될 수 있을까요?',
      options: ['그럴 수 있다', '그럴 수 없다'],
      answer: answer.ko,
    },
  };
}

/** The same incident in both strategies: one node misses the first of two writes. */
function* missFirst(run: ScenarioDirector, line: { from: string; to: string }, quiz: QuizWords): ScriptSteps {
  const { from, to } = line;
  run.act({ kind: 'cut', from, to });
  run.chapter({
    en: [
      'First the riddle',
      `Minsu posts a riddle, and will post its solution as a second document. The line from ${from} to ${to} drops out for a moment.`,
    ],
    ko: [
      '먼저 수수께끼',
      `민수가 수수께끼를 올립니다. 정답은 다른 문서로 올릴 참입니다. ${from}, ${to} 노드 사이의 연결이 잠깐 끊깁니다.`,
    ],
    after: [
      { lost: () => true, to, values: [riddle] },
      { told: 'minsu', outcome: 'ok', values: [riddle] },
    ],
  });
  yield* run.write('minsu', from, riddle);
  run.act({ kind: 'mend', from, to });
  run.chapter(
    {
      en: [
        'Then the solution',
        `The riddle is saved, but ${to} missed it. The line is back, and Minsu posts the solution. Jiyeong reads from ${to} alone.`,
      ],
      ko: [
        '그다음 정답',
        `수수께끼는 저장되었지만 ${to} 노드는 받지 못했습니다. 연결이 돌아오고 민수가 정답을 올립니다. 지영은 ${to} 노드에서만 읽습니다.`,
      ],
      now: [{ node: to, values: [] }],
      after: [{ told: 'minsu', outcome: 'ok', values: [solution] }],
    },
    quiz,
  );
  yield* run.write('minsu', from, solution, { document: 'solution' });
  yield* run.spread(solution, [to], 'solution');
  yield* run.read('jiyeong', to, { document: 'solution', consistency: 'eventual' });
  yield* run.read('jiyeong', to, { consistency: 'eventual' });
}

function* withoutLeader(run: ScenarioDirector): ScriptSteps {
  yield* missFirst(
    run,
    { from: 'n1', to: 'n3' },
    quizWith(0, {
      en: 'Yes. Without a leader each document travels by itself, and nothing records that one write followed the other.',
      ko: '그럴 수 있습니다. 리더가 없으면 문서는 저마다 따로 복제되고, 어느 쓰기가 먼저였는지는 어디에도 적히지 않습니다.',
    }),
  );
  run.chapter({
    en: [
      'A solution to nothing',
      'Jiyeong found the solution, looked for the riddle, and got nothing. She sees an effect without its cause.',
    ],
    ko: ['문제 없는 정답', '정답을 본 지영이 수수께끼를 찾았지만 아무것도 없습니다. 원인은 없고 결과만 보입니다.'],
    before: [
      { told: 'jiyeong', values: [solution] },
      { told: 'jiyeong', outcome: 'ok', values: [] },
    ],
    now: [{ node: 'n3', values: [solution] }],
  });
  yield* run.spread(riddle);
  run.chapter({
    en: [
      'The riddle comes late',
      'A hint brought the riddle at last. The replicas are equal again, but n3 got the writes in the wrong order.',
    ],
    ko: [
      '뒤늦게 온 수수께끼',
      '수수께끼는 힌트로 뒤늦게 도착했습니다. 복제본은 다시 같아졌지만, n3 노드는 두 쓰기를 거꾸로 받았습니다.',
    ],
    before: [{ arrived: 'hint', to: 'n3', values: [riddle] }],
    now: [{ node: 'n3', values: [riddle, solution] }],
  });
}

function* withOneLeader(run: ScenarioDirector): ScriptSteps {
  const [leader, , behind] = yield* opening(run);
  yield* missFirst(
    run,
    { from: leader, to: behind },
    quizWith(1, {
      en: 'No. A follower takes an entry only if it has all entries before it. It may lag, but it always shows a beginning of the log.',
      ko: '그럴 수 없습니다. 팔로워는 앞의 항목을 모두 가지고 있어야만 다음 항목을 받습니다. 뒤처질 수는 있어도 늘 로그의 앞부분을 빠짐없이 보여 줍니다.',
    }),
  );
  run.chapter({
    en: [
      'A log has no gaps',
      `${behind} rejected the solution, because it lacked the entry before. The leader sent both in order, and Jiyeong found both. This guarantee is called consistent prefix reads.`,
    ],
    ko: [
      '로그에는 빈틈이 없습니다',
      `${behind} 노드는 바로 앞의 항목이 없어서 정답을 받지 않았습니다. 리더가 둘을 순서대로 다시 보냈고, 지영은 둘 다 찾았습니다. 이 보장을 일관된 순서로 읽기라고 합니다.`,
    ],
    before: [
      { arrived: 'append_request', to: behind, values: [solution] },
      { sent: 'append_rejected', from: behind },
      { node: behind, log: `${riddle} ${solution}` },
      { told: 'jiyeong', values: [solution] },
      { told: 'jiyeong', values: [riddle] },
      { never: { node: behind, values: [solution] } },
    ],
  });
}

export const stories = [
  leaderlessStory(withoutLeader, { document: 'riddle', settings: { quorum: { n: 3, r: 1, w: 2 } } }),
  singleLeaderStory(withOneLeader, { document: 'riddle' }),
].map((story): ScenarioStory => ({ ...story, label: strategyLabels[story.setup.strategy] }));
