/**
 * `Database`: one node's replica of one document database, through which the HTTP endpoints, the replication strategies
 * and the indexes read and write. It holds the committed counters and settings, joins the parts that do the work, and
 * notifies them of each batch that is stored. open-database.ts makes it.
 */

import { isDeepStrictEqual } from 'node:util';
import { limits } from '../../core/config/config.ts';
import type { RevisionId } from '../../core/document/graph/revision.ts';
import type { RevisionGraphNode } from '../../core/document/graph/revision-graph.ts';
import { encodeHlcStampAuthor, type HlcStamp } from '../../core/document/hlc-stamp.ts';
import type { FieldRules } from '../../core/document/merge/field-rules.ts';
import { databaseNotFoundError, failure, type TercetError } from '../../core/errors/errors.ts';
import { formatFeedPosition } from '../../core/replication/feed-position.ts';
import type { Tenant } from '../../core/runtime/time-slices.ts';
import type { SyncedDocument } from '../../core/sync/synced-document.ts';
import { readUnlessDamaged } from '../store/damaged-values.ts';
import { databaseKeyKinds } from '../store/keys.ts';
import type { StoreCommitOptions, StoreOperation, StoreReader } from '../store/store.ts';
import { WriteAdmissionControl } from './admission/write-admission.ts';
import { BackgroundConflictResolver } from './conflicts/background-resolver.ts';
import {
  type ConflictExplanation,
  explainConflict,
  explainConflictForResponse,
  type FormattedConflictExplanation,
} from './conflicts/conflict-explanation.ts';
import {
  type ConflictListPage,
  type ConflictListQuery,
  conflictListNotReadyError,
  listConflicts,
} from './conflicts/conflict-list.ts';
import { ConflictPolicyChooser } from './conflicts/conflict-policy.ts';
import type { ServerDatabaseContext } from './context.ts';
import { ReplicaChangesFeed } from './feed/replica-feed.ts';
import { LeaderlessReplicaState } from './leaderless/leaderless-replica.ts';
import type { MerkleTree } from './leaderless/merkle-tree.ts';
import {
  type LocalDocument,
  type LocalDocumentsQuery,
  readLocalDocument,
  scanLocalDocuments,
} from './local-documents.ts';
import type {
  AllDocumentsQuery,
  AllDocumentsRow,
  BlobReference,
  ChangesBatch,
  ChangesQuery,
  DatabaseInfo,
  DesignDocumentText,
  DocumentEdit,
  DocumentReadOptions,
  DocumentReadOutcome,
  DocumentRevision,
  EditOutcome,
  OpenRevsReadOutcome,
  PurgeOutcome,
  ReplicatedPurge,
  ReplicatedRevision,
  RevsDiffResult,
  SecurityObject,
} from './model.ts';
import { tellStoreToExpectNewIds } from './new-documents.ts';
import { readAllDocsRowsByIds, readAllDocuments } from './reading/all-documents.ts';
import { LiveDocumentList } from './reading/live-list.ts';
import {
  computeRevsDiff,
  countRevisions,
  type DocumentReadContext,
  fieldVersionsOfRevision,
  iterateOpenRevisions,
  type OpenRevisionsOptions,
  type RevsDiffOptions,
  readDocument,
  readDocumentHead,
} from './reading/reads.ts';
import { type DocumentRevisionHistory, readRevisionHistory } from './reading/revision-history.ts';
import { type DatabaseSnapshot, type DatabaseSnapshotReader, readDatabaseSnapshot } from './reading/snapshot.ts';
import { readDocumentForDeviceSync } from './reading/synced-reads.ts';
import { DiskDamageRepairer } from './repair/replica-repairer.ts';
import {
  type ConflictResolverSetting,
  conflictResolverOfSettings,
  type DatabaseSettings,
  databaseSettingsFromResolver,
  decodeDatabaseSettings,
  requireResolverTakesFieldRules,
} from './settings.ts';
import { revisionRecordBytes } from './storage/batch-garbage.ts';
import type { BlobPart } from './storage/blob-record.ts';
import { AttachmentBlobStore, type BlobContent } from './storage/blobs.ts';
import { DatabaseCompactor } from './storage/compaction.ts';
import {
  hasForgottenPurges,
  type PurgeFence,
  type PurgeRecord,
  type PurgeRecordSource,
  purgeCursorOf,
  type ReplicatedPurgePage,
  readAllPurges,
  readPurgeFences,
  readPurgeRecords,
  readReplicatedPurges,
} from './storage/purge-records.ts';
import { estimateSizes } from './storage/size-estimate.ts';
import { type OutgrownLeaf, wasStemmed } from './storage/stemmed-revisions.ts';
import { bytesWrittenByOperations } from './storage/storage-usage.ts';
import { isStrategySwitchedError, StrategySwitchWriteGate } from './write-gate.ts';
import type { RevisionWriteSettings } from './writing/apply-writes.ts';
import { DatabaseBatchWriter } from './writing/batch-writer.ts';
import { LocalStoreWritePath, type WriteBatchStorageContext } from './writing/local-store-write-path.ts';
import { type DocumentPatch, PatchQueue } from './writing/patch-queue.ts';
import { endsLeftAloneBy } from './writing/purge.ts';
import type { MultiDocumentTransaction } from './writing/transaction.ts';
import {
  type CommitReadyWriteBatch,
  type DatabaseCounters,
  WriteBatch,
  type WriteBatchContext,
} from './writing/write-batch.ts';
import type { DatabaseWriteOptions, DatabaseWritePath, LocalDocumentUpdate } from './writing/write-path.ts';

