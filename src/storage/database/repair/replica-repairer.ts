/**
 * Repairs the values of one database that the disk of this node lost, where no leader restores the database as a whole.
 * The background task in document-repair.ts drives it, as `database.repairer`.
 *
 *     look   recomputes counters, indexes and places in the feed (recount.ts); returns the documents that only other replicas have
 *     mend   replaces a lost document by a copy, in one batch; reading the document is an error until then
 *
 * A revision's id follows from its content, and a document's graph is a union, so the copy of any replica is right.
 * Revisions that only this replica had are joined too, if their bytes are readable.
 */

import { flagRevisionBodiesCompacted } from '../../../core/document/graph/graph-trimming.ts';
import { generationOf, type RevisionId, revisionDigestOf } from '../../../core/document/graph/revision.ts';
import { findRevisionGraphNode, isLeafRevision } from '../../../core/document/graph/revision-graph.ts';
import { revisionGraphFromTombstones } from '../../../core/leaderless/graves.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import {
  blobDigestOfKey,
  chunkSetIdOfKey,
  databaseKeyKindOf,
  databaseKeyKinds,
  databaseNumberOfKey,
  documentIdOfKey,
  parseRevisionKey,
  storeKeyToString,
} from '../../store/keys.ts';
import type { StoreEntry } from '../../store/store.ts';
import type { ServerDatabaseContext } from '../context.ts';
import type { Database } from '../database.ts';
import { applyPeerGrave } from '../leaderless/forgetting.ts';
import { putLocalDocument } from '../local-documents.ts';
import type { ReplicatedRevision } from '../model.ts';
import { stubToStoredAttachment } from '../reading/full-revisions.ts';
import { closeUnreadStoreScan, readDocumentHeadRecord } from '../reading/reads.ts';
import {
  decodeDocumentHead,
  decodeRevisionBody,
  decodeWinnerBody,
  type RevisionBodyRecord,
} from '../storage/records.ts';
import { applyReplicatedRevisions } from '../writing/apply-writes.ts';
import type { DamagedDocumentState } from '../writing/write-batch.ts';
import { isProvenById } from './proven-contents.ts';
import {
  type DamagedDocumentHead,
  type DatabaseRecountBaseline,
  type DatabaseRecountResult,
  recountDatabase,
  scanRecordsForRecount,
} from './recount.ts';

/** A document of which some parts must come from another replica. */
export interface DamagedDocument {
  readonly id: string;
  /** The leaves that cannot be read here; undefined when they are unknown. */
  readonly leaves: readonly RevisionId[] | undefined;
  /** Whether the whole document is lost. Otherwise some leaves are, or contents of attachments. */
  readonly isEntirelyLost: boolean;
  /** Whether no replica has the lost parts; see {@link DiskDamageRepairer.giveUp}. */
  readonly isGivenUp: boolean;
}

export interface DamageScanResult {
  readonly documents: readonly DamagedDocument[];
  readonly locals: readonly string[];
}

export interface PeerDocumentCopies {
  /** The revisions of each document. The contents of their attachments are stored here already. */
  readonly revisions: ReadonlyMap<string, readonly ReplicatedRevision[]>;
  /** Documents that every replica has forgotten as deleted, with their tombstones. */
  readonly forgotten: ReadonlyMap<string, readonly RevisionId[]>;
  /** The nodes that did not answer. */
  readonly silent: readonly string[];
}

/** @param from the nodes to ask; default: all that have a replica */
export type RepairCopyFetcher = (
  database: Database,
  ids: readonly string[],
  signal: AbortSignal,
  from?: readonly string[],
) => Promise<PeerDocumentCopies>;

export const emptyRepairCopyFetcher: RepairCopyFetcher = async () => ({
  revisions: new Map(),
  forgotten: new Map(),
  silent: [],
});

/** The leaves that no copy had: those that were readable here, and those that are lost. */
export interface DamagedLeafSalvageResult {
  readonly salvaged: readonly RevisionId[];
  readonly missing: readonly RevisionId[];
}

interface DamagedDocumentEntry extends DamagedDocumentState, DamagedDocument {
  /** Revisions that are readable here and may exist nowhere else. */
  readonly salvaged: readonly ReplicatedRevision[];
}

