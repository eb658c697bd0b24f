/**
 * Checks the value that a config file exports, and translates it into the documents and settings of the HTTP API. The file runs without
 * a type check, so a misspelt name has to fail here: a cluster would otherwise go without the rule.
 */

import { OptionsError, parseCorsOrigin } from '../../core/config/config.ts';
import { perUserSettingDefinitions } from '../../core/config/per-user-settings.ts';
import { isJsonObject, type JsonObject } from '../../core/document/json/json-values.ts';
import { isMoveRule } from '../../core/document/merge/field-rules.ts';
import { TercetError } from '../../core/errors/errors.ts';
import { formatUnknownNameMessage } from '../../core/errors/nearest-name.ts';
import { appDesignId, buildAppIndexDesigns } from '../../core/query/app-designs.ts';
import { findBuiltInReducer } from '../../core/query/built-in-reduces.ts';
import { appNameRule, isAppName } from '../../core/sync/app-versions.ts';
import { foundMoveRulesOf } from '../../sdk/client/documents/move-rules.ts';
import { databaseCreationBody } from '../../sdk/client/strategies/database-creation-body.ts';
import { loginDaysMax } from '../../server/access/login-length.ts';
import { ackParameterNames } from '../../server/http/input/ack-parameters.ts';
import { leaderlessParameterNames } from '../../server/http/input/leaderless-parameters.ts';
import {
  isDatabaseTemplateName,
  perUserDatabaseTemplateName,
  splitSharedDatabaseName,
} from '../../server/sharing/shared-database-names.ts';
import { databaseTemplateDefaults } from '../../server/sharing/templates.ts';
import { validateDatabaseName } from '../../storage/database/databases.ts';
import { buildMapFunction, buildValidationFunction } from './design-functions.ts';
import { functionSourceOf } from './function-source.ts';
import { completeReplication } from './replication-changes.ts';

export interface TemplateSpec {
  readonly name: string;
  /** The settings that the file gives to each database. */
  readonly replication: JsonObject;
  readonly document: JsonObject;
}

export interface DatabaseSpec {
  readonly name: string;
  readonly replication: JsonObject;
  /** The bodies of the design documents, by their ids. */
  readonly designs: Readonly<Record<string, JsonObject>>;
  readonly bytesMax: number | undefined;
  /** The groups of `_security`. */
  readonly access: JsonObject | undefined;
}

export interface AppSpec {
  readonly name: string;
  readonly version: number;
  readonly versionMin: number;
  readonly signUp: boolean | undefined;
  readonly loginDays: number | undefined;
  readonly origins: readonly string[] | undefined;
  /** The prefix by which the app knows the users' databases. Undefined if nothing depends on it. */
  readonly perUserPrefix: string | undefined;
  /** With that of the users' databases. */
  readonly templates: readonly TemplateSpec[];
  readonly databases: readonly DatabaseSpec[];
}

const appNames = [
  'name',
  'version',
  'versionMin',
  'signUp',
  'loginDays',
  'origins',
  'templates',
  'databases',
  'perUser',
  'perUserPrefix',
];
const contentNames = ['strategy', 'fields', 'indexes', 'views', 'validate', 'upgrade', 'bytesMax'];
const settingNames = [...ackParameterNames, ...leaderlessParameterNames].map((name) =>
  name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase()),
);

/** @param modules the code of the loaded files @throws OptionsError */
export function parseAppSpec(exported: unknown, modules: readonly string[]): AppSpec {
  if (!isJsonObject(exported)) throw new OptionsError('The file must have "export default defineApp({ … })".');
  const app = objectWith(exported, appNames, 'setting of an app');
  const { name, perUser, signUp } = app;
  if (typeof name !== 'string' || !isAppName(name)) throw new OptionsError(`The app needs a name of ${appNameRule}.`);
  const [version = 1, versionMin = 1] = ['version', 'versionMin'].map((key) => countIn(app, key, 1));
  if (versionMin > version) throw new OptionsError(`versionMin ${versionMin} would retire this version, ${version}.`);
  if (signUp !== undefined && typeof signUp !== 'boolean') throw new OptionsError('signUp must be true or false.');
  const loginDays = countIn(app, 'loginDays', 1);
  if (loginDays !== undefined && loginDays > loginDaysMax)
    throw new OptionsError(`loginDays can be at most ${loginDaysMax}.`);
  const each = <Spec>(key: string, parse: (name: string, value: unknown, modules: readonly string[]) => Spec) =>
    Object.entries(within(key, () => objectWith(app[key] ?? {}))).map(([member, value]) =>
      within(`${key}.${member}`, () => parse(member, value, modules)),
    );
  const ofUsers = perUser === undefined ? [] : [within('perUser', () => parsePerUser(perUser, modules))];
  const templates = [...each('templates', parseTemplate), ...ofUsers];
  const origins = textsIn(app, 'origins')?.map(originOf);
  const [perUserPrefix, databases] = [perUserPrefixOf(app), each('databases', parseDatabase)];
  return { name, version, versionMin, signUp, loginDays, origins, perUserPrefix, templates, databases };
}

