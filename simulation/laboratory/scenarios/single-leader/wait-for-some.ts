import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import { opening, singleLeaderStory } from './opening.ts';

const quiz: QuizWords = {
  right: 0,
  en: {
    text: 'Which follower decides how long Minsu waits?',
    options: ['The faster one', 'The slower one', 'Both, by their average'],
    answer: 'The faster one. The leader and any one follower are a majority, so the first confirmation is enough.',
  },
  ko: {
    text: '민수가 기다리는 시간은 어느 팔로워가 정할까요?',
    options: ['빠른 쪽', '느린 쪽', '둘의 평균'],
    answer: '빠른 쪽입니다. 리더에 팔로워 하나만 더하면 과반수이므로 먼저 온 확인 하나로 충분합니다.',
  },
};

function* script(run: ScenarioDirector): ScriptSteps {
  const [leader, fast, slow] = yield* opening(run);
  run.act({ kind: 'slow', node: slow, ms: 120 });
  run.chapter(
    {
      en: [
        'One follower is slow',
        `Each message to or from ${slow} takes 120 ms longer. Replication is semi-synchronous: the leader waits for some followers, not for all. In Tercet it answers when a majority has the write on disk.`,
      ],
      ko: [
        '팔로워 하나가 느려집니다',
        `${slow} 노드를 오가는 메시지가 120ms씩 늦어집니다. 복제는 반동기식이어서 리더가 팔로워 중 일부만 기다립니다. Tercet에서는 과반수가 디스크에 기록하면 답합니다.`,
      ],
      after: [
        { arrived: 'append_accepted', from: fast },
        { sent: 'write_ok' },
        { never: { arrived: 'append_accepted', from: slow } },
      ],
    },
    quiz,
  );
  yield* run.rest();
  const some = yield* run.write('minsu', leader, 'Seoul');
  run.chapter({
    en: [
      'Two disks are enough',
      `Minsu had his answer after ${some.ms} ms. “Seoul” is on ${leader} and ${fast}, and has not even reached ${slow}. For comparison, Jiyeong will wait for all three.`,
    ],
    ko: [
      '디스크 둘이면 충분합니다',
      `민수는 ${some.ms}ms 만에 답을 받았습니다. ‘서울’은 ${leader}, ${fast} 노드에 있고 ${slow} 노드에는 아직 닿지도 않았습니다. 비교를 위해 지영은 셋 모두를 기다려 봅니다.`,
    ],
    before: [{ told: 'minsu', values: ['Seoul'], copies: [leader, fast] }],
    now: [{ node: slow, log: '' }],
  });
  yield* run.spread('Seoul');
  const all = yield* run.write('jiyeong', leader, 'Jeju', { ack: 'sync' });
  run.chapter({
    en: [
      'The price of the third disk',
      `Jiyeong waited ${all.ms} ms. A majority survives the loss of any one node without waiting for the slowest, so it is Tercet’s default.`,
    ],
    ko: [
      '세 번째 디스크의 대가',
      `지영은 ${all.ms}ms를 기다렸습니다. 과반수만 기다리면 가장 느린 노드에 발목 잡히지 않으면서 노드 하나를 잃어도 안전합니다. 그래서 Tercet의 기본값입니다.`,
    ],
    before: [{ told: 'jiyeong', copies: run.nodes, ms: (ms) => ms > 3 * some.ms }],
  });
}

export const stories = [singleLeaderStory(script)];
