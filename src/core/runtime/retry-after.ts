/** Reads the pause that a server asks for, for the replicator and the S3 client. */

import type { IncomingHttpHeaders } from 'node:http';

/** A date is compared with the server's own `Date`, because the two clocks may differ. */
export function parseRetryAfterMs({ date = '', 'retry-after': text = '' }: IncomingHttpHeaders, nowMs: number): number {
  const ms = Number.isNaN(Number(text)) ? Date.parse(text) - (Date.parse(date) || nowMs) : Number(text) * 1_000;
  return ms > 0 ? ms : 0;
}