/** These records can be deleted when their bytes are lost. They are recomputed, or come back by anti-entropy. */
const dispensable: ReadonlySet<number | undefined> = new Set([
  databaseKeyKinds.counters,
  databaseKeyKinds.bucket,
  databaseKeyKinds.liveList,
  databaseKeyKinds.feedDays,
  databaseKeyKinds.merklePart,
  databaseKeyKinds.merkleDelta,
  databaseKeyKinds.legacyMerkleDelta,
  databaseKeyKinds.bucketIds,
  databaseKeyKinds.grave,
  databaseKeyKinds.quarantine,
  databaseKeyKinds.purge,
  databaseKeyKinds.purgeFence,
  databaseKeyKinds.compacted,
  databaseKeyKinds.chapters,
  databaseKeyKinds.logChapters,
  databaseKeyKinds.formerFeeds,
  databaseKeyKinds.conflict,
  databaseKeyKinds.contested,
  databaseKeyKinds.caughtUp,
  databaseKeyKinds.fieldVersions,
  databaseKeyKinds.stemmed,
]);
const listingIds: ReadonlySet<number | undefined> = new Set([
  databaseKeyKinds.bucketIds,
  databaseKeyKinds.merkleDelta,
  databaseKeyKinds.legacyMerkleDelta,
]);
const checksumBytes = 4;
const listedTogether = 250;
/** The length of `{}`. */
const emptyBytes = 2;

export class DiskDamageRepairer {
  readonly #context: ServerDatabaseContext;
  readonly #database: Database;
  readonly #lost = new Map<string, DamagedDocumentEntry>();
  #recounting: Promise<unknown> = Promise.resolve();
  /** Names of the lost keys that were handled already. */
  #known: ReadonlySet<string> = new Set();
  /** Chunk set → the blob that it belongs to, for chunk sets with a lost chunk. */
  #owners: ReadonlyMap<string, string> = new Map();
  #lostBlobsByDocument: ReadonlyMap<string, readonly string[]> = new Map();

  constructor(context: ServerDatabaseContext, database: Database) {
    this.#context = context;
    this.#database = database;
  }

  get lost(): ReadonlyMap<string, DamagedDocumentState> {
    return this.#lost;
  }

