/** Formats the replicator's jobs for `/_scheduler/jobs`, `/_scheduler/docs`, `/_active_tasks` and the metrics. */

import type { MultiLeaderCopyProgress, ReplicationLinkMetrics } from '../../core/replication/stream-progress.ts';
import type { ReplicationStateCounts } from '../services/node-services.ts';
import { countMissingDocuments, type MissingDocuments } from './core/missing-documents.ts';
import { replicationAttemptStateOf } from './core/replicator-attempt.ts';
import type { ReplicationJobCoreState } from './core/replicator-model.ts';
import type { ReplicationEndpointSpec } from './replication-request.ts';
import type { ReplicationJobEvent, ReplicationJobState, ScheduledReplicationJob } from './scheduler.ts';

type ListedJobFields = Pick<
  ScheduledReplicationJob,
  'addedAt' | 'id' | 'refusals' | 'request' | 'startedAt' | 'updatedAt'
>;

/** One database of the stream from a peer. Clients see it as a replication of its own. */
export interface MultiLeaderStreamJobStatus extends ListedJobFields {
  readonly origin: { readonly kind: 'peer'; readonly name: string };
  readonly progress: MultiLeaderCopyProgress;
  readonly missing: MissingDocuments | undefined;
}

type ListedReplication = ScheduledReplicationJob | MultiLeaderStreamJobStatus;

/** Formats milliseconds since 1970 as CouchDB's scheduler does: `2017-04-29T05:01:37Z`. */
export function formatIsoSeconds(wallMs: number): string {
  return `${new Date(wallMs).toISOString().slice(0, 19)}Z`;
}

/** A database name, or a URL without credentials. */
export function replicationEndpointDisplayName(endpoint: ReplicationEndpointSpec): string {
  return endpoint.kind === 'local' ? endpoint.name : `${endpoint.url}/`;
}

export function toSchedulerJobRow(job: ListedReplication, node: string): object {
  return {
    database: job.origin.kind === 'document' ? '_replicator' : null,
    id: job.id,
    pid: pidOf(job),
    source: replicationEndpointDisplayName(job.request.source),
    target: replicationEndpointDisplayName(job.request.target),
    user: null,
    doc_id: job.origin.kind === 'document' ? job.origin.id : null,
    ...(job.origin.kind === 'peer' ? { peer: job.origin.name } : {}),
    info: 'progress' in job ? streamedInfo(job) : schedulerJobInfoOf(job),
    history: ('progress' in job ? streamedEvents(job) : job.events).map(eventView),
    node,
    start_time: formatIsoSeconds(job.addedAt),
  };
}

/**
 * The state of a job in CouchDB's words for /_scheduler/docs. A job is `crashing` until an attempt succeeds: an attempt at a silent
 * server takes long, and an alert must not begin anew with each one. A job whose request waits long is `crashing` too.
 */
export function schedulerDocStateOf({ errorCount, job, retrier, state }: ScheduledReplicationJob): ReplicationJobState {
  if (job === undefined) return state;
  if (retrier.stalledBy !== undefined) return 'crashing';
  const { failures, phase } = job.state;
  return failures > 0 || (errorCount > 0 && phase.kind !== 'running') ? 'crashing' : state;
}

/** The `info` of a job: its counters or the reason of its crash, and its missing documents. */
export function schedulerJobInfoOf(job: ScheduledReplicationJob): object {
  const missing = missingDocumentsView(missingDocumentsOfJob(job));
  const fault = schedulerDocStateOf(job) === 'crashing' ? (job.retrier.stalledBy ?? job.lastFault) : undefined;
  if (fault !== undefined) return { error: `${fault.error}: ${fault.reason}`, ...missing };
  // The counters of a completed replication are in its document.
  if (job.job === undefined || job.request.remainder !== undefined) return missing;
  return { ...counters(job.job.state), ...refusalsView(job), ...missing };
}

export function missingDocumentsOfJob({ job, missing }: ScheduledReplicationJob): MissingDocuments | undefined {
  return job === undefined ? missing : job.state.missing;
}

/** The field `missing` of a response; left out when no document is missing. */
export function missingDocumentsView(missing: MissingDocuments | undefined) {
  return missing === undefined
    ? {}
    : { missing: { count: countMissingDocuments(missing), documents: missing.documents } };
}

export function countMissingDocumentsOfJobs(jobs: readonly ScheduledReplicationJob[]): number {
  return jobs.reduce((sum, job) => sum + countMissingDocuments(missingDocumentsOfJob(job)), 0);
}

