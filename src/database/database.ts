/** One replica of one database: documents, their changes feed, local documents, attachments, settings. */

import { limits } from '../config/config.ts';
import type { Revision } from '../document/graph/revision.ts';
import type { SyncedDocument } from '../document/synced-document.ts';
import { failure, noDatabase, type TercetError } from '../errors/errors.ts';
import { type Chapter, chapterAt, isWithin } from '../replication/chapters.ts';
import { type FormerFeed, feedWith, presentPlace } from '../replication/former-feeds.ts';
import type { Position } from '../replication/position.ts';
import { formatPosition, namedPositions, parsePosition, resumeFrom } from '../replication/position.ts';
import type { FeedMark } from '../replication/session-marks.ts';
import type { Visit } from '../replication/visits.ts';
import type { Tenant } from '../runtime/time-slices.ts';
import { isLost, unlessLost } from '../store/changed-on-disk.ts';
import { keyKinds } from '../store/keys.ts';
import type { CommitOptions } from '../store/store.ts';
import { proposedByEdit, proposedByReplication } from './admission/proposals.ts';
import { type Room, SizeLimit } from './admission/size-limit.ts';
import { readDesigns, Validation } from './admission/validation.ts';
import { BackgroundResolver } from './conflicts/background-resolver.ts';
import {
  type ConflictsPage,
  type ConflictsQuery,
  listConflicts,
  notListedYet,
} from './conflicts/conflict-list.ts';
import { ConflictRules } from './conflicts/conflict-policy.ts';
import {
  type ExplainedConflict,
  explainConflict,
  type ShownConflict,
  showConflict,
} from './conflicts/explained-conflict.ts';
import type { DatabaseContext } from './context.ts';
import {
  type ComingCommit,
  CommitSignal,
  changes,
  pendingAfter,
  readBuckets,
  startOf,
} from './feed/changes.ts';
import { FeedChapters } from './feed/feed-chapters.ts';
import { type FeedPast, readPast } from './feed/feed-past.ts';
import { hasReached, type IndexedPlace, type IndexFeed, indexedNow, indexFeed } from './feed/index-feed.ts';
import { LogChapters } from './feed/log-chapters.ts';
import { OtherFeeds } from './feed/other-feeds.ts';
import { mayShowChange, mayShowPlace } from './feed/shown-changes.ts';
import { readVanished } from './feed/vanished.ts';
import { Gate, isSwitched } from './gate.ts';
import { type HashTree, openHashTree } from './leaderless/hash-tree.ts';
import { LeaderlessPart } from './leaderless/leaderless.ts';
import { countersAfterSwitch } from './leaderless/leaderless-turn.ts';
import type { LocalDocument, LocalDocumentsQuery } from './local-documents.ts';
import { localDocuments, readLocal } from './local-documents.ts';
import type {
  AllDocumentsQuery,
  AllDocumentsRow,
  Author,
  BlobReference,
  ChangesBatch,
  ChangesQuery,
  DatabaseInfo,
  DesignText,
  DocumentEdit,
  DocumentRevision,
  EditOutcome,
  OpenRevision,
  PurgeOutcome,
  ReadOptions,
  ReadOutcome,
  ReplicatedRevision,
  RevisionDifference,
  SecurityObject,
} from './model.ts';
import { allDocuments, allDocumentsByIds } from './reading/all-documents.ts';
import { type History, readHistory } from './reading/history.ts';
import {
  countRevisions,
  type DifferenceOptions,
  type DocumentContext,
  marksOf,
  type OpenOptions,
  openRevisions,
  readDocument,
  revisionsDifference,
} from './reading/reads.ts';
import { type DatabaseSnapshot, snapshotOf } from './reading/snapshot.ts';
import { readSynced } from './reading/synced-reads.ts';
import { countersAnew } from './repair/lost-counters.ts';
import { Mending } from './repair/mending.ts';
import type { ConflictResolver, DatabaseSettings } from './settings.ts';
import { decodeSettings, resolverIn, settingsFor } from './settings.ts';
import { type BlobContent, Blobs } from './storage/blobs.ts';
import { compactDatabase, isCompactionDue, isCompactionOwed } from './storage/compaction.ts';
import { type PurgeRecord, purgeRecords } from './storage/purge-records.ts';
import { bytesPut } from './storage/weight.ts';
import { TextStates, withStates } from './text/text-states.ts';
import type { ApplySettings } from './writing/apply.ts';
import { type InTurnContext, LocalWrites } from './writing/local-writes.ts';
import type { Transaction } from './writing/transaction.ts';
import type { Counters, TurnContext, TurnResult } from './writing/turn.ts';
import { NO_COUNTS, Turn } from './writing/turn.ts';
import { isUnjudged } from './writing/unjudged.ts';
import { Writer } from './writing/writer.ts';
import type { WriteOptions, Writes } from './writing/writes.ts';

const noneLost: Mending['lost'] = new Map();
/** A store that expects new ids saves so much for each of them that a scan of this many documents is paid for. */
const scannedPerNewDocument = 16;
const scannedBytesPerDocument = 1_000;
const newDocumentsMin = 1_000;

