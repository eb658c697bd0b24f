/** `/{db}`: creating, describing and deleting a database, and how it is replicated. */

import { includes, requireAdmin, rightsIn } from '../../access/database-security.ts';
import { isLogged, isPulled, strategyNames } from '../../config/strategies.ts';
import type { Database } from '../../database/database.ts';
import { templatesDatabase } from '../../database/databases.ts';
import type { ReplicationChoice } from '../../database/model.ts';
import { replicationDefault } from '../../database/replication-default.ts';
import { failure, noDatabase, TercetError } from '../../errors/errors.ts';
import type { JsonObject, OwnerReplacement } from '../../services/services.ts';
import { hasBody, holdBody } from '../exchange/body.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { sendJson } from '../exchange/respond.ts';
import { asObject, member, parseJson } from '../input/json-guard.ts';
import { objectParameters, queryParameters } from '../input/parameters.ts';
import type { Query } from '../input/query.ts';
import {
  conflictResolver,
  hasSettings,
  inheritedResolver,
  mustBeKnown,
  mustBeOfStrategy,
  replicationChoice,
  shownWithRule,
} from '../input/replication-parameters.ts';
import { goToLeader } from '../request/at-leader.ts';
import { instanceStartTime } from '../request/database-instance.ts';
import { shownReplica } from './anti-entropy.ts';
import { beginSwitch, shownSwitches } from './switching.ts';

/** A body with replication settings is small. */
const settingsBytesMax = 65_536;
const settingsDepthMax = 8;

export async function createDatabase(exchange: Exchange): Promise<void> {
  const { cluster, databases, sharing } = exchange.services;
  const name = exchange.segments[0] as string;
  refuseWithoutMaker(exchange, name);
  if (isForSharing(exchange, name)) return createFromTemplate(exchange, name);
  checkShards(exchange.query);
  const { parameters, wanted } = await wantedReplication(exchange);
  const resolver = conflictResolver(parameters, wanted);
  if (name === templatesDatabase && !isLogged(wanted))
    throw failure('bad_request', `${templatesDatabase} must be a single-leader database.`);
  if (cluster !== undefined) {
    if ((await goToLeader(exchange, cluster)) === 'answered') return;
    // An admin's app names no strategy, and gets a database as everybody does. A restore names one.
    const isOwn = parameters.read('strategy') === undefined && sharing?.isMadeBy(name, exchange.principal) === true;
    if (isOwn && sharing.mayBeShared(name)) return createFromTemplate(exchange, name);
    await cluster.createDatabase(name, wanted);
  } else if (isPulled(wanted)) await databases.create(name);
  else throw notOffered(wanted.strategy);
  if (resolver !== undefined) await databases.get(name).setResolver(resolver);
  // A node that joined while `_users` was deleted has kept no settings, so the log brings them again.
  const { settings } = exchange.services;
  if (name === '_users' && settings !== undefined && settings.sections().size > 0) await settings.write([]);
  sendCreated(exchange, name);
}

/** Tells a person who means a template how its databases are named. @throws TercetError `unauthorized` */
function refuseWithoutMaker({ principal, services: { sharing } }: Exchange, name: string): void {
  if (principal.isAdmin || principal.name === undefined || sharing?.hasSharedForm(name) !== false) return;
  const prefix = sharing.prefixMeantBy(name, principal.name);
  if (prefix === undefined) return;
  const remedy = `Your databases of this template are named ${prefix}{id}, as newDatabase() does it.`;
  throw failure('unauthorized', `You are not a server admin. ${remedy}`, { subcode: 'not_admin' });
}

/** Whether the sender is no server admin, and may ask nevertheless. @throws TercetError `unauthorized` for all others who are none */
function isForSharing({ principal, services }: Exchange, name: string): boolean {
  if (principal.isAdmin) return false;
  if (principal.name === undefined || services.sharing?.hasSharedForm(name) !== true) requireAdmin(principal);
  return true;
}

async function createFromTemplate(exchange: Exchange, name: string): Promise<void> {
  const { cluster, sharing } = exchange.services;
  if (cluster !== undefined && (await goToLeader(exchange, cluster)) === 'answered') return;
  await sharing?.changes.create(name, exchange.principal);
  sendCreated(exchange, name);
}

function sendCreated(exchange: Exchange, name: string): void {
  sendJson(exchange, 201, { ok: true }, ['Location', `/${encodeURIComponent(name)}`]);
}

/**
 * Checks CouchDB's parameters for shards and copies. Databases have no shards here, so valid values change nothing.
 * @throws TercetError `bad_request`
 */
