/**
 * The entries that a Raft replica still has, held in memory, with the lookups and truncations that the core needs. The core's
 * roles read it, and log-changes.ts changes it.
 *
 *     start = (3, term 1)   entries = 4:1  5:2  6:2  7:2      persisted = 6
 *     everything through 3 lives on in the applied state       7 is on its way to the disk
 *
 * Left out: entries on the disk that memory no longer has. The driver keeps the tail short by truncating its prefix. A member
 * that needs more than the tail fetches a snapshot.
 *
 * Invariants:
 * 1. Indexes have no gaps, terms never fall.
 * 2. `start.index <= persisted <= last index`.
 */

import { assert } from '../../../../core/errors/errors.ts';
import type { LogIndex, LogPosition, RaftLogEntry, RaftTerm } from './log-entry.ts';
import { minLogIndex, offsetLogIndex } from './log-entry.ts';

export interface InMemoryRaftLog {
  start: LogPosition;
  entries: RaftLogEntry[];
  /** The index through which the log is durable here. */
  persisted: LogIndex;
}

export function createInMemoryRaftLog(start: LogPosition, entries: readonly RaftLogEntry[]): InMemoryRaftLog {
  return {
    start: { index: start.index, term: start.term },
    entries: [...entries],
    persisted: offsetLogIndex(start.index, entries.length),
  };
}

export function lastLogIndex(log: InMemoryRaftLog): LogIndex {
  return offsetLogIndex(log.start.index, log.entries.length);
}

export function lastLogPosition(log: InMemoryRaftLog): LogPosition {
  const entry = log.entries.at(-1) ?? log.start;
  return { index: entry.index, term: entry.term };
}

/** Undefined where the log does not reach: before its start or after its end. */
export function termAtLogIndex(log: InMemoryRaftLog, index: LogIndex): RaftTerm | undefined {
  return index === log.start.index ? log.start.term : logEntryAtIndex(log, index)?.term;
}

export function logEntryAtIndex(log: InMemoryRaftLog, index: LogIndex): RaftLogEntry | undefined {
  return log.entries[index - log.start.index - 1];
}

export function logContainsPosition(log: InMemoryRaftLog, position: LogPosition): boolean {
  return termAtLogIndex(log, position.index) === position.term;
}

/** Entries from `from` through `through`, both included. */
export function logEntriesBetween(log: InMemoryRaftLog, from: LogIndex, through: LogIndex): RaftLogEntry[] {
  assert(from > log.start.index, 'entries before the start are gone');
  return log.entries.slice(from - log.start.index - 1, Math.max(0, through - log.start.index));
}

export function appendToInMemoryLog(log: InMemoryRaftLog, entries: readonly RaftLogEntry[]): void {
  for (const entry of entries) {
    assert(entry.index === lastLogIndex(log) + 1, 'log invariant 1: indexes have no gaps');
    assert(entry.term >= lastLogPosition(log).term, 'log invariant 1: terms never fall');
    log.entries.push(entry);
  }
}

/** Forgets the entries from `from` on and returns them. */
export function truncateLogSuffix(log: InMemoryRaftLog, from: LogIndex): RaftLogEntry[] {
  assert(from > log.start.index, 'entries before the start cannot be truncated');
  log.persisted = minLogIndex(log.persisted, offsetLogIndex(from, -1));
  return log.entries.splice(from - log.start.index - 1);
}

/** Forgets the entries through `through`. */
export function truncateLogPrefix(log: InMemoryRaftLog, through: LogIndex): void {
  const term = termAtLogIndex(log, through);
  assert(term !== undefined && through <= log.persisted, 'only what is durable in the log can be its new start');
  log.entries.splice(0, through - log.start.index);
  log.start = { index: through, term };
}

/** Forgets everything: the log now begins after `start`, which a snapshot includes. */
export function resetInMemoryLog(log: InMemoryRaftLog, start: LogPosition): void {
  log.start = { index: start.index, term: start.term };
  log.entries = [];
  log.persisted = start.index;
}

/**
 * The last position at or before `index` whose term is at most `term`: nothing after it can agree with a log that has
 * `term` at `index`, because terms never fall (§5.3, the last paragraphs).
 */
export function lastPossiblyMatchingLogPosition(log: InMemoryRaftLog, index: LogIndex, term: RaftTerm): LogPosition {
  let at = minLogIndex(index, lastLogIndex(log));
  while (at > log.start.index && (termAtLogIndex(log, at) as RaftTerm) > term) at = offsetLogIndex(at, -1);
  return { index: at, term: termAtLogIndex(log, at) ?? log.start.term };
}

/** §5.4.1: the later last term wins; with equal terms the longer log does. */
export function isCandidateLogUpToDate(candidate: LogPosition, own: LogPosition): boolean {
  return candidate.term > own.term || (candidate.term === own.term && candidate.index >= own.index);
}

export function checkRaftLogInvariants(log: InMemoryRaftLog): void {
  let previous: LogPosition = log.start;
  for (const entry of log.entries) {
    assert(entry.index === previous.index + 1, 'log invariant 1: indexes have no gaps');
    assert(entry.term >= previous.term, 'log invariant 1: terms never fall');
    previous = entry;
  }
  const isWithin = log.persisted >= log.start.index && log.persisted <= lastLogIndex(log);
  assert(isWithin, 'log invariant 2: persisted lies within the log');
}
