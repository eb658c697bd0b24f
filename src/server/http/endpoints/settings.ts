/** HTTP handlers (routes.ts) of a database's settings and maintenance: `_security`, limits, compaction and purge. */

import { limits } from '../../../core/config/config.ts';
import { usesLogReplication } from '../../../core/config/strategies.ts';
import { type JsonObject, keysInSourceOrder } from '../../../core/document/json/json-values.ts';
import { stringifyLosslessJson } from '../../../core/document/json/lossless-json.ts';
import { failure, TercetError } from '../../../core/errors/errors.ts';
import { findMostSimilarName } from '../../../core/errors/nearest-name.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { ReplicatedPurge, SecurityObject } from '../../../storage/database/model.ts';
import { countPurgedDocuments } from '../../../storage/database/writing/purge.ts';
import {
  effectiveDatabaseRight,
  isAccessRightAtLeast,
  isPublicDatabase,
  requireDatabaseAdmin,
} from '../../access/database-security.ts';
import { parseRevisionParameter } from '../../operations/incoming-document.ts';
import { ownJsonField, requireJsonObject } from '../../operations/json-arguments.ts';
import { fetchMissingRevisions } from '../../operations/roaming.ts';
import { checkUserRecordSize, limitSystemDocumentSize } from '../../operations/system-document-size.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readJsonBody, readJsonObjectBody, readOptionalJsonBody } from '../exchange/request-body.ts';
import { sendBytesResponse, sendJsonResponse } from '../exchange/respond.ts';
import { startStreamedResponse } from '../exchange/streamed-response.ts';
import { requireDatabaseAccessLevel } from '../request/access-control.ts';
import { databaseInstanceStartTime } from '../request/database-instance.ts';
import { isOfMovingReplica } from '../request/moving-replica.ts';
import { listIndexDefinitionsInUse } from '../views/design-views.ts';
import { forwardAdminRequestIfNotLeader, tryClusterReadBarrier } from './leader-requests.ts';

/** Only managers see invitations. With the digest of a weak secret, a reader could guess it without asking a node. */
export async function handleGetSecurity(exchange: HttpExchange, database: Database): Promise<void> {
  const { cluster, databases, sharing } = exchange.services;
  // An admin who writes an old `_security` back would undo a removal. Without a leader no write succeeds, so the answer does not
  // wait for one. The reads of a single-leader database have caught up already.
  const mayWriteBack =
    exchange.principal.isAdmin &&
    cluster?.status().leader !== undefined &&
    !usesLogReplication(databases.replication(database.name));
  // Managers edit the `_security` of a shared database. The name decides, because a node that is behind may not know yet that it is shared.
  if (mayWriteBack || sharing?.hasSharedForm(database.name) === true) {
    await tryClusterReadBarrier(exchange);
    requireDatabaseAccessLevel(exchange, database, 'list');
  }
  const security = database.security();
  const { tercet_invitations: _, ...others } = security;
  const visible = isAccessRightAtLeast(effectiveDatabaseRight(exchange.principal, security), 'manage')
    ? security
    : others;
  sendBytesResponse(exchange, 200, 'application/json', Buffer.from(`${stringifyLosslessJson(visible)}\n`));
}

export async function handleSetSecurity(exchange: HttpExchange, database: Database): Promise<void> {
  const body = await readJsonObjectBody(exchange);
  limitSystemDocumentSize(exchange, body, keysInSourceOrder);
  const security = parseSecurity(body);
  const bytesOf = (object: SecurityObject) => Buffer.byteLength(stringifyLosslessJson(object));
  checkUserRecordSize(exchange, database, { before: bytesOf(database.security()), bytes: bytesOf(security) });
  // The change before this one may take the sender's right away.
  const next = (latest: SecurityObject) => {
    requireDatabaseAdmin(exchange.principal, latest);
    return security;
  };
  await (exchange.services.sharing?.changes.changeSecurity(database, next, exchange.audit) ??
    database.setSecurity(security));
  // No list of misspellings is complete, and an app may keep fields of its own here.
  const fields = Object.keys(security).filter((name) => name !== 'tercet_restoring');
  if (isPublicDatabase(security) && fields.length + Object.keys(security.members).length > 4)
    exchange.services.warn?.(
      { database: database.name },
      'a _security has unknown fields and no members, so the database is open to everybody',
    );
  sendJsonResponse(exchange, 200, { ok: true });
}

