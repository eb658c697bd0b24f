/**
 * The write path that a `Database` uses when it is leaderless: a write goes into this node's replica and to the others
 * at once, and the client gets an answer when W of N replicas have it.
 *
 * An edit is checked against this replica. If the replica does not know the edit's base revision, it asks the other owners
 * before it reports a conflict. The others are sent finished revisions, made by the edit or replicated by a client, and join
 * them to what they have.
 *
 * The write batch of this node with its fsync, and the round trip to the others, run at the same time.
 */

import { clampHlcStampToNow } from '../../../core/document/hlc-stamp.ts';
import { databaseNotFoundError, failure, TercetError } from '../../../core/errors/errors.ts';
import type { LeaderlessSettings } from '../../../core/leaderless/leaderless-settings.ts';
import { applyQuorumOverrides } from '../../../core/leaderless/presets.ts';
import { takeRevisionsUntilWriteBatchFull } from '../../../storage/database/conflicts/in-batch-resolution.ts';
import type { Database } from '../../../storage/database/database.ts';
import type {
  BlobReference,
  DocumentEdit,
  EditOutcome,
  PurgeOutcome,
  ReplicatedRevision,
} from '../../../storage/database/model.ts';
import {
  type RevisionWithHistory,
  readBatchRevisionsWithHistory,
} from '../../../storage/database/reading/full-revisions.ts';
import type { DatabaseSettings } from '../../../storage/database/settings.ts';
import type { BlobContent } from '../../../storage/database/storage/blobs.ts';
import {
  applyDocumentEdits,
  applyReplicatedRevisions,
  type RevisionWriteSettings,
} from '../../../storage/database/writing/apply-writes.ts';
import type { PurgeRequest } from '../../../storage/database/writing/purge.ts';
import { isDesignDocId, type WriteBatch } from '../../../storage/database/writing/write-batch.ts';
import {
  type DatabaseWriteOptions,
  type DatabaseWritePath,
  type LocalDocumentUpdate,
  type QuorumWriteReceipt,
  settingsForInsert,
} from '../../../storage/database/writing/write-path.ts';
import type { LeaderlessReplicaSet } from '../owners/replica-sets.ts';
import { type QuorumWriteDecision, type QuorumWritePorts, QuorumWriteRound } from './write-round.ts';

/** A request with more writes is cut into parts of this many, so that it does not delay others. */
const writesPerPart = 250;
/** Further parts wait here. In the queue of another replica they would use up their timeout. */
const partsUnderWayMax = 20;
/** The pace at which other replicas have to take a large write. */
const bytesPerSecondMin = 4_000_000;

export interface QuorumWritePathContext {
  readonly database: Database;
  /** Writes to this node's store only. */
  readonly local: DatabaseWritePath;
  /** Available once the node is open. */
  readonly round: () => QuorumWritePorts;
  readonly setOf: (database: string) => LeaderlessReplicaSet | undefined;
  /** Fetches these documents from the other owners and joins them. */
  readonly catchUp: (set: LeaderlessReplicaSet, ids: readonly string[]) => Promise<void>;
  /** Changes settings through the group's log, so that all nodes have the same ones. */
  readonly changeSettings: (database: string, change: Partial<DatabaseSettings>) => Promise<void>;
  readonly purge: (set: LeaderlessReplicaSet, request: PurgeRequest) => Promise<PurgeOutcome>;
  /** Gives the purges of this replica to the other owners that answer. */
  readonly sendPurges: (set: LeaderlessReplicaSet) => Promise<void>;
}

export class QuorumWritePath implements DatabaseWritePath {
  readonly #context: QuorumWritePathContext;
  /** Write batches that change design documents: other replicas may acknowledge such a write before this one has it. */
  readonly #designBatches = new Set<Promise<unknown>>();

  constructor(context: QuorumWritePathContext) {
    this.#context = context;
  }

