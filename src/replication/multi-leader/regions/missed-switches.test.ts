import { expect, test } from 'vitest';
import { openTestDatabases } from '../../../../test/support/memory-database.ts';
import { createMemoryStore } from '../../../storage/store/memory-store.ts';
import { putNeedsBootstrapMarker } from '../../log/catalog/switch-cutover.ts';
import type { RaftNodeStatus } from '../../log/group/raft-group.ts';
import type { RaftLogSubsystemContext } from '../../log/replicated-log.ts';
import { PeerInbox } from '../../peers/inbox.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import { answerWhichReplicasAreMissing, initReplicasMissedInStrategySwitch } from './missed-switches.ts';

type Replica = 'lacking' | 'whole' | 'outside the region' | 'not yet switched';

async function openMember(replica: Replica) {
  const store = createMemoryStore();
  const databases = await openTestDatabases(store);
  const number = await databases.reserve();
  const replication = {
    strategy: 'multi-leader',
    reference: 9,
    identity: replica === 'not yet switched' ? 'old' : 'new',
    ...(replica !== 'outside the region' && { region: 'west' }),
  } as const;
  const placed = [{ name: 'notes', number, incarnation: 'f'.repeat(16), replication }];
  await databases.exchange({ placed, dropped: [] }, async (operations) => {
    await store.commit([...operations, ...(replica === 'lacking' ? [putNeedsBootstrapMarker(number)] : [])]);
    return true;
  });
  const inbox = new PeerInbox('member');
  answerWhichReplicasAreMissing({ databases, inbox });
  return { databases, inbox, store };
}

test.each([
  ['lacking', 'answers', true],
  ['outside the region', 'answers', true],
  ['whole', 'answers', false],
  ['not yet switched', 'answers', false],
  ['lacking', 'is silent', false],
  ['lacking', 'leads by now', false],
] as const)(
  'a leader asks a member whose replica is %s and that %s: it begins empty: %s',
  async (replica, act, begins) => {
    const [leader, member] = [await openMember('lacking'), await openMember(replica)];
    let term = 1;
    async function request(_: string, kind: number, bytes: Uint8Array) {
      if (act === 'is silent') throw new PeerRequestError('link_down', 'not_delivered', 'it is away');
      if (act === 'leads by now') term += 1;
      return member.inbox.onRequest('n1', kind, bytes, false);
    }
    const context = { ...leader, self: 'n1', transport: { request }, log: { info: () => {} } };
    const status = () => ({ term, members: [{ name: 'n1' }, { name: 'n2' }] }) as unknown as RaftNodeStatus;
    expect(
      await initReplicasMissedInStrategySwitch(context as unknown as RaftLogSubsystemContext, { status }, (work) =>
        work(),
      ),
    ).toBe(begins);
    expect(leader.databases.get('notes').needsBootstrap).toBe(!begins);
    await Promise.all([leader.databases.close(), member.databases.close()]);
  },
);
