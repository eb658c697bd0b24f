import { documentPath } from '../api/paths.ts';
import { ask } from '../api/requests.ts';
import type { Authored } from '../documents/revision-name.tsx';
import type { Address } from '../documents/stored.ts';

export interface ListedRevision extends Authored {
  readonly parents: readonly string[];
  readonly available: boolean;
  readonly leaf?: true;
  readonly deleted?: true;
}

export interface History {
  readonly rev: string;
  readonly total: number;
  /** Each stands before its parents. */
  readonly revisions: readonly ListedRevision[];
}

export function readHistory({ db, id }: Address, limit: number): Promise<History> {
  return ask<History>(documentPath(db, id), { query: { revisions: 'graph', limit } });
}
