import { describe, expect, it } from 'vitest';
import { buildLeaderlessSettings } from '../../../../simulation/leaderless/settings.ts';
import { openTestDatabases } from '../../../../test/support/memory-database.ts';
import { computeReplicaPlacement } from '../../../core/leaderless/placement.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import type { DatabaseReplicationConfig } from '../../../storage/database/model.ts';
import { createMemoryStore } from '../../../storage/store/memory-store.ts';
import { LeaderlessReplicaSetRegistry } from './replica-sets.ts';

const settings = buildLeaderlessSettings({}, 3);
const inLog = { strategy: 'leaderless', reference: 1, identity: 'carts-1', settings } as const;
const owners = ['n2', 'n4', 'n1'].map((node) => ({ node, disk: '00000000' }));

async function setsOf(replication: DatabaseReplicationConfig) {
  const databases = await openTestDatabases(createMemoryStore());
  await databases.create('carts', { incarnation: 'abcd', replication });
  let nodes: readonly string[] = ['n1', 'n2', 'n3', 'n4'];
  const sets = new LeaderlessReplicaSetRegistry({
    self: 'n1',
    disk: '00000000',
    nodes: () => nodes,
    members: () => nodes,
    digest: sha256Digest128,
  });
  sets.begin(databases);
  return {
    sets,
    become: (others: readonly string[]) => {
      nodes = others;
    },
  };
}

describe('the replicas of a database', () => {
  it('stay where they were placed while nodes come and go, and only the fallback nodes are others', async () => {
    const { become, sets } = await setsOf({ ...inLog, owners });
    expect(sets.of('carts')).toMatchObject({ owners: ['n2', 'n4', 'n1'], fallbackNodes: ['n3'], isOwner: true });
    for (let count = 5; count < 12; count += 1) {
      const nodes = Array.from({ length: count }, (_, at) => `n${at + 1}`);
      become(nodes);
      const set = sets.of('carts');
      expect(set?.owners).toEqual(['n2', 'n4', 'n1']);
      expect(set?.fallbackNodes.toSorted()).toEqual(nodes.filter((node) => !set?.owners.includes(node)).sort());
    }
    become(['n1', 'n3']);
    expect(sets.of('carts')).toMatchObject({ owners: ['n2', 'n4', 'n1'], fallbackNodes: ['n3'] });
  });

  it('follow the nodes in a database of before owners were chosen', async () => {
    const { become, sets } = await setsOf(inLog);
    const nodes = ['n1', 'n2', 'n3', 'n4', 'n5', 'n6'];
    become(nodes);
    const placed = computeReplicaPlacement({ database: 'carts-1', nodes, n: 3 }, sha256Digest128);
    expect(sets.of('carts')).toMatchObject(placed);
  });
});
