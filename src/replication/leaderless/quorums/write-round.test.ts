import { expect, it } from 'vitest';
import { buildLeaderlessSettings } from '../../../../simulation/leaderless/settings.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import type { RevisionDeliveryOutcome } from '../messages/revision-sender.ts';
import type { LeaderlessDatabaseHandle, LeaderlessReplicaSet } from '../owners/replica-sets.ts';
import { type QuorumWritePorts, QuorumWriteRound } from './write-round.ts';

/** Starts a write with five owners and W = 3, which n1 coordinates. */
function begun(isMember: (node: string) => boolean, here: 'durable' | 'refused' = 'durable') {
  const owners = ['n1', 'n2', 'n3', 'n4', 'n5'];
  const settings = buildLeaderlessSettings({ n: 5, r: 3, w: 3, quorum: 'strict' }, 5);
  const answers = new Map<string, (outcome: RevisionDeliveryOutcome) => void>();
  const hinted: string[] = [];
  const decided: unknown[] = [];
  const ports: QuorumWritePorts<never, LeaderlessDatabaseHandle> = {
    self: 'n1',
    clock: systemClock,
    isMember,
    send({ owner, to }, done) {
      if (owner === undefined) answers.set(to, done);
      else hinted.push(`${owner}, by ${to}`);
    },
    liveness: { isSuspected: () => false, hedgeDelayMs: () => 100 },
    keepHints: (owner) => void hinted.push(owner),
  };
  const set: LeaderlessReplicaSet<LeaderlessDatabaseHandle> = {
    database: { name: 'carts', leaderless: undefined },
    identity: 'carts-1',
    settings,
    since: '',
    owners,
    fallbackNodes: [],
    isOwner: true,
    isCaughtUp: true,
  };
  const round = new QuorumWriteRound(ports, { set, settings }, ({ kind, receipt }) =>
    decided.push([kind, receipt.owners]),
  );
  round.begin([]);
  round.onLocalWriteResult(here);
  return { decided, hinted, durableOn: (node: string) => answers.get(node)!('durable') };
}

it('is decided as soon as W replicas have it', () => {
  const { decided, durableOn } = begun(() => true);
  durableOn('n2');
  expect(decided).toEqual([]);
  durableOn('n3');
  expect(decided).toEqual([['met', ['n1', 'n2', 'n3']]]);
  for (const node of ['n4', 'n5']) durableOn(node);
});

it('does not count what one confirmed that was taken out of the cluster before the others did', () => {
  const out = new Set<string>();
  const { decided, durableOn, hinted } = begun((node) => !out.has(node));
  durableOn('n2');
  // From here on a new owner may bootstrap in place of n2, from n3, n4 and n5, before those take the write.
  out.add('n2');
  durableOn('n3');
  expect(decided).toEqual([]);
  durableOn('n4');
  expect(decided).toEqual([['met', ['n1', 'n3', 'n4']]]);
  expect(hinted).toEqual(['n2']);
  durableOn('n5');
});

it('has another replica keep the hint for a coordinator whose own disk refuses', () => {
  const { decided, durableOn, hinted } = begun(() => true, 'refused');
  for (const node of ['n2', 'n3', 'n4']) durableOn(node);
  expect(decided).toEqual([['met', ['n2', 'n3', 'n4']]]);
  expect(hinted).toEqual(['n1, by n2']);
  durableOn('n5');
});
