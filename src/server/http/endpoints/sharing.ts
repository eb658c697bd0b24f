/**
 * HTTP handlers (routes.ts) by which users share databases: `/{db}/_people`, `/{db}/_invitations`, `/{db}/_join`,
 * `/{db}/_title` and `/_shared`. A change runs on the cluster's leader, which checks the sender's right against the latest
 * `_security`.
 */

import { limits } from '../../../core/config/config.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { failure } from '../../../core/errors/errors.ts';
import { formatUnknownNameMessage } from '../../../core/errors/nearest-name.ts';
import {
  type DatabaseSharingServices,
  grantableRights,
  type SharingPrincipal,
} from '../../../replication/services/sharing.ts';
import type { Database } from '../../../storage/database/database.ts';
import { isSystemDatabase, templatesDatabaseName } from '../../../storage/database/databases.ts';
import {
  effectiveDatabaseRight,
  isAccessRightAtLeast,
  isPublicDatabase,
  listGrantedRights,
  requireServerAdmin,
} from '../../access/database-security.ts';
import { ownJsonField } from '../../operations/json-arguments.ts';
import {
  formatSharedDatabasesCursor,
  parseSharedDatabasesCursor,
  wasClusterRolledBack,
} from '../../sync/shared-list-position.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { requireJsonContentType } from '../exchange/request-body.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { readEnumParameter, readIntegerParameter, requestParameterReaderOfJson } from '../input/parameter-source.ts';
import { requireDatabaseAccessLevel } from '../request/access-control.ts';
import { databaseInstanceStartTime } from '../request/database-instance.ts';
import { forwardAdminRequestIfNotLeader, readForwardableBody, tryClusterReadBarrier } from './leader-requests.ts';
import { listUserRightsPerDatabase } from './user-rights.ts';

const bodyLimits = { bytesMax: 4_096, depthMax: 2 };
const daysDefault = 7;

// --- one database

export async function handleListDatabaseMembers(exchange: HttpExchange, database: Database): Promise<void> {
  if (exchange.segments.length > 2) throw failure('not_found', 'missing');
  const sharing = sharingOf(exchange);
  // A manager expects to see his own change, at any node.
  await tryClusterReadBarrier(exchange);
  requireDatabaseAccessLevel(exchange, database, 'list');
  const security = database.security();
  const isManager = isAccessRightAtLeast(effectiveDatabaseRight(exchange.principal, security), 'manage');
  sendJsonResponse(exchange, 200, {
    template: sharing.templateOf(database.name),
    owner: exchange.services.userDatabases?.ownerOf(database.name),
    public: isPublicDatabase(security),
    people: [...listGrantedRights(security, 'names')].map(([name, right]) => ({ name, right })),
    roles: [...listGrantedRights(security, 'roles')].map(([role, right]) => ({ role, right })),
    invitations: isManager ? sharing.invitationsOf(database) : undefined,
  });
}

export async function handleSetUserRightOnDatabase(exchange: HttpExchange, database: Database): Promise<void> {
  const name = lastSegment(exchange, "a person's name");
  const right = rightIn(await readKnownFields(exchange, ['right']), [...grantableRights, 'none']);
  if (isSystemDatabase(database.name)) {
    requireServerAdmin(exchange.principal);
    throw failure('bad_request', 'A system database has rules of its own, and no people.');
  }
  await sharingOf(exchange).changes.setRight(database.name, senderOf(exchange), { name, right });
  sendJsonResponse(exchange, 200, { ok: true });
}

export async function handleCreateInvitation(exchange: HttpExchange, database: Database): Promise<void> {
  const id = invitationId(exchange);
  const body = await readKnownFields(exchange, ['right', 'days', 'uses']);
  const days = ownJsonField(body, 'days') ?? daysDefault;
  if (typeof days !== 'number' || days <= 0 || days > limits.sharedInvitationDaysMax)
    throw failure('bad_request', `\`days\` must be more than 0, and at most ${limits.sharedInvitationDaysMax}.`);
  const uses = readIntegerParameter(requestParameterReaderOfJson(body), 'uses', { max: limits.sharedPeopleMax }) ?? 1;
  const request = { id, right: rightIn(body, grantableRights), days, uses };
  const invitation = await sharingOf(exchange).changes.invite(database.name, senderOf(exchange), request);
  sendJsonResponse(exchange, 201, { ok: true, ...invitation });
}

export async function handleRevokeInvitation(exchange: HttpExchange, database: Database): Promise<void> {
  await sharingOf(exchange).changes.withdraw(database.name, senderOf(exchange), invitationId(exchange));
  sendJsonResponse(exchange, 200, { ok: true });
}

export async function handleAcceptInvitation(exchange: HttpExchange, database: Database): Promise<void> {
  const secret = ownJsonField(await readKnownFields(exchange, ['secret']), 'secret');
  if (typeof secret !== 'string') throw failure('bad_request', '`secret` must be a text.');
  const right = await sharingOf(exchange).changes.join(database.name, senderOf(exchange), secret);
  sendJsonResponse(exchange, 200, { ok: true, right });
}

