/** The backup is a client of the cluster, as `tercet backup` is: a point is a read, and a restore writes what was read. */

import { each } from '../../claims.ts';
import type { QuizWords, ScenarioDirector, ScriptSteps } from '../../engine/director.ts';
import type { ScenarioStory } from '../../run.ts';
import { oneRegion } from '../places.ts';
import { elected, firstWrite, opening, singleLeaderStory } from './opening.ts';

const mistake = '???';

const ofReplicas: QuizWords = {
  right: 2,
  en: {
    text: 'There are three replicas. Which of them will keep “Seoul” as its value?',
    options: ['Both followers', 'The slower follower', 'None'],
    answer:
      'None. Replication makes all copies equal, and no node can tell a mistake from any other write. A slow follower only gets the mistake later.',
  },
  ko: {
    text: '복제본은 셋입니다. 그중 ‘서울’을 값으로 간직할 복제본은 어느 것일까요?',
    options: ['두 팔로워 모두', '느린 팔로워', '하나도 없다'],
    answer:
      '하나도 없습니다. 복제는 모든 사본을 같게 만들고, 노드는 실수와 다른 쓰기를 구별하지 못합니다. 느린 팔로워는 실수를 조금 늦게 받을 뿐입니다.',
  },
};

const ofRestores: QuizWords = {
  right: 1,
  en: {
    text: 'The backup has “Seoul”. How can that value return to all nodes?',
    options: ['The nodes cut the mistake from their logs', 'As a new write', 'A failover brings it back'],
    answer:
      'As a new write. A committed entry is never taken back, so the restore writes the old value again, after the mistake.',
  },
  ko: {
    text: '백업에는 ‘서울’이 있습니다. 이 값은 어떻게 모든 노드로 돌아올까요?',
    options: ['노드가 로그에서 실수를 잘라 낸다', '새 쓰기로 돌아온다', '장애 조치가 되살린다'],
    answer: '새 쓰기로 돌아옵니다. 커밋된 항목은 취소되지 않으므로, 복원은 실수 뒤에 예전 값을 다시 씁니다.',
  },
};

function* spreadMistake(run: ScenarioDirector, leader: string, quiz: QuizWords): ScriptSteps {
  const asked = run.act({ kind: 'write', client: 'minsu', node: leader, value: mistake });
  run.chapter(
    {
      en: [
        'A bad deploy',
        `Minsu has released a new version of the app, and a bug in it overwrites the trip with “${mistake}”. A deletion would take the same way.`,
      ],
      ko: [
        '잘못된 배포',
        `민수가 앱의 새 버전을 배포했는데, 버그가 여행지를 ‘${mistake}’로 덮어씁니다. 실수로 삭제해도 같은 길을 따라갑니다.`,
      ],
      before: [{ did: 'write', value: mistake }],
      now: each(run.nodes, { values: ['Seoul'] }),
    },
    quiz,
  );
  const { ms } = yield* run.answer(asked);
  yield* run.spread(mistake);
  run.chapter({
    en: [
      'Every replica has the mistake',
      `The write was saved after ${ms} ms, and a moment later all three nodes show it. Nothing has failed: replication did exactly its job.`,
    ],
    ko: [
      '모든 복제본이 실수를 받았습니다',
      `쓰기는 ${ms}ms 만에 저장되었고, 잠시 뒤 세 노드가 모두 그 값을 보여 줍니다. 고장 난 것은 없습니다. 복제는 할 일을 정확히 했습니다.`,
    ],
    before: [{ told: 'minsu', outcome: 'ok', values: [mistake] }],
    now: each(run.nodes, { values: [mistake] }),
  });
  yield* run.rest();
}

/** Returns the new leader. */
function* failOver(run: ScenarioDirector, old: string): ScriptSteps<string> {
  run.act({ kind: 'kill', node: old });
  const others = run.nodes.filter((name) => name !== old);
  const leader = yield* elected(run, others);
  yield* run.read('minsu', leader);
  run.chapter({
    en: [
      'A failover does not help',
      `Minsu kills ${old}, and ${leader} takes over. It answers “${mistake}” too. Every later leader has all committed writes, the wrong ones included.`,
    ],
    ko: [
      '장애 조치도 소용없습니다',
      `민수가 ${old} 노드를 끄자 ${leader} 노드가 리더가 됩니다. 그래도 답은 ‘${mistake}’입니다. 새 리더에게는 커밋된 쓰기가 모두 있고, 잘못된 쓰기도 예외가 아닙니다.`,
    ],
    before: [
      { did: 'kill', node: old },
      { told: 'minsu', by: leader, values: [mistake] },
    ],
    now: [{ node: leader, role: 'leader', values: [mistake] }],
  });
  yield* run.rest();
  return leader;
}

