/** The HTTP calls with which `tercet switch` plans, starts, follows or cancels a change of replication strategy. */

import {
  type StrategySwitchStatusResponse,
  waitForStrategySwitch,
} from '../../sdk/client/strategies/wait-for-switch.ts';
import type { SwitchPlan, SwitchProgress } from '../../sdk/client/types/switch-types.ts';
import { NodeAdminRequestError, type RunningNodeClient, retryNodeRequestWhile } from './running-node-client.ts';

/** Enough for an election, and for asking every node. */
const timeoutMs = 30_000;

export type StrategySwitchClient = ReturnType<typeof createStrategySwitchClient>;

/** Each call may throw a NodeAdminRequestError. `settings` are the new strategy with its settings. */
export function createStrategySwitchClient(node: RunningNodeClient, databasePath: string) {
  const path = `${databasePath}/_replication`;
  const read = () => node.json<StrategySwitchStatusResponse>('GET', path, { timeoutMs });
  // A switch outlives a restart of the node and an election, and so does the waiting for it.
  const readAfterFailures = () => {
    const deadline = performance.now() + timeoutMs;
    return retryNodeRequestWhile(read, (error) => isUnreachable(error) && performance.now() <= deadline);
  };
  return {
    read,
    plan: (settings: object) => node.json<SwitchPlan>('PUT', path, { timeoutMs, body: { ...settings, dry_run: true } }),
    /** The response has no id when the settings need no switch. */
    begin: (settings: object) => node.json<{ id?: string }>('PUT', path, { timeoutMs, body: settings }),
    cancel: () => node.json('DELETE', path, { timeoutMs }),
    follow: (id: string, onProgress: (present: SwitchProgress) => void) =>
      waitForStrategySwitch(id, readAfterFailures, { onProgress }).catch((error: unknown) => {
        if (!(error instanceof NodeAdminRequestError) || !isUnreachable(error)) throw error;
        return { kind: 'unreachable', reason: error.message } as const;
      }),
  };
}

function isUnreachable({ status }: NodeAdminRequestError): boolean {
  return status === undefined || status === 503;
}
