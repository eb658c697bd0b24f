import { each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import { wordFor } from '../../names.ts';
import type { ScenarioStory } from '../../run.ts';
import { merged, multiLeaderStory, shared } from './opening.ts';

const ofKeeping: QuizWords = {
  right: 2,
  en: {
    text: 'The line will be mended. What happens to the two edits?',
    options: [
      'The later one erases the other',
      'Each city keeps only its own',
      'Both stay, with the same winner everywhere',
    ],
    answer:
      'Both stay. Each node picks the winner from the revisions alone, by the same rule, so they agree without a vote. The time of writing plays no part.',
  },
  ko: {
    text: '곧 연결이 돌아옵니다. 두 수정은 어떻게 될까요?',
    options: ['나중 것이 앞의 것을 지운다', '도시마다 자기 것만 가진다', '둘 다 남고, 승자는 어디서나 같다'],
    answer:
      '둘 다 남습니다. 모든 노드가 리비전만 보고 같은 규칙으로 승자를 고르므로 투표 없이도 결론이 같습니다. 언제 썼는지는 상관없습니다.',
  },
};

const ofClocks: QuizWords = {
  right: 0,
  en: {
    text: 'The rule is “last write wins”, and the clock of n1 is a minute ahead. Which value remains?',
    options: ['“Busan”, written first', '“Jeju”, written last', 'Both'],
    answer: '“Busan”. The nodes can only compare timestamps, and the fast clock gave the earlier write the later one.',
  },
  ko: {
    text: '규칙은 ‘최종 쓰기 승리’이고 n1 노드의 시계는 1분 빠릅니다. 어느 값이 남을까요?',
    options: ['먼저 쓴 ‘부산’', '나중에 쓴 ‘제주’', '둘 다'],
    answer:
      '‘부산’입니다. 노드는 타임스탬프만 비교할 수 있는데, 빠른 시계 탓에 먼저 쓴 값에 더 늦은 시각이 찍혔습니다.',
  },
};

function* cutApart(run: ScenarioDirector): ScriptSteps {
  run.chapter({
    en: [
      'A leader in each city',
      'Both nodes take writes, answer at once, and copy from each other afterwards. Minsu proposes “Sokcho” for the trip.',
    ],
    ko: [
      '도시마다 리더가 있습니다',
      '두 노드 모두 쓰기를 받아 바로 답하고, 복제는 그 뒤에 합니다. 민수가 여행지로 ‘속초’를 제안합니다.',
    ],
    now: each(run.nodes, { role: 'leader' }),
    after: [
      { told: 'minsu', outcome: 'ok', copies: ['n1'] },
      { node: 'n2', values: ['Sokcho'] },
    ],
  });
  yield* shared(run, 'Sokcho');
  run.act({ kind: 'cut', from: 'n1', to: 'n2' });
  run.chapter({
    en: [
      'An anchor hits the cable',
      'The cities cannot reach each other. Neither leader needs the other to accept a write, so both go on.',
    ],
    ko: [
      '해저 케이블이 닻에 걸립니다',
      '두 도시의 연결이 끊겼습니다. 하지만 쓰기를 받는 데 상대의 허락은 필요 없으므로 두 리더 모두 계속 일합니다.',
    ],
    after: [{ told: 'minsu', outcome: 'ok' }, { told: 'emma', outcome: 'ok' }, { never: { arrived: 'revisions' } }],
  });
}

function* editBoth(run: ScenarioDirector, quiz: QuizWords): ScriptSteps {
  yield* run.write('minsu', 'n1', 'Busan');
  yield* run.rest(300);
  yield* run.write('emma', 'n2', 'Jeju');
  yield* run.rest();
  run.chapter(
    {
      en: [
        'Both hear “saved”',
        'Minsu changed “Sokcho” to “Busan”. A moment later Emma changed “Sokcho” to “Jeju”. Neither knows of the other edit.',
      ],
      ko: [
        '둘 다 “저장됨”을 받습니다',
        '민수는 ‘속초’를 ‘부산’으로, 잠시 뒤 엠마는 ‘속초’를 ‘제주’로 고쳤습니다. 서로 상대가 고친 줄은 모릅니다.',
      ],
      before: [
        { node: 'n1', values: ['Busan'] },
        { node: 'n2', values: ['Jeju'] },
      ],
      now: each(run.nodes, { parents: [0, 1] }),
    },
    quiz,
  );
  yield* run.rest();
  run.act({ kind: 'mend', from: 'n1', to: 'n2' });
}

function* keeping(run: ScenarioDirector): ScriptSteps {
  yield* cutApart(run);
  yield* editBoth(run, ofKeeping);
  yield* run.spread('Busan');
  yield* run.spread('Jeju');
  const winner = wordFor(run.values('n1')[0]!);
  run.chapter({
    en: [
      'The same conflict everywhere',
      `Both nodes hold both edits and show “${winner.en}” first. Where to travel is for people to decide: read the document, then write as the same person, and the branches join.`,
    ],
    ko: [
      '어디서나 같은 충돌',
      `두 노드 모두 두 수정을 보관하고, 승자는 똑같이 ‘${winner.ko}’입니다. 어디로 갈지는 사람이 정할 일입니다. 문서를 읽은 다음 같은 사람으로 새 값을 써 보세요. 갈라진 가지가 하나로 합쳐집니다.`,
    ],
    now: each(run.nodes, { values: ([first, ...others]) => first === winner.en && others.length === 1 }),
  });
}

function* byClocks(run: ScenarioDirector): ScriptSteps {
  yield* cutApart(run);
  run.act({ kind: 'skew', node: 'n1', ms: 60_000 });
  yield* editBoth(run, ofClocks);
  yield* merged(run);
  run.chapter({
    en: [
      'The wrong clock wins',
      'Both nodes show “Busan” and no conflict. Emma wrote last and heard “saved”, yet her value was replaced, and nobody tells her.',
    ],
    ko: [
      '틀린 시계가 이깁니다',
      '두 노드 모두 충돌 없이 ‘부산’을 보여 줍니다. 엠마는 더 나중에 썼고 “저장됨”도 받았지만, 그 값은 아무 알림 없이 밀려났습니다.',
    ],
    before: [{ never: { told: 'emma' } }],
    now: each(run.nodes, { values: ['Busan'], parents: [0, 1, 1, 2] }),
  });
}

export const stories: readonly ScenarioStory[] = [
  { ...multiLeaderStory(keeping), label: { en: 'Keep both', ko: '둘 다 보관' } },
  {
    ...multiLeaderStory(byClocks, { settings: { resolver: 'last-write-wins' } }),
    label: { en: 'Last write wins', ko: '최종 쓰기 승리' },
  },
];
