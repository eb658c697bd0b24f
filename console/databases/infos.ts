/** The figures of databases. */

import type { FieldRules } from '../../src/core/document/merge/field-rules.ts';
import { pathOf, type Query } from '../api/paths.ts';
import { ask, Refusal } from '../api/requests.ts';
import { overview } from '../cluster/watch.ts';

export interface Replication {
  readonly strategy: 'single-leader' | 'multi-leader' | 'leaderless';
  readonly ack?: string;
  readonly resolver?: string;
  readonly fields?: FieldRules;
  readonly n?: number;
  readonly r?: number;
  readonly w?: number;
  readonly owners?: readonly string[];
}

export interface Info {
  readonly doc_count: number;
  /** Of a user's database, or of a shared one. */
  readonly owner?: string;
  /** Of a shared database. */
  readonly title?: string;
  readonly open_conflicts?: number;
  /** The other sizes count only tables on the disk, which lack the latest megabytes. */
  readonly sizes: { readonly external: number };
  readonly replication?: Replication;
}

export interface DatabaseRow {
  readonly key: string;
  /** Undefined while no whole replica answers. */
  readonly info?: Info | undefined;
}

/** Figures may be a moment old, so that they are there while nobody leads. */
export const anyAge = { consistency: 'eventual' };

export function readInfo(db: string, signal: AbortSignal): Promise<Info> {
  return ask(pathOf(db), { query: anyAge, signal });
}

export async function listDatabases(range: Query, signal: AbortSignal): Promise<readonly DatabaseRow[]> {
  const rows = await ask<DatabaseRow[]>('_dbs_info', { query: { ...range, ...anyAge }, signal });
  return Promise.all(rows.map((row) => (mayBeElsewhere(row) ? fromOwner(row.key, signal) : row)));
}

/** The owners of those databases that have one, by one request. Names of no database may be among them. */
export async function readOwners(
  keys: readonly string[],
  signal: AbortSignal,
): Promise<ReadonlyMap<string, string | undefined>> {
  if (keys.length === 0) return new Map();
  const asking = { method: 'POST', isRead: true, query: anyAge, body: { keys }, signal } as const;
  return new Map((await ask<DatabaseRow[]>('_dbs_info', asking)).map(({ key, info }) => [key, info?.owner]));
}

/** A node lists a leaderless database as empty when it holds no replica of it. */
function mayBeElsewhere({ info }: DatabaseRow): boolean {
  const { n, owners } = info?.replication ?? {};
  const isOwner = owners?.some((owner) => owner === overview.peek()?.node);
  return info?.doc_count === 0 && n !== undefined && !isOwner;
}

async function fromOwner(key: string, signal: AbortSignal): Promise<DatabaseRow> {
  try {
    return { key, info: await readInfo(key, signal) };
  } catch (error) {
    if (error instanceof Refusal) return { key };
    throw error;
  }
}