  /** Repairs everything that can be repaired without other replicas, and returns the rest. Calls must not overlap. */
  async look(): Promise<DamageScanResult> {
    const lostKeys = this.#lostKeys();
    const hasNewDamage = lostKeys.some((key) => !this.#known.has(storeKeyToString(key)));
    if (hasNewDamage) await this.#recount(lostKeys);
    if (hasNewDamage || lostKeys.length !== this.#known.size) {
      this.#owners = await this.#ownersOfChunks(lostKeys);
      this.#lostBlobsByDocument = await this.#findDocumentsWithBlobs(this.#lostBlobs(lostKeys));
    }
    const blobs = this.#lostBlobs(lostKeys);
    this.#database.blobs.noteLost(blobs);
    const leaves = await this.#lostLeaves(lostKeys);
    const partly = new Set(leaves.keys());
    for (const [id, named] of this.#lostBlobsByDocument) if (named.some((blob) => blobs.has(blob))) partly.add(id);
    for (const [id, { isEntirelyLost }] of this.#lost)
      if (isEntirelyLost ? this.#isReadable(id) : !partly.has(id)) this.#lost.delete(id);
    for (const id of partly) {
      const before = this.#lost.get(id);
      if (before?.isEntirelyLost === true) continue;
      const isGivenUp = before?.isGivenUp ?? false;
      this.#lost.set(id, {
        id,
        isEntirelyLost: false,
        isGivenUp,
        leaves: leaves.get(id) ?? [],
        bodies: [],
        salvaged: [],
      });
    }
    this.#known = new Set(lostKeys.map(storeKeyToString));
    const locals = keysOfKind(lostKeys, databaseKeyKinds.local).map(documentIdOfKey);
    return { documents: [...this.#lost.values()], locals };
  }

  /**
   * Makes the list of conflicts or the Merkle tree of a database whose records lack it, while the database is in use.
   * After a loss on the disk, this happens when the loss is repaired, or when the database is fetched again.
   */
  async countMissing(): Promise<void> {
    await this.#recounting;
    const { areConflictsCounted, areConflictsListed, leaderless } = this.#database.counters;
    const lacksTree = this.#context.leaderless !== undefined && leaderless?.isTreeStale === true;
    const isMissing = (areConflictsCounted && areConflictsListed) !== true || lacksTree;
    if (isMissing && this.#lostKeys().length === 0) await this.#recount([]);
  }

  /** Makes the counters, the feed and the Merkle tree fit the heads of these documents, which may not be the last ones written. */
  recountAround(ids: ReadonlySet<string>): Promise<void> {
    return this.#recount(this.#lostKeys(), ids);
  }

  /** Replaces the lost parts of a document by copies. The contents of attachments must be stored here already. */
  async mend(id: string, copies: readonly ReplicatedRevision[]): Promise<DamagedLeafSalvageResult> {
    const lost = this.#lost.get(id);
    if (lost === undefined) return { salvaged: [], missing: [] };
    const known = revisionIdsWithAncestors(copies);
    const own = lost.salvaged.filter(({ revision }) => !known.has(revision));
    await this.#database.submit((batch) => {
      batch.replaceLost(id);
      const outcomes = applyReplicatedRevisions(batch, [...copies, ...own], this.#database.applySettings());
      // If one copy fails, nothing is stored. Otherwise the others would replace the failed revision.
      for (const outcome of outcomes) if (outcome.kind === 'failed') throw outcome.error;
    });
    const salvaged = own.map(({ revision }) => revision);
    const missing = (lost.leaves ?? []).filter((leaf) => !known.has(leaf) && !salvaged.includes(leaf));
    if (lost.isEntirelyLost) this.#clearDamage(id);
    // The parts that the copies lack will not come any more.
    else this.giveUp(id);
    return { salvaged, missing };
  }

  /** Records that no replica has the lost parts. A replicated revision of the document then replaces it. */
  giveUp(id: string): void {
    const lost = this.#lost.get(id);
    if (lost !== undefined) this.#lost.set(id, { ...lost, isGivenUp: true });
  }

  /** Records that a lost document is deleted and forgotten. */
  async forget(id: string, tombstones: readonly RevisionId[]): Promise<void> {
    await this.#database.submit((batch) => {
      batch.replaceLost(id);
      if (batch.leaderless === undefined) return;
      const idDigest = batch.leaderless.graves.idDigest(id);
      applyPeerGrave(batch, { id: undefined, idDigest, graph: revisionGraphFromTombstones(tombstones) });
    });
    this.#clearDamage(id);
  }

  /** Deletes a local document that is still lost. Returns whether it was. */
  dropLocal(id: string): Promise<boolean> {
    const { keys, store } = this.#context;
    const key = keys.ofText(databaseKeyKinds.local, id);
    return this.#database.submit((batch) => {
      const isStillLost = readUnlessDamaged(() => [store.get(key)]) === undefined;
      if (isStillLost) putLocalDocument(batch, this.#context, { id, revision: '0-0', body: undefined });
      return isStillLost;
    });
  }

  /** Removes the document from the lists, so that a later loss is handled again. */
  #clearDamage(id: string): void {
    this.#lost.delete(id);
    const name = storeKeyToString(this.#context.keys.ofText(databaseKeyKinds.head, id));
    this.#known = new Set([...this.#known].filter((each) => each !== name));
  }

  #lostKeys(): readonly Uint8Array[] {
    const { keys, store } = this.#context;
    const number = databaseNumberOfKey(keys.single(databaseKeyKinds.counters));
    return store.damage().keys.filter((key) => databaseNumberOfKey(key) === number);
  }

