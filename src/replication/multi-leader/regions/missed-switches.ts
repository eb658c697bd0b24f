/**
 * Unblocks a region whose nodes were all away while a database became multi-leader; the leader of the region's Raft
 * group runs it. Each member would wait for ever to fetch its missing replica from another member. So the leader asks
 * all members. If each lacks the database, the leader's empty replica becomes the region's. The members fetch that one,
 * and the region copies the other regions.
 *
 * 1. Every member must answer. A silent one may have the replica on which entries of the region's log were applied.
 * 2. The answers count only in the term in which they were asked. A later leader may have begun the replica, and logged entries that
 *    this node has skipped.
 */

import type { Databases } from '../../../storage/database/databases.ts';
import type { AppliedLogIndexTracker } from '../../log/catalog/applied-index-tracker.ts';
import { clusterWideDatabaseIdentityOf } from '../../log/catalog/replication-choice.ts';
import { deleteNeedsBootstrapMarker } from '../../log/catalog/switch-cutover.ts';
import type { RaftGroup } from '../../log/group/raft-group.ts';
import type { RaftLogSubsystemContext } from '../../log/replicated-log.ts';
import { json } from '../../peers/json-shapes.ts';
import { declarePeerRequest, trySendPeerRequest } from '../../peers/typed-requests.ts';

const identitiesShape = json.object({ identities: json.strings });
const regionLacksPeerRequest = declarePeerRequest('regionLacks', {
  request: identitiesShape,
  response: identitiesShape,
  timeoutMs: 2_000,
});

export function answerWhichReplicasAreMissing({
  databases,
  inbox,
}: Pick<RaftLogSubsystemContext, 'databases' | 'inbox'>): void {
  inbox.handleRequest(regionLacksPeerRequest, (_, { identities }) => ({
    identities: identities.filter((identity) => isReplicaMissing(databases, identity)),
  }));
}

/** A node that is entering the region has a replica of its own, and none of the region. */
function isReplicaMissing(databases: Databases, identity: string): boolean {
  const name = databases.nameOf(identity);
  if (name === undefined) return false;
  return databases.namesNeedingBootstrap.has(name) || databases.replication(name).region === undefined;
}

/**
 * Runs on the leader of the region. Resolves with whether it has begun any database.
 * @param runExclusive runs work while no log changes the databases of this node
 */
export async function initReplicasMissedInStrategySwitch(
  { databases, log, self, store, transport }: RaftLogSubsystemContext,
  group: Pick<RaftGroup, 'status'>,
  runExclusive: AppliedLogIndexTracker['runExclusive'],
): Promise<boolean> {
  const missingHere = () =>
    [...databases.namesNeedingBootstrap].filter((name) => databases.replication(name).region !== undefined);
  const identities = missingHere().map((name) => clusterWideDatabaseIdentityOf(databases, name));
  if (identities.length === 0) return false;
  const { members, term } = group.status();
  const responses = await Promise.all(
    members
      .filter(({ name }) => name !== self)
      .map(({ name }) => trySendPeerRequest(transport, name, regionLacksPeerRequest, { identities })),
  );
  // Invariant 1.
  const missed = identities.filter((each) => responses.every((response) => response?.identities.includes(each)));
  return runExclusive(async () => {
    const names = missingHere().filter((name) => missed.includes(clusterWideDatabaseIdentityOf(databases, name)));
    if (names.length === 0 || group.status().term !== term) return false; // Invariant 2.
    const placed = names.map((name) => ({
      name,
      number: databases.numberOf(name),
      incarnation: databases.get(name).incarnation,
      replication: databases.replication(name),
    }));
    log.info({ databases: names }, 'the whole region has missed a switch: it copies the other regions');
    return databases.exchange({ placed, dropped: [] }, async (operations) => {
      await store.commit([...operations, ...placed.map(({ number }) => deleteNeedsBootstrapMarker(number))]);
      return true;
    });
  });
}
