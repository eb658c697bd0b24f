/**
 * Reads and writes CouchDB's `/_node/{name}/_config`, for the HTTP handlers in node-info.ts. Most settings come from
 * the node's options and are read-only. Admins, allowed origins, the settings for users, quotas and the oldest versions of apps can
 * be written, as Fauxton and set-up scripts do. Such a change is permanent and counts for all nodes of the cluster.
 */

import { OptionsError } from '../../../core/config/config.ts';
import { perUserSettingDefinitions } from '../../../core/config/per-user-settings.ts';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import { appNameRule, appVersionMinSection, isAppName, isAppVersion } from '../../../core/sync/app-versions.ts';
import { validateDatabaseName } from '../../../storage/database/databases.ts';
import { databaseQuotaSection, isDatabaseQuota } from '../../access/database-quotas.ts';
import { isLoginDays, loginDaysSetting } from '../../access/login-length.ts';
import { defaultCorsSettings } from '../exchange/cors.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readJsonBody } from '../exchange/request-body.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { corsSettingValidators, isBooleanString } from '../exchange/stored-cors-settings.ts';
import { forwardAdminRequestIfNotLeader } from './leader-requests.ts';

type Sections = Readonly<Record<string, Readonly<Record<string, string>>>>;

const perUser = new Map(
  Object.entries(perUserSettingDefinitions).map(([name, setting]) => [`couch_peruser/${name}`, { name, ...setting }]),
);

/** Settings that can be written, besides admins, with the check of their values. */
const writable: Readonly<Record<string, (value: string) => boolean>> = {
  'chttpd/enable_cors': isBooleanString,
  'chttpd_auth/login_days': isLoginDays,
  'couchdb/users_db_security_editable': isBooleanString,
  // Databases have no shards, so their number changes nothing.
  'couch_peruser/q': (value) => /^[1-9]\d*$/.test(value),
  ...Object.fromEntries([...perUser].map(([key, { pattern }]) => [key, (value: string) => pattern.test(value)])),
  ...Object.fromEntries(Object.entries(corsSettingValidators).map(([name, isValue]) => [`cors/${name}`, isValue])),
};

const limit = (name: string) => `"limits": {"${name}": …} in the config file (--config)`;

/** The options of this node that correspond to CouchDB's read-only settings. */
const optionBySetting: Readonly<Record<string, string>> = {
  'chttpd/bind_address': '--listen',
  'chttpd/port': '--listen',
  'chttpd/max_http_request_size': limit('requestBodyBytesMax'),
  'chttpd_auth/secret': '--secret-file',
  'chttpd_auth/timeout': '--session-minutes',
  'couchdb/database_dir': '--data',
  'couchdb/view_index_dir': '--data',
  'couchdb/max_attachment_size': limit('attachmentBytesMax'),
  'couchdb/max_document_size': limit('documentBytesMax'),
  'couchdb/uuid': '--cluster',
  'log/level': '--log-level',
};

/** PUT with a JSON string, or DELETE. Answers with the previous value. */
export async function handleWriteConfigKey(exchange: HttpExchange, path: readonly string[]): Promise<void> {
  const [section = '', name = '', ...below] = path;
  if (name === '' || below.length > 0) throw unknownSetting();
  const key = `${currentName(section)}/${name}`;
  if (!['admins', appVersionMinSection, databaseQuotaSection].includes(section)) refuseUnwritable(exchange, key);
  if (await forwardAdminRequestIfNotLeader(exchange, 'always')) return;
  const value = exchange.method === 'DELETE' ? undefined : textOf(await readJsonBody(exchange));
  const current = buildCouchConfigSections(exchange)[currentName(section)] ?? {};
  const before = Object.hasOwn(current, name) ? current[name] : '';
  if (section === 'admins') await exchange.services.access.admins?.write(name, value, exchange.audit);
  else if (section === appVersionMinSection) await writeAppVersionMin(exchange, name, value);
  else if (section === databaseQuotaSection) await writeDatabaseQuota(exchange, name, value);
  else await write(exchange, key, value);
  sendJsonResponse(exchange, 200, before);
}

async function write({ audit, services }: HttpExchange, key: string, value: string | undefined): Promise<void> {
  if (value !== undefined) check(key, value);
  const [section = '', name = ''] = key.split('/');
  if (value !== undefined && name === loginDaysSetting.name) await services.cluster?.requireSettingSupport('loginDays');
  await services.settings?.write([{ section, name, value }], audit);
}

async function writeAppVersionMin({ audit, services }: HttpExchange, name: string, value: string | undefined) {
  if (!isAppName(name)) throw failure('bad_request', `The name of an app has ${appNameRule}.`);
  if (value !== undefined) {
    if (!isAppVersion(value)) throw failure('bad_request', 'The version of an app is a whole number from 1.');
    await services.cluster?.requireSettingSupport('appVersionMin');
  }
  await services.settings?.write([{ section: appVersionMinSection, name, value }], audit);
}

