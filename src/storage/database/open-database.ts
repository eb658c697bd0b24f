/**
 * Opens one database from the key-value store, for the node's catalog (databases.ts). It reads the parts that stay in
 * memory (settings, counters, Merkle tree and others), and resumes interrupted compaction and conflict resolution.
 */

import { failure } from '../../core/errors/errors.ts';
import { isDamagedDataError } from '../store/damaged-values.ts';
import { databaseKeyKinds } from '../store/keys.ts';
import { readValidationDesignDocs } from './admission/write-validator.ts';
import type { ServerDatabaseContext } from './context.ts';
import { Database } from './database.ts';
import { readChangeCountsBySequenceBucket } from './feed/changes-feed.ts';
import { countersAfterStrategySwitch } from './leaderless/leaderless-write-batch.ts';
import { openMerkleTree } from './leaderless/merkle-tree.ts';
import { rebuildDatabaseCounters } from './repair/lost-counters.ts';
import { decodeDatabaseSettings, defaultDatabaseSettings } from './settings.ts';
import { isRequestedCompactionPending } from './storage/compaction.ts';
import { decodeJsonRecord } from './storage/records.ts';
import { type DatabaseCounters, emptyDatabaseCounters } from './writing/write-batch.ts';

/** When the disk has lost one of these parts, a database that a log writes refuses use until it has been fetched again. */
export async function openDatabase(context: ServerDatabaseContext): Promise<Database> {
  try {
    return await openStored(context);
  } catch (error) {
    if (context.isLogged !== true || !isDamagedDataError(error)) throw error;
    const empty = { counters: emptyDatabaseCounters, settings: defaultDatabaseSettings, tree: undefined, designs: [] };
    const database = new Database(context, { ...empty, buckets: new Map() });
    await database.retire(damagedDatabaseError(context.name));
    return database;
  }
}

async function openStored(context: ServerDatabaseContext): Promise<Database> {
  const settings = decodeDatabaseSettings(context.store.get(context.keys.single(databaseKeyKinds.settings)));
  const stored = countersIn(context);
  const counters =
    stored === 'lost'
      ? await rebuildDatabaseCounters(context)
      : countersAfterStrategySwitch(stored, context.leaderless !== undefined);
  const tree = context.leaderless && (await openMerkleTree(context, counters.leaderless?.deltas));
  const buckets = await readChangeCountsBySequenceBucket(context, counters.lastSequence);
  const designs = counters.lastSequence === 0 ? [] : await readValidationDesignDocs(context);
  const database = new Database(context, { counters, settings, buckets, tree, designs });
  if (context.isCopy === true || database.needsBootstrap) return database;
  if (stored === 'lost') await database.repairer.look();
  database.resolveConflicts();
  // A crash or a snapshot may have left the id of a purged document in the list.
  if (counters.purgeSequence > 0) database.liveList.update();
  if (isRequestedCompactionPending(context, database.applySettings())) database.compact();
  return database;
}

/** @throws TercetError `damaged_data` for a database that is written by a log, because only the leader knows its counters */
function countersIn({ isLogged, keys, store }: ServerDatabaseContext): DatabaseCounters | 'lost' {
  try {
    const bytes = store.get(keys.single(databaseKeyKinds.counters));
    return bytes === undefined ? emptyDatabaseCounters : decodeJsonRecord(bytes);
  } catch (error) {
    if (isLogged === true || !isDamagedDataError(error)) throw error;
    return 'lost';
  }
}

function damagedDatabaseError(name: string) {
  return failure(
    'damaged_data',
    `The disk damaged records that the database ${JSON.stringify(name)} needs. The leader restores it; ` +
      'if there is no other node, restore it from a backup.',
  );
}
