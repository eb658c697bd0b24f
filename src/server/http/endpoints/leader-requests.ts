/** Helpers for the HTTP handlers of cluster and database administration, which forward to the leader or wait for it. */

import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { TercetError } from '../../../core/errors/errors.ts';
import { requireJsonObject } from '../../operations/json-arguments.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { bufferRawBody } from '../exchange/request-body.ts';
import { parseRequestJson } from '../input/request-json.ts';
import { forwardUnlessLeader } from '../request/leader-forwarding.ts';

/** Forwards the request to the leader. False: this node leads or has no cluster, and the handler has to answer. */
export async function forwardAdminRequestIfNotLeader(
  exchange: HttpExchange,
  policy: 'as_configured' | 'always',
): Promise<boolean> {
  const { cluster } = exchange.services;
  return cluster !== undefined && (await forwardUnlessLeader(exchange, cluster, { policy })) === 'answered';
}

/** Reads a small JSON object and keeps its bytes, because the request may have to go on to another node. */
export async function readForwardableBody(
  exchange: HttpExchange,
  { bytesMax, depthMax }: Readonly<Record<'bytesMax' | 'depthMax', number>>,
): Promise<JsonObject> {
  exchange.requested = requireJsonObject(parseRequestJson(await bufferRawBody(exchange, bytesMax), depthMax));
  return exchange.requested;
}

/** Returns whether the leader has confirmed that this node has all changes. */
export async function tryClusterReadBarrier({ services }: HttpExchange): Promise<boolean> {
  try {
    await services.cluster?.readBarrier();
    return true;
  } catch (cause) {
    if (cause instanceof TercetError && cause.code === 'service_unavailable') return false;
    throw cause;
  }
}