/**
 * Missing groups and lists are empty; unknown fields stay as they are. `readers`, CouchDB's older name of `members`, counts if
 * there are no `members`. @throws TercetError `bad_request`
 */
function parseSecurity(object: JsonObject): SecurityObject {
  const { readers: _readers, ...rest } = object;
  const nameOfMembers = ownJsonField(object, 'members') === undefined ? 'readers' : 'members';
  const addedGroups = ['tercet_readers', 'tercet_managers'].filter((name) => Object.hasOwn(object, name));
  const security = {
    ...rest,
    admins: parseGroup(object, 'admins'),
    members: parseGroup(object, nameOfMembers),
    ...Object.fromEntries(addedGroups.map((name) => [name, parseGroup(object, name)])),
  };
  if (isPublicDatabase(security)) {
    const added = addedGroups.find((name) => namesSomebody(ownJsonField(object, name)));
    if (added !== undefined) {
      const advice = 'Give it members, for example {"roles": ["_admin"]}.';
      throw failure('bad_request', `This has "${added}", but would open the database to everybody. ${advice}`);
    }
    refuseMisspelt(rest, ['members']);
    refuseMisspelt(security.members, ['names', 'roles']);
  }
  return security;
}

/** `{"member": {"names": ["anna"]}}` names no member, and would open the database that it is meant to close. */
function refuseMisspelt(object: object, known: readonly string[]): void {
  for (const name of Object.keys(object).slice(0, 100)) {
    const meant = name.length < 10 && !known.includes(name) && findMostSimilarName(name.toLowerCase(), known, 2);
    if (!meant || !namesSomebody(Reflect.get(object, name))) continue;
    const reason = `This would open the database to everybody. It has "${name}": did you mean "${meant}"?`;
    throw failure('bad_request', reason);
  }
}

function namesSomebody(value: unknown): boolean {
  const { names, roles } = Object(value);
  return [value, names, roles].some((list) => Array.isArray(list) && typeof list[0] === 'string');
}

function parseGroup(security: JsonObject, name: string): SecurityObject['admins'] {
  const value = ownJsonField(security, name);
  // PHP writes an empty object as an empty list.
  if (value === undefined || (Array.isArray(value) && value.length === 0)) return { names: [], roles: [] };
  const group = requireJsonObject(value, `${name} must be a JSON object`);
  return { ...group, names: parseList(group, 'names'), roles: parseList(group, 'roles') };
}

function parseList(group: JsonObject, name: 'names' | 'roles'): readonly string[] {
  const value = ownJsonField(group, name) ?? [];
  if (!Array.isArray(value) || !value.every((item) => typeof item === 'string')) {
    throw failure('bad_request', `${name} must be a JSON list of strings`);
  }
  return value;
}

export function handleGetRevsLimit(exchange: HttpExchange, database: Database): void {
  sendJsonResponse(exchange, 200, database.revisionsLimit());
}

export async function handleSetRevsLimit(exchange: HttpExchange, database: Database): Promise<void> {
  const limit = asLimit(await readJsonBody(exchange), limits.revisionsLimitMax);
  exchange.requested = { revs_limit: limit };
  await database.setRevisionsLimit(limit);
  const isAlone = (exchange.services.cluster?.status().members.length ?? 1) === 1;
  if (isAlone || limit <= limits.clusterRevisionsMax) return sendJsonResponse(exchange, 200, { ok: true });
  // The setting is neither refused nor lowered: it harms only where a history really grows so long.
  const reason = `The limit is set. A document with more than ${limits.clusterRevisionsMax} revisions is slow to write, and can cost the cluster its leader.`;
  sendJsonResponse(exchange, 200, { ok: true, reason });
}

export function handleGetPurgedInfosLimit(exchange: HttpExchange, database: Database): void {
  sendJsonResponse(exchange, 200, database.purgedInfosLimit());
}

export async function handleSetPurgedInfosLimit(exchange: HttpExchange, database: Database): Promise<void> {
  const limit = asLimit(await readJsonBody(exchange), Number.MAX_SAFE_INTEGER);
  exchange.requested = { purged_infos_limit: limit };
  await database.setPurgedInfosLimit(limit);
  sendJsonResponse(exchange, 200, { ok: true });
}

function asLimit(value: unknown, max: number): number {
  if (typeof value !== 'number' || !Number.isInteger(value) || value < 1 || value > max) {
    throw failure('bad_request', `The limit must be a whole number from 1 to ${max}.`);
  }
  return value;
}

