import { afterEach, describe, expect, it } from 'vitest';
import {
  closeLeaderlessNodes,
  type LeaderlessTestNode,
  startLeaderlessNode,
  startLeaderlessNodes,
} from '../../../../test/support/leaderless-nodes.ts';
import {
  documentEdit,
  encodeTestBody,
  readBodyValue,
  replicatedRevision,
  writeDocument,
  writtenRevisionOf,
} from '../../../../test/support/memory-database.ts';
import { type RevisionId, revisionDigestOf } from '../../../core/document/graph/revision.ts';
import { derivedTombstoneIdOf } from '../../../core/document/graph/tree-projection.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import { writeRevisionsToReplica } from '../../replicator/local-endpoint.ts';

afterEach(closeLeaderlessNodes);

const hourMs = 3_600_000;
const names = ['n1', 'n2', 'n3'];

/** Three replicas with a document, and a clock that can be put forward. */
async function started() {
  let aheadMs = 0;
  const clock = { ...systemClock, now: () => systemClock.now() + aheadMs };
  const quiet = { hints: false, antiEntropy: false, readRepair: 'off', tombstoneHorizonMs: hourMs } as const;
  const nodes = await startLeaderlessNodes(3, quiet, clock);
  const [n1, n2, n3] = nodes as [LeaderlessTestNode, LeaderlessTestNode, LeaderlessTestNode];
  const [made] = await n1.database.edit([documentEdit('c1', { alive: true })], { quorum: { w: 3 } });
  const { settings } = n1.replicas.placementOf('carts')!;
  return {
    n1,
    n2,
    n3,
    first: writtenRevisionOf(made),
    again: { names, settings, clock },
    hourPasses: () => {
      aheadMs += 1.1 * hourMs;
    },
  };
}

function counts({ database }: LeaderlessTestNode) {
  return database.leaderless!.counts();
}

async function forgottenOn(node: LeaderlessTestNode): Promise<number> {
  await node.replicas.compareNow('carts');
  return counts(node).graves;
}

function remove({ database }: LeaderlessTestNode, id: string, base: RevisionId) {
  return database.edit([documentEdit(id, {}, base, true)]);
}

it('forgets a deletion once it is old and every owner has it; who brings back the dead is asked', async () => {
  const { again, first, hourPasses, n1, n2, n3 } = await started();
  await n3.close();
  await remove(n1, 'c1', first);
  hourPasses();
  expect([await forgottenOn(n1), await forgottenOn(n2)]).toEqual([0, 0]);

  const back = await startLeaderlessNode('n3', { ...again, store: n3.store });
  for (const node of [n1, n2, back]) expect(await forgottenOn(node)).toBe(1);
  expect((await n1.replicas.compareNow('carts')).map(({ outcome }) => outcome)).toEqual(['equal', 'equal']);

  const edited = 'e'.repeat(32);
  const path = { start: 2, ids: [edited, first.slice(2)] };
  const old = { id: 'c1', revision: `2-${edited}` as RevisionId, path, deleted: false, attachments: [] };
  await back.database.insert([{ ...old, body: encodeTestBody({ phone: true }) }]);
  expect(counts(back)).toMatchObject({ graves: 1, quarantined: 1 });
  expect(back.database.read('c1').kind).not.toBe('found');
});

it('keeps a deletion that is young, and those that a checkpoint is not past, until it is past or does not move', async () => {
  const { first, hourPasses, n1, n2 } = await started();
  const read = (sequence: string) => Buffer.from(JSON.stringify({ source_last_seq: sequence }));
  const written = await n1.database.writeLocal('_local/phone', undefined, read(n1.database.currentSequence()));
  await remove(n1, 'c1', first);
  expect(await forgottenOn(n2)).toBe(0);
  hourPasses();
  await n1.database.writeLocal('_local/other', undefined, Buffer.from('{"last_seq":"0-feed"}'));
  expect([await forgottenOn(n1), await forgottenOn(n2)]).toEqual([0, 1]);
  const second = await writeDocument(n1.database, 'c2', {});
  await n1.database.writeLocal('_local/phone', written.revision, read(n1.database.currentSequence()));
  expect(await forgottenOn(n1)).toBe(1);

  await remove(n1, 'c2', second);
  hourPasses();
  expect(await forgottenOn(n1)).toBe(2);
});

describe('a live side that comes after the tombstones of its document', () => {
  const live = { ...replicatedRevision('late', 3, ['m', 'b', 'a'], { live: true }), attachments: [] };
  const merged = revisionDigestOf(derivedTombstoneIdOf('2-c' as RevisionId, sha256Digest128));
  const endOfMergedBranch = replicatedRevision('late', 3, [merged, 'c', 'a'], {}, true);

  async function expectLiveOn(nodes: readonly LeaderlessTestNode[]) {
    for (const node of nodes) await node.replicas.compareNow('carts');
    for (const node of nodes) {
      expect(counts(node)).toMatchObject({ graves: 0, quarantined: 0 });
      expect(readBodyValue(node.database, 'late')).toEqual({ live: true });
    }
  }

  it('is awaited without limit by the tombstone of a branch that it has merged', async () => {
    const { hourPasses, n1, n2, n3 } = await started();
    await n1.database.insert([endOfMergedBranch], { quorum: { w: 3 } });
    hourPasses();
    expect(await forgottenOn(n1)).toBe(0);
    expect(await n1.database.insert([live], { quorum: { w: 3 } })).toEqual([]);
    await expectLiveOn([n1, n2, n3]);
  });

  it.each(['n1', 'n2'] as const)('is taken at %s where n1 has a grave of such a tombstone', async (receiver) => {
    const nodes = await started();
    const { n1, n2, n3 } = nodes;
    await n1.database.insert([endOfMergedBranch], { quorum: { w: 3 } });
    await n1.database.leaderless!.forgetTombstones(new Map([['late', [endOfMergedBranch.revision]]]));
    expect(await nodes[receiver].database.insert([live], { coordinator: 'client' })).toEqual([]);
    const { reader } = await n3.replicas.read('carts', 'late', { r: 3 });
    expect(reader?.read('late').kind).toBe('found');
    await expectLiveOn([n1, n2, n3]);
  });

  it.each(['n9/anna', 'n9/anna#side', 'n9/anna#document'])(
    'is awaited by an old deletion of %s that a replication has just brought',
    async (node) => {
      const { n1, n2, n3 } = await started();
      const stamp = { ms: systemClock.now() - 2 * hourMs, counter: 0, node };
      const deletion = { ...replicatedRevision('late', 2, ['d', 'a'], {}, true), attachments: [], stamp };
      const author = { name: undefined, roles: [], isAdmin: true };
      const replication = { author, signal: new AbortController().signal };
      await writeRevisionsToReplica(n1.database, [deletion], replication);
      expect([await forgottenOn(n1), await forgottenOn(n1)]).toEqual([0, 0]);
      await writeRevisionsToReplica(n1.database, [live], replication);
      await expectLiveOn([n1, n2, n3]);
    },
  );
});
