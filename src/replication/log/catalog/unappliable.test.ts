/** A replica that cannot apply an entry takes its effects from another member, or stops with a report. */

import { afterEach, describe, expect, it, vi } from 'vitest';
import { readBodyValue, writeDocument } from '../../../../test/support/memory-database.ts';
import { retryUntilPassing } from '../../../../test/support/peer-nodes.ts';
import { openScriptedFollower } from '../../../../test/support/scripted-log.ts';
import {
  closeClusterNodes,
  type SingleLeaderTestNode,
  startClusterNode,
  waitForLeaderAmong,
} from '../../../../test/support/single-leader-nodes.ts';
import { failure } from '../../../core/errors/errors.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import { UnappliableLogEntryError } from '../group/state-machine.ts';
import { encodeRaftCommand, type RaftCommand } from './raft-commands.ts';

const ack = { policy: 'semi-sync', followers: 'majority', onTimeout: 'fail', timeoutMs: 1_000 } as const;
const revision = `1-${'a'.repeat(32)}` as never;
const commands: readonly RaftCommand[] = [
  { kind: 'create', name: 'ledger', incarnation: 'aa', replication: { strategy: 'single-leader', ack } },
  {
    kind: 'write',
    database: 1,
    revisions: [
      {
        id: '_local/x',
        revision,
        path: { start: 1, ids: ['a'.repeat(32)] },
        deleted: false,
        attachments: [],
        body: Buffer.from('{}'),
      },
    ],
  },
];

afterEach(async () => {
  await closeClusterNodes();
  vi.restoreAllMocks();
});

async function startWithLedger(names: readonly string[]) {
  const nodes = await Promise.all(names.map((name) => startClusterNode(name, names)));
  const leader = await waitForLeaderAmong(nodes);
  await leader.cluster.createDatabase('ledger', { strategy: 'single-leader', ack });
  await retryUntilPassing(() => expect(nodes.every(({ databases }) => databases.has('ledger'))).toBe(true));
  return { leader, nodes };
}

function reportsOf({ complaints }: SingleLeaderTestNode): string[] {
  return complaints.filter((line) => line.includes('leaves the group'));
}

/** The entry passes by the checks of the leader. */
async function proposeWrite({ cluster, databases }: SingleLeaderTestNode, id: string): Promise<void> {
  const { revisions } = commands[1] as Extract<RaftCommand, { kind: 'write' }>;
  const database = databases.replication('ledger').reference!;
  await cluster.log.tryPropose([{ kind: 'write', database, revisions: [{ ...revisions[0]!, id }] }], ack, {});
}

