/**
 * The HTTP client with which CLI commands, backups, restores and `tercet dev` call a running node. It turns a failure
 * into a sentence for the operator.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { describeProxyAnswer, isHtmlPage } from '../../core/errors/proxy-answers.ts';
import { explainTlsError } from '../../core/runtime/tls-errors.ts';
import { RequestError } from '../../sdk/client/client-errors.ts';
import { type HttpRequestOptions, JsonHttpClient } from '../../sdk/client/requests/json-http-client.ts';

const unavailableRetryMsMax = 60_000;
const retryMs = 500;

export interface RunningNodeClient {
  readonly url: string;
  /** Another node, with the same credentials. */
  at(url: string): RunningNodeClient;
  /** @throws NodeAdminRequestError */
  json<Result>(method: 'GET' | 'PUT' | 'POST' | 'DELETE', path: string, options: CallOptions): Promise<Result>;
  /** The answer with its body unread, for large answers. @throws NodeAdminRequestError */
  send(method: string, path: string, options?: HttpRequestOptions): Promise<Response>;
}

interface CallOptions {
  readonly timeoutMs: number;
  readonly body?: object;
  /** In place of `body`: JSON as text, or a Blob with its own type. */
  readonly content?: string | Blob;
}

/** A sentence for the operator: the node cannot be reached, or it refuses. */
export class NodeAdminRequestError extends Error {
  override readonly name = 'NodeAdminRequestError';
  /** The error that the node answered, in the words of its API; undefined when it did not answer. */
  readonly answer: Pick<RequestError, 'status' | 'error' | 'reason' | 'subcode'> | undefined;
  /** Nothing has answered at the address. Another server, or a wrong certificate, is an answer. */
  readonly isUnreachable: boolean;

  constructor(message: string, answer?: NodeAdminRequestError['answer'], { isUnreachable = false } = {}) {
    super(message);
    this.answer = answer;
    this.isUnreachable = isUnreachable;
  }

  get status(): number | undefined {
    return this.answer?.status;
  }

  /** Whether a node has refused with one of these statuses. A proxy's 404 or 405 says nothing about a database or a release. */
  isFromNodeWith(...statuses: readonly number[]): boolean {
    return this.answer !== undefined && this.answer.subcode !== 'proxy' && statuses.includes(this.answer.status);
  }
}

export async function retryNodeRequestWhile<Result>(
  attempt: () => Promise<Result>,
  shouldRetry: (error: NodeAdminRequestError) => boolean,
): Promise<Result> {
  for (; ; await pause(retryMs)) {
    try {
      return await attempt();
    } catch (error) {
      if (!(error instanceof NodeAdminRequestError) || !shouldRetry(error)) throw error;
    }
  }
}

/** Repeats a request while leaders change or a node starts again. */
export function retryWhileUnavailable<Result>(attempt: () => Promise<Result>): Promise<Result> {
  const deadline = performance.now() + unavailableRetryMsMax;
  return retryNodeRequestWhile(attempt, ({ status }) => status === 503 && performance.now() < deadline);
}

/** Gives undefined when the node refuses the request with one of these statuses. */
export function undefinedOnHttpStatuses<Result>(statuses: readonly number[], response: Promise<Result>) {
  return response.catch((error: unknown) => {
    if (error instanceof NodeAdminRequestError && error.isFromNodeWith(...statuses)) return undefined;
    throw error;
  });
}

interface ConnectionOptions {
  readonly credentials?: { readonly name: string; readonly password: string };
  readonly fetch?: typeof fetch;
}

export function createRunningNodeClient(url: string, connection: ConnectionOptions = {}): RunningNodeClient {
  const requests = new JsonHttpClient(url, connection);
  const explain = (error: unknown): never => {
    throw toRunningNodeError(error, url);
  };
  const send: RunningNodeClient['send'] = async (method, path, options) => {
    const response = await requests.send(method, path, options).catch(explain);
    if (!isHtmlPage(response)) return response;
    await response.body?.cancel();
    throw new NodeAdminRequestError(`${url}: ${describeProxyAnswer(response)}`);
  };
  return {
    url,
    at: (other) => createRunningNodeClient(other, connection),
    send,
    json: async <Result>(method: string, path: string, { timeoutMs, ...sent }: CallOptions) => {
      const signal = AbortSignal.timeout(timeoutMs);
      const type = sent.content instanceof Blob ? sent.content.type : 'application/json';
      const response = await send(method, path, { signal, headers: { 'content-type': type }, ...sent });
      return (response.json() as Promise<Result>).catch(explain);
    },
  };
}

function toRunningNodeError(error: unknown, url: string): unknown {
  if (error instanceof RequestError) return new NodeAdminRequestError(formatRefusal(error, url), error);
  if (!(error instanceof Error)) return error;
  if (error instanceof SyntaxError)
    return new NodeAdminRequestError(`${url} answers without JSON, so it is no node: name one with --url.`);
  const isTimeout = error.name === 'TimeoutError';
  if (!isTimeout && !(error instanceof TypeError)) return error;
  const untrusted = explainTlsError(error.cause);
  if (untrusted !== undefined) return new NodeAdminRequestError(`No TLS with ${url}: ${untrusted}.`);
  const cause = isTimeout ? 'it does not answer' : ((error.cause as Error | undefined)?.message ?? error.message);
  const message = `Cannot reach a node at ${url} (${cause}): name another one with --url.`;
  return new NodeAdminRequestError(message, undefined, { isUnreachable: true });
}

function formatRefusal({ reason, status, subcode }: RequestError, url: string): string {
  if (subcode === 'proxy') return `${url}: ${reason}`;
  return status === 401 || status === 403
    ? `${url} refuses (${reason}): name an admin with --user NAME:PASSWORD or TERCET_ADMIN.`
    : `${url} answers ${status}: ${reason}`;
}
