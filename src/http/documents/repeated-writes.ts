/**
 * A true answer to a repeated write in a multi-leader database. Another node may have made the first attempt, of which this one has
 * not heard yet. So a write with an idempotency key is a conflict only once this node has the revisions of the others.
 */

import { isPulled } from '../../config/strategies.ts';
import type { Database } from '../../database/database.ts';
import type { DocumentEdit, EditOutcome } from '../../database/model.ts';
import { failure, onceBegun, type TercetError } from '../../errors/errors.ts';
import type { Sessions } from '../../services/sessions.ts';
import type { Exchange } from '../exchange/exchange.ts';

/** Makes the edits of a request. @throws TercetError `write_outcome_unknown`, ... */
export function writeEdits(
  exchange: Exchange,
  database: Database,
  edits: readonly DocumentEdit[],
): Promise<EditOutcome[]> {
  const write = (some: readonly DocumentEdit[]) => database.edit(some, exchange.writeOptions);
  const sessions = sessionsForRepetition(exchange, database);
  if (sessions === undefined) return write(edits);
  return write(edits).then(async (outcomes) => {
    const refused = edits.filter((_, place) => isConflict(outcomes[place]!));
    if (refused.length === 0) return outcomes;
    try {
      const unheard = await sessions.hearOf(database, refused);
      const second = await write(refused);
      const open = second.find((outcome) => isConflict(outcome) && unheard.has(outcome.id));
      if (open !== undefined) throw notHeardOf(open.id);
      let next = 0;
      return outcomes.map((outcome) => (isConflict(outcome) ? second[next++]! : outcome));
    } catch (cause) {
      throw outcomes.some(({ kind }) => kind === 'written') ? onceBegun(cause) : cause;
    }
  });
}

/** Waits until a write can read the revision that it changes. @throws TercetError `write_outcome_unknown`, ... */
export async function baseReadable(
  exchange: Exchange,
  database: Database,
  { base, id }: Pick<DocumentEdit, 'base' | 'id'>,
): Promise<void> {
  await database.readable(id);
  const sessions = sessionsForRepetition(exchange, database);
  if (sessions === undefined || base === undefined) return;
  const isMissing = () => database.revisionsDifference(new Map([[id, [base]]])).size > 0;
  if (isMissing() && (await sessions.hearOf(database, [{ id, base }])).has(id)) throw notHeardOf(id);
}

/** Undefined: no other node can have made this write. */
function sessionsForRepetition(exchange: Exchange, { name }: Database): Sessions | undefined {
  const { databases, sessions } = exchange.services;
  const hasKey = exchange.header('idempotency-key') !== undefined;
  return hasKey && isPulled(databases.replication(name)) && name !== '_replicator' ? sessions : undefined;
}

function isConflict(outcome: EditOutcome): boolean {
  return outcome.kind === 'failed' && outcome.error.code === 'conflict';
}

function notHeardOf(id: string): TercetError {
  return failure(
    'write_outcome_unknown',
    `This node lacks revisions of ${JSON.stringify(id)}, so it cannot tell whether another node has made this write. Send it again.`,
  );
}
