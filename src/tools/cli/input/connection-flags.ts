/** Builds the HTTP client of the admin commands of the CLI from `--url`, `--user`, `--tls-ca`, the environment, or an app's `tercet dev`. */

import { unescape as percentDecoded } from 'node:querystring';
import { OptionsError } from '../../../core/config/config.ts';
import { createFetchWithCustomCa } from '../../../core/runtime/custom-ca-fetch.ts';
import { readTlsConnectOptions } from '../../../core/runtime/tls-certificates.ts';
import { adminDatabaseUrlPath } from '../../admin/database-requests.ts';
import {
  createRunningNodeClient,
  NodeAdminRequestError,
  type RunningNodeClient,
} from '../../admin/running-node-client.ts';
import { findAppNode } from '../../dev/app-admin.ts';
import { defaultDevDirectory } from '../../dev/directory.ts';
import type { CliFlagTable, CliFlagValues } from './flags.ts';

export const nodeConnectionFlags = {
  url: {
    value: 'URL',
    help: 'A node of the cluster, or a proxy with its path, such as https://db.example/eu1\n(default TERCET_URL, the app\'s nodes of "tercet dev", or http://127.0.0.1:5984).',
  },
  'tls-ca': { value: 'FILE', help: "Certificates of authorities to trust beside the system's (or TERCET_TLS_CA)." },
  user: {
    value: 'NAME:PASSWORD',
    help: 'A server admin, if the node has any. Better as TERCET_ADMIN: others may see command lines.',
  },
} as const satisfies CliFlagTable;

const urlDefault = 'http://127.0.0.1:5984';
/** Longer than a node waits for a leader before it refuses a path in a database. */
const probeTimeoutMs = 10_000;

type Environment = Readonly<Record<string, string | undefined>>;

/** A file of variables that was saved on Windows leaves a carriage return in each value. */
const variableOf = (environment: Environment, name: string) => environment[name]?.replace(/[\r\n]+$/, '') || undefined;

/** Undefined when the operator has named no node. */
export function namedNodeUrl(values: CliFlagValues, environment: Environment): string | undefined {
  return values.get('url')?.[0] ?? variableOf(environment, 'TERCET_URL');
}

/** @param warn is told when the command leaves out a part of the URL's path @throws OptionsError */
export async function createNodeClientFromFlags(
  values: CliFlagValues,
  environment: Environment,
  warn: (text: string) => void,
): Promise<RunningNodeClient> {
  const variable = (name: string) => variableOf(environment, name);
  const named = namedNodeUrl(values, environment);
  const ofApp = values.has('user') ? undefined : await findAppNode(defaultDevDirectory, named);
  if (ofApp !== undefined) return ofApp;
  const text = named ?? urlDefault;
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol)) {
    throw new OptionsError(`"${text}" is no URL of a node: write --url ${urlDefault}.`);
  }
  const inUrl = url.username === '' ? undefined : percentDecoded(`${url.username}:${url.password}`);
  const user = values.get('user')?.[0] ?? inUrl ?? variable('TERCET_ADMIN');
  const authorities = values.get('tls-ca')?.[0] ?? variable('TERCET_TLS_CA');
  const login = user === undefined ? {} : { credentials: credentialsOf(user) };
  const transport =
    authorities === undefined ? {} : { fetch: createFetchWithCustomCa(readTlsConnectOptions(authorities)) };
  // People paste the address of the console.
  const given = url.origin + url.pathname.replace(/\/(_console|_utils)(\/.*)?$/, '').replace(/\/+$/, '');
  const admin = createRunningNodeClient(given, { ...transport, ...login });
  const root = await findApiRoot(given, createRunningNodeClient(given, transport), admin);
  if (root !== given) warn(`tercet: no cluster is served at ${given}, so this command asks ${root}.`);
  return admin.at(root);
}

/**
 * A path may be a proxy's prefix, a database, or both. The root is its longest beginning below which a node answers `/_up`.
 * Only a node's own answer shortens the path. While a proxy cannot reach one cluster, a shorter path may lead to another cluster.
 */
async function findApiRoot(url: string, anonymous: RunningNodeClient, admin: RunningNodeClient): Promise<string> {
  if (new URL(url).pathname === '/') return url;
  // A wrong password would make the root look like a private database, so only a proxy that asks for a login gets one.
  let answer = await probe(anonymous.at(url));
  if (answer === 'proxy_login') answer = await probe(admin.at(url), { hasLogin: true });
  return answer === 'below_root' ? findApiRoot(url.slice(0, url.lastIndexOf('/')), anonymous, admin) : url;
}

async function probe(node: RunningNodeClient, { hasLogin = false } = {}) {
  try {
    const up = await node.json<{ seeds?: unknown }>('GET', '/_up', { timeoutMs: probeTimeoutMs });
    return up?.seeds === undefined ? 'below_root' : 'root';
  } catch (error) {
    if (!(error instanceof NodeAdminRequestError)) throw error;
    const { answer, status } = error;
    if (answer?.subcode === 'proxy') return status === 401 || status === 403 ? 'proxy_login' : 'unknown';
    // The command's own first request meets such a failure again, and reports it.
    return answer === undefined || (hasLogin && status === 401) ? 'unknown' : 'below_root';
  }
}

function credentialsOf(text: string) {
  const colon = text.indexOf(':');
  if (colon < 1) throw new OptionsError('--user needs a name and a password: write --user NAME:PASSWORD.');
  return { name: text.slice(0, colon), password: text.slice(colon + 1) };
}

/** @throws OptionsError */
export function databaseUrlPathFromCliArg(name: string): string {
  // People swap the operands, and a URL would drop `.` and `..`.
  if (/^$|^-$|\./.test(name)) throw new OptionsError(`"${name}" is no name of a database: the database comes first.`);
  return adminDatabaseUrlPath(name);
}
