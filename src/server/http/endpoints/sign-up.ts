/**
 * HTTP handler (routes.ts) by which a person without an account creates a user in `_users`. It can do nothing but
 * create: it reads no revision, no `new_edits` and no attachment.
 */

import { limits } from '../../../core/config/config.ts';
import { failure } from '../../../core/errors/errors.ts';
import type { Database } from '../../../storage/database/database.ts';
import { refuseNewAccountDuringRestore } from '../../../storage/database/unfinished-restores.ts';
import { userDocumentIdPrefix } from '../../access/user-documents.ts';
import {
  buildDocumentEdit,
  parseIncomingDocument,
  refuseLoneSurrogates,
  writtenRevisionOrThrow,
} from '../../operations/incoming-document.ts';
import { ownJsonField, requireJsonObject } from '../../operations/json-arguments.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readRequestBody, requireJsonContentType } from '../exchange/request-body.ts';
import { parseRequestJson } from '../input/request-json.ts';
import { sendDocumentWriteResponse } from './document-writing.ts';

export async function handleSignUp(exchange: HttpExchange, users: Database): Promise<void> {
  const { access, http } = exchange.services;
  requireJsonContentType(exchange);
  const sent = requireJsonObject(
    parseRequestJson(await readRequestBody(exchange, limits.userRecordBytesMax), http.limits.jsonDepthMax),
  );
  const id = exchange.segments[1] ?? ownJsonField(sent, '_id');
  if (typeof id !== 'string' || !id.startsWith(userDocumentIdPrefix))
    throw failure('forbidden', 'Doc ID must be of the form org.couchdb.user:name');
  const special = Object.keys(sent).find((name) => name.startsWith('_') && name !== '_id');
  if (special !== undefined) throw failure('forbidden', `A sign-up cannot have ${JSON.stringify(special)}.`);
  if (typeof ownJsonField(sent, 'password') !== 'string') throw failure('bad_request', 'A sign-up needs a `password`.');
  await requireUnused(exchange, users, id);
  const document = await access.signUp({ ...sent, _id: id }, exchange.request.socket.remoteAddress ?? '');
  // The hash of the password may have waited for seconds.
  await requireUnused(exchange, users, id);
  const incoming = { id, parsed: parseIncomingDocument(exchange, document) };
  refuseLoneSurrogates(incoming);
  const [outcome] = await users.edit([buildDocumentEdit(exchange, incoming, undefined, [])], exchange.writeOptions);
  sendDocumentWriteResponse(exchange, users, { id, revision: writtenRevisionOrThrow(outcome) });
}

/**
 * The name of a deleted user stays taken, because a stranger would get the databases that still belong to it. The same holds for a
 * name that has only its database or a right in a shared one, as after a purge or during a restore.
 */
async function requireUnused({ services }: HttpExchange, users: Database, id: string): Promise<void> {
  await users.readable(id);
  refuseNewAccountDuringRestore(services.databases);
  const name = id.slice(userDocumentIdPrefix.length);
  const hasDatabase =
    services.userDatabases?.existsFor(name) === true ||
    (services.sharing?.databasesOf({ name, roles: [] }).length ?? 0) > 0;
  if (hasDatabase || users.read(id).kind !== 'missing') throw failure('conflict');
}
