import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { buildLeaderlessSettings } from '../../../../simulation/leaderless/settings.ts';
import {
  closeLeaderlessNodes,
  startLeaderlessNode,
  startLeaderlessNodes,
} from '../../../../test/support/leaderless-nodes.ts';
import {
  documentEdit,
  readBodyValue,
  writeDocument,
  writtenRevisionOf,
} from '../../../../test/support/memory-database.ts';
import { retryUntilPassing } from '../../../../test/support/peer-nodes.ts';
import { failure } from '../../../core/errors/errors.ts';
import type { QuorumWriteReceipt } from '../../../storage/database/writing/write-path.ts';
import { RemoteRevisionApplier } from '../messages/remote-revision-applier.ts';

afterEach(closeLeaderlessNodes);

describe('writes and reads of a leaderless database', () => {
  it('are on all three replicas, and any two of them answer for it', async () => {
    const [n1, n2, n3] = await startLeaderlessNodes(3);
    const receipts: QuorumWriteReceipt[] = [];
    const [outcome] = await n1!.database.edit([documentEdit('c1', { milk: 1 })], {
      quorum: { w: 3 },
      onQuorum: (receipt) => receipts.push(receipt),
    });
    expect(receipts).toMatchObject([{ met: true, n: 3, w: 3, reached: 3 }]);
    for (const { database } of [n1!, n2!, n3!]) expect(readBodyValue(database, 'c1')).toEqual({ milk: 1 });
    const answer = await n2!.replicas.read('carts', 'c1', { r: 3 });
    expect(answer.from.toSorted()).toEqual(['n1', 'n2', 'n3']);
    expect(answer.reader).toBeUndefined();
    await writeDocument(n3!.database, 'c1', { milk: 2 }, writtenRevisionOf(outcome));
    await retryUntilPassing(() => expect(readBodyValue(n2!.database, 'c1')).toEqual({ milk: 2 }));
  });

  it('heals by a read what a replica missed', async () => {
    const [n1, n2, n3] = await startLeaderlessNodes(3, { hints: false });
    const names = ['n1', 'n2', 'n3'];
    const first = await writeDocument(n1!.database, 'c1', { version: 6 });
    await retryUntilPassing(() => expect(readBodyValue(n3!.database, 'c1')).toEqual({ version: 6 }));
    const settings = n1!.replicas.placementOf('carts')!.settings;
    await n3!.close();
    await writeDocument(n1!.database, 'c1', { version: 7 }, first);
    const back = await startLeaderlessNode('n3', { names, settings, store: n3!.store });
    expect(readBodyValue(back.database, 'c1')).toEqual({ version: 6 });
    const { from, reader } = await back.replicas.read('carts', 'c1', { r: 3 });
    expect(from).toHaveLength(3);
    const read = reader?.read('c1');
    expect(read?.kind === 'found' && JSON.parse(Buffer.from(read.document.body).toString())).toEqual({ version: 7 });
    await retryUntilPassing(() => expect(readBodyValue(back.database, 'c1')).toEqual({ version: 7 }));
    expect(readBodyValue(n2!.database, 'c1')).toEqual({ version: 7 });
  });

  it('heals by comparing what nobody reads, in both directions', async () => {
    const [n1, n2, n3] = await startLeaderlessNodes(3, { hints: false, readRepair: 'off', antiEntropy: false });
    const names = ['n1', 'n2', 'n3'];
    const settings = n1!.replicas.placementOf('carts')!.settings;
    await n3!.close();
    const unread = Array.from({ length: 150 }, (_, n) => documentEdit(`unread-${n}`, { n }));
    await n1!.database.edit(unread);
    await n2!.close();
    const back = await startLeaderlessNode('n3', { names, settings, store: n3!.store });
    await back.database.edit([documentEdit('only-here', { n: 1 })], { quorum: { w: 1 } });
    expect(readBodyValue(back.database, 'unread-7')).toBeUndefined();
    const rounds = await n1!.replicas.compareNow('carts');
    expect(rounds).toMatchObject([
      { peer: 'n2', outcome: 'failed' },
      { peer: 'n3', outcome: 'repaired' },
    ]);
    for (let n = 0; n < 150; n += 1) expect(readBodyValue(back.database, `unread-${n}`)).toEqual({ n });
    expect(readBodyValue(n1!.database, 'only-here')).toEqual({ n: 1 });
    const again = await back.replicas.compareNow('carts');
    expect(again.find(({ peer }) => peer === 'n1')).toMatchObject({ outcome: 'equal' });
  });

  it('sends by comparing more than a frame may have, in several', async () => {
    const quiet = { hints: false, readRepair: 'off', antiEntropy: false } as const;
    const settings = buildLeaderlessSettings(quiet, 3);
    const names = ['n1', 'n2', 'n3'];
    const limits = { frameBytesMax: 6_000_000 };
    const n1 = await startLeaderlessNode('n1', { names, settings, limits });
    const text = 'x'.repeat(1_000_000);
    const ids = Array.from({ length: 12 }, (_, at) => `large-${at}`);
    for (const id of ids) await n1.database.edit([documentEdit(id, { text })], { quorum: { w: 1 } });
    const n2 = await startLeaderlessNode('n2', { names, settings, limits });
    const [round] = await n1.replicas.compareNow('carts');
    expect(round).toMatchObject({ peer: 'n2', outcome: 'repaired', sent: ids.length });
    for (const id of ids) expect(readBodyValue(n2.database, id)).toEqual({ text });
  });

  it('brings by hints what a replica missed, once it is back', async () => {
    const [n1, , n3] = await startLeaderlessNodes(3, { antiEntropy: false, readRepair: 'off' });
    const names = ['n1', 'n2', 'n3'];
    const settings = n1!.replicas.placementOf('carts')!.settings;
    await n3!.close();
    const receipts: QuorumWriteReceipt[] = [];
    const [made] = await n1!.database.edit([documentEdit('c1', { n: 1 })], {
      onQuorum: (receipt) => receipts.push(receipt),
    });
    await writeDocument(n1!.database, 'c1', { n: 2 }, writtenRevisionOf(made));
    expect(receipts).toMatchObject([{ met: true, reached: 2, owners: expect.not.arrayContaining(['n3']) }]);
    await retryUntilPassing(() => expect(n1!.replicas.metrics().hintsPending.get('n3')?.hints).toBe(2));
    const back = await startLeaderlessNode('n3', { names, settings, store: n3!.store });
    await retryUntilPassing(() => expect(readBodyValue(back.database, 'c1')).toEqual({ n: 2 }));
    await retryUntilPassing(() => expect(n1!.replicas.metrics().hintsPending.size).toBe(0));
  });

  it('say honestly what was not reached', async () => {
    const [n1, n2, n3] = await startLeaderlessNodes(3, { antiEntropy: false });
    const made = await writeDocument(n1!.database, 'c1', { n: 1 });
    await Promise.all([n2!.close(), n3!.close()]);
    const receipts: QuorumWriteReceipt[] = [];
    const options = { onQuorum: (receipt: QuorumWriteReceipt) => receipts.push(receipt) };
    const [outcome] = await n1!.database.edit([documentEdit('c1', { n: 2 }, made)], options);
    expect(outcome?.kind).toBe('written');
    expect(receipts).toEqual([{ met: false, n: 3, w: 2, reached: 1, owners: ['n1'], fallbackNodes: [] }]);
    await expect(n1!.replicas.read('carts', 'c1', {})).rejects.toMatchObject({
      code: 'consistency_unavailable',
      reason: expect.stringContaining('only n1 answered'),
    });
    expect(await n1!.replicas.read('carts', 'c1', { r: 1 })).toMatchObject({ from: ['n1'] });
    await expect(n1!.replicas.read('carts', 'c1', { r: 4 })).rejects.toMatchObject({ status: 400 });
  });

  it('join a base that only another replica knows, and refuse one that was superseded', async () => {
    const [n1, , n3] = await startLeaderlessNodes(3, { hints: false, antiEntropy: false, readRepair: 'off' });
    const names = ['n1', 'n2', 'n3'];
    const settings = n1!.replicas.placementOf('carts')!.settings;
    const first = await writeDocument(n1!.database, 'c1', { n: 1 });
    await retryUntilPassing(() => expect(readBodyValue(n3!.database, 'c1')).toEqual({ n: 1 }));
    await n3!.close();
    const second = await writeDocument(n1!.database, 'c1', { n: 2 }, first);
    const back = await startLeaderlessNode('n3', { names, settings, store: n3!.store });
    const third = await writeDocument(back.database, 'c1', { n: 3 }, second);
    await retryUntilPassing(() => expect(readBodyValue(n1!.database, 'c1')).toEqual({ n: 3 }));
    const [refused] = await n1!.database.edit([documentEdit('c1', { n: 4 }, second)]);
    expect(refused).toMatchObject({ kind: 'failed', error: { code: 'conflict' } });
    expect(n1!.database.readOpenRevisions('c1', 'all')).toMatchObject([{ document: { revision: third } }]);
  });
});

