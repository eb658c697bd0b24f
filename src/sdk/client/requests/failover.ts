/**
 * Retries and failover for the HTTP requests of the client library and the browser device. `decideRetry` decides what
 * follows a failure, and `Failover` does it. The client pauses and tries again until its deadline. The
 * device asks each node once, because its sync has pauses of its own.
 *
 * 1. A write that may have arrived is sent again only if a repeat counts once.
 * 2. After such a write no error says `did_not_happen`.
 */

import { describeProxyAnswer, isHtmlPage } from '../../../core/errors/proxy-answers.ts';
import {
  isDefinitelyNotWritten,
  isNodeFailure,
  isNotFoundFromProxy,
  isPermanentRequestError,
  NoAnswerError,
  RequestError,
} from '../client-errors.ts';
import type { Call } from '../types/client-types.ts';
import { readResponseText } from './response-lines.ts';
import { abortableSleep, awaitWithDeadline, jitteredBackoffMs } from './waiting.ts';
import type { NodeResponse } from './wire.ts';
import { errorFromResponse } from './wire.ts';

export interface FailoverRequest extends Pick<Call, 'signal'> {
  /** How a write bears a repeat: through its key, by its nature, or not at all. Undefined for reads. */
  readonly write?: 'keyed' | 'idempotent' | 'once' | undefined;
  /** Whether an attempt that failed may have been written. The call sets it, and another call may go on from it. */
  mayHaveArrived?: boolean | undefined;
  /** Whether an answer of any status is read. */
  readonly readsRefusals?: boolean;
}

interface RetryBudget {
  /** The time that is left for pauses. Undefined for a caller that makes none. */
  readonly leftMs?: number;
  /** Whether the nodes recognise a repeated write by its key. */
  readonly knowsKeys?: boolean | undefined;
}

export interface RetryState extends FailoverRequest, RetryBudget {
  /** The failures since the last progress, divided by the number of nodes. */
  readonly rounds: number;
  /** Whether the failure came in the middle of a good answer. */
  readonly hasBegun: boolean;
  /** 0 if the node has named no time. */
  readonly retryAfterMs: number;
  readonly pauseMs: number;
}

/** `next_node` asks the next node at once, and `retry` asks it after the pause. */
export function decideRetry(failure: unknown, retryState: RetryState): 'next_node' | 'retry' | 'give_up' {
  const { hasBegun, knowsKeys, leftMs, mayHaveArrived, pauseMs, retryAfterMs, rounds, write } = retryState;
  const mayPause = leftMs !== undefined;
  if (mayHaveArrived && write !== 'idempotent' && !(write === 'keyed' && knowsKeys)) return 'give_up';
  if (failure instanceof RequestError && failure.subcode === 'history_too_short') return 'give_up';
  if (isNotFoundFromProxy(failure)) return rounds < 1 ? 'next_node' : 'give_up';
  // The client throws a 500 at once. A device has nobody to tell, and another node may do better.
  if (isPermanentRequestError(failure) && (mayPause || !isNodeFailure(failure))) return 'give_up';
  const hasTime = mayPause && pauseMs < leftMs;
  if (rounds < 1 && !hasBegun && !(hasTime && retryAfterMs)) return 'next_node';
  return hasTime ? 'retry' : 'give_up';
}

/** One attempt at one node. Its signal is made on first use, because that costs a good part of a call over a WebSocket. */
export class FailoverAttempt {
  isAborted = false;
  onAbort: (() => void) | undefined;
  #controller: AbortController | undefined;

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.isAborted) this.#controller.abort();
    return this.#controller.signal;
  }

  abort(): void {
    this.isAborted = true;
    this.#controller?.abort();
    this.onAbort?.();
  }
}

export interface FailoverNodesAndSender<Node, Answer extends NodeResponse = Response> {
  /** The first one is asked. A node that fails moves to the end. */
  readonly nodes: Node[];
  send(node: Node, attempt: FailoverAttempt): Promise<Answer>;
  /** The longest wait for the next sign of life. At 0 no request is sent. */
  timeoutMs(isAnswering: boolean): number;
  onFault(error: unknown, node: Node): void;
  /** The caller has taken an item. */
  onProgress?(): void;
  retryBudget?(failure: unknown, rounds: number): Promise<RetryBudget>;
}

