/** The node that a command talks to: its URL, its credentials, and clear errors when it does not answer. */

import { readFileSync } from 'node:fs';
import { unescape as percentDecoded } from 'node:querystring';
import { setTimeout as pause } from 'node:timers/promises';
import { RequestError } from '../client/client-errors.ts';
import { HttpRequests, type RequestOptions } from '../client/http-requests.ts';
import { OptionsError } from '../config/config.ts';
import { trusting } from '../runtime/certificates.ts';
import { tlsReason } from '../runtime/tls-errors.ts';
import { trustingFetch } from '../runtime/trusting-fetch.ts';
import type { FlagTable } from './flags.ts';

export const nodeFlags = {
  url: { value: 'URL', help: 'A node of the cluster (default http://127.0.0.1:5984, or TERCET_URL).' },
  'tls-ca': {
    value: 'FILE',
    help: "Certificates of authorities to trust beside the system's (or TERCET_TLS_CA).",
  },
  user: {
    value: 'NAME:PASSWORD',
    help: 'A server admin, if the node has any. Better as TERCET_ADMIN: others may see command lines.',
  },
} as const satisfies FlagTable;

const urlDefault = 'http://127.0.0.1:5984';
const patienceMs = 60_000;
const retryMs = 500;

export interface RunningNode {
  readonly url: string;
  /** Another node, with the same credentials. */
  at(url: string): RunningNode;
  /** @throws RunningNodeError */
  json<Answer>(
    method: 'GET' | 'PUT' | 'POST' | 'DELETE',
    path: string,
    options: CallOptions,
  ): Promise<Answer>;
  /** The answer with its body unread, for large answers. @throws RunningNodeError */
  send(method: string, path: string, options?: RequestOptions): Promise<Response>;
}

interface CallOptions {
  readonly timeoutMs: number;
  readonly body?: object;
  /** In place of `body`: JSON as text, or a Blob with its own type. */
  readonly content?: string | Blob;
}

/** A sentence for the operator: the node cannot be reached, or it refuses. */
export class RunningNodeError extends Error {
  override readonly name = 'RunningNodeError';
  /** The error that the node answered, in the words of its API; undefined when it did not answer. */
  readonly answer: Pick<RequestError, 'status' | 'error' | 'reason' | 'subcode'> | undefined;

  constructor(message: string, answer?: RunningNodeError['answer']) {
    super(message);
    this.answer = answer;
  }

  get status(): number | undefined {
    return this.answer?.status;
  }
}

/** Repeats a request while leaders change or a node starts again. */
export async function patiently<Result>(attempt: () => Promise<Result>): Promise<Result> {
  const deadline = performance.now() + patienceMs;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      const isPassing = error instanceof RunningNodeError && error.status === 503;
      if (!isPassing || performance.now() >= deadline) throw error;
      await pause(retryMs);
    }
  }
}

/** @throws OptionsError */
export function runningNode(
  values: ReadonlyMap<string, readonly string[]>,
  environment: Readonly<Record<string, string | undefined>>,
): RunningNode {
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
  return nodeAt(url.origin, {
    ...(user !== undefined && { credentials: credentialsOf(user) }),
    ...(authorities !== undefined && { fetch: fetchTrusting(authorities) }),
  });
}

type Credentials = { readonly name: string; readonly password: string };

function fetchTrusting(path: string): typeof fetch {
  let ca: Buffer;
  try {
    ca = readFileSync(path);
  } catch (error) {
    throw new OptionsError(`Cannot read ${path} (--tls-ca): ${(error as Error).message}.`);
  }
  const secureContext = trusting(`${path} (--tls-ca)`, ca);
  return trustingFetch(() => ({ secureContext }));
}

/** The credentials and the `fetch` for requests to any node. */
interface Asking {
  readonly credentials?: Credentials;
  readonly fetch?: typeof fetch;
}

function credentialsOf(text: string): Credentials {
  const colon = text.indexOf(':');
  if (colon < 1) throw new OptionsError('--user needs a name and a password: write --user NAME:PASSWORD.');
  return { name: text.slice(0, colon), password: text.slice(colon + 1) };
}

function nodeAt(url: string, asking: Asking): RunningNode {
  const requests = new HttpRequests(url, asking);
  return {
    url,
    at: (other) => nodeAt(other, asking),
    send: (method, path, options) =>
      requests.send(method, path, options).catch((error: unknown) => {
        throw explained(error, url);
      }),
    json: async (method, path, { timeoutMs, ...sent }) => {
      try {
        const signal = AbortSignal.timeout(timeoutMs);
        const headers = {
          'content-type': sent.content instanceof Blob ? sent.content.type : 'application/json',
        };
        return await requests.json(method, path, { signal, headers, ...sent });
      } catch (error) {
        throw explained(error, url);
      }
    },
  };
}

function explained(error: unknown, url: string): unknown {
  if (error instanceof RequestError) return new RunningNodeError(refusal(error, url), error);
  if (!(error instanceof Error)) return error;
  if (error instanceof SyntaxError)
    return new RunningNodeError(`${url} answers without JSON, so it is no node: name one with --url.`);
  const isLate = error.name === 'TimeoutError';
  if (!isLate && !(error instanceof TypeError)) return error;
  const untrusted = tlsReason(error.cause);
  if (untrusted !== undefined) return new RunningNodeError(`No TLS with ${url}: ${untrusted}.`);
  const cause = isLate
    ? 'it does not answer'
    : ((error.cause as Error | undefined)?.message ?? error.message);
  return new RunningNodeError(`Cannot reach a node at ${url} (${cause}): name another one with --url.`);
}

function refusal({ status, reason }: RequestError, url: string): string {
  switch (status) {
    case 401:
    case 403:
      return `${url} refuses (${reason}): name an admin with --user NAME:PASSWORD or TERCET_ADMIN.`;
    default:
      return `${url} answers ${status}: ${reason}`;
  }
}

/** @throws OptionsError */
export function pathOfDatabase(name: string): string {
  // People swap the operands, and a URL would drop `.` and `..`.
  if (/^$|^-$|\./.test(name))
    throw new OptionsError(`"${name}" is no name of a database: the database comes first.`);
  return `/${encodeURIComponent(name)}`;
}
