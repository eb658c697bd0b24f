/** What a request waits for, or waited for in vain, down to the faults that are to blame. */

import { dictionary } from '../../../examples/shared/language.ts';
import type { RequestWaitReason } from '../../../simulation/laboratory/engine/needs.ts';
import { waitsOf } from '../../../simulation/laboratory/engine/waits.ts';
import type { LabEventOf } from '../../../simulation/laboratory/happening.ts';
import type { LabAction } from '../../../simulation/laboratory/setup.ts';
import type { Experiment } from '../experiment/experiment.ts';
import { nameOf } from '../experiment/names.ts';
import { clockText } from '../theatre/transport.tsx';

interface Names {
  readonly place: string;
  readonly peer: string;
  readonly count?: number;
  readonly of?: number;
}

const needs = dictionary<Record<RequestWaitReason['need'], (names: Names) => string>>({
  en: {
    request: ({ place, peer }) => `The request has to travel from ${place} to ${peer}.`,
    answer: ({ place, peer }) => `The answer has to travel from ${place} to ${peer}.`,
    lost: ({ place, peer }) => `The message from ${place} to ${peer} is lost, and nobody sends it again.`,
    waking: ({ place }) => `The request lies at ${place}, which has to wake up first.`,
    forgotten: ({ place }) => `No process of ${place} knows the request, so no answer can come.`,
    itself: ({ place }) => `${place} needs no other node, only its own disk.`,
    leader: ({ place, peer }) => `${place} needs word from the leader ${peer}.`,
    election: ({ place, count, of }) => `${place} needs a leader, and an election needs ${count} of ${of} votes.`,
    appointment: ({ place }) => `${place} needs a leader, and only a person can promote one.`,
    copies: ({ place, count, of }) => `${place} needs the write on ${count} of ${of} disks.`,
    confirmation: ({ place, count, of }) => `${place} needs ${count} of ${of} nodes to confirm that it still leads.`,
    replies: ({ place, count, of }) => `${place} needs the answers of ${count} of ${of} nodes.`,
    replica: ({ place }) => `${place} has no copy, and needs a replica that takes the request over.`,
    switch: ({ place }) => `${place} needs the end of the switch, and then the leader.`,
  },
  ko: {
    request: ({ place, peer }) => `요청이 ${place}에서 ${peer}까지 가야 합니다.`,
    answer: ({ place, peer }) => `응답이 ${place}에서 ${peer}까지 가야 합니다.`,
    lost: ({ place, peer }) => `${place}에서 ${peer} 쪽으로 보낸 메시지가 유실되었고, 아무도 다시 보내지 않습니다.`,
    waking: ({ place }) => `요청은 ${place}에 와 있지만, 프로세스가 먼저 깨어나야 합니다.`,
    forgotten: ({ place }) => `${place}에는 이 요청을 아는 프로세스가 없어서 응답이 올 수 없습니다.`,
    itself: ({ place }) => `${place}에는 다른 노드 없이 자기 디스크만 있으면 됩니다.`,
    leader: ({ place, peer }) => `${place} 노드는 리더 ${peer}의 연락이 필요합니다.`,
    election: ({ place, count, of }) => `${place} 노드는 리더가 필요하고, 선거에는 ${of}표 중 ${count}표가 필요합니다.`,
    appointment: ({ place }) => `${place} 노드는 리더가 필요하고, 리더는 사람만 승격할 수 있습니다.`,
    copies: ({ place, count, of }) => `${place} 노드는 디스크 ${of}개 중 ${count}개에 쓰기를 기록해야 합니다.`,
    confirmation: ({ place, count, of }) =>
      `${place} 노드가 아직 리더임을 노드 ${of}개 중 ${count}개가 확인해야 합니다.`,
    replies: ({ place, count, of }) => `${place} 노드는 노드 ${of}개 중 ${count}개의 응답이 필요합니다.`,
    replica: ({ place }) => `${place} 노드에는 사본이 없어서, 요청을 넘겨받을 복제본이 필요합니다.`,
    switch: ({ place }) => `${place} 노드는 전환이 끝나야 하고, 그 뒤에는 리더가 필요합니다.`,
  },
});

const words = dictionary({
  en: {
    open: 'What the request waits for',
    over: 'What the request waited for',
    kill: (node: string) => `${node} was killed`,
    restart: (node: string) => `${node} was restarted`,
    pause: (node: string) => `${node} was paused`,
    isolate: (node: string) => `${node} was cut off from the other nodes`,
    slow: (node: string) => `The lines of ${node} were slowed`,
    cut: (line: string) => `The line ${line} was cut`,
  },
  ko: {
    open: '요청이 기다리는 것',
    over: '요청이 기다린 것',
    kill: (node: string) => `${node} 꺼짐`,
    restart: (node: string) => `${node} 재시작됨`,
    pause: (node: string) => `${node} 멈춤`,
    isolate: (node: string) => `${node} 고립됨`,
    slow: (node: string) => `${node} 연결이 느려짐`,
    cut: (line: string) => `${line} 연결이 끊김`,
  },
});

/** Tells the waits until the moment on the clock, so that it gives no later event away. */
export function Waits({ experiment, asked }: { experiment: Experiment; asked: number }) {
  const { player } = experiment;
  const run = experiment.run.value;
  const time = player.time.value;
  const isOpen = experiment.state.value.waiting.includes(asked);
  const waits = waitsOf(run, asked, time);
  if (waits.length === 0) return null;
  const title = words()[isOpen ? 'open' : 'over'];
  return (
    <section class={`lab-waits ${waits.some(({ faults }) => faults.length > 0) ? 'warn' : ''}`} aria-label={title}>
      <h3>{title}</h3>
      {waits.map(({ need, place, peer = '', share, faults }) => (
        <div key={`${need} ${place} ${peer}`}>
          <p>{needs()[need]({ place: nameOf(place), peer: nameOf(peer), ...share })}</p>
          {faults.map((id) => {
            const { action, at } = run.events[id] as LabEventOf<'acted'>;
            return (
              <button key={id} type="button" class="plain lab-event" onClick={() => player.visit(id)}>
                <small>{clockText(player, at)}</small> <b>{faultText(action)}</b>
              </button>
            );
          })}
        </div>
      ))}
    </section>
  );
}

function faultText(action: LabAction): string {
  switch (action.kind) {
    case 'cut':
      return words().cut(`${nameOf(action.from)} ${action.isOneWay ? '→' : '⇄'} ${nameOf(action.to)}`);
    case 'kill':
    case 'restart':
    case 'pause':
    case 'isolate':
    case 'slow':
      return words()[action.kind](nameOf(action.node));
    default:
      throw new Error(`${action.kind} is no fault`);
  }
}
