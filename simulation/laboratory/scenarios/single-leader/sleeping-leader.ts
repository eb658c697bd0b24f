import type { Director, QuestionWords, Waiting } from '../../engine/director.ts';
import { elected, firstWrite, opening, singleLeaderStory } from './opening.ts';

const question: QuestionWords = {
  right: 1,
  en: {
    text: 'The old leader wakes, and finds a write from Minsu. Can it commit that write in its old epoch?',
    options: ['Yes, nobody has told it yet', 'No, it gets no majority', 'Yes, if it is quick'],
    answer:
      'No. A commit needs a majority, and both other nodes would refuse entries from a leader of the old epoch. The epoch works as a fencing token.',
  },
  ko: {
    text: '옛 리더가 깨어나 민수의 쓰기를 발견합니다. 이 쓰기를 예전 에포크에서 커밋할 수 있을까요?',
    options: [
      '아직 아무 말도 못 들었으니 할 수 있다',
      '과반수를 얻지 못해 할 수 없다',
      '서두르면 할 수 있다',
    ],
    answer:
      '할 수 없습니다. 커밋에는 과반수가 필요한데, 나머지 두 노드는 지난 에포크의 리더가 보내는 항목을 거절합니다. 에포크가 펜싱 토큰 구실을 하는 셈입니다.',
  },
};

function* script(run: Director): Waiting {
  const [old, ...others] = yield* opening(run);
  yield* firstWrite(run, old);
  run.act({ kind: 'pause', node: old });
  run.chapter({
    en: [
      'The leader falls asleep',
      `${old} freezes, as in a long garbage collection. From outside, sleep and death look alike. Minsu sends it “Busan”, which lies there unread.`,
    ],
    ko: [
      '리더가 잠듭니다',
      `긴 가비지 컬렉션에 걸린 것처럼 ${old} 노드가 멈춥니다. 밖에서는 잠든 것인지 죽은 것인지 알 수 없습니다. 민수가 보낸 ‘부산’은 읽히지 않은 채 기다립니다.`,
    ],
  });
  const asked = run.act({ kind: 'write', client: 'minsu', node: old, value: 'Busan' });
  const leader = yield* elected(run, others);
  const { epoch } = run.state(leader);
  run.chapter(
    {
      en: [
        'Two nodes call themselves leader',
        `${leader} has won the election for epoch ${epoch}. In its frozen memory, ${old} still leads. This is called split brain, and it corrupts data if both can commit.`,
      ],
      ko: [
        '두 노드가 서로 리더라고 합니다',
        `${leader} 노드가 에포크 ${epoch}의 리더로 뽑혔습니다. 멈춰 있는 ${old} 노드도 여전히 자신이 리더인 줄 압니다. 이런 상황을 스플릿 브레인이라고 합니다. 둘 다 커밋할 수 있다면 데이터가 망가집니다.`,
      ],
    },
    question,
  );
  yield* run.rest(1_000);
  run.act({ kind: 'resume', node: old });
  yield () => run.state(old).epoch === epoch;
  run.chapter({
    en: [
      'A rude awakening',
      `${old} sees on its clock that it has not heard a majority for too long, and steps down. The waiting messages tell it of epoch ${epoch}.`,
    ],
    ko: [
      '깨어나 보니 세상이 바뀌었습니다',
      `${old} 노드는 시계를 보고 과반수와 너무 오래 연락이 끊겼음을 알아채 스스로 물러납니다. 쌓여 있던 메시지에서 에포크 ${epoch}의 소식도 듣습니다.`,
    ],
  });
  yield* run.answer(asked);
  yield* run.spread('Busan');
  run.chapter({
    en: [
      'One log, one order',
      `${old} passed the write on to the new leader. Every log has “Busan” as an entry of epoch ${epoch}. The old epoch gained no entry.`,
    ],
    ko: [
      '로그도 하나, 순서도 하나',
      `${old} 노드는 민수의 쓰기를 새 리더에게 넘겼습니다. 모든 로그에서 ‘부산’은 에포크 ${epoch}의 항목으로 적혔습니다. 예전 에포크에는 아무것도 추가되지 않았습니다.`,
    ],
  });
}

export const stories = [singleLeaderStory(script)];
