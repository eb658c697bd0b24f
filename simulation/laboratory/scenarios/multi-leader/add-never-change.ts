import { each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import { aroundTheWorld } from '../places.ts';
import { multiLeaderStory, shared } from './opening.ts';

const quiz: QuizWords = {
  right: 0,
  en: {
    text: 'Each now gets the other edit. Do n3 and n4 end up equal?',
    options: ['Yes, the order does not matter', 'No, the last arrival wins on each', 'Only if their clocks agree'],
    answer:
      'Yes. A node adds each revision to a set, and a union of sets is the same in any order, and with any repetition.',
  },
  ko: {
    text: '이제 각자 나머지 수정을 받습니다. n3, n4 노드는 같아질까요?',
    options: ['순서와 상관없이 같아진다', '나중에 도착한 값이 이겨서 달라진다', '시계가 맞아야만 같아진다'],
    answer:
      '같아집니다. 노드는 리비전을 집합에 더할 뿐이고, 합집합은 순서를 바꾸거나 같은 것을 여러 번 더해도 결과가 같습니다.',
  },
};

function* script(run: ScenarioDirector): ScriptSteps {
  run.chapter({
    en: [
      'Four cities, one revision',
      'Minsu writes “Sokcho”. That revision will never change. An edit makes a new revision, which names its parent.',
    ],
    ko: [
      '네 도시, 리비전 하나',
      '민수가 ‘속초’를 씁니다. 이 리비전은 앞으로 바뀌지 않습니다. 문서를 고치면 부모를 가리키는 새 리비전이 생깁니다.',
    ],
    after: [each(run.nodes, { values: ['Sokcho'], parents: [0] })],
  });
  yield* shared(run, 'Sokcho');
  for (const from of ['n1', 'n3']) for (const to of ['n2', 'n4']) run.act({ kind: 'cut', from, to });
  run.chapter({
    en: [
      'The network splits in two',
      'n1 reaches only n3, and n2 reaches only n4. Minsu writes “Busan” on one side, and Emma “Jeju” on the other.',
    ],
    ko: [
      '네트워크가 둘로 갈라집니다',
      'n1 노드는 n3 노드와만, n2 노드는 n4 노드와만 통합니다. 한쪽에서는 민수가 ‘부산’을, 다른 쪽에서는 엠마가 ‘제주’를 씁니다.',
    ],
    after: [
      { told: 'minsu', by: 'n1', values: ['Busan'] },
      { told: 'emma', by: 'n2', values: ['Jeju'] },
    ],
  });
  yield* run.write('minsu', 'n1', 'Busan');
  yield* run.write('emma', 'n2', 'Jeju');
  yield* run.spread('Busan', ['n3']);
  yield* run.spread('Jeju', ['n4']);
  run.chapter(
    {
      en: ['Two orders of arrival', '“Busan” reached n3 first, and “Jeju” reached n4 first.'],
      ko: ['엇갈린 도착 순서', 'n3 노드에는 ‘부산’이, n4 노드에는 ‘제주’가 먼저 도착했습니다.'],
      now: [
        { node: 'n3', values: ['Busan'] },
        { node: 'n4', values: ['Jeju'] },
      ],
    },
    quiz,
  );
  yield* run.rest();
  run.act({ kind: 'heal' });
  yield* run.spread('Busan');
  yield* run.spread('Jeju');
  const { graph = [] } = run.state('n1').documents[0]!;
  run.chapter({
    en: [
      'Four equal graphs',
      'If each arrival had overwritten the value, n3 and n4 would merely have swapped. They only added, so all nodes have the same graph and the same winner.',
    ],
    ko: [
      '똑같은 그래프 넷',
      '도착하는 대로 덮어썼다면 n3, n4 노드는 값을 맞바꾸고 말았을 겁니다. 더하기만 했으므로 모든 노드의 그래프도, 승자도 같습니다.',
    ],
    now: each(run.nodes, {
      revisions: graph.map(({ revision }) => revision),
      parents: [0, 1, 1],
      values: ([winner]) => winner === run.values('n1')[0],
    }),
  });
}

export const stories = [multiLeaderStory(script, { places: aroundTheWorld('seoul', 'new-york', 'paris', 'sydney') })];
