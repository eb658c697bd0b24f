/**
 * `WriteBatch`: the uncommitted changes of several writes to one database, which become one atomic commit of the
 * key-value store. batch-writer.ts begins and commits it, and apply-writes.ts changes documents through it.
 *
 * Writes are checked one after the other against the committed state plus the changes that the batch already has. So
 * two edits of one document in one batch see each other. Only at the end do the changed documents get their sequences
 * and become operations. A document that is edited twice in a batch is stored once, in its latest state. Readers see
 * nothing of a batch before it is durable.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import {
  findRevisionGraphNode,
  isInConflict,
  isLeafRevision,
  revisionCountOf,
} from '../../../core/document/graph/revision-graph.ts';
import { mayExceedLeafCount, revisionTreeLeavesOf } from '../../../core/document/graph/tree-projection.ts';
import {
  earliestHlcTime,
  encodeHlcStampAuthor,
  type HlcStamp,
  type HlcStampAuthor,
  type HlcTime,
  laterHlcTime,
  nextHlcTime,
} from '../../../core/document/hlc-stamp.ts';
import type { FieldRules } from '../../../core/document/merge/field-rules.ts';
import { isDamagedDataError, readUnlessDamaged } from '../../store/damaged-values.ts';
import { databaseKeyKinds, storeKeyToString } from '../../store/keys.ts';
import type { StoreOperation } from '../../store/store.ts';
import { conflictListEntryEmptyValue, conflictListKeyOf } from '../conflicts/conflict-list.ts';
import type { ConflictPolicyChooser, ConflictResolutionPolicy } from '../conflicts/conflict-policy.ts';
import type { ServerDatabaseContext } from '../context.ts';
import { LeaderTermFeedChapters } from '../feed/log-chapters.ts';
import {
  appendToPurgedDocsRecord,
  type RemovedDocument,
  readPurgedDocumentsRecord,
} from '../feed/removed-documents.ts';
import { WriteBatchGraves } from '../leaderless/graves.ts';
import type {
  LeaderlessDatabaseCounters,
  LeaderlessWriteBatch,
  LeaderlessWriteBatchResult,
} from '../leaderless/leaderless-write-batch.ts';
import type { ValidatableWrite, ValidationFunctions } from '../model.ts';
import { readDocumentHead, readDocumentHeadRecord } from '../reading/reads.ts';
import type { DatabaseCounterCorrection } from '../repair/recount.ts';
import { BatchGarbage, storedBodyBytes } from '../storage/batch-garbage.ts';
import { type PurgeFence, type PurgeRecordSource, readPurgeFences } from '../storage/purge-records.ts';
import {
  changeRecordLeavesMax,
  type DocumentHead,
  decodeDocumentHeadSummary,
  decodeRevisionBody,
  encodeChangesFeedRecord,
  putDocumentHeadOperation,
  putJsonRecordOperation,
  putRevisionBodyOperation,
  type RevisionBodyRecord,
} from '../storage/records.ts';
import { StemmedRevisionRecords } from '../storage/stemmed-revisions.ts';
import { readFieldVersionsRecord } from '../storage/stored-field-versions.ts';
import { writeCostOfDocument, writeCostWeights } from './write-batch-cost.ts';

/** The number of sequences that share one entry of the pending index. */
export const sequencesPerChangeCountBucket = 256;

/** The counters of a database. They are one record, which every batch writes. */
export interface DatabaseCounters {
  readonly lastSequence: number;
  readonly documents: number;
  readonly tombstones: number;
  readonly purgeSequence: number;
  /** The bytes of the winners' bodies. */
  readonly bodyBytes: number;
  /** About the bytes of the revisions that have been replaced since the last compaction, without attachment contents. */
  readonly supersededBytes: number;
  /** The number of documents with more than one live leaf. It is right only when {@link areConflictsCounted} is true. */
  readonly openConflicts?: number | undefined;
  /** Absent in data of builds that did not count conflicts, until they are counted; see ReplicaRepairer.countMissing. */
  readonly areConflictsCounted?: boolean | undefined;
  /** Absent after a build has written that did not list conflicts, until they are listed again; see conflict-list.ts. */
  readonly areConflictsListed?: boolean | undefined;
  /** The last entry of a group's log that changed this database. Absent when no log writes the content. */
  readonly lastEntry?: number | undefined;
  /** The last entry that brought a part of an attachment. It changes no document, so {@link lastEntry} does not count it. */
  readonly lastBlobEntry?: number | undefined;
  /** The present chapter of a feed that a log writes; see log-chapters.ts. */
  readonly logChapter?: string | undefined;
  /** Absent in databases that were never leaderless. */
  readonly leaderless?: LeaderlessDatabaseCounters | undefined;
  /** The time of the highest stamp made or seen, for a database that is neither leaderless nor written by a log. */
  readonly seen?: HlcTime | undefined;
  /** Field versions have arrived from devices, although no rule of the database needs them. The key is a stored one. */
  readonly hasMarks?: boolean | undefined;
  /** Rises when a stored revision gets another stamp or its field versions, which the changes feed does not show. */
  readonly amendments?: number | undefined;
}

