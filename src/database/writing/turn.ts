/**
 * A turn: several waiting writes of one database, which are stored together as one atomic batch.
 *
 * Writes are checked one after the other against the committed state plus the changes that the turn already has. So two
 * edits of one document in one turn see each other. Only at the end do the changed documents get their sequences and
 * become operations. A document that is edited twice in a turn is stored once, in its latest state. Readers see nothing
 * of a turn before its batch is durable.
 */

import type { Digest, Revision } from '../../document/graph/revision.ts';
import { isInConflict } from '../../document/graph/revision-graph.ts';
import { mayHaveMoreLeaves, treeLeaves } from '../../document/graph/tree-projection.ts';
import {
  type Author,
  beforeAllStamps,
  laterStampTime,
  nextStampTime,
  type Stamp,
  type StampTime,
  stampedAuthor,
} from '../../document/stamp.ts';
import { isLost } from '../../store/changed-on-disk.ts';
import type { DatabaseKeys } from '../../store/keys.ts';
import { keyKinds, keyName } from '../../store/keys.ts';
import type { Operation, Store } from '../../store/store.ts';
import { conflictKey, listed } from '../conflicts/conflict-list.ts';
import type { ConflictPolicy, ConflictRules } from '../conflicts/conflict-policy.ts';
import { LogChapters } from '../feed/log-chapters.ts';
import { readVanished, withVanished } from '../feed/vanished.ts';
import { TurnGraves } from '../leaderless/graves.ts';
import type { LeaderlessCounters, LeaderlessResult, LeaderlessTurn } from '../leaderless/leaderless-turn.ts';
import type { JudgedWrite, ValidationFunctions } from '../model.ts';
import type { Correction } from '../repair/recount.ts';
import type { BodyRecord, Head } from '../storage/records.ts';
import {
  changeLeavesMax,
  decodeBody,
  decodeHead,
  decodeHeadSummary,
  encodeChange,
  putBody,
  putHead,
} from '../storage/records.ts';
import { readMarks } from '../storage/stored-marks.ts';
import { costOf } from './turn-cost.ts';

/** The number of sequences that share one entry of the pending index. */
export const BUCKET_SPAN = 256;

/** The counters of a database. They are one record, which every batch writes. */
export interface Counters {
  readonly lastSequence: number;
  readonly documents: number;
  readonly tombstones: number;
  readonly purgeSequence: number;
  /** The bytes of the winners' bodies. */
  readonly bodyBytes: number;
  /** The bytes of bodies that a newer revision has replaced since the last compaction. */
  readonly supersededBytes: number;
  /** The number of documents with more than one live leaf. It is right only when {@link areConflictsCounted} is true. */
  readonly openConflicts?: number | undefined;
  /** Absent in data of builds that did not count conflicts, until they are counted; see Mending.countMissing. */
  readonly areConflictsCounted?: boolean | undefined;
  /** Absent after a build has written that did not list conflicts, until they are listed again; see conflict-list.ts. */
  readonly areConflictsListed?: boolean | undefined;
  /** The last entry of a group's log that changed this database. Absent when no log writes the content. */
  readonly lastEntry?: number | undefined;
  /** The present chapter of a feed that a log writes; see log-chapters.ts. */
  readonly logChapter?: string | undefined;
  /** Absent in databases that were never leaderless. */
  readonly leaderless?: LeaderlessCounters | undefined;
  /** The time of the highest stamp made or seen, for a database that is neither leaderless nor written by a log. */
  readonly seen?: StampTime | undefined;
  /** Marks have arrived although the database has no rule that needs them: its devices merge by a rule of their own. */
  readonly hasMarks?: boolean | undefined;
}