describe('An entry that a replica cannot apply', () => {
  it('stops what is applied, with what it was about, and is not counted as applied', async () => {
    const { catalog } = await openScriptedFollower();
    const entries = commands.map((command, at) => ({ index: at + 1, term: 1, data: encodeRaftCommand(command) }));
    const [create, write] = entries as unknown as Parameters<typeof catalog.apply>[0];
    await catalog.apply([create!], create!, () => true);
    const applied = catalog.apply([write!], write!, () => true);
    await expect(applied).rejects.toThrow(UnappliableLogEntryError);
    await expect(applied).rejects.toThrow(/write of document "_local\/x" of database 1 .* local document/);
    expect(catalog.appliedIndex()).toBe(1);
  });

  it('that is no JSON fails once as any error does, and then as the entry', async () => {
    const { catalog } = await openScriptedFollower();
    const entry = { index: 1, term: 1, data: encodeRaftCommand(commands[0]!).subarray(0, -1) } as never;
    await expect(catalog.apply([entry], entry, () => true)).rejects.not.toThrow(UnappliableLogEntryError);
    await expect(catalog.apply([entry], entry, () => true)).rejects.toThrow(/entries 1 to 1 fails/);
  });

  it('is not assumed when the disk fails again and again', async () => {
    const { catalog, store } = await openScriptedFollower();
    vi.spyOn(store, 'commit').mockRejectedValue(failure('insufficient_storage'));
    const entry = { index: 1, term: 1, data: encodeRaftCommand(commands[0]!) } as never;
    for (const _ of [1, 2, 3])
      await expect(catalog.apply([entry], entry, () => true)).rejects.toMatchObject({ code: 'insufficient_storage' });
    expect(catalog.log.isDiverged).toBe(false);
  });

  it.each(['a follower', 'the leader'])('makes %s fetch all databases from another member', async (who) => {
    const { leader, nodes } = await startWithLedger(['n1', 'n2', 'n3']);
    await leader.cluster.createDatabase('notes', { strategy: 'single-leader', ack });
    await writeDocument(leader.databases.get('notes'), 'a', { n: 1 });
    const stuck = who === 'the leader' ? leader : nodes.find((node) => node !== leader)!;
    await retryUntilPassing(() => expect(readBodyValue(stuck.databases.get('notes'), 'a')).toEqual({ n: 1 }));
    const notes = stuck.databases.get('notes');
    await leader.cluster.createDatabase('own', { strategy: 'multi-leader' });
    await retryUntilPassing(async () => void (await writeDocument(stuck.databases.get('own'), 'only here', { n: 1 })));
    // The snapshot brings another object for the database, which works.
    vi.spyOn(stuck.databases.get('ledger'), 'submitPastGate').mockRejectedValue(new UnappliableLogEntryError('wrong'));
    await proposeWrite(leader, 'a');
    await retryUntilPassing(() => expect(readBodyValue(stuck.databases.get('ledger'), 'a')).toEqual({}));
    expect(stuck.databases.get('notes')).not.toBe(notes);
    expect(readBodyValue(stuck.databases.get('own'), 'only here')).toEqual({ n: 1 });
    await retryUntilPassing(async () => {
      await proposeWrite(await waitForLeaderAmong(nodes), 'b');
      for (const { databases } of nodes) expect(readBodyValue(databases.get('ledger'), 'b')).toEqual({});
    });
    expect(new Set(nodes.map(({ databases }) => databases.get('ledger').currentSequence())).size).toBe(1);
    expect(stuck.complaints.join()).not.toMatch(/disk|leaves the group/);
  });

  it('is reported once by each member, if none can apply it', async () => {
    const { leader, nodes } = await startWithLedger(['n1', 'n2', 'n3']);
    await proposeWrite(leader, '_local/x');
    await retryUntilPassing(() => expect(nodes.map((node) => reportsOf(node).length)).toEqual([1, 1, 1]));
    for (const node of nodes) {
      expect(reportsOf(node)[0]).toMatch(/restore a backup.*document "_local\/x"/);
      expect(node.cluster.status().leader).toBeUndefined();
      expect(node.complaints.length).toBeLessThan(10);
    }
  });

  it('ends the part of a lone member in the group for a minute', async () => {
    const { leader: node } = await startWithLedger(['n1']);
    await proposeWrite(node, '_local/x');
    await retryUntilPassing(() => expect(reportsOf(node)).toHaveLength(1));
    const { length } = node.complaints;
    await expect(node.cluster.createDatabase('other', { strategy: 'multi-leader' })).rejects.toMatchObject({
      code: 'not_leader',
    });
    expect(node.complaints).toHaveLength(length);
    const { monotonic } = systemClock;
    vi.spyOn(systemClock, 'monotonic').mockImplementation(() => monotonic() + 60_000);
    await retryUntilPassing(() => expect(reportsOf(node)).toHaveLength(2));
  });

  it('of a later version says so', async () => {
    const { catalog } = await openScriptedFollower();
    const entry = { index: 1, term: 1, data: Uint8Array.of(9) } as never;
    await expect(catalog.apply([entry], entry, () => true)).rejects.toThrow(/later version/);
  });
});
