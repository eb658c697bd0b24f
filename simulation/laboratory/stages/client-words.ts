import type { LabRun } from '../run.ts';

/** The messages of clients, in every strategy. */
export const clientWords = {
  write: {
    label: { en: 'write', ko: '쓰기' },
    why: {
      en: 'A client asks a node to store a value.',
      ko: '클라이언트가 노드에 값을 저장해 달라고 요청합니다.',
    },
  },
  read: {
    label: { en: 'read', ko: '읽기' },
    why: {
      en: 'A client asks a node for the value of a document.',
      ko: '클라이언트가 노드에 문서의 값을 묻습니다.',
    },
  },
  forward: {
    label: { en: 'forward', ko: '전달' },
    why: {
      en: 'This node is not in charge of the request, so it passes the request on.',
      ko: '직접 처리할 수 없는 요청이어서 담당 노드에 넘깁니다.',
    },
  },
  write_ok: {
    label: { en: 'saved', ko: '저장됨' },
    why: {
      en: 'The write is on as many disks as the settings demand.',
      ko: '설정에서 요구하는 수만큼의 디스크에 쓰기가 기록되었습니다.',
    },
  },
  read_ok: {
    label: { en: 'answer', ko: '응답' },
    why: { en: 'The node answers the read with what it found.', ko: '노드가 읽은 결과를 돌려줍니다.' },
  },
  refused: {
    label: { en: 'refused', ko: '거절' },
    why: {
      en: 'The node found no leader, or too few replicas. The request changed nothing.',
      ko: '리더가 없거나 응답하는 복제본이 모자랍니다. 이 요청으로 바뀐 것은 없습니다.',
    },
  },
  conflict: {
    label: { en: 'conflict', ko: '충돌' },
    why: {
      en: 'Another write changed the document first. This write did not happen.',
      ko: '다른 쓰기가 먼저 문서를 바꿨습니다. 이 쓰기는 반영되지 않았습니다.',
    },
  },
  partial: {
    label: { en: 'too few', ko: '정족수 미달' },
    why: {
      en: 'Fewer than W replicas confirmed the write. It is not undone, and may still spread.',
      ko: '쓰기를 확인한 복제본이 W개보다 적습니다. 쓰기는 취소되지 않으며 나중에 퍼질 수 있습니다.',
    },
  },
  unknown: {
    label: { en: 'unknown', ko: '결과 모름' },
    why: {
      en: 'The node began the write, and cannot tell whether it will last.',
      ko: '노드가 쓰기를 시작했지만 끝까지 남을지는 알 수 없습니다.',
    },
  },
} satisfies LabRun['messages'];
