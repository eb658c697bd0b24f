import { each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import { aroundTheWorld } from '../places.ts';
import { elected, singleLeaderStory } from './opening.ts';

const quiz: QuizWords = {
  right: 2,
  en: {
    text: 'Emma reads the same value from n3, in her own city. How long does that take?',
    options: ['Just as long', 'About half as long', 'Less than a fifth as long'],
    answer: 'Less than a fifth. Nearly all the time was travel, and a faster computer does not shorten the distance.',
  },
  ko: {
    text: '엠마가 같은 값을 뉴욕에 있는 n3 노드에서 읽으면 얼마나 걸릴까요?',
    options: ['똑같이 걸린다', '절반쯤 걸린다', '5분의 1도 안 걸린다'],
    answer: '5분의 1도 안 걸립니다. 시간은 거의 다 오가는 데 쓰였고, 컴퓨터가 아무리 빨라도 거리는 줄지 않습니다.',
  },
};

function* script(run: ScenarioDirector): ScriptSteps {
  const leader = yield* elected(run);
  yield* run.rest(200);
  run.chapter({
    en: [
      'A write crosses the ocean',
      `Two nodes are in Seoul and one in New York, about 90 ms away. Minsu picks “Jeju” for the trip. The leader, ${leader}, sends it to both followers before anybody asks for it.`,
    ],
    ko: [
      '쓰기가 바다를 건넙니다',
      `노드 둘은 서울에, 하나는 90ms쯤 떨어진 뉴욕에 있습니다. 민수가 여행지를 ‘제주’로 정합니다. 리더인 ${leader} 노드는 누가 찾기도 전에 두 팔로워에게 값을 보내 둡니다.`,
    ],
    now: [{ node: leader, role: 'leader' }],
    after: [each(run.nodes, { values: ['Jeju'] }), { did: 'read' }],
  });
  yield* run.write('minsu', leader, 'Jeju');
  yield* run.spread('Jeju');
  yield* run.rest();
  const far = yield* run.read('emma', 'n1', { consistency: 'eventual' });
  run.chapter(
    {
      en: [
        'The long way',
        `Emma is in New York and asked n1 in Seoul. The node answered at once, yet she waited ${far.ms} ms.`,
      ],
      ko: [
        '먼 길',
        `뉴욕에 있는 엠마가 서울의 n1 노드에 물었습니다. 노드는 바로 답했는데도 ${far.ms}ms를 기다렸습니다.`,
      ],
      before: [{ told: 'emma', by: 'n1', values: ['Jeju'], ms: (ms) => ms >= 170 && ms <= 190 }],
    },
    quiz,
  );
  yield* run.rest();
  const near = yield* run.read('emma', 'n3', { consistency: 'eventual' });
  run.chapter({
    en: [
      'The short way',
      `${near.ms} ms instead of ${far.ms}: a copy near its readers cuts latency. There is a price. This read asked no other node, so it could miss a write that is still over the ocean.`,
    ],
    ko: [
      '가까운 길',
      `${far.ms}ms가 ${near.ms}ms로 줄었습니다. 사용자 가까이에 복제본을 두면 지연 시간이 짧아집니다. 대가도 있습니다. 다른 노드에 확인하지 않는 읽기여서, 아직 바다를 건너는 중인 쓰기는 놓칠 수 있습니다.`,
    ],
    before: [
      { told: 'emma', by: 'n3', values: ['Jeju'], ms: (ms) => ms * 5 < far.ms },
      { never: { sent: 'read_index_request' } },
    ],
  });
}

export const stories = [singleLeaderStory(script, { places: aroundTheWorld('seoul', 'seoul', 'new-york') })];
