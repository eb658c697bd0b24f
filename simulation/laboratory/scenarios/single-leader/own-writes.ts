import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import { opening, singleLeaderStory } from './opening.ts';

const quiz: QuizWords = {
  right: 0,
  en: {
    text: 'Minsu reloads the page, and his read goes to the slow follower. What does he see?',
    options: ['“Seoul”, the old value', '“Busan”, which he wrote', 'An error'],
    answer:
      '“Seoul”. His write is safe on a majority, but this follower does not show it yet. A read in a session would have waited.',
  },
  ko: {
    text: '민수가 새로 고침을 하자 읽기가 느린 팔로워로 갑니다. 무엇이 보일까요?',
    options: ['이전 값인 ‘서울’', '자기가 쓴 ‘부산’', '오류'],
    answer:
      '‘서울’입니다. 쓰기는 과반수에 안전하게 기록되었지만 이 팔로워는 아직 보여 주지 못합니다. 세션으로 읽었다면 기다렸을 겁니다.',
  },
};

function* script(run: ScenarioDirector): ScriptSteps {
  const [leader, fast, slow] = yield* opening(run);
  yield* run.write('minsu', leader, 'Seoul');
  yield* run.spread('Seoul');
  run.act({ kind: 'slow', node: slow, ms: 100 });
  run.chapter({
    en: [
      'Write here, read there',
      `The app writes to the leader and reads from followers, to spread the load. ${slow} lags behind. Minsu changes the trip from “Seoul” to “Busan”.`,
    ],
    ko: [
      '쓰는 곳 따로, 읽는 곳 따로',
      `이 앱은 부하를 나누려고 리더에 쓰고 팔로워에서 읽습니다. ${slow} 노드는 복제가 늦습니다. 민수가 여행지를 ‘서울’에서 ‘부산’으로 바꿉니다.`,
    ],
    now: [{ node: leader, values: ['Seoul'] }],
    after: [{ did: 'write', node: leader, value: 'Busan' }],
  });
  yield* run.rest();
  yield* run.write('minsu', leader, 'Busan');
  run.chapter(
    {
      en: ['Saved', `“Busan” is on ${leader} and ${fast}, and Minsu has his answer.`],
      ko: ['저장되었습니다', `‘부산’은 ${leader}, ${fast} 노드에 기록되었고 민수는 답을 받았습니다.`],
      before: [{ told: 'minsu', outcome: 'ok', values: ['Busan'], copies: [leader, fast] }],
    },
    quiz,
  );
  yield* run.read('minsu', slow, { consistency: 'eventual' });
  run.chapter({
    en: [
      'Where is my change?',
      'Minsu sees “Seoul”, and thinks that his write was lost. He writes “Jeju” and reads again, now in a session: the read names the log position of his write.',
    ],
    ko: [
      '방금 고친 건 어디 갔죠?',
      '‘서울’을 본 민수는 자기 쓰기가 사라진 줄 압니다. 이번에는 ‘제주’를 쓰고 세션으로 읽습니다. 자기 쓰기의 로그 위치를 읽기 요청에 담아 보냅니다.',
    ],
    before: [{ told: 'minsu', by: slow, values: ['Seoul'] }],
    after: [
      { told: 'minsu', by: leader, values: ['Jeju'] },
      { did: 'read', node: slow },
    ],
  });
  yield* run.spread('Busan');
  yield* run.write('minsu', leader, 'Jeju');
  const { ms } = yield* run.read('minsu', slow, { consistency: 'session' });
  run.chapter({
    en: [
      'Reading your own writes',
      `${slow} held the read until it had reached that position. After ${ms} ms Minsu got “Jeju”. The guarantee covers his own writes, and promises nothing about those of others.`,
    ],
    ko: [
      '자신이 쓴 내용 읽기',
      `${slow} 노드는 그 위치를 따라잡을 때까지 답을 미뤘습니다. 민수는 ${ms}ms 뒤에 ‘제주’를 받았습니다. 이 보장은 자신의 쓰기에만 해당하며, 다른 사람의 쓰기에 대해서는 약속하지 않습니다.`,
    ],
    before: [
      { arrived: 'read', to: slow },
      { node: slow, committed: 'Seoul Busan Jeju' },
      { told: 'minsu', by: slow, values: ['Jeju'] },
    ],
  });
}

export const stories = [singleLeaderStory(script)];
