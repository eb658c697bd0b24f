/** The first page of the laboratory: all scenarios, by strategy. */

import { Play } from 'lucide-preact';
import { dictionary } from '../../../examples/shared/language.ts';
import { catalog, firstScenario, freePlay } from '../../../simulation/laboratory/catalog.ts';
import type { ScenarioListing } from '../../../simulation/laboratory/run.ts';
import { Bar } from '../../shell/bar.tsx';
import { say } from '../experiment/names.ts';
import { Title } from '../theatre/title-bar.tsx';
import { Emblem } from './emblem.tsx';
import { Topic } from './topic.tsx';
import './gallery.css';

const words = dictionary({
  en: {
    name: 'Laboratory',
    title: 'Replication that you can see',
    about:
      'Kill a node, cut a line, turn back time, and ask any message why it was sent. Tercet’s own replication code runs in this page, so nothing real can break.',
    book: 'The topics are those of the chapter “Replication” in Martin Kleppmann’s Designing Data-Intensive Applications.',
    'single-leader': ['One leader', 'One node orders all writes, and the others follow its log.'],
    'multi-leader': ['Many leaders', 'Every region and every phone takes writes. Their revisions meet later.'],
    leaderless: ['No leader', 'Requests go to several replicas at once, and a quorum is enough.'],
    all: ['All three', 'Compare the strategies under one fault, or invent your own.'],
    real: [
      'What is real here?',
      'Elections, logs, ack policies, revision graphs, merges, quorums and repairs are the code that a Tercet node runs. The network, disks, clocks and people are models, and so is the code that joins them to the protocols. Simple models also stand in for HTTP and for stored documents. Timers are shorter than on real nodes, and the times say nothing about Tercet’s speed.',
    ],
  },
  ko: {
    name: '실험실',
    title: '눈으로 보는 복제',
    about:
      '노드를 끄고, 연결을 끊고, 시간을 되돌려 보세요. 메시지마다 왜 보냈는지도 물어볼 수 있습니다. Tercet의 실제 복제 코드가 이 페이지 안에서만 돌아가니 마음껏 망가뜨려도 됩니다.',
    book: '주제는 마틴 클레프만의 『데이터 중심 애플리케이션 설계』 가운데 ‘복제’ 장을 따릅니다.',
    'single-leader': ['단일 리더', '한 노드가 모든 쓰기의 순서를 정하고, 나머지는 그 로그를 따릅니다.'],
    'multi-leader': ['다중 리더', '리전도 휴대폰도 저마다 쓰기를 받습니다. 리비전은 나중에 만납니다.'],
    leaderless: ['리더 없는 복제', '요청을 여러 복제본에 한꺼번에 보내고, 정족수만 채우면 됩니다.'],
    all: ['세 방식 모두', '같은 장애로 세 방식을 비교하거나, 장애를 직접 만들어 보세요.'],
    real: [
      '어디까지가 진짜인가요?',
      '선거, 로그, 응답 정책, 리비전 그래프, 병합, 정족수, 복구는 Tercet 노드가 실행하는 코드 그대로입니다. 네트워크와 디스크, 시계, 사람, 그리고 이들을 프로토콜에 이어 주는 코드는 모형입니다. HTTP와 문서 저장소도 간단한 모형으로 대신합니다. 타이머는 실제보다 짧고, 시간은 시뮬레이션 값이라 Tercet의 실제 속도와는 무관합니다.',
    ],
  },
});

export function Gallery() {
  const first = catalog.find(({ id }) => id === firstScenario)!;
  return (
    <>
      <Bar>{words().name}</Bar>
      <main class="lab lab-gallery">
        <div class="lab-welcome">
          <div>
            <Title text={words().title} />
            <p>
              {words().about} {words().book}
            </p>
            <a class="lab-go" href={`#lab?scenario=${first.id}`}>
              <Play aria-hidden="true" /> {say(first.title)}
            </a>
          </div>
          <Emblem scenario={first.id} />
        </div>
        {[...new Set(catalog.map(({ group }) => group))].map((group) => (
          <Shelf key={group} group={group} />
        ))}
        <section>
          <h2>{words().real[0]}</h2>
          <p>{words().real[1]}</p>
        </section>
      </main>
    </>
  );
}

function Shelf({ group }: Pick<ScenarioListing, 'group'>) {
  const [title, about] = words()[group];
  return (
    <section>
      <h2>{title}</h2>
      <p>{about}</p>
      <ul>
        {[...catalog, freePlay]
          .filter((listed) => listed.group === group)
          .map(({ id, title, summary, topic }) => (
            <li key={id}>
              <a href={`#lab?scenario=${id}`}>
                <Emblem scenario={id} />
                <h3>{say(title)}</h3>
                <p>{say(summary)}</p>
                {topic && <Topic topic={topic} />}
              </a>
            </li>
          ))}
      </ul>
    </section>
  );
}
