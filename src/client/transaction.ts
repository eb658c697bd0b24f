/** Optimistic transactions: the client notes what `work` reads and writes, and the leader stores the writes if the reads still hold. */

import { ConflictError, refusal } from './client-errors.ts';
import type { Target } from './lists.ts';
import { documentPath } from './paths.ts';
import { ascendingId } from './random-names.ts';
import type { Doc, Transaction } from './shapes.ts';
import { backOffMs, pause, type TimeLeft, within } from './waiting.ts';

/** A conflict that returns although nothing read has changed comes from a write, and no repeat cures it. */
const equalRoundsMax = 3;

interface Edit {
  readonly _id: string;
  readonly _rev?: string | undefined;
  readonly _deleted?: boolean;
}

export async function runTransaction<Body, Result>(
  { calls, database }: Target,
  work: (transaction: Transaction<Body>) => Promise<Result> | Result,
  get: (id: string) => Promise<Doc<Body> | undefined>,
  left: () => TimeLeft,
): Promise<Result> {
  const conflicts: string[] = [];
  for (;;) {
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
    const docs =
      status === 'rejected'
        ? []
        : [...edits.values()].map((edit) => ({
            ...edit,
            _rev: edit._rev || reads.get(edit._id) || undefined,
          }));
    try {
      // Several reads may be of different moments, so even an error of `work` counts only if they hold together.
      const asking = {
        ...left(),
        database,
        path: '/_transact',
        body: { reads: Object.fromEntries(reads), docs },
      };
      if (docs.length > 0) await calls.json({ ...asking, write: 'keyed' });
      else if (reads.size > 1) await calls.json(asking);
      return result;
    } catch (error) {
      const seen = JSON.stringify([...reads].sort());
      conflicts.push(seen);
      if (!(error instanceof ConflictError) || conflicts.at(-equalRoundsMax) === seen) throw error;
    }
    await afterConflict(conflicts.length, left());
  }
}

/** Spreads writers that met. The pause grows slowly, because a conflict shows that the database works. */
export function afterConflict(conflicts: number, { deadlineMs, signal }: TimeLeft): Promise<void> {
  return pause(Math.min(backOffMs(conflicts / 2 - 1), deadlineMs), signal);
}
