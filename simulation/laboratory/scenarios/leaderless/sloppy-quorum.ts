import { each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import { oneRegion } from '../places.ts';
import { leaderlessStory, stored } from './opening.ts';

const quiz: QuizWords = {
  right: 0,
  en: {
    text: 'R + W > N holds: 2 + 2 > 3. Jiyeong reads at n2. What does she get?',
    options: ['“Bread”', '“Milk”', 'An error'],
    answer:
      '“Bread”. The write counted a node outside the three owners, so the two quorums need not overlap. A sloppy quorum promises W disks, and no fresh read.',
  },
  ko: {
    text: '2 + 2 > 3이니 R + W > N입니다. 지영이 n2 노드에서 읽으면 무엇을 받을까요?',
    options: ['‘빵’', '‘우유’', '오류'],
    answer:
      '‘빵’입니다. 쓰기가 담당 노드 셋 밖의 노드까지 세었으므로 두 정족수가 겹친다는 보장이 없습니다. 느슨한 정족수는 디스크 W개를 약속할 뿐, 최신 값을 약속하지는 않습니다.',
  },
};

const away = ['n2', 'n3'];
const standIns = ['n4', 'n5'];

function* script(run: ScenarioDirector): ScriptSteps {
  yield* stored(run, 'Bread');
  for (const from of ['n1', ...standIns]) for (const to of away) run.act({ kind: 'cut', from, to });
  run.chapter({
    en: [
      'Two owners are out of reach',
      'The cart belongs on n1, n2 and n3, its owners. Now the network splits, and n1 reaches only n4 and n5. Minsu writes “Milk”, which a strict quorum could not confirm.',
    ],
    ko: [
      '담당 노드 둘에 닿지 않습니다',
      '장바구니의 담당 노드는 n1, n2, n3입니다. 그런데 네트워크가 갈라져 n1 노드는 n4, n5 노드와만 통합니다. 민수가 ‘우유’를 씁니다. 엄격한 정족수라면 채울 수 없는 쓰기입니다.',
    ],
    now: each(standIns, { role: 'stand_in', values: [] }),
    after: [away.map((to) => ({ lost: 'join', from: 'n1', to, values: ['Milk'] }))],
  });
  yield* run.rest();
  yield* run.write('minsu', 'n1', 'Milk');
  yield () => standIns.every((name) => run.state(name).kept.length > 0);
  run.chapter(
    {
      en: [
        'The neighbours stand in',
        'This quorum is sloppy. n4 and n5 keep “Milk” as hints for the missing owners, and their disks count for W. Minsu heard “saved”.',
      ],
      ko: [
        '이웃이 대신 맡습니다',
        '이 데이터베이스는 느슨한 정족수를 씁니다. n4, n5 노드가 담당 노드 대신 ‘우유’를 힌트로 맡고, 그 디스크도 W에 들어갑니다. 민수는 “저장됨”을 받았습니다.',
      ],
      before: [
        { arrived: 'stand_in' },
        { told: 'minsu', outcome: 'ok', copies: (copies) => standIns.some((name) => copies.includes(name)) },
      ],
      now: each(standIns, { kept: ['Milk'] }),
    },
    quiz,
  );
  yield* run.rest();
  yield* run.read('jiyeong', 'n2');
  run.chapter({
    en: [
      'The quorums miss each other',
      'n2 and n3 agreed on “Bread”, and that met R = 2. Neither of them was among the nodes that took the write.',
    ],
    ko: [
      '정족수가 엇갈립니다',
      'n2, n3 노드가 똑같이 ‘빵’이라고 답해 R = 2를 채웠습니다. 둘 다 그 쓰기를 받은 노드가 아닙니다.',
    ],
    before: [{ told: 'jiyeong', outcome: 'ok', values: ['Bread'], copies: away }],
  });
  yield* run.rest();
  run.act({ kind: 'heal' });
  yield* run.spread('Milk', away);
  yield () => standIns.every((name) => run.state(name).kept.length === 0);
  yield* run.read('jiyeong', 'n2');
  run.chapter({
    en: [
      'Hinted handoff',
      'The network is whole again. The stand-ins delivered the write to the owners, and dropped their hints. They keep their own copy of the value. Only now does Jiyeong read “Milk”.',
    ],
    ko: [
      '힌티드 핸드오프',
      '네트워크가 돌아왔습니다. 대리 노드는 맡아 둔 쓰기를 담당 노드에 전하고 힌트를 지웠습니다. 값의 사본은 대리 노드에도 그대로 남습니다. 지영은 이제야 ‘우유’를 읽습니다.',
    ],
    before: [standIns.map((from) => ({ arrived: 'hint', from })), { told: 'jiyeong', values: ['Milk'] }],
    now: [...each(away, { values: ['Milk'] }), ...each(standIns, { kept: [], values: ['Milk'] })],
  });
}

export const stories = [leaderlessStory(script, { places: oneRegion(5), settings: { isSloppy: true } })];
