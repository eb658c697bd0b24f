/**
 * HTTP handler (routes.ts) of `POST /{db}/_graves` in a leaderless database. A grave is what remains of a deleted
 * document after its tombstone is dropped. A client that coordinates its own reads sends `{"id": …}` when it has read a
 * grave on another replica. This replica then fetches the grave from the other replicas, never from the client.
 */

import { limits } from '../../../core/config/config.ts';
import { checkDocumentId } from '../../../core/document/document.ts';
import { failure } from '../../../core/errors/errors.ts';
import type { Database } from '../../../storage/database/database.ts';
import { ownJsonField } from '../../operations/json-arguments.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readJsonObjectBody } from '../exchange/request-body.ts';
import { sendJsonResponse } from '../exchange/respond.ts';

/** Answers `{"ok": false}` if no replica in reach has a grave, or if this replica's quarantine is too full. */
export async function handlePullDocumentGrave(exchange: HttpExchange, database: Database): Promise<void> {
  const id = checkDocumentId(ownJsonField(await readJsonObjectBody(exchange), 'id'), limits.documentIdBytesMax);
  const { leaderless } = exchange.services;
  if (leaderless?.placementOf(database.name) === undefined) {
    throw failure('bad_request', 'Only a leaderless database has graves.');
  }
  sendJsonResponse(exchange, 200, { ok: await leaderless.fetchGraves(database.name, id) });
}
