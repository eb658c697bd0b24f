import { expect, test } from 'vitest';
import type { ClusterEvent, ClusterEventPayload } from '../../src/core/overview/events.ts';
import { epochsOf, incidentsOf, withEvents } from './history.ts';

const seen = (ms: number, node: string, fact: ClusterEventPayload): ClusterEvent => ({
  ...fact,
  node,
  id: `${node}-${ms}`,
  at: new Date(ms).toISOString(),
});
const led = (term: number, leader: string | null): ClusterEventPayload => ({
  kind: 'role',
  role: 'follower',
  term,
  leader,
});
const link = (up: boolean): ClusterEventPayload => ({ kind: 'link', peer: 'n1', up });

test('a follower that is cut off for a while does not lengthen the time without a leader', () => {
  const events = [
    seen(0, 'n2', led(2, 'n1')),
    seen(100, 'n3', led(2, null)),
    seen(900, 'n2', led(2, null)),
    seen(950, 'n2', led(3, null)),
    seen(1_000, 'n2', led(3, 'n2')),
    seen(9_000, 'n3', led(3, 'n2')),
  ];
  expect(epochsOf(events, undefined, [{ term: 1, leader: 'n3#0a1b' }])).toEqual([
    { term: 1, leader: 'n3' },
    { term: 2, leader: 'n1', from: 0, vacancyMs: 0 },
    { term: 3, leader: 'n2', from: 1_000, vacancyMs: 100 },
  ]);
});

test('a lost link that two nodes notice is one incident, and its second loss another', () => {
  const events = [
    seen(0, 'n2', link(false)),
    seen(5, 'n3', link(false)),
    seen(10, 'n2', link(true)),
    seen(20, 'n2', link(false)),
  ];
  expect(incidentsOf(events).map(({ nodes }) => [...nodes])).toEqual([['n2'], ['n2'], ['n2', 'n3']]);
});

test('the events of a busy node do not displace those of a quiet one', () => {
  const busy = Array.from({ length: 6_000 }, (_, at) => seen(1 + at, 'n2', link(at % 2 === 0)));
  const kept = withEvents([seen(0, 'n3', link(true))], busy);
  expect([kept.length, kept[0]?.id, kept.at(-1)?.id]).toEqual([1_001, 'n3-0', 'n2-6000']);
});

test('a follower that restarts is no incident without a leader', () => {
  const restarted = (event: ClusterEvent) => ({ ...event, id: `again-${event.id}` });
  const events = [
    seen(0, 'n2', led(2, 'n1')),
    ...[seen(50, 'n2', led(2, null)), seen(60, 'n2', led(2, 'n1'))].map(restarted),
  ];
  expect(incidentsOf(events).map(({ event }) => event.id)).toEqual(['n2-0']);
});
