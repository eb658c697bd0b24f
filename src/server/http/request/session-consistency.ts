/**
 * Gives HTTP clients of multi-leader and leaderless databases read-your-writes and monotonic reads, as a step of
 * routing. It waits for the session positions in `Tercet-After`, and gives the response its `Tercet-Position`. A read
 * that would go back in time is refused. A write is taken anyway, and its response repeats the positions.
 */

import { failure, TercetError } from '../../../core/errors/errors.ts';
import {
  type ClientSessionPositions,
  formatSessionPositions,
  parseSessionPositions,
  type SessionPosition,
} from '../../../core/replication/session-positions.ts';
import type { SessionConsistencyService } from '../../../replication/services/sessions.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import type {
  ClientExchange,
  NodeRoutingResult,
  NodeRoutingResultOrPromise,
  ReadWriteIntent,
  RequestConsistencyOptions,
} from '../exchange/exchange.ts';
import { hasDatabaseAccessLevel, requireDatabaseAccessLevel } from './access-control.ts';

export const sessionNotReachedErrorText = 'This node has not got as far as Tercet-After says.';
const nothingSent: ClientSessionPositions = { inLog: [], positions: [] };

/** The positions of a request whose data this replica has, and the others. */
interface Progress {
  readonly reached: readonly SessionPosition[];
  readonly open: readonly SessionPosition[];
}

const noProgress: Progress = { reached: [], open: [] };

interface SessionStep {
  readonly access: ReadWriteIntent;
  /** The step of the database's strategy. */
  readonly route: () => NodeRoutingResultOrPromise;
  /** Whether the request needs the data of this position on this replica. Default: it does. */
  readonly needsHere?: (sent: SessionPosition) => boolean;
}

/** @throws TercetError `bad_request` for a read, which would otherwise be weaker than its client believes */
export function parseSessionPositionsHeader(
  exchange: ClientExchange,
  access: ReadWriteIntent,
  database?: string,
): ClientSessionPositions {
  const text = exchange.header('tercet-after');
  const sent = text === undefined ? nothingSent : parseSessionPositions(text, database);
  if (sent !== undefined || access !== 'read') return sent ?? nothingSent;
  const reason = 'Tercet-After must be a position from the Tercet-Position header of an answer.';
  throw failure('bad_request', reason, { subcode: 'session_unreadable' });
}

/** The name of a database in session positions. */
export function sessionIdentityOf(replication: ReturnType<Databases['replication']>): string {
  return 'identity' in replication ? replication.identity.slice(0, 8) : '0';
}

/** Makes no promise of its own for a request without positions. */
export function withSessionConsistency(exchange: ClientExchange, step: SessionStep): NodeRoutingResultOrPromise {
  const { databases, node, sessions } = exchange.services;
  if (sessions === undefined || step.access === 'neither') return step.route();
  const database = databases.get(exchange.segments[0]!);
  const identity = sessionIdentityOf(databases.replication(database.name));
  const { positions } = parseSessionPositionsHeader(exchange, step.access, identity);
  const withPosition = (handling: NodeRoutingResult, progress: Progress): NodeRoutingResult => {
    if (handling === 'answered') return handling;
    // A position counts the writes of the database, so strangers get none.
    if (!hasDatabaseAccessLevel(exchange, database, 'document')) return handling;
    const position = () => {
      const given = positionsOfResponse(
        handling.sessionPositions?.(database) ?? [database.feed.visiblePosition()],
        progress,
      );
      if (positions.length > 0) sessions.spread(database, given);
      return formatSessionPositions(given, { database: identity, node: node.name, stamp: sessions.stamp });
    };
    // Every request passes here, and a spread would be slow (docs/internals/node.md#hot-paths).
    const { consistencyHeaders, documents, isRepeatable, leadership, sessionPositions, writeOptions } = handling;
    return {
      consistencyHeaders,
      documents,
      isRepeatable,
      leadership,
      position,
      sessionPositions,
      writeOptions,
    } satisfies Record<keyof RequestConsistencyOptions, unknown>;
  };
  const route = (progress: Progress) => {
    const routed = step.route();
    return routed instanceof Promise
      ? routed.then((handling) => withPosition(handling, progress))
      : withPosition(routed, progress);
  };
  if (positions.length === 0) return route(noProgress);
  // Only a client that may use the database makes nodes ask each other.
  requireDatabaseAccessLevel(exchange, database, 'document');
  return reachAll(sessions, database, positions, step).then((progress) => {
    exchange.mustBeRoutedTo(databases.get(database.name));
    return route(progress);
  });
}

async function reachAll(
  sessions: SessionConsistencyService,
  database: Database,
  positions: readonly SessionPosition[],
  { access, needsHere = () => true }: SessionStep,
): Promise<Progress> {
  const reached: SessionPosition[] = [];
  const open = positions.filter((sent) => !needsHere(sent));
  let why = 'The nodes that have the data are out of reach or far ahead: try again, or ask another node.';
  const reach = async (sent: SessionPosition) => {
    const equivalent = await sessions
      .reach(database, sent, access === 'read' ? 'for_holders' : 'briefly')
      .catch((cause: unknown) => {
        if (!(cause instanceof TercetError) || cause.status !== 503) throw cause;
        why = cause.reason;
      });
    if (equivalent !== undefined) reached.push(...equivalent);
    else if (access === 'read')
      throw failure('consistency_unavailable', `${sessionNotReachedErrorText} ${why}`, {
        subcode: 'session_not_reached',
      });
    else open.push(sent);
  };
  await Promise.all(positions.filter(needsHere).map(reach));
  return { reached, open };
}

/** A position in this replica's own feed includes all positions that the replica had reached before. */
function positionsOfResponse(
  visible: readonly SessionPosition[],
  { open, reached }: Progress,
): readonly SessionPosition[] {
  return visible.some(({ kind }) => kind !== 'holders') ? [...visible, ...open] : [...visible, ...open, ...reached];
}
