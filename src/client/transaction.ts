/**
 * Optimistic transactions for `transact` of the client library: the client records what `work` reads and writes, and
 * the leader stores the writes if the reads still hold.
 *
 * A program that repeats a transaction reads other revisions, and so sends another request, which no node could recognise. So a
 * transaction with a key of the program writes one more document, its receipt. A receipt is deleted from the start: no list or query
 * shows it, and a second deletion of it is a conflict, which stops the whole repeat.
 */

import { ConflictError, invalidCallError, undefinedIfNotFound } from './client-errors.ts';
import type { Doc, Transaction, WriteOptions, Written } from './client-types.ts';
import type { DatabaseNameAndCallExecutor } from './document-lists.ts';
import { backOffAfterConflict, type DocumentWriteQueue } from './document-write-queue.ts';
import { idAndRevisionOf } from './id-and-revision.ts';
import { generateAscendingId } from './random-ids.ts';
import { documentUrlPath } from './url-paths.ts';
import { awaitWithDeadline, type CallOptionsWithDeadline, nextTask } from './waiting.ts';

interface TransactionRun<Body, Result>
  extends DatabaseNameAndCallExecutor,
    Pick<WriteOptions, 'ack' | 'idempotencyKey'> {
  readonly writeQueue: DocumentWriteQueue;
  readonly work: (transaction: Transaction<Body>) => Promise<Result> | Result;
  readonly get: (id: string) => Promise<Doc<Body> | undefined>;
  /** Rejects for a document that must not be written. */
  readonly checked: (edit: object) => Promise<unknown>;
  readonly left: () => CallOptionsWithDeadline;
}

interface Ended<Result> {
  readonly kind: 'ended';
  readonly result: Result;
  /** Empty if the receipt of an earlier call was found. */
  readonly written: readonly Written[];
}

type Attempt<Result> =
  | Ended<Result>
  | {
      readonly kind: 'conflict';
      readonly error: ConflictError;
      /** The revisions that were read, as a text. */
      readonly seen: string;
      /** The first document that was read and written. Other writers probably want it too. */
      readonly contested: string | undefined;
    };

interface Edit {
  readonly _id: string;
  readonly _rev?: string | undefined;
  readonly _deleted?: boolean;
}

const receiptPrefix = 'idempotency-key:';

export async function runClientTransaction<Body, Result>(run: TransactionRun<Body, Result>): Promise<Ended<Result>> {
  const { database, left, writeQueue } = run;
  const first = await attempt(run);
  if (first.kind === 'ended') return first;
  return writeQueue.run(`${database} ${first.contested}`, left(), async () => {
    const earlier = [first.seen];
    for (;;) {
      const next = await attempt(run);
      if (next.kind === 'ended') return next;
      // A third conflict with the same reads comes from a write, and no repeat cures it.
      if (next.seen === earlier.at(-2)) throw next.error;
      await backOffAfterConflict(earlier.push(next.seen), left());
    }
  });
}

async function attempt<Body, Result>(run: TransactionRun<Body, Result>): Promise<Attempt<Result>> {
  const { ack, calls, database, idempotencyKey, left } = run;
  const earlier = await earlierCall(run);
  if (earlier) return earlier;
  const { edits, outcome, reads } = await awaitWithDeadline(runWork(run), left());
  const docs: (Edit & { result?: Result })[] = edits.map((edit) => ({
    ...edit,
    _rev: edit._rev || reads.get(edit._id) || undefined,
  }));
  if (outcome.status === 'fulfilled' && idempotencyKey !== undefined)
    docs.push({ _id: receiptPrefix + idempotencyKey, _deleted: true, result: outcome.value });
  const body = { reads: Object.fromEntries(reads), docs };
  const request = { ...left(), database, path: '/_transact', body };
  let written: readonly Written[] = [];
  try {
    if (docs.length > 0) written = await calls.json({ ...request, query: { ack }, write: 'keyed' });
    // Several reads may be of different times, so even an error of `work` counts only if they hold together.
    else if (reads.size > 1) await calls.json(request);
  } catch (error) {
    if (!(error instanceof ConflictError)) throw error;
    const contested = docs.find(({ _id }) => reads.get(_id))?._id;
    return { kind: 'conflict', error, seen: JSON.stringify([...reads].sort()), contested };
  }
  if (outcome.status === 'fulfilled') return { kind: 'ended', result: outcome.value, written };
  // An earlier call that was still on its way may have taken the last piece.
  return (await earlierCall(run)) ?? Promise.reject(outcome.reason);
}

async function earlierCall<Body, Result>(run: TransactionRun<Body, Result>): Promise<Ended<Result> | undefined> {
  const { calls, database, idempotencyKey, left } = run;
  if (idempotencyKey === undefined) return undefined;
  if (!/^[ -~]{1,255}$/.test(idempotencyKey))
    throw invalidCallError('idempotencyKey must be 1 to 255 printable ASCII characters.');
  const path = `/${documentUrlPath(receiptPrefix + idempotencyKey)}`;
  const reading = calls.json<{ ok?: { _deleted?: true; result: Result } }[]>({
    ...left(),
    database,
    path,
    query: { open_revs: 'all' },
  });
  // A live document with this id is somebody's own. The receipt is then in conflict with it, and nothing is written.
  const receipt = (await undefinedIfNotFound(reading, true))?.find(({ ok }) => ok?._deleted)?.ok;
  return receipt && { kind: 'ended', result: receipt.result, written: [] };
}

/** Runs `work` once. There are no edits if it fails, or if it returns while a part of it still runs. */
async function runWork<Body, Result>({ checked, get, work }: TransactionRun<Body, Result>) {
  const fetched = new Map<string, ReturnType<typeof get>>();
  const reads = new Map<string, string | null>();
  const edits = new Map<string, Edit>();
  let uses = 0;
  let openReads = 0;
  let isClosed = false;
  const put = (edit: Edit) => {
    uses++;
    if (isClosed) throw invalidCallError('The transaction is over, and lacks this write: an `await` is missing.');
    documentUrlPath(edit._id);
    edits.set(edit._id, { ...edit });
    return edit._id;
  };
  async function read(id: string) {
    const own = edits.get(id);
    if (own !== undefined) return own._deleted ? undefined : ({ _rev: '', ...own } as Doc<Body>);
    if (!fetched.has(id)) fetched.set(id, get(id));
    const document = await fetched.get(id);
    reads.set(id, document?._rev ?? null);
    return document;
  }
  const transaction: Transaction<Body> = {
    put,
    add: (document) => put({ _id: generateAscendingId(), ...document }),
    remove: (document) => put({ ...idAndRevisionOf(document), _deleted: true }),
    get(id) {
      uses++;
      openReads++;
      return read(id).finally(() => openReads--);
    },
  };
  try {
    const value = await work(transaction);
    const [usesAtEnd, wasReading] = [uses, openReads > 0];
    await nextTask();
    if (wasReading || uses > usesAtEnd)
      throw invalidCallError(
        'The transaction wrote nothing, because its function returned while it still used `tx`: an `await` is missing. ' +
          '`forEach` does not wait; use `for` or `Promise.all`.',
      );
    isClosed = true;
    await Promise.all([...edits.values()].map(checked));
    return { reads, edits: [...edits.values()], outcome: { status: 'fulfilled', value } as const };
  } catch (reason) {
    return { reads: new Map(reads), edits: [], outcome: { status: 'rejected', reason } as const };
  }
}
