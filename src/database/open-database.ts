/**
 * Opens a replica for databases.ts. It reads the parts that a database keeps in memory (settings, counters, the pending index, and the
 * sums of a leaderless database), and resumes the work that was interrupted.
 */

import { failure } from '../errors/errors.ts';
import { isLost } from '../store/changed-on-disk.ts';
import { keyKinds } from '../store/keys.ts';
import { readDesigns } from './admission/validation.ts';
import type { DatabaseContext } from './context.ts';
import { Database } from './database.ts';
import { readBuckets } from './feed/changes.ts';
import { openHashTree } from './leaderless/hash-tree.ts';
import { countersAfterSwitch } from './leaderless/leaderless-turn.ts';
import { countersAnew } from './repair/lost-counters.ts';
import { decodeSettings, defaultSettings } from './settings.ts';
import { isCompactionOwed } from './storage/compaction.ts';
import { type Counters, NO_COUNTS } from './writing/turn.ts';

/** When the disk has lost one of these parts, a database that a log writes refuses use until it has been fetched again. */
export async function openDatabase(context: DatabaseContext): Promise<Database> {
  try {
    return await openStored(context);
  } catch (error) {
    if (context.isLogged !== true || !isLost(error)) throw error;
    const empty = { counters: NO_COUNTS, settings: defaultSettings, tree: undefined, designs: [] };
    const database = new Database(context, { ...empty, buckets: new Map() });
    await database.retire(lostDatabase(context.name));
    return database;
  }
}

async function openStored(context: DatabaseContext): Promise<Database> {
  const settings = decodeSettings(context.store.get(context.keys.single(keyKinds.settings)));
  const noted = countersIn(context);
  const counters =
    noted === 'lost' ? await countersAnew(context) : countersAfterSwitch(noted, context.leaderless !== undefined);
  const tree = context.leaderless && (await openHashTree(context, counters.leaderless?.deltas));
  const buckets = await readBuckets(context, counters.lastSequence);
  const designs = counters.lastSequence === 0 ? [] : await readDesigns(context);
  const database = new Database(context, { counters, settings, buckets, tree, designs });
  if (context.isCopy === true || database.isLacking) return database;
  if (noted === 'lost') await database.mending.look();
  database.settleConflicts();
  if (isCompactionOwed(context, database.applySettings())) database.compact();
  return database;
}

/** @throws TercetError `damaged_data` for a database that is written by a log, because only the leader knows its counters */
function countersIn({ isLogged, keys, store }: DatabaseContext): Counters | 'lost' {
  try {
    const bytes = store.get(keys.single(keyKinds.counters));
    return bytes === undefined ? NO_COUNTS : (JSON.parse(Buffer.from(bytes).toString()) as Counters);
  } catch (error) {
    if (isLogged === true || !isLost(error)) throw error;
    return 'lost';
  }
}

function lostDatabase(name: string) {
  return failure(
    'damaged_data',
    `The disk damaged records that the database ${JSON.stringify(name)} needs. The leader restores it; ` +
      'if there is no other node, restore it from a backup.',
  );
}
