/** Opens both ends of a replication, and copies and creates nothing. So a person learns of a wrong name or password at once. */

import type { Clock } from '../runtime/ports.ts';
import { withTimeout } from '../runtime/within.ts';
import { classify, type ReplicationEndpoint } from './endpoint.ts';
import { createEnds, type EndsContext } from './ends.ts';
import type { ReplicationRequest } from './replication-request.ts';

export const trialMsMax = 10_000;

/** The answer of `POST /_scheduler/trial`. It has the error of each end that cannot be opened. */
export async function tryEnds(
  request: ReplicationRequest,
  context: EndsContext & { readonly clock: Clock },
): Promise<object> {
  const ends = createEnds({ ...request, createTarget: false }, context);
  const faultOf = (end: ReplicationEndpoint, signal: AbortSignal) =>
    end.open(signal).then(
      () => undefined,
      (cause: unknown) => {
        if (signal.aborted) return { error: 'unreachable', reason: `${end.shownName} does not answer` };
        const { error, isDefect, reason } = classify(cause);
        if (isDefect) throw cause;
        return { error, reason };
      },
    );
  const [source, ofTarget] = await withTimeout(context.clock, trialMsMax, (signal) =>
    Promise.all([faultOf(ends.source, signal), faultOf(ends.target, signal)]),
  ).finally(ends.close);
  const target = request.createTarget && ofTarget?.error === 'db_not_found' ? undefined : ofTarget;
  return { ok: source === undefined && target === undefined, source, target };
}