/** All replicas compact; those that are away do it when they are back. */
export async function handleCompact(exchange: HttpExchange, database: Database): Promise<void> {
  const design = exchange.segments[2];
  if (design === undefined) return compactDatabase(exchange, database);
  await readOptionalJsonBody(exchange);
  // With a design document's name the request asks to compact its views, which have nothing to compact.
  if (database.read(`_design/${design}`).kind !== 'found') throw failure('not_found', 'missing');
  sendJsonResponse(exchange, 202, { ok: true });
}

async function compactDatabase(exchange: HttpExchange, database: Database): Promise<void> {
  const { cluster, node } = exchange.services;
  if (cluster?.isInCatalog(database.name) === true) {
    try {
      if (await forwardAdminRequestIfNotLeader(exchange, 'always')) return;
    } catch (error) {
      if (!(error instanceof TercetError) || error.code !== 'no_leader') throw error;
      await readOptionalJsonBody(exchange);
      database.compact();
      const reason = `There is no leader, so only the replica on ${node.name} is compacted. Try again later for the others.`;
      return sendJsonResponse(exchange, 202, { ok: true, reason });
    }
  }
  await readOptionalJsonBody(exchange);
  await database.compactAll();
  sendJsonResponse(exchange, 202, { ok: true });
}

/** Deletes indexes that no design document uses. */
export async function handleViewCleanup(exchange: HttpExchange, database: Database): Promise<void> {
  await readOptionalJsonBody(exchange);
  await exchange.services.indexes?.cleanUp(
    database,
    await listIndexDefinitionsInUse(exchange.services.sharing, database),
  );
  sendJsonResponse(exchange, 202, { ok: true });
}

export async function handleEnsureFullCommit(exchange: HttpExchange, database: Database): Promise<void> {
  await readOptionalJsonBody(exchange);
  await database.ensureFullCommit();
  sendJsonResponse(exchange, 201, { ok: true, instance_start_time: databaseInstanceStartTime(exchange, database) });
}

export async function handlePurge(exchange: HttpExchange, database: Database): Promise<void> {
  if (isOfMovingReplica(exchange)) {
    await database.insertPurges((await readJsonBody(exchange)) as readonly ReplicatedPurge[], exchange.writeOptions);
    return sendJsonResponse(exchange, 201, { ok: true });
  }
  const request = parseRevisionsByDocumentId(await readJsonObjectBody(exchange), limits.purgedRevisionsMax);
  // An id may name the person who is being erased.
  exchange.requested = { documents: request.size };
  // The client may have read the revisions at another node.
  await fetchMissingRevisions(exchange, database, request);
  const { purged, purgeSequence } = await database.purge(request, exchange.writeOptions);
  exchange.requested = { documents: countPurgedDocuments(purged) };
  // Object.fromEntries defines own properties, so an id `__proto__` is handled like any other.
  sendJsonResponse(exchange, 201, { purge_seq: purgeSequence, purged: Object.fromEntries(purged) });
}

export async function handleGetPurgedInfos(exchange: HttpExchange, database: Database): Promise<void> {
  const stream = startStreamedResponse(exchange);
  if (stream === undefined) return;
  stream.text('{"purged_infos":[');
  let separator = '\n';
  for await (const records of database.purgeRecords()) {
    for (const { id, revisions } of records) {
      stream.text(`${separator}${JSON.stringify({ id, revs: revisions })}`);
      separator = ',\n';
      if (stream.isFull) await stream.flush();
    }
  }
  stream.text('\n]}\n');
  stream.end();
}

/**
 * `{"id": ["1-a", …], …}`.
 * @param countMax ids and revisions together
 * @throws TercetError `bad_request`, `too_large`
 */
export function parseRevisionsByDocumentId(object: JsonObject, countMax: number): Map<string, readonly string[]> {
  const lists = new Map<string, readonly string[]>();
  let count = 0;
  for (const [id, revisions] of Object.entries(object)) {
    if (!Array.isArray(revisions) || !revisions.every((revision) => typeof revision === 'string')) {
      throw failure('bad_request', `The revisions of ${JSON.stringify(id)} must be a JSON list of strings.`);
    }
    count += 1 + revisions.length;
    if (count > countMax) throw failure('too_large', `The request names more than ${countMax} revisions.`);
    for (const revision of revisions) parseRevisionParameter(revision);
    lists.set(id, revisions);
  }
  return lists;
}
