/**
 * Sends the new documents of one moment in one request, and the plain `get` calls in another. A request costs both sides many times
 * as much as a row in it.
 *
 * 1. No call waits for a timer or for another call's answer, and a call that comes alone goes alone.
 * 2. A call that the shared request did not settle is sent again alone, so its error is the one that it would have had anyway.
 * 3. A write that may have arrived is not sent again after a failure of the whole request.
 */

import type { Asking, Calls } from './calls.ts';
import { RequestError } from './client-errors.ts';
import type { Call, Written } from './shapes.ts';

/** Several requests of this size keep client and node at work at the same time. */
const rowsMax = 32;
/** Other calls must not wait for a larger document. */
const rowLengthMax = 16_384;

/**
 * In Node a moment lasts until the process has read all answers that have arrived. With a shorter moment, loops that once got their
 * answers one by one would never share a request again. Pages lack `setImmediate`. The module keeps the original function, because
 * the fake timers of a test replace it.
 */
const atEndOfMoment = (globalThis as { setImmediate?: typeof queueMicrotask }).setImmediate ?? queueMicrotask;

/** The share of one call in an answer. Without `row`, the call has to go alone. */
interface Share<Row> {
  readonly row?: Row;
  /** The time that the call has left, if a request was sent. */
  readonly left?: Call;
  readonly response?: Response;
  readonly mayHaveArrived?: boolean | undefined;
}

interface Group {
  readonly ids: Set<string>;
  readonly texts: string[];
  readonly answer: Promise<Share<readonly unknown[]>>;
}

export class Together {
  readonly #calls: Calls;
  readonly #open = new Map<string, Group>();

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  write(database: string, id: unknown, text: string): Promise<Share<Partial<Written>>> {
    return this.#join({ database, path: '/_bulk_docs', write: 'keyed' }, 'docs', id, text);
  }

  /** Only for single-leader databases, whose lists keep the same promise as their reads of one document. */
  read<Doc>(database: string, id: string): Promise<Share<{ readonly doc?: Doc | null }>> {
    // Compressing a few documents takes longer than sending them within a datacenter. Browsers drop this header.
    const headers = { 'accept-encoding': 'identity' };
    const asking = { database, path: '/_all_docs', query: { include_docs: true }, headers };
    return this.#join(asking, 'keys', id, JSON.stringify(id));
  }

  async #join<Row>(asking: Asking, list: string, id: unknown, text: string): Promise<Share<Row>> {
    if (!isOrdinary(id) || !isOrdinary(asking.database) || text.length > rowLengthMax) return {};
    const key = list + asking.database;
    const open = this.#open.get(key);
    const group =
      open && open.ids.size < rowsMax && !open.ids.has(id) ? open : this.#begin(key, asking, list);
    group.ids.add(id);
    const place = group.texts.push(text) - 1;
    const share = await group.answer;
    return { ...share, row: share.row?.[place] as Row };
  }

  #begin(key: string, asking: Asking, list: string): Group {
    const texts: string[] = [];
    const answer = new Promise<void>((end) => atEndOfMoment(end)).then(() => {
      this.#open.delete(key);
      return texts.length > 1 ? this.#send({ ...asking, body: `{"${list}":[${texts}]}` }) : {};
    });
    const group = { ids: new Set<string>(), texts, answer };
    this.#open.set(key, group);
    return group;
  }

  async #send(asking: Asking): Group['answer'] {
    const left = this.#calls.begin({});
    let response!: Response;
    try {
      const answer = await this.#calls.json<unknown[] & { rows?: unknown[] }>(asking, (_, whole) => {
        response = whole;
      });
      return { row: answer.rows ?? answer, response, left: left(), mayHaveArrived: asking.mayHaveArrived };
    } catch (error) {
      const { mayHaveArrived } = asking;
      // One bad document refuses the whole request, and so may a proxy. A 400 was the answer to earlier attempts, too.
      if (error instanceof RequestError && (mayHaveArrived ? error.status === 400 : error.status <= 500))
        return { left: left(), mayHaveArrived };
      throw error;
    }
  }
}

/** Names that begin with an underscore have rules and rights of their own. */
function isOrdinary(name: unknown): name is string {
  return typeof name === 'string' && /^[^_]/.test(name);
}
