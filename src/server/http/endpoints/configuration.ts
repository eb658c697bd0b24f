/**
 * Reads and writes CouchDB's `/_node/{name}/_config`, for the HTTP handlers in node-info.ts. Most settings come from
 * the node's options and are read-only. Others can be written, as Fauxton and set-up scripts do. Such a change is permanent and counts
 * for all nodes of the cluster. A setting is honoured or refused, and never only stored.
 */

import { OptionsError } from '../../../core/config/config.ts';
import { perUserSettingDefinitions } from '../../../core/config/per-user-settings.ts';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import { appNameRule, appVersionMinSection, isAppName, isAppVersion } from '../../../core/sync/app-versions.ts';
import { validateDatabaseName } from '../../../storage/database/databases.ts';
import { databaseQuotaSection, isDatabaseQuota } from '../../access/database-quotas.ts';
import { isLoginDays, loginDaysSetting } from '../../access/login-length.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readJsonBody } from '../exchange/request-body.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { corsSettingValidators, isBooleanString, parseStoredCorsSettings } from '../exchange/stored-cors-settings.ts';
import {
  httpLimitsInForce,
  isAuthChallenge,
  isLoginRequired,
  raisableLimits,
  storedAuthChallenge,
} from '../exchange/stored-http-settings.ts';
import { forwardAdminRequestIfNotLeader } from './leader-requests.ts';

type Sections = Readonly<Record<string, Readonly<Record<string, string>>>>;

const perUser = new Map(
  Object.entries(perUserSettingDefinitions).map(([name, setting]) => [`couch_peruser/${name}`, { name, ...setting }]),
);

const isCount = (value: string) => /^[1-9]\d*$/.test(value);

/** The settings that exchange/stored-http-settings.ts reads, with the check of their values. */
const httpSettings: Readonly<Record<string, (value: string) => boolean>> = {
  'chttpd/require_valid_user': isBooleanString,
  'chttpd/WWW-Authenticate': isAuthChallenge,
  'chttpd/max_http_request_size': isCount,
  'couchdb/max_document_size': isCount,
};

/** Settings that can be written, besides admins, with the check of their values. */
const writable: Readonly<Record<string, (value: string) => boolean>> = {
  ...httpSettings,
  'chttpd/enable_cors': isBooleanString,
  'chttpd_auth/login_days': isLoginDays,
  'couchdb/users_db_security_editable': isBooleanString,
  'couch_peruser/q': isCount,
  ...Object.fromEntries([...perUser].map(([key, { pattern }]) => [key, (value: string) => pattern.test(value)])),
  ...Object.fromEntries(Object.entries(corsSettingValidators).map(([name, isValue]) => [`cors/${name}`, isValue])),
};

const limit = (name: string) => `"limits": {"${name}": …} in the config file (--config)`;

/** The options of this node that correspond to CouchDB's read-only settings. */
const optionBySetting: Readonly<Record<string, string>> = {
  'chttpd/bind_address': '--listen',
  'chttpd/port': '--listen',
  'chttpd/max_http_request_size_without_attachments': limit('requestBodyBytesMax'),
  'chttpd_auth/secret': '--secret-file',
  'chttpd_auth/timeout': '--session-minutes',
  'couchdb/database_dir': '--data',
  'couchdb/view_index_dir': '--data',
  'couchdb/max_attachment_size': limit('attachmentBytesMax'),
  'couchdb/uuid': '--cluster',
  'log/level': '--log-level',
};

/** PUT with a JSON string, or DELETE. Answers with the previous value. */
export async function handleWriteConfigKey(exchange: HttpExchange, path: readonly string[]): Promise<void> {
  const [section = '', name = '', ...below] = path;
  if (name === '' || below.length > 0) throw unknownSetting();
  const key = `${currentSectionOf(section, name)}/${name}`;
  if (!['admins', appVersionMinSection, databaseQuotaSection].includes(section)) refuseUnwritable(exchange, key);
  if (await forwardAdminRequestIfNotLeader(exchange, 'always')) return;
  const value = exchange.method === 'DELETE' ? undefined : textOf(await readJsonBody(exchange));
  const current = buildCouchConfigSections(exchange)[currentSectionOf(section, name)] ?? {};
  const before = Object.hasOwn(current, name) ? current[name] : '';
  if (section === 'admins') await exchange.services.access.admins?.write(name, value, exchange.audit);
  else if (section === appVersionMinSection) await writeAppVersionMin(exchange, name, value);
  else if (section === databaseQuotaSection) await writeDatabaseQuota(exchange, name, value);
  else await write(exchange, key, value);
  sendJsonResponse(exchange, 200, before);
}