/** Turns the body of an answer into items. A SyntaxError means that the body was cut short. */
export type ResponseStreamReader<Item> = (chunks: AsyncIterable<Uint8Array>, response: Response) => AsyncIterable<Item>;
export type FullResponseReader<Result> = (...answer: Parameters<ResponseStreamReader<Result>>) => Promise<Result>;

/** The items of an answer as they arrive. After a fault `read` gets the answer to a new request. @throws TercetError */
export async function* requestWithFailover<Node, Item>(
  request: FailoverRequest,
  route: FailoverNodesAndSender<Node>,
  read: ResponseStreamReader<Item>,
): AsyncGenerator<Item> {
  for (const failover = new Failover(request, route); ;) {
    failover.beginAttempt();
    try {
      const response = await failover.send();
      for await (const item of read(chunksOf(response, failover), response)) {
        yield item;
        failover.noteProgress();
      }
      return;
    } catch (error) {
      await failover.recover(error);
    }
  }
}

/** As {@link requestWithFailover} for an answer that is one text. The frequent calls take this way, which needs no generators. */
export async function requestTextWithFailover<Node, Result>(
  request: FailoverRequest,
  route: FailoverNodesAndSender<Node, NodeResponse>,
  read: (text: string, response: NodeResponse) => Result,
): Promise<Result> {
  for (const failover = new Failover(request, route); ;) {
    failover.beginAttempt();
    try {
      const response = await failover.send();
      return read(
        'wholeText' in response ? response.wholeText : await readResponseText(chunksOf(response, failover)),
        response,
      );
    } catch (error) {
      await failover.recover(error);
    }
  }
}

