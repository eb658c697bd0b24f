/**
 * HTTP handlers (routes.ts) of live text editing. `/{db}/_collaborate/{id}` speaks the protocol of y-websocket to
 * clients that ask for a WebSocket, and shows the history of the text to others:
 *
 *     GET …/home                      {"id": "home", "rev": "7-…", "versions": [{"version": 1, "time": …, "by": ["Ann"]}, …], …}
 *     GET …/home?version=2            the same version with its text
 *     GET …/home?version=2&since=1    and with what changed since another one
 *     POST …/home                     a token for an editor that can send no other credentials
 *
 * The connection of an editor has the rights of its user. Before it is taken over, every refusal is an ordinary answer.
 */

import { limits } from '../../../core/config/config.ts';
import { checkDocumentId } from '../../../core/document/document.ts';
import { failure } from '../../../core/errors/errors.ts';
import { scheduleMergeJob, textMergeWeightPerByte } from '../../../storage/database/conflicts/merge-queue.ts';
import type { Database } from '../../../storage/database/database.ts';
import { documentAccessHooksOf } from '../../operations/document-access.ts';
import type { HttpExchange, HttpExchangeOptions } from '../exchange/exchange.ts';
import { incrementLimitRefusals } from '../exchange/http-counters.ts';
import { sendBytesResponse, sendJsonResponse } from '../exchange/respond.ts';
import { integerQueryParameter } from '../input/query-parameters.ts';

export async function handleLiveEditing(exchange: HttpExchange, database: Database): Promise<void> {
  const { takeOver } = exchange;
  const id = editedId(exchange, database);
  if (takeOver === undefined) await sendTextHistory(exchange, database, id);
  else await connectEditor(exchange, database, { id, takeOver });
}

/** @throws TercetError for a document that cannot be edited live */
function editedId(exchange: HttpExchange, database: Database): string {
  const id = checkDocumentId(exchange.segments.slice(2).join('/'), limits.documentIdBytesMax);
  if (id.startsWith('_') || database.name.startsWith('_') || documentAccessHooksOf(exchange, database) !== undefined)
    throw failure('forbidden', 'Only ordinary documents can be edited live.');
  return id;
}

// --- editors

export function handleIssueEditorToken(exchange: HttpExchange, database: Database): void {
  const { principal, segments, services } = exchange;
  const id = editedId(exchange, database);
  const { lifeSeconds, token } = services.access.editorTokens.issue(principal, segments);
  sendJsonResponse(exchange, 200, { id, token, expires_in: lifeSeconds });
}

async function connectEditor(
  exchange: HttpExchange,
  database: Database,
  { id, takeOver }: { readonly id: string; readonly takeOver: NonNullable<HttpExchangeOptions['takeOver']> },
): Promise<void> {
  const { request, services } = exchange;
  if (services.collaboration === undefined) throw failure('not_implemented');
  requireClusterMembership(exchange);
  await services.collaboration.join(database, id, {
    principal: () => exchange.principal,
    request,
    takeOver,
    tenant: exchange.tenant,
    countRefusal: (limit) => incrementLimitRefusals(exchange.shared.counters, limit),
    holdRights: (editor) => {
      if (exchange.grant !== undefined) exchange.grant.holder = editor;
    },
  });
}

/** Nobody copies what is written on a node that was removed. @throws TercetError */
function requireClusterMembership({ services }: HttpExchange): void {
  const advice = services.cluster?.removal();
  if (advice !== undefined) throw failure('removed_from_cluster', advice);
  if (services.departures?.isLeaving() === true) {
    const { name } = services.node;
    throw failure('service_unavailable', `${name} is being removed from the cluster: ask another node.`);
  }
}

// --- history

async function sendTextHistory(exchange: HttpExchange, database: Database, id: string): Promise<void> {
  const { query, tenant } = exchange;
  const read = () => {
    const found = database.read(id);
    if (found.kind !== 'found') throw failure('not_found', found.kind);
    const { body, revision: rev } = found.document;
    const to = integerQueryParameter(query, 'version');
    const from = to === undefined ? undefined : integerQueryParameter(query, 'since');
    return { input: { id, rev, body, to, from }, weight: body.length * textMergeWeightPerByte };
  };
  const history = await scheduleMergeJob({ tenant, name: 'renderTextHistory', read });
  if (history.kind === 'no_such_version')
    throw failure('not_found', `The text has ${history.versions} versions; \`since\` is an earlier one.`);
  const { buffer, byteOffset, length } = history.json;
  sendBytesResponse(exchange, 200, 'application/json', Buffer.from(buffer, byteOffset, length));
}
