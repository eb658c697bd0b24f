import type { LabRun } from '../../run.ts';
import { singleLeaderWords } from '../single-leader/words.ts';

/** The messages of a group with one leader, and of a check of its replicas. */
export const checkingWords = {
  ...singleLeaderWords,
  digests_request: {
    label: { en: 'digests?', ko: '요약값 요청' },
    why: {
      en: 'The checking node asks each replica for one digest of each range of ids.',
      ko: '검사하는 노드가 각 복제본에 ID 구간마다 요약값 하나씩을 요청합니다.',
    },
  },
  digests: {
    label: { en: 'digests', ko: '요약값' },
    why: {
      en: 'A digest covers the stored bytes of all documents in its range. Equal digests mean equal documents.',
      ko: '요약값은 구간에 든 모든 문서의 저장된 바이트로 계산합니다. 요약값이 같으면 문서도 같습니다.',
    },
  },
  list_request: {
    label: { en: 'list?', ko: '목록 요청' },
    why: {
      en: 'The digests of a range differ, so the node asks for a digest of each document in that range.',
      ko: '한 구간의 요약값이 서로 달라서, 그 구간에 든 문서마다 요약값을 요청합니다.',
    },
  },
  list: {
    label: { en: 'list', ko: '목록' },
    why: {
      en: 'The id, the revision and the digest of each document. A document that differs is only a suspect, because a replica may lag.',
      ko: '문서마다 ID, 리비전, 요약값을 보냅니다. 복제가 늦은 것일 수도 있으므로, 서로 다른 문서는 아직 의심 대상일 뿐입니다.',
    },
  },
  reading_request: {
    label: { en: 'look again', ko: '다시 확인' },
    why: {
      en: 'Each suspect is read three times. Only a difference that outlasts all three readings counts.',
      ko: '의심되는 문서는 세 번 읽습니다. 세 번 내내 남아 있는 차이만 인정합니다.',
    },
  },
  reading: {
    label: { en: 'my copy', ko: '내 사본' },
    why: {
      en: 'The revision and the digest of each suspect, and whether the id of the revision follows from the stored bytes.',
      ko: '의심되는 문서의 리비전과 요약값, 그리고 저장된 바이트에서 그 리비전 ID가 나오는지를 알립니다.',
    },
  },
  catch_up: {
    label: { en: 'catch up', ko: '따라잡기' },
    why: {
      en: 'Between two readings, each replica applies all that is committed. That removes every difference that is only lag.',
      ko: '읽기와 읽기 사이에 각 복제본이 커밋된 항목을 모두 적용합니다. 복제 지연으로 생긴 차이는 이때 사라집니다.',
    },
  },
  caught_up: {
    label: { en: 'caught up?', ko: '따라잡기 결과' },
    why: {
      en: 'The replica says whether it has caught up. If one has not, the check judges only the bytes of equal revisions.',
      ko: '복제본이 따라잡았는지 알립니다. 하나라도 따라잡지 못하면 같은 리비전의 바이트만 비교합니다.',
    },
  },
  repair: {
    label: { en: 'repair', ko: '복구 지시' },
    why: {
      en: 'The check tells the odd node from which node to fetch. It does so only if the evidence shows which copy is right.',
      ko: '어긋난 노드에 어느 노드에서 받아 올지 알려 줍니다. 어느 사본이 옳은지 근거가 있을 때만 그렇게 합니다.',
    },
  },
  replica_request: {
    label: { en: 'documents?', ko: '문서 요청' },
    why: {
      en: 'The odd node asks a node with the right copy for its documents.',
      ko: '어긋난 노드가 옳은 사본을 가진 노드에 문서를 요청합니다.',
    },
  },
  replica: {
    label: { en: 'documents', ko: '문서' },
    why: {
      en: 'Only a repair sends documents. They replace the copies of the odd node, and make no new revision.',
      ko: '문서는 복구할 때만 오갑니다. 어긋난 노드의 사본을 대체하며, 새 리비전은 만들지 않습니다.',
    },
  },
  repaired: {
    label: { en: 'repaired', ko: '복구함' },
    why: { en: 'The node has stored the right copies.', ko: '노드가 옳은 사본을 저장했습니다.' },
  },
} satisfies LabRun['messages'];
