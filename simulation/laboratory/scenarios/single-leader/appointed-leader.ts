import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import { elected, firstWrite, singleLeaderStory } from './opening.ts';

const quiz: QuizWords = {
  right: 1,
  en: {
    text: 'Two healthy nodes are left. When does one of them lead?',
    options: ['After the election timeout', 'When the operator promotes one', 'Never'],
    answer:
      'When the operator promotes one. A majority must still agree, but neither follower starts an election by itself.',
  },
  ko: {
    text: '멀쩡한 노드가 둘 남았습니다. 새 리더는 언제 나올까요?',
    options: ['선거 타임아웃이 지나면', '운영자가 승격시키면', '영영 나오지 않는다'],
    answer:
      '운영자가 승격시켜야 나옵니다. 그때도 과반수의 동의는 필요하지만, 팔로워가 스스로 선거를 시작하지는 않습니다.',
  },
};

function* script(run: ScenarioDirector): ScriptSteps {
  run.chapter({
    en: [
      'A person chooses the leader',
      'In this cluster the leader is appointed. The operator promotes n1, and a majority confirms it.',
    ],
    ko: [
      '리더를 사람이 정합니다',
      '이 클러스터는 리더를 임명합니다. 운영자가 n1 노드를 승격시키고 과반수가 이를 승인합니다.',
    ],
    after: [
      { did: 'promote', node: 'n1' },
      { arrived: 'vote_granted', to: 'n1' },
      { node: 'n1', role: 'leader' },
    ],
  });
  yield* run.rest();
  run.act({ kind: 'promote', node: 'n1' });
  yield* elected(run);
  yield* run.rest();
  yield* firstWrite(run, 'n1');
  run.act({ kind: 'kill', node: 'n1' });
  run.chapter(
    {
      en: ['Three in the morning', 'The leader dies, and the operator is asleep.'],
      ko: ['새벽 세 시', '리더가 죽었습니다. 운영자는 자고 있습니다.'],
      now: [{ node: 'n1', status: 'down' }],
    },
    quiz,
  );
  yield* run.rest();
  yield* run.write('jiyeong', 'n2', 'Jeju');
  run.chapter({
    en: [
      'Nothing happens',
      'Jiyeong’s write waited three seconds for a leader, and was refused. That was time for several elections, but nobody has asked for a vote.',
    ],
    ko: [
      '아무 일도 일어나지 않습니다',
      '지영의 쓰기는 리더를 3초 기다리다 거절되었습니다. 선거를 몇 번은 치렀을 시간이지만 아무도 표를 요청하지 않았습니다.',
    ],
    before: [{ told: 'jiyeong', outcome: 'refused', ms: (ms) => ms >= 3_000 }, { never: { role: 'candidate' } }],
  });
  yield* run.rest();
  run.act({ kind: 'promote', node: 'n2' });
  yield* elected(run, ['n2']);
  yield* run.write('jiyeong', 'n2', 'Jeju');
  run.chapter({
    en: [
      'The operator wakes up',
      'The operator promoted n2, n3 agreed, and Jiyeong saved “Jeju”. With manual failover a short hiccup never moves the lead, but a real outage lasts until somebody acts.',
    ],
    ko: [
      '운영자가 일어났습니다',
      '운영자가 n2 노드를 승격시키고 n3 노드가 동의하자 지영의 ‘제주’가 저장되었습니다. 수동 장애 조치에서는 잠깐의 끊김으로 리더가 바뀌지 않습니다. 대신 진짜 장애는 사람이 나설 때까지 이어집니다.',
    ],
    before: [
      { did: 'promote', node: 'n2' },
      { arrived: 'vote_granted', from: 'n3', to: 'n2' },
      { told: 'jiyeong', outcome: 'ok', values: ['Jeju'] },
    ],
  });
}

export const stories = [singleLeaderStory(script, { settings: { ack: 'semi-sync', isAppointed: true } })];
