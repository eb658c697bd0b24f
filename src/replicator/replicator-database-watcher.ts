/**
 * Follows the `_replicator` database for the node's replicator, and starts and stops a job in the scheduler for each document.
 * Every node follows all documents, and runs the replications that are assigned to it (replication-assignment.ts).
 *
 * As in CouchDB 3, only the end of a replication is written into its document, as `_replication_state` `completed` or
 * `failed`. /_scheduler/docs shows running states, which change too often for documents. The written fields start with
 * an underscore but belong to the body, so they are replicated, and clients may send them back. A document that says
 * `completed` or `failed` is not run again, even after a restart, until somebody removes that field. While the disk
 * fails, reading the documents and writing the state are repeated every few seconds.
 *
 * A user who writes `paused` into that field stops the replication in the same way, and keeps its checkpoints.
 */

import { limits } from '../config/config.ts';
import type { Database } from '../database/database.ts';
import type { ChangeRow, DocumentEdit, DocumentRevision, EditOutcome } from '../database/model.ts';
import { canonicalJson } from '../document/json/canonical-json.ts';
import { parseLosslessJson } from '../document/json/lossless-json.ts';
import { failure, TercetError } from '../errors/errors.ts';
import type { Clock } from '../runtime/ports.ts';
import { TimerGroup } from '../runtime/timer-group.ts';
import {
  formatIsoSeconds,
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
import type { ReplicationJobResult } from './replication-job.ts';
import {
  parseReplicationRequest,
  type ReplicationRequest,
  toClusterReplicationRequest,
  tryParseReplicationRequest,
} from './replication-request.ts';
import type { ReplicationScheduler } from './scheduler.ts';

const stateFields = [
  '_replication_state',
  '_replication_state_time',
  '_replication_state_reason',
  '_replication_stats',
  '_replication_id',
] as const;

const retryMs = 5_000;

type EndedState = 'completed' | 'failed' | 'paused';
type FinalState =
  | { readonly state: 'completed'; readonly stats: object | undefined }
  | { readonly state: 'failed'; readonly reason: string };

/** The state of one document, from one edit of a user to the next. */
interface TrackedDocument {
  readonly id: string;
  /** The requested replication without the fields that nodes write. It shows whether a change is a user's edit. */
  readonly requestJson: string;
  /** Undefined when the document makes no sense. */
  readonly request: ReplicationRequest | undefined;
  readonly pinnedNode: string | undefined;
  role: ReplicationRunnerRole;
  jobId: string | undefined;
  /** The end that the document has, or that this node still has to write into it. */
  ended: { readonly state: EndedState; readonly info: unknown; readonly isWritten: boolean } | undefined;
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
  readonly onDefect: (error: unknown) => void;
}

/** Follows the `_replicator` database as soon as there is one. */
export class ReplicatorDatabaseWatcher {
  readonly #options: ReplicatorDatabaseWatcherOptions;
  readonly #tracked = new Map<string, TrackedDocument>();
  readonly #stops: readonly (() => void)[];
  #reading: { readonly database: Database; readonly abort: AbortController } | undefined;
  #feedsEnded: Promise<unknown> = Promise.resolve();
  /** Jobs are started and stopped one after the other, so that a job has ended before the same one begins again. */
  #steps: Promise<void> = Promise.resolve();
  readonly #retries = new TimerGroup();
  #closed = false;

  constructor(options: ReplicatorDatabaseWatcherOptions) {
    this.#options = options;
    this.#stops = [
      options.databases.follow((name) => name === replicatorDatabaseName && this.#follow()),
      options.cluster.onLeaderChange(() => this.#stepLater(() => this.#updateRoles())),
    ];
  }

  /** Rows of /_scheduler/docs. The node that runs a replication has a better row for it. */
  rows(): readonly SchedulerDocsRow[] {
    return [...this.#tracked.values()].map((tracked) => this.#row(tracked));
  }

  /** The rows of the replications that are assigned to this node. */
  ownRows({ withEnded }: { readonly withEnded: boolean }): readonly SchedulerDocsRow[] {
    return [...this.#tracked.values()]
      .filter(({ role, ended }) => role !== 'none' && (withEnded || ended?.isWritten !== true))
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

  async close(): Promise<void> {
    this.#closed = true;
    for (const stop of this.#stops) stop();
    this.#reading?.abort.abort();
    this.#retries.cancelAll();
    await this.#feedsEnded;
    await this.#steps;
  }

  #assignedElsewhere(): readonly TrackedDocument[] {
    return [...this.#tracked.values()].filter(({ role, ended }) => role === 'none' && ended === undefined);
  }

  #whyStranded({ role, ended, pinnedNode }: TrackedDocument): string | undefined {
    return role !== 'none' || ended !== undefined || pinnedNode === undefined
      ? undefined
      : explainUnavailablePinnedNode(pinnedNode, this.#options);
  }

  #retryLater(work: () => void): void {
    if (!this.#closed) this.#retries.after(this.#options.clock, retryMs, work);
  }

  #step(work: () => Promise<void>): Promise<void> {
    const done = this.#steps.then(() => (this.#closed ? undefined : work()));
    this.#steps = done.catch(() => undefined); // The caller gets the error.
    return done;
  }

  #stepLater(work: () => Promise<void>): void {
    this.#step(work).catch(this.#options.onDefect);
  }

  /** Reads the database that has the name now. The replications of an earlier one end. */
  #follow(): void {
    const { databases, onDefect } = this.#options;
    const database = databases.has(replicatorDatabaseName) ? databases.get(replicatorDatabaseName) : undefined;
    if (database === this.#reading?.database) return;
    this.#reading?.abort.abort();
    this.#reading = undefined;
    this.#stepLater(async () => {
      await Promise.all([...this.#tracked.keys()].map((id) => this.#forget(id)));
    });
    if (database === undefined) return;
    const abort = new AbortController();
    this.#reading = { database, abort };
    const read = () => {
      const feed = this.#read(database, abort.signal).catch((error: unknown) => {
        if (abort.signal.aborted) return;
        if (!(error instanceof TercetError)) onDefect(error);
        // The disk fails, or the database is about to be replaced.
        this.#retryLater(() => abort.signal.aborted || read());
      });
      this.#feedsEnded = Promise.all([this.#feedsEnded, feed]).then(() => undefined);
    };
    read();
  }

  async #read(database: Database, signal: AbortSignal): Promise<void> {
    const feed = database.changes({ since: '0', style: 'main_only', includeDocuments: true, live: true, signal });
    for await (const { rows } of feed) {
      for (const row of rows) await this.#step(async () => (signal.aborted ? undefined : this.#applyChange(row)));
    }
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
    const body = parseBody(document);
    const requestJson = requestJsonOf(body);
    const state = endedState(body);
    const before = this.#tracked.get(id);
    if (state === undefined && before?.requestJson === requestJson && before.ended === undefined) return;
    await this.#forget(id);
    const info = body._replication_stats ?? errorInfo(body._replication_state_reason);
    const pinnedNode = pinnedReplicationNodeOf(body);
    const tracked: TrackedDocument = {
      id,
      requestJson,
      request: tryParseReplicationRequest(body),
      pinnedNode,
      role: replicationRunnerRoleOf(pinnedNode, this.#options),
      jobId: undefined,
      ended: state && { state, info, isWritten: true },
      changedAt: this.#options.clock.now(),
    };
    this.#tracked.set(id, tracked);
    await this.#begin(tracked);
  }

  async #updateRoles(): Promise<void> {
    const changed = [...this.#tracked.values()].filter((tracked) => {
      const before = tracked.role;
      tracked.role = replicationRunnerRoleOf(tracked.pinnedNode, this.#options);
      return tracked.role !== before;
    });
    await Promise.all(changed.map((tracked) => this.#stop(tracked)));
    for (const tracked of changed) {
      // An end that this node could not write does not count: the next node runs the replication again.
      if (tracked.ended?.isWritten === false) tracked.ended = undefined;
      await this.#begin(tracked);
    }
  }

  /** Starts the replication if it is assigned to this node. */
  async #begin(tracked: TrackedDocument): Promise<void> {
    const { cluster, clusterUuid, scheduler } = this.#options;
    const { requestJson, role, ended, id } = tracked;
    if (role === 'none' || ended !== undefined) return;
    try {
      const parsed = tracked.request ?? parseReplicationRequest(parseLosslessJson(Buffer.from(requestJson)));
      const nodes = cluster.status().members.map(({ name }) => name);
      const request = role === 'own' ? parsed : toClusterReplicationRequest(parsed, clusterUuid, nodes);
      const jobId = scheduler.jobIdOf(request);
      const other = scheduler.find(jobId);
      if (other?.origin.kind === 'document')
        throw failure('conflict', `The same replication is already asked for by the document ${other.origin.id}.`);
      // A document takes the place of an equal request. Otherwise it would fail for good when it is assigned to this node.
      await scheduler.remove(jobId);
      scheduler.add(request, { kind: 'document', id }, (end) => {
        if (end.outcome.kind !== 'stopped' && tracked.jobId === jobId) this.#end(tracked, finalStateOf(end));
      });
      tracked.jobId = jobId;
    } catch (error) {
      if (!(error instanceof TercetError)) throw error;
      this.#end(tracked, { state: 'failed', reason: error.reason });
    }
  }

  #end(tracked: TrackedDocument, end: FinalState): void {
    const { clock, onDefect } = this.#options;
    const info = end.state === 'failed' ? errorInfo(end.reason) : (end.stats ?? null);
    const ended = { state: end.state, info, isWritten: false };
    Object.assign(tracked, { jobId: undefined, ended, changedAt: clock.now() });
    const write = () => {
      if (this.#closed || this.#tracked.get(tracked.id)?.ended !== ended) return;
      this.#writeBack(tracked, end).catch((error: unknown) =>
        error instanceof TercetError ? this.#retryLater(write) : onDefect(error),
      );
    };
    write();
  }

  /** Writes the end of the replication into its document, unless a user has changed the request in the meantime. */
  async #writeBack({ requestJson, id, pinnedNode }: TrackedDocument, end: FinalState): Promise<void> {
    const { clock, databases, edit } = this.#options;
    const found = databases.get(replicatorDatabaseName).read(id);
    if (found.kind !== 'found' || replicationRunnerRoleOf(pinnedNode, this.#options) === 'none') return;
    const { document } = found;
    const body = parseBody(document);
    if (requestJsonOf(body) !== requestJson) return;
    const written = {
      ...withoutState(body),
      _replication_state: end.state,
      _replication_state_time: formatIsoSeconds(clock.now()),
      ...(end.state === 'failed'
        ? { _replication_state_reason: end.reason }
        : end.stats && { _replication_stats: end.stats }),
    };
    // A conflict means that a user has edited the document in the meantime. The feed will bring that edit.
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
    const job = jobId === undefined ? undefined : this.#options.scheduler.find(jobId);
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
      info: ended?.info ?? (job === undefined ? errorInfo(stranded) : schedulerJobInfoOf(job)),
      node: role === 'none' ? (pinnedNode ?? null) : this.#options.self,
      start_time: formatIsoSeconds(job?.addedAt ?? changedAt),
      last_updated: formatIsoSeconds(job?.updatedAt ?? changedAt),
    };
  }
}

function finalStateOf({ error, outcome, report }: ReplicationJobResult): FinalState {
  if (outcome.kind === 'failed') return { state: 'failed', reason: `${error ?? 'failed'}: ${outcome.reason}` };
  const entry = report?.history[0];
  const stats = entry && {
    revisions_checked: entry.missing_checked,
    missing_revisions_found: entry.missing_found,
    docs_read: entry.docs_read,
    docs_written: entry.docs_written,
    doc_write_failures: entry.doc_write_failures,
    checkpointed_source_seq: entry.recorded_seq,
    start_time: formatIsoSeconds(Date.parse(entry.start_time)),
  };
  return { state: 'completed', stats };
}

function parseBody(document: DocumentRevision): ReplicatorDocumentBody {
  return parseLosslessJson(document.body) as ReplicatorDocumentBody;
}

function withoutState(body: ReplicatorDocumentBody): ReplicatorDocumentBody {
  const names: readonly string[] = stateFields;
  return Object.fromEntries(Object.entries(body).filter(([name]) => !names.includes(name)));
}

function requestJsonOf(body: ReplicatorDocumentBody): string {
  return canonicalJson(withoutState(body), limits.jsonDepthMax);
}

function endedState(body: ReplicatorDocumentBody): EndedState | undefined {
  const state = body._replication_state;
  return state === 'completed' || state === 'failed' || state === 'paused' ? state : undefined;
}

function errorInfo(reason: unknown): object | null {
  return typeof reason === 'string' ? { error: reason } : null;
}
