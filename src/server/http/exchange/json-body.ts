/** Parses the JSON that a client has sent, and counts the memory of its values until the client has its answer. */

import { isUtf8 } from 'node:buffer';
import { limits } from '../../../core/config/config.ts';
import { failure } from '../../../core/errors/errors.ts';
import type { Tenant } from '../../../core/runtime/time-slices.ts';
import type { JsonMemoryEstimate } from '../input/json-memory-estimate.ts';
import { estimateJsonMemory } from '../input/json-memory-estimate.ts';
import { parseLargeRequestJson, parseRequestJson } from '../input/request-json.ts';
import type { BodyMemoryReservation } from '../memory/body-memory.ts';
import type { ClientExchange } from './exchange.ts';

/** Levels of nesting around a document, as in `{"docs":[…]}`. parseDocument checks the documents themselves. */
const envelopeDepth = 4;
/** Documents are read down to this depth, so that one that is nested too deep is refused alone, and not with its request. */
export const documentBodyDepthMax = 1_000;
/** A shorter text is parsed at once. It cannot become much more than the buffers of its connection. */
const unestimatedBytesMax = 2_048;
/** The shortest field of an object with very many: `"abc":0,`. */
const fieldBytesMin = 8;

export type ParsedMemoryAdmitter = (estimate: JsonMemoryEstimate) => void;

/**
 * Parses JSON of a request, if the node has memory for its values. For all but short texts it returns a promise.
 * @throws TercetError `bad_request`, `too_large`, `service_unavailable`
 */
export function parseJsonBody(
  exchange: ClientExchange,
  bytes: Buffer,
  {
    admitter,
    contentType,
    depthMin,
  }: {
    readonly depthMin: number;
    readonly contentType?: string | undefined;
    readonly admitter?: () => ParsedMemoryAdmitter;
  },
): unknown {
  const depthMax = Math.max(exchange.services.http.limits.jsonDepthMax + envelopeDepth, depthMin);
  if (bytes.length <= unestimatedBytesMax) return parseRequestJson(bytes, depthMax, contentType);
  // Nodes copy what one of them has acknowledged, so they do not refuse each other.
  const admit = exchange.principal.isPeer
    ? () => undefined
    : (admitter?.() ?? parsedMemoryAdmitter(exchange, depthMin === documentBodyDepthMax));
  // The calls of one message keep their order only if none of them waits here.
  if (bytes === exchange.bufferedBody && contentType === undefined && isUtf8(bytes)) {
    for (const estimate of estimateJsonMemory(bytes, depthMax)) admit(estimate);
    return parseRequestJson(bytes, depthMax);
  }
  return parseLargeRequestJson(bytes, { admit, contentType, depthMax, tenant: exchange.tenant });
}

/** Reserves memory for the values of a body until the request is answered. Each estimate replaces the one before it. */
export function parsedMemoryAdmitter(exchange: ClientExchange, hasDocuments: boolean): ParsedMemoryAdmitter {
  const { parsedMemory } = exchange.shared;
  const { documentBytesMax } = exchange.contentLimits;
  // The widest object outside of documents is the body of `_revs_diff`.
  const [limit, fieldsMax] = !hasDocuments
    ? ['comparedRevisionsMax', limits.comparedRevisionsMax]
    : exchange.principal.isAdmin
      ? ['documentBytesMax', Math.max(limits.objectMembersMax, documentBytesMax / fieldBytesMin)]
      : ['objectMembersMax', limits.objectMembersMax];
  let reservation: BodyMemoryReservation | undefined;
  exchange.whenOver(() => reservation?.release());
  return ({ bytes, widestObjectFields }) => {
    exchange.mustHaveClient();
    if (bytes > parsedMemory.tenantBytesMax) {
      const reason =
        `The values of the request's body need more than ${parsedMemory.tenantBytesMax} bytes of memory ` +
        '(parsedMemoryBytesMax). Send fewer at once.';
      throw failure('too_large', reason, { limit: 'parsedMemoryBytesMax' });
    }
    if (widestObjectFields > fieldsMax)
      throw failure('too_large', `An object of the request has too many fields (${limit}).`, { limit });
    reservation?.release();
    reservation = parsedMemory.reserveAtOnce(bytes, limitedTenant(exchange));
  };
}

/** Undefined for an admin, who may use all the memory. */
export function limitedTenant(exchange: ClientExchange): Tenant | undefined {
  return exchange.principal.isAdmin ? undefined : exchange.tenant;
}
