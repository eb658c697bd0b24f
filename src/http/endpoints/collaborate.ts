/**
 * Live editing: `/{db}/_collaborate/{id}` speaks the protocol of y-websocket to clients that ask for a WebSocket, and shows the
 * history of the text to others:
 *
 *     GET …/home                      {"id": "home", "rev": "7-…", "versions": [{"version": 1, "time": …, "by": ["Ann"]}, …], …}
 *     GET …/home?version=2            the same version with its text
 *     GET …/home?version=2&since=1    and with what changed since another one
 *     POST …/home                     a token for an editor that can send no other credentials
 *
 * The connection of an editor has the rights of its user. Before it is taken over, every refusal is an ordinary answer.
 */

import { limits } from '../../config/config.ts';
import { runJob, textWeight } from '../../database/conflicts/merge-queue.ts';
import type { Database } from '../../database/database.ts';
import { checkDocumentId } from '../../document/document.ts';
import { failure } from '../../errors/errors.ts';
import { countRefusal } from '../exchange/counters.ts';
import type { Exchange, ExchangeWays } from '../exchange/exchange.ts';
import { sendBytes, sendJson } from '../exchange/respond.ts';
import { count } from '../input/query.ts';
import { documentHooks } from '../request/gate.ts';

export async function collaborate(exchange: Exchange, database: Database): Promise<void> {
  const { takeOver } = exchange;
  const id = editedId(exchange, database);
  if (takeOver === undefined) await showHistory(exchange, database, id);
  else await join(exchange, database, { id, takeOver });
}

/** @throws TercetError for a document that cannot be edited live */
function editedId(exchange: Exchange, database: Database): string {
  const id = checkDocumentId(exchange.segments.slice(2).join('/'), limits.documentIdBytesMax);
  if (id.startsWith('_') || database.name.startsWith('_') || documentHooks(exchange, database) !== undefined)
    throw failure('forbidden', 'Only ordinary documents can be edited live.');
  return id;
}

// --- editors

export function issueEditorToken(exchange: Exchange, database: Database): void {
  const { principal, segments, services } = exchange;
  const id = editedId(exchange, database);
  const { lifeSeconds, token } = services.access.editorTokens.issue(principal, segments);
  sendJson(exchange, 200, { id, token, expires_in: lifeSeconds });
}

async function join(
  exchange: Exchange,
  database: Database,
  { id, takeOver }: { readonly id: string; readonly takeOver: NonNullable<ExchangeWays['takeOver']> },
): Promise<void> {
  const { request, services } = exchange;
  if (services.collaboration === undefined) throw failure('not_implemented');
  mustBelong(exchange);
  await services.collaboration.join(database, id, {
    principal: () => exchange.principal,
    request,
    takeOver,
    tenant: exchange.tenant,
    countRefusal: (limit) => countRefusal(exchange.shared.counters, limit),
    holdRights: (editor) => {
      if (exchange.grant !== undefined) exchange.grant.holder = editor;
    },
  });
}

/** Nobody copies what is written on a node that was removed. @throws TercetError */
function mustBelong({ services }: Exchange): void {
  const advice = services.cluster?.removal();
  if (advice !== undefined) throw failure('removed_from_cluster', advice);
  if (services.departures?.isLeaving() === true) {
    const { name } = services.node;
    throw failure('service_unavailable', `${name} is being removed from the cluster: ask another node.`);
  }
}

// --- history

async function showHistory(exchange: Exchange, database: Database, id: string): Promise<void> {
  const { query, tenant } = exchange;
  const read = () => {
    const found = database.read(id);
    if (found.kind !== 'found') throw failure('not_found', found.kind);
    const { body, revision: rev } = found.document;
    const to = count(query, 'version');
    const from = to === undefined ? undefined : count(query, 'since');
    return { input: { id, rev, body, to, from }, weight: body.length * textWeight };
  };
  const history = await runJob({ tenant, name: 'showTextHistory', read });
  if (history.kind === 'no_such_version')
    throw failure('not_found', `The text has ${history.versions} versions; \`since\` is an earlier one.`);
  const { buffer, byteOffset, length } = history.json;
  sendBytes(exchange, 200, 'application/json', Buffer.from(buffer, byteOffset, length));
}
