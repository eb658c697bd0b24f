import type { LabRun } from '../../run.ts';
import { multiLeaderWords } from '../multi-leader/words.ts';
import { singleLeaderWords } from '../single-leader/words.ts';

/** The messages of a switch, and of the strategies before and after it. */
export const switchingWords = {
  ...singleLeaderWords,
  revisions: multiLeaderWords.revisions,
  stored: multiLeaderWords.stored,
  copy: {
    label: { en: 'your feed?', ko: '피드 요청' },
    why: {
      en: 'The base gathers the changes of the other nodes, and these copy the changes of the base.',
      ko: '기준 복제본은 다른 노드의 변경을 모으고, 다른 노드는 기준 복제본의 변경을 복사합니다.',
    },
  },
  copied: {
    label: { en: 'feed', ko: '피드' },
    why: {
      en: 'The node sends the changes that it has after the named place, in their order.',
      ko: '요청받은 위치 이후의 변경을 순서대로 보냅니다.',
    },
  },
  standing: {
    label: { en: 'how far?', ko: '진행 확인' },
    why: {
      en: 'The leader closes the database only when every node answers and few changes are missing.',
      ko: '모든 노드가 응답하고 남은 변경이 적을 때에만 리더가 데이터베이스를 닫습니다.',
    },
  },
  shut: {
    label: { en: 'gate shut?', ko: '차단 확인' },
    why: {
      en: 'The node is to answer when it holds new writes back, and the earlier ones have ended.',
      ko: '새 쓰기를 대기시키고 진행 중이던 쓰기가 모두 끝나면 응답하라고 요청합니다.',
    },
  },
  end: {
    label: { en: 'your end?', ko: '끝 위치 확인' },
    why: {
      en: 'All gates are shut, so the last place that a node names now stays its last.',
      ko: '모든 노드가 쓰기를 막았으므로, 지금 알려 주는 마지막 위치는 더 바뀌지 않습니다.',
    },
  },
  gather: {
    label: { en: 'gather', ko: '모으기' },
    why: {
      en: 'The base is to take the changes of all other nodes, up to their last places.',
      ko: '다른 모든 노드의 변경을 마지막 위치까지 모으라고 기준 복제본에 요청합니다.',
    },
  },
  reach: {
    label: { en: 'catch up', ko: '따라잡기' },
    why: {
      en: 'The node is to bring its copy to the last place of the base.',
      ko: '사본을 기준 복제본의 마지막 위치까지 맞추라고 요청합니다.',
    },
  },
  stands: {
    label: { en: 'my place', ko: '위치 보고' },
    why: {
      en: 'The node has done what the leader asked, and says how far its replica and its copy are.',
      ko: '리더의 요청을 처리한 뒤, 복제본과 사본이 어디까지 왔는지 알립니다.',
    },
  },
} satisfies LabRun['messages'];
