/** The replicator service of a node, behind the HTTP routes `/_replicate`, `/_scheduler` and `/_active_tasks`. */

import { isJsonObject } from '../../core/document/json/json-values.ts';
import { failure } from '../../core/errors/errors.ts';
import type { ReplicationLinkMetrics } from '../../core/replication/stream-progress.ts';
import type { PeerInbox } from '../peers/inbox.ts';
import { json } from '../peers/json-shapes.ts';
import { declarePeerRequest, type PeerRequester, trySendPeerRequest } from '../peers/typed-requests.ts';
import type { ActiveTask, Principal, ReplicatorService } from '../services/node-services.ts';
import { probeReplicationEndpoints, replicationEndpointProbeMsMax } from './endpoint-probe.ts';
import {
  countMissingDocumentsOfJobs,
  countReplicationStates,
  type MultiLeaderStreamJobStatus,
  missingDocumentsView,
  replicationEndpointDisplayName,
  sortLinksByBacklog,
  toActiveTaskRow,
  toSchedulerJobRow,
} from './job-views.ts';
import {
  pinnedReplicationNodeOf,
  type ReplicatorDocumentBody,
  replicationRunnerRoleOf,
  replicatorDatabaseName,
} from './replication-assignment.ts';
import type { RevisionSkippedByReplication } from './replication-endpoint.ts';
import type { ReplicationJobResult } from './replication-job.ts';
import { clusterQualifiedNodeName, parseReplicationRequest, type ReplicationRequest } from './replication-request.ts';
import {
  ReplicatorDatabaseWatcher,
  type ReplicatorDatabaseWatcherOptions,
  type SchedulerDocsRow,
} from './replicator-database-watcher.ts';
import { ReplicationScheduler, type ReplicationSchedulerOptions, type ScheduledReplicationJob } from './scheduler.ts';

export interface NodeReplicatorOptions
  extends Omit<ReplicationSchedulerOptions, 'jobsMax' | 'timeSliceMs' | 'localIdentity' | 'onRefused'>,
    Omit<ReplicatorDatabaseWatcherOptions, 'scheduler'> {
  readonly inbox: PeerInbox;
  readonly transport: PeerRequester;
  /** Called for every revision that is skipped, for the log. */
  readonly onRefused: (
    skipped: RevisionSkippedByReplication & { readonly source: string; readonly target: string },
  ) => void;
}

type ListStreamedDatabases = () => readonly MultiLeaderStreamJobStatus[];

/** The rows that a node has of the lasting replications that it runs. */
interface ReplicationLists {
  readonly documents: readonly SchedulerDocsRow[];
  readonly jobs: readonly object[];
  readonly tasks: readonly ActiveTask[];
}

const replicationsPeerRequest = declarePeerRequest('replications', {
  /** Has either `list` and `withEnded`, or the document of a replication whose endpoints the node is to try. */
  request: json.object({
    list: json.oneOf('documents', 'jobs', 'tasks').optional(),
    withEnded: json.boolean.optional(),
    probeEndpoints: json.partOf<ReplicatorDocumentBody>({}).optional(),
  }),
  /** Has the list, or the result of the trial. Clients get both as they came. */
  response: json.objectOf<Partial<ReplicationLists>>({
    documents: json.array(json.object({ doc_id: json.string })).optional(),
    jobs: json.array(json.partOf<object>({})).optional(),
    tasks: json.array(json.partOf<ActiveTask>({})).optional(),
  }),
  // A list lacks the rows of a node that takes longer.
  timeoutMs: 2_000,
});

interface ShownStreams {
  readonly streamedDatabases: ListStreamedDatabases;
  metrics(): readonly ReplicationLinkMetrics[];
  countMissing(): number;
}

export interface NodeReplicator extends ReplicatorService {
  readonly scheduler: ReplicationScheduler;
  /** Shows the databases of the streams between leaders beside the jobs of the scheduler. */
  showStreams(streams: ShownStreams): void;
  /** Stops all replications. They resume from their checkpoints at the next start. */
  close(): Promise<void>;
}

