/** How far a device has read a database. The device keeps the text, and may show it to any node. */

import type { Database } from '../../database/database.ts';
import { failure } from '../../errors.ts';
import { digest128 } from '../../runtime/digest.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { instanceStartTime } from '../request/database-instance.ts';

export interface SyncPosition {
  /** Stands for the events that remove documents without a row in the feed: a purge, a new database, another selector. */
  readonly basis: string;
  /** After this time the replicas may have forgotten deletions that the device has not seen. 0: never. */
  readonly expiresMs: number;
  readonly since: string;
  /** In a first sync: the end of the feed at its beginning. */
  readonly from: string | undefined;
}

/** The position at which a first sync would begin now. */
export function firstPosition(exchange: Exchange, database: Database, selector: unknown): SyncPosition {
  const facts = [instanceStartTime(exchange, database), database.indexedNow().purged, selector];
  const horizonMs = exchange.services.databases.replication(database.name).settings?.tombstoneHorizonMs;
  // The time moves in steps, so that an idle device rarely has a new position to store.
  const stepMs = Math.ceil((horizonMs ?? 0) / 4);
  return {
    basis: digest128(Buffer.from(JSON.stringify(facts))).slice(0, 12),
    expiresMs: stepMs && (Math.floor(Date.now() / stepMs) + 4) * stepMs,
    since: '0',
    from: database.currentSequence(),
  };
}

/** The device's position, or `first` if it no longer counts. @throws TercetError `bad_request` */
export function resumedPosition(text: unknown, first: SyncPosition): SyncPosition {
  if (text === undefined) return first;
  const [, basis, expires, since, from] =
    /^(\w+) (\d+) (\S+)(?: (\S+))?$/.exec(typeof text === 'string' ? text : '') ?? [];
  if (since === undefined) throw failure('bad_request', '`position` must be one that `_sync` has given.');
  const expiresMs = Number(expires);
  // A first sync goes on however long it takes, or a short horizon would keep it from ever ending.
  const isExpired = from === undefined && expiresMs > 0 && expiresMs < Date.now();
  return basis !== first.basis || isExpired ? first : { basis, expiresMs, since, from };
}

export function positionText({ basis, expiresMs, from = '', since }: SyncPosition): string {
  return `${basis} ${expiresMs} ${since} ${from}`.trimEnd();
}
