/**
 * Shared databases: `/{db}/_people`, `/{db}/_invitations`, `/{db}/_join` and `/_shared`. A change arrives here on the cluster's leader,
 * which checks the sender's right against the latest `_security`.
 */

import { includes, isPublic, requireAdmin, rightOf, rightsIn } from '../../access/database-security.ts';
import { limits } from '../../config/config.ts';
import type { Database } from '../../database/database.ts';
import { isSystemDatabase, templatesDatabase } from '../../database/databases.ts';
import { failure, TercetError } from '../../errors/errors.ts';
import { unknownNameText } from '../../errors/nearest-name.ts';
import type { JsonObject } from '../../services/services.ts';
import { givenRights, type SharingServices } from '../../services/sharing.ts';
import { isRewound, listMark } from '../devices/list-marks.ts';
import { holdBody, requireJsonType } from '../exchange/body.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { sendJson } from '../exchange/respond.ts';
import { asObject, member, parseJson } from '../input/json-guard.ts';
import { objectParameters, oneOf, wholeNumber } from '../input/parameters.ts';
import { goToLeader } from '../request/at-leader.ts';
import { instanceStartTime } from '../request/database-instance.ts';
import { requireDatabaseLevel } from '../request/gate.ts';
import { rightsOfPerson } from './person-rights.ts';

const bodyBytesMax = 4_096;
const daysDefault = 7;

// --- one database

export async function showPeople(exchange: Exchange, database: Database): Promise<void> {
  if (exchange.segments.length > 2) throw failure('not_found', 'missing');
  const sharing = sharingOf(exchange);
  // A manager expects to see his own change, at any node.
  await catchUp(exchange);
  requireDatabaseLevel(exchange, database, 'list');
  const security = database.security();
  const isManager = includes(rightOf(exchange.principal, security), 'manage');
  sendJson(exchange, 200, {
    template: sharing.templateOf(database.name),
    owner: exchange.services.userDatabases?.ownerOf(database.name),
    public: isPublic(security),
    people: [...rightsIn(security, 'names')].map(([name, right]) => ({ name, right })),
    roles: [...rightsIn(security, 'roles')].map(([role, right]) => ({ role, right })),
    invitations: isManager ? sharing.invitationsOf(database) : undefined,
  });
}

export async function setRight(exchange: Exchange, database: Database): Promise<void> {
  const name = lastSegment(exchange, "a person's name");
  const right = rightIn(await readWish(exchange, ['right']), [...givenRights, 'none']);
  if (isSystemDatabase(database.name)) {
    requireAdmin(exchange.principal);
    throw failure('bad_request', 'A system database has rules of its own, and no people.');
  }
  await sharingOf(exchange).changes.setRight(database.name, exchange.principal, { name, right });
  sendJson(exchange, 200, { ok: true });
}

export async function invite(exchange: Exchange, database: Database): Promise<void> {
  const id = invitationId(exchange);
  const body = await readWish(exchange, ['right', 'days', 'uses']);
  const days = member(body, 'days') ?? daysDefault;
  if (typeof days !== 'number' || days <= 0 || days > limits.sharedInvitationDaysMax)
    throw failure('bad_request', `\`days\` must be more than 0, and at most ${limits.sharedInvitationDaysMax}.`);
  const uses = wholeNumber(objectParameters(body), 'uses', { max: limits.sharedPeopleMax }) ?? 1;
  const wish = { id, right: rightIn(body, givenRights), days, uses };
  const invitation = await sharingOf(exchange).changes.invite(database.name, exchange.principal, wish);
  sendJson(exchange, 201, { ok: true, ...invitation });
}

export async function withdraw(exchange: Exchange, database: Database): Promise<void> {
  await sharingOf(exchange).changes.withdraw(database.name, exchange.principal, invitationId(exchange));
  sendJson(exchange, 200, { ok: true });
}