async function write(exchange: HttpExchange, key: string, value: string | undefined): Promise<void> {
  const { audit, services } = exchange;
  if (value !== undefined) check(key, value);
  // Databases have no shards, so there is nothing to store. Set-up scripts for CouchDB write this number.
  if (key === 'couch_peruser/q') return;
  if (Object.hasOwn(httpSettings, key) && value !== undefined && value !== 'false') {
    refuseUnhonoured(exchange, key, value);
    await services.cluster?.requireSettingSupport('httpSettings');
  }
  const [section = '', name = ''] = key.split('/');
  if (value !== undefined && name === loginDaysSetting.name) await services.cluster?.requireSettingSupport('loginDays');
  await services.settings?.write([{ section, name, value }], audit);
}

/** @throws TercetError `forbidden` for a valid value that this node could not put into force */
function refuseUnhonoured({ principal, services: { http } }: HttpExchange, key: string, value: string): void {
  if (key === 'chttpd/require_valid_user' && principal.by === 'admin-party')
    throw failure('forbidden', 'A node without an admin asks nobody for a login: start it with --admin USER:PASSWORD.');
  if (!Object.hasOwn(raisableLimits, key)) return;
  const { bytesMaxOf, limit: name } = raisableLimits[key as keyof typeof raisableLimits];
  const bytesMin = http.limits[name];
  const bytesMax = Math.max(bytesMin, bytesMaxOf(http.limits));
  if (Number(value) < bytesMin || Number(value) > bytesMax)
    throw failure(
      'forbidden',
      `${key} can be from ${bytesMin} to ${bytesMax} here. For another size, start the nodes with ${limit(name)}.`,
    );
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

/** CouchDB has renamed sections and moved a setting, and older scripts still use the old names. */
function currentSectionOf(section: string, name: string): string {
  const isAuth = section === 'couch_httpd_auth' || section === 'chttpd_auth';
  if (section === 'httpd' || (isAuth && name === 'require_valid_user')) return 'chttpd';
  return isAuth ? 'chttpd_auth' : section;
}

export function buildCouchConfigSections(exchange: HttpExchange): Sections {
  const { principal, services } = exchange;
  const { access, http, node, settings, userDatabases } = services;
  const limits = httpLimitsInForce(services, http.limits);
  // Scripts write the settings of CORS one by one, and read them before CORS is on.
  const storedCors = parseStoredCorsSettings(settings?.sections());
  const { credentials, headers, maxAgeSeconds, methods, origins } = http.cors ?? storedCors;
  const login = { require_valid_user: String(isLoginRequired(services) && principal.by !== 'admin-party') };
  const challenge = storedAuthChallenge(services);
  const httpd = {
    ...login,
    enable_cors: String(http.cors !== undefined || storedCors.isEnabled),
    ...(challenge !== undefined && { 'WWW-Authenticate': challenge }),
  };
  // Clients size their batches by this number, so the default is the size that any body may have.
  const hasRequestSize = settings?.sections().get('chttpd')?.has('max_http_request_size');
  return {
    admins: Object.fromEntries(access.admins?.hashes() ?? []),
    [appVersionMinSection]: Object.fromEntries(settings?.sections().get(appVersionMinSection) ?? []),
    chttpd: {
      ...httpd,
      max_http_request_size: String(hasRequestSize ? limits.attachedBodyBytesMax : limits.requestBodyBytesMax),
      max_http_request_size_without_attachments: String(limits.requestBodyBytesMax),
    },
    chttpd_auth: { ...Object.fromEntries(settings?.sections().get('chttpd_auth') ?? []), ...login },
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
      origins: origins.join(','),
    },
    [databaseQuotaSection]: Object.fromEntries(settings?.sections().get(databaseQuotaSection) ?? []),
    httpd,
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
