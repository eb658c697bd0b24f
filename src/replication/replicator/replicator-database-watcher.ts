/**
 * Follows the `_replicator` database for the node's replicator, and starts and stops a job in the scheduler for each document.
 * Every node follows all documents, and runs the replications that are assigned to it (replication-assignment.ts).
 *
 * As in CouchDB 3, only the end of a replication is written into its document, as `_replication_state` `completed` or
 * `failed`. /_scheduler/docs shows running states, which change too often for documents. The written fields start with
 * an underscore but belong to the body, so they are replicated, and clients may send them back. A document that says
 * `completed` or `failed` is not run again, even after a restart, until somebody removes that field. A node removes it
 * when the request of a failed replication is edited. While the disk fails, reading the documents and writing the state
 * are repeated every few seconds.
 *
 * A replication that has completed with missing documents lists them in `_replication_stats`. A job then tries only these,
 * and removes the list when they have arrived. If it finds a new target, it removes the state, and the whole replication runs again.
 *
 * A user who writes `paused` into that field stops the replication in the same way, and keeps its checkpoints. The node that ran it remembers
 * the missing documents. It does not write them into the document, because the user's next edit would then conflict.
 */

import { limits } from '../../core/config/config.ts';
import { type DigestFunction, generationOf, type RevisionId } from '../../core/document/graph/revision.ts';
import { canonicalJson } from '../../core/document/json/canonical-json.ts';
import { parseLosslessJson } from '../../core/document/json/lossless-json.ts';
import { failure, TercetError } from '../../core/errors/errors.ts';
import { BackgroundTask } from '../../core/runtime/background-task.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { TimerGroup } from '../../core/runtime/timer-group.ts';
import type { Database } from '../../storage/database/database.ts';
import type { ChangeRow, DocumentEdit, DocumentRevision, EditOutcome } from '../../storage/database/model.ts';
import { countMissingDocuments, type MissingDocuments } from './core/missing-documents.ts';
import {
  formatIsoSeconds,
  missingDocumentsOfJob,
  missingDocumentsView,
  replicationEndpointDisplayName,
  schedulerDocStateOf,
  schedulerJobInfoOf,
} from './job-views.ts';
import {
  explainUnavailablePinnedNode,
  pinnedReplicationNodeOf,
  type ReplicationAssignmentContext,
  type ReplicationRunnerRole,
  type ReplicatorDocumentBody,
  replicationRunnerRoleOf,
  replicatorDatabaseName,
} from './replication-assignment.ts';
import {
  parseReplicationRequest,
  type ReplicationRequest,
  toClusterReplicationRequest,
  tryParseReplicationRequest,
} from './replication-request.ts';
import {
  parseReplicationDocumentEnd,
  type ReplicationDocumentEnd,
  replicationDocumentEndOf,
  replicationRequestJsonOf,
  withReplicationDocumentEnd,
} from './replicator-document-state.ts';
import type { ReplicationScheduler, ScheduledReplicationJob } from './scheduler.ts';

const retryMs = 5_000;

/** The state of one document, from one edit of a user to the next. */
interface TrackedDocument {
  readonly id: string;
  revision: RevisionId;
  /** The requested replication without the fields that nodes write. It shows whether a change is a user's edit. */
  readonly requestJson: string;
  /** Undefined when the document makes no sense. */
  readonly request: ReplicationRequest | undefined;
  readonly pinnedNode: string | undefined;
  role: ReplicationRunnerRole;
  jobId: string | undefined;
  /** The end that the document has, or that this node still has to write into it. */
  ended: (ReplicationDocumentEnd & { readonly isWritten: boolean }) | undefined;
  /** The end that the document has. */
  readonly writtenEnd: TrackedDocument['ended'];
  changedAt: number;
}

export interface SchedulerDocsRow {
  readonly doc_id: string;
  readonly [field: string]: unknown;
}

export interface ReplicatorDatabaseWatcherOptions extends ReplicationAssignmentContext {
  readonly clusterUuid: string;
  /** Edits `_replicator`, at the leader if the database is the cluster's. */
  readonly edit: (edit: DocumentEdit) => Promise<EditOutcome[]>;
  readonly scheduler: ReplicationScheduler;
  readonly clock: Clock;
  readonly digest: DigestFunction;
  readonly onDefect: (error: unknown) => void;
}

/** Follows the `_replicator` database as soon as there is one. */
export class ReplicatorDatabaseWatcher {
  readonly #options: ReplicatorDatabaseWatcherOptions;
  readonly #tracked = new Map<string, TrackedDocument>();
  readonly #stops: readonly (() => void)[];
  /** Only its runs start and stop jobs, so that a job has ended before the same one begins again. */
  readonly #reconciler: BackgroundTask;
  /** The database whose documents are tracked, and how far. */
  #read: { readonly database: Database; sequence: string; purges: number | undefined } | undefined;
  #hasLeaderChanged = false;
  readonly #retries = new TimerGroup();

