import { each } from '../../claims.ts';
import type { ChapterWords, QuizWords, ScenarioDirector, ScenarioScript, ScriptSteps } from '../../engine/director.ts';
import type { BilingualText, ScenarioStory } from '../../run.ts';
import type { LabStrategySettings } from '../../setup.ts';
import { aroundTheWorld } from '../places.ts';
import { multiLeaderStory } from './opening.ts';

const places = aroundTheWorld('seoul', 'new-york', 'paris', 'sydney');
const beyond = ['n3', 'n4'];
/** The last hop of a ring, which comes when all nodes have the write already. */
const roundTheRing = { arrived: 'changes', from: 'n4', to: 'n1' };

function quizWith(right: number, answer: BilingualText): QuizWords {
  return {
    right,
    en: {
      text: 'Minsu is about to write “Busan” to n1. When do n3 and n4 get it?',
      options: ['As fast as before', 'Once the links have changed', 'Only when n2 is back'],
      answer: answer.en,
    },
    ko: {
      text: '민수가 곧 n1 노드에 ‘부산’을 씁니다. n3, n4 노드는 언제 받을까요?',
      options: ['평소와 똑같이', '복제 경로가 바뀐 뒤에', 'n2 노드가 돌아온 뒤에야'],
      answer: answer.ko,
    },
  };
}

/** The same incident in every topology: one write spreads, n2 dies, and Minsu writes again. */
function* incident(run: ScenarioDirector, first: ChapterWords, quiz: QuizWords): ScriptSteps {
  yield* run.rest(300);
  run.chapter(first);
  yield* run.write('minsu', 'n1', 'Sokcho');
  yield* run.spread('Sokcho');
  if (first.after?.includes(roundTheRing)) yield* run.until(roundTheRing);
  yield* run.rest(400);
  run.act({ kind: 'kill', node: 'n2' });
  run.chapter(
    {
      en: [
        'New York goes dark',
        'All four have “Sokcho”. Now n2 fails. The other three nodes and their lines are healthy.',
      ],
      ko: [
        '뉴욕이 정전됩니다',
        '네 노드 모두 ‘속초’를 받았습니다. 이제 n2 노드가 죽습니다. 나머지 세 노드와 그 사이의 연결은 멀쩡합니다.',
      ],
      now: [...each(run.nodes, { values: ['Sokcho'] }), { node: 'n2', status: 'down' }],
    },
    quiz,
  );
  yield* run.rest();
  yield* run.write('minsu', 'n1', 'Busan');
}

/** A ring or a star has lost the only way out of n1. */
function* withDetour(run: ScenarioDirector, first: ChapterWords): ScriptSteps {
  yield* incident(
    run,
    first,
    quizWith(1, {
      en: 'Once the links have changed. The only way led through n2. Tercet notices that by itself, and copies all-to-all while a node is missing.',
      ko: '복제 경로가 바뀐 뒤에 받습니다. 하나뿐인 길이 n2 노드를 지나기 때문입니다. Tercet은 이를 스스로 알아채고, 노드가 빠진 동안 전체 연결로 복제합니다.',
    }),
  );
  yield* run.rest(1_000);
  run.chapter({
    en: [
      'The write is stuck',
      '“Busan” has been on n1 for a second. Nobody copies it, because only n2 copied from n1.',
    ],
    ko: [
      '쓰기가 갇혔습니다',
      '‘부산’은 1초째 n1 노드에만 있습니다. n1 노드에서 복제해 가던 노드가 n2 노드뿐이었기 때문입니다.',
    ],
    now: [
      { node: 'n1', values: ['Busan'] },
      ...each(beyond, { values: ['Sokcho'], sources: (from) => !from.includes('n1') }),
    ],
  });
  yield* run.spread('Busan', beyond);
  run.chapter({
    en: [
      'A detour',
      'n2 stayed silent, so each node now copies from all others, and “Busan” has arrived. Fewer links save traffic, but one failure can stop changes between healthy nodes.',
    ],
    ko: [
      '우회로',
      'n2 노드가 계속 말이 없자 노드마다 나머지 모두에게서 복제하기 시작했고, ‘부산’이 도착했습니다. 경로가 적으면 트래픽은 줄지만, 장애 하나로 멀쩡한 노드 사이의 복제까지 멈출 수 있습니다.',
    ],
    now: each(beyond, { values: ['Busan'], sources: ({ length }) => length === 3 }),
  });
}

