import { each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import { opening, singleLeaderStory } from './opening.ts';

const quiz: QuizWords = {
  right: 1,
  en: {
    text: 'Minsu sends “Seoul” to a follower. What does the follower do?',
    options: ['It saves the value by itself', 'It passes the value to the leader', 'It becomes the leader'],
    answer:
      'It passes the value to the leader. When one node puts all changes in order, the copies cannot disagree about which came last.',
  },
  ko: {
    text: '민수가 팔로워에게 ‘서울’을 보냅니다. 팔로워는 어떻게 할까요?',
    options: ['혼자 저장한다', '리더에게 넘긴다', '자기가 리더가 된다'],
    answer:
      '리더에게 넘깁니다. 한 노드가 모든 변경의 순서를 정하면, 무엇이 마지막 값인지를 두고 사본끼리 어긋날 일이 없습니다.',
  },
};

function* script(run: ScenarioDirector): ScriptSteps {
  run.chapter({
    en: [
      'One computer can break',
      'Minsu and Jiyeong want to keep their travel plan safe, so three computers will each hold a copy. The computers are called nodes. First they vote on which of them is in charge.',
    ],
    ko: [
      '컴퓨터는 고장 납니다',
      '민수와 지영은 여행 계획을 잃고 싶지 않아서 컴퓨터 세 대에 사본을 하나씩 두기로 합니다. 이 컴퓨터를 노드라고 부릅니다. 노드들은 먼저 투표로 책임자를 정합니다.',
    ],
    now: each(run.nodes, { values: [] }),
    after: [{ arrived: 'vote_request' }, { arrived: 'vote_granted' }, { role: 'leader' }],
  });
  const [leader, one, other] = yield* opening(run);
  const { epoch } = run.state(leader);
  run.chapter(
    {
      en: [
        'One leads, two follow',
        `${leader} has won, and is the leader. It decides the order of all changes. The other two nodes are followers, which copy the leader. A leader’s time in office is called an epoch, and ★${epoch} marks the start of epoch ${epoch}.`,
      ],
      ko: [
        '하나가 이끌고 둘이 따릅니다',
        `${leader} 노드가 뽑혀 리더가 되었습니다. 리더는 모든 변경의 순서를 정합니다. 나머지 두 노드는 리더를 그대로 따라 적는 팔로워입니다. 리더의 임기를 에포크라고 하며, ★${epoch} 표시는 에포크 ${epoch}의 시작을 뜻합니다.`,
      ],
      now: [{ node: leader, role: 'leader' }, ...each([one, other], { role: 'follower' })],
    },
    quiz,
  );
  yield* run.rest();
  const asked = run.act({ kind: 'write', client: 'minsu', node: one, value: 'Seoul' });
  yield* run.until({ node: leader, log: 'Seoul' });
  run.chapter({
    en: [
      'The leader writes it down',
      `${one} passed “Seoul” on. The leader adds it to its log, the numbered list of all changes, and sends the new entry to both followers. “2 e${epoch}” means entry 2, written in epoch ${epoch}. The write is “semi-sync”: Minsu waits until one follower has it, too.`,
    ],
    ko: [
      '리더가 받아 적습니다',
      `${one} 노드가 ‘서울’을 리더에게 넘겼습니다. 리더는 모든 변경에 번호를 붙여 적는 목록인 로그에 이를 더하고, 새 항목을 두 팔로워에게 보냅니다. ‘2 e${epoch}’ 표시는 에포크 ${epoch}에 적은 2번 항목이라는 뜻입니다. 이 쓰기는 ‘반동기식’이어서, 민수는 팔로워 하나가 받아 적을 때까지 기다립니다.`,
    ],
    before: [{ arrived: 'forward', from: one, to: leader, values: ['Seoul'] }],
    now: [{ node: leader, log: 'Seoul' }, ...each([one, other], { log: '' })],
    after: [each([one, other], { log: 'Seoul' })],
  });
  yield* run.answer(asked);
  yield* run.spread('Seoul');
  run.chapter({
    en: [
      'Three equal copies',
      `Minsu heard “saved” once a follower had confirmed its copy. Now all three nodes show “Seoul”. Jiyeong asks ${other}, to which Minsu never spoke.`,
    ],
    ko: [
      '똑같은 사본 셋',
      `팔로워 하나가 받아 적었다고 알리자 민수는 “저장됨”이라는 답을 받았습니다. 이제 세 노드 모두 ‘서울’을 보여 줍니다. 지영은 민수가 말을 건 적도 없는 ${other} 노드에 물어봅니다.`,
    ],
    before: [
      { arrived: 'append_accepted', to: leader },
      { told: 'minsu', outcome: 'ok' },
    ],
    now: each(run.nodes, { values: ['Seoul'] }),
  });
  yield* run.rest();
  yield* run.read('jiyeong', other, { consistency: 'eventual' });
  run.chapter({
    en: [
      'That is replication',
      'Jiyeong got “Seoul”. Keeping copies equal is called replication. It is easy while everything works. In the next stories, nodes die and messages get lost.',
    ],
    ko: [
      '이것이 복제입니다',
      '지영은 ‘서울’을 받았습니다. 이렇게 사본을 똑같이 유지하는 일을 복제라고 합니다. 아무 탈이 없을 때는 쉽습니다. 다음 이야기부터는 노드가 죽고 메시지가 사라집니다.',
    ],
    before: [{ told: 'jiyeong', by: other, values: ['Seoul'] }],
  });
}

export const stories = [singleLeaderStory(script)];
