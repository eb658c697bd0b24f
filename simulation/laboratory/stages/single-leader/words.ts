import type { LabRun } from '../../run.ts';
import { clientWords } from '../client-words.ts';

/** The messages of a group with one leader. */
export const singleLeaderWords = {
  ...clientWords,
  heartbeat_request: {
    label: { en: 'heartbeat', ko: '하트비트' },
    why: {
      en: 'The leader shows that it is alive, and checks that the others still follow it.',
      ko: '리더가 살아 있음을 알리고, 다른 노드들이 아직 자신을 따르는지 확인합니다.',
    },
  },
  heartbeat_response: {
    label: { en: 'here', ko: '하트비트 응답' },
    why: {
      en: 'The follower confirms its leader. A leader that hears no majority steps down.',
      ko: '팔로워가 리더에게 응답합니다. 과반수와 연락이 끊긴 리더는 스스로 물러납니다.',
    },
  },
  commit: {
    label: { en: 'committed', ko: '커밋됨' },
    why: {
      en: 'This heartbeat has news: a majority holds further entries, so the follower may show them to readers.',
      ko: '새 소식을 담은 하트비트입니다. 과반수가 항목을 저장했으니 팔로워도 그 값을 보여 줄 수 있습니다.',
    },
  },
  append_request: {
    label: { en: 'entries', ko: '로그 항목' },
    why: {
      en: 'The leader sends entries of its log that the follower has not confirmed.',
      ko: '팔로워가 아직 확인하지 않은 로그 항목을 리더가 보냅니다.',
    },
  },
  epoch: {
    label: { en: 'new epoch', ko: '새 에포크' },
    why: {
      en: 'Each leader opens its epoch with an entry. Committing it also commits all entries before it.',
      ko: '리더는 로그 항목 하나로 자기 에포크를 엽니다. 이 항목이 커밋되면 그 앞의 항목도 모두 커밋됩니다.',
    },
  },
  probe: {
    label: { en: 'match?', ko: '로그 확인' },
    why: {
      en: 'The leader checks whether the log of the follower matches its own up to this position.',
      ko: '팔로워의 로그가 이 위치까지 자기 로그와 같은지 리더가 확인합니다.',
    },
  },
  append_accepted: {
    label: { en: 'on disk', ko: '기록함' },
    why: {
      en: 'The follower has the log of the leader on its disk, up to this position.',
      ko: '팔로워가 리더의 로그를 이 위치까지 디스크에 기록했습니다.',
    },
  },
  append_rejected: {
    label: { en: 'no match', ko: '불일치' },
    why: {
      en: 'The follower lacks the preceding entry, or has a different one. The leader has to begin further back.',
      ko: '팔로워에게 바로 앞의 항목이 없거나 리더의 것과 다릅니다. 리더는 더 앞에서부터 다시 보내야 합니다.',
    },
  },
  pre_vote_request: {
    label: { en: 'may I?', ko: '사전 투표' },
    why: {
      en: 'The node asks whether it could win an election. Asking first keeps an isolated node from raising the epoch.',
      ko: '선거에 나가면 이길 수 있는지 먼저 묻습니다. 그래서 고립된 노드가 에포크만 계속 올리는 일이 없습니다.',
    },
  },
  pre_vote_granted: {
    label: { en: 'go ahead', ko: '출마 동의' },
    why: {
      en: 'This node would vote for the candidate. That is no vote yet.',
      ko: '후보에게 표를 줄 수 있다고 답합니다. 아직 정식 투표는 아닙니다.',
    },
  },
  vote_request: {
    label: { en: 'vote?', ko: '투표 요청' },
    why: {
      en: 'The candidate has raised the epoch and asks for votes. It needs a majority, its own vote included.',
      ko: '후보가 에포크를 올리고 표를 요청합니다. 자기 표를 포함해 과반수가 필요합니다.',
    },
  },
  vote_granted: {
    label: { en: 'yes', ko: '찬성' },
    why: {
      en: 'The node gives its only vote of this epoch. It wrote the vote to disk first.',
      ko: '이번 에포크에 하나뿐인 표를 줍니다. 누구에게 투표했는지는 먼저 디스크에 기록했습니다.',
    },
  },
  vote_denied: {
    label: { en: 'no', ko: '반대' },
    why: {
      en: 'A node says no if it still trusts a leader, backs another candidate, or has a newer log.',
      ko: '아직 리더가 있다고 보거나, 다른 후보를 지지하거나, 자기 로그가 더 최신이면 반대합니다.',
    },
  },
  greeting: {
    label: { en: 'anybody there?', ko: '안부 확인' },
    why: {
      en: 'The node hears no leader, and may not stand for election. It only checks whether the others have begun a newer epoch.',
      ko: '리더의 소식이 끊겼지만 스스로 선거에 나갈 수는 없습니다. 다른 노드가 새 에포크를 시작했는지만 확인합니다.',
    },
  },
  timeout_now: {
    label: { en: 'take over', ko: '리더 이양' },
    why: {
      en: 'The leader hands over: it asks this follower to stand for election at once.',
      ko: '리더가 자리를 넘기려고 팔로워에게 바로 선거에 나가라고 합니다.',
    },
  },
  fenced: {
    label: { en: 'old epoch', ko: '지난 에포크' },
    why: {
      en: 'A message came from an old epoch. The node refuses it, and names the present epoch.',
      ko: '지난 에포크의 메시지가 왔습니다. 이를 거절하고 현재 에포크를 알려 줍니다.',
    },
  },
  read_index_request: {
    label: { en: 'how far?', ko: '어디까지?' },
    why: {
      en: 'Before a linearizable read, the follower asks the leader how far the log is committed.',
      ko: '선형화 가능한 읽기에 답하기 전에, 로그가 어디까지 커밋되었는지 리더에게 묻습니다.',
    },
  },
  read_index_response: {
    label: { en: 'this far', ko: '여기까지' },
    why: {
      en: 'The leader has made sure that it still leads. The follower answers once it has applied this position.',
      ko: '리더가 자신이 여전히 리더임을 확인했습니다. 팔로워는 이 위치까지 적용한 뒤 읽기에 답합니다.',
    },
  },
  joining: {
    label: { en: 'may I join?', ko: '가입 요청' },
    why: {
      en: 'A new node asks to become a member. It first copies as a learner, and gets a vote when it has caught up.',
      ko: '새 노드가 클러스터에 넣어 달라고 요청합니다. 먼저 학습자로 복제를 받고, 다 따라잡으면 투표권을 얻습니다.',
    },
  },
  membership: {
    label: { en: 'members', ko: '구성원 변경' },
    why: {
      en: 'A change of the members is an entry of the log, so all nodes agree on who votes.',
      ko: '구성원 변경도 로그 항목입니다. 그래서 누가 투표하는지에 대해 모든 노드의 생각이 같습니다.',
    },
  },
  state_offer: {
    label: { en: 'log too short', ko: '로그 부족' },
    why: {
      en: 'The leader has discarded the entries that this follower needs, so it offers a snapshot.',
      ko: '팔로워에게 필요한 항목을 리더가 이미 지웠습니다. 대신 스냅숏을 받아 가라고 알립니다.',
    },
  },
  state_request: {
    label: { en: 'snapshot?', ko: '스냅숏 요청' },
    why: {
      en: 'The follower cannot catch up from the log, so it asks for the documents themselves.',
      ko: '로그만으로는 따라잡을 수 없어서 팔로워가 문서 자체를 요청합니다.',
    },
  },
  snapshot: {
    label: { en: 'snapshot', ko: '스냅숏' },
    why: {
      en: 'The documents as they were at one position of the log. The follower continues with the next entry.',
      ko: '로그의 한 위치에서 본 문서들입니다. 팔로워는 그다음 항목부터 이어서 받습니다.',
    },
  },
  recovered: {
    label: { en: 'hand over', ko: '쓰기 인계' },
    why: {
      en: 'These writes had to leave the log, but a client may have heard “saved”. The node hands them to the leader.',
      ko: '로그에서는 밀려났지만 이미 “저장됨”이라고 답했을 수 있는 쓰기입니다. 현재 리더에게 넘깁니다.',
    },
  },
  recovered_kept: {
    label: { en: 'kept', ko: '인계 완료' },
    why: {
      en: 'The recovered write is committed, so the node that brought it may drop its own copy.',
      ko: '넘겨받은 쓰기가 커밋되었습니다. 넘겨준 노드는 따로 보관하던 사본을 지워도 됩니다.',
    },
  },
} satisfies LabRun['messages'];
