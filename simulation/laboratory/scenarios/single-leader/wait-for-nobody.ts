import { each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import { opening, singleLeaderStory } from './opening.ts';

const quiz: QuizWords = {
  right: 0,
  en: {
    text: 'When Minsu hears “saved”, how many disks are sure to have his write?',
    options: ['One', 'Two', 'Three'],
    answer:
      'One: the leader’s. If that disk is destroyed before a follower gets the write, an acknowledged write is gone.',
  },
  ko: {
    text: '민수가 “저장됨”을 듣는 순간, 그 값이 확실히 기록된 디스크는 몇 개일까요?',
    options: ['하나', '둘', '셋'],
    answer: '리더의 디스크 하나뿐입니다. 팔로워에게 전해지기 전에 그 디스크가 망가지면, 저장되었다던 값이 사라집니다.',
  },
};

function* script(run: ScenarioDirector): ScriptSteps {
  const [leader, ...followers] = yield* opening(run);
  run.chapter(
    {
      en: [
        'Minsu is in a hurry',
        `${leader} leads, and this database replicates asynchronously. Minsu is about to write “Seoul”.`,
      ],
      ko: [
        '민수는 마음이 급합니다',
        `리더는 ${leader} 노드이고, 이 데이터베이스는 비동기식으로 복제합니다. 민수가 곧 ‘서울’을 씁니다.`,
      ],
      now: [{ node: leader, role: 'leader' }],
      after: [{ did: 'write', value: 'Seoul' }],
    },
    quiz,
  );
  yield* run.rest();
  const { ms } = yield* run.write('minsu', leader, 'Seoul');
  run.chapter({
    en: [
      'The answer outruns the copies',
      `“Saved” came after only ${ms} ms. Look at the lines: the entry is still on its way to both followers.`,
    ],
    ko: [
      '응답이 복제보다 빠릅니다',
      `${ms}ms 만에 “저장됨”이 왔습니다. 연결선을 보세요. 로그 항목은 아직 두 팔로워에게 가는 중입니다.`,
    ],
    before: [
      followers.map((to) => ({ sent: 'append_request', to })),
      { told: 'minsu', outcome: 'ok', copies: [leader] },
    ],
    now: each(followers, { log: '' }),
  });
  yield* run.spread('Seoul');
  run.chapter({
    en: [
      'The followers catch up',
      'It went well, as it usually does. The gap is called replication lag, and nothing limits its length. “A leader cut off” shows a failure inside that gap.',
    ],
    ko: [
      '팔로워가 뒤따라옵니다',
      '대개 그렇듯 이번에도 무사했습니다. 이 틈을 복제 지연이라고 하며, 얼마나 길어질지는 보장이 없습니다. 그 사이에 장애가 나면 어떻게 되는지는 ‘끊긴 리더’에서 볼 수 있습니다.',
    ],
    now: each(run.nodes, { values: ['Seoul'] }),
  });
}

export const stories = [singleLeaderStory(script, { settings: { ack: 'async' } })];
