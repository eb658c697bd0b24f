import { expect, test } from 'vitest';
import { openTestDatabases, writeDocument } from '../../../test/support/memory-database.ts';
import { ClusterReplicatorCheckpoints } from './cluster-checkpoint-store.ts';
import type { ReplicationCheckpoint } from './core/checkpoint.ts';

const checkpoint: ReplicationCheckpoint = {
  session_id: 's1',
  source_last_seq: '7',
  replication_id_version: 4,
  replicator: 'tercet',
  history: [],
};

test("a target's checkpoint counts only at a replica that has the writes, and only for that database", async () => {
  const databases = await openTestDatabases();
  await databases.create('_replicator');
  const [here, lost] = [await databases.create('inbox'), await databases.create('replica-of-a-lost-node')];
  await writeDocument(lost, 'copied', {});
  const endpoint = { newestSequence: async () => lost.currentSequence() };
  const checkpoints = new ClusterReplicatorCheckpoints({ databases, name: 'inbox', endpoint, isTarget: true });
  await checkpoints.readCheckpoint('id');
  await checkpoints.writeCheckpoint('id', checkpoint, new AbortController().signal);

  expect(await checkpoints.readCheckpoint('id')).toBeUndefined();
  await here.feed.hasCaughtUpWith(lost.currentSequence());
  expect(await checkpoints.readCheckpoint('id')).toEqual(checkpoint);

  await databases.delete('inbox');
  await (await databases.create('inbox')).feed.hasCaughtUpWith(lost.currentSequence());
  await expect(checkpoints.verifyCheckpoint()).rejects.toMatchObject({ error: 'checkpoint_changed' });
  expect(await checkpoints.readCheckpoint('id')).toBeUndefined();
  await databases.close();
});
