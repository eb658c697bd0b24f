/** HTTP handlers (routes.ts) that start and list replication jobs: `/_replicate`, `/_scheduler`, `/_active_tasks`. */

import { failure } from '../../../core/errors/errors.ts';
import type { IndexBuildProgress } from '../../../replication/services/indexes.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readJsonObjectBody } from '../exchange/request-body.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { booleanQueryParameter, integerQueryParameter } from '../input/query-parameters.ts';
import { activeStrategySwitchTasks } from './switching.ts';

const listLengthDefault = 25;

export async function handleReplicate(exchange: HttpExchange): Promise<void> {
  const request = await readJsonObjectBody(exchange);
  const { status, body } = await exchange.services.replications.replicate(request, exchange.principal);
  sendJsonResponse(exchange, status, body);
}

export async function handleActiveTasks(exchange: HttpExchange): Promise<void> {
  const { indexes, leaderless, node, replications } = exchange.services;
  const indexers = indexes?.activeTasks().map((task) => indexerTaskToJson(task, node.name)) ?? [];
  sendJsonResponse(exchange, 200, [
    ...(await replications.activeTasks()),
    ...(leaderless?.activeTasks() ?? []),
    ...indexers,
    ...activeStrategySwitchTasks(exchange.services),
  ]);
}

function indexerTaskToJson(
  { changesDone, changesTotal, database, startedAtMs }: IndexBuildProgress,
  node: string,
): object {
  return {
    type: 'indexer',
    node,
    database,
    changes_done: changesDone,
    total_changes: changesTotal,
    progress: changesTotal === 0 ? 0 : Math.min(100, Math.floor((100 * changesDone) / changesTotal)),
    started_on: Math.floor(startedAtMs / 1_000),
  };
}

/** `/_scheduler/jobs[/id]`, `/_scheduler/docs[/database[/id]]`. */
export async function handleReplicationScheduler(exchange: HttpExchange): Promise<void> {
  const { segments } = exchange;
  const { replications } = exchange.services;
  const [, list, first, ...rest] = segments;
  if (list === 'jobs') {
    if (first === undefined) sendPage(exchange, 'jobs', await listedJobs(exchange));
    else sendOne(exchange, await replications.jobs(), 'id', first);
  } else if (list === 'docs') {
    // The database's name may have been written with its slash as it is: `/_scheduler/docs/a/_replicator/id`.
    const end = segments.indexOf('_replicator', 2) + 1;
    const name = end === 0 ? first : segments.slice(2, end).join('/');
    const id = end === 0 ? rest.join('/') : segments.slice(end).join('/');
    const all = (await replications.documents()).filter(
      (row) => name === undefined || Reflect.get(row, 'database') === name,
    );
    if (id === '') sendPage(exchange, 'docs', all);
    else sendOne(exchange, all, 'doc_id', id);
  } else {
    throw failure('not_found', 'missing');
  }
}

/** `POST /_scheduler/trial`. A password that the other server refuses is in the body: status 401 would be about the sender. */
export async function handleReplicationDryRun(exchange: HttpExchange): Promise<void> {
  const { probeEndpoints } = exchange.services.replications;
  if (probeEndpoints === undefined || exchange.segments.slice(1).join('/') !== 'trial')
    throw failure('not_found', 'missing');
  sendJsonResponse(exchange, 200, await probeEndpoints(await readJsonObjectBody(exchange)));
}

/** Each multi-leader database has a job for each peer, so a few jobs that wait may stand among thousands. */
async function listedJobs({ query, services }: HttpExchange): Promise<readonly object[]> {
  const jobs = await services.replications.jobs();
  if (!booleanQueryParameter(query, 'waiting')) return jobs;
  return jobs.filter((job) => Reflect.get(Reflect.get(job, 'info'), 'changes_pending') !== 0);
}

function sendPage(exchange: HttpExchange, name: 'jobs' | 'docs', all: readonly object[]): void {
  const states = exchange.query.get('states')?.split(',');
  const wanted = states === undefined ? all : all.filter((row) => states.includes(String(Reflect.get(row, 'state'))));
  const skip = integerQueryParameter(exchange.query, 'skip') ?? 0;
  const page = wanted.slice(skip, skip + (integerQueryParameter(exchange.query, 'limit') ?? listLengthDefault));
  sendJsonResponse(exchange, 200, { total_rows: wanted.length, offset: skip, [name]: page });
}

function sendOne(exchange: HttpExchange, all: readonly object[], key: string, value: string): void {
  const found = all.find((row) => Reflect.get(row, key) === value);
  if (found === undefined) throw failure('not_found', 'missing');
  sendJsonResponse(exchange, 200, found);
}
