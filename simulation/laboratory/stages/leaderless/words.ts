import type { LabRun } from '../../run.ts';
import { clientWords } from '../client-words.ts';

/** The messages between leaderless replicas. */
export const leaderlessWords = {
  ...clientWords,
  heartbeat: {
    label: { en: 'heartbeat', ko: '하트비트' },
    why: {
      en: 'The node shows that it is alive. The others use that to choose whom to ask first.',
      ko: '노드가 살아 있음을 알립니다. 다른 노드들은 이를 보고 누구에게 먼저 물을지 정합니다.',
    },
  },
  join: {
    label: { en: 'store', ko: '저장 요청' },
    why: {
      en: 'The replica is to store this revision: a new write, or one that a comparison found missing.',
      ko: '복제본에 리비전을 저장하라고 보냅니다. 새 쓰기이거나, 비교해 보니 빠져 있던 쓰기입니다.',
    },
  },
  stand_in: {
    label: { en: 'stand in', ko: '대신 보관' },
    why: {
      en: 'A replica does not answer, so another node is to keep the write for it.',
      ko: '응답하지 않는 복제본을 대신해 다른 노드에 쓰기를 맡깁니다.',
    },
  },
  hint: {
    label: { en: 'hint', ko: '힌트' },
    why: {
      en: 'The node kept this write for a replica that did not confirm it, and now delivers it.',
      ko: '응답이 없던 복제본을 위해 보관해 둔 쓰기를 이제 전달합니다.',
    },
  },
  durable: {
    label: { en: 'on disk', ko: '기록함' },
    why: { en: 'The node has the revision on its disk.', ko: '노드가 리비전을 디스크에 기록했습니다.' },
  },
  not_counted: {
    label: { en: 'cannot', ko: '처리 불가' },
    why: {
      en: 'The replica cannot serve this request now, and does not count for the quorum.',
      ko: '복제본이 지금은 요청을 처리할 수 없어 정족수에 포함되지 않습니다.',
    },
  },
  ask_digest: {
    label: { en: 'digest?', ko: '해시 요청' },
    why: {
      en: 'A read needs R replicas. A short digest is enough to see whether they agree.',
      ko: '읽기에는 복제본 R개가 필요합니다. 서로 같은지는 짧은 해시만 받아 봐도 알 수 있습니다.',
    },
  },
  digest: {
    label: { en: 'digest', ko: '해시' },
    why: {
      en: 'The replica answers with a digest of its latest revisions.',
      ko: '복제본이 자신이 가진 최신 리비전의 해시로 답합니다.',
    },
  },
  ask_document: {
    label: { en: 'document?', ko: '문서 요청' },
    why: {
      en: 'The coordinator needs the revisions themselves, because this replica may have other ones.',
      ko: '이 복제본이 다른 리비전을 가졌을 수 있어서 코디네이터가 문서 자체를 요청합니다.',
    },
  },
  document: {
    label: { en: 'document', ko: '문서' },
    why: {
      en: 'The replica sends its latest revisions with their ancestry, which shows what replaces what.',
      ko: '최신 리비전을 계보와 함께 보냅니다. 계보를 보면 어느 것이 어느 것을 대체하는지 알 수 있습니다.',
    },
  },
  repair: {
    label: { en: 'repair', ko: '읽기 복구' },
    why: {
      en: 'A read found this replica stale, so the coordinator sends it the missing revisions.',
      ko: '읽다가 뒤처진 복제본을 발견해서 코디네이터가 빠진 리비전을 보냅니다.',
    },
  },
  compare: {
    label: { en: 'compare', ko: '비교' },
    why: {
      en: 'Anti-entropy: the replica sends one sum over all its documents, the root of its Merkle tree.',
      ko: '안티 엔트로피입니다. 모든 문서를 요약한 값 하나, 곧 머클 트리의 루트를 보냅니다.',
    },
  },
  equal: {
    label: { en: 'equal', ko: '같음' },
    why: {
      en: 'The sums are equal, so nothing needs to be copied.',
      ko: '요약값이 같아서 복사할 것이 없습니다.',
    },
  },
  narrow: {
    label: { en: 'where?', ko: '차이 찾기' },
    why: {
      en: 'The sums differ. The replica goes down the Merkle tree to find the documents.',
      ko: '요약값이 다릅니다. 머클 트리를 따라 내려가며 어느 문서가 다른지 찾습니다.',
    },
  },
  sums: {
    label: { en: 'sums', ko: '요약값' },
    why: {
      en: 'The replica describes the part of its Merkle tree that was asked for.',
      ko: '머클 트리에서 요청받은 부분의 내용을 알려 줍니다.',
    },
  },
  fetch: {
    label: { en: 'fetch', ko: '리비전 요청' },
    why: {
      en: 'The comparison found revisions that this replica lacks.',
      ko: '비교해 보니 자신에게 없는 리비전이 있어서 요청합니다.',
    },
  },
  fetched: {
    label: { en: 'revisions', ko: '리비전' },
    why: {
      en: 'The replica sends the revisions that the other one lacks.',
      ko: '상대에게 없는 리비전을 보냅니다.',
    },
  },
  nothing_left: {
    label: { en: 'nothing left', ko: '보낼 것 없음' },
    why: {
      en: 'The comparison ends. The revision that this replica meant to send has just been replaced by a newer one.',
      ko: '비교를 마칩니다. 보내려던 리비전은 방금 더 새로운 것으로 대체되었습니다.',
    },
  },
  upkeep: {
    label: { en: 'upkeep', ko: '상태 확인' },
    why: {
      en: 'Replicas tell each other whether they are complete, and which deletions they have forgotten.',
      ko: '데이터가 온전한지, 어떤 삭제 기록을 정리했는지 복제본끼리 알립니다.',
    },
  },
} satisfies LabRun['messages'];
