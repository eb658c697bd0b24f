import { each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import { oneRegion } from '../places.ts';
import { opening, singleLeaderStory } from './opening.ts';

const quiz: QuizWords = {
  right: 2,
  en: {
    text: 'How does n4 get the data?',
    options: ['It replays the whole log', 'Writes stop while it copies', 'A snapshot, then the entries after it'],
    answer:
      'A snapshot, then the entries after it. The snapshot belongs to one position of the log, so writes need not stop.',
  },
  ko: {
    text: 'n4 노드는 데이터를 어떻게 받을까요?',
    options: ['로그를 처음부터 재생한다', '복사하는 동안 쓰기를 멈춘다', '스냅숏과 그 뒤의 항목을 받는다'],
    answer:
      '스냅숏을 받고, 그 뒤의 항목을 이어 받습니다. 스냅숏은 로그의 한 위치에 해당하므로 쓰기를 멈출 필요가 없습니다.',
  },
};

function* script(run: ScenarioDirector): ScriptSteps {
  run.act({ kind: 'kill', node: 'n4' });
  const [leader, ...followers] = yield* opening(run);
  const members = [leader, ...followers];
  run.chapter({
    en: [
      'Logs do not grow for ever',
      'The plan changes from “Seoul” to “Busan” to “Jeju”. The nodes discard old entries, here after very few.',
    ],
    ko: [
      '로그는 끝없이 자라지 않습니다',
      '여행지가 ‘서울’에서 ‘부산’으로, 다시 ‘제주’로 바뀝니다. 노드는 오래된 항목을 지웁니다. 여기서는 몇 개만 쌓여도 지웁니다.',
    ],
    after: [
      { node: leader, log: 'Seoul Busan' },
      { node: leader, log: (log) => /^(Busan )?Jeju$/.test(log) },
    ],
  });
  for (const value of ['Seoul', 'Busan', 'Jeju']) yield* run.write('minsu', leader, value);
  yield* run.spread('Jeju', members);
  yield* run.rest();
  run.chapter(
    {
      en: [
        'A fourth node',
        'The cluster is to get another follower. The disk of n4 is empty, and no log has the first entries any more.',
      ],
      ko: [
        '네 번째 노드',
        '클러스터에 팔로워를 하나 더 들입니다. n4 노드의 디스크는 비어 있고, 맨 앞의 항목은 이제 어느 로그에도 없습니다.',
      ],
      now: [{ node: 'n4', values: [] }, ...each(members, { log: (log) => !log.includes('Seoul') })],
    },
    quiz,
  );
  yield* run.rest();
  run.act({ kind: 'restart', node: 'n4' });
  yield* run.until({ sent: 'snapshot' });
  run.chapter({
    en: [
      'A snapshot is on its way',
      `${leader} took n4 in as a learner, which has no vote. It sends the documents as they are at one position of the log: “Jeju”. Meanwhile Jiyeong writes “Sokcho”.`,
    ],
    ko: [
      '스냅숏이 가는 중입니다',
      `${leader} 노드가 n4 노드를 투표권 없는 학습자로 받아들였습니다. 그리고 로그의 한 위치에서 본 문서, 곧 ‘제주’를 보냅니다. 그사이에 지영이 ‘속초’를 씁니다.`,
    ],
    before: [
      { arrived: 'joining', from: 'n4' },
      { node: leader, log: (log) => log.endsWith('learner') },
      { sent: 'snapshot', from: leader, to: 'n4', values: ['Jeju'] },
    ],
    after: [
      { node: leader, log: (log) => log.endsWith('Sokcho') },
      { node: 'n4', values: ['Jeju'] },
    ],
  });
  yield* run.write('jiyeong', leader, 'Sokcho');
  yield* run.spread('Sokcho');
  yield* run.rest(20);
  run.chapter({
    en: [
      'Caught up',
      'Jiyeong did not have to wait for n4. It stored the snapshot, and then got “Sokcho” from the log, like any follower.',
    ],
    ko: [
      '따라잡았습니다',
      '지영은 n4 노드를 기다릴 필요가 없었습니다. n4 노드는 스냅숏을 저장한 다음, 여느 팔로워처럼 로그로 ‘속초’를 받았습니다.',
    ],
    before: [
      [
        { sent: 'write_ok', to: 'jiyeong' },
        { arrived: 'append_request', to: 'n4', values: ['Sokcho'] },
      ],
      { arrived: 'append_accepted', from: 'n4' },
    ],
    now: [{ node: 'n4', values: ['Sokcho'] }],
  });
  yield* run.until({ node: 'n4', committed: (log) => log.endsWith('voter') });
  run.chapter({
    en: [
      'A full member',
      'Only now does the leader make n4 a voter. An empty node with a vote would have made the majority larger without helping to reach it.',
    ],
    ko: [
      '정식 구성원',
      '리더는 이제야 n4 노드를 투표자로 올립니다. 빈 노드에 투표권부터 주면 과반수의 기준만 높아지고 채우는 데는 도움이 되지 않기 때문입니다.',
    ],
    before: [{ arrived: 'membership', from: leader, to: 'n4' }],
    now: [{ node: 'n4', committed: (log) => log.endsWith('voter') }],
  });
}

export const stories = [
  singleLeaderStory(script, { places: oneRegion(4), settings: { ack: 'semi-sync', hasNewcomer: true } }),
];
