import { expect, test } from 'vitest';
import { arrival, openTestDatabases } from '../../../test/support/memory-database.ts';
import { applyReplicated } from '../../database/writing/apply.ts';
import { digestOf, type Revision } from '../../document/graph/revision.ts';
import { derivedTombstone } from '../../document/graph/tree-projection.ts';
import { digest128 } from '../../runtime/digest.ts';
import { createMemoryStore } from '../../store/memory-store.ts';
import { loggedRevision } from './logged-revision.ts';

test('the log of a region has a tombstone that only tells from what a merged branch was made', async () => {
  const databases = await openTestDatabases(createMemoryStore());
  const replica = await databases.create('replica');
  const [a, b, c, d, e, m] = ['a', 'b', 'c', 'd', 'e', 'f'].map((letter) => letter.repeat(32)) as [string, ...string[]];
  const parents = [`3-${d}`, `3-${m}`] as Revision[];
  await replica.insert([arrival('x', 2, [c!, a]), { ...arrival('x', 4, [e!, d!, b!, a]), parents }]);
  const leaves = () =>
    replica.readOpenRevisions('x', 'all').map((leaf) => leaf.kind === 'found' && leaf.document.revision);
  expect(leaves()).toContain(`2-${c}`);

  const end = derivedTombstone(parents[1]!, digest128);
  const tombstone = arrival('x', 4, [digestOf(end), m!, c!, a], {}, true);
  const logged = replica.preview((turn) => {
    applyReplicated(turn, tombstone, { digest: digest128, revisionsLimit: 1_000 });
    return loggedRevision(turn, 'x', end, tombstone.path, true);
  });
  expect(leaves()).toContain(`2-${c}`);
  await replica.insert(logged.map((entry) => ({ ...entry, attachments: [] })));
  expect(leaves()).not.toContain(`2-${c}`);
  await databases.close();
});
