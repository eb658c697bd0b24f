/**
 * The state that only the replica of a leaderless (quorum) database has: its Merkle tree, the records of
 * garbage-collected tombstones (graves), and quarantined revisions. Anti-entropy, quorum reads and the quarantine
 * endpoint use it as `database.leaderless`.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import type { RevisionGraph } from '../../../core/document/graph/revision-graph.ts';
import { assert, failure } from '../../../core/errors/errors.ts';
import type { DeletedDocumentGrave } from '../../../core/leaderless/graves.ts';
import { hashDocumentId } from '../../../core/leaderless/merkle-buckets.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import { databaseKeyKinds } from '../../store/keys.ts';
import type { ServerDatabaseContext } from '../context.ts';
import type { Database } from '../database.ts';
import type { EditOutcome } from '../model.ts';
import type { DocumentReadContext } from '../reading/reads.ts';
import { acceptQuarantinedRevival } from '../writing/apply-writes.ts';
import type { WriteBatch } from '../writing/write-batch.ts';
import { processInWriteBatches, takeUntilBatchFull } from '../writing/write-batch-cost.ts';
import { applyPeerGrave, forgetDeletedDocument } from './forgetting.ts';
import { decodeGraveRecord } from './graves.ts';
import {
  type LeaderlessDatabaseCounters,
  LeaderlessWriteBatch,
  type LeaderlessWriteBatchContext,
} from './leaderless-write-batch.ts';
import type { MerkleTree } from './merkle-tree.ts';
import { decodeQuarantinedRevival, listQuarantinedRevivals, type QuarantinedRevival } from './quarantine.ts';
import { scanTombstones, type TombstoneScanQuery, type TombstoneScanResult } from './tombstones.ts';

export type QuarantinedRevivalKey = Pick<QuarantinedRevival, 'id' | 'revision'>;

export const merkleTreeNotReadyMessage = 'The Merkle tree of the replica is still being built.';

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** The number of documents that are changed in one batch, so that large tasks do not delay other writes. */
const documentsPerTask = 250;

export class LeaderlessReplicaState {
  readonly tree: MerkleTree;
  /** Reads the committed state; for full-revisions.ts and overlay-reads.ts. */
  readonly committed: ServerDatabaseContext;
  readonly #database: Database;
  readonly #batchContext: LeaderlessWriteBatchContext;

  constructor(
    context: ServerDatabaseContext,
    resolver: LeaderlessWriteBatchContext['resolver'],
    tree: MerkleTree,
    database: Database,
  ) {
    this.committed = context;
    this.#database = database;
    this.tree = tree;
    const { clock, digest, keys, node, store } = context;
    this.#batchContext = { store, keys, digest, tree, node, resolver, nowMs: () => clock.now() };
  }

  /** Whether the Merkle tree is still being built, because the database had another strategy. */
  get isTreeStale(): boolean {
    return this.#database.counters.leaderless?.isTreeStale === true;
  }

