/** Turns a trace into the chart of the laboratory's diagram. */

import type { TracedMessageKind, WriteTrace, WriteTraceEvent } from '../../src/core/traces/trace.ts';
import type { Arrow, Band, Chart, Mark } from '../diagram/chart.ts';
import { roleSymbol } from '../diagram/epochs.ts';
import { words } from './words.ts';

/** No node can have this name. */
const client = '@client';
const carryingData: readonly TracedMessageKind[] = ['forward', 'append', 'insert', 'copy'];

export function chartOf({ events, nodes }: WriteTrace): Chart {
  // A message with both ends is one arrow, which has the id of its sending.
  const drawn = events
    .filter(({ sent }) => sent === undefined)
    .map((event) => shapeOf({ ...event, cause: events[event.cause ?? -1]?.sent ?? event.cause }));
  const to = Math.max(1, events.at(-1)?.at ?? 0);
  const answeredAt = events.find(({ kind }) => kind === 'answered')?.at ?? to;
  const first = events[0]?.node;
  const names = new Set([first, ...nodes.map(({ name }) => name), ...events.map((event) => event.to)]);
  const leaders = events.filter(({ message }) => message?.kind === 'append').map(({ from }) => from);
  const labelOf = (name: string) => (leaders.includes(name) ? `${roleSymbol('leader')} ${name}` : name);
  return {
    lanes: [
      { name: client, label: words().client, isPerson: true },
      ...[...names].flatMap((name) => (name ? { name, label: labelOf(name) } : [])),
    ],
    arrows: drawn.filter((shape) => 'endsAt' in shape),
    marks: drawn.filter((shape) => 'lane' in shape),
    bands: [
      { lane: client, from: 0, to: answeredAt, kind: 'waits' },
      ...nodes
        .filter(({ recorded }) => recorded === 'nothing')
        .map(({ name: lane }): Band => ({ lane, from: 0, to, kind: 'off', label: words().unrecorded })),
    ],
    from: 0,
    to,
  };
}

function shapeOf({ arrivesAt, at, cause, from = '', id, kind, message, node, to = '' }: WriteTraceEvent): Arrow | Mark {
  const { oneEnd, steps } = words();
  const incident = { id, at, cause };
  switch (kind) {
    // Nobody has measured the way between the client and its node, so these two arrows take no time.
    case 'request':
      return { ...incident, label: steps[kind], from: client, to: node, endsAt: at, weight: 'strong' };
    case 'answered':
      return { ...incident, label: steps[kind], from: node, to: client, endsAt: at, weight: 'strong' };
    case 'persisted':
      return { ...incident, label: steps[kind], lane: node, weight: 'strong' };
    case 'applied':
      return { ...incident, label: steps[kind], lane: node };
    case 'sent':
    case 'arrived':
    case 'lost': {
      const { epoch, kind: said } = message!;
      if (arrivesAt === undefined)
        return { ...incident, label: `${steps[said]} ${from} → ${to}: ${oneEnd[kind]}`, lane: node };
      const weight = carryingData.includes(said) ? 'strong' : said === 'news' ? 'quiet' : undefined;
      return { ...incident, label: steps[said], from, to, endsAt: arrivesAt, epoch, weight };
    }
  }
}
