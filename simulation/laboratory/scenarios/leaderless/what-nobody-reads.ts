import { each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import type { ScenarioStory } from '../../run.ts';
import { leaderlessStory, missedWrite } from './opening.ts';

const ofReadRepair: QuizWords = {
  right: 2,
  en: {
    text: 'Nobody looks at the photo. When does n3 get version 7?',
    options: ['As soon as it starts', 'With the next heartbeat', 'Not until somebody reads it'],
    answer: 'Not until somebody reads it. Read repair needs a read, and heartbeats carry no documents.',
  },
  ko: {
    text: '아무도 사진을 보지 않습니다. n3 노드는 언제 버전 7을 받을까요?',
    options: ['켜지자마자', '다음 하트비트 때', '누가 읽기 전에는 받지 못한다'],
    answer: '누가 읽기 전에는 받지 못합니다. 읽기 복구는 읽어야 일어나고, 하트비트에는 문서가 실리지 않습니다.',
  },
};

const ofAntiEntropy: QuizWords = {
  right: 1,
  en: {
    text: 'Nobody looks at the photo. How do the replicas find the difference?',
    options: ['They send each other all documents', 'They compare hashes, from coarse to fine', 'They replay a log'],
    answer:
      'They compare Merkle trees. Equal roots end the comparison at once. Otherwise they follow only the parts that differ.',
  },
  ko: {
    text: '아무도 사진을 보지 않습니다. 복제본들은 차이를 어떻게 찾을까요?',
    options: ['문서를 전부 주고받는다', '해시를 큰 범위부터 좁혀 가며 비교한다', '로그를 재생한다'],
    answer: '머클 트리를 비교합니다. 루트가 같으면 바로 끝나고, 다르면 다른 부분만 따라 내려갑니다.',
  },
};

const descent = [{ arrived: 'sums' }, { arrived: 'narrow' }];

function* withReadRepair(run: ScenarioDirector): ScriptSteps {
  yield* missedWrite(run);
  run.chapter(
    {
      en: ['Read repair alone', 'n3 is back with version 6. This database runs no comparison in the background.'],
      ko: [
        '읽기 복구만 있을 때',
        'n3 노드가 버전 6을 가진 채 돌아왔습니다. 이 데이터베이스는 백그라운드 비교를 하지 않습니다.',
      ],
      now: [{ node: 'n3', status: 'up', values: ['v6'] }],
      after: [{ arrived: 'heartbeat', to: 'n3' }, { never: { sent: 'compare' } }],
    },
    ofReadRepair,
  );
  yield* run.rest(3_000);
  run.chapter({
    en: [
      'Still version 6',
      'Three seconds have passed, and three years would change nothing. All nodes look healthy, but version 7 has two copies instead of three.',
    ],
    ko: [
      '여전히 버전 6입니다',
      '3초가 지났고, 3년이 지나도 마찬가지입니다. 노드는 모두 멀쩡해 보이지만 버전 7의 사본은 셋이 아니라 둘뿐입니다.',
    ],
    now: [...each(['n1', 'n2'], { values: ['v7'] }), { node: 'n3', values: ['v6'] }],
  });
  yield* run.rest();
  yield* run.read('jiyeong', 'n3');
  yield* run.spread('v7');
  run.chapter({
    en: ['At last, a reader', 'Jiyeong opened the photo at n3, and only her read brought version 7 there.'],
    ko: ['드디어 누가 읽습니다', '지영이 n3 노드에서 사진을 열자 그제야 버전 7이 그곳에 닿았습니다.'],
    before: [
      { did: 'read', node: 'n3' },
      [
        { told: 'jiyeong', values: ['v7'] },
        { node: 'n3', values: ['v7'] },
      ],
    ],
  });
}

function* withAntiEntropy(run: ScenarioDirector): ScriptSteps {
  yield* run.write('minsu', 'n1', 'Bread', { document: 'cart' });
  yield* run.write('minsu', 'n1', 'Seoul', { document: 'trip' });
  yield* run.rest();
  yield* missedWrite(run);
  run.chapter(
    {
      en: [
        'With anti-entropy',
        'n3 is back with version 6. In this database, now and then each replica compares itself with another.',
      ],
      ko: [
        '안티 엔트로피가 있을 때',
        'n3 노드가 버전 6을 가진 채 돌아왔습니다. 이 데이터베이스에서는 복제본끼리 이따금 서로를 비교합니다.',
      ],
      now: [{ node: 'n3', status: 'up', values: ['Bread', 'Seoul', 'v6'] }],
      after: [{ never: { did: 'read' } }],
    },
    ofAntiEntropy,
  );
  yield* run.until({ sent: (kind) => kind === 'fetch' || kind === 'join' });
  run.chapter({
    en: [
      'Down the Merkle tree',
      'Each node of the tree sums up the documents below it. The roots differed, so two replicas followed the differing branch down, level by level. It ends at the photo.',
    ],
    ko: [
      '머클 트리를 따라 내려갑니다',
      '트리의 마디마다 그 아래 문서들의 요약값이 있습니다. 루트가 서로 달라서 두 복제본은 값이 다른 가지만 한 층씩 따라 내려갔습니다. 그 끝에 사진이 있습니다.',
    ],
    before: [{ arrived: 'compare' }, ...descent, ...descent, ...descent, ...descent],
    now: [{ node: 'n3', values: ['Bread', 'Seoul', 'v6'] }],
  });
  yield () => run.values('n3').includes('v7');
  yield* run.until({ arrived: 'equal', to: 'n3' });
  run.chapter({
    en: [
      'Repaired without a reader',
      'Only the photo was copied. n3 has version 7, and its next comparison ended at the root. Unlike a log, anti-entropy copies in no particular order, and may take a while.',
    ],
    ko: [
      '읽지 않아도 고쳐집니다',
      '복사한 것은 사진뿐입니다. n3 노드도 버전 7을 받았고, 다음 비교는 루트에서 바로 끝났습니다. 로그와 달리 안티 엔트로피는 정해진 순서 없이 복사하며, 시간이 꽤 걸릴 수 있습니다.',
    ],
    before: [
      { node: 'n3', values: ['Bread', 'Seoul', 'v7'] },
      { arrived: 'equal', to: 'n3' },
      {
        never: { from: () => true, values: (values) => values.includes('Bread') || values.includes('Seoul') },
      },
    ],
  });
}

export const stories: readonly ScenarioStory[] = [
  {
    ...leaderlessStory(withReadRepair, {
      document: 'photo',
      settings: { preset: 'voldemort', hasHints: false },
    }),
    label: { en: 'Read repair alone', ko: '읽기 복구만' },
  },
  {
    ...leaderlessStory(withAntiEntropy, {
      document: 'photo',
      settings: { preset: 'dynamo', hasHints: false },
    }),
    label: { en: 'With anti-entropy', ko: '안티 엔트로피까지' },
  },
];
