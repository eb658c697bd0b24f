import { counting, each } from '../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../engine/director.ts';
import { wordFor } from '../names.ts';
import type { BilingualText, ScenarioStory } from '../run.ts';
import { leaderlessStory, stored } from './leaderless/opening.ts';
import { multiLeaderStory, shared } from './multi-leader/opening.ts';
import { aroundTheWorld } from './places.ts';
import { firstWrite, opening, singleLeaderStory } from './single-leader/opening.ts';
import { strategyLabels } from './strategy-labels.ts';

function quizWith(right: number, answer: BilingualText): QuizWords {
  return {
    right,
    en: {
      text: 'What does the isolated node answer Minsu?',
      options: ['Refused', 'Saved', 'Stored, but on too few replicas'],
      answer: answer.en,
    },
    ko: {
      text: '홀로 남은 노드는 민수에게 뭐라고 답할까요?',
      options: ['거절한다', '저장되었다', '기록은 했지만 복제본이 모자란다'],
      answer: answer.ko,
    },
  };
}

/** The same incident in every strategy: one node is cut off, and both sides get a write. */
function* cut(
  run: ScenarioDirector,
  sides: { alone: string; other: string; client: string },
  quiz: QuizWords,
): ScriptSteps {
  const { alone, client, other } = sides;
  const person = wordFor(client);
  run.act({ kind: 'isolate', node: alone });
  run.chapter(
    {
      en: [
        'The cut forces a choice',
        `${alone} is cut off. It can keep answering, or stay consistent with the others, but not both. Minsu sends it “Busan”, and ${person.en} writes “Jeju” on the other side.`,
      ],
      ko: [
        '끊기면 골라야 합니다',
        `${alone} 노드가 고립되었습니다. 계속 요청을 받을지, 다른 노드와의 일관성을 지킬지 하나만 고를 수 있습니다. 민수는 이 노드에 ‘부산’을 쓰고, 반대편에는 ${person.ko}의 ‘제주’가 들어옵니다.`,
      ],
      before: [{ did: 'isolate', node: alone }],
      after: [
        { did: 'write', node: alone, value: 'Busan' },
        { did: 'write', client, node: other, value: 'Jeju' },
      ],
    },
    quiz,
  );
  yield* run.rest();
  yield () => run.state(alone).role !== 'follower';
  const asked = run.act({ kind: 'write', client: 'minsu', node: alone, value: 'Busan' });
  yield* run.write(client, other, 'Jeju');
  yield* run.answer(asked);
}

function* healWithConflict(run: ScenarioDirector, reason: BilingualText): ScriptSteps {
  yield* run.rest();
  run.act({ kind: 'heal' });
  yield* run.spread('Busan');
  yield* run.spread('Jeju');
  run.chapter({
    en: [
      'The bill comes later',
      `The lines are back, and every node has both “Busan” and “Jeju”. ${reason.en}, and now somebody has a conflict to resolve.`,
    ],
    ko: [
      '계산은 나중에 합니다',
      `연결이 돌아오자 모든 노드에 ‘부산’과 ‘제주’가 함께 남았습니다. ${reason.ko}, 이제 누군가 충돌을 풀어야 합니다.`,
    ],
    now: each(run.nodes, { values: ['Busan', 'Jeju'] }),
  });
}

function* withOneLeader(run: ScenarioDirector): ScriptSteps {
  const [leader, alone] = yield* opening(run);
  yield* firstWrite(run, leader);
  yield* cut(
    run,
    { alone, other: leader, client: 'jiyeong' },
    quizWith(0, {
      en: 'It refuses. One node of three can neither reach the leader nor become one.',
      ko: '거절합니다. 셋 중 혼자서는 리더에게 닿을 수도, 스스로 리더가 될 수도 없습니다.',
    }),
  );
  run.chapter({
    en: [
      'The minority refuses',
      `${alone} waited for a leader in vain, and turned Minsu away. The majority saved “Jeju” as usual.`,
    ],
    ko: [
      '소수 쪽은 거절합니다',
      `${alone} 노드는 리더를 기다리다 결국 민수의 쓰기를 거절했습니다. 과반수 쪽은 평소처럼 ‘제주’를 저장했습니다.`,
    ],
    before: [
      { told: 'jiyeong', outcome: 'ok', values: ['Jeju'] },
      { told: 'minsu', by: alone, outcome: 'refused' },
    ],
  });
  yield* run.rest();
  run.act({ kind: 'heal' });
  yield* run.spread('Jeju');
  yield* run.read('minsu', alone);
  run.chapter({
    en: [
      'Nothing to resolve',
      'The lines are back, and Minsu reads “Jeju” from the node that refused him. The cluster is consistent and available again: the CAP theorem demands a choice only while the network is cut.',
    ],
    ko: [
      '풀어야 할 충돌이 없습니다',
      '연결이 돌아오자 민수는 자신을 거절했던 노드에서 ‘제주’를 읽습니다. 다시 일관성과 가용성을 모두 누립니다. CAP 정리가 선택을 요구하는 것은 네트워크가 끊긴 동안뿐입니다.',
    ],
    before: [{ told: 'minsu', by: alone, outcome: 'ok', values: ['Jeju'] }],
    now: each(run.nodes, { log: 'Seoul Jeju', branches: [] }),
  });
}

