import { afterEach, expect, test, vi } from 'vitest';
import { closeLeaderlessNodes, startLeaderlessNodes } from '../../../../test/support/leaderless-nodes.ts';
import { handleMerkleTreeRequest } from './anti-entropy-round.ts';

afterEach(closeLeaderlessNodes);

test('reads the buckets of a question side by side', async () => {
  const { database } = (await startLeaderlessNodes(1))[0]!;
  const read = vi.spyOn(database.leaderless!.tree, 'entries');
  const begunAtFirstEnd = new Promise((resolve) => {
    read.mockImplementationOnce(async () => {
      await new Promise(setImmediate);
      resolve(read.mock.calls.length);
      return [];
    });
  });
  await handleMerkleTreeRequest({ database }, { kind: 'buckets', buckets: [1, 2, 3], fingerprints: [] });
  expect(await begunAtFirstEnd).toBe(3);
});
