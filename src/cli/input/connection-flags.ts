/** Builds the HTTP client of the admin commands of the CLI from `--url`, `--user`, `--tls-ca` and the environment. */

import { readFileSync } from 'node:fs';
import { unescape as percentDecoded } from 'node:querystring';
import { adminDatabaseUrlPath } from '../../admin/database-requests.ts';
import { createRunningNodeClient, type RunningNodeClient } from '../../admin/running-node-client.ts';
import { OptionsError } from '../../config/config.ts';
import { createFetchWithCustomCa } from '../../runtime/custom-ca-fetch.ts';
import { createTlsContextWithCa } from '../../runtime/tls-certificates.ts';
import type { CliFlagTable, CliFlagValues } from './flags.ts';

export const nodeConnectionFlags = {
  url: { value: 'URL', help: 'A node of the cluster (default http://127.0.0.1:5984, or TERCET_URL).' },
  'tls-ca': { value: 'FILE', help: "Certificates of authorities to trust beside the system's (or TERCET_TLS_CA)." },
  user: {
    value: 'NAME:PASSWORD',
    help: 'A server admin, if the node has any. Better as TERCET_ADMIN: others may see command lines.',
  },
} as const satisfies CliFlagTable;

const urlDefault = 'http://127.0.0.1:5984';

/** @throws OptionsError */
export function createNodeClientFromFlags(
  values: CliFlagValues,
  environment: Readonly<Record<string, string | undefined>>,
): RunningNodeClient {
  // A file of variables that was saved on Windows leaves a carriage return in each value.
  const variable = (name: string) => environment[name]?.replace(/[\r\n]+$/, '') || undefined;
  const text = values.get('url')?.[0] ?? variable('TERCET_URL') ?? urlDefault;
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol)) {
    throw new OptionsError(`"${text}" is no URL of a node: write --url ${urlDefault}.`);
  }
  const inUrl = url.username === '' ? undefined : percentDecoded(`${url.username}:${url.password}`);
  const user = values.get('user')?.[0] ?? inUrl ?? variable('TERCET_ADMIN');
  const authorities = values.get('tls-ca')?.[0] ?? variable('TERCET_TLS_CA');
  return createRunningNodeClient(url.origin, {
    ...(user !== undefined && { credentials: credentialsOf(user) }),
    ...(authorities !== undefined && { fetch: fetchTrusting(authorities) }),
  });
}

function fetchTrusting(path: string): typeof fetch {
  let ca: Buffer;
  try {
    ca = readFileSync(path);
  } catch (error) {
    throw new OptionsError(`Cannot read ${path} (--tls-ca): ${(error as Error).message}.`);
  }
  const secureContext = createTlsContextWithCa(`${path} (--tls-ca)`, ca);
  return createFetchWithCustomCa(() => ({ secureContext }));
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
