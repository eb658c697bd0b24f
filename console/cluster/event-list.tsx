/** What has happened in the cluster, newest first. */

import { computed } from '@preact/signals';
import { useState } from 'preact/hooks';
import { dictionary } from '../../examples/shared/language.ts';
import type { ClusterEvent } from '../../src/core/overview/events.ts';
import { roleName } from '../diagram/epochs.ts';
import { incidentsOf } from './history.ts';
import { exactTime } from './times.ts';
import { events } from './watch.ts';

const words = dictionary({
  en: {
    events: 'Events',
    older: 'Show older events',
    at: (nodes: string) => `at ${nodes}`,
    leads: (node: string, term: number) => `${node} leads in epoch ${term}`,
    unled: 'No leader is known',
    member: (node: string, kind: string) => `${node} is now a ${kind}`,
    removed: (node: string) => `${node} is no member any more`,
    link: (peer: string, isUp: boolean) => `The link to ${peer} is ${isUp ? 'back' : 'lost'}`,
    disk: (fault: string | null): string => (fault ? `The disk takes no writes (${fault})` : 'The disk works again'),
    replication: (failing: number): string => (failing ? `Failing replications: ${failing}` : 'No replication fails'),
    conflict: (database: string, isOpen: boolean) => `${database} has ${isOpen ? '' : 'no more '}conflicts`,
  },
  ko: {
    events: '이벤트',
    older: '이전 이벤트 보기',
    at: (nodes) => `${nodes}에서`,
    leads: (node, term) => `에포크 ${term} 시작, 리더는 ${node}`,
    unled: '리더를 알 수 없음',
    member: (node, kind) => `${node} 노드가 ${kind === 'voter' ? '투표 노드' : roleName(kind)}가 됨`,
    removed: (node) => `${node} 노드가 멤버에서 빠짐`,
    link: (peer, isUp) => `${peer} 노드와 ${isUp ? '다시 연결됨' : '연결이 끊김'}`,
    disk: (fault) => (fault ? `디스크에 쓸 수 없음(${fault})` : '디스크가 복구됨'),
    replication: (failing) => (failing ? `복제 작업 ${failing}개 실패` : '실패하는 복제 작업 없음'),
    conflict: (database, isOpen) => `${database}: ${isOpen ? '충돌 발생' : '충돌이 모두 해결됨'}`,
  },
});

const incidents = computed(() => incidentsOf(events.value));
const shownAtFirst = 8;
const shownPerStep = 50;

export function EventList() {
  const [count, setCount] = useState(shownAtFirst);
  return (
    <section class="card">
      <h2>{words().events}</h2>
      <ol class="cluster-events">
        {incidents.value.slice(0, count).map(({ event, nodes }) => {
          const [text, isFault] = describe(event);
          return (
            <li key={event.id} class={isFault ? 'warn' : 'good'}>
              <time dateTime={event.at}>{exactTime(Date.parse(event.at))}</time>
              <span>{text}</span>
              <small>{words().at([...nodes].sort().join(', '))}</small>
            </li>
          );
        })}
      </ol>
      {incidents.value.length > count && (
        <button type="button" onClick={() => setCount(count + shownPerStep)}>
          {words().older}
        </button>
      )}
    </section>
  );
}

function describe(event: ClusterEvent): readonly [text: string, isFault: boolean] {
  const text = words();
  switch (event.kind) {
    case 'role': {
      const news = event.leader === null ? text.unled : text.leads(event.leader, event.term);
      return [event.region ? `${event.region}: ${news}` : news, event.leader === null];
    }
    case 'member':
      return [event.as === null ? text.removed(event.member) : text.member(event.member, event.as), false];
    case 'link':
      return [text.link(event.peer, event.up), !event.up];
    case 'disk':
      return [text.disk(event.trouble), event.trouble !== null];
    case 'replication':
      return [text.replication(event.failing), event.failing > 0];
    case 'conflict':
      return [text.conflict(event.database, event.open), event.open];
  }
}