  async edit(edits: readonly DocumentEdit[], options: DatabaseWriteOptions): Promise<EditOutcome[]> {
    const set = this.#set();
    if (!set.isCaughtUp) await this.#fetchUnknownDocuments(set, edits);
    if (options.coordinator === 'client') return this.#context.local.edit(edits, options);
    const outcomes = await this.#writeInParts(edits, options, applyDocumentEdits);
    const unknown: number[] = [];
    for (const [at, edit] of edits.entries()) {
      if (this.#mayBeKnownElsewhere(edit, outcomes[at])) unknown.push(at);
    }
    if (unknown.length === 0) return outcomes;
    const again = unknown.map((at) => edits[at]!);
    const fetching = this.#context.catchUp(set, [...new Set(again.map(({ id }) => id))]);
    const writing = fetching.then(() => this.#writeInParts(again, options, applyDocumentEdits));
    const second = await writing.catch((error: unknown) => {
      // The error would tell the client that nothing happened, so it counts only for the edits of this try.
      const isNotBegun = outcomes.every((outcome) => outcome.kind === 'failed' && isCertainlyNotStored(outcome.error));
      if (!(error instanceof TercetError) || isNotBegun) throw error;
      return again.map(({ id }): EditOutcome => ({ kind: 'failed', id, error }));
    });
    for (const [index, at] of unknown.entries()) outcomes[at] = second[index]!;
    return outcomes;
  }

  /** Fetches documents that edits without a base revision name: a replica that lost its disk would take them for new. */
  async #fetchUnknownDocuments(set: LeaderlessReplicaSet, edits: readonly DocumentEdit[]): Promise<void> {
    const unnamed = edits.filter(({ base }) => base === undefined).map(({ id }) => id);
    if (unnamed.length > 0) await this.#context.catchUp(set, [...new Set(unnamed)]);
  }

  insert(revisions: readonly ReplicatedRevision[], options: DatabaseWriteOptions): Promise<EditOutcome[]> {
    if (options.isGathered === true) return this.#context.local.insert(revisions, options);
    if (options.coordinator === 'client') return this.#insertLocally(revisions, options);
    return this.#writeInParts(revisions, options, (batch, part, settings) =>
      applyReplicatedRevisions(batch, part, settingsForInsert(settings, options)),
    );
  }

  #insertLocally(revisions: readonly ReplicatedRevision[], options: DatabaseWriteOptions): Promise<EditOutcome[]> {
    const now = this.#context.round().clock.now();
    const arrivals = revisions.map((revision) => {
      const { stamp } = revision;
      return stamp === undefined ? revision : { ...revision, stamp: clampHlcStampToNow(stamp, now) };
    });
    return this.#context.local.insert(arrivals, options);
  }

  async purge(request: PurgeRequest, options: DatabaseWriteOptions): Promise<PurgeOutcome> {
    if (options.purges === undefined) return this.#context.purge(this.#set(), request);
    const purged = await this.#context.local.purge(request, options);
    // An owner without the purges of a restore would accept old copies.
    if (options.isCopy !== true && options.isGathered !== true) await this.#context.sendPurges(this.#set());
    return purged;
  }

  /** Local documents stay on one replica: a replicator's checkpoint describes the feed of this replica alone. */
  writeLocal(write: LocalDocumentUpdate, options: DatabaseWriteOptions): Promise<string> {
    return this.#context.local.writeLocal(write, options);
  }

  changeSettings(change: Partial<DatabaseSettings>): Promise<void> {
    return this.#context.changeSettings(this.#context.database.name, change);
  }

  /** Stores the content here only. Other replicas ask for it when they are sent a revision that names it. */
  storeBlob(content: BlobContent, bytesMax: number, options: DatabaseWriteOptions): Promise<BlobReference> {
    return this.#context.local.storeBlob(content, bytesMax, options);
  }

  flush(): Promise<void> {
    return this.#context.local.flush();
  }

  whenCommitted(): Promise<void> | undefined {
    return this.#designBatches.size === 0 ? undefined : Promise.all(this.#designBatches).then(() => undefined);
  }

  #set(): LeaderlessReplicaSet {
    const set = this.#context.setOf(this.#context.database.name);
    if (set === undefined) throw databaseNotFoundError();
    return set;
  }

  /** Whether an edit failed because this replica does not know its base revision. */
  #mayBeKnownElsewhere({ id, base }: DocumentEdit, outcome: EditOutcome | undefined): boolean {
    if (base === undefined || outcome?.kind !== 'failed' || outcome.error.code !== 'conflict') return false;
    return this.#context.database.revisionsDifference(new Map([[id, [base]]])).size > 0;
  }

  async #writeInParts<Write extends { readonly id: string }>(
    writes: readonly Write[],
    options: DatabaseWriteOptions,
    apply: Apply<Write>,
  ): Promise<EditOutcome[]> {
    const set = this.#set();
    const settings = applyQuorumOverrides(set.settings, options.quorum ?? {});
    if (writes.length <= 1) return this.#write({ set, settings, options }, writes, apply);
    const parts: Promise<EditOutcome[]>[] = [];
    const starts: number[] = [];
    const ended: Promise<unknown>[] = [];
    // After a part has missed its quorum, the others go at once. Otherwise they would wait for their timeouts one after the other.
    let isMet = true;
    const onQuorum = (receipt: QuorumWriteReceipt) => {
      isMet &&= receipt.met;
      options.onQuorum?.(receipt);
    };
    const request = { set, settings, options: { ...options, onQuorum } };
    for (let at = 0; at < writes.length;) {
      if (isMet && ended.length >= partsUnderWayMax) await ended.shift();
      const offered = writes.slice(at, at + writesPerPart);
      starts.push(at);
      // Only the write batch knows how many of the writes fit into it, and so where the next part begins.
      at += await new Promise<number>((onTaken) => {
        const part = this.#write(request, offered, apply, onTaken);
        parts.push(part);
        ended.push(
          part.catch(() => {
            isMet = false;
            onTaken(offered.length);
          }),
        );
      });
    }
    const results = await Promise.allSettled(parts);
    const errors = results.flatMap((part) => (part.status === 'rejected' ? [part.reason] : []));
    // One error speaks for the whole request, so a part that may be stored goes first.
    if (errors.length === results.length) throw errors.find((error) => !isCertainlyNotStored(error)) ?? errors[0];
    return results.flatMap((part, index) => {
      if (part.status === 'fulfilled') return part.value;
      if (!(part.reason instanceof TercetError)) throw part.reason;
      const error = part.reason;
      const its = writes.slice(starts[index], starts[index + 1]);
      return its.map(({ id }): EditOutcome => ({ kind: 'failed', id, error }));
    });
  }

  /** Makes the first of the writes that fit into a write batch, and tells their number before they are durable. */
  #write<Write extends { readonly id: string }>(
    request: WriteRequest,
    writes: readonly Write[],
    apply: Apply<Write>,
    onTaken?: (count: number) => void,
  ): Promise<EditOutcome[]> {
    const { database } = this.#context;
    const ports = this.#context.round();
    return new Promise((resolve, reject) => {
      let made: RevisionWithHistory[] = [];
      let outcomes: EditOutcome[] = [];
      let localError: unknown;
      let hasBegun = false;
      const round = new QuorumWriteRound(ports, request, (decided) => {
        const error = refusalOf(decided, request, localError);
        if (error === undefined) resolve(outcomes);
        else reject(error);
      });
      const begin = () => {
        if (made.length > 0) round.begin(made, transferMsOf(made));
      };
      const committed = database.submit((batch) => {
        const applySettings = database.applySettings();
        const taken = hasBegun
          ? writes.slice(0, outcomes.length)
          : takeRevisionsUntilWriteBatchFull(batch, writes, ({ id }) => id);
        outcomes = apply(batch, taken, applySettings);
        made = [];
        for (const outcome of outcomes) {
          if (outcome.kind === 'failed') continue;
          made.push(...readBatchRevisionsWithHistory(batch, outcome.id, outcome.revision, applySettings.digest));
        }
        // The database may run this callback twice, so the round sends the result of the last run.
        if (!hasBegun) queueMicrotask(begin);
        hasBegun = true;
        onTaken?.(outcomes.length);
      });
      if (writes.some(({ id }) => isDesignDocId(id))) {
        const batch = committed.catch(() => undefined).finally(() => this.#designBatches.delete(batch));
        this.#designBatches.add(batch);
      }
      committed.then(
        () => (made.length > 0 ? round.onLocalWriteResult('durable') : resolve(outcomes)),
        (error: unknown) => {
          localError = error;
          if (made.length === 0) reject(error);
          else round.onLocalWriteResult(isCertainlyNotStored(error) ? 'refused' : 'unknown');
        },
      );
    });
  }
}

