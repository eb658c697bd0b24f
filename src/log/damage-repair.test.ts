/** Data that the disk of one node damaged comes back from the other nodes, with the same sequences. */

import { afterAll, expect, test } from 'vitest';
import { bodyValue, write } from '../../test/support/memory-database.ts';
import { until } from '../../test/support/peer-nodes.ts';
import {
  type ClusterNode,
  closeClusterNodes,
  leaderAmong,
  startClusterNode,
} from '../../test/support/single-leader-nodes.ts';
import { DatabaseKeys, keyKinds } from '../store/keys.ts';

const ack = { policy: 'semi-sync', followers: 'majority', onTimeout: 'block', timeoutMs: 5_000 } as const;
const records = [
  ['settings', keyKinds.settings],
  ['counters', keyKinds.counters],
] as const;

afterAll(closeClusterNodes);

let clusters = 0;

/** The tests wait side by side for the repair, which looks once a second. So each cluster has names of its own. */
async function startThree() {
  clusters += 1;
  const names = ['a', 'b', 'c'].map((letter) => `${letter}${clusters}`);
  const nodes = await Promise.all(names.map((name) => startClusterNode(name, names)));
  return { names, nodes, leader: await leaderAmong(nodes) };
}

function spoilDocument({ databases, directory }: ClusterNode, id: string): void {
  const keys = new DatabaseKeys(databases.numberOf('ledger'));
  directory.store.spoil(keys.ofText(keyKinds.head, id));
}

test.concurrent.each(['a follower', 'the leader'])('a document that %s lost is there again', async (whose) => {
  const { leader, nodes } = await startThree();
  await leader.cluster.createDatabase('ledger', { strategy: 'single-leader', ack });
  const first = await write(leader.databases.get('ledger'), 'a', { n: 1 });
  await write(leader.databases.get('ledger'), 'b', { n: 1 });
  await until(() => {
    for (const { databases } of nodes) expect(bodyValue(databases.get('ledger'), 'b')).toEqual({ n: 1 });
  });
  const broken = whose === 'the leader' ? leader : nodes.find((node) => node !== leader)!;
  spoilDocument(broken, 'a');
  expect(() => bodyValue(broken.databases.get('ledger'), 'a')).toThrow(/not what was written/);
  await until(() => expect(bodyValue(broken.databases.get('ledger'), 'a')).toEqual({ n: 1 }));
  // A write of the damaged document arrives too, even if it was made before the repair.
  spoilDocument(broken, 'a');
  const present = await leaderAmong(nodes);
  if (present !== broken) await write(present.databases.get('ledger'), 'a', { n: 2 }, first);
  await until(async () => {
    const shown = nodes.map(({ databases }) => bodyValue(databases.get('ledger'), 'a'));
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
      await write(leader.databases.get(name), 'a', { n: 1 });
    }
    const security = { admins: { names: ['kim'], roles: [] }, members: { names: ['kim'], roles: [] } };
    await leader.databases.get('ledger').setSecurity(security);
    const { directory, name, ...broken } = nodes.find((node) => node !== leader)!;
    await until(() => expect(broken.databases.get('ledger').security()).toEqual(security));
    directory.store.spoil(new DatabaseKeys(broken.databases.numberOf('ledger')).single(kind));
    await broken.close();
    await write(leader.databases.get('ledger'), 'b', { n: 1 });

    const { complaints, databases } = await startClusterNode(name, names, directory);
    expect(() => databases.get('ledger').security()).toThrow(/"ledger"/);
    expect(bodyValue(databases.get('notes'), 'a')).toEqual({ n: 1 });
    await until(() => {
      const ledger = databases.get('ledger');
      expect([bodyValue(ledger, 'a'), bodyValue(ledger, 'b')]).toEqual([{ n: 1 }, { n: 1 }]);
      expect(ledger.security()).toEqual(security);
      expect(ledger.currentSequence()).toBe(leader.databases.get('ledger').currentSequence());
    });
    expect(complaints.join()).toContain('ledger');
  },
);
