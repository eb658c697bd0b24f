import { expect, test } from 'vitest';
import { buildPullReplicationJobSpec } from '../multi-leader/links/replication-peer.ts';
import { computeReplicatorAndLinkMetrics, type MultiLeaderStreamJobStatus } from './job-views.ts';

/** A link that has read everything but `pending` changes; undefined: its peer cannot be asked. */
function linkTo(name: string, pending: number | undefined): MultiLeaderStreamJobStatus {
  const request = buildPullReplicationJobSpec({ name, url: `http://${name}` }, 'notes');
  return { request, origin: { kind: 'peer', name }, progress: { pending, lagMs: 0 } } as MultiLeaderStreamJobStatus;
}

test('links whose peer cannot be asked come first, then those with most to copy', () => {
  const jobs = [linkTo('n2', 0), linkTo('n3', undefined), linkTo('n4', 7), linkTo('n5', undefined)];
  const { links } = computeReplicatorAndLinkMetrics(jobs);
  expect(links.map(({ peer }) => peer)).toEqual(['n3', 'n5', 'n4', 'n2']);
});
