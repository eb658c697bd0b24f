import type { Director, QuestionWords, Waiting } from '../../engine/director.ts';
import { leaderlessStory, missedWrite } from './opening.ts';

const question: QuestionWords = {
  right: 1,
  en: {
    text: 'Jiyeong happens to ask n3, with R = 2. What does she get?',
    options: ['Version 6', 'Version 7', 'Both, as a conflict'],
    answer:
      'Version 7. Any two replicas include one that has it. Version 7 descends from version 6, so they do not conflict.',
  },
  ko: {
    text: '지영이 하필 n3 노드에 R = 2로 묻습니다. 무엇을 받을까요?',
    options: ['버전 6', '버전 7', '충돌이므로 둘 다'],
    answer:
      '버전 7입니다. 어느 복제본 둘을 골라도 적어도 하나에는 버전 7이 있습니다. 버전 7은 버전 6에서 나왔으므로 충돌도 아닙니다.',
  },
};

function* script(run: Director): Waiting {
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
    },
    question,
  );
  yield* run.rest();
  run.chapter({
    en: [
      'A second opinion',
      'A read needs two replicas, so n3 compares its document with that of another node. They differ, and n3 fetches the other revision.',
    ],
    ko: [
      '한 곳에 더 물어봅니다',
      '읽기에는 복제본 둘이 필요하므로 n3 노드는 자기 문서를 다른 노드의 것과 비교합니다. 서로 다르니 상대의 리비전을 받아 옵니다.',
    ],
  });
  yield* run.read('jiyeong', 'n3');
  yield* run.spread('v7');
  run.chapter({
    en: [
      'The read repairs the replica',
      'Jiyeong got version 7, and n3 has stored it, too. This is read repair: values that are read often heal quickly.',
    ],
    ko: [
      '읽기가 복제본을 고칩니다',
      '지영은 버전 7을 받았고, n3 노드도 그 김에 버전 7을 저장했습니다. 이것이 읽기 복구입니다. 자주 읽는 값일수록 빨리 고쳐집니다.',
    ],
  });
}

export const stories = [leaderlessStory(script, { document: 'photo', settings: { hasHints: false } })];
