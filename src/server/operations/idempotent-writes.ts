/**
 * Makes the edits of clients safe to retry at any node. In a multi-leader database, the first attempt may
 * not have been replicated here yet. So a write with an idempotency key is a conflict only once this node has fetched the
 * revisions of the others. Under `fields`, all nodes that make one edit must also count it alike. In a single-leader database,
 * the first attempt may still be on its way, and a fence stops it (database/writing/retry-fence.ts).
 */

import { usesLogReplication, usesPullReplication } from '../../core/config/strategies.ts';
import { parseRevision, type RevisionId } from '../../core/document/graph/revision.ts';
import { failure, TercetError, toUnknownOutcomeError } from '../../core/errors/errors.ts';
import type { SessionConsistencyService } from '../../replication/services/sessions.ts';
import type { Database } from '../../storage/database/database.ts';
import type { DocumentEdit, EditOutcome } from '../../storage/database/model.ts';
import { retryFenceIdOf } from '../../storage/database/writing/retry-fence.ts';
import type { MultiDocumentTransaction } from '../../storage/database/writing/transaction.ts';
import type { Caller } from './caller.ts';
import { idempotencyKeyOfEdit } from './idempotency.ts';

type WriteEdits = (edits: readonly DocumentEdit[]) => Promise<EditOutcome[]>;

/** Applications do not choose such a key by chance, as they might choose one that merely ends with a revision. */
const followingKeyPattern = /^[0-9a-f]{32}\.follows\.(\d{1,16}-[0-9a-f]{32})$/;

/** @throws TercetError `write_outcome_unknown`, ... */
export function writeEditsIdempotently(
  caller: Caller,
  database: Database,
  given: readonly DocumentEdit[],
): Promise<EditOutcome[]> {
  const isMadeByAll = caller.writeOptions.coordinator === 'client' && database.leaderless && database.fieldRules();
  const keyed = isMadeByAll ? given.map((edit, index) => withCoordinatorKey(caller, edit, index)) : given;
  const edits = withFollowedWrite(caller, keyed);
  const write: WriteEdits = (some) => database.edit(some, caller.writeOptions);
  const sessions = sessionsForRetry(caller, database);
  if (sessions !== undefined)
    return writeWithSecondTry(edits, write, isConflict, async (refused) => {
      const unfetched = await sessions.fetchRevisionsOf(database, refused);
      const second = await write(refused);
      const open = second.find((outcome) => isConflict(outcome) && unfetched.has(outcome.id));
      if (open !== undefined) throw outcomeUnknownError(open.id);
      return second;
    });
  if (!mayFenceRetry(caller, database)) return write(edits);
  const needsFence = (outcome: EditOutcome, { base }: DocumentEdit) =>
    base === undefined && outcome.kind === 'failed' && isConflictOfOneAttempt(outcome.error);
  return writeWithSecondTry(edits, write, needsFence, async (refused) => {
    await storeRetryFence(caller, database, refused[0]!);
    return write(refused);
  });
}

/** @throws TercetError `conflict`, `write_outcome_unknown`, ... */
export async function transactIdempotently(
  caller: Caller,
  database: Database,
  transaction: MultiDocumentTransaction,
): Promise<readonly RevisionId[]> {
  try {
    return await database.transact(transaction, caller.writeOptions);
  } catch (error) {
    const [edit] = transaction.edits;
    if (edit === undefined || !isConflictOfOneAttempt(error) || !mayFenceRetry(caller, database)) throw error;
    await storeRetryFence(caller, database, edit);
    return database.transact(transaction, caller.writeOptions);
  }
}

async function writeWithSecondTry(
  edits: readonly DocumentEdit[],
  write: WriteEdits,
  needsSecondTry: (outcome: EditOutcome, edit: DocumentEdit) => boolean,
  writeAgain: WriteEdits,
): Promise<EditOutcome[]> {
  const outcomes = await write(edits);
  const isRefused = edits.map((edit, index) => needsSecondTry(outcomes[index]!, edit));
  if (!isRefused.includes(true)) return outcomes;
  try {
    const second = await writeAgain(edits.filter((_, index) => isRefused[index]));
    let next = 0;
    return outcomes.map((outcome, index) => (isRefused[index] ? second[next++]! : outcome));
  } catch (cause) {
    throw outcomes.some(({ kind }) => kind === 'written') ? toUnknownOutcomeError(cause) : cause;
  }
}