export const emptyDatabaseCounters: DatabaseCounters = {
  lastSequence: 0,
  documents: 0,
  tombstones: 0,
  purgeSequence: 0,
  bodyBytes: 0,
  supersededBytes: 0,
  openConflicts: 0,
  areConflictsCounted: true,
  areConflictsListed: true,
};

export interface CommitReadyWriteBatch {
  readonly operations: readonly StoreOperation[];
  readonly counters: DatabaseCounters;
  /** The number of entries in each bucket that the batch changed. */
  readonly buckets: ReadonlyMap<number, number>;
  /** The settings record, when the batch writes it. */
  readonly settings: Uint8Array | undefined;
  /** Design documents that the batch changes. */
  readonly designs: readonly string[];
  /** The changed sums of the Merkle tree, in a leaderless database. */
  readonly sums?: LeaderlessWriteBatchResult['sums'] | undefined;
  /** Ids of documents whose conflicts the batch has left to the background resolver. */
  readonly putOff?: ReadonlySet<string> | undefined;
  readonly hasListedConflict?: boolean | undefined;
  /** See {@link WriteBatch.recordUnlistedChange}. */
  readonly unlistedIds?: ReadonlySet<string> | undefined;
  /** Present when leaves have begun or stopped to name attachment contents. */
  readonly garbage?: BatchGarbage | undefined;
}

export interface WriteBatchContext extends Pick<ServerDatabaseContext, 'digest' | 'keys' | 'store'> {
  readonly counters: DatabaseCounters;
  readonly bucketCount: (bucket: number) => number;
  /** See AttachmentBlobStore.willBeNamed. */
  readonly willNameBlob: (blob: string) => boolean;
  readonly leaderless?: LeaderlessWriteBatch | undefined;
  readonly writer: { readonly node: string; readonly incarnation: string; readonly nowMs: () => number };
  /** The same, for new stamps. Absent in a database that makes none. */
  readonly stamping?: WriteBatchContext['writer'] | undefined;
  readonly keepsFieldVersions?: boolean;
  readonly forgetsBranches?: boolean;
  /** Documents of which the disk lost the head or a leaf, by id. */
  readonly lost?: ReadonlyMap<string, DamagedDocumentState> | undefined;
  /** The functions of the committed design documents. Undefined when there are none. */
  readonly validation?: ValidationFunctions | undefined;
  readonly policySelector?: ConflictPolicyChooser;
}

/** A document that the disk damaged; see replica-repairer.ts. */
export interface DamagedDocumentState {
  /** The revisions whose bodies have records of their own, when the head is lost. */
  readonly bodies: readonly RevisionId[];
  /** Whether no replica has the document. A revision that is joined then replaces it. */
  readonly isGivenUp: boolean;
}

const noPurgeFences: readonly PurgeFence[] = [];

