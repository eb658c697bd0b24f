/** The list of scenarios. Each is loaded on demand, together with the code of its strategy. */

import { checkAmong } from './limits.ts';
import type { Scenario, ScenarioListing } from './run.ts';

interface Entry extends ScenarioListing {
  readonly load: () => Promise<Pick<Scenario, 'stories'>>;
}

export const firstScenario = 'three-copies';

export const catalog: readonly Entry[] = [
  {
    id: 'three-copies',
    group: 'single-leader',
    topic: { en: 'Leaders and followers', ko: '리더와 팔로워' },
    title: { en: 'Three copies', ko: '사본 셋' },
    summary: {
      en: 'Start here: what is a leader, and why is there one?',
      ko: '여기서 시작하세요. 리더란 무엇이고 왜 필요할까요?',
    },
    load: () => import('./scenarios/single-leader/three-copies.ts'),
  },
  {
    id: 'one-dies',
    group: 'single-leader',
    topic: { en: 'Leaders and followers', ko: '리더와 팔로워' },
    title: { en: 'One dies', ko: '하나가 죽어도' },
    summary: {
      en: 'A follower is killed. Who can still read?',
      ko: '팔로워 하나가 죽습니다. 그래도 읽을 수 있을까요?',
    },
    load: () => import('./scenarios/single-leader/one-dies.ts'),
  },
  {
    id: 'copy-nearby',
    group: 'single-leader',
    topic: { en: 'Leaders and followers', ko: '리더와 팔로워' },
    title: { en: 'The copy nearby', ko: '가까운 복제본' },
    summary: {
      en: 'How long does it take to read from the other side of the world?',
      ko: '뉴욕에서 서울까지 다녀오면 얼마나 걸릴까요?',
    },
    load: () => import('./scenarios/single-leader/copy-nearby.ts'),
  },
  {
    id: 'wait-for-all',
    group: 'single-leader',
    topic: { en: 'Synchronous replication', ko: '동기식 복제' },
    title: { en: 'Wait for all', ko: '모두 기다리기' },
    summary: {
      en: 'Synchronous replication meets a dead follower.',
      ko: '동기식 복제 중에 팔로워가 죽습니다.',
    },
    load: () => import('./scenarios/single-leader/wait-for-all.ts'),
  },
  {
    id: 'wait-for-nobody',
    group: 'single-leader',
    topic: { en: 'Asynchronous replication', ko: '비동기식 복제' },
    title: { en: 'Wait for nobody', ko: '기다리지 않기' },
    summary: {
      en: 'The answer says “saved”. On how many disks?',
      ko: '“저장됨”이라는데, 디스크 몇 개에 있을까요?',
    },
    load: () => import('./scenarios/single-leader/wait-for-nobody.ts'),
  },
  {
    id: 'wait-for-some',
    group: 'single-leader',
    topic: { en: 'Semi-synchronous replication', ko: '반동기식 복제' },
    title: { en: 'Wait for some', ko: '일부만 기다리기' },
    summary: {
      en: 'One follower is slow. Who sets the pace?',
      ko: '팔로워 하나가 느립니다. 속도는 누가 정할까요?',
    },
    load: () => import('./scenarios/single-leader/wait-for-some.ts'),
  },
  {
    id: 'own-writes',
    group: 'single-leader',
    topic: { en: 'Reading your own writes', ko: '자신이 쓴 내용 읽기' },
    title: { en: 'Where is my change?', ko: '방금 쓴 값은 어디에' },
    summary: {
      en: 'You save and reload. Do you see what you wrote?',
      ko: '저장하고 새로 고침하면 방금 쓴 값이 보일까요?',
    },
    load: () => import('./scenarios/single-leader/own-writes.ts'),
  },
  {
    id: 'wavering-reads',
    group: 'single-leader',
    topic: { en: 'Monotonic reads', ko: '단조 읽기' },
    title: { en: 'Wavering reads', ko: '흔들리는 읽기' },
    summary: {
      en: 'Can a second read show an older value?',
      ko: '다시 읽었는데 더 오래된 값이 나올 수 있을까요?',
    },
    load: () => import('./scenarios/single-leader/wavering-reads.ts'),
  },
  {
    id: 'follower-returns',
    group: 'single-leader',
    topic: { en: 'Catch-up recovery', ko: '따라잡기 복구' },
    title: { en: 'A follower returns', ko: '돌아온 팔로워' },
    summary: {
      en: 'It missed two writes. What does the leader send?',
      ko: '쓰기 두 개를 놓쳤습니다. 리더는 무엇을 보낼까요?',
    },
    load: () => import('./scenarios/single-leader/follower-returns.ts'),
  },
  {
    id: 'new-follower',
    group: 'single-leader',
    topic: { en: 'Setting up new followers', ko: '새 팔로워 설정' },
    title: { en: 'A new follower', ko: '새 팔로워' },
    summary: {
      en: 'Its disk is empty. Must writes stop while it copies?',
      ko: '빈 디스크를 채우는 동안 쓰기를 멈춰야 할까요?',
    },
    load: () => import('./scenarios/single-leader/new-follower.ts'),
  },
  {
    id: 'leader-dies',
    group: 'single-leader',
    topic: { en: 'Failover', ko: '장애 조치' },
    title: { en: 'The leader dies', ko: '리더가 죽으면' },
    summary: { en: 'Who takes writes during an election?', ko: '선거 중에는 누가 쓰기를 받을까요?' },
    load: () => import('./scenarios/single-leader/leader-dies.ts'),
  },
  {
    id: 'leader-cut-off',
    group: 'single-leader',
    topic: { en: 'Failover and lost writes', ko: '장애 조치와 쓰기 유실' },
    title: { en: 'A leader cut off', ko: '끊긴 리더' },
    summary: {
      en: 'It acknowledges a write alone. What becomes of that write?',
      ko: '리더 혼자 받아 둔 쓰기는 어떻게 될까요?',
    },
    load: () => import('./scenarios/single-leader/leader-cut-off.ts'),
  },
  {
    id: 'sleeping-leader',
    group: 'single-leader',
    topic: { en: 'Split brain and fencing', ko: '스플릿 브레인과 펜싱' },
    title: { en: 'The sleeping leader', ko: '잠든 리더' },
    summary: {
      en: 'It wakes in a new epoch. Does it still lead?',
      ko: '깨어나 보니 새 에포크입니다. 아직 리더일까요?',
    },
    load: () => import('./scenarios/single-leader/sleeping-leader.ts'),
  },
  {
    id: 'appointed-leader',
    group: 'single-leader',
    topic: { en: 'Manual failover', ko: '수동 장애 조치' },
    title: { en: 'The appointed leader', ko: '임명된 리더' },
    summary: {
      en: 'A person chose the leader. Who chooses the next?',
      ko: '사람이 정한 리더가 죽으면 다음 리더는 누가 정할까요?',
    },
    load: () => import('./scenarios/single-leader/appointed-leader.ts'),
  },
  {
    id: 'no-backup',
    group: 'single-leader',
    title: { en: 'A replica is no backup', ko: '복제본은 백업이 아니다' },
    summary: {
      en: 'A bug overwrites a value. Do three copies save it?',
      ko: '버그가 값을 덮어씁니다. 사본이 셋이면 안전할까요?',
    },
    load: () => import('./scenarios/single-leader/no-backup.ts'),
  },
  {
    id: 'silent-damage',
    group: 'single-leader',
    title: { en: 'Wrong in silence', ko: '소리 없이 어긋난 사본' },
    summary: {
      en: 'One copy changes, and nothing fails. Who notices?',
      ko: '사본 하나가 바뀌었는데 오류는 없습니다. 누가 알아챌까요?',
    },
    load: () => import('./scenarios/single-leader/silent-damage.ts'),
  },
  {
    id: 'two-datacenters',
    group: 'multi-leader',
    topic: { en: 'Write conflicts', ko: '쓰기 충돌' },
    title: { en: 'Two datacenters', ko: '두 데이터센터' },
    summary: {
      en: 'Both edit while they are cut apart. Which edit wins?',
      ko: '끊긴 채로 양쪽에서 고치면 어느 쪽이 이길까요?',
    },
    load: () => import('./scenarios/multi-leader/two-datacenters.ts'),
  },
  {
    id: 'calendar-on-a-plane',
    group: 'multi-leader',
    topic: { en: 'Offline clients', ko: '오프라인 클라이언트' },
    title: { en: 'Calendar on a plane', ko: '비행기 안의 캘린더' },
    summary: { en: 'A phone edits offline. Is anything lost?', ko: '오프라인에서 넣은 일정은 무사할까요?' },
    load: () => import('./scenarios/multi-leader/calendar-on-a-plane.ts'),
  },
  {
    id: 'wiki-for-two',
    group: 'multi-leader',
    topic: { en: 'Collaborative editing', ko: '협업 편집' },
    title: { en: 'A wiki for two', ko: '함께 쓰는 위키' },
    summary: {
      en: 'Two people change two paragraphs. Is that a conflict?',
      ko: '둘이 서로 다른 문단을 고쳐도 충돌일까요?',
    },
    load: () => import('./scenarios/multi-leader/wiki-for-two.ts'),
  },
  {
    id: 'lost-vote',
    group: 'multi-leader',
    topic: { en: 'Automatic conflict resolution', ko: '자동 충돌 해소' },
    title: { en: 'The lost vote', ko: '사라진 한 표' },
    summary: {
      en: 'Two people add 1 to 3. Is that 5?',
      ko: '두 사람이 3에 1씩 더하면 5가 될까요?',
    },
    load: () => import('./scenarios/multi-leader/lost-vote.ts'),
  },
  {
    id: 'add-never-change',
    group: 'multi-leader',
    topic: { en: 'Convergence', ko: '수렴' },
    title: { en: 'Add, never change', ko: '고치지 않고 쌓기' },
    summary: {
      en: 'Revisions arrive in two orders. Does that matter?',
      ko: '리비전이 도착하는 순서가 다르면 결과도 다를까요?',
    },
    load: () => import('./scenarios/multi-leader/add-never-change.ts'),
  },
  {
    id: 'topologies',
    group: 'multi-leader',
    topic: { en: 'Replication topologies', ko: '복제 토폴로지' },
    title: { en: 'Ring, star, all-to-all', ko: '원형, 별 모양, 전체 연결' },
    summary: {
      en: 'One city fails. Do changes still reach the others?',
      ko: '도시 하나가 멈춰도 변경이 나머지에 닿을까요?',
    },
    load: () => import('./scenarios/multi-leader/topologies.ts'),
  },
  {
    id: 'versions-6-and-7',
    group: 'leaderless',
    topic: { en: 'Read repair', ko: '읽기 복구' },
    title: { en: 'Versions 6 and 7', ko: '버전 6과 7' },
    summary: {
      en: 'A replica misses a write. What does its reader get?',
      ko: '쓰기를 놓친 복제본에 물으면 어떤 값이 나올까요?',
    },
    load: () => import('./scenarios/leaderless/versions-6-and-7.ts'),
  },
  {
    id: 'what-nobody-reads',
    group: 'leaderless',
    topic: { en: 'Anti-entropy', ko: '안티 엔트로피' },
    title: { en: 'What nobody reads', ko: '아무도 읽지 않으면' },
    summary: { en: 'Who repairs a value that is never read?', ko: '아무도 읽지 않는 값은 누가 고칠까요?' },
    load: () => import('./scenarios/leaderless/what-nobody-reads.ts'),
  },
  {
    id: 'no-order',
    group: 'leaderless',
    topic: { en: 'Concurrent writes', ko: '동시 쓰기' },
    title: { en: 'No order', ko: '순서 없는 쓰기' },
    summary: {
      en: 'Two writes at once. Which was first?',
      ko: '동시에 들어온 두 쓰기, 어느 쪽이 먼저일까요?',
    },
    load: () => import('./scenarios/leaderless/no-order.ts'),
  },
  {
    id: 'no-failover',
    group: 'leaderless',
    topic: { en: 'Writing while a node is down', ko: '노드 장애 중의 쓰기' },
    title: { en: 'No failover', ko: '장애 조치가 없다' },
    summary: { en: 'A replica dies. How long is the pause?', ko: '복제본이 죽으면 쓰기는 얼마나 멈출까요?' },
    load: () => import('./scenarios/leaderless/no-failover.ts'),
  },
  {
    id: 'n-r-w',
    group: 'leaderless',
    topic: { en: 'Quorums', ko: '정족수' },
    title: { en: 'N, R, W', ko: 'N, R, W' },
    summary: { en: 'When can a read be stale?', ko: '언제 오래된 값을 읽게 될까요?' },
    load: () => import('./scenarios/leaderless/n-r-w.ts'),
  },
  {
    id: 'sloppy-quorum',
    group: 'leaderless',
    topic: { en: 'Sloppy quorums and hinted handoff', ko: '느슨한 정족수와 힌티드 핸드오프' },
    title: { en: 'The neighbours stand in', ko: '이웃이 대신 맡으면' },
    summary: { en: 'R + W > N, and yet a stale read?', ko: 'R + W > N인데도 오래된 값을 읽을까요?' },
    load: () => import('./scenarios/leaderless/sloppy-quorum.ts'),
  },
  {
    id: 'consistent-prefix',
    group: 'all',
    topic: { en: 'Consistent prefix reads', ko: '일관된 순서로 읽기' },
    title: { en: 'The solution comes first', ko: '정답이 먼저 온다면' },
    summary: {
      en: 'Can a reader see an effect before its cause?',
      ko: '원인보다 결과가 먼저 보일 수 있을까요?',
    },
    load: () => import('./scenarios/consistent-prefix.ts'),
  },
  {
    id: 'only-a-cut-asks',
    group: 'all',
    topic: { en: 'Network interruptions', ko: '네트워크 단절' },
    title: { en: 'Only a cut asks', ko: '끊길 때만 고른다' },
    summary: {
      en: 'One cut, three strategies. Who goes on?',
      ko: '같은 단절, 세 가지 방식. 누가 계속 쓸 수 있을까요?',
    },
    load: () => import('./scenarios/only-a-cut-asks.ts'),
  },
  {
    id: 'second-thoughts',
    group: 'all',
    title: { en: 'Second thoughts', ko: '쓰는 중에 바꾸기' },
    summary: {
      en: 'A live database changes its strategy. What happens to a write in between?',
      ko: '운영 중에 복제 방식을 바꿉니다. 그사이에 들어온 쓰기는 어떻게 될까요?',
    },
    load: () => import('./scenarios/second-thoughts.ts'),
  },
];

export const freePlay: Entry = {
  id: 'free-play',
  group: 'all',
  title: { en: 'Free play', ko: '자유 실험' },
  summary: { en: 'Five nodes and no script.', ko: '노드 다섯 개, 각본은 없습니다.' },
  load: () => import('./scenarios/free-play.ts'),
};

export async function loadScenario(id: string): Promise<Scenario> {
  const entries = new Map([...catalog, freePlay].map((entry) => [entry.id, entry]));
  const { load, ...listed } = entries.get(checkAmong('scenario', id, [...entries.keys()]))!;
  return { ...listed, stories: (await load()).stories };
}
