import { each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import { firstWrite, opening, singleLeaderStory } from './opening.ts';

const quiz: QuizWords = {
  right: 2,
  en: {
    text: 'The follower is about to start again. What does the leader send it?',
    options: ['The whole log', 'Only the last value, “Jeju”', 'The two entries that it missed'],
    answer: 'The two missed entries, in order. The log on its disk says exactly where the follower stopped.',
  },
  ko: {
    text: '팔로워가 곧 다시 켜집니다. 리더는 무엇을 보낼까요?',
    options: ['로그 전체', '마지막 값인 ‘제주’만', '놓친 항목 두 개'],
    answer: '놓친 두 항목을 순서대로 보냅니다. 디스크에 남은 로그를 보면 어디서 멈췄는지 정확히 알 수 있기 때문입니다.',
  },
};

function* script(run: ScenarioDirector): ScriptSteps {
  const [leader, , away] = yield* opening(run);
  yield* firstWrite(run, leader);
  run.act({ kind: 'kill', node: away });
  run.chapter({
    en: [
      'A follower goes down',
      `${away} stops with “Seoul” on its disk. The other two are a majority, so the planning goes on.`,
    ],
    ko: [
      '팔로워가 꺼집니다',
      `${away} 노드가 디스크에 ‘서울’까지 적어 둔 채 꺼집니다. 남은 둘이 과반수여서 여행 계획은 계속됩니다.`,
    ],
    now: [{ node: away, status: 'down', log: 'Seoul' }],
  });
  yield* run.write('minsu', leader, 'Busan');
  yield* run.write('jiyeong', leader, 'Jeju');
  yield* run.rest();
  run.chapter(
    {
      en: [
        'Two entries behind',
        `Minsu wrote “Busan”, then Jiyeong wrote “Jeju”. Compare the logs: ${away} knows of neither.`,
      ],
      ko: [
        '두 항목 뒤처졌습니다',
        `민수가 ‘부산’을, 이어서 지영이 ‘제주’를 썼습니다. 로그를 비교해 보세요. ${away} 노드는 둘 다 모릅니다.`,
      ],
      before: [
        { told: 'minsu', outcome: 'ok', values: ['Busan'] },
        { told: 'jiyeong', outcome: 'ok', values: ['Jeju'] },
      ],
      now: [{ node: away, log: 'Seoul' }],
    },
    quiz,
  );
  yield* run.rest();
  run.act({ kind: 'restart', node: away });
  run.chapter({
    en: [
      'Where did you stop?',
      `${away} reads its own log from disk. Then the leader and the follower find the last entry on which they agree.`,
    ],
    ko: [
      '어디까지 받았나요?',
      `${away} 노드가 디스크에서 자기 로그를 읽어 들입니다. 그런 다음 리더와 함께 두 로그가 일치하는 마지막 항목을 찾습니다.`,
    ],
    now: [{ node: away, status: 'up', log: 'Seoul' }],
    after: [{ arrived: 'append_rejected', from: away, to: leader }],
  });
  yield* run.spread('Jeju');
  run.chapter({
    en: [
      'Three equal logs',
      '“Busan” and “Jeju” travelled, and “Seoul” did not. This is catch-up recovery. It works as long as the leader still keeps those entries.',
    ],
    ko: [
      '세 로그가 같아졌습니다',
      '‘부산’과 ‘제주’만 보냈고 ‘서울’은 다시 보내지 않았습니다. 이것이 따라잡기 복구입니다. 리더가 그 항목들을 아직 보관하고 있으면 쓸 수 있는 방법입니다.',
    ],
    before: [
      { arrived: 'append_request', to: away, values: ['Busan', 'Jeju'] },
      { never: { to: away, values: (values) => values.includes('Seoul') } },
    ],
    now: each(run.nodes, { log: 'Seoul Busan Jeju' }),
  });
}

export const stories = [singleLeaderStory(script)];
