/** The requests of `tercet check` to `/_check` of a running node. */

import type { CheckStep, LeafRequest, RepairRequest, StoredLeaf } from '../../replication/services/replica-check.ts';
import type { CheckOutcome } from '../../storage/database/check-record.ts';
import {
  NodeAdminRequestError,
  type RunningNodeClient,
  retryWhileUnavailable,
  undefinedOnHttpStatuses,
} from './running-node-client.ts';

/** A step may wait for replicas to catch up, and a repair may fetch a whole database. */
const timeoutMs = 660_000;
/** A node answers the first request from its own disk. */
const firstTimeoutMs = 10_000;

export function createReplicaCheckClient(node: RunningNodeClient) {
  const post = <Result>(path: string, body: object) => node.json<Result>('POST', `/_check${path}`, { body, timeoutMs });
  return {
    /** @throws NodeAdminRequestError also for a node that has no `/_check` */
    async listDatabases(): Promise<readonly string[]> {
      await node.json('GET', '/_check', { timeoutMs: firstTimeoutMs }).catch((error: unknown) => {
        if (!(error instanceof NodeAdminRequestError && error.isFromNodeWith(400, 404))) throw error;
        throw new NodeAdminRequestError(`${node.url} runs a release before 0.6.0, which cannot compare replicas.`);
      });
      return retryWhileUnavailable(() => node.json('GET', '/_all_dbs', { timeoutMs }));
    },
    /** Undefined: the database has been deleted. */
    step: (database: string, after: string | undefined) =>
      undefinedOnHttpStatuses(
        [404],
        retryWhileUnavailable(() => post<CheckStep>('/step', { database, after })),
      ),
    readLeaf: (request: LeafRequest) => post<StoredLeaf>('/leaf', request),
    repair: (request: RepairRequest) => post<unknown>('/repair', request),
    record: (outcome: CheckOutcome) => post<unknown>('', outcome),
  };
}

export type ReplicaCheckClient = ReturnType<typeof createReplicaCheckClient>;
