import { each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import { firstWrite, opening, singleLeaderStory } from './opening.ts';

const quiz: QuizWords = {
  right: 2,
  en: {
    text: 'Who accepts writes until there is a new leader?',
    options: ['Either follower', 'The follower with the longest log', 'Nobody'],
    answer:
      'Nobody. Only a leader may give a write its place in the log. A request has to wait for the election, or fail.',
  },
  ko: {
    text: '새 리더가 나올 때까지 쓰기는 누가 처리할까요?',
    options: ['아무 팔로워나', '로그가 가장 긴 팔로워', '아무도 못 한다'],
    answer:
      '아무도 못 합니다. 쓰기의 순서는 리더만 정할 수 있습니다. 요청은 선거가 끝나기를 기다리거나 실패할 수밖에 없습니다.',
  },
};

function* script(run: ScenarioDirector): ScriptSteps {
  const [old, ...others] = yield* opening(run);
  yield* firstWrite(run, old);
  run.act({ kind: 'kill', node: old });
  run.chapter(
    {
      en: [
        'The leader dies',
        `${old} is gone. The followers can only suspect that: a connection closes, or no heartbeat comes before their timeout.`,
      ],
      ko: [
        '리더가 죽습니다',
        `${old} 노드가 죽었습니다. 팔로워는 연결이 닫히거나 타임아웃이 지나도록 하트비트가 오지 않는 것을 보고 이를 짐작할 뿐입니다.`,
      ],
      now: [{ node: old, status: 'down' }],
      after: [{ never: { role: 'leader' } }],
    },
    quiz,
  );
  const candidate = yield* run.first(others, ({ role }) => role === 'candidate');
  run.chapter({
    en: [
      'A follower steps forward',
      `${candidate} gives up on the leader and asks for support. Just then Jiyeong sends it “Jeju”. Her write enters no log yet.`,
    ],
    ko: [
      '팔로워가 후보로 나섭니다',
      `리더를 잃은 ${candidate} 노드가 지지를 구합니다. 하필 이때 지영이 ‘제주’를 보냅니다. 이 쓰기는 아직 어느 로그에도 들어가지 못합니다.`,
    ],
    now: [{ node: candidate, role: 'candidate' }],
    after: [{ arrived: 'write', to: candidate, values: ['Jeju'] }, { never: { log: 'Seoul Jeju' } }],
  });
  const asked = run.act({ kind: 'write', client: 'jiyeong', node: candidate, value: 'Jeju' });
  const leader = yield* run.first(others, ({ role }) => role === 'leader');
  const { epoch } = run.state(leader);
  run.chapter({
    en: [
      'A new epoch begins',
      `${leader} has two votes and leads epoch ${epoch}. No node votes for a log that is behind its own, so the winner is sure to have the committed “Seoul”.`,
    ],
    ko: [
      '새 에포크가 열립니다',
      `${leader} 노드가 두 표를 얻어 에포크 ${epoch}의 리더가 됩니다. 자기보다 로그가 뒤처진 후보에게는 아무도 표를 주지 않으므로, 새 리더에게는 커밋된 ‘서울’이 반드시 있습니다.`,
    ],
    before: [{ arrived: 'vote_granted', to: leader }],
    now: [
      { node: leader, role: 'leader', epoch: (now) => now > run.state(old).epoch! },
      ...each(others, { log: 'Seoul' }),
    ],
  });
  const { ms } = yield* run.answer(asked);
  run.chapter({
    en: [
      'Writes go on',
      `Jiyeong waited ${ms} ms and got “saved”. That was a failover: notice the failure, choose a leader, and send the writes there.`,
    ],
    ko: [
      '쓰기가 다시 이어집니다',
      `지영은 ${ms}ms를 기다린 끝에 “저장됨”을 받았습니다. 장애를 알아채고, 새 리더를 뽑고, 쓰기를 그쪽으로 돌리는 이 과정이 장애 조치입니다.`,
    ],
    before: [{ told: 'jiyeong', outcome: 'ok', copies: others }],
  });
}

export const stories = [singleLeaderStory(script)];
