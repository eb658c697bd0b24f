/**
 * Stores which changes feeds a database had before it switched its replication strategy
 * (replication/pre-switch-feeds.ts). The cutover of a switch writes the record, and replica-feed.ts reads it so that
 * old tokens stay valid. It describes the records beside it, and is copied with them.
 */

import type { PreSwitchFeed } from '../../../core/replication/pre-switch-feeds.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import { databaseKeyKinds } from '../../store/keys.ts';
import type { StoreOperation } from '../../store/store.ts';
import type { DatabaseStoreAndKeyBuilder } from '../context.ts';
import { decodeJsonRecord, putJsonRecordOperation } from '../storage/records.ts';

export interface PreSwitchFeedHistory {
  /** The incarnation of the first base. */
  readonly first?: string;
  /** The latest base first. */
  readonly feeds: readonly PreSwitchFeed[];
}

const none: PreSwitchFeedHistory = { feeds: [] };
/** The readers of older feeds begin again. */
const feedsMax = 32;

/** If the disk has lost the record, the readers of former feeds begin again. */
export function readPreSwitchFeedHistory({ keys, store }: DatabaseStoreAndKeyBuilder): PreSwitchFeedHistory {
  const record = readUnlessDamaged(() => store.get(keys.single(databaseKeyKinds.formerFeeds)));
  return record === undefined ? none : decodeJsonRecord(record);
}

/** Begins a new feed on the records of a base. @param ended the feeds that end, the base's first */
export function continueFeedAfterStrategySwitch(
  records: DatabaseStoreAndKeyBuilder,
  ended: readonly PreSwitchFeed[],
): readonly StoreOperation[] {
  const { feeds, first = ended[0]!.incarnation } = readPreSwitchFeedHistory(records);
  const history: PreSwitchFeedHistory = { first, feeds: [...ended, ...feeds].slice(0, feedsMax) };
  return [
    putJsonRecordOperation(records.keys.single(databaseKeyKinds.formerFeeds), history),
    // Places before the first chapter have no chapter, so all replicas name the places of the base alike.
    { kind: 'delete', key: records.keys.single(databaseKeyKinds.chapters) },
  ];
}