/** The attempts of one request. */
class Failover<Node, Answer extends NodeResponse> {
  readonly #request: FailoverRequest;
  readonly #route: FailoverNodesAndSender<Node, Answer>;
  #current!: {
    readonly node: Node;
    readonly attempt: FailoverAttempt;
    isBroken: boolean;
    response: Answer | undefined;
  };
  #failure: unknown;
  #failures = 0;

  constructor(request: FailoverRequest, route: FailoverNodesAndSender<Node, Answer>) {
    this.#request = request;
    this.#route = route;
  }

  /** @throws the error for the caller, if no time is left */
  beginAttempt(): void {
    if (this.#request.signal?.aborted || !(this.#route.timeoutMs(false) > 0)) this.#giveUp();
    this.#current = {
      node: this.#route.nodes[0]!,
      attempt: new FailoverAttempt(),
      isBroken: false,
      response: undefined,
    };
  }

  async send(): Promise<Answer> {
    const current = this.#current;
    const response = await this.withTimeout(this.#route.send(current.node, current.attempt));
    current.response = response;
    if (!response.ok && !this.#request.readsRefusals) throw await this.withTimeout(errorFromResponse(response));
    return response;
  }

  withTimeout<Result>(step: Promise<Result>): Promise<Result> {
    const current = this.#current;
    const deadlineMs = this.#route.timeoutMs(current.response !== undefined);
    return awaitWithDeadline(step, { signal: this.#request.signal, deadlineMs }).catch((error) => {
      current.isBroken = true;
      throw error;
    });
  }

  noteProgress(): void {
    this.#route.onProgress?.();
    this.#failures = 0;
  }

  /** Resolves when the next attempt may begin. @throws the error for the caller */
  async recover(error: unknown): Promise<void> {
    const [request, route] = [this.#request, this.#route];
    const { attempt, isBroken, node, response } = this.#current;
    attempt.abort();
    request.signal?.throwIfAborted();
    const culprit = culpritOf(error, isBroken);
    if (culprit === 'reader') throw error;
    request.mayHaveArrived ||= request.write !== undefined && !isDefinitelyNotWritten(error);
    this.#failure = failureToReport({ earlier: this.#failure, latest: error }, response);
    if (culprit === 'node') {
      moveFailedNodeToEndOfList(route.nodes, node);
      route.onFault(error, node);
    }
    const rounds = ++this.#failures / route.nodes.length;
    const pause = pauseAfter(response, rounds);
    const retryBudget = await route.retryBudget?.(this.#failure, rounds);
    const hasBegun = response?.ok === true;
    const decision = decideRetry(this.#failure, { ...request, ...retryBudget, ...pause, hasBegun, rounds });
    if (decision === 'give_up') this.#giveUp();
    if (decision === 'retry') await abortableSleep(pause.pauseMs, request.signal);
  }

  #giveUp(): never {
    this.#request.signal?.throwIfAborted();
    throw errorForCaller(this.#failure, this.#request);
  }
}

/**
 * | Culprit   | The error                                                 | Consequence                           |
 * |-----------|-----------------------------------------------------------|---------------------------------------|
 * | `reader`  | comes from the caller's own code, such as its storage     | the caller gets it unchanged          |
 * | `request` | is a refusal that any node would give                     | the node stays first in the list      |
 * | `node`    | is any other failure of the node, its proxy or connection | the node moves to the end of the list |
 *
 * @param isBroken a wait for the network has failed
 */
function culpritOf(error: unknown, isBroken: boolean): 'reader' | 'request' | 'node' {
  if (!isBroken && !(error instanceof RequestError || error instanceof SyntaxError)) return 'reader';
  return isPermanentRequestError(error) && !isNodeFailure(error) && !isNotFoundFromProxy(error) ? 'request' : 'node';
}

function failureToReport(
  { earlier, latest }: { readonly earlier: unknown; readonly latest: unknown },
  response: NodeResponse | undefined,
): unknown {
  // Silence does not replace an earlier failure, which says more.
  if (latest instanceof NoAnswerError) return earlier;
  // An attachment may be a page too, so only a failed read shows that a hotspot or a site's server has answered.
  if (latest instanceof SyntaxError && response && isHtmlPage(response))
    return new TypeError(describeProxyAnswer(response));
  return latest;
}

function pauseAfter(response: NodeResponse | undefined, rounds: number): Pick<RetryState, 'pauseMs' | 'retryAfterMs'> {
  const retryAfterMs = Number(response?.headers.get('retry-after')) * 1_000 || 0;
  return { retryAfterMs, pauseMs: retryAfterMs || jitteredBackoffMs(rounds - 1) };
}

/** Keeps invariant 2: the refusal of the last attempt says nothing about an earlier one. */
function errorForCaller(failure: unknown, { mayHaveArrived }: FailoverRequest): NoAnswerError | RequestError {
  if (!(failure instanceof RequestError))
    return new NoAnswerError(failure, mayHaveArrived ? 'unknown' : 'did_not_happen');
  const { error, reason, status, subcode } = failure;
  return mayHaveArrived ? new RequestError(status, error, reason, 'unknown', subcode) : failure;
}

/** Calls that fail together move the list on only once. */
export function moveFailedNodeToEndOfList<Node>(nodes: Node[], node: Node): void {
  if (nodes[0] === node) nodes.push(nodes.shift()!);
}

export async function readFullResponse<Result>(
  items: (read: ResponseStreamReader<Result>) => AsyncIterable<Result>,
  read: FullResponseReader<Result>,
): Promise<Result> {
  let result: Result;
  for await (const only of items(async function* (chunks, response) {
    yield await read(chunks, response);
  }))
    result = only;
  return result!;
}

async function* chunksOf(
  { body }: Response,
  failover: Pick<Failover<unknown, Response>, 'withTimeout'>,
): AsyncIterable<Uint8Array> {
  if (body === null) return;
  const reader = body.getReader();
  try {
    for (;;) {
      const { done, value } = await failover.withTimeout(reader.read());
      if (done) return;
      yield value;
    }
  } finally {
    // Frees the connection when the caller stops early. Cancelling a broken connection fails, which does no harm.
    reader.cancel().catch(() => undefined);
  }
}
