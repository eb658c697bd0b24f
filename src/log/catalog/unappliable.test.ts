/** A replica stops at an entry that it cannot apply. */

import { afterEach, describe, expect, it } from 'vitest';
import { openScriptedFollower } from '../../../test/support/scripted-log.ts';
import { closeClusterNodes, startClusterNode, waitForLeaderAmong } from '../../../test/support/single-leader-nodes.ts';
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

afterEach(closeClusterNodes);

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

  it('ends its part in the group, and no other life follows', async () => {
    const node = await startClusterNode('n1', ['n1']);
    await waitForLeaderAmong([node]);
    await node.cluster.createDatabase('ledger', { strategy: 'single-leader', ack });
    const reference = node.databases.replication('ledger').reference!;
    const { log } = node.cluster;
    await log.tryPropose([{ ...commands[1]!, database: reference } as RaftCommand], ack, {});
    await expect.poll(() => node.complaints.join()).toContain('cannot be applied here');
    expect(node.cluster.status().leader).toBeUndefined();
    const { length } = node.complaints;
    await expect(node.cluster.createDatabase('other', { strategy: 'multi-leader' })).rejects.toMatchObject({
      code: 'not_leader',
    });
    expect(node.complaints).toHaveLength(length);
  });

  it('of a later version says so', async () => {
    const { catalog } = await openScriptedFollower();
    const entry = { index: 1, term: 1, data: Uint8Array.of(9) } as never;
    await expect(catalog.apply([entry], entry, () => true)).rejects.toThrow(/later version/);
  });
});
