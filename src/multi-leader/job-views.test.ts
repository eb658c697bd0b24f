import { expect, test } from 'vitest';
import { replicationFigures } from './job-views.ts';
import { pullFrom } from './linked-peer.ts';
import type { ScheduledJob } from './scheduler.ts';

/** A link that has read everything but `pending` changes; undefined: its peer cannot be asked. */
function linkTo(name: string, pending: number | undefined): ScheduledJob {
  const request = pullFrom({ name, url: `http://${name}` }, 'notes');
  const run = { pending, batches: [], feed: 'behind' };
  const state = { phase: pending === undefined ? { kind: 'backing_off' } : { kind: 'running', run } };
  return { request, origin: { kind: 'peer', name }, job: { state } } as unknown as ScheduledJob;
}

test('links whose peer cannot be asked come first, then those with most to copy', () => {
  const jobs = [linkTo('n2', 0), linkTo('n3', undefined), linkTo('n4', 7), linkTo('n5', undefined)];
  const { links } = replicationFigures(jobs, 0);
  expect(links.map(({ peer }) => peer)).toEqual(['n3', 'n5', 'n4', 'n2']);
});
