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

export async function readHistory({ db, id }: Address, limit: number): Promise<History> {
  const history = await ask<History>(documentPath(db, id), { query: { revisions: 'graph', limit } });
  // A node of an earlier release, to which the request may be forwarded, answers with the document.
  return '_rev' in history ? { rev: String(history._rev), total: 0, revisions: [] } : history;
}
