/** All replications that a node shows behind one interface: its own requests, the documents of the cluster, and their forms for clients. */

import { isJsonObject } from '../document/json/json-values.ts';
import { failure } from '../errors/errors.ts';
import type { Inbox } from '../peers/inbox.ts';
import { json } from '../peers/json-shapes.ts';
import { declareRequest, type PeerRequester, tryRequestPeer } from '../peers/typed-requests.ts';
import type { ActiveTask, Principal, Replications } from '../services/services.ts';
import type { Refusal } from './endpoint.ts';
import type { JobEnd } from './job.ts';
import { jobView, replicationFigures, type StreamedDatabase, shownEnd, taskView } from './job-views.ts';
import { nodeIdentity, parseReplicationRequest, type ReplicationRequest } from './replication-request.ts';
import { trialMsMax, tryEnds } from './replication-trial.ts';
import { type DocumentRow, ReplicatorDocuments, type ReplicatorDocumentsOptions } from './replicator-documents.ts';
import { type Body, dutyOf, nodeNamedBy, replicatorName } from './runners.ts';
import { type ScheduledJob, Scheduler, type SchedulerOptions } from './scheduler.ts';

export interface ReplicationsOptions
  extends Omit<SchedulerOptions, 'jobsMax' | 'turnMs' | 'localIdentity' | 'onRefused'>,
    Omit<ReplicatorDocumentsOptions, 'scheduler'> {
  readonly inbox: Inbox;
  readonly transport: PeerRequester;
  /** The number of jobs that run at once. Default 500. */
  readonly jobsMax?: number;
  /** The time that a continuous job may run while others wait. Default one minute. */
  readonly turnMs?: number;
  /** Called for every revision that is skipped, for the log. */
  readonly onRefused: (passedOver: Refusal & { readonly source: string; readonly target: string }) => void;
}

type Streamed = () => readonly StreamedDatabase[];

/** The rows that a node has of the lasting replications that it runs. */
interface Lists {
  readonly documents: readonly DocumentRow[];
  readonly jobs: readonly object[];
  readonly tasks: readonly ActiveTask[];
}

const replicationsMessage = declareRequest('replications', {
  /** Has either `list` and `withEnded`, or the document of a replication whose ends the node is to try. */
  request: json.object({
    list: json.oneOf('documents', 'jobs', 'tasks').optional(),
    withEnded: json.boolean.optional(),
    trial: json.partOf<Body>({}).optional(),
  }),
  /** Has the list, or the result of the trial. Clients get both as they came. */
  response: json.objectOf<Partial<Lists>>({
    documents: json.array(json.object({ doc_id: json.string })).optional(),
    jobs: json.array(json.partOf<object>({})).optional(),
    tasks: json.array(json.partOf<ActiveTask>({})).optional(),
  }),
  // A list lacks the rows of a node that takes longer.
  timeoutMs: 2_000,
});

export interface NodeReplications extends Replications {
  readonly scheduler: Scheduler;
  /** Shows the databases of the streams between leaders beside the jobs of the scheduler. */
  showStreams(streamed: Streamed): void;
  /** Stops all replications. They resume from their checkpoints at the next start. */
  close(): Promise<void>;
}

