/**
 * Batches the concurrent calls of the HTTP client (`DatabaseClient`): the `put` and `add` calls of one tick go in one
 * request, and the `get` calls in another. A request costs both sides many times as much as a row in it. The law: each
 * call ends as it would if all calls were single requests that leave in the order of the calls.
 *
 * 1. No call waits for a timer or for another call's answer, and a call that comes alone goes alone.
 * 2. Calls share a request only if they have the same token, signal and deadline, and no other option.
 * 3. A further write of an id goes alone, and leaves after the earlier ones.
 * 4. A call that the shared request did not complete is sent again alone, so its error is the one that it would have had anyway.
 * 5. A write that may have arrived is not sent again after a failure of the whole request.
 */

import { RequestError } from '../client-errors.ts';
import { bulkBodyOf, type UpgradeClaim } from '../documents/upgrade-claims.ts';
import type { Call, Written } from '../types/client-types.ts';
import type { ClientCallExecutor, ClientLibraryRequest } from './client-call-executor.ts';
import { type AuthHeaderAcrossRetries, getBearerAuthorization } from './tokens.ts';
import { atEndOfTick, awaitWithDeadline } from './waiting.ts';
import type { NodeResponse } from './wire.ts';

/** Several requests of this size keep client and node at work at the same time. */
const rowsMax = 32;
/** Other calls must not wait for a larger document. */
const rowLengthMax = 16_384;
/** A shared request has the whole deadline. A call that has less than this part left after the wait for its token goes alone. */
const timeLeftMin = 0.99;

/** The share of one call in an answer. Without `row`, the call has to go alone. */
interface BatchedResult<Row> extends Pick<ClientLibraryRequest, 'firstSentAtMs' | 'mayHaveArrived'> {
  readonly row?: Row;
  /** The time that the call has left, if a request was sent or its token keeps it out of one. */
  readonly left?: Call | undefined;
  /** The token of the call, if the client has asked for it. A shared request may have renewed it. */
  readonly login?: AuthHeaderAcrossRetries | undefined;
  readonly response?: NodeResponse | undefined;
}

interface Batch {
  readonly signal: AbortSignal | undefined;
  readonly texts: string[];
  /** Of the writes that have one, at the indexes of their texts. */
  readonly claims: (UpgradeClaim | undefined)[];
  readonly answer: Promise<BatchedResult<readonly unknown[]>>;
}

type WrittenRow = Partial<Written> & { readonly error?: string; readonly reason?: string };

/** Compressing a few rows takes longer than sending them within a datacenter. Browsers drop this header. */
const headers = { 'accept-encoding': 'identity' };
const bulkWriteRequest: ClientLibraryRequest = {
  path: '/_bulk_docs',
  query: { bad_rows_alone: true },
  headers,
  write: 'keyed',
};
const bulkReadRequest: ClientLibraryRequest = { path: '/_all_docs', query: { include_docs: true }, headers };

export class ClientCallBatcher {
  readonly #calls: ClientCallExecutor;
  readonly #open = new Map<string, Batch>();
  /** The documents that calls of this tick write. */
  readonly #written = new Set<string>();
  #tick: Promise<void> | undefined;

  constructor(calls: ClientCallExecutor) {
    this.#calls = calls;
  }

  /** @param text undefined for a write that has to go alone */
  async write(
    database: string,
    id: unknown,
    text: string | undefined,
    call: Call,
    claim?: UpgradeClaim,
  ): Promise<BatchedResult<WrittenRow>> {
    const own = this.#calls.options.token ? await this.#authorize(call) : {};
    const name = `${database} ${id}`;
    const isAgain = this.#written.has(name);
    this.#written.add(name);
    const end = this.#endOfTick();
    const slot = isAgain ? undefined : this.#join(bulkWriteRequest, database, id, text, call, own);
    if (!slot && !isAgain) return own;
    if (slot && claim) slot.claims[slot.at] = claim;
    return resultAt(own, await (slot?.answer ?? end.then(() => ({}))), slot?.at);
  }