export async function join(exchange: Exchange, database: Database): Promise<void> {
  const secret = member(await readWish(exchange, ['secret']), 'secret');
  if (typeof secret !== 'string') throw failure('bad_request', '`secret` must be a text.');
  const right = await sharingOf(exchange).changes.join(database.name, exchange.principal, secret);
  sendJson(exchange, 200, { ok: true, right });
}

/** A misspelt `uses` or `days` would give more than its sender meant, so unknown members are refused. */
async function readWish(exchange: Exchange, known: readonly string[]): Promise<JsonObject> {
  requireJsonType(exchange);
  const body = asObject(parseJson(await holdBody(exchange, bodyBytesMax), 2));
  const unknown = Object.keys(body).find((name) => !known.includes(name));
  if (unknown !== undefined) throw failure('bad_request', unknownNameText('field', unknown, known));
  return body;
}

function rightIn<Right extends string>(body: JsonObject, allowed: readonly Right[]): Right {
  const right = oneOf(objectParameters(body), 'right', allowed);
  if (right === undefined) throw failure('bad_request', `\`right\` must be one of ${allowed.join(', ')}.`);
  return right;
}

function invitationId(exchange: Exchange): string {
  const what = 'the SHA-256 of the secret, as 64 hex digits in lower case';
  const id = lastSegment(exchange, what);
  if (!/^[0-9a-f]{64}$/.test(id)) throw failure('bad_request', `The path must end with ${what}.`);
  return id;
}

function lastSegment({ segments: [, , last, ...more] }: Exchange, what: string): string {
  if (!last || more.length > 0) throw failure('bad_request', `The path must end with ${what}.`);
  return last;
}

// --- one person

export async function listShared(exchange: Exchange): Promise<void> {
  const { cluster } = exchange.services;
  const sharing = sharingOf(exchange);
  const name = personOf(exchange);
  if (cluster?.hasDocuments() === false && (await goToLeader(exchange, cluster, { policy: 'always' })) === 'answered')
    return;
  const isCaughtUp = await catchUp(exchange);
  // A restore brings the templates last. They are read first, so that a list with a template has all its databases.
  const templates = await sharing.templateNames();
  const isForAdmin = exchange.principal.isAdmin && exchange.query.has('name');
  const list = isForAdmin
    ? await rightsOfPerson(exchange, name)
    : { databases: sharing.databasesOf(exchange.principal) };
  const current = isCaughtUp && sharing.knowsAll;
  sendJson(exchange, 200, { current, ...(current && marksOf(exchange)), templates, ...list });
}

function marksOf(exchange: Exchange): { readonly mark: string; readonly rewound?: true } | undefined {
  const { cluster, databases } = exchange.services;
  if (cluster === undefined || !databases.has(templatesDatabase)) return undefined;
  const instance = instanceStartTime(exchange, databases.get(templatesDatabase));
  const [history, seen] = [{ ...cluster.status(), instance }, exchange.query.get('mark')];
  return { mark: listMark(history), ...(seen && isRewound(history, seen) && { rewound: true }) };
}

export async function leaveShared(exchange: Exchange): Promise<void> {
  const { cluster } = exchange.services;
  const name = personOf(exchange);
  if (cluster !== undefined && (await goToLeader(exchange, cluster)) === 'answered') return;
  await sharingOf(exchange).changes.leaveAll(name, exchange.principal);
  sendJson(exchange, 200, { ok: true });
}

/** @throws TercetError `unauthorized` */
function personOf({ principal, query }: Exchange): string {
  const name = query.get('name') ?? principal.name;
  if (name === undefined) throw failure('unauthorized', 'Sign in to use shared databases.');
  if (name !== principal.name) requireAdmin(principal);
  return name;
}

/** Returns whether the leader has confirmed that this node has all changes. */
export async function catchUp({ services }: Exchange): Promise<boolean> {
  try {
    await services.cluster?.readBarrier();
    return true;
  } catch (cause) {
    if (cause instanceof TercetError && cause.code === 'service_unavailable') return false;
    throw cause;
  }
}

function sharingOf({ services }: Exchange): SharingServices {
  if (services.sharing === undefined) throw failure('not_implemented');
  return services.sharing;
}