export const NO_COUNTS: Counters = {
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

export interface TurnResult {
  readonly operations: readonly Operation[];
  readonly counters: Counters;
  /** The number of entries in each bucket that the turn changed. */
  readonly buckets: ReadonlyMap<number, number>;
  /** The settings record, when the turn writes it. */
  readonly settings: Uint8Array | undefined;
  /** Design documents that the turn changes. */
  readonly designs: readonly string[];
  /** The changed sums of the hash tree, in a leaderless database. */
  readonly sums?: LeaderlessResult['sums'] | undefined;
  /** See LeaderlessTurn. */
  readonly putOff?: ReadonlySet<string> | undefined;
  /** Whether a document has got an entry in one of the lists of conflict-list.ts. */
  readonly hasListed?: boolean | undefined;
}

export interface TurnContext {
  readonly store: Store;
  readonly keys: DatabaseKeys;
  readonly digest: Digest;
  readonly counters: Counters;
  readonly bucketCount: (bucket: number) => number;
  /** See Blobs.willBeNamed. */
  readonly willNameBlob: (blob: string) => boolean;
  /** Present in turns of leaderless databases. */
  readonly leaderless?: LeaderlessTurn | undefined;
  /** The node and the clock for new stamps. Absent in a database that makes none. */
  readonly stamping?: { readonly node: string; readonly nowMs: () => number } | undefined;
  /** See {@link Turn.keepsMarks}. */
  readonly keepsMarks?: boolean;
  /** See {@link Turn.forgetsBranches}. */
  readonly forgetsBranches?: boolean;
  /** Documents of which the disk lost the head or a leaf, by id. */
  readonly lost?: ReadonlyMap<string, LostDocument> | undefined;
  /** The functions of the committed design documents. Undefined when there are none. */
  readonly validation?: ValidationFunctions | undefined;
  /** See {@link Turn.policy}. */
  readonly conflictRules?: ConflictRules;
}

/** A document that the disk damaged; see mending.ts. */
export interface LostDocument {
  /** The revisions whose bodies have records of their own, when the head is lost. */
  readonly bodies: readonly Revision[];
  /** Whether no replica has the document. A revision that is joined then replaces it. */
  readonly isGivenUp: boolean;
}

export class Turn {
  /** The part of the turn that only leaderless databases have. */
  readonly leaderless: LeaderlessTurn | undefined;
  /** Present in a database that is leaderless, or has graves from such a time. */
  readonly graves: TurnGraves | undefined;
  readonly #context: TurnContext;
  /** The changed documents, in the order of their latest change; undefined for a purged one. */
  readonly #heads = new Map<string, Head | undefined>();
  /** The committed state of the documents that the turn has read. */
  readonly #committed = new Map<string, Head | undefined>();
  readonly #rewritten = new Set<string>();
  readonly #bodies = new Map<string, { key: Uint8Array; record: BodyRecord | undefined }>();
  readonly #operations: Operation[] = [];
  readonly #added = new Map<string, Operation>();
  readonly #designs = new Set<string>();
  #marks: Map<string, { key: Uint8Array; text: string | undefined }> | undefined;
  #hasMarks: true | undefined;
  #areFunctionsKnown = true;
  #hasListed = false;
  #lastSequence: number;
  #purgeSequence: number;
  #supersededBytes: number;
  #lastEntry: number | undefined;
  #logChapter: string | undefined;
  /** Undefined unless this turn has begun a chapter. */
  #logChapters: LogChapters | undefined;
  #seen: StampTime | undefined;
  #bytes = 0;
  #cost = 0;
  #dearestRead = 0;
  #mutations = 0;
  #correction: Correction | undefined;

  constructor(context: TurnContext) {
    this.#context = context;
    this.leaderless = context.leaderless;
    const graves = context.counters.leaderless?.graves ?? 0;
    this.graves = context.leaderless?.graves ?? (graves > 0 ? new TurnGraves(context, graves) : undefined);
    this.#lastSequence = context.counters.lastSequence;
    this.#purgeSequence = context.counters.purgeSequence;
    this.#supersededBytes = context.counters.supersededBytes;
    this.#lastEntry = context.counters.lastEntry;
    this.#logChapter = context.counters.logChapter;
    this.#seen = context.counters.seen;
  }

  /** The approximate size of the batch. The writer ends the turn when it grows too big. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * The work so far, with that of storing it; see turn-cost.ts. The largest graph is left out. Otherwise it would fill the turn,
   * and each write of a large document would read and store it again.
   */
  get cost(): number {
    return this.#cost - this.#dearestRead;
  }

  /** Counts work that reading and setting heads and bodies does not show. */
  spend(cost: number): void {
    this.#cost += cost;
  }

  /** The number of changes so far. It tells the writer whether failed work has changed anything. */
  get mutations(): number {
    return this.#mutations + (this.leaderless?.mutations ?? 0);
  }

  head(id: string): Head | undefined {
    if (this.#heads.has(id)) return this.#heads.get(id);
    if (!this.#committed.has(id)) {
      const record = this.#context.store.get(this.#context.keys.ofText(keyKinds.head, id));
      const head = record === undefined ? undefined : decodeHead(id, record);
      this.#committed.set(id, head);
      const graphCost = (head?.graph.nodes.length ?? 0) * costOf.revision;
      this.#cost += graphCost + costOfRecord(head) + Math.floor(id.length * costOf.idCharacter);
      this.#dearestRead = Math.max(this.#dearestRead, graphCost);
    }
    return this.#committed.get(id);
  }

  /** The winner of a document that is not deleted. This is cheaper than {@link head}, because it needs no graph. */
  liveWinner(id: string): Revision | undefined {
    const isRead = this.#heads.has(id) || this.#committed.has(id);
    const record = isRead ? undefined : this.#context.store.get(this.#context.keys.ofText(keyKinds.head, id));
    const head = isRead ? this.head(id) : record && decodeHeadSummary(record);
    return head?.deleted === false ? head.winner : undefined;
  }

  /** Like {@link head}, for joining a revision. A document that no replica has is removed first. */
  headToJoin(id: string): Head | undefined {
    if (this.#context.lost?.get(id)?.isGivenUp === true) this.replaceLost(id);
    return this.head(id);
  }

  /** Removes a lost document, so that other revisions can replace it. Returns whether it was lost. */
  replaceLost(id: string): boolean {
    const lost = this.#context.lost?.get(id);
    if (lost === undefined || !this.#isLost(id)) return false;
    this.#committed.set(id, undefined);
    for (const revision of lost.bodies) this.setBody(id, revision, undefined);
    this.add({ kind: 'delete', key: this.#context.keys.ofText(keyKinds.head, id) });
    return true;
  }

  /** The name of this node, in a database that several nodes write. */
  get node(): string | undefined {
    return this.#context.stamping?.node;
  }

  /** A stamp for a new revision, above all stamps that were made or seen here. Undefined when the database has no stamps. */
  newStamp({ deletes, isBringer = false, user }: Partial<Omit<Author, 'node'>> = {}): Stamp | undefined {
    if (this.leaderless !== undefined) {
      const stamp = this.leaderless.newStamp();
      if (deletes === undefined) return stamp;
      return { ...stamp, node: stampedAuthor({ node: stamp.node, user: undefined, isBringer, deletes }) };
    }
    const { stamping } = this.#context;
    if (stamping === undefined) return undefined;
    this.#seen = nextStampTime(this.#seen ?? beforeAllStamps, stamping.nowMs());
    const { counter, ms } = this.#seen;
    return { ms, counter, node: stampedAuthor({ node: stamping.node, user, isBringer, deletes }) };
  }

  seeStamp(stamp: Stamp): void {
    if (this.leaderless !== undefined) this.leaderless.see(stamp);
    else if (this.#context.stamping !== undefined)
      this.#seen = laterStampTime(this.#seen ?? beforeAllStamps, { ms: stamp.ms, counter: stamp.counter });
  }

  /** Whether the disk lost a part of the document. */
  isDamaged(id: string): boolean {
    return this.#context.lost?.has(id) === true;
  }

  #isLost(id: string): boolean {
    try {
      this.head(id);
      return false;
    } catch (error) {
      if (isLost(error)) return true;
      throw error;
    }
  }

  /** Corrects the counters and indexes. */
  correct(correction: Correction): void {
    this.#mutations += 1;
    this.#correction = correction;
    if (correction.leaderless !== undefined) this.leaderless?.correct(correction.leaderless);
  }

  /** Whether the content of an attachment is here. If so, no compaction deletes it before this turn is stored. */
  willNameBlob(blob: string): boolean {
    return this.#context.willNameBlob(blob);
  }

  /** The last sequence that was used. Each change of a document takes the next one. */
  get lastSequence(): number {
    return this.#lastSequence;
  }

  /** Whether the functions that are in force now have passed this write; see validation.ts. */
  isJudged({ author, id, passed }: JudgedWrite & { readonly id: string }): boolean {
    if (author === undefined || isDesignId(id)) return true;
    return passed === this.#context.validation && this.#areFunctionsKnown;
  }

  /** How this turn may resolve conflicts from now on. Undefined: they stay. */
  get policy(): ConflictPolicy | undefined {
    return this.#context.conflictRules?.inForce(this.#areFunctionsKnown);
  }

  /** Records that a design document is about to change, so the functions that will decide are not known yet. */
  expectOtherFunctions(): void {
    this.#areFunctionsKnown = false;
  }

  /** The body of a stored revision that is not the winner. */
  body(id: string, revision: Revision): BodyRecord | undefined {
    const key = this.#context.keys.body(id, revision);
    const pending = this.#bodies.get(bodyName(id, revision));
    if (pending !== undefined) return pending.record;
    const record = this.#context.store.get(key);
    const body = record === undefined ? undefined : decodeBody(record);
    this.#cost += costOfRecord(body);
    return body;
  }

  setBody(id: string, revision: Revision, record: BodyRecord | undefined): void {
    this.#mutations += 1;
    this.#bodies.set(bodyName(id, revision), { key: this.#context.keys.body(id, revision), record });
    this.#supersededBytes += record?.body.length ?? 0;
    this.#bytes += 64 + (record?.body.length ?? 0);
  }

  /** Whether the rule of the database merges, so that its revisions have marks; see stored-marks.ts. */
  get keepsMarks(): boolean {
    return this.#context.keepsMarks === true || this.#hasMarks === true;
  }

  /** Whether old branches are forgotten; see old-branches.ts. In a log each entry says this, so that all replicas do alike. */
  get forgetsBranches(): boolean {
    return this.#context.forgetsBranches === true;
  }

  marks(id: string, revision: Revision): string | undefined {
    const pending = this.#marks?.get(bodyName(id, revision));
    const text = pending === undefined ? readMarks(this.#context, id, revision) : pending.text;
    this.#cost += (text?.length ?? 0) * costOf.byte;
    return text;
  }

  setMarks(id: string, revision: Revision, text: string | undefined): void {
    this.#mutations += 1;
    if (text !== undefined && !this.keepsMarks) this.#hasMarks = true;
    this.#marks ??= new Map();
    this.#marks.set(bodyName(id, revision), { key: this.#context.keys.marks(id, revision), text });
    this.#bytes += 64 + (text?.length ?? 0);
  }

  /**
   * Replaces a document's head, or removes the document (`undefined`). Each call uses a new sequence, even when the same
   * document changes again later in the turn. So replicas that apply one log in different batches count alike.
   */
  setHead(id: string, head: Head | undefined): void {
    this.#mutations += 1;
    this.head(id); // Reads the committed head, which the counters and the old index entry need.
    if (isDesignId(id)) {
      this.#designs.add(id);
      this.expectOtherFunctions();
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
    this.#cost += (head?.graph.nodes.length ?? 0) * costOf.passedRevision;
  }

  /** Stores a head without a change of the document: no new sequence, and no row in the changes feed. */
  keepSequence(id: string, head: Head): void {
    this.#mutations += 1;
    if (this.#heads.has(id)) this.#heads.set(id, head);
    else {
      this.#committed.set(id, head);
      this.#rewritten.add(id);
    }
    this.#bytes += 128 + head.body.length;
  }

  /** Restores the row of the changes feed for a document that the turn does not change. */
  listAgain(id: string): void {
    const head = this.head(id);
    if (head !== undefined && !this.#heads.has(id)) this.add(this.#changeOf(head));
  }

  /**
   * Restores the document's entry in the list of conflicts, if it is in conflict. A document that the turn changes gets
   * its entry at the end.
   */
  listConflictAgain(id: string): void {
    const head = this.head(id);
    if (head === undefined || this.#heads.has(id)) return;
    const key = conflictKey(this.#context.keys, head);
    if (key === undefined) return;
    this.add({ kind: 'put', key, value: listed });
    this.#hasListed = true;
  }

  /** Adds an operation that is not about a document: for local documents, settings, purge records. */
  add(operation: Operation): void {
    this.#mutations += 1;
    this.#operations.push(operation);
    this.#added.set(keyName(operation.key), operation);
    this.#bytes += operation.key.length + (operation.kind === 'put' ? operation.value.length : 0);
  }

  /** The operation that this turn has already added for a key. */
  added(key: Uint8Array): Operation | undefined {
    return this.#added.get(keyName(key));
  }

  /**
   * Records the log entry from which the turn's changes come.
   * @returns false when that entry, or a later one, has changed this database already
   */
  beginEntry(index: number): boolean {
    if (index <= (this.#lastEntry ?? 0)) return false;
    this.#lastEntry = index;
    return true;
  }

  /** Gives the next places of the feed to this chapter of the log. */
  enterChapter(name: string): void {
    if (name === this.#logChapter) return;
    const before = this.#logChapters ?? LogChapters.read(this.#context, this.#logChapter);
    this.#logChapters = before.with({ name, after: this.#lastSequence });
    this.#logChapter = name;
    this.#mutations += 1;
  }

  /** Resets the counter of superseded bytes, because a compaction is deleting them. */
  countSupersededAnew(): void {
    this.#mutations += 1;
    this.#supersededBytes = 0;
  }

  /** The last purge sequence that was used. */
  get purgeSequence(): number {
    return this.#purgeSequence;
  }

  nextPurgeSequence(): number {
    this.#mutations += 1;
    this.#purgeSequence += 1;
    return this.#purgeSequence;
  }

  finish(): TurnResult {
    const { keys } = this.#context;
    const operations = [...this.#operations];
    const tally = new Tally(this.#context.counters, this.#context.bucketCount);
    if (this.#correction !== undefined) tally.correct(this.#correction);
    for (const { key, record } of this.#bodies.values()) {
      if (record === undefined) operations.push({ kind: 'delete', key });
      else operations.push(putBody(key, record));
    }
    for (const { key, text } of this.#marks?.values() ?? []) {
      operations.push(text === undefined ? { kind: 'delete', key } : { kind: 'put', key, value: Buffer.from(text) });
    }
    for (const [id, head] of this.#heads) this.#finishHead(id, head, tally, operations);
    for (const id of this.#rewritten) this.#finishRewritten(id, operations);
    this.#tellVanished(operations);
    if (this.#logChapters !== undefined) operations.push(this.#logChapters.operation(this.#context));
    const leaderless = this.leaderless?.finish(operations);
    const { areConflictsCounted, areConflictsListed, bodyBytes, documents, openConflicts, tombstones } =
      tally.counters();
    const [lastSequence, purgeSequence] = [this.#lastSequence, this.#purgeSequence];
    const supersededBytes = this.#supersededBytes;
    const counters: Counters = {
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
      logChapter: this.#logChapter,
      leaderless: leaderless?.counters ?? this.#finishFormer(operations),
      seen: this.#seen,
      hasMarks: this.#hasMarks ?? this.#context.counters.hasMarks,
    };
    const settings = this.#settingsWritten();
    const nothing =
      operations.length === 0 &&
      this.#correction === undefined &&
      counters.supersededBytes === this.#context.counters.supersededBytes &&
      leaderless?.isNews !== true;
    const { buckets } = tally;
    const designs = [...this.#designs];
    if (nothing) return { operations, counters, buckets, settings, designs };
    for (const [bucket, count] of buckets) {
      const key = keys.ofNumber(keyKinds.bucket, bucket);
      operations.push(count === 0 ? { kind: 'delete', key } : { kind: 'put', key, value: u16(count) });
    }
    const counterBytes = Buffer.from(JSON.stringify(counters));
    operations.push({ kind: 'put', key: keys.single(keyKinds.counters), value: counterBytes });
    return {
      operations,
      counters,
      buckets,
      settings,
      designs,
      sums: leaderless?.sums,
      putOff: this.leaderless?.putOff,
      hasListed: this.#hasListed,
    };
  }

  /** A database that was leaderless keeps these counters for its graves, and for the day when it is leaderless again. */
  #finishFormer(operations: Operation[]): LeaderlessCounters | undefined {
    const former = this.#context.counters.leaderless;
    return former && { ...former, graves: this.graves?.finish(operations) ?? 0, isTreeStale: true };
  }

  #settingsWritten(): Uint8Array | undefined {
    const operation = this.added(this.#context.keys.single(keyKinds.settings));
    return operation?.kind === 'put' ? operation.value : undefined;
  }

  #tellVanished(operations: Operation[]): void {
    const documents: Head[] = [];
    for (const [id, head] of this.#heads) {
      const before = head === undefined ? this.#committed.get(id) : undefined;
      if (before !== undefined) documents.push(before);
    }
    if (documents.length === 0) return;
    const before = readVanished(this.#context);
    const key = this.#context.keys.single(keyKinds.vanished);
    operations.push({ kind: 'put', key, value: withVanished(before, documents) });
  }

  #finishRewritten(id: string, operations: Operation[]): void {
    const head = this.#committed.get(id);
    if (head === undefined || this.#heads.has(id)) return;
    const key = this.#context.keys.ofText(keyKinds.head, id);
    operations.push(putHead(key, head));
  }

  #finishHead(id: string, head: Head | undefined, tally: Tally, operations: Operation[]): void {
    const { keys } = this.#context;
    const before = this.#committed.get(id);
    const headKey = keys.ofText(keyKinds.head, id);
    tally.replace(before, head);
    this.leaderless?.replaced(id, before, head);
    if (before !== undefined) {
      operations.push({ kind: 'delete', key: keys.ofNumber(keyKinds.sequence, before.sequence) });
      const place = conflictKey(keys, before);
      if (place !== undefined) operations.push({ kind: 'delete', key: place });
    }
    if (head === undefined) {
      if (before !== undefined) operations.push({ kind: 'delete', key: headKey });
      return;
    }
    operations.push(putHead(headKey, head));
    operations.push(this.#changeOf(head));
    const place = conflictKey(keys, head);
    if (place === undefined) return;
    operations.push({ kind: 'put', key: place, value: listed });
    this.#hasListed = true;
  }

  /** A document's entry in the by-sequence index. */
  #changeOf({ deleted, graph, id, sequence, winner }: Head): Operation {
    const { keys, digest } = this.#context;
    const isWide = mayHaveMoreLeaves(graph, changeLeavesMax);
    const isSimple = isWide || graph.nodes.length === 1;
    const leaves = isSimple ? [winner] : treeLeaves(graph, digest).map((leaf) => leaf.revision);
    const value = encodeChange(id, deleted, isWide ? { winner } : leaves);
    return { kind: 'put', key: keys.ofNumber(keyKinds.sequence, sequence), value };
  }
}

/** Updates the counters and the pending index when documents change places in the by-sequence index. */
class Tally {
  readonly buckets = new Map<number, number>();
  readonly #bucketCount: (bucket: number) => number;
  #counters: { -readonly [name in keyof Counters]: Counters[name] } & { openConflicts: number };

  constructor(counters: Counters, bucketCount: (bucket: number) => number) {
    this.#counters = { areConflictsCounted: false, ...counters, openConflicts: counters.openConflicts ?? 0 };
    this.#bucketCount = bucketCount;
  }

  counters(): Counters {
    return this.#counters;
  }

  correct({ bodyBytes, buckets, documents, openConflicts, tombstones }: Correction): void {
    this.#counters.openConflicts += openConflicts;
    this.#counters.areConflictsCounted = true;
    this.#counters.areConflictsListed = true;
    this.#counters.bodyBytes += bodyBytes;
    this.#counters.documents += documents;
    this.#counters.tombstones += tombstones;
    for (const [bucket, by] of buckets) this.buckets.set(bucket, this.#bucketCount(bucket) + by);
  }

  /** Counts a document's new head instead of the old one. */
  replace(before: Head | undefined, now: Head | undefined): void {
    if (before !== undefined) this.#count(before, -1);
    if (now !== undefined) this.#count(now, 1);
  }

  #count(head: Head, step: 1 | -1): void {
    const counters = this.#counters;
    if (head.deleted) counters.tombstones += step;
    else counters.documents += step;
    if (isInConflict(head.graph)) counters.openConflicts += step;
    counters.bodyBytes += step * head.body.length;
    const bucket = Math.floor(head.sequence / BUCKET_SPAN);
    this.buckets.set(bucket, (this.buckets.get(bucket) ?? this.#bucketCount(bucket)) + step);
  }
}

export function isDesignId(id: string): boolean {
  return id.startsWith('_design/');
}

function costOfRecord(record: BodyRecord | undefined): number {
  if (record === undefined) return 0;
  return costOf.document + record.attachments.length * costOf.attachment + record.body.length * costOf.byte;
}

function bodyName(id: string, revision: Revision): string {
  return `${revision} ${id}`;
}

function u16(value: number): Uint8Array {
  const bytes = new Uint8Array(2);
  new DataView(bytes.buffer).setUint16(0, value);
  return bytes;
}
