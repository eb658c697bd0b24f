/**
 * Reads the options with which the command `tercet serve` starts a node: from flags, `TERCET_…` environment variables,
 * a config file, and defaults. The first of these sources that names an option counts.
 *
 *   tercet serve --node n1 --config node.json      with TERCET_ADMIN=anna:secret in the environment
 */

import type { AdjustableLimits, NodeOptions } from '../../../core/config/config.ts';
import {
  adjustableLimitNames,
  followerWriteModes,
  leaderChoiceModes,
  logLevels,
  OptionsError,
} from '../../../core/config/config.ts';
import { CharsetDecodingError } from '../../../core/document/charsets.ts';
import { exactNumbersToDoubles } from '../../../core/document/json/exact-number.ts';
import { isJsonObject } from '../../../core/document/json/json-values.ts';
import { parseLosslessJson } from '../../../core/document/json/lossless-json.ts';
import { findMostSimilarName } from '../../../core/errors/nearest-name.ts';
import { type CliFlagTable, parseCommandLine, unknownCliNameError } from './flags.ts';
import { s3Flags, s3SettingsFromFlags } from './s3-flags.ts';

export const serveSettingFlags = {
  node: { value: 'NAME', help: 'Name of this node, unique in its cluster (default n1).' },
  listen: { value: 'HOST:PORT', help: 'Where to listen (default 127.0.0.1:5984); port 0 takes a free one.' },
  data: { value: 'DIR', help: 'Directory for the data, made when absent (default ./data).' },
  peers: { value: 'N1=URL,N2=URL', help: 'Every node of the cluster, this one too: the same list on all of them.' },
  join: {
    value: 'URL',
    help: 'In place of --peers: a node of a running cluster. This one becomes a member once\n"tercet node add" says so there.',
  },
  advertise: {
    value: 'URL',
    help: 'Where other nodes reach this one (default: its URL in --peers, or where it listens).',
  },
  'leader-choice': {
    value: 'CHOICE',
    help: 'elected (default): the nodes elect a new leader when theirs is gone. appointed: only\n"tercet promote" makes a new leader. The same on all nodes.',
  },
  'follower-writes': {
    value: 'WAY',
    help: 'What a follower does with writes of single-leader databases: forward (default),\nor refuse, with the address of the leader.',
  },
  'read-lease': {
    value: 'on/off',
    help: 'on: a leader that a majority has just confirmed answers reads without\nasking it again. It trusts clocks: see docs/concepts/single-leader.md. The same on all nodes.',
  },
  region: {
    value: 'NAME',
    help: 'The datacenter of this node. Nodes of one region elect a leader for multi-leader databases.',
  },
  topology: {
    value: 'FORM',
    help: 'From which regions each one copies: all (default), ring, or star:REGION with that one\nin the middle. The same on all nodes.',
  },
  cluster: {
    value: 'NAME',
    help: 'Name of the cluster, equal on all nodes; fixes the uuid that clients see.\nDefault: made from the names of the peers.',
  },
  admin: {
    value: 'USER:PASSWORD',
    repeatable: true,
    help: 'A server admin. Without one everybody is admin and only loopback can connect.\nBetter as TERCET_ADMIN or in the config file: others may see command lines.',
  },
  'secret-file': {
    value: 'FILE',
    help: 'File with the secret by which nodes know each other; needed when a peer is\nnot on this machine, or a node has an admin.\nTERCET_SECRET carries the secret itself.',
  },
  'old-secret-file': {
    value: 'FILE',
    help: 'File with the secret that the one above replaces (see docs/operating/security.md).\nTERCET_OLD_SECRET carries the secret itself.',
  },
  'end-logins': {
    value: 'on/off',
    help: 'on: logins of the old secret end with it (default off). The same on all nodes.',
  },
  'tls-cert': {
    value: 'FILE',
    help: "The node's certificate (PEM), with those of the authorities between: the node\nspeaks HTTPS.",
  },
  'tls-key': { value: 'FILE', help: 'The private key of the certificate (PEM).' },
  'tls-ca': { value: 'FILE', help: "Certificates of authorities that this node trusts beside the system's (PEM)." },
  'tls-optional': {
    value: 'on/off',
    help: 'on: the port takes plain HTTP too, while a cluster changes to TLS (see docs/operating/security.md).',
  },
  'cors-origins': {
    value: 'URL,URL',
    help: 'Origins whose pages may call this node from a browser: https://app.example.com,\napp://obsidian.md, loopback for the pages of this machine, * for all.',
  },
  console: { value: 'on/off', help: 'off: no web console at /_console/ (default on).' },
  'keep-alive-seconds': {
    value: 'SECONDS',
    help: 'How long a connection stays open without a request (default 75). Choose more than\nthe time for which a proxy keeps idle connections.',
  },
  'session-minutes': {
    value: 'MINUTES',
    help: 'How long a signed-in user may be idle (default 1440, a day). The same on\nall nodes.',
  },
  'old-revisions-bytes-max': {
    value: 'BYTES',
    help: 'Replaced revisions that all databases of this node keep together, before it\ncompacts the largest (default 256000000).',
  },
  attachments: {
    value: 's3://BUCKET/PREFIX',
    help: 'Attachments above 256 KiB live there, and not on the disks (see\ndocs/operating/bucket.md). The same on all nodes.',
  },
  ...s3Flags,
  'old-password': {
    value: 'on/off',
    help: 'on: a user who sets a new password must give the old one (default off). The\nsame on all nodes.',
  },
  'sign-up': {
    value: 'on/off',
    help: 'on: everybody may create a user (see docs/apps/per-user.md). The same on all nodes.',
  },
  providers: {
    value: 'JSON',
    help: 'Identity providers whose tokens sign people in (see docs/apps/identity-providers.md).\nThe same on all nodes.',
  },
  'per-user': {
    value: 'on/off',
    help: 'on: each user gets a private database (see docs/apps/per-user.md). This flag and the\nother --per-user flags are the same on all nodes.',
  },
  'per-user-strategy': { value: 'NAME', help: 'Their strategy: single-leader (default), multi-leader or leaderless.' },
  'per-user-prefix': { value: 'TEXT', help: 'The start of their names (default userdb-).' },
  'per-user-delete': { value: 'on/off', help: "on: deleting a user deletes the user's database." },
  'per-user-member-only': {
    value: 'on/off',
    help: 'on: a user writes no design documents and no settings there. Recommended.',
  },
  'per-user-bytes-max': {
    value: 'BYTES',
    help: "The size of each user's database, with its indexes (default 0: any). Recommended.",
  },
  'log-level': { value: 'LEVEL', help: `One of ${logLevels.join(', ')} (default info).` },
  config: { value: 'FILE', help: 'JSON file with any of these, without dashes in front, and "limits".' },
} as const satisfies CliFlagTable;

