/** The chosen event itself: the reason for a message, its content, and the state before and after. */

import { dictionary } from '../../../examples/shared/language.ts';
import type { HappeningOf } from '../../../simulation/laboratory/happening.ts';
import type { Run } from '../../../simulation/laboratory/run.ts';
import { listOf, nameOf, say } from '../experiment/names.ts';
import { incidents } from '../experiment/run-chart.ts';
import { factsOf } from '../experiment/sentences.ts';

const words = dictionary({
  en: {
    content: 'The whole message',
    before: 'Before',
    after: 'After',
    write: 'On disk at',
    read: 'Answered by',
    script: 'The script of the story did this.',
    person: 'You did this.',
    same: (name: string) => `The role and the data of ${name} stay as they are.`,
  },
  ko: {
    content: '메시지 전체',
    before: '이전',
    after: '이후',
    write: '디스크에 기록한 곳',
    read: '응답한 곳',
    script: '대본에 있는 조작입니다.',
    person: '직접 한 조작입니다.',
    same: (name: string) => `${name}의 역할과 데이터는 그대로입니다.`,
  },
});

export function Details({ run, id }: { run: Run; id: number }) {
  const event = run.events[id]!;
  if (event.kind === 'sent') return <Message run={run} sent={event} />;
  if (event.kind === 'changed') return <Change run={run} changes={[event]} />;
  if (event.kind === 'acted') return <p>{words()[event.by]}</p>;
  if (event.kind !== 'answered' || event.answer.copies.length === 0) return null;
  return (
    <p>
      {words()[event.answer.request]}: {listOf(event.answer.copies)}
    </p>
  );
}

function Message({ run, sent }: { run: Run; sent: HappeningOf<'sent'> }) {
  const { message, to } = sent;
  const end = run.events.find((event) => 'sent' in event && event.sent === sent.id);
  const changes = changesBy(run, sent);
  const isIdle = end?.kind === 'arrived' && changes.length === 0 && to in run.state(end.at).nodes;
  return (
    <>
      <p>{say(run.messages[message.kind]!.why)}</p>
      {end?.kind === 'lost' && <p class="error">✕ {incidents()[end.reason]}</p>}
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
function changesBy({ events }: Run, sent: HappeningOf<'sent'>): HappeningOf<'changed'>[] {
  const effects = new Set<number | undefined>([sent.id]);
  for (const { id, kind, cause } of events.slice(sent.id)) {
    if (kind !== 'sent' && kind !== 'timer' && effects.has(cause)) effects.add(id);
  }
  return events
    .filter((event) => event.kind === 'changed')
    .filter(({ id, node }) => node === sent.to && effects.has(id));
}

function Change({ run, changes }: { run: Run; changes: readonly HappeningOf<'changed'>[] }) {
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