  /** Only for single-leader databases, whose lists keep the same promise as their reads of one document. */
  async read<Doc>(database: string, id: string, call: Call): Promise<BatchedResult<{ readonly doc?: Doc | null }>> {
    const own = this.#calls.options.token ? await this.#authorize(call) : {};
    const slot = this.#join(bulkReadRequest, database, id, JSON.stringify(id), call, own);
    return slot ? resultAt(own, await slot.answer, slot.at) : own;
  }

  /** Asks for the token before the call meets others, because the answer may depend on the caller's context. */
  async #authorize(call: Call): Promise<BatchedResult<never>> {
    const left = this.#calls.startDeadline(call);
    const whole = left();
    try {
      const login = {
        authorization: await awaitWithDeadline(getBearerAuthorization(this.#calls.options.token!, false), whole),
      };
      // A call without a token goes alone, because a 401 may bring it one.
      if (login.authorization && left().deadlineMs >= whole.deadlineMs * timeLeftMin) return { login };
      return { login, left: left() };
    } catch {
      // The single request asks again, and reports the failure.
      return { left: left() };
    }
  }

  #endOfTick(): Promise<void> {
    this.#tick ??= new Promise<void>((end) => atEndOfTick(end)).then(() => {
      this.#tick = undefined;
      this.#open.clear();
      this.#written.clear();
    });
    return this.#tick;
  }

  /** Undefined: the call cannot share a request. */
  #join(
    request: ClientLibraryRequest,
    database: string,
    id: unknown,
    text: string | undefined,
    call: Call,
    { left, login }: BatchedResult<never>,
  ) {
    if (left || !text || text.length > rowLengthMax || !isOrdinary(id) || !isOrdinary(database)) return;
    if (Object.keys(call).some((name) => name !== 'signal' && name !== 'deadlineMs')) return;
    const { deadlineMs, signal } = call;
    const list = request.write ? 'docs' : 'keys';
    const key = JSON.stringify([list, `${deadlineMs}`, !signal, database, login]);
    let batch = this.#open.get(key);
    if (!batch || batch.texts.length === rowsMax || batch.signal !== signal) {
      const [texts, claims]: [Batch['texts'], Batch['claims']] = [[], []];
      const body = () => (request.write ? bulkBodyOf(texts, claims) : `{"keys":[${texts}]}`);
      const answer = this.#endOfTick().then(() =>
        texts.length > 1 ? this.#send({ ...request, database, deadlineMs, login, signal, body: body() }) : {},
      );
      batch = { signal, texts, claims, answer };
      this.#open.set(key, batch);
    }
    return { answer: batch.answer, claims: batch.claims, at: batch.texts.push(text) - 1 };
  }

  async #send(request: ClientLibraryRequest): Batch['answer'] {
    const left = this.#calls.startDeadline(request);
    let response!: NodeResponse;
    try {
      const answer = await this.#calls.json<unknown[] & { rows?: unknown[] }>(request, (_, whole) => {
        response = whole;
      });
      const { firstSentAtMs, login, mayHaveArrived } = request;
      return { row: answer.rows ?? answer, response, left: left(), login, mayHaveArrived, firstSentAtMs };
    } catch (error) {
      const { firstSentAtMs, mayHaveArrived } = request;
      // A document that cannot be parsed refuses the whole request, and so may a proxy. A 400 was the answer to earlier attempts, too.
      if (error instanceof RequestError && (mayHaveArrived ? error.status === 400 : error.status <= 500))
        return { left: left(), mayHaveArrived, firstSentAtMs };
      throw error;
    }
  }
}

function resultAt<Row>(
  own: BatchedResult<never>,
  result: BatchedResult<readonly unknown[]>,
  at = 0,
): BatchedResult<Row> {
  return { ...own, ...result, row: result.row?.[at] as Row };
}

/** Names that begin with an underscore have rules and rights of their own. */
function isOrdinary(name: unknown): name is string {
  return typeof name === 'string' && /^[^_]/.test(name);
}
