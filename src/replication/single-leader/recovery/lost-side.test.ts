/** The losing side of a forced promotion comes back, with databases and documents that only this side has. */

import { afterEach, describe, expect, it } from 'vitest';
import { readBodyValue, writeDocument } from '../../../../test/support/memory-database.ts';
import { retryUntilPassing } from '../../../../test/support/peer-nodes.ts';
import {
  applyEntriesInBatches,
  openScriptedFollower,
  type ScriptedLogReplica,
  ScriptedRaftLog,
} from '../../../../test/support/scripted-log.ts';
import {
  closeClusterNodes,
  type SingleLeaderTestNode,
  startClusterNode,
  waitForLeaderAmong,
} from '../../../../test/support/single-leader-nodes.ts';
import { transferSnapshot } from '../../../../test/support/state-transfer.ts';
import type { NodeId } from '../../../core/replication/replication-core.ts';
import type { AckSettings } from '../../../storage/database/model.ts';
import { asLogIndex, asRaftTerm, type LeaderEpoch } from '../../log/group/raft/log-entry.ts';

const ack: AckSettings = { policy: 'semi-sync', followers: 'majority', onTimeout: 'block', timeoutMs: 10_000 };

const names = ['n1', 'n2', 'n3'];
const advertised = { isAdvertised: true };

afterEach(closeClusterNodes);

const epochsOf = (...began: readonly (readonly [term: number, firstIndex: number])[]): LeaderEpoch[] =>
  began.map(([term, firstIndex]) => {
    return { term: asRaftTerm(term), leader: `n${term}#00000000` as NodeId, firstIndex: asLogIndex(firstIndex) };
  });

describe('A snapshot of a group that went on by itself', () => {
  /** Two sides with the same entries 1 to 3. After that, each side has databases of its own. */
  async function forked() {
    const log = new ScriptedRaftLog();
    const lost = await log.openLeader();
    for (const name of ['ledger', 'dropped']) await create(lost, name);
    await writeDocument(lost.databases.get('ledger'), 'x', { by: 'both' });
    await log.whenApplied();
    const kept = await openScriptedFollower();
    await applyEntriesInBatches(kept, log.entries, [3]);
    await kept.databases.drop('dropped', []);
    await kept.databases.close();
    const from = await openScriptedFollower(kept.store.crash());
    await from.catalog.enterLineage({ index: asLogIndex(4), term: asRaftTerm(9) });
    await create(lost, 'own');
    for (const name of ['ledger', 'own']) await writeDocument(lost.databases.get(name), 'y', { by: 'one side' });
    await log.whenApplied();
    const epochs = { from: epochsOf([1, 0], [9, 5]), to: epochsOf([1, 0]) };
    return { from, lost, transferred: { from, to: lost, scope: 'whole', epochs } as const };
  }

  const asideOn = ({ databases }: ScriptedLogReplica) => databases.names().filter((name) => name.includes('-local-'));

  it('leaves what the group never knew under another name, and takes along what it dropped', async () => {
    const { lost, transferred } = await forked();
    await transferSnapshot(transferred);
    expect(lost.databases.names()).toEqual(['ledger', expect.stringMatching(/^own-local-/)]);
    expect(readBodyValue(lost.databases.get(asideOn(lost)[0]!), 'y')).toEqual({ by: 'one side' });
  });

  it('leaves a copy of what the log has no longer, and is older than where both went on', async () => {
    const { lost, transferred } = await forked();
    await transferSnapshot({ ...transferred, logStart: 5 });
    expect(asideOn(lost)).toEqual([expect.stringMatching(/^ledger-local-/), expect.stringMatching(/^own-local-/)]);
    expect(readBodyValue(lost.databases.get(asideOn(lost)[0]!), 'y')).toEqual({ by: 'one side' });
    expect(lost.databases.get('ledger').read('y')).toEqual({ kind: 'missing' });
  });
});

async function create({ cluster }: Pick<SingleLeaderTestNode, 'cluster'>, name: string): Promise<void> {
  await cluster.createDatabase(name, { strategy: 'single-leader', ack });
}

interface Sides {
  /** Writes on the side that is given up. The other side keeps the state from before. */
  readonly lost: (leader: SingleLeaderTestNode) => Promise<void>;
  /** Writes on the node that is forced to lead. */
  readonly kept: (leader: SingleLeaderTestNode) => Promise<void>;
}

/**
 * Two of three nodes go on without the third, which is then forced to lead. Returns the forced node, and the nodes that came
 * back.
 */
async function partedAndBack({ kept, lost }: Sides) {
  const nodes = await Promise.all(names.map((name) => startClusterNode(name, names, undefined, advertised)));
  const leader = await waitForLeaderAmong(nodes);
  await create(leader, 'common');
  await create(leader, 'dropped');
  await writeDocument(leader.databases.get('common'), 'before', { n: 0 });
  const survivor = nodes.find((node) => node !== leader)!;
  await survivor.cluster.readBarrier();
  await survivor.close();
  const others = nodes.filter((node) => node !== survivor);
  await lost(leader);
  // Equal positions of both would not tell that they have applied all: a write is acknowledged before that.
  await Promise.all(others.map(({ cluster }) => cluster.readBarrier()));
  await Promise.all(others.map((node) => node.close()));
  const forced = await startClusterNode(survivor.name, names, survivor.directory, advertised);
  await forced.cluster.promote({ dryRun: false, force: true });
  await waitForLeaderAmong([forced]);
  await kept(forced);
  const back = await Promise.all(
    others.map(({ directory, name }) => startClusterNode(name, names, directory, advertised)),
  );
  await retryUntilPassing(() => {
    const status = forced.cluster.status();
    for (const { cluster } of back) {
      expect(cluster.status()).toMatchObject({ leader: forced.name, applied: status.applied });
      expect(cluster.status().members.map(({ kind }) => kind)).toEqual(['voter', 'voter', 'voter']);
    }
  });
  return { forced, back };
}

it('keeps the databases that only it had, on its own nodes, and none of their documents comes to another', async () => {
  const { back, forced } = await partedAndBack({
    lost: async (leader) => {
      for (const name of ['lost0', 'lost1']) await create(leader, name);
      for (const name of ['lost0', 'lost1', 'common'])
        await writeDocument(leader.databases.get(name), `in-${name}`, { name });
    },
    kept: async (leader) => {
      await leader.cluster.deleteDatabase('dropped');
      for (const name of ['new0', 'new1', 'new2', 'new3', 'lost1']) await create(leader, name);
    },
  });
  const all = ['common', 'lost1', 'new0', 'new1', 'new2', 'new3'];
  await retryUntilPassing(() =>
    expect(readBodyValue(forced.databases.get('common'), 'in-common')).toEqual({ name: 'common' }),
  );
  expect(forced.databases.names().filter((name) => !name.startsWith('_'))).toEqual(all);
  for (const name of all.slice(1)) expect(forced.databases.get(name).documentCount()).toBe(0);
  for (const { databases } of back) {
    const aside = databases.names().filter((name) => name.includes('-local-'));
    expect(aside).toEqual([expect.stringMatching(/^lost0-local-/), expect.stringMatching(/^lost1-local-/)]);
    for (const name of aside) {
      const original = name.slice(0, 5);
      expect(readBodyValue(databases.get(name), `in-${original}`)).toEqual({ name: original });
    }
    expect(databases.names().filter((name) => !name.startsWith('_') && !aside.includes(name))).toEqual(all);
  }
});
