import { each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import { elected, firstWrite, opening, singleLeaderStory } from './opening.ts';

const quiz: QuizWords = {
  right: 2,
  en: {
    text: 'The others will go on without this leader, and Jiyeong will write “Jeju”. What becomes of “Busan”?',
    options: ['It is lost without a trace', 'It overwrites “Jeju”', 'It comes back as a branch'],
    answer:
      'It comes back as a branch, and “Jeju” stays current. Many databases discard such a write. Tercet keeps it, provided that the old leader returns with its disk.',
  },
  ko: {
    text: '나머지 노드는 이 리더 없이 계속 일하고, 지영은 ‘제주’를 씁니다. ‘부산’은 어떻게 될까요?',
    options: ['흔적 없이 사라진다', '‘제주’를 덮어쓴다', '가지로 돌아온다'],
    answer:
      '‘부산’은 가지로 돌아오고 현재 값은 ‘제주’ 그대로입니다. 이런 쓰기를 버리는 데이터베이스도 많지만, Tercet은 옛 리더가 디스크와 함께 돌아오기만 하면 보존합니다.',
  },
};

function* script(run: ScenarioDirector): ScriptSteps {
  const [old, ...others] = yield* opening(run);
  yield* firstWrite(run, old);
  run.act({ kind: 'isolate', node: old });
  run.act({ kind: 'skew', node: old, ms: 0, percent: 10 });
  run.chapter({
    en: [
      'The leader is cut off',
      `${old} is alive, but no other node hears it. Minsu can still reach it. A leader that hears nobody soon steps down, but the clock of this one runs slow.`,
    ],
    ko: [
      '리더의 연결이 끊깁니다',
      `${old} 노드는 살아 있지만 다른 노드와 연락이 닿지 않습니다. 민수와는 연결되어 있습니다. 아무 응답도 듣지 못한 리더는 곧 물러나는 법인데, 이 노드는 하필 시계까지 느립니다.`,
    ],
    now: [{ node: old, status: 'up', role: 'leader' }],
    after: [{ arrived: 'write', to: old }, { never: { arrived: 'append_request', from: old } }],
  });
  yield* run.rest(30);
  yield* run.write('minsu', old, 'Busan');
  run.chapter(
    {
      en: [
        '“Busan” is on one disk only',
        'Minsu changed his mind and wrote “Busan”. This database replicates asynchronously, so the leader waited for its own disk alone and said “saved”.',
      ],
      ko: [
        '‘부산’은 한 곳에만 있습니다',
        '마음이 바뀐 민수가 ‘부산’을 썼습니다. 이 데이터베이스는 비동기식으로 복제하므로, 리더는 자기 디스크에만 적고 “저장됨”이라고 답했습니다.',
      ],
      before: [{ told: 'minsu', outcome: 'ok', values: ['Busan'], copies: [old] }],
    },
    quiz,
  );
  const leader = yield* elected(run, others);
  const follower = others.find((name) => name !== leader)!;
  const [past, epoch] = [run.state(old).epoch, run.state(leader).epoch];
  run.chapter({
    en: [
      'The majority goes on',
      `The heartbeats stopped, so the other two elected ${leader} for epoch ${epoch}. Now Jiyeong writes “Jeju”. ${old} knows nothing of that, and still leads epoch ${past}.`,
    ],
    ko: [
      '과반수는 계속 나아갑니다',
      `하트비트가 끊기자 남은 둘이 ${leader} 노드를 에포크 ${epoch}의 리더로 뽑았습니다. 이제 지영이 ‘제주’를 씁니다. ${old} 노드는 아무것도 모른 채 여전히 에포크 ${past}의 리더입니다.`,
    ],
    before: [{ arrived: 'vote_granted', from: follower, to: leader }],
    now: [
      { node: leader, role: 'leader' },
      { node: old, role: 'leader', epoch: past },
    ],
    after: [{ told: 'jiyeong', outcome: 'ok', values: ['Jeju'] }],
  });
  yield* run.rest();
  yield* run.write('jiyeong', leader, 'Jeju');
  yield* run.spread('Jeju', others);
  yield* run.rest();
  run.act({ kind: 'mend', from: old, to: follower });
  yield () => run.state(old).role !== 'leader';
  run.chapter({
    en: [
      'The old leader is fenced',
      `One line came back, and ${old} sent a heartbeat of epoch ${past} over it. ${follower} refused it and named epoch ${epoch}, so ${old} stepped down. This is fencing.`,
    ],
    ko: [
      '옛 리더가 차단됩니다',
      `연결 하나가 돌아오자 ${old} 노드가 에포크 ${past}의 하트비트를 보냈습니다. ${follower} 노드가 이를 거절하며 에포크 ${epoch}의 소식을 알렸고, ${old} 노드는 물러났습니다. 이것이 펜싱입니다.`,
    ],
    before: [
      { arrived: 'heartbeat_request', from: old, to: follower, epoch: past },
      { arrived: 'fenced', from: follower, to: old, epoch },
      { node: old, role: 'follower', epoch },
    ],
  });
  yield* run.rest();
  run.act({ kind: 'heal' });
  yield () => run.state(old).kept.length > 0;
  run.chapter({
    en: [
      '“Busan” has to leave the log',
      `All lines are back, and ${old} takes the log of the new leader. “Busan” has no place in it, so ${old} puts that write aside.`,
    ],
    ko: [
      '‘부산’이 로그에서 밀려납니다',
      `연결이 모두 돌아와 ${old} 노드가 새 리더의 로그를 받아들입니다. 자리를 잃은 ‘부산’은 따로 챙겨 둡니다.`,
    ],
    now: [{ node: old, log: (log) => !log.includes('Busan'), kept: ['Busan'] }],
  });
  yield () => run.nodes.every((name) => run.state(name).documents[0]?.branches?.includes('Busan'));
  yield () => run.state(old).kept.length === 0;
  yield* run.read('minsu', old);
  run.chapter({
    en: [
      '“Busan” comes back as a branch',
      `${old} handed the write over, and all nodes keep it as a closed branch. A read gives “Jeju”, but what Minsu wrote is not lost.`,
    ],
    ko: [
      '‘부산’은 가지로 돌아옵니다',
      `${old} 노드가 넘겨준 쓰기를 모든 노드가 닫힌 가지로 보관합니다. 읽으면 ‘제주’가 나오지만, 민수가 쓴 값도 사라지지 않았습니다.`,
    ],
    before: [
      { arrived: 'recovered', from: old, values: ['Busan'] },
      { told: 'minsu', values: ['Jeju'] },
    ],
    now: each(run.nodes, { values: ['Jeju'], branches: ['Busan'] }),
  });
}

export const stories = [singleLeaderStory(script, { settings: { ack: 'async' } })];