export class Database {
  readonly name: string;
  readonly incarnation: string;
  /** The parts that writes within a batch need; for strategies. */
  readonly batchContext: WriteBatchStorageContext;
  readonly leaderless: LeaderlessReplicaState | undefined;
  readonly gate: StrategySwitchWriteGate;
  readonly feed: ReplicaChangesFeed;
  readonly admission: WriteAdmissionControl;
  readonly liveList: LiveDocumentList;
  /** The replica is empty, although its log has gone on. It takes only settings until a fetched one replaces it. */
  readonly needsBootstrap: boolean;
  readonly #context: ServerDatabaseContext & DocumentReadContext;
  readonly #writer: DatabaseBatchWriter;
  readonly #writePath: DatabaseWritePath;
  readonly #stamping: WriteBatchContext['writer'];
  readonly #policySelector: ConflictPolicyChooser;
  /** Most databases never need these parts, so each is made at its first use. */
  #blobs: AttachmentBlobStore | undefined;
  #repairer: DiskDamageRepairer | undefined;
  #compactor: DatabaseCompactor | undefined;
  #resolver: BackgroundConflictResolver | undefined;
  #patches: PatchQueue | undefined;
  #counters: DatabaseCounters;
  #designChanges = 0;
  #applySettings!: RevisionWriteSettings & DatabaseSettings;
  /** The settings by which writes are applied. */
  #effectiveSettings!: RevisionWriteSettings & DatabaseSettings;
  #fieldRules: FieldRules | undefined;
  #newDocuments = 0;
  #retiredError: TercetError | undefined;
  #hasLostData: boolean;

