import { describe, expect, it } from 'vitest';
import {
  documentEdit,
  openLeaderlessDatabase,
  readBodyValue,
  replicatedRevision,
} from '../../../../test/support/memory-database.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import type { Database } from '../database.ts';
import { applyDocumentEdit, applyReplicatedRevisions } from '../writing/apply-writes.ts';
import { type RevisionWithHistory, readBatchRevisionsWithHistory } from './full-revisions.ts';

const [root, here, there, merge] = ['a', 'b', 'c', 'd'].map((digit) => digit.repeat(32)) as [
  ...[string, string, string, string],
];
const ours = replicatedRevision('x', 2, [here, root], { by: 'us' });
const theirs = replicatedRevision('x', 2, [there, root], { by: 'them' });
const merged = {
  ...replicatedRevision('x', 3, [merge, here, root], { by: 'both' }),
  parents: [`2-${here}`, `2-${there}`] as RevisionId[],
};

/** The revisions of an edit, in the form for the other replicas. */
async function sentBy(database: Database, base: string, isDeleted: boolean): Promise<readonly RevisionWithHistory[]> {
  return database.submit((batch) => {
    const outcome = applyDocumentEdit(batch, documentEdit('x', {}, base, isDeleted), database.applySettings());
    if (outcome.kind === 'failed') throw outcome.error;
    return readBatchRevisionsWithHistory(batch, 'x', outcome.revision, sha256Digest128);
  });
}

async function join(database: Database, revisions: readonly RevisionWithHistory[]): Promise<void> {
  await database.submit((batch) => applyReplicatedRevisions(batch, revisions, database.applySettings()));
}

function shownLeaves(database: Database): readonly string[] {
  return database
    .readOpenRevisions('x', 'all')
    .map((leaf) => (leaf.kind === 'found' ? leaf.document.revision : leaf.revision));
}

describe('The revisions of a batch, on their way to another replica', () => {
  it('ends what a merge before it has taken in, where nobody has heard of the merge', async () => {
    const source = await openLeaderlessDatabase();
    await source.insert([ours, theirs, merged]);
    const target = await openLeaderlessDatabase();
    await target.insert([theirs]);
    const sent = await sentBy(source, `3-${merge}`, true);
    expect(sent).toHaveLength(2);
    await join(target, sent);
    expect(target.read('x')).toEqual({ kind: 'deleted' });
    expect(readBodyValue(target, 'x')).toBeUndefined();
  });

  it('says so no more where the merge is known, and leaves of both are the same', async () => {
    const source = await openLeaderlessDatabase();
    await source.insert([ours, theirs, merged]);
    const target = await openLeaderlessDatabase();
    await target.insert([ours, theirs, merged]);
    await join(target, await sentBy(source, `3-${merge}`, false));
    expect(shownLeaves(target)).toEqual(shownLeaves(source));
    expect(target.leaderless?.tree.sums(0, [0])).toEqual(source.leaderless?.tree.sums(0, [0]));
  });

  it.each(['as it is sent', 'in another order'])(
    'is not merged once more with what a merge before it has taken in, where nobody has heard of the merge, %s',
    async (order) => {
      const first = replicatedRevision('x', 1, [root], {});
      const source = await openLeaderlessDatabase({ resolver: 'merge' });
      await source.insert([first, ours, merged, theirs]);
      const target = await openLeaderlessDatabase({ resolver: 'merge' });
      await target.insert([first, theirs]);
      const sent = await sentBy(source, `3-${merge}`, false);
      await join(target, order === 'as it is sent' ? sent : sent.toReversed());
      expect(readBodyValue(target, 'x')).toEqual(readBodyValue(source, 'x'));
      expect(shownLeaves(target)).toEqual(shownLeaves(source));
    },
  );

  it('is alone where nothing was merged', async () => {
    const source = await openLeaderlessDatabase();
    await source.insert([ours]);
    expect(await sentBy(source, `2-${here}`, false)).toHaveLength(1);
  });
});