function* withManyLeaders(run: ScenarioDirector): ScriptSteps {
  run.chapter({
    en: ['Three leaders', 'Each city has a leader of its own. Minsu writes “Sokcho”, and the others copy it.'],
    ko: ['리더가 셋입니다', '도시마다 리더가 있습니다. 민수가 ‘속초’를 쓰면 다른 도시에서 복제해 갑니다.'],
    now: each(run.nodes, { role: 'leader' }),
    after: [each(run.nodes, { values: ['Sokcho'] })],
  });
  yield* shared(run, 'Sokcho');
  yield* cut(
    run,
    { alone: 'n1', other: 'n2', client: 'emma' },
    quizWith(1, {
      en: '“Saved”. The leader of a region never waits for other regions, with or without a cut.',
      ko: '저장되었다고 답합니다. 리전의 리더는 연결이 끊겼든 아니든 다른 리전을 기다리지 않습니다.',
    }),
  );
  yield* run.read('minsu', 'n1');
  yield* run.read('emma', 'n2');
  run.chapter({
    en: [
      'Both sides go on',
      'Neither writer noticed the cut. But when they read, Minsu in Seoul gets “Busan”, and Emma in New York gets “Jeju”.',
    ],
    ko: [
      '양쪽 모두 계속 씁니다',
      '두 사람 모두 연결이 끊긴 줄도 몰랐습니다. 하지만 읽어 보면 서울의 민수는 ‘부산’을, 뉴욕의 엠마는 ‘제주’를 받습니다.',
    ],
    before: [
      [
        { told: 'minsu', outcome: 'ok' },
        { told: 'emma', outcome: 'ok' },
      ],
      { did: 'read' },
      { told: 'minsu', values: ['Busan'] },
      { told: 'emma', values: ['Jeju'] },
    ],
  });
  yield* healWithConflict(run, { en: 'No write was turned away', ko: '어떤 쓰기도 돌려보내지 않은 대신' });
}

function* withoutLeader(run: ScenarioDirector): ScriptSteps {
  yield* stored(run, 'Seoul');
  yield* cut(
    run,
    { alone: 'n1', other: 'n2', client: 'jiyeong' },
    quizWith(2, {
      en: 'Stored, but on one replica instead of two. A write that misses its quorum is not rolled back.',
      ko: '기록은 했지만 복제본이 둘이 아니라 하나뿐이라고 답합니다. 정족수를 못 채운 쓰기도 되돌리지는 않습니다.',
    }),
  );
  run.chapter({
    en: [
      'W decides',
      'Jiyeong reached two replicas, and Minsu only one. His “Busan” stays on n1 all the same. With W = 1 he would have heard “saved”.',
    ],
    ko: [
      'W가 결정합니다',
      '지영의 쓰기는 복제본 둘에, 민수의 쓰기는 하나에만 닿았습니다. 그래도 ‘부산’은 n1 노드에 남습니다. W = 1이었다면 민수도 “저장됨”을 받았을 겁니다.',
    ],
    before: [
      { told: 'jiyeong', outcome: 'ok', copies: counting(2) },
      { told: 'minsu', outcome: 'partial', copies: ['n1'] },
    ],
    now: [{ node: 'n1', values: ['Busan'] }],
  });
  yield* healWithConflict(run, {
    en: 'Minsu’s write missed its quorum but spread all the same',
    ko: '민수의 쓰기는 정족수를 못 채우고도 퍼졌고',
  });
}

export const stories = [
  singleLeaderStory(withOneLeader),
  multiLeaderStory(withManyLeaders, { places: aroundTheWorld('seoul', 'new-york', 'paris') }),
  leaderlessStory(withoutLeader, { document: 'trip' }),
].map((story): ScenarioStory => ({ ...story, label: strategyLabels[story.setup.strategy] }));
