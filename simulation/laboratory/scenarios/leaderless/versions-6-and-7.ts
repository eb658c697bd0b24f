import { each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import { leaderlessStory, missedWrite } from './opening.ts';

const quiz: QuizWords = {
  right: 1,
  en: {
    text: 'Jiyeong’s read asks all three replicas, and their answers differ. What does she get?',
    options: ['Version 6', 'Version 7', 'Both, as a conflict'],
    answer:
      'Version 7, and not because two replicas outvote one. Version 7 descends from version 6, so it is newer and they do not conflict.',
  },
  ko: {
    text: '지영의 읽기가 복제본 셋 모두에 묻는데 답이 서로 다릅니다. 지영은 무엇을 받을까요?',
    options: ['버전 6', '버전 7', '충돌이므로 둘 다'],
    answer: '버전 7입니다. 다수결이 아닙니다. 버전 7은 버전 6에서 나왔으므로 더 새로운 값이고, 충돌도 아닙니다.',
  },
};

function* script(run: ScenarioDirector): ScriptSteps {
  yield* missedWrite(run);
  run.chapter(
    {
      en: [
        'Back, and out of date',
        'n3 has version 6 and no idea that it missed anything. There is no leader whose log would tell it.',
      ],
      ko: [
        '돌아왔지만 뒤처졌습니다',
        'n3 노드는 버전 6을 가진 채, 놓친 것이 있는 줄도 모릅니다. 로그를 보내 줄 리더가 없기 때문입니다.',
      ],
      now: [...each(['n1', 'n2'], { values: ['v7'] }), { node: 'n3', status: 'up', values: ['v6'] }],
    },
    quiz,
  );
  yield* run.rest();
  run.act({ kind: 'read', client: 'jiyeong', node: 'n1' });
  yield* run.until({ sent: 'ask_document' });
  run.chapter({
    en: [
      'All three answer',
      'n1 reads for Jiyeong (R = 3). To save traffic it asks the others only for a digest. That of n2 matches its own version 7. That of n3 does not, so n1 asks for the document.',
    ],
    ko: [
      '셋 모두에게 묻습니다',
      'n1 노드가 지영을 대신해 읽습니다(R = 3). 트래픽을 아끼려고 다른 복제본에는 해시만 묻습니다. n2 노드의 해시는 자신의 버전 7과 같지만 n3 노드의 것은 달라서, 문서를 보내 달라고 합니다.',
    ],
    before: [
      ['n2', 'n3'].map((to) => ({ sent: 'ask_digest', from: 'n1', to })),
      { arrived: 'digest', from: 'n3' },
      { sent: 'ask_document', to: 'n3' },
    ],
    after: [{ never: { sent: 'ask_document', to: 'n2' } }],
  });
  yield* run.until({ sent: 'repair' });
  run.chapter({
    en: [
      '7 is newer than 6',
      'n3 answered with version 6. That is the parent of version 7, so n3 is stale. n1 gives Jiyeong version 7, and writes it back to n3.',
    ],
    ko: [
      '7이 6보다 새롭습니다',
      'n3 노드는 버전 6으로 답했습니다. 버전 7의 부모이므로 n3 노드가 뒤처진 것입니다. n1 노드는 지영에게 버전 7을 주고, n3 노드에도 버전 7을 써 줍니다.',
    ],
    before: [
      { arrived: 'document', from: 'n3', values: ['v6'] },
      { sent: 'repair', from: 'n1', to: 'n3', values: ['v7'] },
    ],
    now: [{ node: 'n1', parents: [0, 1] }],
    after: [{ told: 'jiyeong', values: ['v7'], copies: run.nodes }],
  });
  yield* run.spread('v7');
  run.chapter({
    en: [
      'The read has repaired the replica',
      'n3 has stored version 7. This is read repair: values that are read often heal quickly.',
    ],
    ko: [
      '읽기가 복제본을 고쳤습니다',
      'n3 노드도 버전 7을 저장했습니다. 이것이 읽기 복구입니다. 자주 읽는 값일수록 빨리 고쳐집니다.',
    ],
    before: [
      { arrived: 'repair', to: 'n3' },
      { node: 'n3', values: ['v7'] },
    ],
  });
}

export const stories = [
  leaderlessStory(script, {
    document: 'photo',
    settings: { quorum: { n: 3, r: 3, w: 2 }, hasHints: false, showsGraphs: true },
  }),
];