/** Starts the replications that the `_replicator` database requests, as far as they are assigned to this node. */
export function createNodeReplicator(options: NodeReplicatorOptions): NodeReplicator {
  const { cluster, databases, inbox, isInTouch, self, transport } = options;
  const localIdentity = clusterQualifiedNodeName(options.clusterUuid, self);
  const scheduler = new ReplicationScheduler({
    ...options,
    localIdentity,
    jobsMax: 500,
    timeSliceMs: 60_000,
    onRefused: ({ request }, refusal) =>
      options.onRefused({
        source: replicationEndpointDisplayName(request.source),
        target: replicationEndpointDisplayName(request.target),
        ...refusal,
      }),
  });
  const documents = new ReplicatorDatabaseWatcher({ ...options, scheduler });
  let streams: ShownStreams | undefined;
  const streamed = () => streams?.streamedDatabases() ?? [];
  const allJobs = () => [...scheduler.jobs(), ...streamed()];
  const jobsOf = (jobs: readonly (ScheduledReplicationJob | MultiLeaderStreamJobStatus)[]) =>
    jobs.map((job) => toSchedulerJobRow(job, self));
  const tasksOf = (jobs: readonly (ScheduledReplicationJob | MultiLeaderStreamJobStatus)[]) =>
    jobs.flatMap((job) => toActiveTaskRow(job, self) ?? []);
  const probeLocally = (body: ReplicatorDocumentBody) =>
    probeReplicationEndpoints(parseReplicationRequest(body), { ...options, localIdentity });

  inbox.handleRequest(replicationsPeerRequest, (_, { list, probeEndpoints, withEnded = false }) => {
    if (probeEndpoints !== undefined) return probeLocally(probeEndpoints);
    if (list === 'documents') return { documents: documents.ownRows({ withEnded }) };
    const documentJobs = scheduler.jobs().filter(({ origin }) => origin.kind === 'document');
    return list === 'jobs' ? { jobs: jobsOf(documentJobs) } : { tasks: tasksOf(documentJobs) };
  });
  const rowsFromPeers = async <List extends keyof ReplicationLists>(
    list: List,
  ): Promise<ReplicationLists[List][number][]> => {
    // A witness has no documents that would tell it which nodes to ask.
    const withEnded = !databases.has(replicatorDatabaseName);
    const nodes = withEnded ? new Set(cluster.status().members.map(({ name }) => name)) : documents.otherRunners();
    const peers = [...nodes].filter((node) => node !== self && isInTouch(node));
    const requestRows = (node: string) =>
      trySendPeerRequest(transport, node, replicationsPeerRequest, { list, withEnded });
    return (await Promise.all(peers.map(requestRows))).flatMap((response): ReplicationLists[List][number][] => [
      ...(response?.[list] ?? []),
    ]);
  };

  return {
    scheduler,
    showStreams: (shown) => {
      streams = shown;
    },
    replicate: (request, principal) => replicate(scheduler, streamed, request, principal),
    async probeEndpoints(body) {
      parseReplicationRequest(body); // A request that makes no sense gets its error from this node.
      const named = pinnedReplicationNodeOf(body);
      if (replicationRunnerRoleOf(named, options) !== 'none') return probeLocally(body);
      // Another node may reach other servers than this one.
      const runner = named ?? cluster.status().leader;
      const timeoutMs = replicationEndpointProbeMsMax + replicationsPeerRequest.timeoutMs;
      const response =
        runner &&
        (await trySendPeerRequest(transport, runner, replicationsPeerRequest, { probeEndpoints: body }, timeoutMs));
      if (response) return response;
      throw failure(
        'service_unavailable',
        `${runner ?? 'The leader'} would run this replication, and does not answer.`,
      );
    },
    jobs: async () => [...(await rowsFromPeers('jobs')), ...jobsOf(allJobs())],
    async documents() {
      const runnerRows = await rowsFromPeers('documents');
      return [...new Map([...documents.rows(), ...runnerRows].map((row) => [row.doc_id, row])).values()];
    },
    activeTasks: async () => [...(await rowsFromPeers('tasks')), ...tasksOf(allJobs())],
    states: () =>
      countReplicationStates(scheduler.jobs(), {
        failed: documents.countFailed(),
        stranded: documents.countStranded(),
      }),
    countMissing: () =>
      countMissingDocumentsOfJobs(scheduler.jobs()) +
      documents.countMissingWithoutJob() +
      (streams?.countMissing() ?? 0),
    links: () => sortLinksByBacklog(streams?.metrics() ?? []),
    close: async () => {
      await documents.close();
      await scheduler.close();
    },
  };
}