  /** Recounts run one after the other, because each one adds the differences that it found to the counters. */
  #recount(lostKeys: readonly Uint8Array[], oddIds?: ReadonlySet<string>): Promise<void> {
    const counted = this.#recounting.then(() => this.#recountAlone(lostKeys, oddIds));
    this.#recounting = counted.catch(() => undefined);
    return counted;
  }

  async #recountAlone(lostKeys: readonly Uint8Array[], oddIds: ReadonlySet<string> | undefined): Promise<void> {
    const { digest, keys } = this.#context;
    const baseline = await this.#readBaseline();
    const isStale = baseline.counters.leaderless?.isTreeStale === true;
    const areIdsLost =
      baseline.sums !== undefined && (isStale || lostKeys.some((key) => listingIds.has(databaseKeyKindOf(key))));
    const onIds = async (ids: readonly string[]) => {
      if (ids.length > 0) await this.#database.submit((batch) => batch.leaderless?.reindexIds(ids));
    };
    const found = await recountDatabase({ keys, digest, lostKeys, oddIds, ...(areIdsLost && { onIds }) }, baseline);
    if (lostKeys.length === 0 && baseline.lost.length > 0) return;
    for (const lost of found.lostHeads) await this.#recordLostHead(lost);
    const isListed = (key: Uint8Array) => databaseKeyKindOf(key) === databaseKeyKinds.conflict;
    const useless = lostKeys.filter((key) => dispensable.has(databaseKeyKindOf(key)) && !isListed(key));
    const doomed = [...found.strayChanges, ...useless];
    await this.#listConflicts({ ...found, strayConflicts: [...found.strayConflicts, ...lostKeys.filter(isListed)] });
    await this.#database.submit((batch) => {
      for (const key of doomed) batch.add({ kind: 'delete', key });
      for (const { id, sequence } of found.unlisted) {
        if (batch.head(id)?.sequence === sequence) batch.restoreChangeEntry(id);
      }
      batch.correct(found.correction);
    });
  }

  /** Updates the list of conflicts in parts, because a database may have as many conflicts as documents. */
  async #listConflicts({ strayConflicts, unlistedConflicts }: DatabaseRecountResult): Promise<void> {
    for (let at = 0; at < strayConflicts.length; at += listedTogether) {
      const strays = strayConflicts.slice(at, at + listedTogether);
      await this.#database.submit((batch) => {
        for (const key of strays) batch.add({ kind: 'delete', key });
      });
    }
    for (let at = 0; at < unlistedConflicts.length; at += listedTogether) {
      const ids = unlistedConflicts.slice(at, at + listedTogether);
      await this.#database.submit((batch) => {
        for (const id of ids) batch.restoreConflictEntry(id);
      });
    }
  }

  /** Reads the counters and starts the scan within a batch. No write is unfinished then, so both show the same moment. */
  async #readBaseline(): Promise<DatabaseRecountBaseline> {
    let baseline: DatabaseRecountBaseline | undefined;
    await this.#database.submit(() => {
      // A batch may run again. The scan of the first run must then end.
      if (baseline !== undefined) void closeUnreadStoreScan(baseline.scan);
      const lost: StoreEntry[] = [];
      const { counters, feed, leaderless } = this.#database;
      const scan = scanRecordsForRecount(this.#context, lost);
      baseline = { counters, buckets: new Map(feed.buckets), sums: leaderless?.tree.copyOfSums(), scan, lost };
    });
    return baseline!;
  }

  async #recordLostHead({ bytes, id, leaves }: DamagedDocumentHead): Promise<void> {
    const { keys, store } = this.#context;
    const bodies: RevisionId[] = [];
    const salvaged = [...this.#salvagedWinner(id, bytes)];
    const scan = store.scan(keys.bodiesOf(id), {
      onLost: ({ key }) => bodies.push(parseRevisionKey(key).revision as RevisionId),
    });
    for await (const entries of scan) {
      for (const { key, value } of entries) {
        const revision = parseRevisionKey(key).revision as RevisionId;
        bodies.push(revision);
        // Other bodies may belong to revisions that were replaced.
        if (leaves?.includes(revision) === true)
          salvaged.push(salvagedRevision({ id, revision }, decodeRevisionBody(value)));
      }
    }
    const before = this.#lost.get(id);
    // In a database that is written by a log, other nodes restore the whole database. So the document counts as given up
    // here until then.
    const isGivenUp = before?.isGivenUp ?? this.#context.isLogged === true;
    this.#lost.set(id, { id, isEntirelyLost: true, isGivenUp, leaves: leaves ?? before?.leaves, bodies, salvaged });
  }

  /**
   * Recovers the winner from a damaged head. If only the history is damaged, the winner's id still proves its content.
   */
  #salvagedWinner(id: string, bytes: Uint8Array): readonly ReplicatedRevision[] {
    for (const end of [bytes.length, bytes.length - checksumBytes]) {
      try {
        const head = decodeDocumentHead(id, bytes.subarray(0, end));
        const node = findRevisionGraphNode(head.graph, head.winner);
        if (node === undefined) continue;
        const { deleted, parents } = node;
        if (isProvenById(node, head, this.#context.digest))
          return [salvagedRevision({ id, revision: head.winner, deleted, parents }, head)];
      } catch {
        // Bytes that cannot be decoded have nothing to recover.
      }
    }
    return [];
  }

  #isReadable(id: string): boolean {
    return readUnlessDamaged(() => [readDocumentHeadRecord(this.#context, id)]) !== undefined;
  }

  /** Leaves whose body is lost although the head is readable, by document. */
  async #lostLeaves(lostKeys: readonly Uint8Array[]): Promise<ReadonlyMap<string, readonly RevisionId[]>> {
    const found = new Map<string, RevisionId[]>();
    for (const key of keysOfKind(lostKeys, databaseKeyKinds.body)) {
      const { id, revision } = parseRevisionKey(key) as { readonly id: string; readonly revision: RevisionId };
      if (!this.#isReadable(id)) continue;
      const isLeafStill = this.#lost.get(id)?.leaves?.includes(revision) === true;
      if (isLeafStill || (await this.#needsBody(id, revision))) found.set(id, [...(found.get(id) ?? []), revision]);
    }
    return found;
  }

  /** Whether the revision is a leaf that needs its body. Otherwise the body is flagged as forgotten, as by a compaction. */
  #needsBody(id: string, revision: RevisionId): Promise<boolean> {
    return this.#database.submit((batch) => {
      const head = batch.head(id);
      if (head !== undefined && head.winner !== revision && isLeafRevision(head.graph, revision)) return true;
      batch.setBody(id, revision, undefined);
      if (head === undefined) return false;
      const graph = flagRevisionBodiesCompacted(head.graph, (node) => node.revision !== revision);
      if (graph !== head.graph) batch.keepSequence(id, { ...head, graph });
      return false;
    });
  }

  /** Blobs of which the record or a chunk is lost. */
  #lostBlobs(lostKeys: readonly Uint8Array[]): ReadonlySet<string> {
    const chunkSets = keysOfKind(lostKeys, databaseKeyKinds.chunk).map(chunkSetIdOfKey);
    const owners = chunkSets.map((chunkSet) => this.#owners.get(chunkSet)).filter((blob) => blob !== undefined);
    return new Set([...keysOfKind(lostKeys, databaseKeyKinds.blob).map(blobDigestOfKey), ...owners]);
  }

  /** Finds the blobs of lost chunks. Lost chunks without a blob are deleted, unless a record of a blob is lost too. */
  async #ownersOfChunks(lostKeys: readonly Uint8Array[]): Promise<ReadonlyMap<string, string>> {
    const chunks = keysOfKind(lostKeys, databaseKeyKinds.chunk);
    if (chunks.length === 0) return new Map();
    const owners = await this.#database.blobs.ownersOf(new Set(chunks.map(chunkSetIdOfKey)));
    const strays = chunks.filter((key) => !owners.has(chunkSetIdOfKey(key)));
    const areRecordsLost = keysOfKind(lostKeys, databaseKeyKinds.blob).length > 0;
    if (strays.length > 0 && !areRecordsLost)
      await this.#context.store.commit(strays.map((key) => ({ kind: 'delete', key })));
    return owners;
  }

  /** The documents with attachments that have these contents, each with the blobs that it names. */
  async #findDocumentsWithBlobs(blobs: ReadonlySet<string>): Promise<ReadonlyMap<string, readonly string[]>> {
    const naming = new Map<string, readonly string[]>();
    if (blobs.size === 0) return naming;
    const { keys, store } = this.#context;
    const collect = (id: string, { attachments }: RevisionBodyRecord) => {
      const named = attachments.map(({ blob }) => blob).filter((blob) => blobs.has(blob));
      if (named.length > 0) naming.set(id, [...(naming.get(id) ?? []), ...named]);
    };
    const onLost = () => {};
    for await (const entries of store.scan(keys.range(databaseKeyKinds.head), { onLost }))
      for (const { key, value } of entries) collect(documentIdOfKey(key), decodeWinnerBody(value));
    for await (const entries of store.scan(keys.range(databaseKeyKinds.body), { onLost }))
      for (const { key, value } of entries) collect(parseRevisionKey(key).id, decodeRevisionBody(value));
    return naming;
  }
}