export class WriteBatch {
  readonly leaderless: LeaderlessWriteBatch | undefined;
  /** Present in a database that is leaderless, or has graves from such a time. */
  readonly graves: WriteBatchGraves | undefined;
  readonly #context: WriteBatchContext;
  /** The changed documents, in the order of their latest change; undefined for a purged one. */
  readonly #heads = new Map<string, DocumentHead | undefined>();
  /** The committed state of the documents that the batch has read. */
  readonly #committed = new Map<string, DocumentHead | undefined>();
  readonly #rewritten = new Set<string>();
  readonly #bodies = new Map<string, { id: string; revision: RevisionId; record: RevisionBodyRecord | undefined }>();
  readonly #operations: StoreOperation[] = [];
  readonly #added = new Map<string, StoreOperation>();
  readonly #designs = new Set<string>();
  #fieldVersions: Map<string, { key: Uint8Array; text: string | undefined }> | undefined;
  #hasFieldVersions: true | undefined;
  #stemmed: StemmedRevisionRecords | undefined;
  #removed: RemovedDocument[] | undefined;
  #unlistedIds: Set<string> | undefined;
  #amendments: number | undefined;
  #areFunctionsKnown = true;
  #hasListedConflict = false;
  #lastSequence: number;
  #purgeSequence: number;
  #supersededBytes: number;
  #lastEntry: number | undefined;
  #lastBlobEntry: number | undefined;
  #logChapter: string | undefined;
  /** Undefined unless this batch has begun a chapter. */
  #logChapters: LeaderTermFeedChapters | undefined;
  #seen: HlcTime | undefined;
  #bytes = 0;
  #cost = 0;
  #largestReadCost = 0;
  #mutations = 0;
  #correction: DatabaseCounterCorrection | undefined;

  constructor(context: WriteBatchContext) {
    this.#context = context;
    this.leaderless = context.leaderless;
    const graves = context.counters.leaderless?.graves ?? 0;
    this.graves = context.leaderless?.graves ?? (graves > 0 ? new WriteBatchGraves(context, graves) : undefined);
    this.#lastSequence = context.counters.lastSequence;
    this.#purgeSequence = context.counters.purgeSequence;
    this.#supersededBytes = context.counters.supersededBytes;
    this.#lastEntry = context.counters.lastEntry;
    this.#lastBlobEntry = context.counters.lastBlobEntry;
    this.#logChapter = context.counters.logChapter;
    this.#seen = context.counters.seen;
    this.#amendments = context.counters.amendments;
  }

  /** The approximate size of the batch. The writer ends the batch when it grows too big. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * The work so far, with that of storing it; see write-batch-cost.ts. The largest graph is left out. Otherwise it
   * would fill the batch, and each write of a large document would read and store it again.
   */
  get cost(): number {
    return this.#cost - this.#largestReadCost;
  }

  /** Counts work that reading and setting heads and bodies does not show. */
  spend(cost: number): void {
    this.#cost += cost;
  }

  /** The number of changes so far. It tells the writer whether failed work has changed anything. */
  get mutations(): number {
    return this.#mutations + (this.leaderless?.mutations ?? 0);
  }