/** Starts the replications that the `_replicator` database requests, as far as they are this node's duty. */
export function createReplications(options: ReplicationsOptions): NodeReplications {
  const { cluster, databases, inbox, isInTouch, self, transport } = options;
  const localIdentity = nodeIdentity(options.clusterUuid, self);
  const scheduler = new Scheduler({
    ...options,
    localIdentity,
    jobsMax: options.jobsMax ?? 500,
    turnMs: options.turnMs ?? 60_000,
    onRefused: ({ request }, refusal) =>
      options.onRefused({
        source: shownEnd(request.source),
        target: shownEnd(request.target),
        ...refusal,
      }),
  });
  const documents = new ReplicatorDocuments({ ...options, scheduler });
  let streamed: Streamed = () => [];
  const shown = () => [...scheduler.jobs(), ...streamed()];
  const jobsOf = (jobs: readonly (ScheduledJob | StreamedDatabase)[]) => jobs.map((job) => jobView(job, self));
  const tasksOf = (jobs: readonly (ScheduledJob | StreamedDatabase)[]) =>
    jobs.flatMap((job) => taskView(job, self) ?? []);
  const tryHere = (body: Body) => tryEnds(parseReplicationRequest(body), { ...options, localIdentity });

  inbox.answer(replicationsMessage, (_, { list, trial, withEnded = false }) => {
    if (trial !== undefined) return tryHere(trial);
    if (list === 'documents') return { documents: documents.ownRows({ withEnded }) };
    const lasting = scheduler.jobs().filter(({ origin }) => origin.kind === 'document');
    return list === 'jobs' ? { jobs: jobsOf(lasting) } : { tasks: tasksOf(lasting) };
  });
  const ofOthers = async <List extends keyof Lists>(list: List): Promise<Lists[List][number][]> => {
    // A witness has no documents that would tell it which nodes to ask.
    const withEnded = !databases.has(replicatorName);
    const nodes = withEnded ? new Set(cluster.status().members.map(({ name }) => name)) : documents.otherRunners();
    const asked = [...nodes].filter((node) => node !== self && isInTouch(node));
    const ask = (node: string) => tryRequestPeer(transport, node, replicationsMessage, { list, withEnded });
    return (await Promise.all(asked.map(ask))).flatMap((answer): Lists[List][number][] => [...(answer?.[list] ?? [])]);
  };

  return {
    scheduler,
    showStreams: (list) => {
      streamed = list;
    },
    replicate: (request, principal) => replicate(scheduler, streamed, request, principal),
    async trial(body) {
      parseReplicationRequest(body); // A request that makes no sense gets its error from this node.
      const named = nodeNamedBy(body);
      if (dutyOf(named, options) !== 'none') return tryHere(body);
      // Another node may reach other servers than this one.
      const runner = named ?? cluster.status().leader;
      const timeoutMs = trialMsMax + replicationsMessage.timeoutMs;
      const answer =
        runner && (await tryRequestPeer(transport, runner, replicationsMessage, { trial: body }, timeoutMs));
      if (answer) return answer;
      throw failure(
        'service_unavailable',
        `${runner ?? 'The leader'} would run this replication, and does not answer.`,
      );
    },
    jobs: async () => [...(await ofOthers('jobs')), ...jobsOf(shown())],
    async documents() {
      const better = await ofOthers('documents');
      return [...new Map([...documents.rows(), ...better].map((row) => [row.doc_id, row])).values()];
    },
    activeTasks: async () => [...(await ofOthers('tasks')), ...tasksOf(shown())],
    figures: () => replicationFigures(shown(), documents.stranded()),
    close: async () => {
      await documents.close();
      await scheduler.close();
    },
  };
}

type ReplicateAnswer = { readonly status: 200 | 202; readonly body: object };

/** Only a server admin may request a replication: it reaches every server that the node reaches, and writes as an admin. */
async function replicate(
  scheduler: Scheduler,
  streamed: Streamed,
  value: unknown,
  principal: Principal,
): Promise<ReplicateAnswer> {
  if (!principal.isAdmin) {
    const code = principal.name === undefined ? 'unauthorized' : 'forbidden';
    throw failure(code, 'You are not a server admin.', { subcode: 'not_admin' });
  }
  if (isJsonObject(value) && value.cancel !== undefined && value.cancel !== false)
    return cancel(scheduler, streamed, value);
  const request = parseReplicationRequest(value);
  const id = scheduler.jobIdOf(request);
  const answer = { status: 202, body: { ok: true, _local_id: id } } as const;
  const running = scheduler.find(id);
  if (running !== undefined) {
    if (request.continuous) return answer;
    if (running.job !== undefined) return oneShotAnswer(request, await running.job.ended);
    throw failure('conflict', 'The same replication is already waiting for its turn.');
  }
  if (request.continuous) {
    scheduler.add(request, { kind: 'request' }, () => undefined);
    return answer;
  }
  const end = await new Promise<JobEnd>((resolve) => scheduler.add(request, { kind: 'request' }, resolve));
  return oneShotAnswer(request, end);
}

async function cancel(
  scheduler: Scheduler,
  streamed: Streamed,
  value: Readonly<Record<string, unknown>>,
): Promise<ReplicateAnswer> {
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

function oneShotAnswer({ selection }: ReplicationRequest, { outcome, error, report }: JobEnd): ReplicateAnswer {
  if (outcome.kind === 'completed') {
    const entry = report?.history[0];
    const isQuiet = entry !== undefined && entry.start_last_seq === entry.end_last_seq;
    // For named documents, CouchDB's clients look for the counts at the top.
    const counts = selection.documentIds && entry;
    return {
      status: 200,
      body: { ok: true, ...(isQuiet ? { no_changes: true } : {}), ...counts, ...report },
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
