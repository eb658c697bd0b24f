import { each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import type { ScenarioStory } from '../../run.ts';
import { elected, firstWrite, opening, singleLeaderStory } from './opening.ts';

const quiz: QuizWords = {
  right: 1,
  en: {
    text: 'The old leader wakes, and finds a write from Minsu. Can it commit that write in its old epoch?',
    options: ['Yes, nobody has told it yet', 'No, it gets no majority', 'Yes, if it is quick'],
    answer:
      'No. A commit needs a majority, and both other nodes refuse entries from a leader of the old epoch. The epoch works as a fencing token.',
  },
  ko: {
    text: '옛 리더가 깨어나 민수의 쓰기를 발견합니다. 이 쓰기를 예전 에포크에서 커밋할 수 있을까요?',
    options: ['아직 아무 말도 못 들었으니 할 수 있다', '과반수를 얻지 못해 할 수 없다', '서두르면 할 수 있다'],
    answer:
      '할 수 없습니다. 커밋에는 과반수가 필요한데, 나머지 두 노드는 지난 에포크의 리더가 보내는 항목을 거절합니다. 에포크가 펜싱 토큰 구실을 하는 셈입니다.',
  },
};

/** The leader sleeps with a write of Minsu unread, and the others elect a new one. */
function* asleep(run: ScenarioDirector, old: string, others: readonly string[]) {
  const asked = run.act({ kind: 'write', client: 'minsu', node: old, value: 'Busan' });
  const leader = yield* elected(run, others);
  const [past, epoch] = [run.state(old).epoch, run.state(leader).epoch];
  run.chapter(
    {
      en: [
        'Two nodes call themselves leader',
        `${leader} has won the election for epoch ${epoch}. In its frozen memory, ${old} still leads, and Minsu’s “Busan” waits there unread. This is split brain, and it corrupts data if both can commit.`,
      ],
      ko: [
        '두 노드가 서로 리더라고 합니다',
        `${leader} 노드가 에포크 ${epoch}의 리더로 뽑혔습니다. 멈춰 있는 ${old} 노드도 여전히 자신이 리더인 줄 알고, 민수가 보낸 ‘부산’은 거기서 읽히지 않은 채 기다립니다. 이것이 스플릿 브레인입니다. 둘 다 커밋할 수 있다면 데이터가 망가집니다.`,
      ],
      before: [{ arrived: 'write', to: old, values: ['Busan'] }],
      now: [
        { node: leader, role: 'leader' },
        { node: old, role: 'leader', epoch: past, log: 'Seoul' },
      ],
    },
    quiz,
  );
  return { asked, leader, past, epoch };
}

function* suspended(run: ScenarioDirector): ScriptSteps {
  const [old, ...others] = yield* opening(run);
  yield* firstWrite(run, old);
  run.act({ kind: 'skew', node: old, ms: 0, percent: 10 });
  run.act({ kind: 'isolate', node: old });
  run.act({ kind: 'pause', node: old });
  run.chapter({
    en: [
      'The leader falls asleep',
      `The virtual machine of ${old} is suspended. Its clock almost stands still, and messages from the other nodes get lost. From outside, sleep and death look alike.`,
    ],
    ko: [
      '리더가 잠듭니다',
      `${old} 노드의 가상 머신이 일시 정지됩니다. 시계는 거의 멈추고, 다른 노드가 보낸 메시지는 사라집니다. 밖에서는 잠든 것인지 죽은 것인지 알 수 없습니다.`,
    ],
    now: [{ node: old, status: 'paused' }],
    after: [{ lost: 'vote_request', to: old }],
  });
  const { asked, epoch, leader, past } = yield* asleep(run, old, others);
  yield* run.rest();
  // The next heartbeat of the new leader would tell the old one before the refusals do.
  yield* run.until({ lost: 'heartbeat_request', from: leader, to: old });
  run.act({ kind: 'rejoin', node: old });
  run.act({ kind: 'skew', node: old, ms: 0, percent: 100 });
  run.act({ kind: 'resume', node: old });
  yield* run.rest(5);
  run.chapter({
    en: [
      'It goes on as if nothing had happened',
      `By its clock, ${old} slept only for a moment. It logs “Busan” in epoch ${past} and sends the entry to both other nodes.`,
    ],
    ko: [
      '아무 일 없었다는 듯이',
      `${old} 노드의 시계로는 잠깐 졸았을 뿐입니다. ‘부산’을 에포크 ${past}의 항목으로 로그에 적고 나머지 두 노드에 보냅니다.`,
    ],
    before: [others.map((to) => ({ sent: 'append_request', from: old, to, epoch: past, values: ['Busan'] }))],
    now: [{ node: old, role: 'leader', log: 'Seoul Busan' }],
    after: [others.map((from) => ({ sent: 'fenced', from, to: old }))],
  });
  yield () => run.state(old).role !== 'leader';
  run.chapter({
    en: [
      'Both refuse',
      `Neither node takes an entry of epoch ${past}. Their answer names epoch ${epoch}, and so ${old} learns that it is deposed. This is fencing, and it needs no clock.`,
    ],
    ko: [
      '둘 다 거절합니다',
      `어느 노드도 에포크 ${past}의 항목은 받지 않습니다. 거절에 적힌 에포크 ${epoch}의 번호를 보고서야 ${old} 노드는 자리에서 밀려났음을 압니다. 이것이 펜싱이며, 시계에 기대지 않습니다.`,
    ],
    before: [
      others.map((to) => ({ arrived: 'append_request', from: old, to, epoch: past })),
      { arrived: 'fenced', to: old, epoch },
      { node: old, role: 'follower', epoch },
    ],
    now: each(others, { log: 'Seoul' }),
  });
  yield* run.answer(asked);
  yield () => run.state(old).kept.length === 0;
  yield* run.write('minsu', old, 'Busan');
  yield* run.spread('Busan');
  run.chapter({
    en: [
      'One log, one order',
      `${old} dropped its entry, and Minsu never heard “saved” for it. He wrote “Busan” again, and now every log has it once, in epoch ${epoch}.`,
    ],
    ko: [
      '로그도 하나, 순서도 하나',
      `${old} 노드는 그 항목을 버렸고, 민수도 “저장됨”이라는 답은 받지 않았습니다. 민수가 ‘부산’을 다시 쓰자 모든 로그에 에포크 ${epoch}의 항목으로 한 번만 적혔습니다.`,
    ],
    before: [
      [
        { told: 'minsu', outcome: 'unknown' },
        { node: old, log: 'Seoul', kept: [] },
      ],
      { sent: 'append_request', from: leader, epoch, values: ['Busan'] },
      { told: 'minsu', outcome: 'ok' },
    ],
    now: each(run.nodes, { committed: 'Seoul Busan' }),
  });
}

function* collecting(run: ScenarioDirector): ScriptSteps {
  const [old, ...others] = yield* opening(run);
  yield* firstWrite(run, old);
  run.act({ kind: 'pause', node: old });
  run.chapter({
    en: [
      'Only the process sleeps',
      `${old} freezes in a long garbage collection. This time its clock runs on, and messages wait for it.`,
    ],
    ko: [
      '프로세스만 잠듭니다',
      `긴 가비지 컬렉션에 걸려 ${old} 노드가 멈춥니다. 이번에는 시계가 계속 가고, 메시지도 쌓인 채 기다립니다.`,
    ],
    now: [{ node: old, status: 'paused' }],
    after: [{ arrived: 'vote_request', to: old }],
  });
  const { asked, epoch, leader, past } = yield* asleep(run, old, others);
  yield* run.rest(1_000);
  run.act({ kind: 'resume', node: old });
  yield () => run.state(old).epoch === epoch;
  run.chapter({
    en: [
      'A rude awakening',
      `${old} sees on its clock that it has not heard a majority for too long, and steps down before anybody has to refuse it. The waiting messages tell it of epoch ${epoch}.`,
    ],
    ko: [
      '깨어나 보니 세상이 바뀌었습니다',
      `${old} 노드는 시계를 보고 과반수와 너무 오래 연락이 끊겼음을 알아채, 거절당하기도 전에 스스로 물러납니다. 쌓여 있던 메시지에서 에포크 ${epoch}의 소식도 듣습니다.`,
    ],
    before: [
      { node: old, role: 'follower', epoch: past },
      { node: old, epoch },
    ],
    after: [{ never: { sent: 'fenced' } }],
  });
  yield* run.answer(asked);
  yield* run.spread('Busan');
  run.chapter({
    en: [
      'The write finds the new leader',
      `${old} passed the write on to ${leader}. Every log has “Busan” as an entry of epoch ${epoch}. The old epoch gained no entry.`,
    ],
    ko: [
      '쓰기가 새 리더를 찾아갑니다',
      `${old} 노드는 민수의 쓰기를 ${leader} 노드에 넘겼습니다. 모든 로그에서 ‘부산’은 에포크 ${epoch}의 항목으로 적혔습니다. 예전 에포크에는 아무것도 추가되지 않았습니다.`,
    ],
    before: [
      { arrived: 'forward', from: old, to: leader },
      { sent: 'append_request', from: leader, epoch, values: ['Busan'] },
      { told: 'minsu', outcome: 'ok' },
    ],
    now: each(run.nodes, { committed: 'Seoul Busan' }),
  });
}

export const stories: readonly ScenarioStory[] = [
  { ...singleLeaderStory(suspended), label: { en: 'Its clock crawls', ko: '시계가 느려질 때' } },
  { ...singleLeaderStory(collecting), label: { en: 'Its clock runs on', ko: '시계는 제대로 갈 때' } },
];
