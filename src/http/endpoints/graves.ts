/**
 * `POST /{db}/_graves` `{"id": …}` of a leaderless database: this replica asks the others whether they have forgotten the
 * document as deleted, and takes over the grave of one that has. A client that coordinates sends this request when it has read
 * a grave on another replica. This replica takes graves only from other replicas, never from a client.
 */

import { limits } from '../../config/config.ts';
import type { Database } from '../../database/database.ts';
import { checkDocumentId } from '../../document/document.ts';
import { failure } from '../../errors/errors.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readJsonObjectBody } from '../exchange/request-body.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { ownJsonField } from '../input/request-json.ts';

/**
 * Answers `{"ok": false}` if no replica that answers has a grave, or if quarantine has no room for this replica's revisions.
 */
export async function handleFetchGraves(exchange: HttpExchange, database: Database): Promise<void> {
  const id = checkDocumentId(ownJsonField(await readJsonObjectBody(exchange), 'id'), limits.documentIdBytesMax);
  const { leaderless } = exchange.services;
  if (leaderless?.placementOf(database.name) === undefined) {
    throw failure('bad_request', 'Only a leaderless database has graves.');
  }
  sendJsonResponse(exchange, 200, { ok: await leaderless.fetchGraves(database.name, id) });
}
