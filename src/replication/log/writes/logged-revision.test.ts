import { expect, test } from 'vitest';
import { openTestDatabases, replicatedRevision } from '../../../../test/support/memory-database.ts';
import { type RevisionId, revisionDigestOf } from '../../../core/document/graph/revision.ts';
import { derivedTombstoneIdOf } from '../../../core/document/graph/tree-projection.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import { applyReplicatedRevision } from '../../../storage/database/writing/apply-writes.ts';
import { createMemoryStore } from '../../../storage/store/memory-store.ts';
import { toRaftLoggedRevisions } from './logged-revision.ts';

test('the log of a region has a tombstone that only tells from what a merged branch was made', async () => {
  const databases = await openTestDatabases(createMemoryStore());
  const replica = await databases.create('replica');
  const [a, b, c, d, e, m] = ['a', 'b', 'c', 'd', 'e', 'f'].map((letter) => letter.repeat(32)) as [string, ...string[]];
  const parents = [`3-${d}`, `3-${m}`] as RevisionId[];
  await replica.insert([
    replicatedRevision('x', 2, [c!, a]),
    { ...replicatedRevision('x', 4, [e!, d!, b!, a]), parents },
  ]);
  const leaves = () =>
    replica.readOpenRevisions('x', 'all').map((leaf) => leaf.kind === 'found' && leaf.document.revision);
  expect(leaves()).toContain(`2-${c}`);

  const end = derivedTombstoneIdOf(parents[1]!, sha256Digest128);
  const tombstone = replicatedRevision('x', 4, [revisionDigestOf(end), m!, c!, a], {}, true);
  const logged = replica.preview((batch) => {
    applyReplicatedRevision(batch, tombstone, { digest: sha256Digest128, revisionsLimit: 1_000 });
    return toRaftLoggedRevisions(batch, 'x', end, tombstone.path, true);
  });
  expect(leaves()).toContain(`2-${c}`);
  await replica.insert(logged.map((entry) => ({ ...entry, attachments: [] })));
  expect(leaves()).not.toContain(`2-${c}`);
  await databases.close();
});