function keysOfKind(keys: readonly Uint8Array[], kind: number): readonly Uint8Array[] {
  return keys.filter((key) => databaseKeyKindOf(key) === kind);
}

/** All revisions that these copies know: the revisions themselves and their ancestors. */
export function revisionIdsWithAncestors(copies: readonly Pick<ReplicatedRevision, 'path'>[]): ReadonlySet<string> {
  return new Set(copies.flatMap(({ path }) => path.ids.map((id, back) => `${path.start - back}-${id}`)));
}

/**
 * Makes a revision from a recovered body. Of its history only the parents are known, and sometimes not even these. It
 * counts as a tombstone when its body is empty, because tombstones mostly are.
 */
function salvagedRevision(
  named: Pick<ReplicatedRevision, 'id' | 'revision' | 'parents'> & { readonly deleted?: boolean },
  { attachments, body, stamp }: RevisionBodyRecord,
): ReplicatedRevision {
  const { deleted = body.length <= emptyBytes, parents = [], ...rest } = named;
  const generation = generationOf(named.revision);
  const [parent] = parents;
  const ids = [named.revision, ...(parent !== undefined && generationOf(parent) === generation - 1 ? [parent] : [])];
  return {
    ...rest,
    body,
    deleted,
    stamp,
    path: { start: generation, ids: ids.map(revisionDigestOf) },
    ...(parents.length > 1 && { parents }),
    attachments: attachments.map(stubToStoredAttachment),
  };
}
