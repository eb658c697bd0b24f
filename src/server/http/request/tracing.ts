/** Starts the trace of a write that has the header `Tercet-Trace: on`, and records its HTTP hops, for the router. */

import { failure } from '../../../core/errors/errors.ts';
import { requireServerAdmin } from '../../access/database-security.ts';
import { type ClientExchange, forwardedByNodeHeader } from '../exchange/exchange.ts';
import { classifyReadOrWrite } from './strategy-routing.ts';

export const writeTraceHeaderName = 'tercet-trace';

/** @param document the id in the path; empty when it has none @throws TercetError `bad_request`, `unauthorized` */
export async function beginWriteTrace(exchange: ClientExchange, document: string): Promise<void> {
  const { headers, principal, segments, services } = exchange;
  const { traces } = services;
  const requested = exchange.header(writeTraceHeaderName) ?? '';
  if (traces === undefined || classifyReadOrWrite(exchange) !== 'write' || /^off$/i.test(requested)) return;
  requireServerAdmin(principal);
  const isFirst = /^on$/i.test(requested);
  // A node that forwards the request puts the id of its trace into the header.
  const from = isFirst ? undefined : exchange.header(forwardedByNodeHeader);
  if (!isFirst && from === undefined) throw failure('bad_request', '`Tercet-Trace` must be on or off.');
  if (!['PUT', 'PATCH', 'DELETE'].includes(exchange.method) || !/^(_design\/|[^_])/.test(document))
    throw failure('bad_request', 'A trace follows one document: use PUT, PATCH or DELETE with its id in the path.');
  const id = isFirst ? await traces.begin({ database: segments[0] ?? '', document }) : requested;
  headers[writeTraceHeaderName] = id;
  const recordHop = (direction: 'sent' | 'arrived', kind: 'forward' | 'reply', peer: string) =>
    traces.addStep(id, { kind: direction, peer, message: { kind } });
  if (from === undefined) traces.addStep(id, { kind: 'request' });
  else recordHop('arrived', 'forward', from);
  exchange.trace = {
    recordHop,
    recordResponse: (status, headers) => {
      if (from !== undefined) recordHop('sent', 'reply', from);
      else traces.addStep(id, { kind: 'answered', status, revision: revisionIn(headers) });
      return isFirst ? [...headers, 'Tercet-Trace', id] : headers;
    },
  };
}

function revisionIn(headers: readonly string[]): string | undefined {
  const at = headers.indexOf('ETag');
  return at < 0 ? undefined : headers[at + 1]?.replaceAll('"', '');
}
