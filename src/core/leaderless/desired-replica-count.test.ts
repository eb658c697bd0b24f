import { expect, test } from 'vitest';
import { desiredReplicaCountOf } from './desired-replica-count.ts';
import type { LeaderlessSettings } from './leaderless-settings.ts';

const voters = ['n1', 'n2', 'n3'];
const sinceIndex = 50;

test.for([
  ['was on the only node', ['n1'], ['n1'], 10, 3],
  ['was on both nodes', ['n1', 'n2'], ['n1', 'n2'], 10, 3],
  ['is younger than the last vote', ['n1'], ['n1'], 60, 1],
  ['is in a cluster that began with three nodes', ['n2'], voters, 10, 1],
  ['is not on the only founder', ['n2', 'n3'], ['n1'], 10, 2],
  ['has outlived the founders', ['n2'], [], 10, 3],
] as const)('infers the wanted owners of an old database that %s', ([, owners, founders, reference, wanted]) => {
  const settings = { n: owners.length } as LeaderlessSettings;
  expect(desiredReplicaCountOf({ owners, reference, settings }, { founders, sinceIndex, voters })).toBe(wanted);
});
