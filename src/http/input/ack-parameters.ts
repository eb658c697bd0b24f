/**
 * Reads when a write is acknowledged: `ack`, `followers`, `on_timeout` and `ack_timeout_ms`, from a query or from members of a
 * JSON object.
 */

import type { AckSettings } from '../../database/model.ts';
import { ackDefault } from '../../database/replication-default.ts';
import type { AckWish } from '../../database/writing/writes.ts';
import { oneOf, type Parameters, queryParameters, wholeNumber } from './parameters.ts';
import type { Query } from './query.ts';

const policies: readonly AckSettings['policy'][] = ['async', 'semi-sync', 'sync'];
const timeoutActions: readonly AckSettings['onTimeout'][] = ['block', 'degrade', 'fail'];
const followersMax = 100;
const timeoutMsMax = 600_000;

/** Members of the JSON form, and parameters of the query. */
export const ackNames: readonly string[] = ['ack', 'followers', 'on_timeout', 'ack_timeout_ms'];

/** The request's wishes for its own write. Undefined: it has none. @throws TercetError `query_parse_error` */
export function ackWish(query: Query): AckWish | undefined {
  return ackNames.some((name) => query.has(name)) ? wishIn(queryParameters(query)) : undefined;
}

/** @throws TercetError as `parameters.complaint` makes it */
export function ackSettings(parameters: Parameters, base: AckSettings = ackDefault): AckSettings {
  const { followers, onTimeout, policy, timeoutMs } = wishIn(parameters);
  return {
    policy: policy ?? base.policy,
    followers: followers ?? base.followers,
    onTimeout: onTimeout ?? base.onTimeout,
    timeoutMs: timeoutMs ?? base.timeoutMs,
  };
}

/** The form in `GET /{db}` and `GET /{db}/_replication`. */
export function shownAckSettings(ack: AckSettings): object {
  return {
    ack: ack.policy,
    ...(ack.policy === 'semi-sync' ? { followers: ack.followers } : {}),
    on_timeout: ack.onTimeout,
    ack_timeout_ms: ack.timeoutMs,
  };
}

/** Refuses a number of followers that the policy would ignore, because it would look like a promise. */
function wishIn(parameters: Parameters): AckWish {
  const followers = followersOf(parameters);
  const policy = oneOf(parameters, 'ack', policies) ?? (followers === undefined ? undefined : 'semi-sync');
  if (followers !== undefined && policy !== 'semi-sync') {
    throw parameters.complaint('`followers` goes with `ack=semi-sync`.');
  }
  const onTimeout = oneOf(parameters, 'on_timeout', timeoutActions);
  const timeoutMs = wholeNumber(parameters, 'ack_timeout_ms', { max: timeoutMsMax });
  return { policy, followers, onTimeout, timeoutMs };
}

function followersOf(parameters: Parameters): number | 'majority' | undefined {
  if (parameters.read('followers') === 'majority') return 'majority';
  return wholeNumber(parameters, 'followers', { max: followersMax });
}