/** The last documents that `doc_write_failures` counts; left out when there are none. */
function refusalsView({ refusals }: ListedJobFields): object {
  if (refusals.length === 0) return {};
  return { refused_docs: refusals.map(({ id, revision, reason }) => ({ id, rev: revision, reason })) };
}

function counters(state: ReplicationJobCoreState): object {
  const run = replicationAttemptStateOf(state);
  const { statistics } = state;
  return {
    revisions_checked: statistics.revisionsChecked,
    missing_revisions_found: statistics.missingRevisionsFound,
    docs_read: statistics.documentsRead,
    docs_written: statistics.documentsWritten,
    doc_write_failures: statistics.documentWriteFailures,
    changes_pending: run?.pending ?? null,
    checkpointed_source_seq: run?.saved?.sequence ?? run?.startedFrom ?? null,
    source_seq: run?.readThrough ?? null,
    through_seq: run?.finishedThrough ?? null,
  };
}

function streamedInfo(streamed: MultiLeaderStreamJobStatus): object {
  const { error } = streamed.progress;
  const info = error === undefined ? { ...streamedCounters(streamed), ...refusalsView(streamed) } : { error };
  return { ...info, ...missingDocumentsView(streamed.missing) };
}

function streamedCounters({ progress: { pending, read, saved, counts, through } }: MultiLeaderStreamJobStatus): object {
  return {
    revisions_checked: counts.checked,
    missing_revisions_found: counts.missing,
    docs_read: counts.missing,
    docs_written: counts.written,
    doc_write_failures: counts.passedOver,
    changes_pending: pending ?? null,
    checkpointed_source_seq: saved ?? null,
    source_seq: read ?? null,
    through_seq: through ?? null,
  };
}

function streamedEvents({
  addedAt,
  progress: { error },
  startedAt,
  updatedAt,
}: MultiLeaderStreamJobStatus): readonly ReplicationJobEvent[] {
  const crashed = error === undefined ? [] : [{ kind: 'crashed', at: updatedAt, reason: error } as const];
  return [...crashed, { kind: 'started', at: startedAt }, { kind: 'added', at: addedAt }];
}

/** One row of /_active_tasks; undefined when the job does not run. */
export function toActiveTaskRow(job: ListedReplication, node: string) {
  const counted = 'progress' in job ? streamedCounters(job) : job.job && counters(job.job.state);
  if (counted === undefined) return undefined;
  return {
    type: 'replication',
    node,
    pid: pidOf(job),
    database: job.origin.kind === 'document' ? '_replicator' : null,
    doc_id: job.origin.kind === 'document' ? job.origin.id : null,
    replication_id: job.id,
    source: replicationEndpointDisplayName(job.request.source),
    target: replicationEndpointDisplayName(job.request.target),
    user: null,
    continuous: job.request.continuous,
    checkpoint_interval: job.request.checkpointIntervalMs,
    ...counted,
    started_on: Math.floor(job.startedAt / 1000),
    updated_on: Math.floor(job.updatedAt / 1000),
  } as const;
}

function eventView({ kind, at, reason }: ReplicationJobEvent): object {
  return { timestamp: formatIsoSeconds(at), type: kind, ...(reason === undefined ? {} : { reason }) };
}

/** CouchDB shows an Erlang process here. Clients only check whether there is one. */
function pidOf(job: ListedReplication): string | null {
  return 'job' in job && job.job === undefined ? null : `<${process.pid}.${job.startedAt % 1_000_000}.0>`;
}

/** Two kinds of replications have no job: those that have `failed`, and `stranded` ones, whose node is missing. */
export function countReplicationStates(
  jobs: readonly ScheduledReplicationJob[],
  { failed, stranded }: { readonly failed: number; readonly stranded: number },
): ReplicationStateCounts {
  const states = { pending: 0, running: 0, crashing: stranded, failed };
  // A replication that only tries its missing documents is `completed`.
  for (const job of jobs) if (job.request.remainder === undefined) states[schedulerDocStateOf(job)] += 1;
  return states;
}

export function sortLinksByBacklog(links: readonly ReplicationLinkMetrics[]): readonly ReplicationLinkMetrics[] {
  // A peer that cannot be asked may have more changes than all others, and must not be left out of a long list.
  const toCopy = ({ pending = Number.MAX_SAFE_INTEGER }: ReplicationLinkMetrics) => pending;
  return links.toSorted((one, other) => toCopy(other) - toCopy(one));
}
