/** Stores on disk which region's Raft group a node has joined, so that `RegionManager` resumes after a restart. */

import { ownRegionRecordKey } from '../../../storage/store/keys.ts';
import type { KeyValueStore, StoreOperation } from '../../../storage/store/store.ts';

export interface RegionMembershipRecord {
  /** The uuid of the cluster. A copied data directory becomes another cluster, which is not of this region. */
  readonly cluster: string;
  /** The name of the region, as `--region` gave it. */
  readonly name: string;
  /** The id of the region's group: the member that founded it. */
  readonly group: string;
  /**
   * Stands for the disk in the id of this member. It is a new one each time the node enters a group, because a member must not
   * forget its votes.
   */
  readonly member: string;
  /** The members through which the node enters the group. Empty: the node founds it. */
  readonly through: readonly string[];
}

export function readRegionMembershipRecord(store: Pick<KeyValueStore, 'get'>): RegionMembershipRecord | undefined {
  const bytes = store.get(ownRegionRecordKey);
  return bytes === undefined ? undefined : (JSON.parse(Buffer.from(bytes).toString()) as RegionMembershipRecord);
}

export function buildRegionMembershipStoreWrite(record: RegionMembershipRecord): StoreOperation {
  return { kind: 'put', key: ownRegionRecordKey, value: Buffer.from(JSON.stringify(record)) };
}
