/** The replication of a database for which the client requests none. */

import type { AckSettings, ReplicationStrategyChoice } from './model.ts';

/**
 * Waits for a majority. After a time-out it returns an error with an unknown outcome, not an acknowledgement with a
 * weaker promise.
 */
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