export class Database {
  readonly name: string;
  readonly incarnation: string;
  /** The parts that writes within a turn need; for strategies. */
  readonly inTurn: InTurnContext;
  /** The parts that only leaderless databases have. */
  readonly leaderless: LeaderlessPart | undefined;
  readonly gate: Gate;
  /** The replica is empty, although its log has gone on. It takes only settings until a fetched one replaces it. */
  readonly isLacking: boolean;
  readonly #context: DatabaseContext & DocumentContext;
  readonly #writer: Writer;
  readonly #writes: Writes;
  readonly #buckets: Map<number, number>;
  readonly #commits = new CommitSignal();
  /** Absent in a single-leader database, whose replicas count alike. */
  readonly #otherFeeds: OtherFeeds | undefined;
  readonly #chapters: FeedChapters;
  readonly #stamping: TurnContext['stamping'];
  readonly #conflictRules: ConflictRules;
  readonly #validation: Validation;
  /** Most databases never need these parts, so each is made at its first use. */
  #blobs: Blobs | undefined;
  #mending: Mending | undefined;
  #size: SizeLimit | undefined;
  #resolver: BackgroundResolver | undefined;
  #knownPast: FeedPast | undefined;
  #knownLogChapters: LogChapters | undefined;
  /** How far feeds are copied from a region or into one, by their incarnations. */
  #copied: Map<string, Position & { readonly entry: number }> | undefined;
  /** The turn that is on its way to the disk. */
  #coming: ComingCommit | undefined;
  #counters: Counters;
  #designChanges = 0;
  #applySettings: ApplySettings & DatabaseSettings;
  /** The settings by which writes are applied. */
  #rules: ApplySettings & DatabaseSettings;
  #compaction: Promise<void> | undefined;
  #isCompactionAsked = false;
  #newDocuments = 0;
  #gone: TercetError | undefined;
  #hasLostData: boolean;