function* withReplicasAlone(run: ScenarioDirector): ScriptSteps {
  const [old] = yield* opening(run);
  yield* firstWrite(run, old);
  yield* spreadMistake(run, old, ofReplicas);
  yield* failOver(run, old);
  run.act({ kind: 'restart', node: old });
  yield* run.read('jiyeong', old);
  run.chapter({
    en: [
      'Three copies, and no way back',
      `${old} returns, and Jiyeong gets the same answer there. “Seoul” is still in the logs, but only for now: real nodes drop old entries, and compact old revisions away. Now choose “With a backup”.`,
    ],
    ko: [
      '사본은 셋이지만 돌아갈 길이 없습니다',
      `${old} 노드가 돌아왔지만 지영이 받는 답은 같습니다. 로그에 ‘서울’이 남아 있는 것도 잠시뿐입니다. 실제 노드는 오래된 항목을 지우고, 압축으로 옛 리비전도 없앱니다. 이제 ‘백업과 함께’를 골라 보세요.`,
    ],
    before: [
      { did: 'restart', node: old },
      { told: 'jiyeong', by: old, values: [mistake] },
    ],
    now: each(run.nodes, { status: 'up', values: [mistake], committed: `Seoul ${mistake}` }),
  });
}

function* withBackup(run: ScenarioDirector): ScriptSteps {
  const [old, follower] = yield* opening(run);
  yield* firstWrite(run, old);
  const [point] = (yield* run.read('backup', follower)).values;
  // A person's faults can make the read fail. The story then has nothing to restore.
  if (point === undefined) return;
  run.chapter({
    en: [
      'The backup takes a point',
      'The backup runs beside the cluster. It reads “Seoul” and stores it elsewhere, as the state of this moment. Unlike a replica, that point follows no later write.',
    ],
    ko: [
      '백업이 한 시점을 남깁니다',
      '백업은 클러스터 옆에서 따로 돌아갑니다. ‘서울’을 읽어 이 순간의 상태로 다른 곳에 보관합니다. 복제본과 달리 이 시점은 이후의 쓰기를 따라가지 않습니다.',
    ],
    before: [{ told: 'backup', outcome: 'ok', values: ['Seoul'] }],
  });
  yield* run.rest();
  yield* spreadMistake(run, old, ofRestores);
  const leader = yield* failOver(run, old);
  const restoring = run.act({ kind: 'write', client: 'backup', node: leader, value: point });
  run.chapter({
    en: [
      'The restore is a write',
      `Minsu restores the last point before the deploy. The backup sends “Seoul” to ${leader}, which makes a new revision of it and replicates that like any other.`,
    ],
    ko: [
      '복원도 쓰기입니다',
      `민수가 배포 직전의 시점을 복원합니다. 백업이 ${leader} 노드에 ‘서울’을 보내면, 리더는 이를 새 리비전으로 만들어 여느 쓰기처럼 복제합니다.`,
    ],
    after: [
      { arrived: 'write', from: 'backup', to: leader, values: ['Seoul'] },
      { arrived: 'append_request', from: leader, values: ['Seoul'] },
      { told: 'backup', outcome: 'ok' },
    ],
  });
  yield* run.answer(restoring);
  run.act({ kind: 'restart', node: old });
  yield* run.read('minsu', old);
  yield* run.spread(point);
  run.chapter({
    en: [
      'The value is back everywhere',
      `${old} returns and catches up as usual, and so would a phone. The logs still have the mistake, with the restore after it. Replicas protect against a lost machine, and a backup against a wrong write.`,
    ],
    ko: [
      '값이 모든 곳에 돌아왔습니다',
      `${old} 노드도 돌아와 평소처럼 따라잡습니다. 휴대폰도 마찬가지입니다. 로그에는 실수가 그대로 있고, 그 뒤에 복원이 이어집니다. 복제본은 장비 고장을, 백업은 잘못된 쓰기를 대비합니다.`,
    ],
    before: [
      { did: 'restart', node: old },
      { told: 'minsu', by: old, values: ['Seoul'] },
    ],
    now: each(run.nodes, { values: ['Seoul'], committed: `Seoul ${mistake} Seoul` }),
  });
}

export const stories: readonly ScenarioStory[] = [
  { ...singleLeaderStory(withReplicasAlone), label: { en: 'Replicas alone', ko: '복제본만으로' } },
  {
    ...singleLeaderStory(withBackup, { places: oneRegion(3).with(-1, { name: 'backup', kind: 'client' }) }),
    label: { en: 'With a backup', ko: '백업과 함께' },
  },
];
