/** HTTP handlers (routes.ts) that create, describe and delete a database, and read or set its replication settings. */

import { isDeepStrictEqual } from 'node:util';
import { usesLogReplication, usesPullReplication } from '../../../core/config/strategies.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { databaseNotFoundError, failure, TercetError } from '../../../core/errors/errors.ts';
import { Semaphore } from '../../../core/runtime/semaphore.ts';
import type { ReplicaOwnerReplacement } from '../../../replication/services/node-services.ts';
import type { Database } from '../../../storage/database/database.ts';
import { templatesDatabaseName } from '../../../storage/database/databases.ts';
import type { ReplicationStrategyChoice } from '../../../storage/database/model.ts';
import { defaultReplicationStrategy } from '../../../storage/database/replication-default.ts';
import { databaseSettingsFromResolver } from '../../../storage/database/settings.ts';
import { isAccessRightAtLeast, listGrantedRights, requireServerAdmin } from '../../access/database-security.ts';
import { ownJsonField, requireJsonObject } from '../../operations/json-arguments.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { bufferRawBody, hasRequestBody } from '../exchange/request-body.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { requestParameterReaderOfJson, requestParameterReaderOfQuery } from '../input/parameter-source.ts';
import type { QueryParameters } from '../input/query-parameters.ts';
import {
  hasStrategySettings,
  parseReplicationSettings,
  rejectOtherStrategySettings,
  rejectUnknownReplicationSettings,
  strategyAndResolverToJson,
  withInheritedResolver,
} from '../input/replication-parameters.ts';
import { proxyPathPrefixOf } from '../request/browser-guard.ts';
import { databaseInstanceStartTime } from '../request/database-instance.ts';
import { leaderlessReplicaStatusToJson } from './anti-entropy.ts';
import { forwardAdminRequestIfNotLeader, readForwardableBody } from './leader-requests.ts';
import { handleBeginStrategySwitch, strategySwitchStatusToJson } from './switching.ts';

const settingsBodyLimits = { bytesMax: 65_536, depthMax: 8 };
const settingsLocks = new WeakMap<Database, Semaphore>();

export async function handleCreateDatabase(exchange: HttpExchange): Promise<void> {
  const { cluster, databases, sharing } = exchange.services;
  const name = exchange.segments[0] as string;
  refuseMisnamedShared(exchange, name);
  if (isForSharing(exchange, name)) return createFromTemplate(exchange, name);
  checkShards(exchange.query);
  const { choice: wanted, fields, parameters, resolver } = await readRequestedReplication(exchange);
  if (name === templatesDatabaseName && !usesLogReplication(wanted))
    throw failure('bad_request', `${templatesDatabaseName} must be a single-leader database.`);
  if (cluster !== undefined) {
    if (await forwardAdminRequestIfNotLeader(exchange, 'as_configured')) return;
    // An admin's app names no strategy, and gets a database as everybody does. A restore names one.
    const isOwn = parameters.read('strategy') === undefined && sharing?.isMadeBy(name, exchange.principal) === true;
    if (isOwn && sharing.mayBeShared(name)) return createFromTemplate(exchange, name);
    if (fields && !cluster.isInCatalog(name)) await cluster.requireFieldRuleSupport();
    if (!cluster.isInCatalog(name)) await cluster.requireResolverSupport({ choice: wanted, fields, resolver });
    // A client that repeats this request after a failure finds the database, and would go on without the rules.
    const isWhole = resolver !== undefined && (fields || cluster.doAllMembersRunAtLeast('0.5.0'));
    await cluster.createDatabase(name, wanted, isWhole ? databaseSettingsFromResolver(resolver, fields) : undefined);
  } else if (usesPullReplication(wanted)) await databases.create(name);
  else
    throw failure(
      'not_implemented',
      `The ${wanted.strategy} strategy is not offered here; databases are multi-leader.`,
    );
  // An older node may ignore the settings of a creation.
  if (resolver !== undefined)
    await databases.get(name).setResolver(resolver, fields).catch(rethrowAsHalfDone('created'));
  // A node that joined while `_users` was deleted has kept no settings, so the log brings them again.
  const { settings } = exchange.services;
  if (name === '_users' && settings !== undefined && settings.sections().size > 0) await settings.write([]);
  sendCreated(exchange, name);
}

/** The rule is a second entry in the log. Its refusal would tell the client and the audit log that the first one was refused too. */
function rethrowAsHalfDone(done: 'created' | 'changed') {
  return (cause: unknown): never => {
    if (!(cause instanceof TercetError)) throw cause;
    const reason = `The database was ${done}, but may lack its rule for conflicts (${cause.error}). Set the rule with PUT /{db}/_replication.`;
    throw failure('write_outcome_unknown', reason);
  };
}