/** Flags for a single start, which are no settings of the node. */
const onceFlags = {
  'new-cluster': { help: "Make a copy of a node's data directory a cluster of its own." },
  moved: { help: 'The data directory comes from another place, where nobody will start it again.' },
  'no-admin': { help: 'Open a data directory that has had an admin to everybody on this machine.' },
} as const satisfies CliFlagTable;
export const serveCommandFlags = { ...serveSettingFlags, ...onceFlags };

type ServeFlag = keyof typeof serveSettingFlags;
const flagNames = Object.keys(serveSettingFlags) as ServeFlag[];

export interface ServeOptionSources {
  readonly argv: readonly string[];
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Gives the content of a file, or throws. */
  readonly readFile: (path: string) => Uint8Array;
}

export type ParsedServeOptions =
  { readonly kind: 'help' } | { readonly kind: 'options'; readonly options: NodeOptions };

type Settings = { readonly [Name in ServeFlag]?: readonly string[] };
interface FileSettings {
  readonly settings: Settings;
  readonly limits: Partial<AdjustableLimits>;
}

/** @throws OptionsError whose message says what to do next */
export function readServeCommandOptions(sources: ServeOptionSources): ParsedServeOptions {
  const { argv, environment, readFile } = sources;
  const read = parseCommandLine(serveCommandFlags, argv);
  if (read.kind === 'help') return read;
  const fromFlags: Settings = Object.fromEntries(read.values);
  const fromEnvironment = readEnvironment(environment);
  const path = (fromFlags.config ?? fromEnvironment.config)?.[0];
  const file: FileSettings = path === undefined ? { settings: {}, limits: {} } : readConfigFile(path, readFile);
  const settings: Settings = { ...file.settings, ...fromEnvironment, ...fromFlags };
  const secrets = {
    secret: readSecret('secret', fromFlags, settings, sources),
    oldSecret: readSecret('old-secret', fromFlags, settings, sources),
  };
  const copy = copyChoice(read.values);
  const once = { ...(copy && { copy }), ...(read.values.has('no-admin') && { noAdmin: true }) };
  const s3 = readS3Options(settings, environment);
  return { kind: 'options', options: { ...toOptions(settings, file.limits, secrets), ...s3, ...once } };
}