  head(id: string): DocumentHead | undefined {
    if (this.#heads.has(id)) return this.#heads.get(id);
    if (!this.#committed.has(id)) {
      const head = readDocumentHead(this.#context, id);
      this.#committed.set(id, head);
      const graphCost = revisionCountOf(head?.graph) * writeCostWeights.revision;
      this.#cost += graphCost + writeCostOfDocument(head) + Math.floor(id.length * writeCostWeights.idCharacter);
      this.#largestReadCost = Math.max(this.#largestReadCost, graphCost);
    }
    return this.#committed.get(id);
  }

  /** The winner of a document that is not deleted. This is cheaper than {@link head}, because it needs no graph. */
  liveWinner(id: string): RevisionId | undefined {
    const isRead = this.#heads.has(id) || this.#committed.has(id);
    const record = isRead ? undefined : readDocumentHeadRecord(this.#context, id);
    const head = isRead ? this.head(id) : record && decodeDocumentHeadSummary(record);
    return head?.deleted === false ? head.winner : undefined;
  }

  /** Like {@link head}, for joining a revision. A document that no replica has is removed first. */
  headToJoin(id: string): DocumentHead | undefined {
    if (this.#context.lost?.get(id)?.isGivenUp === true) this.replaceLost(id);
    return this.head(id);
  }

  /** Removes a lost document, so that other revisions can replace it. Returns whether it was lost. */
  replaceLost(id: string): boolean {
    const lost = this.#context.lost?.get(id);
    if (lost === undefined || !this.#isLost(id)) return false;
    this.#committed.set(id, undefined);
    this.recordUnlistedChange(id);
    for (const revision of lost.bodies) this.setBody(id, revision, undefined);
    this.add({ kind: 'delete', key: this.#context.keys.ofText(databaseKeyKinds.head, id) });
    return true;
  }

  /** The name of this node, in a database that several nodes write. */
  get node(): string | undefined {
    return this.#context.stamping?.node;
  }

  /** Tells this replica from those of other databases and clusters, whose nodes may have the same names. */
  get incarnation(): string {
    return this.#context.writer.incarnation;
  }

  /** The name of this node, in any database. */
  get ownNode(): string {
    return this.#context.writer.node;
  }

  /** The wall-clock time, or that of the highest stamp seen here if it is later. */
  get latestTimeMs(): number {
    const { counters, writer } = this.#context;
    return Math.max(Math.floor(writer.nowMs()), this.#seen?.ms ?? 0, counters.leaderless?.seen.ms ?? 0);
  }

  /** A stamp for a new revision, above all stamps that were made or seen here. Undefined when the database has no stamps. */
  newStamp({ deletes, isArrivalTime = false, user }: Partial<Omit<HlcStampAuthor, 'node'>> = {}): HlcStamp | undefined {
    if (this.leaderless !== undefined) {
      const { counter, ms, node } = this.leaderless.newStamp();
      return { ms, counter, node: encodeHlcStampAuthor({ node, user, isArrivalTime, deletes }) };
    }
    const { stamping } = this.#context;
    if (stamping === undefined) return undefined;
    this.#seen = nextHlcTime(this.#seen ?? earliestHlcTime, stamping.nowMs());
    const { counter, ms } = this.#seen;
    return { ms, counter, node: encodeHlcStampAuthor({ node: stamping.node, user, isArrivalTime, deletes }) };
  }

  seeStamp(stamp: HlcStamp): void {
    if (this.leaderless !== undefined) this.leaderless.see(stamp);
    else if (this.#context.stamping !== undefined)
      this.#seen = laterHlcTime(this.#seen ?? earliestHlcTime, { ms: stamp.ms, counter: stamp.counter });
  }

  isDamaged(id: string): boolean {
    return this.#context.lost?.has(id) === true;
  }

  #isLost(id: string): boolean {
    try {
      this.head(id);
      return false;
    } catch (error) {
      if (isDamagedDataError(error)) return true;
      throw error;
    }
  }

  correct(correction: DatabaseCounterCorrection): void {
    this.#mutations += 1;
    this.#correction = correction;
    if (correction.leaderless !== undefined) this.leaderless?.correct(correction.leaderless);
  }

  /** Whether the content of an attachment is here. If so, no compaction deletes it before this batch is stored. */
  willNameBlob(blob: string): boolean {
    return this.#context.willNameBlob(blob);
  }

  /** The last sequence that was used. Each change of a document takes the next one. */
  get lastSequence(): number {
    return this.#lastSequence;
  }

  /** Whether the functions that are in force now have passed this write; see write-validator.ts. */
  isValidated({ author, id, passed }: ValidatableWrite & { readonly id: string }): boolean {
    if (author === undefined || isDesignDocId(id)) return true;
    return passed === this.#context.validation && this.#areFunctionsKnown;
  }

  /** How this batch may resolve conflicts from now on. Undefined: they stay. */
  get policy(): ConflictResolutionPolicy | undefined {
    return this.#context.policySelector?.inForce(this.#areFunctionsKnown);
  }

  /** The setting `fields`. Edits are recorded by it, also while no merge is allowed. */
  get fieldRules(): FieldRules | undefined {
    return this.#context.policySelector?.chosen?.fieldRules;
  }

  /** Undefined while the rule has to merge like a node before 0.6.0, which does not look at the graph. */
  graphForLastWriteWins({ graph }: DocumentHead): DocumentHead['graph'] | undefined {
    return this.#context.policySelector?.hasOlderPeer === true ? undefined : graph;
  }

  /** See ConflictPolicyChooser.lacksFieldRulesOf. */
  lacksFieldRulesOf(head: DocumentHead): boolean {
    return this.#context.policySelector?.lacksFieldRulesOf(head) === true;
  }

  get isSingleLeader(): boolean {
    return this.#context.policySelector?.isSingleLeader === true;
  }

  /** Records that a design document is about to change, so the functions that will decide are not known yet. */
  expectValidationChange(): void {
    this.#areFunctionsKnown = false;
  }

  /** The body of a stored revision that is not the winner. */
  body(id: string, revision: RevisionId): RevisionBodyRecord | undefined {
    const pending = this.#bodies.get(bodyName(id, revision));
    return pending === undefined ? this.#committedBody(id, revision) : pending.record;
  }

  #committedBody(id: string, revision: RevisionId): RevisionBodyRecord | undefined {
    const record = this.#context.store.get(this.#context.keys.body(id, revision));
    const body = record === undefined ? undefined : decodeRevisionBody(record);
    this.#cost += writeCostOfDocument(body);
    return body;
  }

  setBody(id: string, revision: RevisionId, record: RevisionBodyRecord | undefined): void {
    this.#mutations += 1;
    this.#bodies.set(bodyName(id, revision), { id, revision, record });
    this.#bytes += 64 + (record?.body.length ?? 0);
  }

  /** Whether the rule of the database merges, so that its revisions have field versions; see stored-field-versions.ts. */
  get keepsFieldVersions(): boolean {
    return this.#context.keepsFieldVersions === true || this.#hasFieldVersions === true;
  }

  /** Whether old branches are forgotten; see old-branches.ts. In a log each entry says this, so that all replicas do alike. */
  get forgetsBranches(): boolean {
    return this.#context.forgetsBranches === true;
  }

  get stemmed(): StemmedRevisionRecords {
    this.#stemmed ??= new StemmedRevisionRecords(this.#context);
    return this.#stemmed;
  }

  fieldVersionsOf(id: string, revision: RevisionId): string | undefined {
    const pending = this.#fieldVersions?.get(bodyName(id, revision));
    const text = pending === undefined ? readFieldVersionsRecord(this.#context, id, revision) : pending.text;
    this.#cost += (text?.length ?? 0) * writeCostWeights.byte;
    return text;
  }

  setFieldVersions(id: string, revision: RevisionId, text: string | undefined): void {
    this.#mutations += 1;
    if (text !== undefined && !this.keepsFieldVersions) this.#hasFieldVersions = true;
    this.#fieldVersions ??= new Map();
    this.#fieldVersions.set(bodyName(id, revision), { key: this.#context.keys.fieldVersions(id, revision), text });
    this.#bytes += 64 + (text?.length ?? 0);
  }

  /**
   * Replaces a document's head, or removes the document (`undefined`). Each call uses a new sequence, even when the
   * same document changes again later in the batch. So replicas that apply one log in different batches count alike.
   */
  setHead(id: string, head: DocumentHead | undefined): void {
    this.#mutations += 1;
    this.head(id); // Reads the committed head, which the counters and the old index entry need.
    if (isDesignDocId(id)) {
      this.#designs.add(id);
      this.expectValidationChange();
    }
    this.#lastSequence += 1;
    this.#heads.delete(id);
    const sequence = this.#lastSequence;
    if (head === undefined) this.#heads.set(id, undefined);
    else {
      const { attachments, body, deleted, graph, stamp, winner } = head;
      this.#heads.set(id, { id, sequence, graph, winner, deleted, attachments, body, stamp });
    }
    this.#bytes += 128 + (head?.body.length ?? 0);
    this.#cost += revisionCountOf(head?.graph) * writeCostWeights.passedRevision;
  }

  /** Each removal counts, also of a document that came in this batch. So replicas that apply one log in different batches count alike. */
  countRemoved(document: RemovedDocument): void {
    this.#mutations += 1;
    this.#removed ??= [];
    this.#removed.push(document);
    this.recordUnlistedChange(document.id);
  }

  /** Tells continuous backups of a document, or a local one, whose lines change although the changes feed does not show it. */
  recordUnlistedChange(id: string): void {
    this.#unlistedIds ??= new Set();
    this.#unlistedIds.add(id);
  }

  /** See {@link DatabaseCounters.amendments}. The count tells a backup that begins later that it has missed something. */
  recordAmendment(id: string): void {
    this.#amendments = (this.#amendments ?? 0) + 1;
    this.recordUnlistedChange(id);
  }

  /** Stores a head without a change of the document: no new sequence, and no row in the changes feed. */
  keepSequence(id: string, head: DocumentHead): void {
    this.#mutations += 1;
    if (this.#heads.has(id)) this.#heads.set(id, head);
    else {
      this.#committed.set(id, head);
      this.#rewritten.add(id);
    }
    this.#bytes += 128 + head.body.length;
  }

  /** Restores the row of the changes feed for a document that the batch does not change. */
  restoreChangeEntry(id: string): void {
    const head = this.head(id);
    if (head !== undefined && !this.#heads.has(id)) this.add(this.#changeOf(head));
  }

  /** Restores the entry in the list of conflicts, unless the batch changes the document and so lists it at the end. */
  restoreConflictEntry(id: string): void {
    const head = this.head(id);
    if (head === undefined || this.#heads.has(id)) return;
    const key = conflictListKeyOf(this.#context.keys, head);
    if (key === undefined) return;
    this.add({ kind: 'put', key, value: conflictListEntryEmptyValue });
    this.#hasListedConflict = true;
  }

  /** Adds an operation that is not about a document: for local documents, settings, purge records. */
  add(operation: StoreOperation): void {
    this.#mutations += 1;
    this.#operations.push(operation);
    this.#added.set(storeKeyToString(operation.key), operation);
    this.#bytes += operation.key.length + (operation.kind === 'put' ? operation.value.length : 0);
  }

  added(key: Uint8Array): StoreOperation | undefined {
    return this.#added.get(storeKeyToString(key));
  }

  /**
   * Records the log entry from which the batch's changes come.
   * @returns false when that entry, or a later one, has changed this database already
   */
  beginEntry(index: number): boolean {
    if (index <= (this.#lastEntry ?? 0)) return false;
    this.#lastEntry = index;
    return true;
  }

  recordBlobEntry(index: number): void {
    this.#lastBlobEntry = Math.max(index, this.#lastBlobEntry ?? 0);
  }

  /** Gives the next places of the feed to this chapter of the log. */
  enterChapter(name: string): void {
    if (name === this.#logChapter) return;
    const before = this.#logChapters ?? LeaderTermFeedChapters.read(this.#context, this.#logChapter);
    this.#logChapters = before.with({ name, after: this.#lastSequence });
    this.#logChapter = name;
    this.#mutations += 1;
  }

  get supersededBytes(): number {
    return this.#supersededBytes;
  }

  /** For the bytes that the leaves of the changed documents do not show. A compaction adds a negative number. */
  addSupersededBytes(bytes: number): void {
    this.#mutations += 1;
    this.#supersededBytes = Math.max(this.#supersededBytes + bytes, 0);
  }

  get purgeRecords(): PurgeRecordSource {
    const { keys, store } = this.#context;
    const get = (key: Uint8Array) => {
      const pending = this.added(key) ?? { kind: 'put', value: store.get(key) };
      return pending.kind === 'put' ? pending.value : undefined;
    };
    return { keys, get, purgeSequence: this.#purgeSequence };
  }

  /** Reads nothing in a database that has had no purge. */
  purgeFencesOf(id: string): readonly PurgeFence[] {
    return this.#purgeSequence === 0 ? noPurgeFences : readPurgeFences(this.purgeRecords, id);
  }

  /** As of the last commit. */
  hasLocalDocument(id: string): boolean {
    const { keys, store } = this.#context;
    return store.get(keys.ofText(databaseKeyKinds.local, id)) !== undefined;
  }

  nextPurgeSequence(): number {
    this.#mutations += 1;
    this.#purgeSequence += 1;
    return this.#purgeSequence;
  }

  finish(): CommitReadyWriteBatch {
    const { keys } = this.#context;
    const operations = [...this.#operations];
    const counterUpdater = new CounterUpdater(this.#context.counters, this.#context.bucketCount);
    if (this.#correction !== undefined) counterUpdater.correct(this.#correction);
    for (const { id, revision, record } of this.#bodies.values()) {
      const key = keys.body(id, revision);
      if (record === undefined) operations.push({ kind: 'delete', key });
      else operations.push(putRevisionBodyOperation(key, record));
    }
    for (const { key, text } of this.#fieldVersions?.values() ?? []) {
      operations.push(text === undefined ? { kind: 'delete', key } : { kind: 'put', key, value: Buffer.from(text) });
    }
    for (const [id, head] of this.#heads) this.#finishHead(id, head, counterUpdater, operations);
    for (const id of this.#rewritten) {
      const head = this.#heads.has(id) ? undefined : this.#committed.get(id);
      if (head !== undefined) operations.push(putDocumentHeadOperation(keys.ofText(databaseKeyKinds.head, id), head));
    }
    this.#stemmed?.finish(operations, this.#context.writer.nowMs());
    this.#recordRemovedDocuments(operations);
    if (this.#logChapters !== undefined) operations.push(this.#logChapters.operation(this.#context));
    const leaderless = this.leaderless?.finish(operations);
    const { areConflictsCounted, areConflictsListed, bodyBytes, documents, openConflicts, tombstones } =
      counterUpdater.counters;
    const [lastSequence, purgeSequence] = [this.#lastSequence, this.#purgeSequence];
    const garbage = this.#garbage(leaderless?.counters);
    const supersededBytes = this.#supersededBytes + garbage.supersededBytes;
    const counters: DatabaseCounters = {
      lastSequence,
      documents,
      tombstones,
      purgeSequence,
      bodyBytes,
      supersededBytes,
      openConflicts,
      areConflictsCounted,
      areConflictsListed,
      lastEntry: this.#lastEntry,
      lastBlobEntry: this.#lastBlobEntry,
      logChapter: this.#logChapter,
      leaderless: leaderless?.counters ?? this.#finishFormerLeaderless(operations),
      seen: this.#seen,
      hasMarks: this.#hasFieldVersions ?? this.#context.counters.hasMarks,
      amendments: this.#amendments,
    };
    const settings = this.#settingsWritten();
    const isEmpty =
      operations.length === 0 &&
      this.#correction === undefined &&
      counters.lastBlobEntry === this.#context.counters.lastBlobEntry &&
      counters.supersededBytes === this.#context.counters.supersededBytes &&
      leaderless?.mustBeStored !== true;
    const { buckets } = counterUpdater;
    const designs = [...this.#designs];
    if (isEmpty) return { operations, counters, buckets, settings, designs };
    for (const [bucket, count] of buckets) {
      const key = keys.ofNumber(databaseKeyKinds.bucket, bucket);
      operations.push(count === 0 ? { kind: 'delete', key } : { kind: 'put', key, value: u16(count) });
    }
    operations.push(putJsonRecordOperation(keys.single(databaseKeyKinds.counters), counters));
    return {
      operations,
      counters,
      buckets,
      settings,
      designs,
      sums: leaderless?.sums,
      putOff: this.leaderless?.putOff,
      hasListedConflict: this.#hasListedConflict,
      unlistedIds: this.#unlistedIds,
      garbage: garbage.concernsContents ? garbage : undefined,
    };
  }

  #garbage(leaderless: LeaderlessDatabaseCounters | undefined): BatchGarbage {
    const garbage = new BatchGarbage({
      before: (id, revision) => readUnlessDamaged(() => this.#committedBody(id, revision)),
      now: (id, revision) => this.#bodies.get(bodyName(id, revision))?.record,
    });
    for (const [id, head] of this.#heads) garbage.replace(id, this.#committed.get(id), head);
    // These revisions have come and have been replaced within the batch, or have come after their children.
    for (const { id, record, revision } of this.#bodies.values()) {
      const [before, now] = [this.#committed.get(id), this.#heads.get(id)];
      if (record === undefined || now === undefined || isLeafRevision(now.graph, revision)) continue;
      if (before === undefined || findRevisionGraphNode(before.graph, revision)?.stored !== true)
        garbage.supersededBytes += storedBodyBytes(id, record);
    }
    const quarantined = this.#context.counters.leaderless?.quarantined ?? 0;
    garbage.needsSurvey = leaderless !== undefined && leaderless.quarantined < quarantined;
    return garbage;
  }

  /** A database that was leaderless keeps these counters for its graves, and for the day when it is leaderless again. */
  #finishFormerLeaderless(operations: StoreOperation[]): LeaderlessDatabaseCounters | undefined {
    const former = this.#context.counters.leaderless;
    return former && { ...former, graves: this.graves?.finish(operations) ?? 0, isTreeStale: true };
  }

  #settingsWritten(): Uint8Array | undefined {
    const operation = this.added(this.#context.keys.single(databaseKeyKinds.settings));
    return operation?.kind === 'put' ? operation.value : undefined;
  }

  #recordRemovedDocuments(operations: StoreOperation[]): void {
    if (this.#removed === undefined) return;
    const before = readPurgedDocumentsRecord(this.#context);
    const key = this.#context.keys.single(databaseKeyKinds.vanished);
    operations.push({ kind: 'put', key, value: appendToPurgedDocsRecord(before, this.#removed) });
  }

  #finishHead(
    id: string,
    head: DocumentHead | undefined,
    counterUpdater: CounterUpdater,
    operations: StoreOperation[],
  ): void {
    const { keys } = this.#context;
    const before = this.#committed.get(id);
    const headKey = keys.ofText(databaseKeyKinds.head, id);
    counterUpdater.replace(before, head);
    this.leaderless?.replaced(id, before, head);
    if (before !== undefined) {
      operations.push({ kind: 'delete', key: keys.ofNumber(databaseKeyKinds.sequence, before.sequence) });
      const listKey = conflictListKeyOf(keys, before);
      if (listKey !== undefined) operations.push({ kind: 'delete', key: listKey });
    }
    if (head === undefined) {
      if (before !== undefined) operations.push({ kind: 'delete', key: headKey });
      return;
    }
    operations.push(putDocumentHeadOperation(headKey, head));
    operations.push(this.#changeOf(head));
    const listKey = conflictListKeyOf(keys, head);
    if (listKey === undefined) return;
    operations.push({ kind: 'put', key: listKey, value: conflictListEntryEmptyValue });
    this.#hasListedConflict = true;
  }

  #changeOf({ deleted, graph, id, sequence, winner }: DocumentHead): StoreOperation {
    const { keys, digest } = this.#context;
    const isWide = mayExceedLeafCount(graph, changeRecordLeavesMax);
    const isSimple = isWide || revisionCountOf(graph) === 1;
    const leaves = isSimple ? [winner] : revisionTreeLeavesOf(graph, digest).map((leaf) => leaf.revision);
    const value = encodeChangesFeedRecord(id, deleted, isWide ? { winner } : leaves);
    return { kind: 'put', key: keys.ofNumber(databaseKeyKinds.sequence, sequence), value };
  }
}

/** Updates the counters and the pending index when documents change places in the by-sequence index. */
class CounterUpdater {
  readonly buckets = new Map<number, number>();
  readonly #bucketCount: (bucket: number) => number;
  readonly counters: { -readonly [name in keyof DatabaseCounters]: DatabaseCounters[name] } & { openConflicts: number };

  constructor(counters: DatabaseCounters, bucketCount: (bucket: number) => number) {
    this.counters = { areConflictsCounted: false, ...counters, openConflicts: counters.openConflicts ?? 0 };
    this.#bucketCount = bucketCount;
  }

  correct({ bodyBytes, buckets, documents, openConflicts, tombstones }: DatabaseCounterCorrection): void {
    this.counters.openConflicts += openConflicts;
    this.counters.areConflictsCounted = true;
    this.counters.areConflictsListed = true;
    this.counters.bodyBytes += bodyBytes;
    this.counters.documents += documents;
    this.counters.tombstones += tombstones;
    for (const [bucket, by] of buckets) this.buckets.set(bucket, this.#bucketCount(bucket) + by);
  }

  replace(before: DocumentHead | undefined, now: DocumentHead | undefined): void {
    if (before !== undefined) this.#count(before, -1);
    if (now !== undefined) this.#count(now, 1);
  }

  #count(head: DocumentHead, step: 1 | -1): void {
    const counters = this.counters;
    if (head.deleted) counters.tombstones += step;
    else counters.documents += step;
    if (isInConflict(head.graph)) counters.openConflicts += step;
    counters.bodyBytes += step * head.body.length;
    const bucket = Math.floor(head.sequence / sequencesPerChangeCountBucket);
    this.buckets.set(bucket, (this.buckets.get(bucket) ?? this.#bucketCount(bucket)) + step);
  }
}

export function isDesignDocId(id: string): boolean {
  return id.startsWith('_design/');
}

function bodyName(id: string, revision: RevisionId): string {
  return `${revision} ${id}`;
}

function u16(value: number): Uint8Array {
  const bytes = new Uint8Array(2);
  new DataView(bytes.buffer).setUint16(0, value);
  return bytes;
}
