/** One story lets the leader's copy go wrong, so that only evidence can name the odd node. In the other, a follower only lags. */

import { each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import { storyOf } from '../../engine/play.ts';
import type { ScenarioStory } from '../../run.ts';
import type { LabSetup } from '../../setup.ts';
import { CheckingStage } from '../../stages/checking/stage.ts';
import { oneRegion } from '../places.ts';
import { opening } from './opening.ts';

const ofDamage: QuizWords = {
  right: 2,
  en: {
    text: 'The leader has “Sokcho”, and both followers have “Seoul”. What does replication do about it?',
    options: ['The followers copy “Sokcho”', 'The majority corrects the leader', 'Nothing'],
    answer:
      'Nothing. The nodes compare the positions of their logs, and those are equal. No message looks at the stored documents.',
  },
  ko: {
    text: '리더에는 ‘속초’, 두 팔로워에는 ‘서울’이 있습니다. 복제는 이를 어떻게 할까요?',
    options: ['팔로워가 ‘속초’를 복제한다', '과반수가 리더를 바로잡는다', '아무것도 하지 않는다'],
    answer:
      '아무것도 하지 않습니다. 노드는 로그의 위치만 비교하는데, 그 위치는 같습니다. 저장된 문서를 살펴보는 메시지는 없습니다.',
  },
};

const ofLag: QuizWords = {
  right: 1,
  en: {
    text: 'One digest differs. Will the check report this follower?',
    options: ['Yes, it is outvoted', 'No, it only lags'],
    answer: 'No. The replicas catch up between three readings, and only a difference that outlasts them counts.',
  },
  ko: {
    text: '요약값 하나가 다릅니다. 검사는 이 팔로워를 문제로 보고할까요?',
    options: ['그렇다, 다수와 다르다', '아니다, 늦었을 뿐이다'],
    answer: '아닙니다. 세 번 읽는 사이에 복제본이 따라잡고, 그래도 남는 차이만 인정합니다.',
  },
};

function* storeTwoDocuments(run: ScenarioDirector, leader: string): ScriptSteps {
  run.chapter({
    en: [
      'Three equal copies',
      `Minsu stores a cart and a trip. ${leader} leads, and both writes reach all three nodes.`,
    ],
    ko: [
      '똑같은 사본 셋',
      `민수가 장바구니와 여행지를 저장합니다. ${leader} 노드가 리더이고, 두 쓰기는 세 노드에 모두 닿습니다.`,
    ],
    after: [each(run.nodes, { values: ['Bread', 'Seoul'] })],
  });
  yield* run.write('minsu', leader, 'Bread', { document: 'cart' });
  yield* run.write('minsu', leader, 'Seoul');
  yield* run.spread('Seoul');
  yield* run.rest();
}

/** Starts a check, and waits until all digests have reached its node. */
function* compareDigests(run: ScenarioDirector, asker: string, kind: 'check' | 'repair' = 'check'): ScriptSteps {
  run.act({ kind, node: asker });
  for (const _ of run.nodes.slice(1)) yield* run.until({ arrived: 'digests' });
}

const verdict = (run: ScenarioDirector, asker: string) => run.first([asker], ({ odd }) => odd !== undefined);

function* withDamage(run: ScenarioDirector): ScriptSteps {
  const [leader, asker, other] = yield* opening(run);
  yield* storeTwoDocuments(run, leader);
  run.act({ kind: 'damage', node: leader, value: 'Sokcho' });
  run.chapter(
    {
      en: [
        'A copy goes wrong in silence',
        `On ${leader}, the stored trip becomes “Sokcho”, and keeps its revision. A checksum would catch a bad disk. But a bug or faulty memory can change a value before its checksum is computed.`,
      ],
      ko: [
        '사본이 소리 없이 어긋납니다',
        `${leader} 노드에 저장된 여행지가 리비전은 그대로인 채 ‘속초’로 바뀝니다. 디스크 고장이라면 체크섬이 잡아냅니다. 하지만 버그나 메모리 결함은 체크섬을 계산하기 전에 값을 바꿀 수 있습니다.`,
      ],
      before: [{ did: 'damage', node: leader }],
      now: [{ node: leader, values: ['Bread', 'Sokcho'], committed: 'Bread Seoul' }],
    },
    ofDamage,
  );
  yield* run.rest(150);
  yield* run.read('minsu', leader);
  yield* run.read('jiyeong', other);
  run.chapter({
    en: [
      'Two answers, and no error',
      `Minsu reads “Sokcho” at ${leader}, and Jiyeong reads “Seoul” at ${other}. All logs are equal and nobody lags, so the cluster looks healthy. Minsu now starts a check at ${asker}.`,
    ],
    ko: [
      '답은 둘인데 오류는 없습니다',
      `민수는 ${leader} 노드에서 ‘속초’를, 지영은 ${other} 노드에서 ‘서울’을 읽습니다. 로그는 모두 같고 뒤처진 노드도 없어서 클러스터는 멀쩡해 보입니다. 이제 민수가 ${asker} 노드에서 검사를 시작합니다.`,
    ],
    before: [
      { told: 'minsu', by: leader, outcome: 'ok', values: ['Sokcho'] },
      { told: 'jiyeong', by: other, outcome: 'ok', values: ['Seoul'] },
    ],
    now: each(run.nodes, { committed: 'Bread Seoul' }),
  });
  yield* compareDigests(run, asker, 'repair');
  const [[cart, wrong], [, right]] = [run.state(leader).digests!, run.state(other).digests!];
  run.chapter({
    en: [
      'The digests differ',
      `Each node sends one digest for each range of ids, and no document. The range with the cart gives ${cart} everywhere. The range with the trip gives ${wrong} on ${leader}, and ${right} on the others. A real range holds many documents.`,
    ],
    ko: [
      '요약값이 다릅니다',
      `각 노드는 문서 대신 ID 구간마다 요약값 하나를 보냅니다. 장바구니가 든 첫 구간은 어디서나 같습니다. 여행지가 든 둘째 구간은 ${leader} 노드만 다릅니다. 실제 구간에는 많은 문서가 들어 있습니다.`,
    ],
    before: [{ arrived: 'digests', from: leader, values: [] }],
    now: [
      ...each([asker, other], { digests: [cart!, right!] }),
      { node: leader, digests: ([first, second]) => first === cart && second !== right },
    ],
  });
  yield* verdict(run, asker);
  run.chapter({
    en: [
      'The check names the document and the node',
      `${asker} has listed the range that differs, and read the trip three times to rule out lag. All nodes have the same revision, but its id follows only from “Seoul”. So ${leader} is the odd node, although it leads.`,
    ],
    ko: [
      '검사가 문서와 노드를 짚어 냅니다',
      `${asker} 노드는 서로 다른 구간의 목록을 받고, 복제 지연이 아님을 확인하려고 여행지를 세 번 읽었습니다. 리비전은 모두 같지만 그 ID는 ‘서울’에서만 나옵니다. 그러므로 리더인데도 ${leader} 노드가 어긋난 쪽입니다.`,
    ],
    before: [{ arrived: 'list' }, { arrived: 'reading' }, { arrived: 'caught_up' }, { never: { sent: 'replica' } }],
    now: [{ node: asker, odd: [`${leader} trip`] }],
  });
  yield* run.until({ arrived: 'repaired' });
  yield* compareDigests(run, asker);
  yield* run.read('minsu', leader);
  run.chapter({
    en: [
      'Repaired from a right copy',
      `${leader} has fetched the documents from a node with the right copy, and a second check finds equal digests. Replication makes copies, and only a comparison shows that they still are equal.`,
    ],
    ko: [
      '옳은 사본으로 복구했습니다',
      `${leader} 노드가 옳은 사본을 가진 노드에서 문서를 받아 왔고, 다시 검사하니 요약값이 모두 같습니다. 복제는 사본을 만들 뿐이고, 사본이 여전히 같은지는 비교해 봐야 알 수 있습니다.`,
    ],
    before: [
      { arrived: 'replica', to: leader, values: ['Bread', 'Seoul'] },
      { told: 'minsu', by: leader, values: ['Seoul'] },
    ],
    now: [...each(run.nodes, { values: ['Bread', 'Seoul'], digests: [cart!, right!] }), { node: asker, odd: [] }],
  });
}

function* withLag(run: ScenarioDirector): ScriptSteps {
  const [leader, asker, late] = yield* opening(run);
  yield* storeTwoDocuments(run, leader);
  const line = { from: leader, to: late };
  run.act({ kind: 'cut', ...line });
  run.act({ kind: 'write', client: 'minsu', node: leader, value: 'Busan' });
  yield* run.spread('Busan', [leader, asker]);
  yield* compareDigests(run, asker);
  const current = run.state(leader).digests!;
  run.chapter(
    {
      en: [
        'A check during a write',
        `The line from ${leader} to ${late} fails for a moment, so ${late} misses “Busan”. Just then ${asker} compares the digests of all nodes. For the range with the trip, ${late} gives another one.`,
      ],
      ko: [
        '쓰는 도중의 검사',
        `${leader}, ${late} 노드 사이의 회선이 잠깐 끊겨 ${late} 노드가 ‘부산’을 놓칩니다. 바로 그때 ${asker} 노드가 모든 노드의 요약값을 비교합니다. 여행지가 든 구간에서 ${late} 노드의 요약값만 다릅니다.`,
      ],
      now: [
        { node: asker, digests: current },
        { node: late, values: ['Bread', 'Seoul'], digests: ([, second]) => second !== current[1] },
      ],
    },
    ofLag,
  );
  run.act({ kind: 'mend', ...line });
  yield* verdict(run, asker);
  run.chapter({
    en: [
      'Lag is no difference',
      `The check has let all nodes catch up, and has read the trip again. ${late} has “Busan” now, so there is nothing to report. A check needs no pause of the writes.`,
    ],
    ko: [
      '지연은 차이가 아닙니다',
      `검사는 모든 노드가 따라잡기를 기다린 뒤 여행지를 다시 읽었습니다. 이제 ${late} 노드에도 ‘부산’이 있으니 보고할 것이 없습니다. 검사하려고 쓰기를 멈출 필요는 없습니다.`,
    ],
    before: [
      { arrived: 'catch_up', to: late },
      { arrived: 'reading', from: late },
    ],
    now: [...each(run.nodes, { values: ['Bread', 'Busan'] }), { node: asker, odd: [] }],
  });
}

const setup: LabSetup = {
  strategy: 'single-leader',
  places: oneRegion(3),
  document: 'trip',
  settings: { ack: 'semi-sync', hasCheck: true },
};

export const stories: readonly ScenarioStory[] = [
  { ...storyOf(CheckingStage, setup, withDamage), label: { en: 'A wrong copy', ko: '어긋난 사본' } },
  { ...storyOf(CheckingStage, setup, withLag), label: { en: 'A late copy', ko: '늦은 사본' } },
];
