/**
 * Reads a document as if some revisions had been joined into it. It answers reads that found more revisions on other
 * replicas than this one has, before they are stored here or without storing them.
 */

import type { Revision } from '../../document/graph/revision.ts';
import { assert } from '../../errors/errors.ts';
import { tombstonesGraph } from '../../leaderless/core/graves.ts';
import type { Steps } from '../../leaderless/core/steps.ts';
import { keyKinds, keyName } from '../../store/keys.ts';
import { wholeValue } from '../../store/long-values.ts';
import { settleSiblings } from '../conflicts/siblings.ts';
import type { Database } from '../database.ts';
import { applyBurial } from '../leaderless/forgetting.ts';
import { committedOf } from '../leaderless/leaderless.ts';
import type { OpenRevision, ReadOptions, ReadOutcome, ReplicatedRevision } from '../model.ts';
import { applyReplicated } from '../writing/apply.ts';
import type { Turn } from '../writing/turn.ts';
import { whileRoom } from '../writing/turn-cost.ts';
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

/**
 * Attachment contents must be stored here already. Revisions without them are not shown.
 * @returns `changed` when the stored document has changed during a pause. Few revisions are joined without a pause
 */
export function* joinedReader(
  database: Database,
  revisions: readonly ReplicatedRevision[],
  forgotten: Forgotten,
): Steps<DocumentReader | 'changed'> {
  const { keys, store } = committedOf(database);
  const storedHead = () => store.get(keys.ofText(keyKinds.head, forgotten.id)) ?? new Uint8Array(0);
  const before = Buffer.from(storedHead());
  const steps = readerAfter(database, revisions, (turn) => buryInTurn(turn, forgotten));
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    yield;
    if (!before.equals(storedHead())) return 'changed';
  }
}

/** Reads a document as if it had exactly these leaves, whatever this replica has. */
export function readerOf(database: Database, id: string, leaves: readonly ReplicatedRevision[]): Steps<DocumentReader> {
  return readerAfter(database, leaves, (turn) => turn.setHead(id, undefined));
}

/** Joins revisions of one document in a turn that is never stored. Siblings are settled at the end, as in `applyTogether`. */
function* readerAfter(
  database: Database,
  revisions: readonly ReplicatedRevision[],
  prepare: (turn: Turn) => void,
): Steps<DocumentReader> {
  const turn = database.preview((begun) => begun);
  const settings = database.applySettings();
  assert(turn.leaderless !== undefined, 'only leaderless databases join the answers of replicas');
  prepare(turn);
  const unsettled = new Set<string>();
  for (let joined = 0; joined < revisions.length; ) {
    if (joined > 0) yield;
    const part = turn.leaderless.withSiblingsLeft(() =>
      Array.from(whileRoom(turn, revisions.slice(joined)), (one) => applyReplicated(turn, one, settings)),
    );
    joined += part.result.length;
    for (const id of part.unsettled) unsettled.add(id);
  }
  for (const id of unsettled) settleSiblings(turn, id, settings);
  const committed = committedOf(database);
  const changed = new Map(turn.finish().operations.map((operation) => [keyName(operation.key), operation]));
  const get = (key: Uint8Array) => {
    const operation = changed.get(keyName(key));
    if (operation === undefined) return committed.store.get(key);
    return operation.kind === 'put' ? wholeValue(operation) : undefined;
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
  const buried = { id, idDigest: turn.leaderless.graves.idDigest(id), graph: tombstonesGraph(grave) };
  if (applyBurial(turn, buried) === 'full') turn.setHead(id, undefined);
}