const carried = (from: string, to: string) => ({ arrived: 'revisions', from, to, values: ['Sokcho'] });

const ring = (run: ScenarioDirector) =>
  withDetour(run, {
    en: [
      'Round the world',
      'In a ring, each node copies from the one before it. Minsu’s “Sokcho” goes from n1 to n2, n3 and n4. There it stops: n1 knows the revision by its name, and does not fetch it again.',
    ],
    ko: [
      '지구 한 바퀴',
      '원형에서는 노드마다 바로 앞 노드에서 복제해 옵니다. 민수의 ‘속초’는 n1 노드에서 n2, n3, n4 노드로 차례차례 갑니다. n1 노드는 이름만 보고도 아는 리비전이라 다시 받지 않으므로 거기서 멈춥니다.',
    ],
    after: [
      carried('n1', 'n2'),
      carried('n2', 'n3'),
      carried('n3', 'n4'),
      roundTheRing,
      { never: { sent: 'fetch', from: 'n1' } },
    ],
  });

const star = (run: ScenarioDirector) =>
  withDetour(run, {
    en: [
      'Everything goes through New York',
      'In a star, all nodes copy from the centre, n2, and it copies from all. Minsu’s “Sokcho” takes two hops to reach n3 and n4.',
    ],
    ko: [
      '모든 길은 뉴욕으로',
      '별 모양에서는 모든 노드가 중심인 n2 노드에서 복제해 오고, 중심은 모두에게서 복제해 옵니다. 민수의 ‘속초’는 두 번 건너서 n3, n4 노드에 닿습니다.',
    ],
    after: [carried('n1', 'n2'), beyond.map((to) => carried('n2', to))],
  });

function* allToAll(run: ScenarioDirector): ScriptSteps {
  yield* incident(
    run,
    {
      en: [
        'Everybody asks everybody',
        'Each node copies from all others, which is Tercet’s default. Minsu’s “Sokcho” reaches every city in one hop.',
      ],
      ko: [
        '모두가 모두에게',
        '노드마다 나머지 모두에게서 복제해 옵니다. Tercet의 기본값입니다. 민수의 ‘속초’는 한 번에 모든 도시에 닿습니다.',
      ],
      after: [['n2', ...beyond].map((to) => carried('n1', to))],
    },
    quizWith(0, {
      en: 'As fast as before. Both copy from n1 directly, and never needed n2 for that.',
      ko: '평소와 똑같이 받습니다. 둘 다 n1 노드에서 직접 복제하므로 n2 노드는 필요 없습니다.',
    }),
  );
  yield* run.spread('Busan', beyond);
  run.chapter({
    en: [
      'No detour is needed',
      '“Busan” came straight from n1. The price is twelve links, where a ring has four. Changes may also arrive in different orders, as “Add, never change” shows.',
    ],
    ko: [
      '돌아갈 필요가 없습니다',
      '‘부산’은 n1 노드에서 곧장 왔습니다. 대신 원형이면 넷으로 충분한 복제 경로가 열둘이나 필요합니다. 변경이 노드마다 다른 순서로 도착할 수도 있는데, 이는 ‘고치지 않고 쌓기’에서 볼 수 있습니다.',
    ],
    before: [beyond.map((to) => ({ ...carried('n1', to), values: ['Busan'] }))],
    now: each(run.nodes, { sources: ({ length }) => length === 3 }),
  });
}

function storyWith(
  topology: NonNullable<LabStrategySettings['topology']>,
  script: ScenarioScript,
  label: BilingualText,
): ScenarioStory {
  return { ...multiLeaderStory(script, { places, settings: { resolver: 'keep', topology } }), label };
}

export const stories = [
  storyWith('ring', ring, { en: 'Ring', ko: '원형' }),
  storyWith('star:n2', star, { en: 'Star', ko: '별 모양' }),
  storyWith('all', allToAll, { en: 'All-to-all', ko: '전체 연결' }),
];
