/**
 * Makes the edits of the HTTP write handlers safe to retry at another node of a multi-leader database. The first
 * attempt may not have been replicated here yet. So a write with an idempotency key is a conflict only once this node
 * has fetched the revisions of the others.
 */

import { usesPullReplication } from '../../config/strategies.ts';
import type { Database } from '../../database/database.ts';
import type { DocumentEdit, EditOutcome } from '../../database/model.ts';
import { failure, type TercetError, toUnknownOutcomeError } from '../../errors/errors.ts';
import type { SessionConsistencyService } from '../../services/sessions.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { withCoordinatorKey, withFollowedWrite } from '../request/idempotency.ts';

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