function toOptions(
  settings: Settings,
  limits: Partial<AdjustableLimits>,
  secrets: Readonly<Record<'secret' | 'oldSecret', string | undefined>>,
): NodeOptions {
  const one = (name: ServeFlag) => settings[name]?.[0];
  const onOff = (name: ServeFlag) => readOnOff(name, one(name));
  const present = {
    name: one('node'),
    listen: one('listen'),
    peers: settings.peers && parsePeers(settings.peers.join(',')),
    join: one('join'),
    advertise: one('advertise'),
    leaderChoice: oneOf('leader-choice', one('leader-choice'), leaderChoiceModes),
    followerWrites: oneOf('follower-writes', one('follower-writes'), followerWriteModes),
    readLease: onOff('read-lease'),
    region: one('region'),
    topology: one('topology'),
    cluster: one('cluster'),
    admins: settings.admin && Object.fromEntries(settings.admin.map(parseAdmin)),
    ...secrets,
    endLogins: onOff('end-logins'),
    tlsCert: one('tls-cert'),
    tlsKey: one('tls-key'),
    tlsCa: one('tls-ca'),
    tlsOptional: onOff('tls-optional'),
    corsOrigins: settings['cors-origins'] && splitList(settings['cors-origins'].join(',')),
    console: onOff('console'),
    keepAliveSeconds: one('keep-alive-seconds') && Number(one('keep-alive-seconds')),
    sessionMinutes: one('session-minutes') && Number(one('session-minutes')),
    oldRevisionsBytesMax: readBytes('old-revisions-bytes-max', one('old-revisions-bytes-max')),
    attachments: one('attachments'),
    oldPassword: onOff('old-password'),
    signUp: onOff('sign-up'),
    providers: readProviders(one('providers')),
    perUser: onOff('per-user'),
    perUserStrategy: one('per-user-strategy'),
    perUserPrefix: one('per-user-prefix'),
    perUserDelete: onOff('per-user-delete'),
    perUserMemberOnly: onOff('per-user-member-only'),
    perUserBytesMax: readBytes('per-user-bytes-max', one('per-user-bytes-max')),
    logLevel: oneOf('log-level', one('log-level'), logLevels),
  };
  const given = Object.entries(present).filter(([, value]) => value !== undefined);
  return { dataDirectory: one('data') ?? 'data', limits, ...Object.fromEntries(given) };
}

function readS3Options(settings: Settings, environment: ServeOptionSources['environment']): Pick<NodeOptions, 's3'> {
  const { tlsCaFile: _, ...s3 } = s3SettingsFromFlags(new Map(Object.entries(settings)), environment);
  const given = Object.entries(s3).filter(([, value]) => value !== undefined);
  return given.length === 0 ? {} : { s3: Object.fromEntries(given) };
}

function copyChoice(flags: ReadonlyMap<string, unknown>): NodeOptions['copy'] {
  const [isNewCluster, isMoved] = [flags.has('new-cluster'), flags.has('moved')];
  if (isNewCluster && isMoved) {
    throw new OptionsError(
      'A directory is either moved or a cluster of its own: keep one of --moved and --new-cluster.',
    );
  }
  return isNewCluster ? 'new-cluster' : isMoved ? 'moved' : undefined;
}

