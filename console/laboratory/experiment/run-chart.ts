/** Turns a run into a chart. Every happening keeps its id, except an arrival, which is the end of its arrow. */

import { dictionary } from '../../../examples/shared/language.ts';
import type { LabEvent, LabEventOf, NodeState } from '../../../simulation/laboratory/happening.ts';
import type { LabRun } from '../../../simulation/laboratory/run.ts';
import type { Arrow, Chart, Lane, Mark } from '../../diagram/chart.ts';
import { bandsOf } from './bands.ts';
import type { Colours } from './colours.ts';
import { listOf, nameOf, say } from './names.ts';
import { repeatsOf } from './repeats.ts';
import { actionText, answerText, factsOf, placeOf, policyText } from './sentences.ts';

export const incidents = dictionary({
  en: {
    timer: 'A timer runs out',
    persisted: 'The disk has written',
    cut: 'Lost: the line is cut',
    down: 'Lost: the receiver is down',
  },
  ko: {
    timer: '타이머 만료',
    persisted: '디스크 기록 완료',
    cut: '유실: 연결이 끊김',
    down: '유실: 받는 쪽이 꺼짐',
  },
});

export function chartOf(run: LabRun, colours: Colours): Chart {
  const lost = new Set(run.events.flatMap((event) => (event.kind === 'lost' ? [event.sent] : [])));
  const repeats = repeatsOf(run.events);
  const states = new Map<string, NodeState>();
  const arrows: Arrow[] = [];
  const marks: Mark[] = [];
  for (const event of run.events) {
    const cause = run.events[event.cause ?? -1];
    const common = { id: event.id, at: event.at, cause: cause?.kind === 'arrived' ? cause.sent : cause?.id };
    if (event.kind === 'sent')
      arrows.push({
        ...common,
        ...arrowOf(run, event, colours),
        isLost: lost.has(event.id),
        ...(repeats.has(event.id) && { weight: 'quiet' }),
      });
    else if (event.kind !== 'arrived') marks.push({ ...common, ...markOf(run, event, states) });
    if (event.kind === 'changed') states.set(event.node, event.state);
  }
  return {
    lanes: lanesOf(run),
    arrows,
    marks,
    bands: bandsOf(run, colours),
    from: run.beginsAt,
    to: run.endsAt,
  };
}

/** The nodes lie between the people, so that few lines cross. */
function lanesOf({ setup: { places } }: LabRun): Lane[] {
  const lanes = places.map(({ name, kind }) => ({ name, label: nameOf(name), isPerson: kind !== 'node' }));
  const people = lanes.filter(({ isPerson }) => isPerson);
  return [...people.slice(0, 1), ...lanes.filter(({ isPerson }) => !isPerson), ...people.slice(1)];
}

function arrowOf(
  run: LabRun,
  { from, to, arrivesAt, message }: LabEventOf<'sent'>,
  colours: Colours,
): Omit<Arrow, 'id' | 'at'> {
  const { kind, topic, values } = message;
  const label = say(run.messages[kind]!.label);
  const weight = topic === 'client' || values.length > 0 ? 'strong' : undefined;
  return {
    from,
    to,
    endsAt: arrivesAt,
    label: values.length > 0 ? `${label} · ${listOf(values)}` : label,
    weight: topic === 'routine' ? 'quiet' : weight,
    epoch: run.setup.strategy === 'single-leader' ? message.epoch : colours.get(values[0]),
  };
}

function markOf(
  run: LabRun,
  event: Exclude<LabEvent, { kind: 'sent' | 'arrived' }>,
  before: ReadonlyMap<string, NodeState>,
): Omit<Mark, 'id' | 'at'> {
  switch (event.kind) {
    case 'acted': {
      const { action } = event;
      const weight = 'client' in action ? undefined : 'strong';
      // The script sets a clock right when it wakes the node, and the diagram has room to name only the waking.
      const isClockSetRight =
        event.by === 'script' && action.kind === 'skew' && action.ms === 0 && action.percent === 100;
      return {
        lane: placeOf(action) ?? '',
        label: [actionText(action), policyText(run.setup, action)].filter(Boolean).join(' · '),
        weight: action.kind === 'begin' || isClockSetRight ? 'quiet' : weight,
      };
    }
    case 'answered':
      return { lane: event.client, label: answerText(event.answer), weight: 'strong' };
    case 'changed': {
      const known = before.has(event.node) ? factsOf(before.get(event.node)!) : [];
      const facts = factsOf(event.state);
      const news = facts.filter((fact) => !known.includes(fact));
      return { lane: event.node, label: (news.length > 0 ? news : facts).join(' · '), weight: 'quiet' };
    }
    case 'lost':
      return {
        lane: (run.events[event.sent] as LabEventOf<'sent'>).to,
        label: incidents()[event.reason],
        weight: 'quiet',
      };
    case 'timer':
    case 'persisted':
      return { lane: event.node, label: incidents()[event.kind], weight: 'quiet' };
  }
}
