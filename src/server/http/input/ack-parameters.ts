/**
 * Parses from an HTTP query or JSON body when a single-leader write is acknowledged: `ack`, `followers`, `on_timeout`
 * and `ack_timeout_ms`. They are settings of a database, or options of one write.
 */

import type { AckSettings } from '../../../storage/database/model.ts';
import { defaultAckSettings } from '../../../storage/database/replication-default.ts';
import type { RequestedAckSettings } from '../../../storage/database/writing/write-path.ts';
import {
  type RequestParameterReader,
  readEnumParameter,
  readIntegerParameter,
  requestParameterReaderOfQuery,
} from './parameter-source.ts';
import type { QueryParameters } from './query-parameters.ts';

const policies: readonly AckSettings['policy'][] = ['async', 'semi-sync', 'sync'];
const timeoutActions: readonly AckSettings['onTimeout'][] = ['block', 'degrade', 'fail'];
const followersMax = 100;
const timeoutMsMax = 600_000;

/** The same in a JSON body and in a query. */
export const ackParameterNames: readonly string[] = ['ack', 'followers', 'on_timeout', 'ack_timeout_ms'];

/** Undefined: the request names no options for its own write. @throws TercetError `query_parse_error` */
export function parseRequestedWriteAck(query: QueryParameters): RequestedAckSettings | undefined {
  return ackParameterNames.some((name) => query.has(name))
    ? readAckParameters(requestParameterReaderOfQuery(query))
    : undefined;
}

/** @throws TercetError as `parameters.invalid` makes it */
export function parseAckSettings(
  parameters: RequestParameterReader,
  base: AckSettings = defaultAckSettings,
): AckSettings {
  const { followers, onTimeout, policy, timeoutMs } = readAckParameters(parameters);
  return {
    policy: policy ?? base.policy,
    followers: followers ?? base.followers,
    onTimeout: onTimeout ?? base.onTimeout,
    timeoutMs: timeoutMs ?? base.timeoutMs,
  };
}

/** The form in `GET /{db}` and `GET /{db}/_replication`. */
export function ackSettingsToJson(ack: AckSettings): object {
  return {
    ack: ack.policy,
    ...(ack.policy === 'semi-sync' ? { followers: ack.followers } : {}),
    on_timeout: ack.onTimeout,
    ack_timeout_ms: ack.timeoutMs,
  };
}

/** Refuses a number of followers that the policy would ignore, because it would look like a promise. */
function readAckParameters(parameters: RequestParameterReader): RequestedAckSettings {
  const followers = followersOf(parameters);
  const policy = readEnumParameter(parameters, 'ack', policies) ?? (followers === undefined ? undefined : 'semi-sync');
  if (followers !== undefined && policy !== 'semi-sync')
    throw parameters.invalid('`followers` goes with `ack=semi-sync`.');
  const onTimeout = readEnumParameter(parameters, 'on_timeout', timeoutActions);
  const timeoutMs = readIntegerParameter(parameters, 'ack_timeout_ms', { max: timeoutMsMax });
  return { policy, followers, onTimeout, timeoutMs };
}

function followersOf(parameters: RequestParameterReader): number | 'majority' | undefined {
  if (parameters.read('followers') === 'majority') return 'majority';
  return readIntegerParameter(parameters, 'followers', { max: followersMax });
}