/** The variable of a flag, for example `TERCET_SECRET_FILE` for `secret-file`. */
function environmentName(flag: string): string {
  return `TERCET_${flag.replaceAll('-', '_').toUpperCase()}`;
}

const environmentNames = ['secret', 'old-secret', 's3-key-id', 's3-secret', 's3-session-token', ...flagNames].map(
  environmentName,
);

function readEnvironment(environment: ServeOptionSources['environment']): Settings {
  for (const name of Object.keys(environment)) {
    if (!name.startsWith('TERCET_') || environmentNames.includes(name)) continue;
    // Only an evident slip is refused, because orchestrators set variables like TERCET_SERVICE_HOST themselves.
    const isTypo = findMostSimilarName(name, environmentNames, 1) !== undefined;
    if (isTypo) throw unknownCliNameError('environment variable', name, environmentNames);
  }
  const entries = flagNames.flatMap((flag) => {
    const value = environmentValue(environmentName(flag), environment);
    return value === '' ? [] : [[flag, [value]] as const];
  });
  return Object.fromEntries(entries);
}

/** Files of variables (`docker run --env-file`) leave quotes and line ends in the value. */
function environmentValue(name: string, environment: ServeOptionSources['environment']): string {
  const value = (environment[name] ?? '').replace(/[\r\n]+$/, '');
  if (/^(["'“”‘’]).*["'“”‘’]$/.test(value)) {
    throw new OptionsError(`The value of ${name} stands in quotes, which would become part of it: leave them out.`);
  }
  return value;
}

function readConfigFile(path: string, readFile: ServeOptionSources['readFile']): FileSettings {
  const bytes = readRequiredFile(path, 'config file (--config)', readFile);
  let parsed: unknown;
  try {
    parsed = exactNumbersToDoubles(parseLosslessJson(bytes));
  } catch (error) {
    const what = error instanceof CharsetDecodingError ? 'is in an unknown encoding' : 'is not JSON';
    const next = error instanceof CharsetDecodingError ? ' Save it as UTF-8.' : '';
    throw new OptionsError(`The config file ${path} ${what}: ${(error as Error).message}.${next}`);
  }
  if (!isJsonObject(parsed)) throw new OptionsError(`The config file ${path} must hold a JSON object: {"node": "n1"}.`);
  const { limits = {}, ...rest } = parsed;
  const settings = Object.entries(rest).map(([key, value]) => [key, fileValue(key, value)] as const);
  return { settings: Object.fromEntries(settings), limits: fileLimits(limits) };
}

function fileValue(key: string, value: unknown): readonly string[] {
  const known = flagNames.filter((name) => name !== 'config');
  if (!known.some((name) => name === key))
    throw unknownCliNameError('config key', `"${key}"`, [...known, 'limits'].map(quoted));
  if (key === 'peers' && isJsonObject(value))
    return Object.entries(value).map(([name, url]) => `${name}=${String(url)}`);
  if (key === 'providers' && typeof value !== 'string') return [JSON.stringify(value)];
  if (/-(minutes|seconds|bytes-max)$/.test(key) && typeof value === 'number') return [String(value)];
  const list = Array.isArray(value) ? value : [value];
  if (!list.every((item) => typeof item === 'string')) {
    throw new OptionsError(`The config key "${key}" must be a string, or a list of strings where several make sense.`);
  }
  const isList = key === 'admin' || key === 'peers' || key === 'cors-origins';
  if (list.length !== 1 && !isList) throw new OptionsError(`The config key "${key}" takes one string.`);
  return list;
}

function fileLimits(value: unknown): Partial<AdjustableLimits> {
  if (!isJsonObject(value)) throw new OptionsError('The config key "limits" must be an object: {"jsonDepthMax": 100}.');
  for (const [name, limit] of Object.entries(value)) {
    if (!adjustableLimitNames.some((known) => known === name))
      throw unknownCliNameError('limit', `"${name}"`, adjustableLimitNames.map(quoted));
    if (typeof limit !== 'number') throw new OptionsError(`The limit "${name}" must be a number.`);
  }
  return value;
}

/** A secret file named by a flag comes first, then `TERCET_SECRET`, then a secret file named elsewhere. The same holds for the old secret. */
function readSecret(
  name: 'secret' | 'old-secret',
  fromFlags: Settings,
  settings: Settings,
  sources: ServeOptionSources,
): string | undefined {
  const flag = `${name}-file` as const;
  const direct = sources.environment[environmentName(name)];
  if (fromFlags[flag] === undefined && direct !== undefined && direct !== '') return direct;
  const path = settings[flag]?.[0];
  if (path === undefined) return undefined;
  // Any bytes may be a secret if all nodes read the same. A byte-order mark and line ends do not belong to it.
  const bytes = readRequiredFile(path, `secret file (--${flag})`, sources.readFile);
  const secret = Buffer.from(bytes).toString('utf8').trim();
  const remedy = name === 'secret' ? `openssl rand -hex 32 > ${path}` : `leave out --${flag}.`;
  if (secret === '') throw new OptionsError(`The secret file ${path} is empty: ${remedy}`);
  return secret;
}

function readRequiredFile(path: string, what: string, readFile: ServeOptionSources['readFile']): Uint8Array {
  try {
    return readFile(path);
  } catch (error) {
    throw new OptionsError(`Cannot read the ${what} ${path}: ${(error as Error).message}.`);
  }
}

function parsePeers(text: string): Readonly<Record<string, string>> {
  const peers = new Map<string, string>();
  for (const item of splitList(text)) {
    const [, name, url] = /^([^=]+)=(.+)$/.exec(item) ?? [];
    if (name === undefined || url === undefined) {
      throw new OptionsError(`"${item}" is no peer: write NAME=URL, for example --peers n1=http://10.0.0.1:5984,n2=…`);
    }
    if (peers.has(name)) throw new OptionsError(`The peer ${name} is in --peers twice: keep one.`);
    peers.set(name, url);
  }
  return Object.fromEntries(peers);
}

function parseAdmin(text: string): readonly [string, string] {
  if (text.includes('\ufffd')) {
    throw new OptionsError(
      'The name or password of an admin came in another encoding than UTF-8, and nobody could sign in with it: use a UTF-8 locale, or a config file.',
    );
  }
  const colon = text.indexOf(':');
  if (colon < 1 || colon === text.length - 1) {
    throw new OptionsError('An admin needs a name and a password: write --admin USER:PASSWORD.');
  }
  return [text.slice(0, colon), text.slice(colon + 1)];
}

function oneOf<Choice extends string>(
  flag: ServeFlag,
  text: string | undefined,
  choices: readonly Choice[],
): Choice | undefined {
  if (text === undefined) return undefined;
  const choice = choices.find((known) => known === text);
  if (choice === undefined) throw unknownCliNameError(flag.replaceAll('-', ' '), text, choices);
  return choice;
}

function readProviders(text: string | undefined): unknown {
  try {
    return text === undefined ? undefined : exactNumbersToDoubles(parseLosslessJson(Buffer.from(text)));
  } catch (error) {
    throw new OptionsError(
      `--providers is not JSON: ${(error as Error).message}. In a shell, put single quotes around it.`,
    );
  }
}

function readBytes(flag: ServeFlag, text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (/^\d+$/.test(text)) return Number(text);
  throw new OptionsError(`--${flag} takes bytes without a unit, such as 50000000, not "${text}".`);
}

function readOnOff(flag: ServeFlag, text: string | undefined): boolean | undefined {
  const choice = oneOf(flag, text, ['on', 'off']);
  return choice && choice === 'on';
}

/** Users also separate items by line ends or semicolons. No name or URL contains those, or a space. */
function splitList(text: string): string[] {
  return text
    .replaceAll(/\s*=\s*/g, '=')
    .split(/[\s,;]+/)
    .filter((item) => item !== '');
}

function quoted(name: string): string {
  return `"${name}"`;
}