function perUserPrefixOf({ perUser, perUserPrefix }: JsonObject): string | undefined {
  if (typeof perUserPrefix === 'string') return perUserPrefix;
  if (perUserPrefix !== undefined) throw new OptionsError('perUserPrefix must be a text.');
  const hasUpgrade = isJsonObject(perUser) && perUser.upgrade !== undefined;
  return hasUpgrade ? perUserSettingDefinitions.database_prefix.defaultValue : undefined;
}

function originOf(text: string): string {
  try {
    return parseCorsOrigin(text);
  } catch (error) {
    if (!(error instanceof OptionsError)) throw error;
    throw new OptionsError(
      `origins: "${text}" is no origin. Write each in full and without a path, as in https://app.example.`,
    );
  }
}

function parseTemplate(name: string, value: unknown, modules: readonly string[]): TemplateSpec {
  if (name === perUserDatabaseTemplateName) throw new OptionsError("Declare the users' databases as perUser.");
  if (!isDatabaseTemplateName(name)) throw new OptionsError(`A template needs a name of ${appNameRule}.`);
  const known = [...contentNames, ...settingNames, 'databasesMax', 'creators'];
  const definition = objectWith(value, known, 'setting of a template');
  const replication = replicationOf(definition);
  const document = withoutUndefined({
    ...contentsOf(definition, modules),
    replication,
    bytes_max: countIn(definition, 'bytesMax'),
    databases_max: countIn(definition, 'databasesMax'),
    creators: textsIn(definition, 'creators'),
  });
  return { name, replication, document };
}

/** Nodes create these databases with the defaults of their strategy. */
function parsePerUser(value: unknown, modules: readonly string[]): TemplateSpec {
  const definition = objectWith(value, contentNames, "setting of the users' databases");
  const { fields, strategy } = replicationOf(definition);
  const document = withoutUndefined({
    ...contentsOf(definition, modules),
    replication: { fields },
    bytes_max: countIn(definition, 'bytesMax') ?? databaseTemplateDefaults.bytesMax,
  });
  return { name: perUserDatabaseTemplateName, replication: { strategy, fields }, document };
}

function parseDatabase(name: string, value: unknown, modules: readonly string[]): DatabaseSpec {
  validateDatabaseName(name);
  if (name.startsWith('_') || splitSharedDatabaseName(name) !== undefined)
    throw new OptionsError('This name belongs to the system or to a template.');
  const definition = objectWith(value, [...contentNames, ...settingNames, 'access'], 'setting of a database');
  const { indexes, ...functions } = withoutUndefined(contentsOf(definition, modules));
  const designs = {
    ...buildAppIndexDesigns({ indexes }),
    ...(Object.keys(functions).length > 0 && { [appDesignId]: functions }),
  };
  const access = definition.access === undefined ? undefined : within('access', () => accessOf(definition.access));
  const bytesMax = countIn(definition, 'bytesMax') || undefined;
  return { name, replication: replicationOf(definition), designs, bytesMax, access };
}

/**
 * Adds the defaults for apps. Nodes merge under a validation function only with `fields`, so each merging database has some. The
 * default preset of leaderless databases would count stand-ins, and so fewer than a majority of the replicas.
 */
function replicationOf(definition: JsonObject): JsonObject {
  const named = Object.entries(definition).filter(([name]) => ['strategy', ...settingNames].includes(name));
  const settings = { ...databaseCreationBody(Object.fromEntries(named))?.replication } as JsonObject;
  const { preset, resolver = 'merge', strategy = 'single-leader' } = settings;
  const rules = within('fields', () => refuseMisspeltMoves(objectWith(definition.fields ?? {})));
  const isMerging = resolver === 'merge' || resolver === 'text';
  const fields = Object.keys(rules).length > 0 ? rules : isMerging ? { '*': 'conflict' } : undefined;
  const replication = withoutUndefined({
    ...settings,
    strategy,
    resolver,
    fields: fields && { ...foundMoveRulesOf(definition), ...fields },
  });
  const hasQuorums = 'quorum' in completeReplication(replication);
  return hasQuorums && preset === undefined ? { quorum: 'strict', ...replication } : replication;
}