/** In `_users` the outcome of a refused retry stays unknown, and strangers may write there. */
function mayFenceRetry(caller: Caller, { name }: Database): boolean {
  if (!caller.isRetry || caller.idempotencyKey === undefined) return false;
  return name !== '_users' && usesLogReplication(caller.services.databases.replication(name));
}

function isConflictOfOneAttempt(error: unknown): boolean {
  return error instanceof TercetError && error.code === 'conflict' && !error.coversEarlierAttempts;
}

/** The earlier attempt may get in just before the fence, so the caller tries its write once more. */
async function storeRetryFence(caller: Caller, database: Database, edit: DocumentEdit): Promise<void> {
  const fence = { id: retryFenceIdOf(edit), named: undefined, body: Buffer.from('{}') };
  const ack = { policy: 'semi-sync', followers: 'majority', onTimeout: 'fail', timeoutMs: undefined } as const;
  await database.replaceLocal(fence, { ack, author: caller.principal });
  await database.ensureFullCommit();
}

/**
 * Adds the earlier write that the key of the typed client names (client/documents/previous-writes.ts). The id of the revision covers
 * the key, so all nodes that make the revision know the same earlier write.
 */
function withFollowedWrite(caller: Caller, edits: readonly DocumentEdit[]): readonly DocumentEdit[] {
  const follows = edits.length === 1 ? followedWriteOf(caller) : undefined;
  return follows ? [{ ...edits[0]!, follows }] : edits;
}

export function followedWriteOf(caller: Caller): RevisionId | undefined {
  const named = followingKeyPattern.exec(caller.idempotencyKey ?? '');
  return named ? parseRevision(named[1]!) : undefined;
}

/**
 * A client that coordinates has each replica make its edit, and under `fields` each would count. Its parameter `write_key` makes
 * them one revision. Other databases ignore the parameter, because equal edits are one revision there.
 * @throws TercetError `bad_request`
 */
function withCoordinatorKey(caller: Caller, edit: DocumentEdit, editIndex: number): DocumentEdit {
  if (edit.idempotencyKey !== undefined) return edit;
  const key = caller.coordinatorKey;
  if (key) return { ...edit, idempotencyKey: idempotencyKeyOfEdit(caller, key, editIndex) };
  throw failure('bad_request', 'In a database with `fields`, an edit with coordinator=client needs a `write_key`.');
}

/** Waits until a write can read the revision that it changes. @throws TercetError `write_outcome_unknown`, ... */
export async function waitForBaseRevision(
  caller: Caller,
  database: Database,
  { base, id }: Pick<DocumentEdit, 'base' | 'id'>,
): Promise<void> {
  await database.readable(id);
  const sessions = sessionsForRetry(caller, database);
  if (sessions === undefined || base === undefined) return;
  const isMissing = () => database.revisionsDifference(new Map([[id, [base]]])).size > 0;
  if (isMissing() && (await sessions.fetchRevisionsOf(database, [{ id, base }])).has(id)) throw outcomeUnknownError(id);
}

/** Undefined: no other node can have made this write. */
function sessionsForRetry(caller: Caller, { name }: Database): SessionConsistencyService | undefined {
  const { databases, sessions } = caller.services;
  const hasKey = caller.idempotencyKey !== undefined;
  return hasKey && usesPullReplication(databases.replication(name)) && name !== '_replicator' ? sessions : undefined;
}

function isConflict(outcome: EditOutcome): boolean {
  return outcome.kind === 'failed' && outcome.error.code === 'conflict';
}

function outcomeUnknownError(id: string): TercetError {
  return failure(
    'write_outcome_unknown',
    `This node lacks revisions of ${JSON.stringify(id)}, so it cannot tell whether another node has made this write. Send it again.`,
  );
}
