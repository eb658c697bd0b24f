import type { Director, QuestionWords, Waiting } from '../../engine/director.ts';
import { elected, firstWrite, opening, singleLeaderStory } from './opening.ts';

const question: QuestionWords = {
  right: 2,
  en: {
    text: 'The others will go on without this leader, and Jiyeong will write “Jeju”. What becomes of “Busan”?',
    options: ['It is lost without a trace', 'It overwrites “Jeju”', 'It comes back as a branch'],
    answer:
      'It comes back as a branch, and “Jeju” stays current. Many databases discard such a write. Tercet keeps it, provided that the old leader returns with its disk.',
  },
  ko: {
    text: '나머지 노드는 이 리더 없이 계속 일하고, 지영은 ‘제주’를 씁니다. ‘부산’은 어떻게 될까요?',
    options: ['흔적 없이 사라진다', '‘제주’를 덮어쓴다', '가지로 돌아온다'],
    answer:
      '‘부산’은 가지로 돌아오고 현재 값은 ‘제주’ 그대로입니다. 이런 쓰기를 버리는 데이터베이스도 많지만, Tercet은 옛 리더가 디스크와 함께 돌아오기만 하면 보존합니다.',
  },
};

function* script(run: Director): Waiting {
  const [old, ...others] = yield* opening(run);
  yield* firstWrite(run, old);
  run.act({ kind: 'isolate', node: old });
  run.chapter({
    en: [
      'The leader is cut off',
      `${old} is alive, but no other node hears it. It still believes that it leads, and Minsu can still reach it.`,
    ],
    ko: [
      '리더의 연결이 끊깁니다',
      `${old} 노드는 살아 있지만 다른 노드와 연락이 닿지 않습니다. 자신은 아직 리더라고 믿고 있고, 민수와도 연결되어 있습니다.`,
    ],
  });
  yield* run.rest(30);
  yield* run.write('minsu', old, 'Busan', { ack: 'async' });
  run.chapter(
    {
      en: [
        '“Busan” is on one disk only',
        'Minsu changed his mind and wrote “Busan”, asynchronously. The leader waited for its own disk alone and said “saved”.',
      ],
      ko: [
        '‘부산’은 한 곳에만 있습니다',
        '마음이 바뀐 민수가 비동기식으로 ‘부산’을 썼습니다. 리더는 자기 디스크에만 적고 “저장됨”이라고 답했습니다.',
      ],
    },
    question,
  );
  const leader = yield* elected(run, others);
  yield () => run.state(old).role !== 'leader';
  const { epoch } = run.state(leader);
  run.chapter({
    en: [
      'The majority goes on',
      `The heartbeats stopped, so the other two elected ${leader} for epoch ${epoch}. ${old} heard no majority and stepped down. Now Jiyeong writes “Jeju”.`,
    ],
    ko: [
      '과반수는 계속 나아갑니다',
      `하트비트가 끊기자 남은 둘이 ${leader} 노드를 에포크 ${epoch}의 리더로 뽑았습니다. 과반수의 응답을 듣지 못한 ${old} 노드는 스스로 물러났습니다. 이제 지영이 ‘제주’를 씁니다.`,
    ],
  });
  yield* run.rest();
  yield* run.write('jiyeong', leader, 'Jeju');
  yield* run.spread('Jeju', others);
  yield* run.rest();
  run.act({ kind: 'rejoin', node: old });
  yield () => run.state(old).kept.length > 0;
  run.chapter({
    en: [
      'The old leader returns',
      `The lines are mended, and the higher epoch counts. ${old} takes the log of the new leader. “Busan” has no place in it, so ${old} puts that write aside.`,
    ],
    ko: [
      '옛 리더가 돌아옵니다',
      `연결이 돌아오면 더 높은 에포크를 따라야 합니다. ${old} 노드는 새 리더의 로그를 받아들이고, 자리를 잃은 ‘부산’은 따로 챙겨 둡니다.`,
    ],
  });
  yield () => run.nodes.every((name) => run.state(name).documents[0]?.branches?.includes('Busan'));
  yield () => run.state(old).kept.length === 0;
  run.chapter({
    en: [
      '“Busan” comes back as a branch',
      `${old} handed the write over, and all nodes keep it as a closed branch. Readers get “Jeju”, but Minsu can still find what he wrote.`,
    ],
    ko: [
      '‘부산’은 가지로 돌아옵니다',
      `${old} 노드가 넘겨준 쓰기를 모든 노드가 닫힌 가지로 보관합니다. 읽으면 ‘제주’가 나오지만, 민수는 자기가 쓴 값도 다시 찾을 수 있습니다.`,
    ],
  });
}

export const stories = [singleLeaderStory(script)];
