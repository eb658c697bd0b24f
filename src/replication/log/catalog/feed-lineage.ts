/**
 * Gives single-leader databases a new incarnation after a forced Raft membership, so that positions in their changes feeds stay
 * unambiguous. The catalog state machine calls it. Write recovery uses it to find a database by its original identity.
 *
 *     log:  create "ledger" 5f1c…   writes   membership forced in term 19b2…   writes   create "orders" 77aa…
 *                                                                                              │
 *     ledger counts under 5f1c… , then under 5f1c….19b2…                                orders under 77aa…
 *
 * The lost side counts its acknowledged writes under 5f1c…, too, so the same sequence may stand for different changes on the two
 * sides. Each replica therefore takes the new incarnation before it applies entries that only the forced membership committed.
 * Both sides share everything that the replica has by then. So a token, old or new, always stands for the changes it was given
 * for.
 */

import { usesLogReplication } from '../../../core/config/strategies.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import type { ReplicationStrategyChoice } from '../../../storage/database/model.ts';
import type { KeyValueStore } from '../../../storage/store/store.ts';
import type { LogPosition } from '../group/raft/log-entry.ts';
import type { DatabaseRaftRef } from './raft-commands.ts';
import { clusterWideDatabaseIdentityOf } from './replication-choice.ts';

interface DatabaseIdentity {
  readonly reference: DatabaseRaftRef;
  /** The identity in the log or of a replica. It may have a lineage already, as `5f1c….19b2…` does. */
  readonly identity: string;
  readonly choice: Pick<ReplicationStrategyChoice, 'strategy'>;
}

/** The identity with which a database was created. Both sides of a forced membership have it. */
export function databaseIdentityAtCreationOf(identity: string): string {
  return identity.split('.', 1)[0]!;
}

/** The group's database here that was created with this identity. Later lineages and switches do not matter. */
export function findDatabaseRaftRefByIdentity(
  databases: Databases,
  names: ReadonlyMap<DatabaseRaftRef, string>,
  identity: string,
): DatabaseRaftRef | undefined {
  for (const [reference, name] of names) {
    if (!databases.has(name)) continue;
    const past = (databases.replication(name).past ?? []).map((earlier) => earlier.identity);
    const originals = [clusterWideDatabaseIdentityOf(databases, name), ...past].map(databaseIdentityAtCreationOf);
    if (originals.includes(databaseIdentityAtCreationOf(identity))) return reference;
  }
  return undefined;
}

/**
 * The identity of a database under a forced membership. Every replica computes the same one, however often.
 * @param forced the entry that forced the membership under which entries are applied; undefined: none did
 */
export function databaseIdAfterForcedMembership(
  forced: LogPosition | undefined,
  { choice, identity, reference }: DatabaseIdentity,
): string {
  if (forced === undefined || !usesLogReplication(choice) || reference > forced.index) return identity;
  const [created, lineage = '0'] = identity.split('.');
  return forced.term > Number.parseInt(lineage, 16) ? `${created}.${forced.term.toString(16)}` : identity;
}

/** The changes feeds of these databases end and tell clients to try again, as when a snapshot is installed. */
export async function renewFeedIdsAfterForcedMembership(
  { databases, store }: { readonly databases: Databases; readonly store: KeyValueStore },
  names: ReadonlyMap<DatabaseRaftRef, string>,
  forced: LogPosition,
): Promise<void> {
  const placed = [...names].flatMap(([reference, name]) => {
    const { incarnation: identity } = databases.get(name);
    const replication = databases.replication(name);
    const incarnation = databaseIdAfterForcedMembership(forced, { reference, identity, choice: replication });
    return incarnation === identity ? [] : [{ name, number: databases.numberOf(name), incarnation, replication }];
  });
  if (placed.length === 0) return;
  await databases.exchange({ placed, dropped: [] }, async (operations) => {
    await store.commit(operations);
    return true;
  });
}
