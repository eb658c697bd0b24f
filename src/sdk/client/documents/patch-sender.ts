/** Sends the patches of a client, with the facts by which a node tells whether an earlier attempt has made one. */

import { hasHttpStatus, RequestError } from '../client-errors.ts';
import type { CallOptionsWithDeadline } from '../requests/waiting.ts';
import type { Rev, Written } from '../types/client-types.ts';
import { PatchLimiter } from './patch-limiter.ts';
import type { PreviousWrites } from './previous-writes.ts';

const documentsMax = 1_000;

interface PatchCall {
  readonly database: string;
  readonly id: string;
  readonly changes: object;
  /** The program's own idempotency key. */
  readonly key: string | undefined;
}

export class PatchSender {
  readonly #previousWrites: PreviousWrites;
  readonly #limiter = new PatchLimiter();
  /** The last patch of each document. A node needs the history only from there on to judge the retry of the next one. */
  readonly #revisions = new Map<string, Rev>();

  constructor(previousWrites: PreviousWrites) {
    this.#previousWrites = previousWrites;
  }

  async send(
    { changes, database, id, key }: PatchCall,
    left: CallOptionsWithDeadline,
    write: (body: object, key: string | undefined) => Promise<Written>,
  ): Promise<Written> {
    const [name, revisions] = [`${database} ${id}`, this.#revisions];
    const hasKey = key !== undefined;
    const send = (chosenKey = key) =>
      write({ ...changes, remember_key: hasKey, after: revisions.get(name) }, chosenKey);
    const written = await this.#limiter
      .run(database, left, () => (hasKey ? send() : this.#previousWrites.write(database, id, send)))
      .catch(explainMissingRoute);
    revisions.delete(name);
    if (revisions.set(name, written.rev).size > documentsMax) revisions.delete(revisions.keys().next().value!);
    return written;
  }
}

function explainMissingRoute(error: RequestError): never {
  if (!hasHttpStatus(error, 405)) throw error;
  const reason = '"patch" needs nodes newer than Tercet 0.5.0, and proxies that pass PATCH. Use "update" until then.';
  throw new RequestError(405, error.error, reason, error.writeOutcome);
}