type ReplicateResponse = { readonly status: 200 | 202; readonly body: object };

/** Only a server admin may request a replication: it reaches every server that the node reaches, and writes as an admin. */
async function replicate(
  scheduler: ReplicationScheduler,
  streamed: ListStreamedDatabases,
  value: unknown,
  principal: Principal,
): Promise<ReplicateResponse> {
  if (!principal.isAdmin) {
    const code = principal.name === undefined ? 'unauthorized' : 'forbidden';
    throw failure(code, 'You are not a server admin.', { subcode: 'not_admin' });
  }
  if (isJsonObject(value) && value.cancel !== undefined && value.cancel !== false)
    return cancel(scheduler, streamed, value);
  const request = parseReplicationRequest(value);
  const id = scheduler.jobIdOf(request);
  const response = { status: 202, body: { ok: true, _local_id: id } } as const;
  const running = scheduler.find(id);
  if (running !== undefined) {
    if (request.continuous) return response;
    if (running.job !== undefined) return oneShotResponse(request, await running.job.ended);
    throw failure('conflict', 'The same replication is already waiting for its turn.');
  }
  if (request.continuous) {
    scheduler.add(request, { kind: 'request' }, () => undefined);
    return response;
  }
  const result = await new Promise<ReplicationJobResult>((resolve) =>
    scheduler.add(request, { kind: 'request' }, resolve),
  );
  return oneShotResponse(request, result);
}

async function cancel(
  scheduler: ReplicationScheduler,
  streamed: ListStreamedDatabases,
  value: Readonly<Record<string, unknown>>,
): Promise<ReplicateResponse> {
  if (value.cancel !== true) throw failure('bad_request', '`cancel` must be true or false.');
  const named = value.replication_id ?? value._local_id ?? value.id;
  const id = typeof named === 'string' ? named : scheduler.jobIdOf(parseReplicationRequest(value));
  const job = scheduler.find(id) ?? streamed().find((each) => each.id === id);
  if (job === undefined) throw failure('not_found', 'There is no such replication.');
  if (job.origin.kind === 'document') {
    throw failure('bad_request', `This replication belongs to the document ${job.origin.id}; delete that instead.`);
  }
  if (job.origin.kind === 'peer')
    throw failure('bad_request', 'This replication keeps the nodes of the cluster equal.');
  await scheduler.remove(id);
  return { status: 200, body: { ok: true, _local_id: id } };
}

function oneShotResponse(
  { selection }: ReplicationRequest,
  { outcome, error, missing, report }: ReplicationJobResult,
): ReplicateResponse {
  if (outcome.kind === 'completed') {
    const entry = report?.history[0];
    const isQuiet = entry !== undefined && entry.start_last_seq === entry.end_last_seq && entry.missing_found === 0;
    // For named documents, CouchDB's clients look for the counts at the top.
    const counts = selection.documentIds && entry;
    return {
      status: 200,
      body: {
        ok: true,
        ...(isQuiet ? { no_changes: true } : {}),
        ...counts,
        ...report,
        ...missingDocumentsView(missing),
      },
    };
  }
  if (outcome.kind === 'stopped') throw failure('service_unavailable', 'The replication was cancelled.');
  switch (error) {
    case 'db_not_found':
    case 'unauthorized':
    case 'forbidden':
    case 'bad_request':
    case 'illegal_database_name':
    case 'not_implemented':
    case 'internal_server_error':
      throw failure(error, outcome.reason);
    default:
      throw failure('replication_failed', outcome.reason);
  }
}
