import { expect, onTestFinished, test } from 'vitest';
import { closeReplicaNodes, startReplica } from '../../test/support/leaderless-nodes.ts';
import { openTestDatabases, write } from '../../test/support/memory-database.ts';
import { NodeStage, openStage } from '../cluster/wholeness/stage.ts';
import { NodeWholeness } from '../cluster/wholeness/wholeness.ts';
import { settingsFrom } from '../leaderless/core/presets.ts';
import { clusterGroup } from '../log/group/kinds.ts';
import { MovingReplicas } from '../multi-leader/regions/moving-replicas.ts';
import { systemClock } from '../runtime/system-clock.ts';
import { appliedKeyOf } from '../store/keys.ts';
import { createMemoryStore } from '../store/memory-store.ts';
import { embeddedDatabases } from './embedded-guards.ts';

test('the replica of a region answers only when the documents of the own one were brought into it', async () => {
  const store = createMemoryStore();
  const databases = await openTestDatabases(store);
  const moving = new MovingReplicas(databases);
  const wholeness = new NodeWholeness({
    databases,
    moving,
    stage: new NodeStage(store, 'whole'),
    cluster: { hasDocuments: () => true, isFounding: () => false },
    region: { place: 'inside' },
    leaderless: { place: () => undefined, unfilled: () => [] },
    drops: { isDue: () => false },
    clock: systemClock,
  });
  const embedded = embeddedDatabases(databases, wholeness, (error) => expect.unreachable(String(error)));
  const strategy = 'multi-leader';
  await write(await embedded.create('notes'), 'own', {});
  await databases.setAside('notes', 'notes-local-1', {
    strategy,
    movesInto: 'notes',
    movesIntoIdentity: 'aa',
  });
  const replication = { strategy, reference: 1, identity: 'aa', region: 'n1#a' } as const;
  await databases.create('notes', { incarnation: 'a'.repeat(16), replication });

  const reason = 'is bringing the documents of notes-local-1 into its region';
  expect(() => embedded.get('notes')).toThrow(reason);
  expect(wholeness.lack()).toEqual({ reason: `this node ${reason}`, isReady: false });
  expect([wholeness.holdsUp('notes', 'read'), wholeness.holdsUp('notes', 'copy')]).toEqual([true, false]);
  const waiting = wholeness.admit('notes', 'write');
  moving.offered('notes-local-1');
  await waiting;
  expect([wholeness.lack(), embedded.get('notes').name]).toEqual([undefined, 'notes']);
});

test('a node that crashes while it is being filled goes on in the same stage', async () => {
  let store = createMemoryStore();
  const restart = () => {
    store = store.crash();
    return openStage(store, { hasPeers: true });
  };
  await restart();
  await store.commit([{ kind: 'put', key: appliedKeyOf(clusterGroup), value: Buffer.from('{"index":7}') }]);
  const replaying = await restart();
  expect(replaying.now).toBe('replaying');
  await replaying.enter('copying');
  const copying = await restart();
  expect(copying.now).toBe('copying');
  await copying.enter('whole');
  expect((await restart()).now).toBe('returning');
});

test('an emptied node is ready although a leaderless replica waits for an owner that was removed', async () => {
  onTestFinished(closeReplicaNodes);
  const names = ['n1', 'n2', 'n3'];
  let members = names;
  const { databases, replicas, store } = await startReplica('n1', {
    names,
    members: () => members,
    settings: settingsFrom({}, 3),
    disk: '11111111',
  });
  const wholeness = new NodeWholeness({
    databases,
    moving: new MovingReplicas(databases),
    stage: new NodeStage(store, 'whole'),
    cluster: { hasDocuments: () => true, isFounding: () => false },
    region: { place: 'alone' },
    leaderless: replicas,
    drops: { isDue: () => false },
    clock: systemClock,
  });
  expect(wholeness.lack()?.isReady).toBe(false);
  members = ['n1', 'n2'];
  expect(wholeness.lack()).toEqual({ isReady: true, reason: expect.stringContaining('the place of n3') });
});
