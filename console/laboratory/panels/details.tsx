/** The chosen event itself: the reason for a message, its content, and the state before and after. */

import { dictionary } from '../../../examples/shared/language.ts';
import type { LabEventOf } from '../../../simulation/laboratory/happening.ts';
import type { LabRun } from '../../../simulation/laboratory/run.ts';
import type { Experiment } from '../experiment/experiment.ts';
import { listOf, nameOf, say } from '../experiment/names.ts';
import { incidents } from '../experiment/run-chart.ts';
import { factsOf } from '../experiment/sentences.ts';
import { Waits } from './waits.tsx';

const words = dictionary({
  en: {
    content: 'The whole message',
    request: 'Go to the request',
    before: 'Before',
    after: 'After',
    write: 'On disk at',
    read: 'Answered by',
    silence: 'The client stopped waiting. It cannot tell whether the request had an effect.',
    script: 'The script of the story did this.',
    person: 'You did this.',
    sentBy: { script: 'The script of the story sent this request.', person: 'You sent this request.' },
    same: (name: string) => `The role and the data of ${name} stay as they are.`,
  },
  ko: {
    content: '메시지 전체',
    request: '요청 보기',
    before: '이전',
    after: '이후',
    write: '디스크에 기록한 곳',
    read: '응답한 곳',
    silence: '클라이언트가 기다리기를 그만두었습니다. 요청이 처리되었는지는 알 수 없습니다.',
    script: '각본에 있는 조작입니다.',
    person: '직접 한 조작입니다.',
    sentBy: { script: '각본에 따라 보낸 요청입니다.', person: '직접 보낸 요청입니다.' },
    same: (name: string) => `${name}의 역할과 데이터는 그대로입니다.`,
  },
});

const failures = ['refused', 'partial', 'unknown'];

export function Details({ experiment, id }: { experiment: Experiment; id: number }) {
  const run = experiment.run.value;
  const event = run.events[id]!;
  if (event.kind === 'sent') return <Message experiment={experiment} sent={event} />;
  if (event.kind === 'changed') return <Change run={run} changes={[event]} />;
  if (event.kind === 'acted') {
    if (!('client' in event.action)) return <p>{words()[event.by]}</p>;
    return (
      <>
        <p>{words().sentBy[event.by]}</p>
        <Waits experiment={experiment} asked={id} />
      </>
    );
  }
  if (event.kind !== 'answered') return null;
  const { asked, copies, outcome, request } = event.answer;
  // The causes of an answer lead to the event that ended the wait, which may be a timer or a restart.
  const leadsToRequest = run.causes(id).some((cause) => cause.id === asked);
  return (
    <>
      {outcome !== 'ok' && <p>{outcome === 'silence' ? words().silence : say(run.messages[outcome]!.why)}</p>}
      <Waits experiment={experiment} asked={asked} />
      {copies.length > 0 && (
        <p>
          {words()[request]}: {listOf(copies)}
        </p>
      )}
      {!leadsToRequest && (
        <button type="button" onClick={() => experiment.player.visit(asked)}>
          {words().request}
        </button>
      )}
    </>
  );
}

function Message({ experiment, sent }: { experiment: Experiment; sent: LabEventOf<'sent'> }) {
  const run = experiment.run.value;
  const { message, to } = sent;
  const end = run.events.find((event) => 'sent' in event && event.sent === sent.id);
  const changes = changesBy(run, sent);
  const isIdle = end?.kind === 'arrived' && changes.length === 0 && to in run.state(end.at).nodes;
  return (
    <>
      <p>{say(run.messages[message.kind]!.why)}</p>
      {message.asked !== undefined && failures.includes(message.kind) && (
        <Waits experiment={experiment} asked={message.asked} />
      )}
      {end?.kind === 'lost' && (
        <button type="button" class="danger" onClick={() => experiment.explain(end.id)}>
          ✕ {incidents()[end.reason]}
        </button>
      )}
      {isIdle && <p class="quiet">{words().same(nameOf(to))}</p>}
      {changes.length > 0 && <Change run={run} changes={changes} />}
      <details>
        <summary>{words().content}</summary>
        <pre>{JSON.stringify(message.detail ?? message, null, 2)}</pre>
      </details>
    </>
  );
}

/** The changes that a message brings about at its receiver, without the help of another message. */
function changesBy({ events }: LabRun, sent: LabEventOf<'sent'>): LabEventOf<'changed'>[] {
  const effects = new Set<number | undefined>([sent.id]);
  for (const { id, kind, cause } of events.slice(sent.id)) {
    if (kind !== 'sent' && kind !== 'timer' && effects.has(cause)) effects.add(id);
  }
  return events
    .filter((event) => event.kind === 'changed')
    .filter(({ id, node }) => node === sent.to && effects.has(id));
}

function Change({ run, changes }: { run: LabRun; changes: readonly LabEventOf<'changed'>[] }) {
  const { id, node } = changes[0]!;
  const earlier = run.events
    .slice(0, id)
    .filter((event) => event.kind === 'changed')
    .findLast((event) => event.node === node);
  const facts = { before: earlier ? factsOf(earlier.state) : [], after: factsOf(changes.at(-1)!.state) };
  const isKept = (fact: string) => facts.before.includes(fact) && facts.after.includes(fact);
  return (
    <div class="lab-change">
      {(['before', 'after'] as const).map((side) => (
        <div key={side}>
          <h3>
            {nameOf(node)} · {words()[side]}
          </h3>
          {facts[side].map((fact) => (
            <p key={fact}>{isKept(fact) ? fact : <mark>{fact}</mark>}</p>
          ))}
        </div>
      ))}
    </div>
  );
}
