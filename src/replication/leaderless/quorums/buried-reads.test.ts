/** Reads where one replica has forgotten a deletion and others have not, or never heard of it. */

import { afterEach, describe, expect, it } from 'vitest';
import {
  closeLeaderlessNodes,
  type LeaderlessTestNode,
  startLeaderlessNodes,
} from '../../../../test/support/leaderless-nodes.ts';
import { documentEdit, encodeTestBody, writtenRevisionOf } from '../../../../test/support/memory-database.ts';
import { retryUntilPassing } from '../../../../test/support/peer-nodes.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import type { LeaderlessSettings } from '../../../core/leaderless/leaderless-settings.ts';

afterEach(closeLeaderlessNodes);

/** An edit of an old copy, made while the document was deleted elsewhere. */
function editOf(old: RevisionId) {
  const ids = ['e'.repeat(32), old.slice(2)];
  const body = encodeTestBody({ phone: true });
  const path = { start: 2, ids };
  return { id: 'c1', revision: `2-${ids[0]}` as RevisionId, path, deleted: false, attachments: [], body };
}

/** Three replicas that know of a deletion; the first one has forgotten it. Only reads repair. */
async function forgottenOnFirst(readRepair: LeaderlessSettings['readRepair']) {
  const nodes = await startLeaderlessNodes(3, { hints: false, antiEntropy: false, readRepair });
  const [n1] = nodes as [LeaderlessTestNode, ...LeaderlessTestNode[]];
  const live = writtenRevisionOf((await n1.database.edit([documentEdit('c1', {})], { quorum: { w: 3 } }))[0]);
  const [died] = await n1.database.edit([documentEdit('c1', {}, live, true)], { quorum: { w: 3 } });
  const dead = writtenRevisionOf(died);
  expect(await n1.database.leaderless!.forgetTombstones(new Map([['c1', [dead]]]))).toEqual(['c1']);
  return { nodes: nodes as [LeaderlessTestNode, LeaderlessTestNode, LeaderlessTestNode], live, dead };
}

async function shownBy({ database, replicas }: LeaderlessTestNode, r: number) {
  const { reader } = await replicas.read('carts', 'c1', { r });
  const read = (reader ?? database).read('c1', { conflicts: true });
  return read.kind === 'found' ? read.document : 'not found';
}

function repairs(nodes: readonly LeaderlessTestNode[]): number {
  return nodes.reduce((sum, { replicas }) => sum + replicas.metrics().readRepairs, 0);
}

describe('a read of R = 2 after one replica has forgotten a deletion', () => {
  it('answers the same from all replicas, and finds nothing to repair', async () => {
    const { nodes } = await forgottenOnFirst('async');
    for (const node of [...nodes, ...nodes]) expect(await shownBy(node, 2)).toBe('not found');
    for (const node of nodes) expect(await shownBy(node, 3)).toBe('not found');
    expect(repairs(nodes)).toBe(0);
  });

  it.each(['off', 'async', 'blocking'] as const)(
    'does not show from any replica what another one holds in quarantine, with read repair %s',
    async (readRepair) => {
      const { nodes, live } = await forgottenOnFirst(readRepair);
      const [n1, n2, n3] = nodes;
      await n2.database.insert([editOf(live)], { quorum: { w: 1 } });
      await retryUntilPassing(() => expect(n1.database.leaderless!.counts().quarantined).toBe(1));
      for (const node of nodes) expect(await shownBy(node, 3)).toBe('not found');
      if (readRepair === 'off') {
        expect(n2.database.read('c1').kind).toBe('found');
        expect(repairs(nodes)).toBe(0);
        return;
      }
      const counts = { graves: 1, quarantined: 1 };
      await retryUntilPassing(() => {
        for (const { database } of [n2, n3]) expect(database.leaderless!.counts()).toMatchObject(counts);
      });
      const done = repairs(nodes);
      for (const node of [...nodes, ...nodes]) expect(await shownBy(node, 2)).toBe('not found');
      expect(repairs(nodes)).toBe(done);
    },
  );

  it('takes the word of another replica for what is dead, and for nothing else', async () => {
    const { nodes, live } = await forgottenOnFirst('off');
    const [n1, n2, n3] = nodes;
    await n2.database.insert([editOf(live)], { coordinator: 'client' });
    expect(n2.database.read('c1').kind).toBe('found');
    expect(await n3.replicas.fetchGraves('carts', 'never')).toBe(false);
    expect(await n2.replicas.fetchGraves('carts', 'c1')).toBe(true);
    expect(n2.database.leaderless!.counts()).toMatchObject({ graves: 1, quarantined: 1 });
    expect(n2.database.read('c1').kind).not.toBe('found');
    await n1.close();
    await n2.database.edit([documentEdit('c2', {})], { quorum: { w: 2 } });
    expect(await n3.replicas.fetchGraves('carts', 'c2')).toBe(false);
    expect(n3.database.read('c2').kind).toBe('found');
  });

  it('shows what was written anew, and brings it to who has the grave', async () => {
    const { nodes, dead } = await forgottenOnFirst('async');
    const [n1, n2] = nodes;
    // This write stays on one replica.
    const edits = [documentEdit('c1', { anew: true }, dead)];
    const anew = writtenRevisionOf((await n2.database.edit(edits, { coordinator: 'client' }))[0]);
    expect(await shownBy(n1, 3)).toMatchObject({ revision: anew });
    await retryUntilPassing(() => expect(n1.database.read('c1')).toMatchObject({ document: { revision: anew } }));
    for (const node of nodes) expect(await shownBy(node, 2)).toMatchObject({ revision: anew });
  });
});
