/** `Tercet-Trace: on`: begins the trace of a write, and notes the steps that go over HTTP. */

import { requireAdmin } from '../../access/database-security.ts';
import { failure } from '../../errors/errors.ts';
import { type Exchange, forwardedHeader } from '../exchange/exchange.ts';
import { accessOf } from './settling.ts';

export const traceHeader = 'tercet-trace';

/**
 * @param document the id in the path; empty when it has none
 * @throws TercetError `bad_request`, `unauthorized`
 */
export async function beginTrace(exchange: Exchange, document: string): Promise<void> {
  const { principal, request, segments, services } = exchange;
  const { traces } = services;
  const wish = exchange.header(traceHeader) ?? '';
  if (traces === undefined || accessOf(exchange) !== 'write' || /^off$/i.test(wish)) return;
  requireAdmin(principal);
  const isFirst = /^on$/i.test(wish);
  // A node that forwards the request puts the id of its trace into the header.
  const from = isFirst ? undefined : exchange.header(forwardedHeader);
  if (!isFirst && from === undefined) throw failure('bad_request', '`Tercet-Trace` must be on or off.');
  if (!['PUT', 'DELETE'].includes(exchange.method) || !/^(_design\/|[^_])/.test(document))
    throw failure('bad_request', 'A trace follows one document: use PUT or DELETE with its id in the path.');
  const id = isFirst ? await traces.begin({ database: segments[0] ?? '', document }) : wish;
  request.headers[traceHeader] = id;
  const pass = (way: 'sent' | 'arrived', kind: 'forward' | 'reply', peer: string) =>
    traces.note(id, { kind: way, peer, message: { kind } });
  if (from === undefined) traces.note(id, { kind: 'request' });
  else pass('arrived', 'forward', from);
  exchange.trace = {
    pass,
    answer: (status, headers) => {
      if (from !== undefined) pass('sent', 'reply', from);
      else traces.note(id, { kind: 'answered', status, revision: revisionIn(headers) });
      return isFirst ? [...headers, 'Tercet-Trace', id] : headers;
    },
  };
}

function revisionIn(headers: readonly string[]): string | undefined {
  const at = headers.indexOf('ETag');
  return at < 0 ? undefined : headers[at + 1]?.replaceAll('"', '');
}
