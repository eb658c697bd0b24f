/**
 * Reads a document as if some revisions had been joined into it. It answers reads that found more revisions on other
 * replicas than this one has, before they are stored here or without storing them.
 */

import type { Revision } from '../../document/graph/revision.ts';
import { tombstonesGraph } from '../../leaderless/core/graves.ts';
import { keyName } from '../../store/keys.ts';
import { wholeValue } from '../../store/long-values.ts';
import type { Database } from '../database.ts';
import { applyBurial } from '../leaderless/forgetting.ts';
import { committedOf } from '../leaderless/leaderless.ts';
import type { OpenRevision, ReadOptions, ReadOutcome, ReplicatedRevision } from '../model.ts';
import { applyTogether } from '../writing/apply.ts';
import type { Turn } from '../writing/turn.ts';
import { type History, readHistory } from './history.ts';
import { type DocumentContext, openRevisions, readDocument } from './reads.ts';

/** Reads documents: a database, or a reader of this file. */
export interface DocumentReader {
  read(id: string, options?: ReadOptions): ReadOutcome;
  history(id: string, limit: number): History | undefined;
  openRevisions(
    id: string,
    wanted: 'all' | readonly string[],
    options?: { readonly latest?: boolean; readonly path?: boolean },
  ): Iterable<OpenRevision>;
}

/** The grave that another replica has of the document. */
interface Forgotten {
  readonly id: string;
  /** The tombstones of the grave; empty when no replica has forgotten the document. */
  readonly grave: readonly Revision[];
}

/** Attachment contents must be stored here already. Revisions without them are not shown. */
export function joinedReader(
  database: Database,
  revisions: readonly ReplicatedRevision[],
  forgotten: Forgotten,
): DocumentReader {
  return readerAfter(database, (turn) => {
    buryInTurn(turn, forgotten);
    applyTogether(turn, revisions, database.applySettings());
  });
}

/** Reads a document as if it had exactly these leaves, whatever this replica has. */
export function readerOf(
  database: Database,
  id: string,
  leaves: readonly ReplicatedRevision[],
): DocumentReader {
  return readerAfter(database, (turn) => {
    turn.setHead(id, undefined);
    applyTogether(turn, leaves, database.applySettings());
  });
}

function readerAfter(database: Database, change: (turn: Turn) => void): DocumentReader {
  const { operations } = database.preview((turn) => {
    change(turn);
    return turn.finish();
  });
  const committed = committedOf(database);
  const changed = new Map(
    operations.map((operation) => [
      keyName(operation.key),
      operation.kind === 'put' ? wholeValue(operation) : undefined,
    ]),
  );
  const get = (key: Uint8Array) => {
    const name = keyName(key);
    return changed.has(name) ? changed.get(name) : committed.store.get(key);
  };
  const context: DocumentContext = { ...committed, store: { get } };
  return {
    read: (id, options = {}) => readDocument(context, id, options),
    history: (id, limit) => readHistory(context, id, limit),
    openRevisions: (id, wanted, options = {}) => openRevisions(context, id, wanted, options),
  };
}

/** Hides revisions that are alive here and forgotten elsewhere, even when quarantine has no room for them. */
function buryInTurn(turn: Turn, { grave, id }: Forgotten): void {
  if (turn.leaderless === undefined || grave.length === 0 || turn.head(id) === undefined) return;
  const buried = { id, idDigest: turn.leaderless.idDigest(id), graph: tombstonesGraph(grave) };
  if (applyBurial(turn, buried) === 'full') turn.setHead(id, undefined);
}
