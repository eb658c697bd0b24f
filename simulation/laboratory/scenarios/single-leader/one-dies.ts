import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import { firstWrite, opening, singleLeaderStory } from './opening.ts';

const quiz: QuizWords = {
  right: 1,
  en: {
    text: 'One node of three is gone. Which nodes still answer reads?',
    options: ['Only the leader', 'Both that are left', 'None, until it is back'],
    answer:
      'Both. Each has a whole copy, and together they are a majority, so they can even make sure that the value is the latest.',
  },
  ko: {
    text: '셋 중 하나가 사라졌습니다. 어느 노드에서 읽을 수 있을까요?',
    options: ['리더에서만', '남은 두 노드 모두', '돌아올 때까지 읽을 수 없다'],
    answer: '둘 다 됩니다. 각자 데이터 전체를 가지고 있고, 둘이면 과반수여서 그 값이 최신인지도 확인할 수 있습니다.',
  },
};

function* script(run: ScenarioDirector): ScriptSteps {
  const [leader, alive, dead] = yield* opening(run);
  yield* firstWrite(run, leader);
  run.act({ kind: 'kill', node: dead });
  run.chapter(
    {
      en: ['Somebody trips over a cable', `${dead} loses power. If it had the only copy, the story would end here.`],
      ko: [
        '누군가 전원 선에 걸려 넘어집니다',
        `${dead} 노드의 전원이 나갔습니다. 데이터가 거기에만 있었다면 이야기는 여기서 끝났을 겁니다.`,
      ],
      now: [{ node: dead, status: 'down' }],
    },
    quiz,
  );
  yield* run.rest();
  yield* run.read('minsu', leader);
  run.chapter({
    en: [
      'The leader answers',
      `Minsu got “Seoul” from ${leader}. Now Jiyeong asks the follower ${alive}, which first checks with the leader that it has missed nothing.`,
    ],
    ko: [
      '리더가 답합니다',
      `민수는 ${leader} 노드에서 ‘서울’을 읽었습니다. 지영은 팔로워인 ${alive} 노드에 묻습니다. 팔로워는 놓친 쓰기가 없는지 리더에게 먼저 확인합니다.`,
    ],
    before: [{ told: 'minsu', by: leader, values: ['Seoul'] }],
    after: [
      { arrived: 'read_index_request', from: alive, to: leader },
      { arrived: 'read_index_response', to: alive },
      { sent: 'read_ok', from: alive },
    ],
  });
  yield* run.read('jiyeong', alive);
  run.chapter({
    en: [
      'So does the follower',
      'Neither reader noticed the failure. Availability is one reason to replicate. Another is that followers share the work of reading. Kill a second node, and see which reads still work.',
    ],
    ko: [
      '팔로워도 답합니다',
      '두 사람 모두 장애가 난 줄도 몰랐습니다. 가용성은 복제를 하는 이유 중 하나입니다. 읽기를 여러 노드가 나눠 맡을 수 있다는 것도 그렇습니다. 노드를 하나 더 죽이면 어떤 읽기가 여전히 되는지도 확인해 보세요.',
    ],
    before: [{ told: 'jiyeong', by: alive, values: ['Seoul'] }],
  });
}

export const stories = [singleLeaderStory(script)];