async function writeDatabaseQuota({ audit, services }: HttpExchange, name: string, value: string | undefined) {
  validateDatabaseName(name);
  if (name.startsWith('_')) throw failure('bad_request', 'A database of the system has no quota.');
  if (value !== undefined) {
    if (!isDatabaseQuota(value)) throw failure('bad_request', 'A quota is a whole number of bytes from 1.');
    await services.cluster?.requireSettingSupport('databaseQuota');
  }
  await services.settings?.write([{ section: databaseQuotaSection, name, value }], audit);
}

/** @throws TercetError `bad_request` */
function check(key: string, value: string): void {
  try {
    if (writable[key]?.(value) === true) return;
  } catch (error) {
    if (error instanceof OptionsError) throw failure('bad_request', error.message);
    throw error;
  }
  const rule = perUser.get(key)?.rule;
  throw failure('bad_request', `${key} cannot be ${JSON.stringify(value)}${rule ? `: write ${rule}` : ''}.`);
}

/** @throws TercetError `forbidden` with the option that sets this value */
function refuseUnwritable({ services: { http, settings, userDatabases } }: HttpExchange, key: string): void {
  const owner = perUser.has(key) ? userDatabases : settings;
  if (owner === undefined || !Object.hasOwn(writable, key)) {
    const option = Object.hasOwn(optionBySetting, key) ? optionBySetting[key] : undefined;
    throw failure(
      'forbidden',
      option === undefined
        ? `There is no setting ${key} here: "tercet serve --help" lists the options of a node.`
        : `${key} is an option of the node: start it with ${option}.`,
    );
  }
  const ofUsers = perUser.get(key);
  if (ofUsers !== undefined && userDatabases?.byOption.has(ofUsers.name) === true)
    throw failure('forbidden', `${ofUsers.flag} sets ${key}: change it there, or start the nodes without.`);
  if (http.isCorsByOption === true && key.includes('cors')) {
    const reason = '--cors-origins says which pages this node lets in: change it there, or start the node without.';
    throw failure('forbidden', reason);
  }
}

/** CouchDB has renamed sections, and older scripts still use the old names. */
function currentName(section: string): string {
  if (section === 'httpd') return 'chttpd';
  return section === 'couch_httpd_auth' ? 'chttpd_auth' : section;
}

export function buildCouchConfigSections(exchange: HttpExchange): Sections {
  const { access, http, node, settings, userDatabases } = exchange.services;
  const { cors, limits } = http;
  const written = settings?.sections().get('cors');
  const { credentials, headers, maxAgeSeconds, methods, origins } = cors ?? defaultCorsSettings;
  return {
    admins: Object.fromEntries(access.admins?.hashes() ?? []),
    [appVersionMinSection]: Object.fromEntries(settings?.sections().get(appVersionMinSection) ?? []),
    chttpd: { enable_cors: String(cors !== undefined), max_http_request_size: String(limits.requestBodyBytesMax) },
    chttpd_auth: Object.fromEntries(settings?.sections().get('chttpd_auth') ?? []),
    ...(userDatabases && { couch_peruser: userDatabases.section() }),
    couchdb: {
      max_attachment_size: String(limits.attachmentBytesMax),
      max_document_size: String(limits.documentBytesMax),
      users_db_security_editable: settings?.sections().get('couchdb')?.get('users_db_security_editable') ?? 'false',
      uuid: node.clusterUuid,
    },
    cors: {
      credentials: String(credentials),
      headers: headers.join(', '),
      max_age: String(maxAgeSeconds),
      methods: methods.join(', '),
      // Origins may be written while CORS is still switched off.
      origins: cors === undefined ? (written?.get('origins') ?? '') : origins.join(','),
    },
    [databaseQuotaSection]: Object.fromEntries(settings?.sections().get(databaseQuotaSection) ?? []),
    vendor: { name: 'Tercet', version: node.version },
  };
}

function textOf(value: unknown): string {
  if (typeof value === 'string') return value.trim();
  if (typeof value === 'number' || typeof value === 'boolean') return String(value);
  throw failure('bad_request', 'The value of a setting is a JSON string.');
}

function unknownSetting(): TercetError {
  return failure('not_found', 'unknown_config_value');
}

/** The part of the settings or statistics that a path names. */
export function selectConfigSubtree(tree: object, path: readonly string[]): unknown {
  let subtree: unknown = tree;
  for (const name of path) {
    if (typeof subtree !== 'object' || subtree === null || !Object.hasOwn(subtree, name)) throw unknownSetting();
    subtree = Reflect.get(subtree, name);
  }
  return subtree;
}
