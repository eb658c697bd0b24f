/**
 * The replication strategy and acknowledgement policy that a database of a cluster gets when the client names none. The
 * HTTP layer and the replicator use them when they create a database.
 */

import type { AckSettings, ReplicationStrategyChoice } from './model.ts';

/** After a time-out the client gets an error with an unknown outcome, not an acknowledgement with a weaker promise. */
export const defaultAckSettings: AckSettings = {
  policy: 'semi-sync',
  followers: 'majority',
  onTimeout: 'fail',
  timeoutMs: 5_000,
};

/** One order of writes, which a majority has. Most users of databases expect this. */
export const defaultReplicationStrategy: ReplicationStrategyChoice = {
  strategy: 'single-leader',
  ack: defaultAckSettings,
};