type Apply<Write> = (batch: WriteBatch, writes: Iterable<Write>, settings: RevisionWriteSettings) => EditOutcome[];

interface WriteRequest {
  readonly set: LeaderlessReplicaSet;
  readonly settings: LeaderlessSettings;
  readonly options: DatabaseWriteOptions;
}

/** The error for the client. Undefined: the write was made, and `onQuorum` is told which replicas have it. */
function refusalOf(
  { kind, receipt }: QuorumWriteDecision,
  { options, set, settings: { n, w } }: WriteRequest,
  localError: unknown,
): unknown {
  switch (kind) {
    case 'met':
    case 'partial': {
      const { owners, fallbackNodes, reached } = receipt;
      options.onQuorum?.({ met: kind === 'met', n, w, owners, fallbackNodes, reached });
      return undefined;
    }
    case 'unknown':
      return failure(
        'write_outcome_unknown',
        `None of ${set.owners.join(', ')} said that it has the write; it may or may not have happened.`,
      );
    case 'failed':
      return localError ?? failure('service_unavailable', 'No replica took the write; it did not happen.');
  }
}

function transferMsOf(revisions: readonly RevisionWithHistory[]): number {
  let bytes = 0;
  for (const { attachments, body } of revisions) {
    bytes += body.length;
    for (const { blob } of attachments) bytes += blob.length;
  }
  return 1_000 * Math.floor(bytes / bytesPerSecondMin);
}

function isCertainlyNotStored(error: unknown): boolean {
  return error instanceof TercetError && error.writeOutcome === 'did_not_happen';
}
