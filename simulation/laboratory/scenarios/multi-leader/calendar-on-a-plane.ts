import { each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import type { LabParticipant } from '../../setup.ts';
import { multiLeaderStory } from './opening.ts';

const quiz: QuizWords = {
  right: 2,
  en: {
    text: 'The plane lands, and the phone connects. Which of the new events remain?',
    options: ['Only Jiyeong’s dinner', 'Only Minsu’s hike', 'Both'],
    answer:
      'Both. Each event is a document of its own, and replication adds what the other side lacks. Only two edits of the same event would conflict.',
  },
  ko: {
    text: '비행기가 착륙해 휴대폰이 다시 연결됩니다. 새 일정 중 무엇이 남을까요?',
    options: ['지영의 저녁 약속만', '민수의 등산만', '둘 다'],
    answer:
      '둘 다 남습니다. 일정은 저마다 별개의 문서이고, 복제는 상대에게 없는 것을 더할 뿐입니다. 같은 일정을 양쪽에서 고쳤을 때만 충돌합니다.',
  },
};

const places: readonly LabParticipant[] = [
  { name: 'n1', kind: 'node' },
  { name: 'phone', kind: 'phone' },
  { name: 'jiyeong', kind: 'client' },
];
const replicas = ['n1', 'phone'];

function* script(run: ScenarioDirector): ScriptSteps {
  run.chapter({
    en: [
      'A database in his pocket',
      'Minsu and Jiyeong share a calendar. His phone has a replica of its own: it stores his dentist’s appointment for Monday at once, and tells the node afterwards.',
    ],
    ko: [
      '주머니 속의 데이터베이스',
      '민수와 지영은 캘린더를 함께 씁니다. 민수의 휴대폰에는 복제본이 들어 있어서, 월요일 치과 예약을 먼저 저장하고 노드에는 나중에 알립니다.',
    ],
    after: [
      { told: 'phone', outcome: 'ok', copies: ['phone'] },
      { node: 'n1', values: ['Dentist'] },
    ],
  });
  yield* run.rest(200);
  yield* run.write('phone', 'phone', 'Dentist');
  yield* run.spread('Dentist');
  yield* run.rest(200);
  run.act({ kind: 'isolate', node: 'phone' });
  run.chapter({
    en: [
      'Flight mode',
      'The phone is offline and still takes writes. That makes it a leader, like a tiny datacenter with a very bad line.',
    ],
    ko: [
      '비행기 모드',
      '휴대폰은 오프라인에서도 쓰기를 받습니다. 그러니 휴대폰도 리더입니다. 회선이 아주 나쁜 초소형 데이터센터인 셈입니다.',
    ],
    after: [{ told: 'phone', outcome: 'ok', values: ['Hiking'] }],
  });
  yield* run.rest();
  yield* run.write('phone', 'phone', 'Hiking', { document: 'sunday' });
  yield* run.rest();
  yield* run.write('jiyeong', 'n1', 'Dinner', { document: 'saturday' });
  yield* run.rest(300);
  run.chapter(
    {
      en: [
        'Two different calendars',
        'Above the clouds Minsu planned a hike for Sunday. On the ground Jiyeong added a dinner on Saturday.',
      ],
      ko: ['서로 달라진 캘린더', '민수는 구름 위에서 일요일 등산을, 지영은 땅에서 토요일 저녁 약속을 넣었습니다.'],
      now: [
        { node: 'phone', values: ['Dentist', 'Hiking'] },
        { node: 'n1', values: ['Dentist', 'Dinner'] },
      ],
    },
    quiz,
  );
  yield* run.rest();
  run.act({ kind: 'rejoin', node: 'phone' });
  yield* run.spread('Hiking', replicas, 'sunday');
  yield* run.spread('Dinner', replicas, 'saturday');
  run.chapter({
    en: [
      'A full week',
      'The phone tried again and copied in both directions. Both replicas have all three events. The flight was only a long replication lag.',
    ],
    ko: [
      '꽉 찬 한 주',
      '휴대폰이 다시 접속해 양방향으로 복제했습니다. 이제 양쪽에 일정 세 개가 모두 있습니다. 비행은 조금 긴 복제 지연이었을 뿐입니다.',
    ],
    before: [
      [
        { arrived: 'revisions', to: 'n1', values: ['Hiking'] },
        { arrived: 'revisions', to: 'phone', values: ['Dinner'] },
      ],
    ],
    now: each(replicas, { values: ['Dentist', 'Dinner', 'Hiking'] }),
  });
}

export const stories = [multiLeaderStory(script, { places, document: 'monday' })];
