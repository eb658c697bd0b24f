/** Data that the disk of one node damaged comes back from the other nodes, with the same sequences. */

import { afterAll, expect, test } from 'vitest';
import { readBodyValue, writeDocument } from '../../../test/support/memory-database.ts';
import { retryUntilPassing } from '../../../test/support/peer-nodes.ts';
import {
  closeClusterNodes,
  type SingleLeaderTestNode,
  startClusterNode,
  waitForLeaderAmong,
} from '../../../test/support/single-leader-nodes.ts';
import { DatabaseKeyBuilder, databaseKeyKinds } from '../../storage/store/keys.ts';

const ack = { policy: 'semi-sync', followers: 'majority', onTimeout: 'block', timeoutMs: 5_000 } as const;
const records = [
  ['settings', databaseKeyKinds.settings],
  ['counters', databaseKeyKinds.counters],
] as const;

afterAll(closeClusterNodes);

let clusters = 0;

/** The tests wait side by side for the repair, which looks once a second. So each cluster has names of its own. */
async function startThree() {
  clusters += 1;
  const names = ['a', 'b', 'c'].map((letter) => `${letter}${clusters}`);
  const nodes = await Promise.all(names.map((name) => startClusterNode(name, names)));
  return { names, nodes, leader: await waitForLeaderAmong(nodes) };
}

function spoilDocument({ databases, directory }: SingleLeaderTestNode, id: string): void {
  const keys = new DatabaseKeyBuilder(databases.numberOf('ledger'));
  directory.store.corrupt(keys.ofText(databaseKeyKinds.head, id));
}

test.concurrent.each(['a follower', 'the leader'])('a document that %s lost is there again', async (whose) => {
  const { leader, nodes } = await startThree();
  await leader.cluster.createDatabase('ledger', { strategy: 'single-leader', ack });
  const first = await writeDocument(leader.databases.get('ledger'), 'a', { n: 1 });
  await writeDocument(leader.databases.get('ledger'), 'b', { n: 1 });
  await retryUntilPassing(() => {
    for (const { databases } of nodes) expect(readBodyValue(databases.get('ledger'), 'b')).toEqual({ n: 1 });
  });
  const broken = whose === 'the leader' ? leader : nodes.find((node) => node !== leader)!;
  spoilDocument(broken, 'a');
  expect(() => readBodyValue(broken.databases.get('ledger'), 'a')).toThrow(/not what was written/);
  await retryUntilPassing(() => expect(readBodyValue(broken.databases.get('ledger'), 'a')).toEqual({ n: 1 }));
  // A write of the damaged document arrives too, even if it was made before the repair.
  spoilDocument(broken, 'a');
  const present = await waitForLeaderAmong(nodes);
  if (present !== broken) await writeDocument(present.databases.get('ledger'), 'a', { n: 2 }, first);
  await retryUntilPassing(async () => {
    const shown = nodes.map(({ databases }) => readBodyValue(databases.get('ledger'), 'a'));
    expect(shown).toEqual(nodes.map(() => ({ n: present === broken ? 1 : 2 })));
    const sequences = nodes.map(({ databases }) => databases.get('ledger').currentSequence());
    expect(new Set(sequences).size).toBe(1);
  });
});

test.concurrent.each(records)(
  'a database of which a node lost the %s is an error for itself until it is there again',
  async (_, kind) => {
    const { leader, names, nodes } = await startThree();
    for (const name of ['ledger', 'notes']) {
      await leader.cluster.createDatabase(name, { strategy: 'single-leader', ack });
      await writeDocument(leader.databases.get(name), 'a', { n: 1 });
    }
    const security = { admins: { names: ['kim'], roles: [] }, members: { names: ['kim'], roles: [] } };
    await leader.databases.get('ledger').setSecurity(security);
    const { directory, name, ...broken } = nodes.find((node) => node !== leader)!;
    await retryUntilPassing(() => expect(broken.databases.get('ledger').security()).toEqual(security));
    directory.store.corrupt(new DatabaseKeyBuilder(broken.databases.numberOf('ledger')).single(kind));
    await broken.close();
    await writeDocument(leader.databases.get('ledger'), 'b', { n: 1 });

    const { complaints, databases } = await startClusterNode(name, names, directory);
    expect(() => databases.get('ledger').security()).toThrow(/"ledger"/);
    expect(readBodyValue(databases.get('notes'), 'a')).toEqual({ n: 1 });
    await retryUntilPassing(() => {
      const ledger = databases.get('ledger');
      expect([readBodyValue(ledger, 'a'), readBodyValue(ledger, 'b')]).toEqual([{ n: 1 }, { n: 1 }]);
      expect(ledger.security()).toEqual(security);
      expect(ledger.currentSequence()).toBe(leader.databases.get('ledger').currentSequence());
    });
    expect(complaints.join()).toContain('ledger');
  },
);
