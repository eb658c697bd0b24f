/**
 * A person without an account creates a user. This request has a handler of its own, which can do nothing but create: it reads no
 * revision, no `new_edits` and no attachment.
 */

import { userIdPrefix } from '../../access/user-documents.ts';
import { limits } from '../../config/config.ts';
import type { Database } from '../../database/database.ts';
import { failure } from '../../errors/errors.ts';
import { documentEdit, parseIncoming, refuseHalfCharacters, writtenRevision } from '../documents/document-input.ts';
import { readBody, requireJsonType } from '../exchange/body.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { asObject, member, parseJson } from '../input/json-guard.ts';
import { sendWritten } from './document-writing.ts';

export async function signUp(exchange: Exchange, users: Database): Promise<void> {
  const { access, http } = exchange.services;
  requireJsonType(exchange);
  const sent = asObject(parseJson(await readBody(exchange, limits.userRecordBytesMax), http.limits.jsonDepthMax));
  const id = exchange.segments[1] ?? member(sent, '_id');
  if (typeof id !== 'string' || !id.startsWith(userIdPrefix))
    throw failure('forbidden', 'Doc ID must be of the form org.couchdb.user:name');
  const special = Object.keys(sent).find((name) => name.startsWith('_') && name !== '_id');
  if (special !== undefined) throw failure('forbidden', `A sign-up cannot have ${JSON.stringify(special)}.`);
  if (typeof member(sent, 'password') !== 'string') throw failure('bad_request', 'A sign-up needs a `password`.');
  await requireUnused(exchange, users, id);
  const document = await access.signUp({ ...sent, _id: id }, exchange.request.socket.remoteAddress ?? '');
  // The hash of the password may have waited for seconds.
  await requireUnused(exchange, users, id);
  const incoming = { id, parsed: parseIncoming(exchange, document) };
  refuseHalfCharacters(incoming);
  const [outcome] = await users.edit([documentEdit(exchange, incoming, undefined, [])], exchange.writeOptions);
  sendWritten(exchange, users, { id, revision: writtenRevision(outcome) });
}

/**
 * The name of a deleted user stays taken, because a stranger would get the databases that still belong to it. The same holds for a
 * name that has only its database or a right in a shared one, as after a purge or during a restore.
 */
async function requireUnused({ services }: Exchange, users: Database, id: string): Promise<void> {
  await users.readable(id);
  const name = id.slice(userIdPrefix.length);
  const hasDatabase =
    services.userDatabases?.existsFor(name) === true ||
    (services.sharing?.databasesOf({ name, roles: [] }).length ?? 0) > 0;
  if (hasDatabase || users.read(id).kind !== 'missing') throw failure('conflict');
}