it('keeps the results of a bulk edit when the disk refuses the second try of an edit with an unknown base', async () => {
  const { database } = (await startLeaderlessNodes(1))[0]!;
  const submit = database.submit.bind(database);
  vi.spyOn(database, 'submit').mockImplementationOnce(submit).mockRejectedValue(failure('insufficient_storage'));
  const outcomes = await database.edit([documentEdit('new', {}), documentEdit('other', {}, `1-${'a'.repeat(32)}`)]);
  expect(outcomes).toMatchObject([{ kind: 'written' }, { kind: 'failed', error: { code: 'insufficient_storage' } }]);
});

describe('a bulk edit that fails in two steps', () => {
  const unknownBase = documentEdit('other', {}, `1-${'a'.repeat(32)}`);

  it('keeps its results when the fetch of an unknown base fails', async () => {
    const [n1] = await startLeaderlessNodes(1);
    const catchUp = vi.spyOn(RemoteRevisionApplier.prototype, 'catchUp').mockRejectedValue(failure('disk_failure'));
    onTestFinished(() => catchUp.mockRestore());
    expect(await n1!.database.edit([documentEdit('new', {}), unknownBase])).toMatchObject([
      { kind: 'written' },
      { error: { code: 'disk_failure' } },
    ]);
  });

  it('has an unknown outcome when the disk refuses one part, and may have stored another', async () => {
    const [n1] = await startLeaderlessNodes(1);
    const commit = vi.spyOn(n1!.store, 'commit').mockRejectedValue(failure('write_outcome_unknown'));
    commit.mockRejectedValueOnce(failure('disk_failure'));
    const edits = Array.from({ length: 300 }, (_, n) => documentEdit(`d${n}`, {}));
    await expect(n1!.database.edit(edits)).rejects.toMatchObject({ writeOutcome: 'unknown' });
    commit.mockRestore();
  });
});