/** A node would take `name->title` for the name of a field. */
function refuseMisspeltMoves(rules: JsonObject): JsonObject {
  const misspelt = Object.keys(rules).find((key) => /[-=]>|→/.test(key) && !isMoveRule(key));
  if (misspelt === undefined) return rules;
  throw new OptionsError(`Write the move "${misspelt}" as "${misspelt.replace(/\s*([-=]+>|→)\s*/, ' -> ')}".`);
}

function contentsOf(definition: JsonObject, modules: readonly string[]): JsonObject {
  const { indexes, validate } = definition;
  const sourceOf = (path: string, value: unknown) => within(path, () => functionSourceOf(value, modules));
  const views = Object.entries(within('views', () => objectWith(definition.views ?? {})));
  // Devices run `upgrade` with its closure, so it has to stand alone only if nodes need it.
  const needsUpgrade = definition.upgrade !== undefined && (validate !== undefined || views.length > 0);
  const upgrade = needsUpgrade ? sourceOf('upgrade', definition.upgrade) : undefined;
  const viewOf = ([name, view]: [string, unknown]) => {
    const path = `views.${name}`;
    if (name === 'lib') throw new OptionsError(`${path}: Design documents keep this name for modules.`);
    const { map, reduce } = within(path, () => objectWith(view, ['map', 'reduce'], 'part of a view'));
    if (typeof reduce === 'string' && findBuiltInReducer(reduce) === undefined)
      throw new OptionsError(`${path}: There is no built-in reduce function ${reduce}.`);
    const reduceSource = typeof reduce === 'string' ? reduce : reduce && sourceOf(`${path}.reduce`, reduce);
    return [
      name,
      withoutUndefined({ map: buildMapFunction(sourceOf(`${path}.map`, map), upgrade), reduce: reduceSource }),
    ];
  };
  buildAppIndexDesigns({ indexes });
  return {
    indexes,
    views: views.length > 0 ? Object.fromEntries(views.map(viewOf)) : undefined,
    validate_doc_update:
      validate === undefined ? undefined : buildValidationFunction(sourceOf('validate', validate), upgrade),
  };
}

function accessOf(value: unknown): JsonObject {
  const { admins = {}, members } = objectWith(value, ['members', 'admins'], 'group');
  const groupOf = (group: unknown) => {
    const lists = objectWith(group, ['names', 'roles'], 'list');
    return { names: textsIn(lists, 'names') ?? [], roles: textsIn(lists, 'roles') ?? [] };
  };
  const { names, roles } = within('members', () => groupOf(members === 'everybody' ? {} : members));
  // Empty lists would open the database to everybody. Only server admins have this role.
  const isClosed = members !== 'everybody' && names.length + roles.length === 0;
  return { members: { names, roles: isClosed ? ['_admin'] : roles }, admins: within('admins', () => groupOf(admins)) };
}

/** Puts the place in the file before the message of a mistake. */
function within<Result>(path: string, parse: () => Result): Result {
  try {
    return parse();
  } catch (error) {
    if (!(error instanceof OptionsError || error instanceof TercetError)) throw error;
    throw new OptionsError(`${path}: ${error instanceof TercetError ? error.reason : error.message}`);
  }
}

function objectWith(value: unknown, known?: readonly string[], what = 'name'): JsonObject {
  if (!isJsonObject(value)) throw new OptionsError('It must be an object.');
  const unknown = Object.keys(value).find((name) => known?.includes(name) === false);
  if (known && unknown !== undefined) throw new OptionsError(formatUnknownNameMessage(what, unknown, known));
  return withoutUndefined(value);
}

function countIn(object: JsonObject, name: string, min = 0): number | undefined {
  const value = object[name];
  if (value === undefined || (Number.isSafeInteger(value) && Number(value) >= min)) return value as number | undefined;
  throw new OptionsError(`${name} must be a whole number from ${min}.`);
}

function textsIn(object: JsonObject, name: string): readonly string[] | undefined {
  const value = object[name];
  if (value === undefined || (Array.isArray(value) && value.every((item) => typeof item === 'string'))) return value;
  throw new OptionsError(`${name} must be a list of texts.`);
}

function withoutUndefined(object: JsonObject): JsonObject {
  return Object.fromEntries(Object.entries(object).filter(([, value]) => value !== undefined));
}
