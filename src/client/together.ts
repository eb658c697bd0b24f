/**
 * Sends the `put` and `add` calls of one moment in one request, and the `get` calls in another. A request costs both sides many times
 * as much as a row in it. The law: each call ends as it would if all calls were single requests that leave in the order of the calls.
 *
 * 1. No call waits for a timer or for another call's answer, and a call that comes alone goes alone.
 * 2. Calls share a request only if they have the same token, signal and deadline, and no other option.
 * 3. A further write of an id goes alone, and leaves after the earlier ones.
 * 4. A call that the shared request did not settle is sent again alone, so its error is the one that it would have had anyway.
 * 5. A write that may have arrived is not sent again after a failure of the whole request.
 */

import type { Asking, Calls } from './calls.ts';
import { RequestError } from './client-errors.ts';
import type { Call, Written } from './shapes.ts';
import { askToken, type Login } from './tokens.ts';
import { within } from './waiting.ts';

/** Several requests of this size keep client and node at work at the same time. */
const rowsMax = 32;
/** Other calls must not wait for a larger document. */
const rowLengthMax = 16_384;
/** A shared request has the whole deadline. A call that has less than this part left after the wait for its token goes alone. */
const timeLeftMin = 0.99;

/**
 * In Node a moment lasts until the process has read all answers that have arrived. With a shorter moment, loops that once got their
 * answers one by one would never share a request again. Pages lack `setImmediate`. The module keeps the original function, because
 * the fake timers of a test replace it.
 */
const atEndOfMoment = (globalThis as { setImmediate?: typeof queueMicrotask }).setImmediate ?? queueMicrotask;

/** The share of one call in an answer. Without `row`, the call has to go alone. */
interface Share<Row> {
  readonly row?: Row;
  /** The time that the call has left, if a request was sent or its token keeps it out of one. */
  readonly left?: Call | undefined;
  /** The token of the call, if the client has asked for it. A shared request may have renewed it. */
  readonly login?: Login | undefined;
  readonly response?: Response | undefined;
  readonly mayHaveArrived?: boolean | undefined;
}

interface Group {
  readonly signal: AbortSignal | undefined;
  readonly texts: string[];
  readonly answer: Promise<Share<readonly unknown[]>>;
}

type WrittenRow = Partial<Written> & { readonly error?: string; readonly reason?: string };

/** Compressing a few rows takes longer than sending them within a datacenter. Browsers drop this header. */
const headers = { 'accept-encoding': 'identity' };
const writing: Asking = { path: '/_bulk_docs', query: { bad_rows_alone: true }, headers, write: 'keyed' };
const reading: Asking = { path: '/_all_docs', query: { include_docs: true }, headers };

export class Together {
  readonly #calls: Calls;
  readonly #open = new Map<string, Group>();
  /** The documents that calls of this moment write. */
  readonly #written = new Set<string>();
  #moment: Promise<void> | undefined;

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  /** @param text undefined for a write that has to go alone */
  async write(database: string, id: unknown, text: string | undefined, call: Call): Promise<Share<WrittenRow>> {
    const own = this.#calls.options.token ? await this.#signed(call) : {};
    const name = `${database} ${id}`;
    const isAgain = this.#written.has(name);
    this.#written.add(name);
    const end = this.#endOfMoment();
    const place = isAgain ? undefined : this.#join(writing, database, id, text, call, own);
    if (!place && !isAgain) return own;
    return shareAt(own, await (place?.answer ?? end.then(() => ({}))), place?.at);
  }

  /** Only for single-leader databases, whose lists keep the same promise as their reads of one document. */
  async read<Doc>(database: string, id: string, call: Call): Promise<Share<{ readonly doc?: Doc | null }>> {
    const own = this.#calls.options.token ? await this.#signed(call) : {};
    const place = this.#join(reading, database, id, JSON.stringify(id), call, own);
    return place ? shareAt(own, await place.answer, place.at) : own;
  }

  /** Asks for the token before the call meets others, because the answer may depend on the caller's context. */
  async #signed(call: Call): Promise<Share<never>> {
    const left = this.#calls.begin(call);
    const whole = left();
    try {
      const login = { authorization: await within(askToken(this.#calls.options.token!, false), whole) };
      // A call without a token goes alone, because a 401 may bring it one.
      if (login.authorization && left().deadlineMs >= whole.deadlineMs * timeLeftMin) return { login };
      return { login, left: left() };
    } catch {
      // The single request asks again, and reports the failure.
      return { left: left() };
    }
  }

  #endOfMoment(): Promise<void> {
    this.#moment ??= new Promise<void>((end) => atEndOfMoment(end)).then(() => {
      this.#moment = undefined;
      this.#open.clear();
      this.#written.clear();
    });
    return this.#moment;
  }

  /** Undefined: the call cannot share a request. */
  #join(
    asking: Asking,
    database: string,
    id: unknown,
    text: string | undefined,
    call: Call,
    { left, login }: Share<never>,
  ) {
    if (left || !text || text.length > rowLengthMax || !isOrdinary(id) || !isOrdinary(database)) return;
    if (Object.keys(call).some((name) => name !== 'signal' && name !== 'deadlineMs')) return;
    const { deadlineMs, signal } = call;
    const list = asking.write ? 'docs' : 'keys';
    const key = JSON.stringify([list, `${deadlineMs}`, !signal, database, login]);
    let group = this.#open.get(key);
    if (!group || group.texts.length === rowsMax || group.signal !== signal) {
      const texts: string[] = [];
      const answer = this.#endOfMoment().then(() =>
        texts.length > 1
          ? this.#send({ ...asking, database, deadlineMs, login, signal, body: `{"${list}":[${texts}]}` })
          : {},
      );
      group = { signal, texts, answer };
      this.#open.set(key, group);
    }
    return { answer: group.answer, at: group.texts.push(text) - 1 };
  }

  async #send(asking: Asking): Group['answer'] {
    const left = this.#calls.begin(asking);
    let response!: Response;
    try {
      const answer = await this.#calls.json<unknown[] & { rows?: unknown[] }>(asking, (_, whole) => {
        response = whole;
      });
      const { login, mayHaveArrived } = asking;
      return { row: answer.rows ?? answer, response, left: left(), login, mayHaveArrived };
    } catch (error) {
      const { mayHaveArrived } = asking;
      // A document that cannot be parsed refuses the whole request, and so may a proxy. A 400 was the answer to earlier attempts, too.
      if (error instanceof RequestError && (mayHaveArrived ? error.status === 400 : error.status <= 500))
        return { left: left(), mayHaveArrived };
      throw error;
    }
  }
}

function shareAt<Row>(own: Share<never>, share: Share<readonly unknown[]>, at = 0): Share<Row> {
  return { ...own, ...share, row: share.row?.[at] as Row };
}

/** Names that begin with an underscore have rules and rights of their own. */
function isOrdinary(name: unknown): name is string {
  return typeof name === 'string' && /^[^_]/.test(name);
}