  /** Use {@link openDatabase}. */
  constructor(context: DatabaseContext, { buckets, counters, designs, settings, tree }: OpenedState) {
    this.name = context.name;
    this.incarnation = context.incarnation;
    const mark = () => context.store.get(context.keys.single(keyKinds.lacking));
    this.isLacking =
      context.isLogged === true && counters.lastSequence === 0 && unlessLost(mark) !== undefined;
    this.#hasLostData =
      unlessLost(() => context.store.get(context.keys.single(keyKinds.lostData))) !== undefined;
    this.#context = {
      ...context,
      keepsMarks: () => this.keepsMarks,
      branchesLimit: () => (this.hasRule ? this.revisionsLimit() : undefined),
    };
    this.#otherFeeds = context.isLogged === true ? undefined : new OtherFeeds();
    this.#chapters = new FeedChapters(context);
    this.gate = new Gate(context.clock);
    const { clock, node } = context;
    this.#conflictRules = new ConflictRules(
      context,
      () => this.#applySettings,
      () => this.hasValidation,
    );
    this.#stamping = { node, nowMs: () => clock.now() };
    this.#counters = counters;
    this.#buckets = buckets;
    this.#applySettings = { ...settings, digest: context.digest };
    this.#rules = rulesOf(this.#applySettings, context);
    const preview = <Result>(work: (turn: Turn) => Result) => this.preview(work);
    this.#validation = new Validation(context, { preview, security: () => this.security() }, designs);
    this.#writer = new Writer({
      tenant: () => `database:${this.name}`,
      begin: () => this.#begin(),
      commit: (result, options) => this.#commit(result, options),
    });
    const applySettings = () => this.#rules;
    const submit = <Result>(work: (turn: Turn) => Result) => this.submit(work);
    this.inTurn = { keys: context.keys, store: context.store, settings: applySettings };
    const host = { submit, settings: applySettings, counters: () => this.#counters.leaderless };
    const leaderless = context.leaderless && tree && { ...context.leaderless, tree };
    this.leaderless = leaderless && new LeaderlessPart(this.#context, leaderless, host);
    const { keys, store } = context;
    const local = new LocalWrites({
      keys,
      store,
      settings: applySettings,
      blobs: () => this.blobs,
      submit: (work) => this.submitPastGate(work),
    });
    this.#writes = context.routeWrites?.(this, local) ?? local;
  }

  // --- documents

  read(id: string, options: ReadOptions = {}): ReadOutcome {
    this.#mustExist();
    return readDocument(this.#context, id, options);
  }

  /** The marks of a revision, for other replicas; see {@link keepsMarks}. */
  marksOf({ id, revision }: Pick<DocumentRevision, 'id' | 'revision'>): string | undefined {
    return marksOf(this.#context, id, revision);
  }

  countRevisions(id: string): number {
    this.#mustExist();
    return countRevisions(this.#context, id);
  }

  /** The document in the form for devices. @param generations the length of its history; all of it by default */
  readSynced(id: string, generations?: number): SyncedDocument {
    this.#mustExist();
    return readSynced(this.#context, id, generations);
  }

  /**
   * `open_revs`: every leaf of the tree that CouchDB's clients see, or the named revisions. An unknown document has no
   * leaves, and each of its named revisions is missing.
   */
  readOpenRevisions(
    id: string,
    wanted: 'all' | readonly string[],
    options: OpenOptions = {},
  ): OpenRevision[] {
    return [...this.openRevisions(id, wanted, options)];
  }

  /** Like {@link readOpenRevisions}, but reads one revision at a time. */
  openRevisions(
    id: string,
    wanted: 'all' | readonly string[],
    options: OpenOptions = {},
  ): Iterable<OpenRevision> {
    this.#mustExist();
    return openRevisions(this.#context, id, wanted, options);
  }

  /**
   * Resolves when all acknowledged writes to the document can be read, which may be a moment after the acknowledgement.
   * Callers that decide on a write by what they read must wait for it. Undefined when there is nothing to wait for.
   */
  readable(id: string): Promise<void> | undefined {
    return this.#writes.readable?.(id);
  }

  /** The given revisions that are not here. Documents that lack none are left out. */
  revisionsDifference(
    wanted: ReadonlyMap<string, readonly string[]>,
    options?: DifferenceOptions,
  ): Map<string, RevisionDifference> {
    this.#mustExist();
    return revisionsDifference(this.#context, wanted, (id) => this.leaderless?.grave(id), options);
  }

  /**
   * Resolves once the edits are durable, with outcomes in their order. Rejects only when no edit was accepted, or when
   * the outcome is unknown.
   */
  edit(edits: readonly DocumentEdit[], options: WriteOptions = {}): Promise<EditOutcome[]> {
    if (this.#writes.decidesHere?.() === false) return this.#writes.edit(edits, options);
    return this.gate.pass(() => this.#edit(edits, options));
  }

  #edit(edits: readonly DocumentEdit[], options: WriteOptions): Promise<EditOutcome[]> {
    if (edits.length !== 1 || this.hasValidation) return this.#editJudged(edits, options);
    // Nearly every single edit needs neither a function nor a thread, and its turn tells if it does.
    return this.#withinSize(edits, options, (fitting) => this.#writes.edit(fitting, options)).then(
      (outcomes) => (isUnjudged(outcomes[0]!) ? this.#editJudged(edits, options) : outcomes),
    );
  }

  #editJudged(edits: readonly DocumentEdit[], options: WriteOptions): Promise<EditOutcome[]> {
    const states = new TextStates(this.name);
    return this.#validation.write(withStates(edits, states), {
      propose: (turn, edit) => proposedByEdit(turn, edit, this.#applySettings),
      write: (judged) => this.#withinSize(judged, options, (fitting) => this.#writes.edit(fitting, options)),
      settled: (ids) =>
        states.areWanted
          ? states.prepare(ids).then(() => this.#writes.settled?.(ids))
          : this.#writes.settled?.(ids),
    });
  }

  /** Makes all edits or none, and returns their revisions. @throws TercetError `conflict`, `forbidden`, ... */
  transact(transaction: Transaction, options: WriteOptions = {}): Promise<readonly Revision[]> {
    return this.gate.pass(() => this.#transact(transaction, options));
  }

  async #transact(transaction: Transaction, options: WriteOptions): Promise<readonly Revision[]> {
    const transact = this.#writes.transact?.bind(this.#writes);
    if (transact === undefined) throw failure('bad_request', 'A transaction needs a single-leader database.');
    const states = new TextStates(this.name);
    const [edits, reads] = [[...withStates(transaction.edits, states)], transaction.reads];
    // One round is enough, unless a design document changes in between, or a text needs its state.
    for (let isAgain = false; ; isAgain = true) {
      if (isAgain || this.hasValidation) await this.#writes.settled?.(edits.map(({ id }) => id));
      const { judged, refusal } = await this.#validation.judgeAll(edits, (turn, edit) =>
        proposedByEdit(turn, edit, this.#applySettings),
      );
      const write = () => transact({ edits: judged, reads }, options);
      options.room?.unreserve();
      const outcome = await (this.#sizeFor(edits[0]?.author)?.all(judged, write) ?? write());
      // Without the states, a transaction cannot tell whether it was made before.
      if (outcome.kind !== 'written' && states.areWanted) {
        await states.prepare(edits.map(({ id }) => id));
        continue;
      }
      if (outcome.kind === 'failed') throw outcome.error;
      if (outcome.kind !== 'unjudged') return outcome.revisions;
      // A conflict goes before a refusal, because the client may write something else once it has read again.
      if (refusal !== undefined) throw refusal;
    }
  }

  /** Whether functions of design documents decide on writes. */
  get hasValidation(): boolean {
    return this.#validation.functions !== undefined;
  }

  /** The ids of the design documents that have such a function. */
  get validatingDesigns(): readonly string[] {
    return this.#validation.designIds;
  }

  /** The error with which functions of design documents would refuse this edit now. The edit is not made. */
  async refusalOf(edit: DocumentEdit): Promise<TercetError | undefined> {
    const states = new TextStates(this.name);
    for (;;) {
      const { refusal } = await this.#validation.judgeAll<DocumentEdit>(
        [{ ...edit, states }],
        (turn, proposed) => proposedByEdit(turn, proposed, this.#applySettings),
      );
      if (!states.areWanted) return refusal ?? states.refusal;
      await states.prepare([edit.id]);
    }
  }

  /** `new_edits: false`: joins revisions that were made elsewhere. Returns only the failures. */
  async insert(revisions: readonly ReplicatedRevision[], options: WriteOptions = {}): Promise<EditOutcome[]> {
    const outcomes = await this.#throughGate(options, () =>
      this.#validation.write(revisions, {
        propose: proposedByReplication,
        write: (judged) =>
          this.#withinSize(judged, options, (fitting) => this.#writes.insert(fitting, options)),
        settled: (ids) => this.#writes.settled?.(ids),
      }),
    );
    return outcomes.filter((outcome) => outcome.kind === 'failed');
  }

  #throughGate<Result>({ isGathered }: WriteOptions, write: () => Promise<Result>): Promise<Result> {
    return isGathered === true ? write() : this.gate.pass(write);
  }

  /** Removes leaves for good, as if they had never existed. Other revisions in the request are ignored. */
  async purge(
    request: ReadonlyMap<string, readonly string[]>,
    options: WriteOptions = {},
  ): Promise<{ readonly purged: PurgeOutcome; readonly purgeSequence: string }> {
    const purged = await this.gate.pass(() => this.#writes.purge(request, options));
    return { purged, purgeSequence: this.#token(this.#counters.purgeSequence) };
  }

  /** The recorded purges, oldest first. */
  purgeRecords(): AsyncIterable<readonly PurgeRecord[]> {
    this.#mustExist();
    return purgeRecords(this.#context);
  }

  // --- lists

  /** Documents in chunks, from one snapshot. */
  allDocuments(query: AllDocumentsQuery): AsyncIterable<readonly AllDocumentsRow[]> {
    this.#mustExist();
    return allDocuments(this.#context, query);
  }

  /** Rows in the order of the ids; undefined for a document that never existed. */
  allDocumentsByIds(
    ids: readonly string[],
    options: {
      readonly includeDocuments?: boolean;
      readonly conflicts?: boolean;
      readonly showsLost?: boolean;
    } = {},
  ): (AllDocumentsRow | undefined)[] {
    this.#mustExist();
    return allDocumentsByIds(this.#context, ids, options);
  }

  /** @throws TercetError bad_request for a `since` that is no token */
  changes(query: ChangesQuery): AsyncIterable<ChangesBatch> {
    this.#mustExist();
    const { digest, keys, store } = this.#context;
    const context = {
      digest,
      keys,
      store,
      position: () => this.#position(),
      uncounted: () => this.#uncounted(),
      positionAt: (place: number) => this.#positionAt(place),
      buckets: this.#buckets,
      otherFeeds: this.#otherFeeds,
      commits: this.#commits,
    };
    const continued = (named: readonly Position[]) => this.#continued(named);
    return changes(context, query, startOf(query.since, this.#position(), this.#chapters.all, continued));
  }

  /** The token of the newest committed change. */
  currentSequence(): string {
    const position = this.#position();
    return formatPosition(position, this.#otherFeeds?.seenAt(position.place));
  }

  /** The token of a place in this feed, such as that of an index. */
  sequenceAt(place: number): string {
    return formatPosition(this.#positionAt(place));
  }

  /**
   * The place up to which a reader with this token has read this feed; undefined when the token names only other feeds.
   */
  readThrough(sequence: string): number | undefined {
    const named = this.#continued(namedPositions(parsePosition(sequence)));
    if (!named.some(({ incarnation }) => incarnation === this.incarnation)) return undefined;
    return resumeFrom(named, this.#position(), this.#chapters.all);
  }

  /** Whether the reader of a former feed would miss a deletion, because this replica has forgotten it. */
  hasForgottenAfter(sequence: string): boolean {
    const [position] = namedPositions(parsePosition(sequence));
    const place = position && presentPlace(this.#past.feeds, position);
    return place !== undefined && place < readVanished(this.#context).forgottenPlace;
  }

  /** Leaves out the places that were given again, and adds those here at which the readers of former feeds go on. */
  #continued(told: readonly Position[]): readonly Position[] {
    const { incarnation } = this;
    const named = told.filter((position) => !this.#hasRewritten(position));
    const former = named.filter((position) => position.incarnation !== incarnation);
    const places = former.flatMap((position) => presentPlace(this.#past.feeds, position) ?? []);
    return [...named, ...places.map((place) => ({ incarnation, place }))];
  }

  /** This feed has the places of its former bases, and their chapters too. */
  #hasRewritten(position: Position): boolean {
    const isBase = ({ end, incarnation }: FormerFeed) =>
      end !== undefined && incarnation === position.incarnation;
    const hasPlaces = position.incarnation === this.incarnation || this.#past.feeds.some(isBase);
    return hasPlaces && this.#logChapters.hasRewritten(position);
  }

  get #logChapters(): LogChapters {
    this.#knownLogChapters ??= LogChapters.read(this.#context, this.#counters.logChapter);
    return this.#knownLogChapters;
  }

  get #past(): FeedPast {
    this.#knownPast ??= readPast(this.#context);
    return this.#knownPast;
  }

  /** The incarnation under which this feed began. Switches of the strategy keep it, and so the indexes. */
  get firstIncarnation(): string {
    return this.#past.first ?? this.incarnation;
  }

  /** The feed that this one continues since the last switch, with the same changes at the same places. */
  get baseFeed(): FormerFeed | undefined {
    return this.#past.feeds[0];
  }

  /** The chapters that tokens name. */
  get chapters(): readonly Chapter[] {
    return this.#chapters.all;
  }

  /** Stands for everything that can be read now. */
  visit(): Visit {
    return this.#chapters.visit(this.incarnation, this.visibleMark().through);
  }

  /** Whether the data of a visit to this feed may be missing, because the replica lags behind or was put back from a copy. */
  mayLack(visit: Visit): boolean {
    return visit.place > this.visibleMark().through || this.#chapters.hasRewritten(visit);
  }

  /**
   * Records that everything up to this sequence of another replica's feed is durable here. The own place is read within
   * a turn, because writes can be read a moment before they are counted.
   * @param entry the entry of the other region's log that the sequence includes
   */
  async hasCaughtUpWith(sequence: string, entry = 0): Promise<void> {
    const feeds = this.#otherFeeds;
    const named = namedPositions(parsePosition(sequence));
    if (named[0] !== undefined && (feeds === undefined || entry > 0)) {
      this.#copied ??= new Map();
      this.#copied.set(named[0].incarnation, { ...named[0], entry });
    }
    if (feeds === undefined) return;
    const others = named.filter(({ incarnation }) => incarnation !== this.incarnation);
    await this.submitPastGate(() => {
      for (const position of others) feeds.note(this.#counters.lastSequence, position);
    });
  }

  /** Whether the data of a mark is known to be here. In a region, only the leader knows that of other feeds. */
  hasReached({ chapter, feed, kind, through }: FeedMark): boolean {
    const isFormer = feed !== this.incarnation && kind === 'place';
    if (isFormer && feedWith(this.#past.feeds, { incarnation: feed, place: through, chapter })) return true;
    if (chapter !== undefined) {
      const position = { incarnation: feed, place: through, chapter };
      if (feed === this.incarnation) return isWithin(this.#chapters.all, position, this.place);
      const copied = this.#copied?.get(feed);
      return this.#otherFeeds?.includes(position) ?? (copied?.chapter === chapter && through <= copied.place);
    }
    if (feed === this.incarnation) return through <= (kind === 'place' ? this.place : (this.lastEntry ?? 0));
    const noted = kind === 'place' ? this.#otherFeeds?.reachedIn(feed) : undefined;
    return through <= (noted ?? this.#copied?.get(feed)?.[kind] ?? 0);
  }

  /** The mark of everything that can be read now. Writes can be read a moment before they are counted. */
  visibleMark(): FeedMark {
    return { kind: 'place', feed: this.incarnation, through: this.#uncounted()?.place ?? this.place };
  }

  #uncounted(): ComingCommit | undefined {
    return this.#coming && mayShowPlace(this.#context, this.#coming.place) ? this.#coming : undefined;
  }

  mayHaveChangedSince(id: string, place: number): boolean {
    return (this.#coming?.place ?? this.place) > place && mayShowChange(this.#context, id, place);
  }

  /** The last entry of a log that has changed this replica. */
  get lastEntry(): number | undefined {
    return this.#counters.lastEntry;
  }

  /**
   * A snapshot for reading the whole database. First call and await {@link holdCompaction}; compaction then waits until
   * the snapshot is closed.
   * @param release the function that `holdCompaction` returned
   */
  snapshot(release: () => void, onLost?: (error: TercetError) => void): DatabaseSnapshot {
    this.#mustExist();
    return snapshotOf(this.#context, release, onLost);
  }

  // --- local documents

  readLocal(id: string): LocalDocument | undefined {
    this.#mustExist();
    return readLocal(this.#context, id);
  }

  /** @throws TercetError conflict when `base` is not the current revision */
  async writeLocal(
    id: string,
    base: string | undefined,
    body: Uint8Array,
    options: WriteOptions = {},
  ): Promise<{ readonly revision: string }> {
    return { revision: await this.gate.pass(() => this.#writes.writeLocal({ id, base, body }, options)) };
  }

  /** @throws TercetError not_found, conflict */
  async deleteLocal(id: string, base: string | undefined, options: WriteOptions = {}): Promise<void> {
    await this.gate.pass(() => this.#writes.writeLocal({ id, base, body: undefined }, options));
  }

  /**
   * Writes a local document, or deletes it when there is no body, whatever the current revision is. The new revision is
   * later than the current one and than `named`. @throws TercetError not_found when there is nothing to delete
   */
  replaceLocal(
    {
      id,
      named,
      body,
    }: { readonly id: string; readonly named: string | undefined; readonly body: Uint8Array | undefined },
    options: WriteOptions = {},
  ): Promise<string> {
    const write = () => this.#writes.writeLocal({ id, base: named, replaces: 'anything', body }, options);
    const change = { id, body, isOfReader: options.isOfReader === true };
    return this.#throughGate(options, () => this.#sizeFor(options.author)?.local(change, write) ?? write());
  }

  localDocuments(query: LocalDocumentsQuery): AsyncIterable<readonly LocalDocument[]> {
    this.#mustExist();
    return localDocuments(this.#context, query);
  }

  // --- attachments

  /** Streams a content in. Equal contents are stored once. @throws TercetError too_large above `bytesMax` */
  storeBlob(content: BlobContent, bytesMax: number, options: WriteOptions = {}): Promise<BlobReference> {
    this.#mustExist();
    return this.#writes.storeBlob(content, bytesMax, options);
  }

  /** Streams a content out, from byte `start` up to but not including `end`. */
  readBlob(
    blob: string,
    range?: { readonly start: number; readonly end: number },
  ): AsyncIterable<Uint8Array> {
    this.#mustExist();
    return this.blobs.read(blob, range);
  }

  // --- size

  /** The size within which users have to keep the database. Undefined: there is none. */
  get bytesMax(): number | undefined {
    return this.#context.sizes?.bytesMax(this.name);
  }

  /** Room for the contents of a user's request. Undefined: there is no size, or another node decides on writes. */
  room(): Room | undefined {
    return this.#writes.decidesHere?.() === false ? undefined : this.#sizeLimit()?.room();
  }

  /** See SizeLimit.indexBytesMax. Undefined: indexes may have any size. */
  indexBytesMax(options: { readonly isAnew: boolean }): Promise<number> | undefined {
    return this.#sizeLimit()?.indexBytesMax(options);
  }

  /** The writes of one call have one author. */
  #withinSize<Write extends DocumentEdit | ReplicatedRevision>(
    writes: readonly Write[],
    { room }: WriteOptions,
    write: (fitting: readonly Write[]) => Promise<EditOutcome[]>,
  ): Promise<EditOutcome[]> {
    room?.unreserve();
    return this.#sizeFor(writes[0]?.author)?.some(writes, write) ?? write(writes);
  }

  #sizeFor(author: Author | undefined): SizeLimit | undefined {
    return author === undefined || author.isAdmin ? undefined : this.#sizeLimit();
  }

  /** A size that was taken away may come back, so its count goes on. */
  #noteStored(bytes: () => number): void {
    if (this.#gone === undefined) (this.#size ?? this.#sizeLimit())?.stored(bytes());
  }

  #sizeLimit(): SizeLimit | undefined {
    if (this.bytesMax === undefined) return undefined;
    this.#size ??= new SizeLimit(this.#context, {
      database: this,
      settled: (ids) => this.#writes.settled?.(ids),
      compact: () => {
        if (this.#gone === undefined) this.compact();
        return this.#compaction;
      },
    });
    return this.#size;
  }

  // --- settings and upkeep

  async info(): Promise<DatabaseInfo> {
    this.#mustExist();
    const fileBytes = await this.#context.store.approximateBytes(this.#context.range);
    const { bodyBytes, supersededBytes } = this.#counters;
    const externalBytes = bodyBytes + (await this.blobs.totalBytes());
    // Assumes that superseded bodies compress as well as current ones.
    const activeShare = externalBytes / Math.max(1, externalBytes + supersededBytes);
    return {
      name: this.name,
      documentCount: this.#counters.documents,
      deletedDocumentCount: this.#counters.tombstones,
      openConflicts: this.openConflicts(),
      updateSequence: this.currentSequence(),
      purgeSequence: this.#token(this.#counters.purgeSequence),
      incarnation: this.incarnation,
      compactRunning: this.#compaction !== undefined,
      fileBytes,
      activeBytes: supersededBytes === 0 ? fileBytes : Math.round(fileBytes * activeShare),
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

  /** The place of an index that lacks nothing. */
  indexedNow(): IndexedPlace {
    this.#mustExist();
    return indexedNow(this.#indexFeedContext());
  }

  /** Whether an index at this place lacks nothing. */
  hasAll(indexed: IndexedPlace | undefined): boolean {
    const seen = indexed && this.#inPresentFeed(indexed);
    const context = this.#indexFeedContext();
    return (
      seen !== undefined &&
      isWithin(context.chapters, seen, this.place) &&
      hasReached(seen, indexedNow(context))
    );
  }

  /** The changes that an index lacks. @param seen the place of the index; undefined when it is empty */
  indexFeed(seen: IndexedPlace | undefined): IndexFeed {
    this.#mustExist();
    return indexFeed(this.#indexFeedContext(), seen && this.#inPresentFeed(seen));
  }

  /** An index may have been updated last in a chapter of a former base. */
  #inPresentFeed(seen: IndexedPlace): IndexedPlace {
    const isOfBase = ({ chapters, end }: FormerFeed) => end !== undefined && isWithin(chapters, seen, end);
    return this.#past.feeds.some(isOfBase) ? { ...seen, chapter: undefined } : seen;
  }

  #indexFeedContext() {
    return { ...this.#context, chapters: this.#chapters.all, place: this.place };
  }

  /** The number of documents that have changed since a place of the feed. */
  changesAfter(place: number): Promise<number> {
    this.#mustExist();
    const context = { ...this.#context, position: () => this.#position(), buckets: this.#buckets };
    return pendingAfter(context, place);
  }

  /** The number of purges so far, also of those whose records are gone. */
  purgeCount(): number {
    return this.#counters.purgeSequence;
  }

  tombstoneCount(): number {
    return this.#counters.tombstones;
  }

  documentCount(): number {
    return this.#counters.documents;
  }

  /**
   * The number of documents with several leaves that are not deleted; undefined while a database of an earlier build is
   * being counted.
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
  conflicts(query: ConflictsQuery): Promise<ConflictsPage> {
    this.#mustExist();
    if (!this.hasConflictList) throw notListedYet();
    return listConflicts(this.#context, query);
  }

  /** Undefined when the document does not exist or is deleted. */
  explainConflict(id: string): ExplainedConflict | undefined {
    this.#mustExist();
    return explainConflict(this.#context, id);
  }

  /** As {@link explainConflict}, without holding up the main thread. */
  showConflict(id: string, tenant: Tenant): Promise<ShownConflict | undefined> {
    this.#mustExist();
    return showConflict(this.#context, id, tenant);
  }

  history(id: string, limit: number): History | undefined {
    this.#mustExist();
    return readHistory(this.#context, id, limit);
  }

  security(): SecurityObject {
    // A switch keeps the rights, and a request may need them before it waits for the successor.
    if (!isSwitched(this.#gone)) this.#mustExist();
    return this.#applySettings.security;
  }

  async setSecurity(security: SecurityObject): Promise<void> {
    await this.#changeSettings({ security });
  }

  /** Whether the database went on without its earlier documents, because all copies were lost. A switch copies this note too. */
  get hasLostData(): boolean {
    return this.#hasLostData;
  }

  /** Resolves once the note is durable. It stays until the database is deleted. */
  async noteLostData(): Promise<void> {
    const key = this.#context.keys.single(keyKinds.lostData);
    await this.submit((turn) => turn.add({ kind: 'put', key, value: new Uint8Array(0) }));
    this.#hasLostData = true;
  }

  #changeSettings(change: Partial<DatabaseSettings>): Promise<void> {
    return this.gate.pass(() => this.#writes.changeSettings(change));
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

  /** The rule for conflicts. A leaderless database has its rule among the settings of its quorums. */
  resolver(): ConflictResolver {
    return resolverIn(this.#applySettings);
  }

  /** Whether a rule merges the conflicts, so that revisions have marks; see storage/stored-marks.ts. */
  get keepsMarks(): boolean {
    return this.#conflictRules.needsFieldVersions || this.#counters.hasMarks === true;
  }

  /** Whether a rule settles the conflicts. */
  get hasRule(): boolean {
    return this.#conflictRules.chosen?.forgetsBranches === true;
  }

  async setResolver(resolver: ConflictResolver): Promise<void> {
    await this.#changeSettings(settingsFor(resolver));
  }

  /** Resolves when the rule has been applied to all conflicts that existed at the call. */
  async conflictsSettled(): Promise<void> {
    await this.#resolver?.idle();
  }

  /** Makes every replica compact, each after all earlier writes. */
  async compactAll(): Promise<void> {
    await this.#changeSettings({ compactions: (this.#applySettings.compactions ?? 0) + 1 });
  }

  /**
   * Compacts this replica. When `info().compactRunning` is false again, everything written before the call is compacted.
   * If a compaction is running, another one follows it.
   */
  compact(): void {
    this.#mustExist();
    if (this.#isCompactionAsked) return;
    this.#isCompactionAsked = true;
    this.#compactWhenFree();
  }

  #compactWhenFree(): void {
    this.#context.holds.whenFree(this.#context.keys.number, () => {
      if (this.#isCompactionAsked && this.#gone === undefined) this.#compaction ??= this.#compact();
    });
  }

  async #compact(): Promise<void> {
    const { holds, keys } = this.#context;
    while (this.#isCompactionAsked && !holds.isHeld(keys.number) && this.#gone === undefined) {
      this.#isCompactionAsked = false;
      const context = {
        ...this.#context,
        writer: this.#writer,
        blobs: this.blobs,
        settings: () => this.#applySettings,
        stopped: () => this.#gone !== undefined,
      };
      await compactDatabase(context).catch((cause) => this.#context.onBackgroundFailure('compaction', cause));
    }
    // This must happen before anything else runs, so that the next request starts a new compaction.
    this.#compaction = undefined;
    this.#compactWhenFree();
  }

  /**
   * Resolves when no compaction is running. Until the returned function is called, no compaction begins, and the records stay on the
   * disk even if the database is replaced or deleted.
   */
  async holdCompaction(): Promise<() => void> {
    this.#mustExist();
    const release = this.#context.holds.hold(this.#context.keys.number);
    await this.#compaction;
    return release;
  }

  /** Resolves when all writes that were accepted before are durable. */
  async ensureFullCommit(): Promise<void> {
    await this.#writes.flush();
  }

  get isRetired(): boolean {
    return this.#gone !== undefined;
  }

  /**
   * Ends feeds and refuses further use. Resolves when no work of this database is left.
   * @param reason the error for later calls; default: the database does not exist
   */
  async retire(reason?: TercetError): Promise<void> {
    this.#gone ??= reason ?? noDatabase();
    const settling = this.#resolver?.close();
    this.#commits.end(this.#gone);
    this.gate.end(this.#gone);
    const uploads = this.#blobs?.retire(this.#gone);
    // An upload ends with its next bytes. All writes of a switching database would wait for a client that sends none.
    if (!isSwitched(this.#gone)) await uploads;
    await settling;
    await this.#writer.idle();
    await this.#size?.idle();
    await this.#compaction;
  }

  // --- for strategies

  /** Runs work in one of the next turns. Resolves with its result once that is durable. */
  submit<Result>(work: (turn: Turn) => Result, options?: CommitOptions): Promise<Result> {
    if (!this.gate.isSealed) return this.submitPastGate(work, options);
    return this.gate.opened().then(() => this.submit(work, options));
  }

  /** Like {@link submit}, for work that a switch waits for: entries of a log, and writes that have passed the gate. */
  async submitPastGate<Result>(work: (turn: Turn) => Result, options?: CommitOptions): Promise<Result> {
    if (this.#gone !== undefined) throw this.#gone;
    return this.#writer.submit(work, options);
  }

  /** Runs work in a turn that is thrown away, to find out what these writes would do now. */
  preview<Result>(work: (turn: Turn) => Result): Result {
    this.#mustExist();
    return work(this.#begin());
  }

  /** The contents of attachments, for installing chunks that another replica cut. */
  get blobs(): Blobs {
    if (this.#blobs === undefined) {
      this.#blobs = new Blobs({ ...this.#context, onStored: (bytes) => this.#noteStored(() => bytes) });
      if (this.#gone !== undefined) void this.#blobs.retire(this.#gone);
    }
    return this.#blobs;
  }

  /** Repairs data that the disk lost. */
  get mending(): Mending {
    this.#mending ??= new Mending(this.#context, {
      submit: (work) => this.submit(work),
      settings: this.inTurn.settings,
      blobs: this.blobs,
      buckets: this.#buckets,
      counters: () => this.#counters,
      sums: () => this.leaderless?.tree.copyOfSums(),
    });
    return this.#mending;
  }

  applySettings(): ApplySettings & DatabaseSettings {
    return this.#rules;
  }

  // --- inside

  #begin(): Turn {
    const { digest, keys, store } = this.#context;
    const bucketCount = (bucket: number) => this.#buckets.get(bucket) ?? 0;
    const willNameBlob = (blob: string) => this.blobs.willBeNamed(blob);
    const counters = this.#counters;
    const leaderless = this.leaderless?.begin(counters.leaderless);
    const lost = this.#mending?.lost ?? noneLost;
    const stamping = this.#conflictRules.needsStamps ? this.#stamping : undefined;
    const validation = this.#validation.functions;
    return new Turn({
      store,
      keys,
      digest,
      counters,
      bucketCount,
      willNameBlob,
      leaderless,
      stamping,
      keepsMarks: this.keepsMarks,
      forgetsBranches: this.hasRule && this.#context.isLogged !== true,
      lost,
      validation,
      conflictRules: this.#conflictRules,
    });
  }

  async #commit(result: TurnResult, options: CommitOptions): Promise<void> {
    if (result.operations.length === 0) return;
    await this.#commitNews(result, options);
    this.#backgroundResolver()?.update(result);
  }

  /** Applies the rule for conflicts in the background, if there is one. */
  settleConflicts(): void {
    this.#backgroundResolver()?.update();
  }

  #backgroundResolver(): BackgroundResolver | undefined {
    if (this.#gone !== undefined || this.#conflictRules.chosen === undefined) return this.#resolver;
    this.#resolver ??= new BackgroundResolver(this.#context, this, this.#conflictRules, this.#writes);
    return this.#resolver;
  }

  async #commitNews(result: TurnResult, options: CommitOptions): Promise<void> {
    const { lastSequence } = this.#counters;
    const changed = result.counters.lastSequence !== lastSequence;
    const chapter = changed ? this.#chapters.next(lastSequence) : undefined;
    const operations = chapter ? [...result.operations, chapter.operation] : result.operations;
    const stored = this.#context.store.commit(operations, options);
    if (changed) this.#coming = { place: result.counters.lastSequence, stored };
    try {
      await stored;
    } finally {
      this.#coming = undefined;
    }
    if (result.settings !== undefined) this.#adopt(decodeSettings(result.settings));
    chapter?.begin();
    this.#noteNewDocuments(result.counters);
    if (result.counters.logChapter !== this.#counters.logChapter) this.#knownLogChapters = undefined;
    this.#counters = result.counters;
    if (result.designs.length > 0) this.#designChanges += 1;
    this.#validation.designsChanged(result.designs);
    if (result.sums !== undefined) this.leaderless?.tree.adopt(result.sums);
    for (const [bucket, count] of result.buckets) this.#buckets.set(bucket, count);
    this.#noteStored(() => bytesPut(operations));
    if (!changed) return this.#context.onCommit(false);
    if (this.#compaction === undefined && this.#gone === undefined && isCompactionDue(this.#counters)) {
      this.compact();
    }
    this.#commits.committed();
    this.#context.onCommit(true);
  }

  /** Tells the store of a database that grows, once the new documents are worth a scan of all. */
  #noteNewDocuments({ bodyBytes, documents, tombstones }: Counters): void {
    const heads = documents + tombstones;
    this.#newDocuments += heads - this.#counters.documents - this.#counters.tombstones;
    const scanCost = heads + bodyBytes / scannedBytesPerDocument;
    if (this.#newDocuments < Math.max(newDocumentsMin, scanCost / scannedPerNewDocument)) return;
    this.#newDocuments = 0;
    this.#context.store.expectNewKeys?.(this.#context.keys.range(keyKinds.head), heads);
  }

  #adopt(settings: DatabaseSettings): void {
    const { compactions } = this.#applySettings;
    this.#applySettings = { ...settings, digest: this.#context.digest };
    this.#rules = rulesOf(this.#applySettings, this.#context);
    if (settings.compactions !== compactions && this.#gone === undefined && !this.isLacking) this.compact();
  }

  #position(): Position {
    return this.#positionAt(this.#counters.lastSequence);
  }

  #positionAt(place: number): Position {
    const { incarnation } = this;
    return this.#context.isLogged === true
      ? { incarnation, place, logChapter: this.#logChapters.at(place) }
      : { incarnation, place, chapter: chapterAt(this.#chapters.all, place) };
  }

  #token(place: number): string {
    return formatPosition({ incarnation: this.incarnation, place });
  }

  #mustExist(): void {
    if (this.#gone !== undefined) throw this.#gone;
    if (this.isLacking) throw notFetchedYet(this.name);
  }
}

/**
 * The replicas of a region get settings by the log of the cluster, and writes by their own. With another length of histories one
 * replica would know a revision that is news to another, and they would count apart. So a write in the region's log names any other
 * limit than the default.
 */
function rulesOf(
  settings: ApplySettings & DatabaseSettings,
  { isOfRegion }: Pick<DatabaseContext, 'isOfRegion'>,
): ApplySettings & DatabaseSettings {
  return isOfRegion === true ? { ...settings, revisionsLimit: limits.revisionsLimitDefault } : settings;
}

/** The parts that a database keeps in memory from the start. */
interface OpenedState {
  readonly counters: Counters;
  readonly settings: DatabaseSettings;
  readonly buckets: Map<number, number>;
  readonly tree: HashTree | undefined;
  readonly designs: readonly DesignText[];
}

/**
 * Reads the parts that a database needs in memory: its settings and counters, the pending index, and the sums of a
 * leaderless database. When the disk lost one of them, a database that is written by a log must be fetched again as a
 * whole. It refuses use until then.
 */
export async function openDatabase(context: DatabaseContext): Promise<Database> {
  try {
    return await openStored(context);
  } catch (error) {
    if (context.isLogged !== true || !isLost(error)) throw error;
    const settings = decodeSettings(undefined);
    const database = new Database(context, {
      counters: NO_COUNTS,
      settings,
      buckets: new Map(),
      tree: undefined,
      designs: [],
    });
    await database.retire(lostDatabase(context.name));
    return database;
  }
}

async function openStored(context: DatabaseContext): Promise<Database> {
  const settings = decodeSettings(context.store.get(context.keys.single(keyKinds.settings)));
  const noted = countersIn(context);
  const counters =
    noted === 'lost'
      ? await countersAnew(context)
      : countersAfterSwitch(noted, context.leaderless !== undefined);
  const tree = context.leaderless && (await openHashTree(context, counters.leaderless?.deltas));
  const buckets = await readBuckets(context, counters.lastSequence);
  const designs = counters.lastSequence === 0 ? [] : await readDesigns(context);
  const database = new Database(context, { counters, settings, buckets, tree, designs });
  if (context.isCopy === true || database.isLacking) return database;
  if (noted === 'lost') await database.mending.look();
  database.settleConflicts();
  if (isCompactionOwed(context, database.applySettings())) database.compact();
  return database;
}

/**
 * @throws TercetError `damaged_data` for a database that is written by a log, because only the leader knows its counters
 */
function countersIn({ isLogged, keys, store }: DatabaseContext): Counters | 'lost' {
  try {
    const bytes = store.get(keys.single(keyKinds.counters));
    return bytes === undefined ? NO_COUNTS : (JSON.parse(Buffer.from(bytes).toString()) as Counters);
  } catch (error) {
    if (isLogged === true || !isLost(error)) throw error;
    return 'lost';
  }
}

function notFetchedYet(name: string) {
  const reason = `This node took no part in the switch of ${JSON.stringify(name)}, and is fetching it. Ask another node.`;
  return failure('service_unavailable', reason, { retryAfterSeconds: 1 });
}

function lostDatabase(name: string) {
  return failure(
    'damaged_data',
    `The disk damaged records that the database ${JSON.stringify(name)} needs. The leader restores it; ` +
      'if there is no other node, restore it from a backup.',
  );
}
