import type { LabRun } from '../../run.ts';
import { clientWords } from '../client-words.ts';

/** The messages of replications between regions, and with phones. */
export const multiLeaderWords = {
  ...clientWords,
  ask_changes: {
    label: { en: 'news?', ko: '변경 확인' },
    why: {
      en: 'The replica asks what has changed since it last looked.',
      ko: '마지막으로 확인한 뒤에 바뀐 것이 있는지 묻습니다.',
    },
  },
  no_changes: {
    label: { en: 'no news', ko: '변경 없음' },
    why: { en: 'Nothing has changed since the last question.', ko: '지난번 이후로 바뀐 것이 없습니다.' },
  },
  changes: {
    label: { en: 'changes', ko: '변경 목록' },
    why: {
      en: 'The node names its new revisions. The receiver will fetch only those that it lacks.',
      ko: '새 리비전의 이름을 알려 줍니다. 받는 쪽은 자신에게 없는 것만 가져갑니다.',
    },
  },
  offer: {
    label: { en: 'have these?', ko: '보유 확인' },
    why: {
      en: 'The phone names its new revisions, and asks which of them the node lacks.',
      ko: '휴대폰이 새 리비전의 이름을 알리고, 노드에 없는 것이 무엇인지 묻습니다.',
    },
  },
  known: {
    label: { en: 'have them', ko: '이미 있음' },
    why: {
      en: 'The node has all these revisions already.',
      ko: '노드가 이미 모두 가지고 있는 리비전입니다.',
    },
  },
  fetch: {
    label: { en: 'fetch', ko: '리비전 요청' },
    why: {
      en: 'The replica lacks these revisions, and asks for them.',
      ko: '자신에게 없는 리비전을 보내 달라고 요청합니다.',
    },
  },
  revisions: {
    label: { en: 'revisions', ko: '리비전' },
    why: {
      en: 'Revisions travel with their ancestry. The receiver adds them to its graph and overwrites nothing.',
      ko: '리비전은 계보와 함께 전달됩니다. 받는 쪽은 그래프에 더할 뿐 아무것도 덮어쓰지 않습니다.',
    },
  },
  stored: {
    label: { en: 'on disk', ko: '기록함' },
    why: { en: 'The node has the revisions on its disk.', ko: '노드가 리비전을 디스크에 기록했습니다.' },
  },
  checkpoint: {
    label: { en: 'checkpoint', ko: '체크포인트' },
    why: {
      en: 'Both ends keep a note of how far they have copied, and resume there after a break.',
      ko: '어디까지 복사했는지 양쪽에 적어 두고, 연결이 끊기면 그 지점부터 이어 갑니다.',
    },
  },
  greeting: {
    label: { en: 'still here', ko: '안부 확인' },
    why: {
      en: 'The node says that it runs, and whether it hears all others. A ring or a star holds only while all nodes do.',
      ko: '자신이 살아 있다는 것과 다른 노드의 소식이 모두 들리는지를 알립니다. 원형이나 별 모양은 모두가 그럴 때만 유지됩니다.',
    },
  },
  not_now: {
    label: { en: 'not now', ko: '준비 중' },
    why: {
      en: 'The node is not ready. The replication will try again.',
      ko: '노드가 아직 준비되지 않았습니다. 잠시 뒤에 복제를 다시 시도합니다.',
    },
  },
} satisfies LabRun['messages'];