export async function handleSetDatabaseTitle(exchange: HttpExchange, database: Database): Promise<void> {
  const body = await readKnownFields(exchange, ['title', 'initial']);
  const isInitial = ownJsonField(body, 'initial') ?? false;
  if (typeof isInitial !== 'boolean') throw failure('bad_request', '`initial` must be true or false.');
  const change = { title: ownJsonField(body, 'title'), isInitial };
  const title = await sharingOf(exchange).changes.setTitle(database.name, senderOf(exchange), change);
  sendJsonResponse(exchange, 200, { ok: true, title });
}

/** A misspelt `uses` or `days` would give more than its sender meant, so unknown fields are refused. */
async function readKnownFields(exchange: HttpExchange, known: readonly string[]): Promise<JsonObject> {
  requireJsonContentType(exchange);
  const body = await readForwardableBody(exchange, bodyLimits);
  const unknown = Object.keys(body).find((name) => !known.includes(name));
  if (unknown !== undefined) throw failure('bad_request', formatUnknownNameMessage('field', unknown, known));
  return body;
}

function rightIn<Right extends string>(body: JsonObject, allowed: readonly Right[]): Right {
  const right = readEnumParameter(requestParameterReaderOfJson(body), 'right', allowed);
  if (right === undefined) throw failure('bad_request', `\`right\` must be one of ${allowed.join(', ')}.`);
  return right;
}

function invitationId(exchange: HttpExchange): string {
  const what = 'the SHA-256 of the secret, as 64 hex digits in lower case';
  const id = lastSegment(exchange, what);
  if (!/^[0-9a-f]{64}$/.test(id)) throw failure('bad_request', `The path must end with ${what}.`);
  return id;
}

function lastSegment({ segments: [, , last, ...more] }: HttpExchange, what: string): string {
  if (!last || more.length > 0) throw failure('bad_request', `The path must end with ${what}.`);
  return last;
}

// --- one person

export async function handleListSharedDatabases(exchange: HttpExchange): Promise<void> {
  const { cluster } = exchange.services;
  const sharing = sharingOf(exchange);
  const name = personOf(exchange);
  if (cluster?.hasDocuments() === false && (await forwardAdminRequestIfNotLeader(exchange, 'always'))) return;
  const isCaughtUp = await tryClusterReadBarrier(exchange);
  const run = isCaughtUp ? await sharing.presentRun() : undefined;
  // A restore brings the templates last. They are read first, so that a list with a template has all its databases.
  const templates = await sharing.templateNames();
  const isForAdmin = exchange.principal.isAdmin && exchange.query.has('name');
  const list = isForAdmin
    ? await listUserRightsPerDatabase(exchange, name)
    : { databases: sharing.databasesOf(exchange.principal) };
  const current = isCaughtUp && sharing.knowsAll;
  sendJsonResponse(exchange, 200, { current, ...(current && listPositionOf(exchange, run)), templates, ...list });
}

/** `mark` is the name of the list's position in the HTTP API. */
function listPositionOf(exchange: HttpExchange, run: string | undefined): object | undefined {
  const { principal, query, services } = exchange;
  const { cluster, databases } = services;
  if (cluster === undefined || !databases.has(templatesDatabaseName)) return undefined;
  const sharing = sharingOf(exchange);
  const instance = databaseInstanceStartTime(exchange, databases.get(templatesDatabaseName));
  const history = { ...cluster.status(), instance };
  const [mark, seenRun, missing] = [query.get('mark'), query.get('run'), query.get('missing')];
  const seen = mark ? parseSharedDatabasesCursor(mark) : undefined;
  const isRewound = (seen && wasClusterRolledBack(history, seen)) || (seenRun && sharing.isRunLost(seenRun));
  return {
    mark: formatSharedDatabasesCursor(history),
    run,
    ...(isRewound && { rewound: true }),
    ...(missing && { deleted_by_admin: sharing.wasDeletedByAdmin(missing, principal, seen?.commit ?? 0) }),
  };
}

export async function handleLeaveSharedDatabases(exchange: HttpExchange): Promise<void> {
  const name = personOf(exchange);
  if (await forwardAdminRequestIfNotLeader(exchange, 'as_configured')) return;
  await sharingOf(exchange).changes.leaveAll(name, senderOf(exchange));
  sendJsonResponse(exchange, 200, { ok: true });
}

/** @throws TercetError `unauthorized` */
function personOf({ principal, query }: HttpExchange): string {
  const name = query.get('name') ?? principal.name;
  if (name === undefined) throw failure('unauthorized', 'Sign in to use shared databases.');
  if (name !== principal.name) requireServerAdmin(principal);
  return name;
}

function senderOf({ audit, principal }: HttpExchange): SharingPrincipal {
  return { ...principal, audit };
}

function sharingOf({ services }: HttpExchange): DatabaseSharingServices {
  if (services.sharing === undefined) throw failure('not_implemented');
  return services.sharing;
}
