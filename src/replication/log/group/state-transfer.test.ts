import { afterEach, describe, expect, it } from 'vitest';
import { writeDocument } from '../../../../test/support/memory-database.ts';
import { retryUntilPassing } from '../../../../test/support/peer-nodes.ts';
import {
  closeClusterNodes,
  createTestDataDirectory,
  type SingleLeaderTestNode,
  type SingleLeaderTestNodeOptions,
  startClusterNode,
  waitForLeaderAmong,
  withFailingCatalogCommits,
} from '../../../../test/support/single-leader-nodes.ts';
import { dumpDatabaseRecords } from '../../../../test/support/state-transfer.ts';
import type { AckSettings } from '../../../storage/database/model.ts';

const ack: AckSettings = { policy: 'semi-sync', followers: 'majority', onTimeout: 'block', timeoutMs: 10_000 };
const names = ['n1', 'n2', 'n3'];

afterEach(closeClusterNodes);

async function started(options: SingleLeaderTestNodeOptions = {}) {
  const nodes = await Promise.all(names.map((name) => startClusterNode(name, names, undefined, options)));
  const leader = await waitForLeaderAmong(nodes);
  await leader.cluster.createDatabase('ledger', { strategy: 'single-leader', ack });
  await writeMany(leader, 'first', 5);
  await untilEqual(nodes);
  return { nodes, leader, follower: nodes.find((node) => node !== leader)! };
}

async function writeMany(leader: SingleLeaderTestNode, tag: string, count: number): Promise<void> {
  const ledger = leader.databases.get('ledger');
  for (let n = 0; n < count; n += 1) await writeDocument(ledger, `${tag}-${n}`, { n });
}

async function untilEqual(nodes: readonly SingleLeaderTestNode[]): Promise<void> {
  await retryUntilPassing(async () => {
    const all = await Promise.all(nodes.map(stateOf));
    for (const state of all) expect(state).toEqual(all[0]);
  });
}

async function stateOf({ cluster, databases, directory: { store } }: SingleLeaderTestNode) {
  return { applied: cluster.status().applied, records: await dumpDatabaseRecords({ databases, store }, 'ledger') };
}

/** Writes so much that the log no longer reaches back to a member that is away. */
async function outgrow(leader: SingleLeaderTestNode): Promise<void> {
  await writeMany(leader, 'meanwhile', 40);
  const ledger = leader.databases.get('ledger');
  await writeDocument(
    ledger,
    'first-1',
    { changed: true },
    ledger.read('first-1').kind === 'found' ? revision(leader) : undefined,
  );
  await leader.databases.get('ledger').writeLocal('checkpoint', undefined, Buffer.from('{}'));
}

function revision({ databases }: SingleLeaderTestNode): string {
  const outcome = databases.get('ledger').read('first-1');
  if (outcome.kind !== 'found') throw new Error('it was written');
  return outcome.document.revision;
}

function fetches({ complaints }: SingleLeaderTestNode): string[] {
  return complaints.filter((line) => line.startsWith('the log no longer reaches back'));
}

describe('a member that was away longer than the log reaches', () => {
  it('catches up by a snapshot and goes on with the log', async () => {
    const { nodes, leader, follower } = await started();
    await follower.close();
    await outgrow(leader);
    const back = await startClusterNode(follower.name, names, follower.directory);
    const all = [...nodes.filter((node) => node !== follower), back];
    await untilEqual(all);
    expect(fetches(back).join()).toContain('changes');
    await writeMany(await waitForLeaderAmong(all), 'after', 3);
    await untilEqual(all);
    expect((await back.cluster.readBarrier()).index).toBeLessThanOrEqual(back.cluster.status().applied);
  });

  it('catches up while writes go on, and again after a restart', async () => {
    const { nodes, leader, follower } = await started();
    await follower.close();
    await outgrow(leader);
    const writing = writeMany(leader, 'still', 60);
    const back = await startClusterNode(follower.name, names, follower.directory);
    await writing;
    const rest = nodes.filter((node) => node !== follower);
    await untilEqual([...rest, back]);
    await back.close();
    const again = await startClusterNode(follower.name, names, follower.directory);
    await untilEqual([...rest, again]);
  });

  it('tries again when the disk refuses the snapshot', async () => {
    const { nodes, leader, follower } = await started();
    await follower.close();
    await outgrow(leader);
    const { directory, refused } = withFailingCatalogCommits(follower.directory, 3);
    const back = await startClusterNode(follower.name, names, directory);
    await retryUntilPassing(() => expect(refused()).toBe(3));
    await untilEqual([...nodes.filter((node) => node !== follower), back]);
    expect(back.complaints.join()).toContain('the replica stopped until the disk takes writes again');
  });

  it('gets a full snapshot with a new disk, and becomes a voter', async () => {
    const { nodes, leader, follower } = await started();
    await follower.close();
    await outgrow(leader);
    const back = await startClusterNode(follower.name, names, createTestDataDirectory());
    const all = [...nodes.filter((node) => node !== follower), back];
    await retryUntilPassing(() => {
      const { members } = leader.cluster.status();
      const voters = members.filter(({ kind }) => kind === 'voter').map(({ name }) => name);
      expect(voters.sort()).toEqual(names);
      expect(members).toHaveLength(3);
    });
    await untilEqual(all);
    expect(fetches(back)).not.toEqual([]);
  });
});

describe('a witness that is to be a learner, with the data directory that it has', () => {
  it('fetches every document, though its log goes on where it was', async () => {
    const { nodes, leader } = await started({ isAdvertised: true });
    const { nodes: membership } = leader.cluster;
    const witness = await startClusterNode('w', names, undefined, { isAdvertised: true, mayFound: false });
    await membership.add({ name: 'w', url: witness.url, kind: 'witness' });
    await writeMany(leader, 'meanwhile', 20);
    await retryUntilPassing(() => expect(witness.cluster.status().commit).toBe(leader.cluster.status().commit));
    expect(witness.databases.has('ledger')).toBe(false);
    await membership.remove('w');
    await writeMany(leader, 'after', 2);
    await membership.add({ name: 'w', url: witness.url, kind: 'learner' });
    await untilEqual([...nodes, witness]);
    expect(fetches(witness).join()).toContain('whole');
    // The member's answer may take a moment longer than the state.
    await retryUntilPassing(async () => void (await membership.promote('w')));
    await writeMany(leader, 'as a voter', 2);
    await untilEqual([...nodes, witness]);
  });
});
