/**
 * The cluster's record of the last comparisons of its replicas, for status, metrics and the daily check. It is a local document of
 * `_users`, so the cluster's log brings it to all nodes.
 */

import { TercetError } from '../../core/errors/errors.ts';
import type { Databases } from './databases.ts';

export const checkRecordId = '_local/tercet-check';

export interface DifferingDatabase {
  readonly database: string;
  readonly documents: number;
  /** The nodes with an odd copy. */
  readonly nodes: readonly string[];
}

/** What one run has found. */
export interface CheckOutcome {
  /** Absent: all databases. */
  readonly databases?: readonly string[] | undefined;
  /** Whether every replica of them was compared. */
  readonly complete: boolean;
  readonly differing: readonly DifferingDatabase[];
}

/** As it is stored, and as `GET /_check` gives it. */
export interface CheckRecord {
  /** The end of the last run over all databases. */
  readonly checked_at?: string | undefined;
  /** The end of the last such run that was complete, and found no difference. */
  readonly equal_at?: string | undefined;
  readonly differing: readonly DifferingDatabase[];
}

/** A difference stays on the record until a complete run over its database finds none. */
export function addOutcomeToCheckRecord(record: CheckRecord, outcome: CheckOutcome, nowMs: number): CheckRecord {
  const { complete, databases, differing } = outcome;
  const [found, compared] = [new Set(differing.map(({ database }) => database)), databases && new Set(databases)];
  const isOutdated = ({ database }: DifferingDatabase) =>
    found.has(database) || (complete && (compared?.has(database) ?? true));
  const now = new Date(nowMs).toISOString();
  const isEqual = databases === undefined && complete && differing.length === 0;
  return {
    checked_at: databases === undefined ? now : record.checked_at,
    equal_at: isEqual ? now : record.equal_at,
    differing: [...differing, ...record.differing.filter((each) => !isOutdated(each))],
  };
}

/** Empty while this node cannot read `_users`, because status and metrics have to answer then too. */
export function readCheckRecord(databases: Databases): CheckRecord {
  // An admin may write any local document.
  const { checked_at, differing, equal_at } = readStoredFields(databases);
  const timeOf = (text: unknown) => (typeof text === 'string' && Date.parse(text) >= 0 ? text : undefined);
  const listed = Array.isArray(differing) ? differing.filter(isDifferingDatabase) : [];
  return {
    checked_at: timeOf(checked_at),
    equal_at: timeOf(equal_at),
    differing: listed.filter(({ database }) => databases.has(database)),
  };
}

export function isDifferingDatabase(value: unknown): value is DifferingDatabase {
  const { database, documents, nodes } = (value ?? {}) as Record<string, unknown>;
  const areNames = Array.isArray(nodes) && nodes.every((node) => typeof node === 'string');
  return typeof database === 'string' && typeof documents === 'number' && areNames;
}

function readStoredFields(databases: Databases): Record<string, unknown> {
  try {
    const record = databases.has('_users') ? databases.get('_users').readLocal(checkRecordId) : undefined;
    return JSON.parse(record === undefined ? '{}' : Buffer.from(record.body).toString());
  } catch (error) {
    if (error instanceof TercetError) return {};
    throw error;
  }
}
