import { each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import { opening, singleLeaderStory } from './opening.ts';

const quiz: QuizWords = {
  right: 1,
  en: {
    text: 'Jiyeong reloads, and her request reaches the other follower. What does she see?',
    options: ['1:0 again', '0:0', 'An error'],
    answer:
      '0:0. Each follower only moves forward, but a reader who changes followers can go back in time. A session prevents that.',
  },
  ko: {
    text: '지영이 새로 고침을 했더니 요청이 다른 팔로워로 갑니다. 무엇이 보일까요?',
    options: ['그대로 1:0', '0:0', '오류'],
    answer:
      '0:0입니다. 팔로워는 저마다 앞으로만 가지만, 팔로워를 옮겨 가며 읽는 사람은 과거로 돌아갈 수 있습니다. 세션을 쓰면 막을 수 있습니다.',
  },
};

function* script(run: ScenarioDirector): ScriptSteps {
  const [leader, ahead, behind] = yield* opening(run);
  yield* run.write('minsu', leader, '0:0');
  yield* run.spread('0:0');
  run.act({ kind: 'cut', from: leader, to: behind });
  run.chapter({
    en: [
      'A follower falls behind',
      `Minsu reports a football match, and the score is 0:0. Just before the first goal, the line between the leader and ${behind} drops out.`,
    ],
    ko: [
      '팔로워 하나가 뒤처집니다',
      `민수가 축구 경기를 중계합니다. 점수는 0:0입니다. 첫 골이 터지기 직전에 리더와 ${behind} 노드 사이의 연결이 잠깐 끊깁니다.`,
    ],
    now: each(run.nodes, { values: ['0:0'] }),
    after: [{ lost: 'append_request', to: behind, values: ['1:0'] }],
  });
  yield* run.write('minsu', leader, '1:0');
  yield* run.spread('1:0', [ahead]);
  yield* run.read('jiyeong', ahead, { consistency: 'eventual' });
  run.chapter(
    {
      en: [
        'Goal!',
        `Jiyeong reads 1:0 from ${ahead} and cheers. She asks only for eventual consistency: a node answers with whatever it has.`,
      ],
      ko: [
        '골!',
        `지영이 ${ahead} 노드에서 1:0을 읽고 환호합니다. 최종적 일관성만 요구하는 읽기여서, 노드는 지금 가진 값을 그대로 답합니다.`,
      ],
      before: [{ told: 'jiyeong', by: ahead, values: ['1:0'] }],
    },
    quiz,
  );
  yield* run.rest(10);
  yield* run.read('jiyeong', behind, { consistency: 'eventual' });
  run.chapter({
    en: [
      'Was the goal disallowed?',
      `No, ${behind} has just not heard of it. Jiyeong asks again, with a session: her request names the newest log position that she has seen.`,
    ],
    ko: [
      '골이 취소되었나요?',
      `아닙니다. ${behind} 노드가 아직 소식을 못 들었을 뿐입니다. 지영이 이번에는 세션을 써서 묻습니다. 지금까지 본 가장 최신의 로그 위치를 요청에 담아 보냅니다.`,
    ],
    before: [{ told: 'jiyeong', by: behind, values: ['0:0'] }],
    now: [{ node: behind, log: '0:0' }],
  });
  const asked = run.act({ kind: 'read', client: 'jiyeong', node: behind, consistency: 'session' });
  yield* run.rest(30);
  run.act({ kind: 'mend', from: leader, to: behind });
  const { ms } = yield* run.answer(asked);
  run.chapter({
    en: [
      'A session never goes back',
      `${behind} held the answer until the line was back and it had caught up. After ${ms} ms Jiyeong got 1:0. This guarantee is called monotonic reads. Always asking the same follower would give it, too.`,
    ],
    ko: [
      '세션은 뒤로 가지 않습니다',
      `${behind} 노드는 연결이 돌아와 그 위치를 따라잡을 때까지 답을 미뤘습니다. 지영은 ${ms}ms 뒤에 1:0을 받았습니다. 이 보장을 단조 읽기라고 합니다. 늘 같은 팔로워에게 물어도 같은 보장을 얻습니다.`,
    ],
    before: [
      { arrived: 'read', to: behind },
      { did: 'mend' },
      { node: behind, committed: '0:0 1:0' },
      { told: 'jiyeong', by: behind, values: ['1:0'] },
    ],
  });
}

export const stories = [singleLeaderStory(script, { document: 'score' })];
