import { each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import { merged, multiLeaderStory, shared } from './opening.ts';

const quiz: QuizWords = {
  right: 1,
  en: {
    text: 'Two revisions of one page are about to meet. What does the page say in the end?',
    options: ['Only one of the changes', 'By train, two nights', 'A person has to decide'],
    answer:
      'By train, two nights. The revisions do conflict, but their common ancestor shows that they changed different paragraphs, so the merge rule takes both changes.',
  },
  ko: {
    text: '한 문서의 두 리비전이 곧 만납니다. 문서에는 결국 무엇이 남을까요?',
    options: ['두 수정 중 하나만', '기차로, 2박', '사람이 정해야 한다'],
    answer:
      '‘기차로, 2박’이 남습니다. 두 리비전은 충돌하지만, 공통 조상과 비교하면 서로 다른 문단을 고쳤음을 알 수 있어 병합 규칙이 둘 다 반영합니다.',
  },
};

function* script(run: ScenarioDirector): ScriptSteps {
  run.chapter({
    en: [
      'A page with two paragraphs',
      'Minsu writes the plan into a wiki: by bus, one night. Each paragraph is a field of the document, and this database merges field by field.',
    ],
    ko: [
      '문단이 둘인 문서',
      '민수가 위키에 여행 계획을 적습니다. 버스로, 1박. 문단 하나가 문서의 필드 하나이고, 이 데이터베이스는 필드 단위로 병합합니다.',
    ],
    after: [each(run.nodes, { values: ['By bus\nOne night'] })],
  });
  yield* shared(run, 'By bus\nOne night');
  run.act({ kind: 'write', client: 'minsu', node: 'n1', value: 'By train', line: 0 });
  yield* run.write('emma', 'n2', 'Two nights', { line: 1 });
  yield* run.rest(20);
  run.chapter(
    {
      en: [
        'Both type at once',
        'Minsu prefers the train, and Emma wants a second night. Nobody locked the page, so each city has a new revision of its own.',
      ],
      ko: [
        '둘이 동시에 고칩니다',
        '민수는 기차를 타고 싶고, 엠마는 하룻밤 더 묵고 싶습니다. 아무도 문서를 잠그지 않았으므로 도시마다 새 리비전이 하나씩 생겼습니다.',
      ],
      now: [
        { node: 'n1', values: ['By train\nOne night'] },
        { node: 'n2', values: ['By bus\nTwo nights'] },
      ],
    },
    quiz,
  );
  const first = yield* run.first(run.nodes, ({ documents }) => documents.some(({ values }) => values.length > 1));
  run.chapter({
    en: [
      'The graph forks',
      `${first} now has both revisions. They have the same parent, and the node compares each of them with it.`,
    ],
    ko: [
      '그래프가 갈라집니다',
      `${first} 노드에 두 리비전이 모두 모였습니다. 둘은 부모가 같으므로, 노드는 각각을 그 부모와 비교합니다.`,
    ],
    now: [{ node: first, parents: [0, 1, 1] }],
  });
  yield* merged(run);
  const { graph = [] } = run.state('n1').documents[0]!;
  run.chapter({
    en: [
      'One revision with two parents',
      'Both nodes have the same merge, down to its id. If both people had changed one paragraph in different ways, the conflict would have stayed for them to settle.',
    ],
    ko: [
      '부모가 둘인 리비전',
      '두 노드의 병합 결과는 ID까지 똑같습니다. 같은 문단을 서로 다르게 고쳤다면 충돌은 사람이 풀도록 남았을 겁니다.',
    ],
    now: each(run.nodes, {
      values: ['By train\nTwo nights'],
      parents: [0, 1, 1, 2],
      revisions: graph.map(({ revision }) => revision),
    }),
  });
}

export const stories = [multiLeaderStory(script, { document: 'wiki', settings: { resolver: 'merge' } })];
