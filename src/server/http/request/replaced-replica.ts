/**
 * Lets the router retry an HTTP request whose replica was replaced while the request waited for its session, an index
 * or another node. A switch of strategy, the entry into a region or a snapshot can replace a replica. The request then
 * begins anew, if nothing of it has happened and its body is still there.
 *
 * It begins anew on the node that its client asked. So a node that gets a request which was forwarded under a former strategy
 * sends it back (strategy-routing.ts): its own answer could show revisions and a feed that the client's node does not have.
 */

import { leaderWaitTimeoutMs } from '../../../core/config/config.ts';
import { TercetError } from '../../../core/errors/errors.ts';
import { awaitWithTimeout } from '../../../core/runtime/timeouts.ts';
import { type ClientExchange, defaultRequestConsistencyOptions, HttpExchange } from '../exchange/exchange.ts';
import { hasStreamingBody } from '../exchange/request-body.ts';
import { awaitStrategySwitchOutcome } from './switching.ts';

type Outcome = void | Promise<void>;

/** Makes no promise of its own for a request that is answered or refused at once. */
export function retryIfReplicaReplaced(
  exchange: ClientExchange,
  attempt: () => Outcome,
  again: () => Outcome,
): Outcome {
  const refused = (error: unknown): Promise<void> => {
    const { replica, segments, services } = exchange;
    const mayBeReplaced = replica !== undefined && (replica.isRetired || replica.gate.isClosed);
    if (!mayBeReplaced || !isRetryable(exchange, error)) throw error;
    // If the replacement takes long, the client had better ask another node.
    return awaitWithTimeout(services.clock, leaderWaitTimeoutMs, awaitStrategySwitchOutcome(exchange, replica)).then(
      () => {
        if (services.databases.get(segments[0]!) === replica) throw error;
        exchange.mustHaveClient();
        exchange.handling = defaultRequestConsistencyOptions;
        return again();
      },
    );
  };
  try {
    return attempt()?.catch(refused);
  } catch (error) {
    return refused(error);
  }
}

function isRetryable(exchange: ClientExchange, error: unknown): boolean {
  const request = exchange instanceof HttpExchange ? exchange.request : undefined;
  const isUnread = request?.readableFlowing === null && !request.readableDidRead;
  return (
    error instanceof TercetError &&
    error.status === 503 &&
    error.writeOutcome === 'did_not_happen' &&
    !exchange.hasBegunAnswer &&
    (isUnread || !hasStreamingBody(exchange))
  );
}
