/**
 * Remembers the latest writes that quotas and validation functions have refused on this node, for status, metrics, the
 * node's log and the console. `Databases` has one for all its databases.
 *
 * 1. It keeps no contents, and no message of an error: a validation function may quote the document in its message.
 * 2. Its memory is bounded, whatever clients send: in databases, in rows for each, and in the length of texts.
 * 3. Its listener hears of a database at most once a minute for each refuser, so a client in a loop does not flood the node's log.
 */

import type { TercetError } from '../../../core/errors/errors.ts';
import type { WriteRefusal } from '../../../core/overview/refusals.ts';
import { BoundedMap } from '../../../core/runtime/bounded-map.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import type { WriteUserContext } from '../model.ts';

export const refusalRowsMax = 10;
export const refusalsKeptMs = 86_400_000;
const databasesMax = 1_000;
const textLengthMax = 128;
const listenerRestMs = 60_000;

type Refuser = WriteRefusal['by'];

export interface RefusedWrite {
  readonly id?: string | undefined;
  readonly author?: WriteUserContext | undefined;
}

interface DatabaseRefusals {
  /** Newest first. */
  rows: readonly WriteRefusal[];
  /** The rows of one refuser may push out those of the other. */
  readonly lastAtMs: Partial<Record<Refuser, number>>;
  readonly toldAtMs: Partial<Record<Refuser, number>>;
}

export class WriteRefusalLog {
  /** Since the node began. */
  readonly counts: Record<Refuser, number> = { quota: 0, validation: 0 };
  readonly #clock: Clock;
  readonly #databases = new BoundedMap<string, DatabaseRefusals>(databasesMax);
  #listener: ((database: string, refusal: WriteRefusal) => void) | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Invariant 3. */
  onRefusal(listener: (database: string, refusal: WriteRefusal) => void): void {
    this.#listener = listener;
  }

  record(database: string, by: Refuser, write: RefusedWrite, { error }: TercetError): void {
    const now = this.#clock.now();
    const known = this.#databases.get(database) ?? { rows: [], lastAtMs: {}, toldAtMs: {} };
    const [id, user] = [shortCopyOf(write.id), shortCopyOf(write.author?.name)];
    const same = known.rows.find((row) => row.by === by && row.error === error && row.id === id && row.user === user);
    const refusal = { at: new Date(now).toISOString(), by, error, count: (same?.count ?? 0) + 1, id, user };
    known.rows = [refusal, ...known.rows.filter((row) => row !== same)].slice(0, refusalRowsMax);
    known.lastAtMs[by] = now;
    this.#databases.set(database, known);
    this.counts[by] += 1;
    const monotonic = this.#clock.monotonic();
    if (monotonic - (known.toldAtMs[by] ?? Number.NEGATIVE_INFINITY) < listenerRestMs) return;
    known.toldAtMs[by] = monotonic;
    this.#listener?.(database, refusal);
  }

  /** Those of the last day, newest first. */
  latestOf(database: string): readonly WriteRefusal[] {
    const rows = this.#databases.get(database)?.rows ?? [];
    return rows.filter(({ at }) => this.#clock.now() - Date.parse(at) < refusalsKeptMs);
  }

  /** The databases in which one of these has refused a write lately, in byte order. */
  databasesRefusedBy(refusers: readonly Refuser[], withinMs: number): readonly string[] {
    const sinceMs = this.#clock.now() - withinMs;
    return [...this.#databases]
      .filter(([, { lastAtMs }]) => refusers.some((by) => (lastAtMs[by] ?? sinceMs) > sinceMs))
      .map(([name]) => name)
      .sort();
  }

  /** The next database of this name may belong to other people. */
  forget(database: string): void {
    this.#databases.delete(database);
  }
}

/** A slice of a string keeps the whole string in memory, which may be the body of a request. */
function shortCopyOf(text: string | undefined): string | undefined {
  if (text === undefined) return undefined;
  return Buffer.from(text.length > textLengthMax ? `${text.slice(0, textLengthMax)}…` : text).toString();
}