function checkShards(query: Query): void {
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

/**
 * Reads the strategy from the query, or from a body `{"replication": {"strategy": …}}`. @throws TercetError `not_implemented`,
 * `bad_request`
 */
async function wantedReplication(exchange: Exchange) {
  const { query, services, request } = exchange;
  const inQuery = query.get('strategy');
  const standard = services.cluster === undefined ? 'multi-leader' : replicationDefault.strategy;
  if (inQuery !== undefined || services.cluster === undefined || !hasBody(request)) {
    const parameters = queryParameters(query);
    const wanted = replicationChoice(parameters, { nodes: nodesOf(exchange), standard });
    mustBeOfStrategy(query, wanted);
    return { parameters, wanted };
  }
  const body = asObject(parseJson(await holdBody(exchange, settingsBytesMax), settingsDepthMax));
  const replication = asObject(member(body, 'replication') ?? {}, '`replication` must be a JSON object.');
  const parameters = objectParameters(replication);
  const wanted = replicationChoice(parameters, { nodes: nodesOf(exchange), standard });
  mustBeKnown(replication, wanted);
  return { parameters, wanted };
}

/** How many nodes can hold a database. */
function nodesOf({ services }: Exchange): number {
  return services.cluster?.ownersMax() ?? services.node.peers.length + 1;
}

function notOffered(strategy: string): TercetError {
  return failure('not_implemented', `The ${strategy} strategy is not offered here; databases are multi-leader.`);
}

export async function deleteDatabase(exchange: Exchange): Promise<void> {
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
  if (isByManager && !databases.has(name)) throw noDatabase();
  if (isByManager) await sharing?.changes.delete(name, exchange.principal);
  else if (cluster?.isInCatalog(name) === true) await cluster.deleteDatabase(name);
  else await databases.delete(name);
  sendJson(exchange, 200, { ok: true });
}

export async function describeDatabase(exchange: Exchange, database: Database): Promise<void> {
  sendJson(exchange, 200, await databaseInfo(exchange, database));
}

/** The answer to `GET /{db}`. */
export async function databaseInfo(exchange: Exchange, database: Database): Promise<object> {
  const info = await database.info();
  return {
    db_name: info.name,
    owner: ownerOf(exchange, info.name),
    doc_count: info.documentCount,
    doc_del_count: info.deletedDocumentCount,
    ...(info.openConflicts !== undefined && { open_conflicts: info.openConflicts }),
    update_seq: info.updateSequence,
    purge_seq: info.purgeSequence,
    instance_start_time: instanceStartTime(exchange, database),
    compact_running: info.compactRunning,
    disk_format_version: 8,
    sizes: { file: info.fileBytes, active: info.activeBytes, external: info.externalBytes },
    props: {},
    cluster: copiesOf(exchange.services.databases.replication(info.name)),
    ...(exchange.services.cluster && { replication: shownReplication(exchange, database) }),
  };
}

/** The user of a private database. For a shared one it is the earliest manager, who is its maker until the maker gives that up. */
export function ownerOf({ services }: Exchange, name: string): string | undefined {
  if (services.sharing?.templateOf(name) === undefined) return services.userDatabases?.ownerOf(name);
  const people = rightsIn(services.databases.get(name).applySettings().security, 'names');
  return [...people].find(([, right]) => includes(right, 'manage'))?.[0];
}

/** Copies and quorums under CouchDB's names. */
function copiesOf(replication: ReplicationChoice): object {
  const { n, r, w } = replication.settings ?? { n: 1, r: 1, w: 1 };
  return { q: 1, n, w, r };
}

export async function showReplication(exchange: Exchange, database: Database): Promise<void> {
  const { leaderless } = exchange.services;
  const shown = { ...shownReplication(exchange, database), ...(await shownSwitches(exchange, database)) };
  const replicas = leaderless?.replicasOf(database.name) ?? [];
  if (leaderless === undefined || replicas.length === 0) return sendJson(exchange, 200, shown);
  const standings = await leaderless.standingsOf(database.name);
  const rows = replicas.map((status) => shownReplica(status, standings.get(status.node)));
  sendJson(exchange, 200, { ...shown, replicas: rows });
}

/** The settings in the form that creates a database with them. */
export function shownReplication({ services: { databases } }: Exchange, database: Database): object {
  return shownWithRule(databases.replication(database.name), database.resolver());
}

/** Changes the settings that the body names; all others stay. Another strategy or another `n` begins a switch. */
export async function setReplication(exchange: Exchange, database: Database): Promise<void> {
  const body = asObject(parseJson(await holdBody(exchange, settingsBytesMax), settingsDepthMax));
  const { databases } = exchange.services;
  for (;;) {
    const basis = databases.replication(database.name);
    try {
      return await changeReplication(exchange, database, body);
    } catch (error) {
      // If another change came first, the request applies to its result.
      const isConflict = error instanceof TercetError && error.code === 'conflict';
      if (!isConflict || databases.replication(database.name) === basis) throw error;
    }
  }
}

async function changeReplication(exchange: Exchange, database: Database, body: JsonObject): Promise<void> {
  const { cluster, databases } = exchange.services;
  const { name } = database;
  const { dry_run: isDryRun = false, ...named } = body;
  if (typeof isDryRun !== 'boolean') throw failure('bad_request', '`dry_run` must be true or false.');
  const present = databases.replication(name);
  if (present.switching !== undefined && !isDryRun)
    throw failure('conflict', `The database is being switched to ${present.switching.to.strategy} already.`);
  if (member(body, 'owners') !== undefined) {
    await replaceOwner(exchange, { name, wanted: body, present });
    return;
  }
  const wanted = withInheritedRule(named, present, database);
  const choice = replicationChoice(objectParameters(wanted), {
    nodes: nodesOf(exchange),
    standard: present.strategy,
    present,
  });
  mustBeKnown(wanted, choice);
  const resolver = conflictResolver(objectParameters(wanted), choice);
  if (choice.strategy !== present.strategy || choice.settings?.n !== present.settings?.n)
    return beginSwitch(exchange, database, { to: choice, resolver: resolver ?? 'keep', isDryRun });
  if (isDryRun)
    throw failure('bad_request', '`dry_run` is for another strategy or another `n`; other settings change at once.');
  if (cluster?.isInCatalog(name) === true && hasSettings(choice)) {
    await cluster.setReplication(name, choice);
  }
  if (resolver !== undefined) await database.setResolver(resolver);
  sendJson(exchange, 200, { ok: true });
}

/** A switch that names no rule for conflicts, and no preset, keeps the present rule if it can. */
function withInheritedRule(wanted: JsonObject, present: ReplicationChoice, database: Database): JsonObject {
  const strategy = strategyNames.find((known) => known === member(wanted, 'strategy'));
  if (strategy === undefined || strategy === present.strategy || member(wanted, 'preset') !== undefined) return wanted;
  const resolver = inheritedResolver(present.settings?.resolver ?? database.resolver(), strategy);
  return resolver === undefined ? wanted : { resolver, ...wanted };
}

interface OwnersChange {
  readonly name: string;
  readonly wanted: JsonObject;
  readonly present: ReplicationChoice;
}

/** Replaces one owner in the list. A list equal to the present one changes nothing. */
async function replaceOwner(exchange: Exchange, { name, present, wanted }: OwnersChange): Promise<void> {
  const { cluster, leaderless } = exchange.services;
  const owners = present.owners?.map(({ node }) => node);
  if (owners === undefined || cluster === undefined || leaderless === undefined) {
    throw failure('bad_request', 'Only a leaderless database of a cluster has owners that can be replaced.');
  }
  const more = ownerMore(owners, wanted);
  if (more !== undefined) {
    await exchange.services.owners?.add(name, more);
    return sendJson(exchange, 200, { ok: true });
  }
  const change = changeOf(owners, wanted);
  if (change !== undefined) {
    await cluster.replaceOwner(name, change, () => leaderless.confirmRemoved(name, change));
  }
  sendJson(exchange, 200, { ok: true });
}

/** The one node that the list names in addition to all present owners. Undefined: the list is not of that form. */
function ownerMore(owners: readonly string[], wanted: JsonObject): string | undefined {
  const list = member(wanted, 'owners');
  if (!Array.isArray(list) || list.length !== owners.length + 1 || Object.keys(wanted).length > 1) return undefined;
  const others = list.filter((node) => !owners.includes(node));
  return others.length === 1 && typeof others[0] === 'string' ? others[0] : undefined;
}

/** @throws TercetError `bad_request` */
function changeOf(owners: readonly string[], wanted: JsonObject): OwnerReplacement | undefined {
  if (Object.keys(wanted).length > 1) throw failure('bad_request', '`owners` is changed by itself.');
  const list = member(wanted, 'owners');
  const named = Array.isArray(list) ? list.filter((node) => typeof node === 'string') : [];
  if (new Set(named).size !== owners.length || !Array.isArray(list) || list.length !== owners.length) {
    throw failure('bad_request', `\`owners\` is a list of ${owners.length} names of nodes.`);
  }
  const [node, ...others] = owners.filter((owner) => !named.includes(owner));
  const [by] = named.filter((owner) => !owners.includes(owner));
  if (others.length > 0) throw failure('bad_request', 'One owner is replaced at a time.');
  return node === undefined || by === undefined ? undefined : { node, by };
}
