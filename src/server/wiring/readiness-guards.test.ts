import { expect, onTestFinished, test } from 'vitest';
import { buildLeaderlessSettings } from '../../../simulation/leaderless/settings.ts';
import { closeLeaderlessNodes, startLeaderlessNode } from '../../../test/support/leaderless-nodes.ts';
import { openTestDatabases, writeDocument } from '../../../test/support/memory-database.ts';
import { systemClock } from '../../core/runtime/system-clock.ts';
import { NodeReadinessGate } from '../../replication/cluster/readiness/readiness-gate.ts';
import { openReadinessStageTracker, ReadinessStageTracker } from '../../replication/cluster/readiness/stage-tracker.ts';
import { clusterRaftGroupNumber } from '../../replication/log/group/group-numbers.ts';
import { ReplacedReplicaTracker } from '../../replication/multi-leader/regions/replaced-replica-tracker.ts';
import { appliedLogPositionKey } from '../../storage/store/keys.ts';
import { createMemoryStore } from '../../storage/store/memory-store.ts';
import { createEmbeddedDatabasesApi } from './embedded-guards.ts';

test('the replica of a region answers only when the documents of the own one were brought into it', async () => {
  const store = createMemoryStore();
  const databases = await openTestDatabases(store);
  const moving = new ReplacedReplicaTracker(databases);
  const readiness = new NodeReadinessGate({
    databases,
    moving,
    stage: new ReadinessStageTracker(store, 'whole'),
    cluster: { hasDocuments: () => true, isFounding: () => false },
    region: { place: 'inside' },
    leaderless: { placementOf: () => undefined, bootstrappingReplicas: () => undefined },
    drops: { isDropPending: () => false },
    clock: systemClock,
  });
  const embedded = createEmbeddedDatabasesApi(databases, readiness, {
    info() {},
    warn() {},
    error: (_, text) => expect.unreachable(text),
  });
  const strategy = 'multi-leader';
  await writeDocument(await embedded.create('notes'), 'own', {});
  await databases.setAside('notes', 'notes-local-1', { strategy, movesInto: 'notes', movesIntoIdentity: 'aa' });
  const replication = { strategy, reference: 1, identity: 'aa', region: 'n1#a' } as const;
  await databases.create('notes', { incarnation: 'a'.repeat(16), replication });

  const reason = 'is bringing the documents of notes-local-1 into its region';
  expect(() => embedded.get('notes')).toThrow(reason);
  expect(readiness.problem()).toEqual({ reason: `this node ${reason}`, isReady: false });
  expect([readiness.wouldWait('notes', 'read'), readiness.wouldWait('notes', 'copy')]).toEqual([true, false]);
  const waiting = readiness.admit('notes', 'write');
  moving.recordOffered('notes-local-1');
  await waiting;
  expect([readiness.problem(), embedded.get('notes').name]).toEqual([undefined, 'notes']);
});

test('a node that crashes while it bootstraps goes on in the same stage', async () => {
  let store = createMemoryStore();
  const restart = () => {
    store = store.crash();
    return openReadinessStageTracker(store, { hasPeers: true });
  };
  await restart();
  await store.commit([
    { kind: 'put', key: appliedLogPositionKey(clusterRaftGroupNumber), value: Buffer.from('{"index":7}') },
  ]);
  const replaying = await restart();
  expect(replaying.current).toBe('replaying');
  await replaying.enter('copying');
  const copying = await restart();
  expect(copying.current).toBe('copying');
  await copying.enter('whole');
  expect((await restart()).current).toBe('returning');
});

test('an emptied node is ready although a leaderless replica waits for an owner that was removed', async () => {
  onTestFinished(closeLeaderlessNodes);
  const names = ['n1', 'n2', 'n3'];
  let members = names;
  const { databases, replicas, store } = await startLeaderlessNode('n1', {
    names,
    members: () => members,
    settings: buildLeaderlessSettings({}, 3),
    disk: '11111111',
  });
  const readiness = new NodeReadinessGate({
    databases,
    moving: new ReplacedReplicaTracker(databases),
    stage: new ReadinessStageTracker(store, 'whole'),
    cluster: { hasDocuments: () => true, isFounding: () => false },
    region: { place: 'alone' },
    leaderless: replicas,
    drops: { isDropPending: () => false },
    clock: systemClock,
  });
  expect(readiness.problem()?.isReady).toBe(false);
  members = ['n1', 'n2'];
  expect(readiness.problem()).toEqual({ isReady: true, reason: expect.stringContaining('the place of n3') });
});
