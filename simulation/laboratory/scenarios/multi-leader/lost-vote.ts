import { each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import type { ScenarioStory } from '../../run.ts';
import { merged, multiLeaderStory, shared } from './opening.ts';

const options = { en: ['4', '5', 'A conflict'], ko: ['4', '5', '충돌'] };

const ofValues: QuizWords = {
  right: 0,
  en: {
    text: 'There were three votes, and two people have voted. The database merges by field. What will it show?',
    options: options.en,
    answer:
      'It shows 4. The nodes compare values, and both cities wrote the same one. Nothing tells them that “4” meant “one more”.',
  },
  ko: {
    text: '세 표가 있었고 두 사람이 더 투표했습니다. 이 데이터베이스는 필드 단위로 병합합니다. 결과는 무엇일까요?',
    options: options.ko,
    answer:
      '4입니다. 노드는 값을 비교하는데 두 도시가 같은 값을 썼습니다. ‘4’가 ‘한 표 더’라는 뜻인 줄은 알 길이 없습니다.',
  },
};

const ofDifferences: QuizWords = {
  right: 1,
  en: {
    text: 'Both wrote “4” again, but now the field is a counter. What will the database show?',
    options: options.en,
    answer:
      'It shows 5. Each node compared its edit with the revision before it and noted “+1”. The merge counts each note once.',
  },
  ko: {
    text: '이번에도 둘 다 ‘4’를 썼지만, 이 필드는 카운터입니다. 결과는 무엇일까요?',
    options: options.ko,
    answer: '5입니다. 노드마다 수정을 직전 리비전과 비교해 ‘+1’을 적어 두었고, 병합은 그 기록을 한 번씩만 셉니다.',
  },
};

function* voteApart(run: ScenarioDirector, quiz: QuizWords): ScriptSteps {
  yield* shared(run, '3');
  run.act({ kind: 'cut', from: 'n1', to: 'n2' });
  yield* run.write('minsu', 'n1', '4');
  yield* run.rest(300);
  yield* run.write('emma', 'n2', '4');
  yield* run.rest();
  run.chapter(
    {
      en: [
        'Two votes, far apart',
        'The line between the cities is cut. Minsu and Emma each add 1 to 3 and write “4”, and both hear “saved”.',
      ],
      ko: [
        '멀리 떨어진 두 표',
        '두 도시의 연결이 끊겼습니다. 민수와 엠마가 각자 3에 1을 더해 ‘4’를 쓰고, 둘 다 “저장됨”을 받습니다.',
      ],
      before: [{ did: 'cut' }, { told: 'minsu', outcome: 'ok' }, { told: 'emma', outcome: 'ok' }],
      now: each(run.nodes, { values: ['4'], parents: [0, 1] }),
    },
    quiz,
  );
  yield* run.rest();
  run.act({ kind: 'mend', from: 'n1', to: 'n2' });
}

function* byValues(run: ScenarioDirector): ScriptSteps {
  run.chapter({
    en: [
      'A number in a document',
      'Friends vote for a trip, and Minsu enters the first three votes. To vote, the app adds 1 to the number and writes it back.',
    ],
    ko: [
      '문서에 적힌 숫자 하나',
      '친구들이 여행을 두고 투표합니다. 민수가 처음 세 표를 적습니다. 투표하면 앱이 그 숫자에 1을 더해 다시 씁니다.',
    ],
    after: [each(run.nodes, { values: ['3'] })],
  });
  yield* voteApart(run, ofValues);
  yield* run.until({ arrived: 'changes' });
  yield* run.rest(400);
  const { graph = [] } = run.state('n1').documents[0]!;
  run.chapter({
    en: [
      'A vote is lost',
      'The line is back, and there is nothing to copy: equal edits of one revision are the same revision. Five people voted, both nodes show 4, and no conflict warns anybody. Now choose “With a counter”.',
    ],
    ko: [
      '한 표가 사라졌습니다',
      '연결이 돌아왔지만 복사할 것이 없습니다. 한 리비전을 똑같이 고치면 같은 리비전이 되기 때문입니다. 다섯 명이 투표했는데 두 노드 모두 4를 보여 주고, 충돌도 없습니다. 이제 ‘카운터로’를 골라 보세요.',
    ],
    before: [{ did: 'mend' }, { arrived: 'changes' }, { never: { sent: 'fetch' } }],
    now: each(run.nodes, { values: ['4'], parents: [0, 1], revisions: graph.map(({ revision }) => revision) }),
  });
}

function* byDifferences(run: ScenarioDirector): ScriptSteps {
  run.chapter({
    en: [
      'The same app, and one rule',
      'The app still adds 1 and writes the number back. But the settings of this database say that the field is a counter. Minsu enters the first three votes.',
    ],
    ko: [
      '같은 앱에 규칙 하나',
      '앱은 여전히 숫자에 1을 더해 다시 씁니다. 다만 이 데이터베이스에는 그 필드가 카운터라고 설정되어 있습니다. 민수가 처음 세 표를 적습니다.',
    ],
    after: [each(run.nodes, { values: ['3'] })],
  });
  yield* voteApart(run, ofDifferences);
  const first = yield* run.first(run.nodes, ({ documents }) => documents.some(({ values }) => values.length > 1));
  run.chapter({
    en: [
      'Equal values, two revisions',
      `${first} now has both edits. Both say “4”, but under a rule each edit has an id of its own, and carries what it added.`,
    ],
    ko: [
      '값은 같아도 리비전은 둘',
      `${first} 노드에 두 수정이 모두 모였습니다. 값은 둘 다 ‘4’이지만, 규칙이 있으면 수정마다 ID가 다르고 얼마를 더했는지도 함께 전달됩니다.`,
    ],
    now: [{ node: first, values: ['4', '4'], parents: [0, 1, 1] }],
  });
  yield* merged(run);
  run.chapter({
    en: [
      'Every vote counts',
      'Both nodes show 5. A counter merges in any order, so it is a CRDT. It cannot keep a limit, though: two cities could both sell the last seat. That needs a single leader.',
    ],
    ko: [
      '모든 표가 집계됩니다',
      '두 노드 모두 5를 보여 줍니다. 카운터는 어떤 순서로 병합해도 결과가 같은 CRDT입니다. 다만 한도는 지키지 못합니다. 마지막 좌석을 두 도시가 모두 팔 수 있으므로, 그런 일에는 단일 리더가 필요합니다.',
    ],
    now: each(run.nodes, { values: ['5'], parents: [0, 1, 1, 2] }),
  });
}

export const stories: readonly ScenarioStory[] = [
  {
    ...multiLeaderStory(byValues, { document: 'votes', settings: { resolver: 'merge' } }),
    label: { en: 'Without a rule', ko: '규칙 없이' },
  },
  {
    ...multiLeaderStory(byDifferences, {
      document: 'votes',
      settings: { resolver: 'merge', fields: { '*': 'counter' } },
    }),
    label: { en: 'With a counter', ko: '카운터로' },
  },
];
