import { dictionary } from '../../../examples/shared/language.ts';
import type { LabSetup } from '../../../simulation/laboratory/setup.ts';

const words = dictionary({
  en: {
    title: 'How to read the picture',
    'single-leader':
      'The row of cells in a node is its log. ★2 begins epoch 2, and e2 marks its entries. A dashed cell is not committed yet. The value below the log is the one that readers get.',
    'multi-leader':
      'Each value has a colour. The graph in a replica shows which revision came from which. Its leaves are filled, and two leaves are a conflict. The winner comes first. “Not sent” marks a revision that was replaced before it could travel, so that only its name arrived.',
    leaderless:
      'Each value has a colour, and two values in one replica are siblings. An envelope is a hint for a node that is away. The dots in an answer are the nodes that took part in its quorum.',
    diagram:
      'The diagram has a lane for each node and person. An arrow is a message, and ✕ a lost one. Shaded stretches are folded time, with their length beside them. Heartbeats, and messages that only repeat an earlier one, appear only as dots between the nodes.',
  },
  ko: {
    title: '그림 읽는 법',
    'single-leader':
      '노드 안에 늘어선 칸이 로그입니다. ★2는 에포크 2의 시작이고, e2는 그 에포크의 항목입니다. 점선 칸은 아직 커밋되지 않은 항목입니다. 로그 아래에는 지금 읽히는 값이 나옵니다.',
    'multi-leader':
      '값마다 색이 다릅니다. 복제본 안의 그래프는 어느 리비전이 어디서 나왔는지 보여 줍니다. 색이 채워진 것이 끝 리비전이고, 끝이 둘이면 충돌입니다. 승자가 맨 앞에 나옵니다. ‘안 받음’은 전달되기 전에 대체되어 이름만 도착한 리비전입니다.',
    leaderless:
      '값마다 색이 다르고, 한 복제본에 값이 둘이면 형제 값입니다. 봉투는 자리를 비운 노드에 전할 힌트입니다. 응답에 찍힌 점은 정족수에 참여한 노드입니다.',
    diagram:
      '다이어그램에는 노드와 사람마다 줄이 하나씩 있습니다. 화살표는 메시지, ✕는 유실된 메시지입니다. 음영 구간은 시간을 접어 놓은 곳이고, 그 길이가 함께 적혀 있습니다. 하트비트와 똑같이 되풀이되는 메시지는 노드 사이의 점으로만 나옵니다.',
  },
});

export function Legend({ strategy }: Pick<LabSetup, 'strategy'>) {
  return (
    <details class="lab-legend quiet">
      <summary>{words().title}</summary>
      <p>{words()[strategy]}</p>
      <p>{words().diagram}</p>
    </details>
  );
}
