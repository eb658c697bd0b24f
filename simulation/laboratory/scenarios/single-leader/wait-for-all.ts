import { each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import { firstWrite, opening, singleLeaderStory } from './opening.ts';

const quiz: QuizWords = {
  right: 1,
  en: {
    text: 'Minsu is about to write “Busan”. When does he hear “saved”?',
    options: ['When two nodes have it', 'Only after the dead node is back', 'At once'],
    answer:
      'Only after the dead node is back and has the write. With synchronous replication, any single node can hold up every answer.',
  },
  ko: {
    text: '민수가 곧 ‘부산’을 씁니다. “저장됨”이라는 답은 언제 올까요?',
    options: ['두 노드가 기록하면', '죽은 노드가 돌아온 뒤에야', '곧바로'],
    answer:
      '죽은 노드가 돌아와 기록한 뒤에야 옵니다. 동기식 복제에서는 노드 하나만 멈춰도 모든 쓰기가 응답을 받지 못합니다.',
  },
};

function* script(run: ScenarioDirector): ScriptSteps {
  const [leader, alive, dead] = yield* opening(run);
  yield* firstWrite(run, leader);
  run.act({ kind: 'kill', node: dead });
  run.chapter(
    {
      en: [
        'A follower dies',
        `This database replicates synchronously: “saved” means that all three disks have the write. Now ${dead} is gone.`,
      ],
      ko: [
        '팔로워가 죽습니다',
        `이 데이터베이스는 동기식으로 복제합니다. “저장됨”은 디스크 세 개에 모두 기록했다는 뜻입니다. 그런데 ${dead} 노드가 죽었습니다.`,
      ],
      before: [{ told: 'minsu', copies: run.nodes }],
      now: [{ node: dead, status: 'down' }],
    },
    quiz,
  );
  yield* run.rest();
  const asked = run.act({ kind: 'write', client: 'minsu', node: leader, value: 'Busan' });
  yield* run.spread('Busan', [leader, alive]);
  yield* run.read('jiyeong', alive, { consistency: 'eventual' });
  run.chapter({
    en: [
      'Two are not enough',
      'A majority has “Busan”, so it is committed and Jiyeong has read it already. But Minsu was promised three disks, and he waits.',
    ],
    ko: [
      '둘로는 모자랍니다',
      '과반수가 ‘부산’을 기록해 커밋되었고, 지영은 벌써 읽기까지 했습니다. 하지만 디스크 세 개를 약속받은 민수는 계속 기다립니다.',
    ],
    before: [{ told: 'jiyeong', values: ['Busan'] }, { never: { told: 'minsu' } }],
    now: each([leader, alive], { committed: 'Seoul Busan' }),
    after: [{ never: { told: 'minsu' } }],
  });
  yield* run.rest(1_000);
  run.act({ kind: 'restart', node: dead });
  run.chapter({
    en: ['The follower returns', `A second later ${dead} starts again, and the leader sends the missing entry.`],
    ko: ['팔로워가 돌아옵니다', `1초 뒤 ${dead} 노드가 다시 켜지고, 리더가 빠진 항목을 보냅니다.`],
    after: [{ arrived: 'append_request', to: dead, values: ['Busan'] }],
  });
  const { ms } = yield* run.answer(asked);
  run.chapter({
    en: [
      'Saved at last',
      `The answer took ${ms} ms. The write would survive the loss of any two disks, but every added node is one more that can make Minsu wait.`,
    ],
    ko: [
      '드디어 저장되었습니다',
      `응답까지 ${ms}ms가 걸렸습니다. 이제 어느 디스크 두 개를 잃어도 값은 남습니다. 대신 노드를 늘릴수록 민수를 기다리게 할 노드도 늘어납니다.`,
    ],
    before: [{ told: 'minsu', outcome: 'ok', copies: run.nodes }],
  });
}

export const stories = [singleLeaderStory(script, { settings: { ack: 'sync' } })];