/** Tells a person who means a template how its databases are named. @throws TercetError `unauthorized` */
function refuseMisnamedShared({ principal, services: { sharing } }: HttpExchange, name: string): void {
  if (principal.isAdmin || principal.name === undefined || sharing?.hasSharedForm(name) !== false) return;
  const prefix = sharing.prefixMeantBy(name, principal.name);
  if (prefix === undefined) return;
  const remedy = `Your databases of this template are named ${prefix}{id}, as newDatabase() does it.`;
  throw failure('unauthorized', `You are not a server admin. ${remedy}`, { subcode: 'not_admin' });
}

/** True for a user who names a shared database, false for a server admin. @throws `unauthorized` for all others */
function isForSharing({ principal, services }: HttpExchange, name: string): boolean {
  if (principal.isAdmin) return false;
  if (principal.name === undefined || services.sharing?.hasSharedForm(name) !== true) requireServerAdmin(principal);
  return true;
}

async function createFromTemplate(exchange: HttpExchange, name: string): Promise<void> {
  if (await forwardAdminRequestIfNotLeader(exchange, 'as_configured')) return;
  await exchange.services.sharing?.changes.create(name, exchange.principal);
  sendCreated(exchange, name);
}

function sendCreated(exchange: HttpExchange, name: string): void {
  const location = `${proxyPathPrefixOf(exchange) ?? ''}/${encodeURIComponent(name)}`;
  sendJsonResponse(exchange, 201, { ok: true }, ['Location', location]);
}

/**
 * Checks CouchDB's parameters for shards and copies. Databases have no shards here, so valid values change nothing.
 * @throws TercetError `bad_request`
 */
function checkShards(query: QueryParameters): void {
  for (const name of ['q', 'n']) {
    if (/^0*[1-9]\d*$/.test(query.get(name) ?? '1')) continue;
    throw failure('bad_request', `The \`${name}\` value should be a positive integer.`);
  }
  if (!/^[^:,]+:[1-9]\d*(?:,[^:,]+:[1-9]\d*)*$/.test(query.get('placement') ?? 'zone:1'))
    throw failure('bad_request', 'The `placement` value should be in a format `zone:n`.');
  if (!['true', 'false'].includes(query.get('partitioned') ?? 'false'))
    throw failure('bad_request', 'Invalid `partitioned` parameter');
  if ((query.get('engine') ?? 'couch') !== 'couch') throw failure('bad_request', 'invalid_engine_extension');
}

/** From the query, or from `{"replication": {"strategy": …}}`. @throws TercetError `not_implemented`, `bad_request` */
async function readRequestedReplication(exchange: HttpExchange) {
  const { query, services, request } = exchange;
  const inQuery = query.get('strategy');
  const defaultStrategy = services.cluster === undefined ? 'multi-leader' : defaultReplicationStrategy.strategy;
  if (inQuery !== undefined || services.cluster === undefined || !hasRequestBody(request)) {
    // This form ignores a body, whatever it is. But a database without its rules would count wrongly.
    if (hasRequestBody(request) && (await bufferRawBody(exchange, settingsBodyLimits.bytesMax)).includes('"fields"'))
      throw failure(
        'bad_request',
        'The settings of this request are read from its query, so `fields` in its body would be lost.',
      );
    const parameters = requestParameterReaderOfQuery(query);
    const wanted = parseReplicationSettings(parameters, { nodes: nodesOf(exchange), defaultStrategy });
    rejectOtherStrategySettings(query, wanted.choice);
    return { parameters, ...wanted };
  }
  const body = await readForwardableBody(exchange, settingsBodyLimits);
  if (ownJsonField(body, 'fields') !== undefined)
    throw failure('bad_request', '`fields` belongs inside `replication`: {"replication": {"fields": …}}.');
  const replication = requireJsonObject(
    ownJsonField(body, 'replication') ?? {},
    '`replication` must be a JSON object.',
  );
  const parameters = requestParameterReaderOfJson(replication);
  const wanted = parseReplicationSettings(parameters, { nodes: nodesOf(exchange), defaultStrategy });
  rejectUnknownReplicationSettings(replication, wanted.choice);
  return { parameters, ...wanted };
}

/** How many nodes can hold a database. */
function nodesOf({ services }: HttpExchange): number {
  return services.cluster?.ownersMax() ?? services.node.peers.length + 1;
}

