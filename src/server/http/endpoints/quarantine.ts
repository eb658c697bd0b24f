/**
 * HTTP handlers (routes.ts) of the quarantine of a leaderless database. It holds revisions that would bring back a
 * document that was deleted and forgotten everywhere. An admin of the database accepts or discards them.
 *
 *     GET  /{db}/_quarantine?limit=            {"total": 1, "rows": [{"id": …, "rev": …, "deleted": …, "since": …}]}
 *     GET  /{db}/_quarantine?after=["id","rev"]    the rows behind that one
 *     GET  /{db}/_quarantine?id=…&rev=…        the document as that revision has it
 *     POST /{db}/_quarantine                   {"accept": [{"id": …, "rev": …}], "discard": [{"id": …, "rev": …}]}
 */

import { renderDocument } from '../../../core/document/document.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { failure } from '../../../core/errors/errors.ts';
import type { Database } from '../../../storage/database/database.ts';
import type {
  LeaderlessReplicaState,
  QuarantinedRevivalKey,
} from '../../../storage/database/leaderless/leaderless-replica.ts';
import type { QuarantinedRevival } from '../../../storage/database/leaderless/quarantine.ts';
import type { EditOutcome } from '../../../storage/database/model.ts';
import { parseRevisionParameter } from '../../operations/incoming-document.ts';
import { ownJsonField, requireJsonObject } from '../../operations/json-arguments.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readJsonObjectBody } from '../exchange/request-body.ts';
import { sendBytesResponse, sendJsonResponse, toErrorJson } from '../exchange/respond.ts';
import { integerQueryParameter, jsonQueryParameter } from '../input/query-parameters.ts';

const rowsDefault = 100;
/** Most rows of an answer, and most revisions in one request. */
const rowsMax = 1_000;

export async function handleListQuarantinedRevs(exchange: HttpExchange, database: Database): Promise<void> {
  const replica = leaderlessReplicaOf(database);
  const { query } = exchange;
  if (query.has('id') || query.has('rev')) return sendQuarantinedRevision(exchange, replica);
  const limit = Math.min(integerQueryParameter(query, 'limit') ?? rowsDefault, rowsMax);
  const after = jsonQueryParameter(query, 'after');
  const rows = limit === 0 ? [] : await replica.quarantine(limit, after === undefined ? undefined : pairOf(after));
  sendJsonResponse(exchange, 200, { total: replica.counts().quarantined, rows: rows.map(rowOf) });
}

export async function handleDecideQuarantinedRevs(exchange: HttpExchange, database: Database): Promise<void> {
  const replica = leaderlessReplicaOf(database);
  const request = await readJsonObjectBody(exchange);
  const [accept, discard] = [namedRevisions(request, 'accept'), namedRevisions(request, 'discard')];
  if (accept.length + discard.length > rowsMax) {
    throw failure('too_large', `The request names more than ${rowsMax} revisions.`);
  }
  const accepted = await replica.acceptQuarantined(accept);
  const discarded = await replica.discardQuarantined(discard);
  sendJsonResponse(exchange, 200, {
    accepted: accept.map((named, index) => acceptedRow(named, accepted[index]!)),
    discarded: discard.map((named, index) => discardedRow(named, discarded[index]!)),
  });
}

async function sendQuarantinedRevision(exchange: HttpExchange, replica: LeaderlessReplicaState): Promise<void> {
  const id = exchange.query.get('id');
  const text = exchange.query.get('rev');
  if (id === undefined || text === undefined) {
    throw failure('query_parse_error', 'A revision in quarantine is named by `id` and `rev`.');
  }
  const found = replica.quarantined({ id, revision: parseRevisionParameter(text) });
  if (found === undefined) throw failure('not_found', 'missing');
  sendBytesResponse(exchange, 200, 'application/json', renderDocument(found));
}

function leaderlessReplicaOf(database: Database): LeaderlessReplicaState {
  if (database.leaderless !== undefined) return database.leaderless;
  throw failure('bad_request', 'Only leaderless databases have a quarantine.');
}

function rowOf({ deleted, id, revision, sinceMs }: QuarantinedRevival) {
  return { id, rev: revision, deleted, since: new Date(sinceMs).toISOString() };
}

function acceptedRow({ id, revision }: QuarantinedRevivalKey, outcome: EditOutcome) {
  if (outcome.kind === 'failed') return { id, rev: revision, ...toErrorJson(outcome.error) };
  return { ok: true, id, rev: revision, became: outcome.revision };
}

function discardedRow({ id, revision }: QuarantinedRevivalKey, wasThere: boolean) {
  return wasThere ? { ok: true, id, rev: revision } : { id, rev: revision, ...toErrorJson(failure('not_found')) };
}

function namedRevisions(request: JsonObject, name: 'accept' | 'discard'): QuarantinedRevivalKey[] {
  const list = ownJsonField(request, name) ?? [];
  if (!Array.isArray(list)) throw failure('bad_request', `${name} must be a JSON list`);
  return list.map((item) => {
    const named = requireJsonObject(item, `${name} must be a list of {"id": …, "rev": …}`);
    return checkedName(ownJsonField(named, 'id'), ownJsonField(named, 'rev'));
  });
}

function pairOf(value: unknown): QuarantinedRevivalKey {
  if (!Array.isArray(value) || value.length !== 2) {
    throw failure('query_parse_error', '`after` is a list of an id and a revision.');
  }
  return checkedName(value[0], value[1]);
}

function checkedName(id: unknown, revision: unknown): QuarantinedRevivalKey {
  if (typeof id !== 'string' || typeof revision !== 'string') {
    throw failure('bad_request', 'A revision in quarantine is named by its id and its revision, both text.');
  }
  return { id, revision: parseRevisionParameter(revision) };
}
