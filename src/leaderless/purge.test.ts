import { afterEach, expect, test, vi } from 'vitest';
import { closeLeaderlessNodes, startLeaderlessNodes } from '../../test/support/leaderless-nodes.ts';
import { replicatedRevision } from '../../test/support/memory-database.ts';

afterEach(closeLeaderlessNodes);

test('a purge also removes the revision from a stand-in, and needs none', async () => {
  const [owner, standIn, gone] = await startLeaderlessNodes(3, { n: 1, r: 1, w: 1 });
  const revision = replicatedRevision('a', 1, ['a'.repeat(32)]);
  for (const node of [owner!, standIn!]) await node.database.insert([revision], { coordinator: 'client' });
  await gone!.close();
  // A fallback node is left out while it is suspected, which a busy machine may cause for a moment.
  await vi.waitUntil(
    async () => {
      await owner!.database.purge(new Map([['a', [revision.revision]]]));
      return standIn!.database.documentCount() === 0;
    },
    { timeout: 20_000 },
  );
  expect(owner!.database.documentCount()).toBe(0);
}, 30_000);
