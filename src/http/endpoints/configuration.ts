/**
 * `/_node/{name}/_config`: the node's settings in CouchDB's sections. Most come from the node's options and are read-only.
 * Admins, allowed origins and the settings for users can be written, as Fauxton and set-up scripts do; such a change is permanent
 * and counts for all nodes of the cluster. A setting that an option fixes is refused with the name of that option.
 */

import { OptionsError } from '../../config/config.ts';
import { perUserSettings } from '../../config/per-user-settings.ts';
import { failure, type TercetError } from '../../errors/errors.ts';
import { readJson } from '../exchange/body.ts';
import { defaultCorsSettings } from '../exchange/cors.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { sendJson } from '../exchange/respond.ts';
import { corsValues, isSwitch } from '../exchange/written-cors.ts';
import { goToLeader } from '../request/at-leader.ts';

type Sections = Readonly<Record<string, Readonly<Record<string, string>>>>;

const perUser = new Map(
  Object.entries(perUserSettings).map(([name, setting]) => [`couch_peruser/${name}`, { name, ...setting }]),
);

/** Settings that can be written, besides admins, with the check of their values. */
const writable: Readonly<Record<string, (value: string) => boolean>> = {
  'chttpd/enable_cors': isSwitch,
  'couchdb/users_db_security_editable': isSwitch,
  // Databases have no shards, so their number changes nothing.
  'couch_peruser/q': (value) => /^[1-9]\d*$/.test(value),
  ...Object.fromEntries([...perUser].map(([place, { pattern }]) => [place, (value: string) => pattern.test(value)])),
  ...Object.fromEntries(Object.entries(corsValues).map(([name, isValue]) => [`cors/${name}`, isValue])),
};

const limit = (name: string) => `"limits": {"${name}": …} in the config file (--config)`;

/** The options of this node that correspond to CouchDB's read-only settings. */
const options: Readonly<Record<string, string>> = {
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
export async function changeConfiguration(exchange: Exchange, path: readonly string[]): Promise<void> {
  const [section = '', name = '', ...below] = path;
  if (name === '' || below.length > 0) throw unknownSetting();
  const { cluster } = exchange.services;
  const place = `${currentName(section)}/${name}`;
  if (section !== 'admins') refuseUnwritable(exchange, place);
  if (cluster !== undefined && (await goToLeader(exchange, cluster, { policy: 'always' })) === 'answered') return;
  const value = exchange.method === 'DELETE' ? undefined : textOf(await readJson(exchange));
  const shown = configuration(exchange)[currentName(section)] ?? {};
  const before = Object.hasOwn(shown, name) ? shown[name] : '';
  if (section === 'admins') await exchange.services.access.admins?.write(name, value);
  else await write(exchange, place, value);
  sendJson(exchange, 200, before);
}

async function write({ services }: Exchange, place: string, value: string | undefined): Promise<void> {
  if (value !== undefined) check(place, value);
  const [section = '', name = ''] = place.split('/');
  await services.settings?.write([{ section, name, value }]);
}

/** @throws TercetError `bad_request` */
function check(place: string, value: string): void {
  try {
    if (writable[place]?.(value) === true) return;
  } catch (error) {
    if (error instanceof OptionsError) throw failure('bad_request', error.message);
    throw error;
  }
  const rule = perUser.get(place)?.rule;
  throw failure('bad_request', `${place} cannot be ${JSON.stringify(value)}${rule ? `: write ${rule}` : ''}.`);
}

/** @throws TercetError `forbidden` with the option that sets this value */
function refuseUnwritable({ services: { http, settings, userDatabases } }: Exchange, place: string): void {
  const owner = perUser.has(place) ? userDatabases : settings;
  if (owner === undefined || !Object.hasOwn(writable, place)) {
    const option = Object.hasOwn(options, place) ? options[place] : undefined;
    throw failure(
      'forbidden',
      option === undefined
        ? `There is no setting ${place} here: "tercet serve --help" lists the options of a node.`
        : `${place} is an option of the node: start it with ${option}.`,
    );
  }
  const ofUsers = perUser.get(place);
  if (ofUsers !== undefined && userDatabases?.byOption.has(ofUsers.name) === true)
    throw failure('forbidden', `${ofUsers.flag} sets ${place}: change it there, or start the nodes without.`);
  if (http.isCorsByOption === true && place.includes('cors')) {
    const reason = '--cors-origins says which pages this node lets in: change it there, or start the node without.';
    throw failure('forbidden', reason);
  }
}

/** CouchDB has renamed sections, and older scripts still use the old names. */
function currentName(section: string): string {
  if (section === 'httpd') return 'chttpd';
  return section === 'couch_httpd_auth' ? 'chttpd_auth' : section;
}

export function configuration(exchange: Exchange): Sections {
  const { access, http, node, settings, userDatabases } = exchange.services;
  const { cors, limits } = http;
  const written = settings?.sections().get('cors');
  const { credentials, headers, maxAgeSeconds, methods, origins } = cors ?? defaultCorsSettings;
  return {
    admins: Object.fromEntries(access.admins?.hashes() ?? []),
    chttpd: {
      enable_cors: String(cors !== undefined),
      max_http_request_size: String(limits.requestBodyBytesMax),
    },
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
export function descend(tree: object, path: readonly string[]): unknown {
  let place: unknown = tree;
  for (const name of path) {
    if (typeof place !== 'object' || place === null || !Object.hasOwn(place, name)) throw unknownSetting();
    place = Reflect.get(place, name);
  }
  return place;
}
