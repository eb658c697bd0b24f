/** Tests the names, passwords and rules for conflicts of a replication's source and target, for `POST /_scheduler/trial`. */

import { withTimeoutSignal } from '../../core/runtime/timeouts.ts';
import { createReplicationEndpoints, type ReplicationEndpointsContext } from './create-endpoints.ts';
import { requireCompatibleMergeSettings } from './merge-settings.ts';
import { classifyReplicationError, type ReplicationEndpoint } from './replication-endpoint.ts';
import type { ReplicationRequest } from './replication-request.ts';

export const replicationEndpointProbeMsMax = 10_000;

/** Copies and creates nothing. The result has the error of each endpoint that cannot be opened. */
export async function probeReplicationEndpoints(
  request: ReplicationRequest,
  context: ReplicationEndpointsContext,
): Promise<object> {
  const endpoints = createReplicationEndpoints({ ...request, createTarget: false }, context);
  const faultOf = (endpoint: ReplicationEndpoint, signal: AbortSignal, work = endpoint.open(signal)) =>
    work.then(
      () => undefined,
      (cause: unknown) => {
        if (signal.aborted) return { error: 'unreachable', reason: `${endpoint.displayName} does not answer` };
        const { error, isDefect, reason } = classifyReplicationError(cause);
        if (isDefect) throw cause;
        return { error, reason };
      },
    );
  const [source, ofTarget] = await withTimeoutSignal(context.clock, replicationEndpointProbeMsMax, async (signal) => {
    const faults = await Promise.all([faultOf(endpoints.source, signal), faultOf(endpoints.target, signal)]);
    if (faults.some((fault) => fault !== undefined)) return faults;
    return [undefined, await faultOf(endpoints.target, signal, requireCompatibleMergeSettings(endpoints, signal))];
  }).finally(endpoints.close);
  const target = request.createTarget && ofTarget?.error === 'db_not_found' ? undefined : ofTarget;
  return { ok: source === undefined && target === undefined, source, target };
}
