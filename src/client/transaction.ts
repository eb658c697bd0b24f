/** Optimistic transactions: the client notes what `work` reads and writes, and the leader stores the writes if the reads still hold. */

import { ConflictError, refusal } from './client-errors.ts';
import type { Target } from './lists.ts';
import { documentPath } from './paths.ts';
import { ascendingId } from './random-names.ts';
import type { Doc, Transaction } from './shapes.ts';
import type { Turns } from './turns.ts';
import { afterConflict, type TimeLeft, within } from './waiting.ts';

interface Running<Body, Result> extends Target {
  readonly turns: Turns;
  readonly work: (transaction: Transaction<Body>) => Promise<Result> | Result;
  readonly get: (id: string) => Promise<Doc<Body> | undefined>;
  readonly left: () => TimeLeft;
}

type Attempt<Result> =
  | { readonly kind: 'ended'; readonly result: Promise<Result> }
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

export async function runTransaction<Body, Result>(running: Running<Body, Result>): Promise<Result> {
  const { database, left, turns } = running;
  const first = await attempt(running);
  if (first.kind === 'ended') return first.result;
  return turns.take(`${database} ${first.contested}`, left(), async () => {
    const earlier = [first.seen];
    for (;;) {
      const next = await attempt(running);
      if (next.kind === 'ended') return next.result;
      // A third conflict with the same reads comes from a write, and no repeat cures it.
      if (next.seen === earlier.at(-2)) throw next.error;
      await afterConflict(earlier.push(next.seen), left());
    }
  });
}

async function attempt<Body, Result>({
  calls,
  database,
  get,
  left,
  work,
}: Running<Body, Result>): Promise<Attempt<Result>> {
  const fetched = new Map<string, ReturnType<typeof get>>();
  const reads = new Map<string, string | null>();
  const edits = new Map<string, Edit>();
  let isOver = false;
  const put = (edit: Edit) => {
    if (isOver) throw refusal('The transaction is over.');
    documentPath(edit._id);
    edits.set(edit._id, { ...edit });
    return edit._id;
  };
  const transaction: Transaction<Body> = {
    put,
    add: (document) => put({ _id: ascendingId(), ...document }),
    remove: ({ _id, _rev }) => put({ _id, _rev, _deleted: true }),
    async get(id) {
      const own = edits.get(id);
      if (own !== undefined) return own._deleted ? undefined : ({ _rev: '', ...own } as Doc<Body>);
      if (!fetched.has(id)) fetched.set(id, get(id));
      const document = await fetched.get(id);
      reads.set(id, document?._rev ?? null);
      return document;
    },
  };
  const result = (async () => work(transaction))();
  const [{ status }] = await within(Promise.allSettled([result]), left());
  isOver = true;
  if (status === 'rejected') edits.clear();
  const docs = [...edits.values()].map((edit) => ({
    ...edit,
    _rev: edit._rev || reads.get(edit._id) || undefined,
  }));
  const body = { reads: Object.fromEntries(reads), docs };
  const asking = { ...left(), database, path: '/_transact', body };
  try {
    if (docs.length > 0) await calls.json({ ...asking, write: 'keyed' });
    // Several reads may be of different moments, so even an error of `work` counts only if they hold together.
    else if (reads.size > 1) await calls.json(asking);
    return { kind: 'ended', result };
  } catch (error) {
    if (!(error instanceof ConflictError)) throw error;
    const contested = docs.find(({ _id }) => reads.get(_id))?._id;
    return { kind: 'conflict', error, seen: JSON.stringify([...reads].sort()), contested };
  }
}
