/**
 * Sessions in multi-leader and leaderless databases: waits for the marks of `Tercet-After`, and gives the answer its
 * `Tercet-Position`. A read that would go back in time is refused. A write is taken anyway, and its answer repeats the marks.
 */

import type { Database } from '../../database/database.ts';
import { failure, TercetError } from '../../errors/errors.ts';
import { formatMarks, type Mark, parseMarks, type SentMarks } from '../../replication/session-marks.ts';
import type { Sessions } from '../../services/sessions.ts';
import type { DatabaseAccess, Exchange, Settled, Terms } from '../exchange/exchange.ts';
import { hasDatabaseLevel, requireDatabaseLevel } from './gate.ts';

export const notReached = 'This node has not got as far as Tercet-After says.';
const nothingSent: SentMarks = { inLog: [], marks: [] };

/** The marks of a request whose data this replica has, and the others. */
interface Progress {
  readonly reached: readonly Mark[];
  readonly open: readonly Mark[];
}

const noProgress: Progress = { reached: [], open: [] };

interface SessionStep {
  readonly access: DatabaseAccess;
  /** The step of the database's strategy. */
  readonly settle: () => Settled | Promise<Settled>;
  /** Whether the request needs the data of this mark on this replica. Default: it does. */
  readonly needsHere?: (mark: Mark) => boolean;
}

/** @throws TercetError `bad_request` for a read, which would otherwise be weaker than its client believes */
export function sentMarks(exchange: Exchange, access: DatabaseAccess, database?: string): SentMarks {
  const text = exchange.header('tercet-after');
  const sent = text === undefined ? nothingSent : parseMarks(text, database);
  if (sent !== undefined || access !== 'read') return sent ?? nothingSent;
  const reason = 'Tercet-After must be a position from the Tercet-Position header of an answer.';
  throw failure('bad_request', reason, { subcode: 'session_unreadable' });
}

/** Makes no promise of its own for a request without marks. */
export function inSession(exchange: Exchange, step: SessionStep): Settled | Promise<Settled> {
  const { databases, node, sessions } = exchange.services;
  if (sessions === undefined || step.access === 'neither') return step.settle();
  const database = databases.get(exchange.segments[0]!);
  const replication = databases.replication(database.name);
  const identity = 'identity' in replication ? replication.identity.slice(0, 8) : '0';
  const { marks } = sentMarks(exchange, step.access, identity);
  const withPosition = (terms: Settled, progress: Progress): Settled => {
    if (terms === 'answered') return terms;
    // A position counts the writes of the database, so strangers get none.
    if (!hasDatabaseLevel(exchange, database, 'document')) return terms;
    const position = () => {
      const given = marksOfAnswer(terms.shown?.(database) ?? [database.feed.visibleMark()], progress);
      if (marks.length > 0) sessions.spread(database, given);
      return formatMarks(given, { database: identity, node: node.name, stamp: sessions.stamp });
    };
    // Every request passes here, and a spread would be slow (decision 32).
    const { answerMark, documents, isRepeatable, leadership, shown, writeOptions } = terms;
    return {
      answerMark,
      documents,
      isRepeatable,
      leadership,
      position,
      shown,
      writeOptions,
    } satisfies Record<keyof Terms, unknown>;
  };
  const settle = (progress: Progress) => {
    const settled = step.settle();
    return settled instanceof Promise
      ? settled.then((terms) => withPosition(terms, progress))
      : withPosition(settled, progress);
  };
  if (marks.length === 0) return settle(noProgress);
  // Only a client that may use the database makes nodes ask each other.
  requireDatabaseLevel(exchange, database, 'document');
  return reachAll(sessions, database, marks, step).then((progress) => {
    exchange.mustBeSettledFor(databases.get(database.name));
    return settle(progress);
  });
}

async function reachAll(
  sessions: Sessions,
  database: Database,
  marks: readonly Mark[],
  { access, needsHere = () => true }: SessionStep,
): Promise<Progress> {
  const reached: Mark[] = [];
  const open = marks.filter((mark) => !needsHere(mark));
  let why = 'The nodes that have the data are out of reach or far ahead: try again, or ask another node.';
  const reach = async (mark: Mark) => {
    const alike = await sessions
      .reach(database, mark, access === 'read' ? 'for_holders' : 'briefly')
      .catch((cause: unknown) => {
        if (!(cause instanceof TercetError) || cause.status !== 503) throw cause;
        why = cause.reason;
      });
    if (alike !== undefined) reached.push(...alike);
    else if (access === 'read')
      throw failure('consistency_unavailable', `${notReached} ${why}`, { subcode: 'session_not_reached' });
    else open.push(mark);
  };
  await Promise.all(marks.filter(needsHere).map(reach));
  return { reached, open };
}

/** A mark in this replica's own feed includes all marks that the replica had reached before. */
function marksOfAnswer(shown: readonly Mark[], { open, reached }: Progress): readonly Mark[] {
  return shown.some(({ kind }) => kind !== 'holders') ? [...shown, ...open] : [...shown, ...open, ...reached];
}
