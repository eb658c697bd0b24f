/**
 * Every request of the console. A 401 opens the sign-in, and the request is repeated after it. A read goes on with the next
 * node when one is silent. A write does not, because the silent node may have stored it.
 */

import { dictionary } from '../../examples/shared/language.ts';
import { errorSubcodeFromReason } from '../../src/core/errors/error-messages.ts';
import { describeProxyAnswer, isHtmlPage, parseRefusalBody } from '../../src/core/errors/proxy-answers.ts';
import { askedNode, leaveNode } from './nodes.ts';
import { type Query, queryText } from './paths.ts';
import { person, untilSignedIn } from './session.ts';

const words = dictionary({
  en: {
    silent: 'The node does not answer.',
    unknown: 'The node did not answer. It may have stored the change: check that before you try again.',
    proxy: (answer: Response) => describeProxyAnswer(answer),
  },
  ko: {
    silent: '노드가 응답하지 않습니다.',
    unknown: '노드가 응답하지 않았습니다. 변경이 저장되었을 수 있으니 확인한 뒤 다시 시도하세요.',
    proxy: ({ headers, status }: Response) => {
      const server = headers.get('server');
      const cause =
        status === 413
          ? '요청 본문 크기 제한을'
          : status > 501
            ? '제한 시간과 노드 연결을'
            : '주소, 경로, 로그인 설정을';
      return `노드 대신 프록시${server ? `(${server})` : ''}가 ${status} 상태로 응답했습니다. 프록시의 ${cause} 확인하세요.`;
    },
  },
});

export interface Asking {
  readonly method?: 'GET' | 'PUT' | 'POST' | 'DELETE';
  readonly query?: Query;
  /** A string is JSON already, and a blob goes as it is. Other values become JSON. */
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal | undefined;
  /** For a POST that changes nothing. */
  readonly isRead?: boolean;
  /** The answer is an attachment, which may be a page. Any other page comes from a proxy. */
  readonly isAttachment?: boolean;
  /** A 401 is an error like others, and opens no dialog. */
  readonly withoutSignIn?: boolean;
  /** The node counts as silent when its answer does not begin in this time. */
  readonly headerTimeoutMs?: number;
}

/** The node's refusal, with its reason as the message. The status is 0 when no node answered. */
export class Refusal extends Error {
  readonly status: number;
  readonly headers: Headers | undefined;

  constructor(status: number, reason: string, headers?: Headers) {
    super(reason);
    this.status = status;
    this.headers = headers;
  }
}

/** A server in between has answered in the node's place. */
export class ProxyRefusal extends Refusal {
  constructor(answer: Response) {
    super(answer.status, words().proxy(answer), answer.headers);
  }
}

/** Whether a read found only the deletion of a document. */
export function isDeletion(error: unknown): boolean {
  return error instanceof Refusal && errorSubcodeFromReason(error.status, error.message) === 'deleted';
}

/** A proxy's 404 does not count, because it does not show that anything is missing. */
export function hasStatus(error: unknown, status: number): boolean {
  return error instanceof Refusal && error.status === status && !(error instanceof ProxyRefusal && status === 404);
}

/** Not for the bodies of documents: `JSON.parse` rounds long numbers. */
export async function ask<T>(path: string, asking?: Asking): Promise<T> {
  return (await request(path, asking)).json();
}

/** Gives a successful answer, or throws a {@link Refusal}. */
export async function request(path: string, asking: Asking = {}): Promise<Response> {
  const requester = person.peek();
  let answer = await fromAnyNode(path, asking);
  // A slow refusal may arrive after the person has signed in.
  if (answer.status === 401 && !asking.withoutSignIn && (person.peek() !== requester || (await untilSignedIn())))
    answer = await fromAnyNode(path, asking);
  if (answer.ok && (asking.isAttachment || !isHtmlPage(answer))) return answer;
  const { isFromProxy, reason } = parseRefusalBody(answer, await answer.text());
  throw isFromProxy ? new ProxyRefusal(answer) : new Refusal(answer.status, reason, answer.headers);
}

async function fromAnyNode(path: string, asking: Asking): Promise<Response> {
  const node = askedNode.peek();
  const answer = await fromNode(node, path, asking);
  if (isOfLiveNode(answer)) return answer!;
  const hasNext = await leaveNode(node);
  if (!isRead(asking)) throw silence(words().unknown, answer);
  const second = hasNext ? await fromNode(askedNode.peek(), path, asking) : undefined;
  if (isOfLiveNode(second)) return second!;
  throw silence(words().silent, second ?? answer);
}

/** A proxy answers for its dead node, and not in JSON. */
function isOfLiveNode(answer: Response | undefined): boolean {
  return answer !== undefined && (answer.status < 502 || isJson(answer));
}

function silence(sentence: string, ofProxy: Response | undefined): Refusal {
  return new Refusal(0, ofProxy ? `${sentence} ${words().proxy(ofProxy)}` : sentence);
}

/** Undefined: the node is silent. */
async function fromNode(node: string, path: string, asking: Asking): Promise<Response | undefined> {
  const { method = 'GET', query = {}, body = null, headers, signal, headerTimeoutMs } = asking;
  const controller = new AbortController();
  const timer = headerTimeoutMs === undefined ? undefined : setTimeout(() => controller.abort(), headerTimeoutMs);
  const sent = new Request(node + path + queryText(query), {
    method,
    credentials: 'include',
    cache: 'no-store',
    headers: {
      accept: 'application/json',
      ...(method !== 'GET' && { 'content-type': 'application/json' }),
      ...headers,
    },
    body: body === null || typeof body === 'string' || body instanceof Blob ? body : JSON.stringify(body),
    signal: signal === undefined ? controller.signal : AbortSignal.any([signal, controller.signal]),
  });
  // A frozen node keeps its connections open, so reads leave it when the page does.
  const stopWatching = askedNode.subscribe((asked) => {
    if (asked !== node && isRead(asking)) controller.abort();
  });
  try {
    return await fetch(sent);
  } catch (error) {
    if (signal?.aborted) throw error;
    return undefined;
  } finally {
    clearTimeout(timer);
    stopWatching();
  }
}

function isRead(asking: Asking): boolean {
  return asking.isRead ?? (asking.method ?? 'GET') === 'GET';
}

function isJson(answer: Response): boolean {
  return answer.headers.get('content-type')?.includes('json') === true;
}
