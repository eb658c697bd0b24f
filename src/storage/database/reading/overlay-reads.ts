/**
 * Reads a document as if revisions of other replicas had been joined into it, without storing them. A leaderless quorum
 * read (quorum-reads.ts) uses it when other replicas returned revisions that this one lacks.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { assert } from '../../../core/errors/errors.ts';
import { revisionGraphFromTombstones } from '../../../core/leaderless/graves.ts';
import type { PausableComputation } from '../../../core/leaderless/pausable-work.ts';
import { storeKeyToString } from '../../store/keys.ts';
import { fullValueOfStorePut } from '../../store/large-values.ts';
import { resolveSiblingsInBatch } from '../conflicts/in-batch-resolution.ts';
import type { Database } from '../database.ts';
import { applyPeerGrave } from '../leaderless/forgetting.ts';
import { leaderlessReadContextOf } from '../leaderless/leaderless-replica.ts';
import type { DocumentReadOptions, DocumentReadOutcome, OpenRevsReadOutcome, ReplicatedRevision } from '../model.ts';
import { applyReplicatedRevision } from '../writing/apply-writes.ts';
import type { WriteBatch } from '../writing/write-batch.ts';
import { takeUntilBatchFull } from '../writing/write-batch-cost.ts';
import { type DocumentReadContext, iterateOpenRevisions, readDocument, readDocumentHeadRecord } from './reads.ts';
import { type DocumentRevisionHistory, readRevisionHistory } from './revision-history.ts';

/** Reads documents: a database, or a reader of this file. */
export interface DocumentReader {
  read(id: string, options?: DocumentReadOptions): DocumentReadOutcome;
  history(id: string, limit: number): DocumentRevisionHistory | undefined;
  openRevisions(
    id: string,
    wanted: 'all' | readonly string[],
    options?: { readonly latest?: boolean; readonly path?: boolean },
  ): Iterable<OpenRevsReadOutcome>;
}

/** The grave that another replica has of the document. */
interface PeerGrave {
  readonly id: string;
  /** The tombstones of the grave; empty when no replica has forgotten the document. */
  readonly grave: readonly RevisionId[];
}

/**
 * Attachment contents must be stored here already. Revisions without them are not shown.
 * @returns `changed` when the stored document has changed during a pause. Few revisions are joined without a pause
 */
export function* createOverlayDocumentReader(
  database: Database,
  revisions: readonly ReplicatedRevision[],
  forgotten: PeerGrave,
): PausableComputation<DocumentReader | 'changed'> {
  const committed = leaderlessReadContextOf(database);
  const storedHead = () => readDocumentHeadRecord(committed, forgotten.id) ?? new Uint8Array(0);
  const before = Buffer.from(storedHead());
  const steps = buildReader(database, revisions, (batch) => buryInBatch(batch, forgotten));
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    yield;
    if (!before.equals(storedHead())) return 'changed';
  }
}

/** Reads a document as if it had exactly these leaves, whatever this replica has. */
export function createDocumentReaderFromLeaves(
  database: Database,
  id: string,
  leaves: readonly ReplicatedRevision[],
): PausableComputation<DocumentReader> {
  return buildReader(database, leaves, (batch) => batch.setHead(id, undefined));
}

/** Joins revisions of one document in a batch that is never stored. Siblings are resolved at the end, as in `applyReplicatedRevisions`. */
function* buildReader(
  database: Database,
  revisions: readonly ReplicatedRevision[],
  prepare: (batch: WriteBatch) => void,
): PausableComputation<DocumentReader> {
  const batch = database.preview((begun) => begun);
  const settings = database.applySettings();
  assert(batch.leaderless !== undefined, 'only leaderless databases join the answers of replicas');
  prepare(batch);
  const unresolved = new Set<string>();
  for (let joined = 0; joined < revisions.length;) {
    if (joined > 0) yield;
    const part = batch.leaderless.withResolutionDeferred(() =>
      Array.from(takeUntilBatchFull(batch, revisions.slice(joined)), (one) =>
        applyReplicatedRevision(batch, one, settings),
      ),
    );
    joined += part.result.length;
    for (const id of part.unresolved) unresolved.add(id);
  }
  for (const id of unresolved) resolveSiblingsInBatch(batch, id, settings);
  const committed = leaderlessReadContextOf(database);
  const changed = new Map(batch.finish().operations.map((operation) => [storeKeyToString(operation.key), operation]));
  const get = (key: Uint8Array) => {
    const operation = changed.get(storeKeyToString(key));
    if (operation === undefined) return committed.store.get(key);
    return operation.kind === 'put' ? fullValueOfStorePut(operation) : undefined;
  };
  const context: DocumentReadContext = { ...committed, store: { get } };
  return {
    read: (id, options = {}) => readDocument(context, id, options),
    history: (id, limit) => readRevisionHistory(context, id, limit),
    openRevisions: (id, wanted, options = {}) => iterateOpenRevisions(context, id, wanted, options),
  };
}

/** Hides revisions that are alive here and forgotten elsewhere, even when the quarantine is full. */
function buryInBatch(batch: WriteBatch, { grave, id }: PeerGrave): void {
  if (batch.leaderless === undefined || grave.length === 0 || batch.head(id) === undefined) return;
  const buried = { id, idDigest: batch.leaderless.graves.idDigest(id), graph: revisionGraphFromTombstones(grave) };
  if (applyPeerGrave(batch, buried) === 'full') batch.setHead(id, undefined);
}
