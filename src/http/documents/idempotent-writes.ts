/**
 * Makes the edits of the HTTP write handlers safe to retry at another node of a multi-leader database. The first
 * attempt may not have been replicated here yet. So a write with an idempotency key is a conflict only once this node
 * has fetched the revisions of the others. Under `fields`, all nodes that make one edit must also count it alike.
 */

import { usesPullReplication } from '../../config/strategies.ts';
import type { Database } from '../../database/database.ts';
import type { DocumentEdit, EditOutcome } from '../../database/model.ts';
import { parseRevision } from '../../document/graph/revision.ts';
import { failure, type TercetError, toUnknownOutcomeError } from '../../errors/errors.ts';
import type { SessionConsistencyService } from '../../services/sessions.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { idempotencyKeyOfEdit } from '../request/idempotency.ts';

/** Applications do not choose such a key by chance, as they might choose one that merely ends with a revision. */
const followingKeyPattern = /^[0-9a-f]{32}\.follows\.(\d{1,16}-[0-9a-f]{32})$/;

/** @throws TercetError `write_outcome_unknown`, ... */
export function writeEditsIdempotently(
  exchange: HttpExchange,
  database: Database,
  given: readonly DocumentEdit[],
): Promise<EditOutcome[]> {
  const isMadeByAll = exchange.writeOptions.coordinator === 'client' && database.leaderless && database.fieldRules();
  const keyed = isMadeByAll ? given.map((edit, index) => withCoordinatorKey(exchange, edit, index)) : given;
  const edits = withFollowedWrite(exchange, keyed);
  const write = (some: readonly DocumentEdit[]) => database.edit(some, exchange.writeOptions);
  const sessions = sessionsForRetry(exchange, database);
  if (sessions === undefined) return write(edits);
  return write(edits).then(async (outcomes) => {
    const refused = edits.filter((_, index) => isConflict(outcomes[index]!));
    if (refused.length === 0) return outcomes;
    try {
      const unfetched = await sessions.fetchRevisionsOf(database, refused);
      const second = await write(refused);
      const open = second.find((outcome) => isConflict(outcome) && unfetched.has(outcome.id));
      if (open !== undefined) throw outcomeUnknownError(open.id);
      let next = 0;
      return outcomes.map((outcome) => (isConflict(outcome) ? second[next++]! : outcome));
    } catch (cause) {
      throw outcomes.some(({ kind }) => kind === 'written') ? toUnknownOutcomeError(cause) : cause;
    }
  });
}

/**
 * Adds the earlier write that the key of the typed client names (client/previous-writes.ts). The id of the revision covers
 * the key, so all nodes that make the revision know the same earlier write.
 */
function withFollowedWrite(exchange: HttpExchange, edits: readonly DocumentEdit[]): readonly DocumentEdit[] {
  const named = edits.length === 1 ? followingKeyPattern.exec(exchange.header('idempotency-key') ?? '') : null;
  return named ? [{ ...edits[0]!, follows: parseRevision(named[1]!) }] : edits;
}

/**
 * A client that coordinates has each replica make its edit, and under `fields` each would count. Its parameter `write_key` makes
 * them one revision. Other databases ignore the parameter, because equal edits are one revision there.
 * @throws TercetError `bad_request`
 */
function withCoordinatorKey(exchange: HttpExchange, edit: DocumentEdit, editIndex: number): DocumentEdit {
  if (edit.idempotencyKey !== undefined) return edit;
  const key = exchange.query.get('write_key');
  if (key) return { ...edit, idempotencyKey: idempotencyKeyOfEdit(exchange, key, editIndex) };
  throw failure('bad_request', 'In a database with `fields`, an edit with coordinator=client needs a `write_key`.');
}

/** Waits until a write can read the revision that it changes. @throws TercetError `write_outcome_unknown`, ... */
export async function waitForBaseRevision(
  exchange: HttpExchange,
  database: Database,
  { base, id }: Pick<DocumentEdit, 'base' | 'id'>,
): Promise<void> {
  await database.readable(id);
  const sessions = sessionsForRetry(exchange, database);
  if (sessions === undefined || base === undefined) return;
  const isMissing = () => database.revisionsDifference(new Map([[id, [base]]])).size > 0;
  if (isMissing() && (await sessions.fetchRevisionsOf(database, [{ id, base }])).has(id)) throw outcomeUnknownError(id);
}

/** Undefined: no other node can have made this write. */
function sessionsForRetry(exchange: HttpExchange, { name }: Database): SessionConsistencyService | undefined {
  const { databases, sessions } = exchange.services;
  const hasKey = exchange.header('idempotency-key') !== undefined;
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
