import { each } from '../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../engine/director.ts';
import { storyOf } from '../engine/play.ts';
import type { LabSetup } from '../setup.ts';
import { copySuffix, SwitchingStage } from '../stages/switching/stage.ts';
import { oneRegion } from './places.ts';
import { opening } from './single-leader/opening.ts';

const quiz: QuizWords = {
  right: 2,
  en: {
    text: 'The database is closed. What happens to the write of Jiyeong?',
    options: ['It is refused', 'It goes into the old database', 'It waits, and goes into the new one'],
    answer:
      'It waits at the gate of her node. In the old database it could come after the last changes were gathered, and would be lost.',
  },
  ko: {
    text: '데이터베이스가 닫혔습니다. 지영의 쓰기는 어떻게 될까요?',
    options: ['거절된다', '이전 데이터베이스에 기록된다', '기다렸다가 새 데이터베이스에 기록된다'],
    answer:
      '요청을 받은 노드에서 기다립니다. 이전 데이터베이스에 기록하면 마지막 변경을 모은 뒤에 들어가서 사라질 수 있기 때문입니다.',
  },
};

function committed(run: ScenarioDirector, node: string, command: string): ScriptSteps<string> {
  return run.first([node], ({ log = [] }) => log.some(({ isCommitted, value }) => isCommitted && value === command));
}

function* script(run: ScenarioDirector): ScriptSteps {
  const [leader, one, other] = yield* opening(run);
  run.chapter({
    en: [
      'Every node takes writes',
      'The trip is planned in a multi-leader database. The log of the cluster has a leader, but no write of this database goes through it. Minsu writes “Seoul” to a follower, which saves it by itself.',
    ],
    ko: [
      '어느 노드에나 쓸 수 있습니다',
      '여행 계획은 다중 리더 데이터베이스에 들어 있습니다. 클러스터 로그를 맡은 리더도 있지만, 이 데이터베이스의 쓰기는 그 로그를 거치지 않습니다. 민수가 팔로워에 ‘서울’이라고 쓰면 그 노드가 혼자 저장합니다.',
    ],
    after: [
      { told: 'minsu', by: one, values: ['Seoul'], copies: [one] },
      { never: { sent: 'append_request', values: ['Seoul'] } },
    ],
  });
  yield* run.write('minsu', one, 'Seoul');
  yield* run.spread('Seoul');
  yield* run.rest();
  run.chapter({
    en: [
      'An admin asks for one leader',
      `The app is to book seats, so its writes need one order. ${leader} logs “prepare”, and its replica becomes the base. The base gathers what the other nodes have, and these make a copy of it beside their replicas: trip${copySuffix}. Writes go on meanwhile: Minsu saves “Jeju”.`,
    ],
    ko: [
      '관리자가 단일 리더로 전환합니다',
      `앱에 좌석 예약이 생겨서 쓰기에 하나의 순서가 필요해졌습니다. ${leader} 노드가 로그에 ‘준비’를 적고, 그 복제본이 기준이 됩니다. 기준 복제본은 다른 노드의 변경을 모으고, 다른 노드는 자기 복제본 옆에 그 사본(여행지${copySuffix})을 만듭니다. 그동안에도 쓰기는 계속되어 민수가 ‘제주’를 저장합니다.`,
    ],
    after: [
      { node: leader, committed: 'prepare' },
      [
        { told: 'minsu', outcome: 'ok', values: ['Jeju'] },
        { arrived: 'copied', to: leader },
        { arrived: 'copied', from: leader },
      ],
    ],
  });
  run.act({ kind: 'switch', node: leader });
  yield* committed(run, leader, 'prepare');
  run.act({ kind: 'write', client: 'minsu', node: one, value: 'Jeju' });
  yield* committed(run, other, 'close');
  const asked = run.act({ kind: 'write', client: 'jiyeong', node: other, value: 'Busan' });
  run.chapter(
    {
      en: [
        'The database closes',
        `Little is left to copy, so the leader has logged “close”. It asks every node for its last change, and waits until all copies equal the base. Just now Jiyeong writes “Busan” to ${other}.`,
      ],
      ko: [
        '데이터베이스를 닫습니다',
        `복사할 것이 거의 남지 않아 리더가 로그에 ‘닫기’를 적었습니다. 이제 노드마다 마지막 변경을 묻고, 모든 사본이 기준과 같아지기를 기다립니다. 하필 이때 지영이 ${other} 노드에 ‘부산’이라고 씁니다.`,
      ],
      before: [{ did: 'write', node: other, value: 'Busan' }],
      now: [{ node: leader, committed: 'prepare close' }],
      after: [[one, other].map((to) => ({ arrived: 'end', to })), { never: { told: 'jiyeong' } }],
    },
    quiz,
  );
  yield* committed(run, leader, 'succeed');
  run.chapter({
    en: [
      'One entry switches',
      `“succeed” is committed, and there is no way back. Each follower takes its copy as its replica, so all three begin equal. ${other} then passes the waiting write on to the leader.`,
    ],
    ko: [
      '로그 항목 하나로 전환됩니다',
      `‘전환’이 커밋되었고, 이제 되돌릴 수 없습니다. 팔로워는 사본을 자기 복제본으로 삼으므로 세 노드가 같은 상태에서 출발합니다. ${other} 노드는 기다리던 쓰기를 리더에게 넘깁니다.`,
    ],
    now: [{ node: leader, committed: 'prepare close succeed' }],
    after: [
      [...each([one, other], { values: ['Jeju'] }), { arrived: 'forward', from: other, to: leader, values: ['Busan'] }],
    ],
  });
  const { ms } = yield* run.answer(asked);
  yield* run.spread('Busan');
  run.chapter({
    en: [
      'Jiyeong noticed one slow write',
      `She waited ${ms} ms, and “Busan” is in the log. Go back to “close”, and kill a follower or the leader: the log then says “reopen”, and the old database goes on until a later try succeeds.`,
    ],
    ko: [
      '지영에게는 조금 느린 쓰기 하나였습니다',
      `지영은 ${ms}ms를 기다렸고, ‘부산’은 로그에 들어갔습니다. ‘닫기’ 시점으로 돌아가 팔로워나 리더를 죽여 보세요. 로그에 ‘재개’가 적히고, 다음 시도가 성공할 때까지 이전 데이터베이스가 계속 동작합니다.`,
    ],
    before: [{ told: 'jiyeong', outcome: 'ok' }],
    now: each(run.nodes, { log: 'prepare close succeed Busan' }),
  });
}

const setup: LabSetup = {
  strategy: 'multi-leader',
  places: oneRegion(3),
  document: 'trip',
  settings: { switchesTo: 'single-leader' },
};

export const stories = [storyOf(SwitchingStage, setup, script)];