  begin(counters: LeaderlessDatabaseCounters | undefined): LeaderlessWriteBatch {
    return new LeaderlessWriteBatch(this.#batchContext, counters);
  }

  /** The graph of a forgotten document. */
  grave(id: string): RevisionGraph | undefined {
    if (this.counts().graves === 0) return undefined;
    const { digest, keys, store } = this.committed;
    const record = store.get(keys.grave(hashDocumentId(id, digest)));
    return record && decodeGraveRecord(record);
  }

  /** The `since` of the last call of {@link noteWhole} on this disk; undefined when there was none. */
  wholeSince(): string | undefined {
    const { keys, store } = this.committed;
    const marker = readUnlessDamaged(() => store.get(keys.single(databaseKeyKinds.caughtUp)));
    return marker && decoder.decode(marker);
  }

  /**
   * Records that this replica has everything that the others have. `since` names the event after which it bootstrapped:
   * an empty text for a lost disk, otherwise the time at which it became an owner. Resolves once that is durable.
   */
  noteWhole(since: string): Promise<void> {
    const key = this.committed.keys.single(databaseKeyKinds.caughtUp);
    return this.#database.submit((batch) => batch.add({ kind: 'put', key, value: encoder.encode(since) }));
  }

  counts(): Pick<LeaderlessDatabaseCounters, 'graves' | 'quarantined' | 'quarantinedBytes'> {
    return this.#database.counters.leaderless ?? { graves: 0, quarantined: 0, quarantinedBytes: 0 };
  }

  tombstones(query: TombstoneScanQuery): Promise<TombstoneScanResult> {
    return scanTombstones(this.committed, query);
  }

  /**
   * Forgets deleted documents that have no other leaves than the given ones, and leaves graves, so that the Merkle tree
   * stays the same. The caller must know that every replica has these tombstones. Returns the ids of the forgotten
   * documents.
   */
  async forgetTombstones(dead: ReadonlyMap<string, readonly RevisionId[]>): Promise<string[]> {
    const forget = (batch: WriteBatch, [id, leaves]: readonly [string, readonly RevisionId[]]) =>
      forgetDeletedDocument(batch, id, leaves) ? [id] : [];
    return (await this.#inTasks([...dead], forget)).flat();
  }

  /**
   * Takes over graves of another replica, as its `tree.entries()` gives them. A live document that was not made from the
   * tombstones goes to quarantine. Returns how many such documents stay because quarantine is full.
   */
  async bury(graves: readonly Pick<DeletedDocumentGrave, 'idDigest' | 'graph'>[]): Promise<number> {
    if (this.isTreeStale) throw failure('service_unavailable', merkleTreeNotReadyMessage);
    const buried = [];
    for (const { graph, idDigest } of graves) buried.push({ graph, idDigest, id: await this.tree.idOf(idDigest) });
    const outcomes = await this.#inTasks(buried, applyPeerGrave);
    return outcomes.filter((outcome) => outcome === 'full').length;
  }

  /** Revisions in quarantine, in the order of ids and revisions; after `start` if it is given. */
  quarantine(limit: number, start?: QuarantinedRevivalKey): Promise<QuarantinedRevival[]> {
    return listQuarantinedRevivals(this.committed, limit, start);
  }

  quarantined({ id, revision }: QuarantinedRevivalKey): QuarantinedRevival | undefined {
    const { keys, store } = this.committed;
    const key = keys.quarantined(id, revision);
    const record = store.get(key);
    return record && decodeQuarantinedRevival(key, record);
  }

  /**
   * Accepts revisions from quarantine. Each joins its document, merged with the tombstones that it was not made from. An
   * outcome names the resulting revision, or is `not_found`.
   */
  acceptQuarantined(revisions: readonly QuarantinedRevivalKey[]): Promise<EditOutcome[]> {
    return this.#inTasks(revisions, (batch, named) =>
      acceptQuarantinedRevival(batch, named, this.#database.applySettings()),
    );
  }

  /** Deletes revisions from quarantine. False for those that were not there. */
  discardQuarantined(revisions: readonly QuarantinedRevivalKey[]): Promise<boolean[]> {
    return this.#inTasks(revisions, (batch, { id, revision }) => !!batch.leaderless?.quarantine.remove(id, revision));
  }

  async #inTasks<Item, Result>(
    items: readonly Item[],
    work: (batch: WriteBatch, item: Item) => Result,
  ): Promise<Result[]> {
    const results: Result[] = [];
    for (let at = 0; at < items.length; at += documentsPerTask) {
      const part = items.slice(at, at + documentsPerTask);
      const takeSome = (rest: readonly Item[]) =>
        this.#database.submit((batch) => Array.from(takeUntilBatchFull(batch, rest), (item) => work(batch, item)));
      results.push(...(await processInWriteBatches(part, takeSome)));
    }
    return results;
  }
}

/** The committed state of a leaderless database; see {@link LeaderlessReplicaState.committed}. */
export function leaderlessReadContextOf({ leaderless }: Pick<Database, 'leaderless'>): DocumentReadContext {
  assert(leaderless !== undefined, 'the database is leaderless');
  return leaderless.committed;
}
