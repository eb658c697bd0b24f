import { dictionary } from '../../examples/shared/language.ts';

export const words = dictionary({
  en: {
    verbs: {
      add: 'Add a node',
      lead: 'Make leader',
      force: 'Force to lead',
      vote: 'Make voter',
      remove: 'Remove',
    },
    checking: 'Finding out what would happen…',
    unchecked: 'The dry run has not ended yet. Read its result first.',
    plan: {
      may_lose: 'May lose',
      correct_first: 'Correct first',
      known_only_to: 'Known only to',
      goes_on_with: 'Goes on with',
      fenced: 'Fenced',
      unreadable: 'Unreadable afterwards',
      remedy: 'Remedy',
      unreadable_briefly: 'Unreadable for some seconds',
    },
    nothing: 'nothing',
    forcing:
      'Only for nodes that are gone for good. If they run behind a broken link, both sides will take writes.',
    repeat: 'Type the name of the node',
    otherName: 'That is not the name of this node.',
    notElected: 'The node was not elected. See who leads, and try again.',
    leads: (node: string) => `${node} took the lead.`,
    quorum: (voters: number, needed: number) =>
      `Voters afterwards: ${voters}, of which a write needs ${needed}.`,
    noSpare: 'No further voter may fail then.',
    handsOver: 'The node hands the lead to another one first.',
    skipChecks: 'Give up data that only this node has',
    removed: (node: string) => `${node} was removed. Stop it, and take it out of --peers of the others.`,
    startFirst:
      'First start the new node with an empty directory, and with the admin and secret of the others:',
    name: 'Name',
    url: 'Address',
    learner: 'It joins as a learner, which gets all data and changes no majority.',
    witness: 'Add it as a witness: it votes at once, and keeps no documents',
    added: (node: string) => `${node} was added.`,
    together: (partner: string) =>
      `${partner} gets its vote in the same change, because two voters would need each other.`,
    givesWay: (nodes: string) =>
      `No answer comes from ${nodes}. A silent voter may lose its vote in this change.`,
    votes: (node: string) => `${node} got a vote.`,
  },
  ko: {
    verbs: { add: '노드 추가', lead: '리더로 지정', force: '강제 승격', vote: '투표권 주기', remove: '제거' },
    checking: '어떻게 될지 미리 확인하는 중…',
    unchecked: '미리 확인이 아직 끝나지 않았습니다. 결과를 먼저 읽어 보세요.',
    plan: {
      may_lose: '잃을 수 있는 것',
      correct_first: '먼저 고칠 것',
      known_only_to: '더 많이 아는 노드',
      goes_on_with: '함께 남는 노드',
      fenced: '차단되는 노드',
      unreadable: '이후 읽을 수 없음',
      remedy: '해결 방법',
      unreadable_briefly: '몇 초 동안 읽을 수 없음',
    },
    nothing: '없음',
    forcing:
      '다른 노드를 되살릴 수 없을 때만 쓰세요. 연결만 끊긴 채 살아 있다면 양쪽이 모두 쓰기를 받게 됩니다.',
    repeat: '확인을 위해 노드 이름을 입력하세요',
    otherName: '노드 이름과 다릅니다.',
    notElected: '선출되지 않았습니다. 누가 리더인지 확인한 뒤 다시 시도하세요.',
    leads: (node) => `${node} 노드가 리더가 되었습니다.`,
    quorum: (voters, needed) => `투표 노드는 ${voters}개가 되고, 쓰기에는 그중 ${needed}개가 필요합니다.`,
    noSpare: '그 뒤에는 투표 노드가 하나만 멈춰도 과반을 잃습니다.',
    handsOver: '먼저 다른 노드에 리더를 넘깁니다.',
    skipChecks: '이 노드에만 있는 데이터는 포기합니다',
    removed: (node) => `${node} 노드를 제거했습니다. 노드를 끄고 다른 노드의 --peers에서도 빼세요.`,
    startFirst: '먼저 새 노드를 빈 디렉터리로 시작하세요. 관리자와 비밀 키는 다른 노드와 같아야 합니다.',
    name: '이름',
    url: '주소',
    learner: '러너로 합류합니다. 러너는 모든 데이터를 받지만 과반에는 영향을 주지 않습니다.',
    witness: '위트니스로 추가: 바로 투표하고 문서는 보관하지 않습니다',
    added: (node) => `${node} 노드를 추가했습니다.`,
    together: (partner) =>
      `투표 노드가 둘이면 하나도 멈출 수 없으므로 ${partner} 노드도 함께 투표권을 받습니다.`,
    givesWay: (nodes) =>
      `${nodes} 노드가 응답하지 않습니다. 응답 없는 노드는 이번 변경에서 투표권을 잃을 수 있습니다.`,
    votes: (node) => `${node} 노드에 투표권을 주었습니다.`,
  },
});
