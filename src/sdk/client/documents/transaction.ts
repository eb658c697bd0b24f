/**
 * Optimistic transactions for `transact` of the client library: the client records what `work` reads and writes, and
 * the leader stores the writes if the reads still hold. With a key of the program, it also writes a receipt (transaction-receipts.ts).
 */

import { ConflictError, invalidCallError, NoAnswerError } from '../client-errors.ts';
import { generateAscendingId } from '../ids/random-ids.ts';
import { idAndRevisionOf } from '../input/id-and-revision.ts';
import { checkArgumentsAreJson, checkSpreadIsJson } from '../input/json-checks.ts';
import { documentUrlPath } from '../requests/url-paths.ts';
import { awaitWithDeadline, nextTask } from '../requests/waiting.ts';
import type { Doc, Transaction, WriteOptions, Written } from '../types/client-types.ts';
import type { DocumentUpgrader } from './document-upgrader.ts';
import { backOffAfterConflict, type DocumentWriteQueue } from './document-write-queue.ts';
import {
  buildReceipt,
  checkRepeatedTransaction,
  type KeyedCall,
  lookUpReceipt,
  type TransactionReceipt,
} from './transaction-receipts.ts';
import { requestPartsOf } from './upgrade-claims.ts';

interface TransactionRun<Body, Result> extends KeyedCall, Pick<WriteOptions, 'ack'> {
  readonly writeQueue: DocumentWriteQueue;
  readonly upgrader?: DocumentUpgrader | undefined;
  readonly work: (transaction: Transaction<Body>) => Promise<Result> | Result;
  readonly get: (id: string) => Promise<Doc<Body> | undefined>;
  /** Rejects for a document that must not be written. */
  readonly checked: (edit: object) => Promise<unknown>;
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
  const { ack, calls, database, left, upgrader } = run;
  const lookup = await lookUpReceipt<Result>(run);
  if (lookup?.kind === 'found')
    return endAsRepeat(run, lookup.receipt, lookup.receipt.documents && (await idsNamedByRepeat(run)));
  const { edits, namedIds, outcome, reads } = await awaitWithDeadline(runWork(run), left());
  let docs: Edit[] = edits.map((edit) => ({
    ...edit,
    _rev: edit._rev || reads.get(edit._id) || undefined,
  }));
  const texts = upgrader ? docs.map((edit) => calls.stringify(edit)) : [];
  const stored = await Promise.all((await upgrader?.storedWritesOf(texts, left)) ?? []);
  if (upgrader) docs = stored.map(({ text }) => calls.parse(text));
  const claims = requestPartsOf(stored.map(({ claim }) => claim));
  if (outcome.status === 'fulfilled' && lookup) {
    checkArgumentsAreJson({ result: outcome.value }, calls.options);
    docs.push(buildReceipt(run, lookup.id, { namedIds, result: outcome.value }));
  }
  const body = { reads: Object.fromEntries(reads), docs, ...claims.body };
  const request = { ...left(), database, path: '/_transact', body };
  let written: readonly Written[] = [];
  try {
    if (docs.length > 0) written = await calls.json({ ...request, query: { ack, ...claims.query }, write: 'keyed' });
    // Several reads may be of different times, so even an error of `work` counts only if they hold together.
    else if (reads.size > 1) await calls.json(request);
  } catch (error) {
    if (!(error instanceof ConflictError)) throw error;
    const contested = docs.find(({ _id }) => reads.get(_id))?._id;
    return { kind: 'conflict', error, seen: JSON.stringify([...reads].sort()), contested };
  }
  if (outcome.status === 'fulfilled') return { kind: 'ended', result: outcome.value, written };
  // An earlier call that was still on its way may have taken the last piece.
  const late = await lookUpReceipt<Result>(run);
  return late?.kind === 'found' ? endAsRepeat(run, late.receipt, namedIds) : Promise.reject(outcome.reason);
}

/** Only `work` can tell which documents a call is about. Its writes are not sent. */
async function idsNamedByRepeat<Body, Result>(run: TransactionRun<Body, Result>): Promise<readonly string[]> {
  try {
    return (await awaitWithDeadline(runWork(run), run.left())).namedIds;
  } catch (error) {
    // A repeat may wait for something that the first call has used up.
    if (error instanceof NoAnswerError) return [];
    throw error;
  }
}

function endAsRepeat<Result>(
  keyed: KeyedCall,
  receipt: TransactionReceipt<Result>,
  namedIds: readonly string[] = [],
): Ended<Result> {
  checkRepeatedTransaction(keyed, receipt, namedIds);
  return { kind: 'ended', result: receipt.result as Result, written: [] };
}

/** Runs `work` once. There are no edits if it fails, or if it returns while a part of it still runs. */
async function runWork<Body, Result>({ calls, checked, get, work }: TransactionRun<Body, Result>) {
  const fetched = new Map<string, ReturnType<typeof get>>();
  const reads = new Map<string, string | null>();
  const edits = new Map<string, Edit>();
  // A repeat may choose other ids for new documents, so only those count that `work` reads or replaces.
  const namedIds = () => [
    ...fetched.keys(),
    ...[...edits.values()].flatMap(({ _id, _rev }) => (_rev && !fetched.has(_id) ? _id : [])),
  ];
  let uses = 0;
  let openReads = 0;
  let isClosed = false;
  const put = (edit: Edit) => {
    uses++;
    if (isClosed) throw invalidCallError('The transaction is over, and lacks this write: an `await` is missing.');
    documentUrlPath(edit._id);
    checkSpreadIsJson(edit, calls.options);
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
    add(document) {
      checkSpreadIsJson(document, calls.options);
      return put({ _id: generateAscendingId(), ...document });
    },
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
    return {
      reads,
      edits: [...edits.values()],
      namedIds: namedIds(),
      outcome: { status: 'fulfilled', value } as const,
    };
  } catch (reason) {
    return { reads: new Map(reads), edits: [], namedIds: namedIds(), outcome: { status: 'rejected', reason } as const };
  }
}