export async function handleDeleteDatabase(exchange: HttpExchange): Promise<void> {
  const name = exchange.segments[0] as string;
  const isByManager = isForSharing(exchange, name);
  // CouchDB refuses this, because it is nearly always a DELETE of a document whose id got lost.
  if (exchange.query.has('rev')) {
    throw failure(
      'bad_request',
      'You tried to DELETE a database with a ?rev= parameter. Did you mean to DELETE a document instead?',
    );
  }
  const { cluster, databases, sharing } = exchange.services;
  if (isByManager && !databases.has(name)) throw databaseNotFoundError();
  if (isByManager || sharing?.isSharedOrUnreadable(name)) await sharing?.changes.delete(name, exchange.principal);
  else if (cluster?.isInCatalog(name) === true) await cluster.deleteDatabase(name);
  else await databases.delete(name);
  sendJsonResponse(exchange, 200, { ok: true });
}

export async function handleGetDatabaseInfo(exchange: HttpExchange, database: Database): Promise<void> {
  sendJsonResponse(exchange, 200, await databaseInfoToJson(exchange, database));
}

export async function databaseInfoToJson(exchange: HttpExchange, database: Database): Promise<object> {
  const info = await database.info();
  return {
    db_name: info.name,
    owner: databaseOwnerUserOf(exchange, info.name),
    title: exchange.services.sharing?.titleOf(info.name),
    doc_count: info.documentCount,
    doc_del_count: info.deletedDocumentCount,
    ...(info.openConflicts !== undefined && { open_conflicts: info.openConflicts }),
    update_seq: info.updateSequence,
    purge_seq: info.purgeSequence,
    instance_start_time: databaseInstanceStartTime(exchange, database),
    compact_running: info.compactRunning,
    disk_format_version: 8,
    sizes: { file: info.fileBytes, active: info.activeBytes, external: info.externalBytes },
    props: {},
    cluster: copiesOf(exchange.services.databases.replication(info.name)),
    ...(exchange.services.cluster && { replication: databaseReplicationSettingsToJson(exchange, database) }),
  };
}

/** The user of a private database. For a shared one it is the earliest manager, who is its maker until the maker gives that up. */
export function databaseOwnerUserOf({ services }: HttpExchange, name: string): string | undefined {
  if (services.sharing?.templateOf(name) === undefined) return services.userDatabases?.ownerOf(name);
  const people = listGrantedRights(services.databases.get(name).applySettings().security, 'names');
  return [...people].find(([, right]) => isAccessRightAtLeast(right, 'manage'))?.[0];
}

/** Copies and quorums under CouchDB's names. */
function copiesOf(replication: ReplicationStrategyChoice): object {
  const { n, r, w } = replication.settings ?? { n: 1, r: 1, w: 1 };
  return { q: 1, n, w, r };
}

export async function handleGetReplicationSettings(exchange: HttpExchange, database: Database): Promise<void> {
  const { leaderless } = exchange.services;
  const settings = {
    ...databaseReplicationSettingsToJson(exchange, database),
    ...(await strategySwitchStatusToJson(exchange, database)),
  };
  const replicas = leaderless?.replicasOf(database.name) ?? [];
  if (leaderless === undefined || replicas.length === 0) return sendJsonResponse(exchange, 200, settings);
  const readinessByNode = await leaderless.readinessOfOwners(database.name);
  const rows = replicas.map((status) => leaderlessReplicaStatusToJson(status, readinessByNode.get(status.node)));
  sendJsonResponse(exchange, 200, { ...settings, replicas: rows });
}

/** The settings in the form that creates a database with them. */
export function databaseReplicationSettingsToJson(
  { services: { databases } }: HttpExchange,
  database: Database,
): object {
  return strategyAndResolverToJson(databases.replication(database.name), database.resolver(), database.fieldRules());
}

/** Changes the settings that the body names; all others stay. Another strategy or another `n` begins a switch. */
export async function handleSetReplicationSettings(exchange: HttpExchange, database: Database): Promise<void> {
  const body = await readForwardableBody(exchange, settingsBodyLimits);
  const { databases } = exchange.services;
  for (;;) {
    // A change of owners may take long, and writes no rule for conflicts.
    const unlock = ownJsonField(body, 'owners') === undefined ? await lockSettings(database) : undefined;
    const basis = databases.replication(database.name);
    try {
      return await changeReplication(exchange, database, body);
    } catch (error) {
      // If another change came first, the request applies to its result.
      const isConflict = error instanceof TercetError && error.code === 'conflict';
      if (!isConflict || databases.replication(database.name) === basis) throw error;
    } finally {
      unlock?.();
    }
  }
}

/** A change writes the resolver and `fields` together, so it must read them after the change before it. */
function lockSettings(database: Database): Promise<() => void> {
  if (!settingsLocks.has(database)) settingsLocks.set(database, new Semaphore(1));
  return settingsLocks.get(database)!.acquire(1);
}