  constructor(context: ServerDatabaseContext, { buckets, counters, designs, settings, tree }: OpenedState) {
    const { clock, keys, node, store } = context;
    const leaderless = context.leaderless && {
      resolver: () => (this.#fieldRules ? 'merge' : context.leaderless!.resolver()),
    };
    const has = (key: Uint8Array) => readUnlessDamaged(() => store.get(key)) !== undefined;
    this.name = context.name;
    this.incarnation = context.incarnation;
    this.needsBootstrap =
      context.isLogged === true && counters.lastSequence === 0 && has(keys.single(databaseKeyKinds.needsBootstrap));
    this.#hasLostData = has(keys.single(databaseKeyKinds.lostData));
    this.#context = {
      ...context,
      leaderless,
      keepsFieldVersions: () => this.keepsFieldVersions,
      branchesLimit: () => (this.forgetsMergedBranches ? this.revisionsLimit() : undefined),
    };
    this.#counters = counters;
    this.#adoptSettings(settings);
    this.#stamping = { node, incarnation: context.incarnation, nowMs: () => clock.now() };
    this.#policySelector = new ConflictPolicyChooser(context, this);
    this.gate = new StrategySwitchWriteGate(clock);
    this.liveList = new LiveDocumentList(this.#context, this);
    this.feed = new ReplicaChangesFeed(this.#context, this, buckets);
    this.#writer = new DatabaseBatchWriter({
      tenant: () => `database:${this.name}`,
      begin: () => this.#begin(),
      commit: (batch, options) => this.#commit(batch, options),
    });
    this.batchContext = { keys, store, settings: () => this.#effectiveSettings };
    this.leaderless = leaderless && tree && new LeaderlessReplicaState(this.#context, leaderless.resolver, tree, this);
    const local = new LocalStoreWritePath(this);
    this.#writePath = context.routeWrites?.(this, local) ?? local;
    this.admission = new WriteAdmissionControl(this.#context, this, this.#writePath, designs);
  }

  // --- documents

  read(id: string, options: DocumentReadOptions = {}): DocumentReadOutcome {
    return readDocument(this.#records, id, options);
  }

  /** The field versions of a revision, for other replicas; see {@link keepsFieldVersions}. */
  fieldVersionsOf({ id, revision }: Pick<DocumentRevision, 'id' | 'revision'>): string | undefined {
    return fieldVersionsOfRevision(this.#context, id, revision);
  }

  /** A document that the disk lost has none. */
  leaves(id: string): readonly RevisionGraphNode[] {
    return readUnlessDamaged(() => readDocumentHead(this.#records, id))?.graph.leaves ?? [];
  }

  hasStemmed(leaf: OutgrownLeaf): boolean {
    return wasStemmed(this.#context, leaf);
  }

  countRevisions(id: string): number {
    return countRevisions(this.#records, id);
  }

  /** The document in the form for devices. @param generations the length of its history; all of it by default */
  readSynced(id: string, generations?: number): SyncedDocument {
    return readDocumentForDeviceSync(this.#records, id, { generations, tellsTimes: this.#fieldRules !== undefined });
  }

  /**
   * `open_revs`: every leaf of the tree that CouchDB's clients see, or the named revisions. An unknown document has no
   * leaves, and each of its named revisions is missing.
   */
  readOpenRevisions(
    id: string,
    wanted: 'all' | readonly string[],
    options: OpenRevisionsOptions = {},
  ): OpenRevsReadOutcome[] {
    return [...this.openRevisions(id, wanted, options)];
  }

  /** Like {@link readOpenRevisions}, but reads one revision at a time. */
  openRevisions(
    id: string,
    wanted: 'all' | readonly string[],
    options: OpenRevisionsOptions = {},
  ): Iterable<OpenRevsReadOutcome> {
    return iterateOpenRevisions(this.#records, id, wanted, options);
  }

  /**
   * Resolves when all acknowledged writes to the document can be read, which may be a moment after the acknowledgement.
   * Callers that decide on a write by what they read must wait for it. Undefined when there is nothing to wait for.
   */
  readable(id: string): Promise<void> | undefined {
    return this.#writePath.readable?.(id);
  }

  /** The given revisions that are not here. Documents that lack none are left out. */
  revisionsDifference(
    wanted: ReadonlyMap<string, readonly string[]>,
    options?: RevsDiffOptions,
  ): Map<string, RevsDiffResult> {
    return computeRevsDiff(this.#records, wanted, (id) => this.leaderless?.grave(id), options);
  }

  /**
   * Resolves once the edits are durable, with outcomes in their order. Rejects only when no edit was accepted, or when
   * the outcome is unknown.
   */
  edit(edits: readonly DocumentEdit[], options: DatabaseWriteOptions = {}): Promise<EditOutcome[]> {
    if (this.#writePath.decidesHere?.() === false) return this.#writePath.edit(edits, options);
    return this.gate.pass(() => this.admission.edit(edits, options));
  }

  /** Changes the document's winner, at the node that decides on writes. @throws TercetError `not_found`, `forbidden`, ... */
  patch(patch: DocumentPatch, options: DatabaseWriteOptions = {}): Promise<RevisionId> {
    this.#patches ??= new PatchQueue(this, this.#writePath);
    return this.#patches.patch(patch, options);
  }

  /** Makes all edits or none, and returns their revisions. @throws TercetError `conflict`, `forbidden`, ... */
  transact(transaction: MultiDocumentTransaction, options: DatabaseWriteOptions = {}): Promise<readonly RevisionId[]> {
    return this.gate.pass(() => this.admission.transact(transaction, options));
  }

  /** Whether functions of design documents decide on writes. */
  get hasValidation(): boolean {
    return this.admission.validator.functions !== undefined;
  }

  /** The error with which functions of design documents would refuse this edit now. The edit is not made. */
  refusalOf(edit: DocumentEdit): Promise<TercetError | undefined> {
    return this.admission.refusalOf(edit);
  }

  /** `new_edits: false`: joins revisions that were made elsewhere. Returns only the failures. */
  async insert(revisions: readonly ReplicatedRevision[], options: DatabaseWriteOptions = {}): Promise<EditOutcome[]> {
    const outcomes = await this.#throughGate(options, () => this.admission.insert(revisions, options));
    return outcomes.filter((outcome) => outcome.kind === 'failed');
  }

  /** The stamp of a revision that a user brings now, and that was made elsewhere. */
  arrivalStamp(user: string | undefined): HlcStamp {
    const { clock, node } = this.#context;
    return { ms: Math.floor(clock.now()), counter: 0, node: encodeHlcStampAuthor({ node, user, isArrivalTime: true }) };
  }

  #throughGate<Result>({ isGathered }: DatabaseWriteOptions, write: () => Promise<Result>): Promise<Result> {
    return isGathered === true ? write() : this.gate.pass(write);
  }

  /** Removes leaves for good, as if they had never existed. Other revisions in the request are ignored. */
  async purge(
    request: ReadonlyMap<string, readonly string[]>,
    options: DatabaseWriteOptions = {},
  ): Promise<{ readonly purged: PurgeOutcome; readonly purgeSequence: string }> {
    const withEnds = ([id, revisions]: [string, readonly string[]]) =>
      [id, [...revisions, ...endsLeftAloneBy(this.leaves(id), revisions)]] as const;
    const gone = await this.gate.pass(() => this.#writePath.purge(new Map(Array.from(request, withEnds)), options));
    const purged = new Map(
      Array.from(gone, ([id, all]) => [id, all.filter((each) => request.get(id)?.includes(each))]),
    );
    return { purged, purgeSequence: this.#purgeToken() };
  }

  /** The last `_purged_infos_limit` purges. */
  purgeRecords(): AsyncIterable<readonly PurgeRecord[]> {
    return readPurgeRecords(this.#records, this.#counters.purgeSequence - this.purgedInfosLimit() + 1);
  }

  /** Applies the purges of another replica, unless they are here already. */
  async insertPurges(purges: readonly ReplicatedPurge[], options: DatabaseWriteOptions = {}): Promise<void> {
    if (purges.length > 0)
      await this.#throughGate(options, () => this.#writePath.purge(new Map(), { ...options, purges }));
  }

  /** The next purges for another replica, which has those through this cursor. */
  replicatedPurges(after: string | undefined): ReplicatedPurgePage {
    return readReplicatedPurges(this.#purgeRecordSource(), after, this.purgedInfosLimit());
  }

  /** The purges of a document that this replica remembers. */
  purgeFencesOf(id: string): readonly PurgeFence[] {
    return this.#counters.purgeSequence === 0 ? [] : readPurgeFences(this.#purgeRecordSource(), id);
  }

  hasForgottenPurges(): boolean {
    return hasForgottenPurges(this.#purgeRecordSource());
  }

  /** All purges in pages, from a snapshot of the store that was taken in this tick of the event loop. */
  allPurges(snapshot: StoreReader): Iterable<readonly ReplicatedPurge[]> {
    return readAllPurges(this.#purgeRecordSource(snapshot), this.purgedInfosLimit());
  }

  /** The cursor after the last purge. Undefined: there has been none. */
  purgeCursor(): string | undefined {
    return this.#counters.purgeSequence === 0 ? undefined : purgeCursorOf(this.#purgeRecordSource());
  }

  #purgeRecordSource(store: StoreReader = this.#records.store): PurgeRecordSource {
    const { keys } = this.#records;
    return { keys, get: (key) => store.get(key), purgeSequence: this.#counters.purgeSequence };
  }

  // --- lists

  /** Documents in chunks, from one snapshot. */
  allDocuments(query: AllDocumentsQuery): AsyncIterable<readonly AllDocumentsRow[]> {
    return readAllDocuments(this.#records, query, this.liveList);
  }

  /** Rows in the order of the ids; undefined for a document that never existed. */
  allDocumentsByIds(
    ids: readonly string[],
    options: { readonly includeDocuments?: boolean; readonly conflicts?: boolean; readonly showsLost?: boolean } = {},
  ): (AllDocumentsRow | undefined)[] {
    return readAllDocsRowsByIds(this.#records, ids, options);
  }

  /** @throws TercetError bad_request for a `since` that is no token */
  changes(query: ChangesQuery): AsyncIterable<ChangesBatch> {
    return this.feed.changes(query);
  }

  /** The token of the newest committed change. */
  currentSequence(): string {
    return this.feed.currentSequence();
  }

  /** Whether writes come from a replicated log. */
  get isLogged(): boolean {
    return this.#context.isLogged === true;
  }

  /** The last entry of a log that has changed this replica. */
  get lastEntry(): number | undefined {
    return this.#counters.lastEntry;
  }

  /** Reads the whole database from a snapshot of the store, which was taken in this tick of the event loop. */
  readSnapshot(store: StoreReader, onLost?: (error: TercetError) => void): DatabaseSnapshotReader {
    return readDatabaseSnapshot({ ...this.#records, store }, onLost);
  }

  /** Like {@link readSnapshot} with a snapshot of its own, for programs that embed a node. Closing it calls `release`. */
  snapshot(release: () => void, onLost?: (error: TercetError) => void): DatabaseSnapshot {
    const store = this.#records.store.snapshot();
    const { documents, localDocuments } = this.readSnapshot(store, onLost);
    return { documents, localDocuments, close: () => store.close().finally(release) };
  }

  // --- local documents

  readLocal(id: string): LocalDocument | undefined {
    return readLocalDocument(this.#records, id);
  }

  /** @throws TercetError conflict when `base` is not the current revision */
  async writeLocal(
    id: string,
    base: string | undefined,
    body: Uint8Array,
    options: DatabaseWriteOptions = {},
  ): Promise<{ readonly revision: string }> {
    return { revision: await this.gate.pass(() => this.#writePath.writeLocal({ id, base, body }, options)) };
  }

  /** @throws TercetError not_found, conflict */
  async deleteLocal(id: string, base: string | undefined, options: DatabaseWriteOptions = {}): Promise<void> {
    await this.gate.pass(() => this.#writePath.writeLocal({ id, base, body: undefined }, options));
  }

  /**
   * Writes a local document, or deletes it when there is no body, whatever the current revision is. The new revision is
   * later than the current one and than `named`.
   * @throws TercetError `not_found` when there is nothing to delete; `conflict` when it `replaces` only an older version, and the present one is not older
   */
  replaceLocal(
    {
      body,
      id,
      named,
      replaces = 'anything',
    }: Omit<LocalDocumentUpdate, 'base'> & { readonly named: string | undefined },
    options: DatabaseWriteOptions = {},
  ): Promise<string> {
    const local = { id, base: named, replaces, body };
    return this.#throughGate(options, () => this.admission.writeLocal(local, options));
  }

  localDocuments(query: LocalDocumentsQuery): AsyncIterable<readonly LocalDocument[]> {
    return scanLocalDocuments(this.#records, query);
  }

  // --- attachments and size

  /** Streams a content in. Equal contents are stored once. @throws TercetError too_large above `bytesMax` */
  storeBlob(content: BlobContent, bytesMax: number, options: DatabaseWriteOptions = {}): Promise<BlobReference> {
    this.mustExist();
    return this.#writePath.storeBlob(content, bytesMax, options);
  }

  /**
   * Installs the chunks, or the record, of a content that changes its place. In a logged database all replicas do so.
   * @throws TercetError `not_leader`, unless only this replica is meant
   */
  async installBlobParts(parts: readonly BlobPart[], { isAlone }: { readonly isAlone: boolean }): Promise<void> {
    this.mustExist();
    const logging = isAlone ? undefined : this.#writePath.logBlobParts?.(parts);
    await (logging ?? Promise.all(parts.map((part) => this.blobs.installPart(part))));
  }

  /** Streams a content out, from byte `start` up to but not including `end`. */
  readBlob(blob: string, range?: { readonly start: number; readonly end: number }): AsyncIterable<Uint8Array> {
    this.mustExist();
    return this.blobs.read(blob, range);
  }

  /** The size within which users have to keep the database. Undefined: there is none. */
  get bytesMax(): number | undefined {
    return this.#context.sizes?.bytesMax(this.name);
  }

  // --- settings and maintenance

  async info(): Promise<DatabaseInfo> {
    const storedBytes = await this.#records.store.approximateBytes(this.#context.range);
    const { bodyBytes, documents, supersededBytes, tombstones } = this.#counters;
    const contentBytes = await this.blobs.totalBytes();
    const unnamedBytes = this.#context.unnamed.bytesOf(this.#context.keys.number);
    const externalBytes = bodyBytes + contentBytes;
    // Each document has a head and a row in the feed.
    const liveBytes =
      bodyBytes + (documents + tombstones) * 2 * revisionRecordBytes + Math.max(contentBytes - unnamedBytes, 0);
    return {
      name: this.name,
      documentCount: this.#counters.documents,
      deletedDocumentCount: this.#counters.tombstones,
      openConflicts: this.openConflicts(),
      updateSequence: this.currentSequence(),
      purgeSequence: this.#purgeToken(),
      incarnation: this.incarnation,
      compactRunning: this.#compactor?.running !== undefined,
      ...estimateSizes(storedBytes, liveBytes, supersededBytes + unnamedBytes),
      externalBytes,
    };
  }

  /** Grows with each commit that changes design documents, so that what was read of them can be kept until then. */
  get designChanges(): number {
    return this.#designChanges;
  }

  /** The place of the newest change. */
  get place(): number {
    return this.#counters.lastSequence;
  }

  /** The counters of the last batch that is durable. */
  get counters(): DatabaseCounters {
    return this.#counters;
  }

  tombstoneCount(): number {
    return this.#counters.tombstones;
  }

  documentCount(): number {
    return this.#counters.documents;
  }

  /**
   * The number of documents with several live leaves. Undefined while a database of an earlier build is being counted.
   */
  openConflicts(): number | undefined {
    const { areConflictsCounted, openConflicts } = this.#counters;
    return areConflictsCounted === true ? openConflicts : undefined;
  }

  /** Whether {@link conflicts} is complete. In a database of an earlier build, the list must be made first. */
  get hasConflictList(): boolean {
    const { areConflictsCounted, areConflictsListed } = this.#counters;
    return areConflictsCounted === true && areConflictsListed === true;
  }

  /**
   * Documents in conflict; the one with the latest change comes first.
   * @throws TercetError `service_unavailable` while the list is being made, `bad_request` for a token of another replica
   */
  conflicts(query: ConflictListQuery): Promise<ConflictListPage> {
    this.mustExist();
    if (!this.hasConflictList) throw conflictListNotReadyError();
    return listConflicts(this.#context, query);
  }

  /** Undefined when the document does not exist or is deleted. */
  explainConflict(id: string): ConflictExplanation | undefined {
    return explainConflict({ ...this.#records, rules: this.fieldRules() }, id);
  }

  /** As {@link explainConflict}, without holding up the main thread. */
  showConflict(id: string, tenant: Tenant): Promise<FormattedConflictExplanation | undefined> {
    return explainConflictForResponse({ ...this.#records, rules: this.fieldRules() }, id, tenant);
  }

  history(id: string, limit: number): DocumentRevisionHistory | undefined {
    return readRevisionHistory(this.#records, id, limit);
  }

  security(): SecurityObject {
    // A switch keeps the rights, and a request may need them before it waits for the successor.
    if (!isStrategySwitchedError(this.#retiredError)) this.mustExist();
    return this.#applySettings.security;
  }

  async setSecurity(security: SecurityObject): Promise<void> {
    await this.#changeSettings({ security });
  }

  /** Whether the database went on without its earlier documents, because all copies were lost. A switch copies this marker too. */
  get hasLostData(): boolean {
    return this.#hasLostData;
  }

  /** Resolves once the marker is durable. It stays until the database is deleted. */
  async recordLostData(): Promise<void> {
    const key = this.#context.keys.single(databaseKeyKinds.lostData);
    await this.submit((batch) => batch.add({ kind: 'put', key, value: new Uint8Array(0) }));
    this.#hasLostData = true;
    // The listeners of the commit ran before the line above.
    this.#context.onCommit(false);
  }

  #changeSettings(change: Partial<DatabaseSettings>): Promise<void> {
    return this.gate.pass(() => this.#writePath.changeSettings(change));
  }

  revisionsLimit(): number {
    return this.#applySettings.revisionsLimit;
  }

  async setRevisionsLimit(revisionsLimit: number): Promise<void> {
    await this.#changeSettings({ revisionsLimit });
  }

  purgedInfosLimit(): number {
    return this.#applySettings.purgedInfosLimit;
  }

  async setPurgedInfosLimit(purgedInfosLimit: number): Promise<void> {
    await this.#changeSettings({ purgedInfosLimit });
  }

  /** The rule for conflicts, under every strategy. A leaderless database has its rule among the settings of its quorums. */
  resolver(): ConflictResolverSetting {
    const rule = this.#context.leaderless?.resolver() ?? conflictResolverOfSettings(this.#applySettings);
    return rule === 'siblings' ? 'keep' : rule;
  }

  /** The setting `fields`, under every strategy. It is the same object for as long as the rules stay. */
  fieldRules(): FieldRules | undefined {
    return this.#fieldRules;
  }

  /** Whether the resolver is `merge` or `text`. */
  get mergesFields(): boolean {
    const rule = this.#policySelector.chosen?.rule;
    return rule === 'merge' || rule === 'text';
  }

  /** Whether a rule merges the conflicts, so that revisions have field versions; see storage/stored-field-versions.ts. */
  get keepsFieldVersions(): boolean {
    return this.mergesFields || this.#counters.hasMarks === true;
  }

  /** Whether a rule resolves conflicts between replicas, so that old merged branches are forgotten. */
  get forgetsMergedBranches(): boolean {
    return this.#policySelector.chosen?.forgetsBranches === true;
  }

  /** @param fields null removes the rules; default: they stay @throws TercetError `bad_request` */
  async setResolver(
    resolver: ConflictResolverSetting,
    fields: FieldRules | null | undefined = this.#fieldRules,
  ): Promise<void> {
    if (fields) requireResolverTakesFieldRules(resolver);
    await this.#changeSettings(databaseSettingsFromResolver(resolver, fields));
  }

  /** Applies the rule for conflicts in the background, if there is one. */
  resolveConflicts(): void {
    this.#backgroundResolver()?.update();
  }

  #backgroundResolver(): BackgroundConflictResolver | undefined {
    if (this.#retiredError !== undefined || this.#policySelector.wanted === undefined) return this.#resolver;
    this.#resolver ??= new BackgroundConflictResolver(this.#context, this, this.#policySelector, this.#writePath);
    return this.#resolver;
  }

  /** Resolves when the rule has been applied to all conflicts that existed at the call. */
  async whenConflictsResolved(): Promise<void> {
    await this.#resolver?.idle();
  }

  /** Makes every replica compact, each after all earlier writes. */
  async compactAll(): Promise<void> {
    await this.#changeSettings({ compactions: (this.#applySettings.compactions ?? 0) + 1 });
  }

  /** Compacts this replica. When `info().compactRunning` is false again, everything written before the call is compacted. */
  compact(): void {
    this.mustExist();
    void this.compactor.request();
  }

  /**
   * Resolves when no compaction is running. Until the returned function is called, no compaction begins, and the records stay on the
   * disk even if the database is replaced or deleted.
   */
  async holdCompaction(): Promise<() => void> {
    const release = this.#records.holds.hold(this.#context.keys.number);
    await this.#compactor?.running;
    return release;
  }

  /** Resolves when all writes that were accepted before are durable. */
  async ensureFullCommit(): Promise<void> {
    await this.#writePath.flush();
  }

  get isRetired(): boolean {
    return this.#retiredError !== undefined;
  }

  /**
   * Ends feeds and refuses further use. Resolves when no work of this database is left.
   * @param reason the error for later calls; default: the database does not exist
   */
  async retire(reason?: TercetError): Promise<void> {
    this.#retiredError ??= reason ?? databaseNotFoundError();
    const resolverClosed = this.#resolver?.close();
    this.feed.end(this.#retiredError);
    this.gate.end(this.#retiredError);
    const uploads = this.#blobs?.retire(this.#retiredError);
    // An upload ends with its next bytes. All writes of a switching database would wait for a client that sends none.
    if (!isStrategySwitchedError(this.#retiredError)) await uploads;
    await resolverClosed;
    await this.#writer.idle();
    await this.admission.idle();
    await this.liveList.idle();
    await this.#compactor?.running;
  }

  // --- for strategies

  /** Runs work in one of the next batches. Resolves with its result once that is durable. */
  submit<Result>(work: (batch: WriteBatch) => Result, options?: StoreCommitOptions): Promise<Result> {
    if (!this.gate.isFrozen) return this.submitPastGate(work, options);
    return this.gate.opened().then(() => this.submit(work, options));
  }

  /** Like {@link submit}, for work that a switch waits for: entries of a log, and writes that have passed the gate. */
  async submitPastGate<Result>(work: (batch: WriteBatch) => Result, options?: StoreCommitOptions): Promise<Result> {
    if (this.#retiredError !== undefined) throw this.#retiredError;
    return this.#writer.submit(work, options);
  }

  /** Runs work in a batch that is thrown away, to find out what these writes would do now. */
  preview<Result>(work: (batch: WriteBatch) => Result): Result {
    this.mustExist();
    return work(this.#begin());
  }

  /** The contents of attachments, for installing chunks that another replica cut. */
  get blobs(): AttachmentBlobStore {
    if (this.#blobs === undefined) {
      this.#blobs = new AttachmentBlobStore({
        ...this.#context,
        onStored: (bytes) => this.admission.recordStoredBytes(() => bytes),
        // A continuous backup has to look at the database, although no batch has changed it.
        onLeftBucket: () => this.#context.onCommit(false),
      });
      if (this.#retiredError !== undefined) void this.#blobs.retire(this.#retiredError);
    }
    return this.#blobs;
  }

  get compactor(): DatabaseCompactor {
    this.#compactor ??= new DatabaseCompactor({
      ...this.#context,
      writer: this.#writer,
      blobs: this.blobs,
      settings: () => this.#applySettings,
      counters: () => this.#counters,
      stopped: () => this.isRetired,
    });
    return this.#compactor;
  }

  get repairer(): DiskDamageRepairer {
    this.#repairer ??= new DiskDamageRepairer(this.#context, this);
    return this.#repairer;
  }

  applySettings(): RevisionWriteSettings & DatabaseSettings {
    return this.#effectiveSettings;
  }

  // --- inside

  #begin(): WriteBatch {
    const { digest, isLogged, keys, store } = this.#context;
    return new WriteBatch({
      store,
      keys,
      digest,
      counters: this.#counters,
      bucketCount: (bucket) => this.feed.buckets.get(bucket) ?? 0,
      willNameBlob: (blob) => this.blobs.willBeNamed(blob),
      leaderless: this.leaderless?.begin(this.#counters.leaderless),
      writer: this.#stamping,
      stamping: this.#policySelector.needsStamps ? this.#stamping : undefined,
      keepsFieldVersions: this.keepsFieldVersions,
      forgetsBranches: this.forgetsMergedBranches && isLogged !== true,
      lost: this.#repairer?.lost,
      validation: this.admission.validator.functions,
      policySelector: this.#policySelector,
    });
  }

  async #commit(batch: CommitReadyWriteBatch, options: StoreCommitOptions): Promise<void> {
    if (batch.operations.length === 0) return;
    const listed = batch.garbage?.listContents(this.#context.unnamed, this.#context.keys.number);
    const day = batch.counters.lastSequence === this.place ? undefined : this.admission.beginQuotaDay();
    const whole = listed || day ? { ...batch, operations: batch.operations.concat(listed ?? [], day ?? []) } : batch;
    await this.feed.commit(whole, options, (stored) => this.#adopt(batch, stored));
    this.#backgroundResolver()?.update(batch);
    this.liveList.update();
  }

  /** Brings the parts in memory up to a batch that is durable. */
  #adopt({ counters, designs, settings, sums }: CommitReadyWriteBatch, stored: readonly StoreOperation[]): void {
    const { compactions } = this.#applySettings;
    if (settings !== undefined) this.#adoptSettings(decodeDatabaseSettings(settings));
    this.#newDocuments = tellStoreToExpectNewIds(this.#context, this.#newDocuments, this.#counters, counters);
    this.#counters = counters;
    if (designs.length > 0) this.#designChanges += 1;
    this.admission.validator.designsChanged(designs);
    if (sums !== undefined) this.leaderless?.tree.adopt(sums);
    this.admission.recordStoredBytes(() => bytesWrittenByOperations(stored));
    if (this.#applySettings.compactions !== compactions && !this.needsBootstrap) void this.compactor.request();
  }

  /**
   * The replicas of a region get settings by the log of the cluster, and writes by their own. With another length of
   * histories one replica would know a revision that is new to another, and their sequences would differ. So a write in
   * the region's log names any other limit than the default.
   */
  #adoptSettings(settings: DatabaseSettings): void {
    const { digest, isOfRegion } = this.#context;
    this.#applySettings = { ...settings, digest };
    if (!isDeepStrictEqual(settings.fields, this.#fieldRules)) this.#fieldRules = settings.fields ?? undefined;
    const revisionsLimit = limits.revisionsLimitDefault;
    this.#effectiveSettings = isOfRegion === true ? { ...this.#applySettings, revisionsLimit } : this.#applySettings;
  }

  #purgeToken(): string {
    return formatFeedPosition({ incarnation: this.incarnation, place: this.#counters.purgeSequence });
  }

  /** @throws TercetError when the replica is retired, or has still to be fetched */
  mustExist(): void {
    if (this.#retiredError !== undefined) throw this.#retiredError;
    if (!this.needsBootstrap) return;
    const reason = `This node took no part in the switch of ${JSON.stringify(this.name)}, and is fetching it. Ask another node.`;
    throw failure('service_unavailable', reason, { retryAfterSeconds: 1 });
  }

  /** The context for a read. @throws TercetError as {@link mustExist} */
  get #records(): ServerDatabaseContext & DocumentReadContext {
    this.mustExist();
    return this.#context;
  }
}

/** The parts that a database keeps in memory from the start. */
interface OpenedState {
  readonly counters: DatabaseCounters;
  readonly settings: DatabaseSettings;
  readonly buckets: Map<number, number>;
  readonly tree: MerkleTree | undefined;
  readonly designs: readonly DesignDocumentText[];
}
