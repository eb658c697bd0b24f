/** The options of all replications here: as in src/replication/replicator/scheduler.ts, with small batches and short pauses. */

import type { ReplicationJobCoreOptions } from '../../src/replication/replicator/core/replicator-model.ts';

export const replicatorOptions: ReplicationJobCoreOptions = {
  continuous: true,
  onlyMissing: false,
  batchRows: 2,
  batchesInFlightMax: 6,
  atWorkMax: { comparing: 1, fetching: 2, writing: 2 },
  checkpointIntervalMs: 300,
  useCheckpoints: true,
  since: undefined,
  backOff: { firstMs: 100, maxMs: 800 },
  retryBackOff: { firstMs: 100, maxMs: 800 },
  failuresMax: undefined,
  formatTime: String,
};