async function changeReplication(exchange: HttpExchange, database: Database, body: JsonObject): Promise<void> {
  const { cluster, databases } = exchange.services;
  const { name } = database;
  const { dry_run: isDryRun = false, ...named } = body;
  if (typeof isDryRun !== 'boolean') throw failure('bad_request', '`dry_run` must be true or false.');
  const present = databases.replication(name);
  if (present.switching !== undefined && !isDryRun)
    throw failure('conflict', `The database is being switched to ${present.switching.to.strategy} already.`);
  if (ownJsonField(body, 'owners') !== undefined) return replaceOwner(exchange, name, present, body);
  const wanted = withInheritedResolver(named, present, database, cluster?.doAllMembersRunAtLeast('0.6.0') ?? true);
  const presentFields = database.fieldRules();
  const { choice, fields, resolver } = parseReplicationSettings(requestParameterReaderOfJson(wanted), {
    nodes: nodesOf(exchange),
    defaultStrategy: present.strategy,
    present,
    presentFields,
  });
  rejectUnknownReplicationSettings(wanted, choice);
  const isSwitch = choice.strategy !== present.strategy || choice.settings?.n !== present.settings?.n;
  if (isDryRun && !isSwitch)
    throw failure('bad_request', '`dry_run` is for another strategy or another `n`; other settings change at once.');
  // An older node would miss the rules of a switch.
  if (isSwitch ? fields !== undefined : fields && fields !== presentFields) await cluster?.requireFieldRuleSupport();
  await cluster?.requireResolverSupport({ choice, fields, resolver });
  if (databases.replication(name) !== present)
    throw failure('conflict', 'The replication of the database was changed meanwhile: try again.');
  if (isSwitch)
    return handleBeginStrategySwitch(exchange, database, {
      to: choice,
      resolver: resolver ?? 'keep',
      fields,
      isDryRun,
    });
  if (cluster?.isInCatalog(name) === true && hasStrategySettings(choice)) await cluster.setReplication(name, choice);
  const changesRule = fields !== presentFields || (resolver !== undefined && 'resolver' in named);
  if (changesRule) {
    const isAlone = isDeepStrictEqual([choice.ack, choice.settings], [present.ack, present.settings]);
    await database.setResolver(resolver ?? 'keep', fields).catch(isAlone ? undefined : rethrowAsHalfDone('changed'));
  }
  sendJsonResponse(exchange, 200, { ok: true });
}

/** Replaces one owner in the list. A list equal to the present one changes nothing. */
async function replaceOwner(
  exchange: HttpExchange,
  name: string,
  present: ReplicationStrategyChoice,
  wanted: JsonObject,
): Promise<void> {
  const { cluster, leaderless } = exchange.services;
  const owners = present.owners?.map(({ node }) => node);
  if (owners === undefined || cluster === undefined || leaderless === undefined) {
    throw failure('bad_request', 'Only a leaderless database of a cluster has owners that can be replaced.');
  }
  const more = addedOwnerOf(owners, wanted);
  if (more !== undefined) {
    await exchange.services.owners?.add(name, more);
    return sendJsonResponse(exchange, 200, { ok: true });
  }
  const change = ownerReplacementOf(owners, wanted);
  if (change !== undefined) {
    await cluster.replaceOwner(name, change, () => leaderless.confirmRemoved(name, change));
  }
  sendJsonResponse(exchange, 200, { ok: true });
}

/** The one node that the list names in addition to all present owners. Undefined: the list is not of that form. */
function addedOwnerOf(owners: readonly string[], wanted: JsonObject): string | undefined {
  const list = ownJsonField(wanted, 'owners');
  if (!Array.isArray(list) || list.length !== owners.length + 1 || Object.keys(wanted).length > 1) return undefined;
  const others = list.filter((node) => !owners.includes(node));
  return others.length === 1 && typeof others[0] === 'string' ? others[0] : undefined;
}

/** @throws TercetError `bad_request` */
function ownerReplacementOf(owners: readonly string[], wanted: JsonObject): ReplicaOwnerReplacement | undefined {
  if (Object.keys(wanted).length > 1) throw failure('bad_request', '`owners` is changed by itself.');
  const list = ownJsonField(wanted, 'owners');
  const named = Array.isArray(list) ? list.filter((node) => typeof node === 'string') : [];
  if (new Set(named).size !== owners.length || !Array.isArray(list) || list.length !== owners.length) {
    throw failure('bad_request', `\`owners\` is a list of ${owners.length} names of nodes.`);
  }
  const [node, ...others] = owners.filter((owner) => !named.includes(owner));
  const [by] = named.filter((owner) => !owners.includes(owner));
  if (others.length > 0) throw failure('bad_request', 'One owner is replaced at a time.');
  return node === undefined || by === undefined ? undefined : { node, by };
}
