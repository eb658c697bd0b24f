/**
 * The HTTP connection of a command to a running node. A failure becomes a sentence for the operator. The commands, backups,
 * restores and the sample data of `tercet dev` send their requests through it.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { RequestError } from '../client/client-errors.ts';
import { HttpRequests, type RequestOptions } from '../client/http-requests.ts';
import { tlsReason } from '../runtime/tls-errors.ts';

const patienceMs = 60_000;
const retryMs = 500;

export interface RunningNode {
  readonly url: string;
  /** Another node, with the same credentials. */
  at(url: string): RunningNode;
  /** @throws RunningNodeError */
  json<Answer>(method: 'GET' | 'PUT' | 'POST' | 'DELETE', path: string, options: CallOptions): Promise<Answer>;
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

/** Repeats a request after a pause, for as long as `mayPass` accepts its failure. */
export async function retryWhile<Result>(
  attempt: () => Promise<Result>,
  mayPass: (error: RunningNodeError) => boolean,
): Promise<Result> {
  for (; ; await pause(retryMs)) {
    try {
      return await attempt();
    } catch (error) {
      if (!(error instanceof RunningNodeError) || !mayPass(error)) throw error;
    }
  }
}

/** Repeats a request while leaders change or a node starts again. */
export function patiently<Result>(attempt: () => Promise<Result>): Promise<Result> {
  const deadline = performance.now() + patienceMs;
  return retryWhile(attempt, ({ status }) => status === 503 && performance.now() < deadline);
}

/** Gives undefined when the node refuses the request with one of these statuses. */
export function unlessRefused<Answer>(statuses: readonly number[], answer: Promise<Answer>) {
  return answer.catch((error: unknown) => {
    if (error instanceof RunningNodeError && statuses.includes(error.status ?? 0)) return undefined;
    throw error;
  });
}

/** The credentials and the `fetch` for requests to any node. */
interface Asking {
  readonly credentials?: { readonly name: string; readonly password: string };
  readonly fetch?: typeof fetch;
}

export function nodeAt(url: string, asking: Asking = {}): RunningNode {
  const requests = new HttpRequests(url, asking);
  const explain = (error: unknown): never => {
    throw explained(error, url);
  };
  return {
    url,
    at: (other) => nodeAt(other, asking),
    send: (method, path, options) => requests.send(method, path, options).catch(explain),
    json: <Answer>(method: string, path: string, { timeoutMs, ...sent }: CallOptions) => {
      const signal = AbortSignal.timeout(timeoutMs);
      const type = sent.content instanceof Blob ? sent.content.type : 'application/json';
      return requests.json<Answer>(method, path, { signal, headers: { 'content-type': type }, ...sent }).catch(explain);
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
  const cause = isLate ? 'it does not answer' : ((error.cause as Error | undefined)?.message ?? error.message);
  return new RunningNodeError(`Cannot reach a node at ${url} (${cause}): name another one with --url.`);
}

function refusal({ status, reason }: RequestError, url: string): string {
  return status === 401 || status === 403
    ? `${url} refuses (${reason}): name an admin with --user NAME:PASSWORD or TERCET_ADMIN.`
    : `${url} answers ${status}: ${reason}`;
}