  constructor(options: ReplicatorDatabaseWatcherOptions) {
    this.#options = options;
    const { clock, cluster, databases, onDefect } = options;
    this.#reconciler = new BackgroundTask({
      clock,
      run: () => this.#reconcile(),
      // An operating error means that the disk fails, or that the database is about to be replaced.
      onFailure: (error) => error instanceof TercetError || onDefect(error),
      backoff: { firstMs: retryMs },
    });
    const wakeFor = (name: string) => name === replicatorDatabaseName && this.#reconciler.wake();
    this.#stops = [
      databases.follow(wakeFor),
      databases.onCommit(wakeFor),
      cluster.onLeaderChange(() => {
        this.#hasLeaderChanged = true;
        this.#reconciler.wake();
      }),
    ];
  }

  /** Rows of /_scheduler/docs. The node that runs a replication has a better row for it. */
  rows(): readonly SchedulerDocsRow[] {
    return [...this.#tracked.values()].map((tracked) => this.#row(tracked));
  }

  /** The rows of the replications that are assigned to this node. */
  ownRows({ withEnded }: { readonly withEnded: boolean }): readonly SchedulerDocsRow[] {
    return [...this.#tracked.values()]
      .filter(
        (tracked) => tracked.role !== 'none' && (withEnded || isReportedByRunner(tracked) || !tracked.ended?.isWritten),
      )
      .map((tracked) => this.#row(tracked));
  }

  /** The other nodes that run replications now. */
  otherRunners(): readonly string[] {
    const { leader } = this.#options.cluster.status();
    return [...new Set(this.#assignedElsewhere().flatMap(({ pinnedNode }) => pinnedNode ?? leader ?? []))];
  }

  /** The number of replications that no node runs, because the one that they name is missing. Only the leader counts them. */
  countStranded(): number {
    if (!this.#options.cluster.log.isLeading) return 0;
    return this.#assignedElsewhere().filter((tracked) => this.#whyStranded(tracked) !== undefined).length;
  }

  countFailed(): number {
    return [...this.#tracked.values()].filter(({ ended, role }) => role !== 'none' && ended?.state === 'failed').length;
  }

  /** The number of documents that this node's paused and failed replications lack. */
  countMissingWithoutJob(): number {
    return [...this.#tracked.values()]
      .filter(({ jobId, role }) => role !== 'none' && jobId === undefined)
      .reduce((sum, { ended }) => sum + countMissingDocuments(ended?.missing), 0);
  }

  async close(): Promise<void> {
    for (const stop of this.#stops) stop();
    this.#retries.cancelAll();
    await this.#reconciler.close();
  }

  #assignedElsewhere(): readonly TrackedDocument[] {
    return [...this.#tracked.values()].filter((tracked) => tracked.role === 'none' && isReportedByRunner(tracked));
  }

  #whyStranded({ role, ended, pinnedNode }: TrackedDocument): string | undefined {
    return role !== 'none' || ended !== undefined || pinnedNode === undefined
      ? undefined
      : explainUnavailablePinnedNode(pinnedNode, this.#options);
  }

  /** Makes the jobs agree with the documents and with this node's role. It runs after every commit of the database. */
  async #reconcile(): Promise<void> {
    // The caller is in the middle of a commit, or of a change of the catalog.
    await Promise.resolve();
    const { databases } = this.#options;
    const database = databases.has(replicatorDatabaseName) ? databases.get(replicatorDatabaseName) : undefined;
    if (database !== this.#read?.database) {
      await this.#forgetAllBut(new Set());
      this.#read = database && { database, sequence: '0', purges: undefined };
    }
    if (this.#hasLeaderChanged) await this.#updateRoles();
    await this.#readDocuments();
  }

  /** The feed names the documents that have changed. It does not name purged ones, so all are read after a purge. */
  async #readDocuments(): Promise<void> {
    const [read, { signal }] = [this.#read, this.#reconciler];
    if (read === undefined) return;
    const purges = read.database.counters.purgeSequence;
    const readsAll = purges !== read.purges;
    const since = readsAll ? '0' : read.sequence;
    const present = new Set<string>();
    for await (const { lastSequence, rows } of read.database.changes({
      since,
      style: 'main_only',
      includeDocuments: true,
      signal,
    })) {
      for (const row of rows) {
        if (signal.aborted) return;
        present.add(row.id);
        await this.#applyChange(row);
      }
      read.sequence = lastSequence;
    }
    if (readsAll) await this.#forgetAllBut(present);
    read.purges = purges;
  }

  async #forgetAllBut(kept: ReadonlySet<string>): Promise<void> {
    await Promise.all([...this.#tracked.keys()].filter((id) => !kept.has(id)).map((id) => this.#forget(id)));
  }

  async #forget(id: string): Promise<void> {
    const tracked = this.#tracked.get(id);
    this.#tracked.delete(id);
    if (tracked !== undefined) await this.#stop(tracked);
  }

  async #stop(tracked: TrackedDocument): Promise<void> {
    const { jobId } = tracked;
    tracked.jobId = undefined;
    if (jobId !== undefined) await this.#options.scheduler.remove(jobId);
  }

  async #applyChange({ deleted, document, id }: ChangeRow): Promise<void> {
    if (id.startsWith('_design/')) return;
    if (deleted || document === undefined) return this.#forget(id);
    const { revision } = document;
    const before = this.#tracked.get(id);
    if (before?.revision === revision) return;
    const body = parseBody(document);
    const requestJson = replicationRequestJsonOf(body);
    const end = parseReplicationDocumentEnd(body);
    // The feed shows only the latest revision. One that it has left out may have paused the replication.
    const isNext = before !== undefined && generationOf(revision) === generationOf(before.revision) + 1;
    if (isNext && end === undefined && before.requestJson === requestJson && before.ended === undefined) {
      before.revision = revision;
      return;
    }
    const isPausedHere = end?.state === 'paused' && before !== undefined && before.role !== 'none';
    const remembered = isPausedHere && { missing: this.#missingDocumentsOf(before) };
    await this.#forget(id);
    const pinnedNode = pinnedReplicationNodeOf(body);
    const writtenEnd = end && { ...end, ...remembered, isWritten: true };
    const tracked: TrackedDocument = {
      id,
      revision,
      requestJson,
      request: tryParseReplicationRequest(body),
      pinnedNode,
      role: replicationRunnerRoleOf(pinnedNode, this.#options),
      jobId: undefined,
      ended: writtenEnd,
      writtenEnd,
      changedAt: this.#options.clock.now(),
    };
    this.#tracked.set(id, tracked);
    await this.#begin(tracked);
  }

  #missingDocumentsOf(tracked: TrackedDocument): MissingDocuments | undefined {
    const job = this.#jobOf(tracked);
    return job === undefined ? tracked.ended?.missing : missingDocumentsOfJob(job);
  }

  #jobOf({ jobId }: TrackedDocument): ScheduledReplicationJob | undefined {
    return jobId === undefined ? undefined : this.#options.scheduler.find(jobId);
  }

  async #updateRoles(): Promise<void> {
    this.#hasLeaderChanged = false;
    const changed = [...this.#tracked.values()].filter((tracked) => {
      const before = tracked.role;
      tracked.role = replicationRunnerRoleOf(tracked.pinnedNode, this.#options);
      return tracked.role !== before;
    });
    await Promise.all(changed.map((tracked) => this.#stop(tracked)));
    for (const tracked of changed) {
      // An end that this node could not write does not count: the next node runs the replication again.
      if (tracked.ended?.isWritten === false) tracked.ended = tracked.writtenEnd;
      await this.#begin(tracked);
    }
  }

  /** Starts the replication if it is assigned to this node. */
  async #begin(tracked: TrackedDocument): Promise<void> {
    const { cluster, clusterUuid, scheduler } = this.#options;
    const { requestJson, role, ended, id } = tracked;
    if (role === 'none') return;
    if (ended?.requestDigest !== undefined && ended.requestDigest !== this.#requestDigestOf(tracked))
      return this.#removeEnd(tracked);
    if (!needsJob(tracked)) return;
    try {
      const parsed = tracked.request ?? parseReplicationRequest(parseLosslessJson(Buffer.from(requestJson)));
      const nodes = cluster.status().members.map(({ name }) => name);
      const whole = role === 'own' ? parsed : toClusterReplicationRequest(parsed, clusterUuid, nodes);
      const remainder = ended?.missing && {
        documentId: id,
        missing: ended.missing,
        checkpointTimeMs: ended.checkpointTimeMs,
      };
      // The document has the record. A target that somebody has deleted since must not come back.
      const request = remainder
        ? { ...whole, continuous: false, createTarget: false, useCheckpoints: false, remainder }
        : whole;
      const jobId = scheduler.jobIdOf(request);
      const other = scheduler.find(jobId);
      if (other?.origin.kind === 'document')
        throw failure('conflict', `The same replication is already asked for by the document ${other.origin.id}.`);
      // A document takes the place of an equal request. Otherwise it would fail for good when it is assigned to this node.
      await scheduler.remove(jobId);
      scheduler.add(request, { kind: 'document', id }, (result) => {
        if (result.outcome.kind === 'stopped' || tracked.jobId !== jobId) return;
        if (!remainder) this.#end(tracked, replicationDocumentEndOf(result));
        else if (result.outcome.kind === 'completed') this.#end(tracked, { state: 'completed', stats: ended.stats });
        else this.#removeEnd(tracked);
      });
      tracked.jobId = jobId;
    } catch (error) {
      if (!(error instanceof TercetError)) throw error;
      this.#end(tracked, { state: 'failed', reason: error.reason, missing: ended?.missing });
    }
  }

  #end(tracked: TrackedDocument, end: ReplicationDocumentEnd): void {
    const requestDigest = end.state === 'failed' ? this.#requestDigestOf(tracked) : undefined;
    const ended = { ...end, requestDigest, isWritten: false };
    Object.assign(tracked, { jobId: undefined, ended, changedAt: this.#options.clock.now() });
    this.#writeBackWithRetries(tracked, ended);
  }

  /** The feed then brings a document that asks for its replication, to this node or to the next leader. */
  #removeEnd(tracked: TrackedDocument): void {
    tracked.jobId = undefined;
    this.#writeBackWithRetries(tracked, undefined);
  }

  #requestDigestOf({ requestJson }: TrackedDocument): string {
    return this.#options.digest(Buffer.from(requestJson));
  }

  #writeBackWithRetries(tracked: TrackedDocument, end: ReplicationDocumentEnd | undefined): void {
    const { clock, onDefect } = this.#options;
    const { ended } = tracked;
    const write = () => {
      if (this.#reconciler.isClosed || this.#tracked.get(tracked.id)?.ended !== ended) return;
      this.#writeBack(tracked, end).catch((error: unknown) => {
        if (!(error instanceof TercetError)) onDefect(error);
        else if (!this.#reconciler.isClosed) this.#retries.after(clock, retryMs, write);
      });
    };
    write();
  }

  /** Writes the end of the replication into its document, unless a user has edited it in the meantime. The feed will bring that edit. */
  async #writeBack(
    { id, pinnedNode, revision }: TrackedDocument,
    end: ReplicationDocumentEnd | undefined,
  ): Promise<void> {
    const { clock, databases, edit } = this.#options;
    const found = databases.get(replicatorDatabaseName).read(id);
    if (found.kind !== 'found' || replicationRunnerRoleOf(pinnedNode, this.#options) === 'none') return;
    const { document } = found;
    if (document.revision !== revision) return;
    const written = withReplicationDocumentEnd(parseBody(document), end, clock.now());
    await edit({
      id,
      base: document.revision,
      deleted: false,
      body: Buffer.from(canonicalJson(written, limits.jsonDepthMax)),
      attachments: document.attachments.map(({ name }) => ({ kind: 'keep', name })),
    });
  }

  #row(tracked: TrackedDocument): SchedulerDocsRow {
    const { changedAt, role, ended, id, jobId, pinnedNode, request } = tracked;
    const job = this.#jobOf(tracked);
    const stranded = this.#whyStranded(tracked);
    const waiting = stranded === undefined ? 'initializing' : 'crashing';
    return {
      database: replicatorDatabaseName,
      doc_id: id,
      id: jobId ?? null,
      source: request === undefined ? null : replicationEndpointDisplayName(request.source),
      target: request === undefined ? null : replicationEndpointDisplayName(request.target),
      source_proxy: null,
      target_proxy: null,
      state: ended?.state ?? (job === undefined ? waiting : schedulerDocStateOf(job)),
      error_count: job?.job?.state.failures ?? job?.errorCount ?? 0,
      info: ended === undefined ? ((job && schedulerJobInfoOf(job)) ?? errorInfo(stranded)) : infoOfEnd(ended, job),
      node: role === 'none' ? (pinnedNode ?? null) : this.#options.self,
      start_time: formatIsoSeconds(job?.addedAt ?? changedAt),
      last_updated: formatIsoSeconds(job?.updatedAt ?? changedAt),
    };
  }
}

function needsJob({ ended }: TrackedDocument): boolean {
  return ended === undefined || (ended.isWritten && ended.state === 'completed' && ended.missing !== undefined);
}

/** Whether the node to which the replication is assigned knows more than its document says. */
function isReportedByRunner(tracked: TrackedDocument): boolean {
  return needsJob(tracked) || tracked.ended?.state === 'paused';
}

/** @param job the one that tries the missing documents, which knows better than the document which are left */
function infoOfEnd({ missing, reason, stats }: ReplicationDocumentEnd, job: ScheduledReplicationJob | undefined) {
  if (stats === undefined && missing === undefined) return errorInfo(reason);
  return {
    ...(stats ?? errorInfo(reason)),
    ...(job === undefined ? missingDocumentsView(missing) : schedulerJobInfoOf(job)),
  };
}

function parseBody(document: DocumentRevision): ReplicatorDocumentBody {
  return parseLosslessJson(document.body) as ReplicatorDocumentBody;
}

function errorInfo(reason: string | undefined): object | null {
  return reason === undefined ? null : { error: reason };
}
