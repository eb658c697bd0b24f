/** The console's cluster health summary in Korean. A noun follows each name, whose sound would decide the particle. */

import type { ClusterHealthTexts } from './health-messages.ts';

const replacing = (only: string | undefined) =>
  `${only === undefined ? '데이터베이스마다 ' : ''}\`tercet restore FILE --database ${only ?? 'NAME'} --replace\` 명령을 실행하세요.`;
const force = (node: string) =>
  `\`tercet promote ${node} --force --dry-run\` 명령으로 무엇을 잃을 수 있는지 먼저 확인하세요.`;
const election = '선출은 몇 초면 끝납니다. 오래 걸리면 부하와 네트워크를 확인하세요.';
const renew = '새 인증서로 바꾸세요. 다시 시작할 필요는 없습니다.';

export const koreanClusterHealthTexts: ClusterHealthTexts = {
  causes: {
    removed: ({ nodes }) => [
      `${nodes} 노드는 클러스터에서 제거되었습니다.`,
      '이 노드를 끄거나, 다른 멤버에서 다시 추가하세요.',
    ],
    split: ({ nodes, other }) => [
      `${nodes} 노드가 ${other} 노드와 다른 클러스터에 속해 있습니다.`,
      '남길 쪽으로 데이터를 복사한 뒤, 다른 쪽을 빈 디렉터리로 시작하세요.',
    ],
    notAdded: ({ nodes, other }) => [
      `${nodes} 노드는 아직 멤버가 아닙니다.`,
      `멤버들의 \`--peers\`에 없는 노드라면 멤버에서 \`tercet node add ${nodes}=${other}\` 명령을 실행하세요.`,
    ],
    refused: ({ nodes, other }) => [
      `${nodes} 노드와의 연결이 거부되었습니다.`,
      `시계, 비밀 키, 노드 이름을 확인하세요: ${other}`,
    ],
    refusedElsewhere: ({ nodes, other }) => [`두 노드(${nodes}) 사이의 연결이 거부되고 있습니다.`, other],
    diskFull: ({ nodes }) => [
      `${nodes} 노드의 디스크가 가득 찼습니다.`,
      '공간을 확보하면 재시작 없이 쓰기가 재개됩니다.',
    ],
    diskSilent: ({ nodes }) => [
      `${nodes} 노드의 디스크가 응답하지 않습니다.`,
      '디스크를 다시 연결하면 재시작 없이 쓰기가 재개됩니다.',
    ],
    diskFailed: ({ nodes }) => [
      `${nodes} 노드의 디스크에 장애가 있습니다.`,
      '노드의 로그에서 원인을 확인하고 디스크를 고치거나 교체하세요.',
    ],
    openFiles: ({ nodes }) => [
      `${nodes} 노드에 열린 파일이 너무 많습니다.`,
      '`ulimit -n` 또는 `LimitNOFILE` 값을 올리세요.',
    ],
    late: ({ nodes }) => [`${nodes} 노드의 응답이 늦습니다.`, '계속되면 부하와 네트워크를 확인하세요.'],
    founding: ({ nodes, other }) => [
      `${other} 노드가 아직 데이터 없이 ${nodes} 노드를 기다립니다.`,
      '나머지 노드를 시작하세요. `--peers`의 모든 노드가 응답해야 클러스터가 만들어집니다.',
    ],
    onlyWitnesses: ({ nodes }) => [
      '문서를 보관하지 않는 위트니스만 응답합니다.',
      `${nodes} 노드를 되살리세요. 디스크를 모두 잃었다면 새 클러스터를 만들고 백업을 복원하세요.`,
    ],
    minority: ({ nodes, other, since }) => [
      `과반에 닿지 못합니다. ${nodes} 노드가 ${since}부터 응답하지 않습니다.`,
      `노드를 시작하거나 네트워크와 \`--peers\`를 확인하세요. 연결만 끊겼다면 건너편에 리더가 있을 수 있습니다. 되살릴 수 없다면 ${force(other)}`,
    ],
    lostVotes: ({ nodes, other }) => [
      `과반이 없습니다. ${nodes} 노드가 클러스터의 로그 없이 실행 중입니다.`,
      `데이터 디렉터리를 확인하세요. 디스크를 잃었다면 ${force(other)}`,
    ],
    cut: ({ nodes, other }) => [
      `${nodes} 노드는 살아 있지만 ${other} 노드에서 닿지 않습니다.`,
      '노드 사이의 네트워크와 `--peers`의 주소를 확인하세요.',
    ],
    notAppointed: ({ other }) => [
      '응답하는 리더가 없고, 이 클러스터는 리더를 임명해야 합니다.',
      `\`tercet promote ${other}\` 명령으로 임명하세요.`,
    ],
    leaderSilent: ({ nodes }) => [`리더였던 ${nodes} 노드가 응답하지 않습니다.`, election],
    electing: () => ['응답하는 리더가 없습니다.', election],
    regionMinority: ({ nodes, other }) => [
      `${nodes} 노드가 빠져 ${other} 리전의 과반에 닿지 못합니다.`,
      '노드를 되살리거나, 돌아오지 않을 노드는 제거하세요.',
    ],
    regionSilent: ({ nodes, other, since }) => [
      `${other} 리전(${nodes})이 ${since}부터 응답하지 않습니다.`,
      '노드를 시작하거나 네트워크를 확인하세요. 그 리전의 최근 쓰기는 다시 연결되면 도착합니다.',
    ],
    silent: ({ nodes, since }) => [
      `${nodes} 노드가 ${since}부터 응답하지 않습니다.`,
      '노드를 시작하거나 네트워크를 확인하세요. 디스크를 잃었다면 빈 디렉터리로 시작하세요.',
    ],
    regionElecting: ({ other }) => [`${other} 리전에 리더가 없습니다.`, '선출은 몇 초면 끝납니다.'],
    diskForgot: ({ nodes }) => [
      `${nodes} 노드의 디스크가 저장했다고 답한 쓰기를 잃었습니다.`,
      '다른 노드가 다시 채웁니다. 디스크가 fsync를 지키는지 확인하세요.',
    ],
    damaged: ({ nodes }) => [
      `${nodes} 노드의 디스크에서 데이터가 손상되었습니다.`,
      '다른 복제본이 있으면 몇 초 안에 복구합니다. 계속되면 로그에 나온 문서를 백업에서 복원하세요.',
    ],
    replicasDiffer: ({ databases, nodes }) => [
      `${databases} 데이터베이스의 복제본이 서로 다르고, 어긋난 사본은 ${nodes} 노드에 있습니다.`,
      '`tercet check` 명령이 해당 문서를 알려 주고, `tercet check --repair` 명령이 어긋난 사본을 바꿉니다. 노드를 비우거나 교체하거나 리전을 지정하면 어긋난 사본이 퍼질 수 있으니, 그 전에 복구하세요.',
    ],
    bucketDamaged: ({ nodes }) => [
      `${nodes} 노드가 버킷에서 사라졌거나 바뀐 객체를 발견했습니다.`,
      '`tercet attachments check` 명령이 해당 문서를 알려 줍니다. 파일을 다시 올리거나 객체를 되돌려 놓으세요.',
    ],
    bucketFailing: ({ nodes, other }) => [
      `${nodes} 노드에서 버킷을 쓸 수 없어 큰 첨부 파일 읽기가 실패할 수 있습니다.`,
      other,
    ],
    bucketUnused: ({ nodes, other }) => [`새로 올린 큰 첨부 파일이 ${nodes} 노드의 디스크에 남습니다.`, other],
    certificateExpired: ({ nodes }) => [`${nodes} 노드의 인증서가 만료되어 새 연결이 실패합니다.`, renew],
    ownerRemoved: ({ nodes }) => [
      `${nodes} 노드의 리더 없는 복제본이 제거된 소유 노드를 기다립니다.`,
      '그 자리를 대신할 노드를 추가하세요.',
    ],
    filling: ({ nodes }) => [`${nodes} 노드가 데이터를 따라잡는 중입니다.`, '끝날 때까지 다른 노드를 끄지 마세요.'],
    idle: ({ nodes }) => [`${nodes} 노드가 클러스터에 참여하지 않고 있습니다.`, '계속되면 노드의 로그를 확인하세요.'],
    unreachable: ({ databases, nodes, only }) => [
      `${databases} 데이터베이스의 어느 복제본에도 닿지 못합니다.`,
      `${nodes} 노드를 되살리세요. 제거한 노드라면 \`tercet node add\` 명령으로 다시 추가하세요. 디스크를 잃었다면 ${replacing(only)}`,
    ],
    unreadable: ({ databases, nodes }) => [
      `${databases} 데이터베이스에서 응답하는 복제본이 모자랍니다.`,
      `${nodes ? `${nodes} 노드를 되살리거나, 돌아오지 않을 노드는 \`tercet node remove\` 명령으로 제거하세요.` : '새 소유 노드가 따라잡을 때까지 기다리세요.'} 그동안 \`?r=1\` 옵션으로 복제본 하나를 읽을 수 있지만 오래된 값일 수 있습니다.`,
    ],
    lost: ({ databases, only }) => [
      `${databases} 데이터베이스의 복제본을 모두 잃었습니다.`,
      `${replacing(only)} 백업이 없다면 삭제한 뒤 다시 만드세요. 어느 쪽이든 유실 이후에 쓴 내용은 사라집니다.`,
    ],
    restoring: ({ databases }) => [
      `${databases} 데이터베이스의 복원이 끝나지 않았습니다.`,
      '명령이 아직 실행 중이면 기다리세요. `tercet rebuild` 명령이 중단되었다면 그 명령을 다시 실행하세요. `tercet restore` 명령이 중단되었다면 같은 복원을 다시 실행하고, 그 복원을 포기하려면 `tercet restore --abandon` 명령을 실행하세요.',
    ],
    fewCopies: ({ databases, nodes }) => [
      `${databases} 데이터베이스의 복제본이 모자랍니다.`,
      nodes
        ? `모든 노드가 응답하면 클러스터가 복제본을 추가합니다. ${nodes} 노드를 시작하거나, 돌아오지 않을 노드는 \`tercet node remove\` 명령으로 제거하세요.`
        : '클러스터가 복제본을 추가하고 있습니다.',
    ],
    diskLow: ({ nodes }) => [
      `${nodes} 노드의 디스크가 거의 찼습니다.`,
      '공간을 확보하거나 데이터베이스를 컴팩션하세요.',
    ],
    lagging: ({ nodes }) => [
      `${nodes} 노드가 리더보다 뒤처져 있습니다.`,
      '지연이 늘어나면 디스크, 부하, 네트워크를 확인하세요.',
    ],
    notReady: ({ nodes, other }) => [
      `${nodes} 노드가 로드 밸런서의 요청을 받을 준비가 되지 않았습니다(${other}).`,
      '계속되면 노드 사이의 네트워크를 확인하세요. `/readyz?verbose` 요청으로 모든 검사 항목을 볼 수 있습니다.',
    ],
    copying: ({ nodes, other }) => [
      `${other}에서 ${nodes} 노드로 가는 복제가 밀려 있습니다.`,
      '지연이 늘어나면 둘 사이의 네트워크를 확인하세요.',
    ],
    tooFewNodes: () => [
      '노드가 모자란 데이터베이스가 있습니다.',
      '노드를 추가하거나 그 데이터베이스의 `_replication` 값을 낮추세요.',
    ],
    replications: ({ nodes, other }) => [
      `${nodes} 노드에서 복제 작업 ${other}개가 실패하고 있습니다.`,
      '콘솔이나 `/_scheduler/docs?states=crashing,failed`, 또는 그 노드의 `/_scheduler/jobs`에서 이름과 오류를 확인하세요. `failed` 상태인 작업은 고치거나 삭제하세요.',
    ],
    missingDocuments: ({ nodes }) => [
      `${nodes} 노드의 복제 작업이 일부 문서를 복사하지 못했습니다.`,
      '콘솔이나 `/_scheduler/docs`, 또는 그 노드의 `/_scheduler/jobs`에서 문서를 확인하세요. 원인을 없애면 노드가 스스로 다시 시도합니다. 직접 시작한 복제에서는 `selector`로 그 문서를 제외할 수 있습니다.',
    ],
    backupDamaged: ({ other, since }) => [
      `${since}에 ${other} 백업에서 손상이 발견되었습니다.`,
      '`tercet backup TARGET --verify --url URL` 명령이 손상된 곳을 알려 주고, 손상이 없으면 이 경고를 끝냅니다. 오래된 체인의 손상은 `--keep` 옵션이 그 체인을 삭제할 때까지 남습니다. 이전 복구 시점이 필요 없다면 `tercet backup TARGET --full --keep 0s` 명령으로 새 시점을 저장하고 나머지를 모두 삭제한 뒤 다시 검증하세요.',
    ],
    backupOverdue: ({ other, since }) => [
      `${other} 백업에 ${since} 이후 새 복구 시점이 없습니다.`,
      '`tercet backup --every` 명령을 확인하세요. 더 쓰지 않는다면 `tercet backup TARGET --forget` 명령을 실행하세요.',
    ],
    certificateEnding: ({ nodes }) => [`${nodes} 노드의 인증서가 곧 만료됩니다.`, renew],
    choicesDiffer: ({ other }) => [
      `노드마다 리더를 정하는 방식이 다릅니다(${other}).`,
      '모든 노드를 같은 `--leader-choice`로 시작하세요.',
    ],
    detour: ({ other }) => [`리전 간 복제가 토폴로지를 따르지 않습니다(${other}).`, '`--topology`를 확인하세요.'],
    leftBehind: ({ nodes }) => [
      `클러스터가 ${nodes} 노드 없이 운영되고 있습니다.`,
      '노드를 다시 시작하거나, 돌아오지 않을 노드는 제거하세요.',
    ],
    fewVoters: ({ nodes }) => [
      `투표 노드가 하나도 멈추면 안 되는 상태이고, ${nodes} 노드에는 투표권이 없습니다.`,
      '투표 노드가 셋이면 장애 하나를 견딥니다. `tercet node promote` 명령을 참고하세요.',
    ],
    versionsDiffer: ({ other }) => [`노드마다 버전이 다릅니다(${other}).`, '한 노드씩 업그레이드를 마치세요.'],
    newSecretsDiffer: ({ other }) => [
      `노드마다 새 비밀 키가 다릅니다(지문: ${other}).`,
      '같은 `--secret-file`로 다시 시작하고, 그때까지 `--old-secret-file`을 유지하세요.',
    ],
    newSecretMissing: ({ nodes }) => [
      `${nodes} 노드에는 아직 새 비밀 키가 없습니다.`,
      '두 비밀 키를 모두 지정해 한 노드씩 다시 시작하세요.',
    ],
    oldSecretAccepted: ({ nodes }) => [
      `모든 노드에 새 비밀 키가 있고, ${nodes} 노드는 이전 비밀 키도 받습니다.`,
      '`--old-secret-file` 없이 한 노드씩 다시 시작하세요. `--end-logins on`을 썼다면 바로, 아니면 로그인이 갱신된 뒤에 하세요.',
    ],
    quarantine: ({ databases, nodes, only = 'DATABASE' }) => [
      `${databases} 데이터베이스에 격리된 편집이 있습니다.`,
      `받아들이거나 버리기 전에는 아무에게도 보이지 않습니다. ${nodes} 노드에서 \`GET /${only}/_quarantine\` 요청으로 확인하세요.`,
    ],
    quotaReached: ({ databases }) => [
      `${databases} 데이터베이스가 용량 한도에 이르러 쓰기를 거부합니다.`,
      '사용자가 문서나 첨부 파일을 지우거나, 관리자가 `bytes_max` 값을 늘리면 됩니다.',
    ],
    twoVoters: () => ['투표 노드 둘 중 하나만 멈춰도 과반을 잃습니다.', '세 번째 투표 노드나 위트니스를 추가하세요.'],
    oneCopy: ({ databases, only = 'DATABASE' }) => [
      `디스크 하나를 잃으면 ${databases} 데이터베이스(n=1)가 사라집니다.`,
      `\`tercet switch ${only} leaderless --set n=2\` 명령으로 복제본을 추가할 수 있습니다.`,
    ],
    localOnly: ({ databases, only = 'DATABASE' }) => [
      `디스크 하나를 잃으면 한 노드에만 있는 ${databases} 데이터베이스가 사라집니다.`,
      `\`PUT /${only}?strategy=multi-leader\` 요청을 리더에 보내면 복제본이 생깁니다.`,
    ],
    oneDisk: ({ databases }) => [
      `디스크 하나를 잃으면 ${databases} 데이터베이스에서 이미 확인된 쓰기가 사라질 수 있습니다.`,
      '디스크 둘에 쓰려면 다중 리더는 노드 셋에 같은 `--region`, 리더 없는 복제는 `w=2`, 단일 리더는 `ack=semi-sync&followers=1` 설정이 필요합니다.',
    ],
    notFoundEqual: () => [
      '최근 사흘 동안 모든 복제본을 비교한 검사가 없습니다.',
      '`tercet check` 명령이 무엇을 비교하지 못했는지 알려 줍니다.',
    ],
    writesRefused: ({ databases }) => [
      `최근 15분 사이에 검증 함수나 용량 한도가 ${databases} 데이터베이스의 쓰기를 거부했습니다.`,
      '콘솔의 데이터베이스 페이지에서 목록을 볼 수 있습니다.',
    ],
  },
  unreached: {
    what: '이 페이지에서 닿는 노드가 없습니다.',
    effect: '클러스터의 상태를 알 수 없습니다.',
    action: '노드와 네트워크를 확인하세요. 연결은 계속 시도합니다.',
  },
  well: (count, leader) =>
    count === 1
      ? `모두 정상입니다. ${leader} 노드가 혼자 실행 중입니다.`
      : `모두 정상입니다. 노드 ${count}개가 응답하고, 리더는 ${leader}입니다.`,
  allDatabases: '모든 데이터베이스',
  withRoom: '공간이 남은 데이터베이스',
  writes: (which) => `${which}에 쓸 수 있습니다.`,
  writesAt: (which, nodes) => `${nodes} 노드를 통해 ${which}에 쓸 수 있습니다.`,
  hasLeader: '클러스터에 리더가 있습니다.',
  noSpare: '투표 노드가 하나 더 멈추면 과반을 잃습니다.',
  unknown: '쓰기에 영향이 있는지는 다음 응답에서 알 수 있습니다.',
  outside: (node) => `${node} 노드는 클러스터의 쓰기를 받지 않습니다.`,
  apart: '양쪽은 서로 복제하지 않습니다.',
  noWrites: (nodes) => `${nodes} 노드에는 아무것도 저장할 수 없습니다.`,
  noLeader: '단일 리더 데이터베이스의 쓰기와 선형화 읽기가 되지 않습니다.',
  noLeaderAt: (node) => `${node} 노드를 통해서는 단일 리더 데이터베이스의 쓰기와 선형화 읽기가 되지 않습니다.`,
  multiLeaderWrites: (node) => `다중 리더 데이터베이스에는 ${node} 노드를 통해 계속 쓸 수 있습니다.`,
  noRegionLeader: (regions) => `${regions} 리전에서 다중 리더 데이터베이스의 리더에 닿지 못합니다.`,
  more: (count) => ` 외 ${count}개`,
  noReads: (databases) => `${databases} 데이터베이스를 읽을 수 없습니다.`,
  incomplete: {
    lost: (databases) => `${databases} 데이터베이스에 이전 문서가 없습니다.`,
    restoring: (databases) =>
      `${databases} 데이터베이스에 빠진 문서가 있을 수 있고, 복원이 새로 만든 데이터베이스는 사용자가 쓸 수 없습니다.`,
  },
  unconfirmed: (database, more) =>
    `${database}${more > 0 ? ` 외 ${more}개` : ''} 데이터베이스의 쓰기를 확인해 줄 노드가 모자랍니다.`,
};
