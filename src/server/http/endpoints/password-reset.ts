/**
 * HTTP handlers (routes.ts) for a forgotten password: an admin makes a one-time code (access/reset-codes.ts), and its holder
 * chooses a new password. The leader answers both, so a code that has ended counts at no node.
 */

import { limits } from '../../../core/config/config.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { parseLosslessJson } from '../../../core/document/json/lossless-json.ts';
import { assert, failure } from '../../../core/errors/errors.ts';
import type { Principal } from '../../../replication/services/node-services.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { DocumentEdit, DocumentRevision } from '../../../storage/database/model.ts';
import { findUserOfResetCode, newResetCode, readUserDocument } from '../../access/reset-codes.ts';
import { documentAccessHooksOf } from '../../operations/document-access.ts';
import { parseIncomingDocument, writtenRevisionOrThrow } from '../../operations/incoming-document.ts';
import { ownJsonField, requireJsonObject } from '../../operations/json-arguments.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { refuseIfBeingRestored } from '../request/access-control.ts';
import { forwardAdminRequestIfNotLeader, readForwardableBody } from './leader-requests.ts';

const bodyLimits = { bytesMax: 16_384, depthMax: 2 };
const minutesDefault = 60;
/** The user's document may change while the password is hashed. */
const attemptsMax = 3;

export async function handleCreateResetCode(exchange: HttpExchange): Promise<void> {
  const { name, minutes = minutesDefault, ...unknown } = await readForwardableBody(exchange, bodyLimits);
  const [other] = Object.keys(unknown);
  if (typeof name !== 'string' || other !== undefined)
    throw failure('bad_request', "A reset code needs the user's `name`, and takes only `minutes` beside it.");
  if (typeof minutes !== 'number' || minutes < 1 || minutes > limits.resetCodeMinutesMax)
    throw failure('bad_request', `\`minutes\` is a number from 1 to ${limits.resetCodeMinutesMax}.`);
  if (await forwardAdminRequestIfNotLeader(exchange, 'always')) return;
  const users = await currentUsers(exchange);
  const { access, clock } = exchange.services;
  if (access.findUser(name)?.isAdmin)
    throw failure('forbidden', 'A server admin gets no reset code: use --admin, or the setting `admins`.');
  const user = await readUserDocument(users, name);
  if (user === undefined) throw failure('not_found', 'There is no user of this name.');
  const expires = new Date(clock.now() + minutes * 60_000).toISOString();
  const { code, record } = newResetCode(user, expires);
  await users.replaceLocal(record, exchange.writeOptions);
  sendJsonResponse(exchange, 201, { ok: true, code, expires });
}

export async function handleResetPassword(exchange: HttpExchange): Promise<void> {
  const body = await readForwardableBody(exchange, bodyLimits);
  const [code, password] = ['code', 'password'].map((field) => ownJsonField(body, field));
  if (typeof code !== 'string' || typeof password !== 'string')
    throw failure('bad_request', 'A reset needs a `code` and a `password`, both strings.');
  if (await forwardAdminRequestIfNotLeader(exchange, 'always')) return;
  const users = await currentUsers(exchange);
  const requireValidCode = async () => {
    const found = await findUserOfResetCode(users, code, exchange.services.clock.now());
    if (found === undefined) throw failure('forbidden', 'The code is wrong, has ended or is used up.');
    return found;
  };
  for (let attempt = 1; ; attempt += 1) {
    const { name, user } = await requireValidCode();
    const edit = await passwordEditOf(exchange, users, user, { name, password });
    // The hash may have waited for seconds, in which an admin may have replaced the code.
    await requireValidCode();
    const [outcome] = await users.edit([edit], exchange.writeOptions);
    if (outcome?.kind === 'failed' && outcome.error.code === 'conflict' && attempt < attemptsMax) continue;
    writtenRevisionOrThrow(outcome);
    return sendJsonResponse(exchange, 200, { ok: true, name });
  }
}

/** A new leader may not have applied the last writes yet. */
async function currentUsers({ services }: HttpExchange): Promise<Database> {
  await services.cluster?.readBarrier();
  const users = services.databases.get('_users');
  refuseIfBeingRestored(users);
  return users;
}

/** The edit is the user's own, also for validation functions. Only the rule of `--old-password` does not apply, as for an admin. */
async function passwordEditOf(
  exchange: HttpExchange,
  users: Database,
  { attachments, body, id, revision }: DocumentRevision,
  { name, password }: { readonly name: string; readonly password: string },
): Promise<DocumentEdit> {
  const roles = exchange.services.access.findUser(name)?.roles ?? [];
  const author: Principal = { name, roles, isAdmin: false, isPeer: false, by: 'basic' };
  const hooks = documentAccessHooksOf(exchange, users);
  assert(hooks !== undefined, '`_users` has hooks');
  const changed: JsonObject = { ...requireJsonObject(parseLosslessJson(body)), _id: id, password };
  const parsed = parseIncomingDocument(exchange, await hooks.beforeEdit(changed, { ...author, isAdmin: true }));
  const kept = attachments.map((each) => ({ kind: 'keep', name: each.name }) as const);
  return { id, base: revision, deleted: false, body: parsed.body, attachments: kept, user: name, author };
}
