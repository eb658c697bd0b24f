/** Replications: `/_replicate`, `/_scheduler/*`, `/_active_tasks`. */

import { failure } from '../../errors/errors.ts';
import type { IndexerTask } from '../../services/indexes.ts';
import { readJsonObject } from '../exchange/body.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { sendJson } from '../exchange/respond.ts';
import { count, flag } from '../input/query.ts';
import { switchTasks } from './switching.ts';

const listLengthDefault = 25;

export async function replicate(exchange: Exchange): Promise<void> {
  const request = await readJsonObject(exchange);
  const { status, body } = await exchange.services.replications.replicate(request, exchange.principal);
  sendJson(exchange, status, body);
}

export async function activeTasks(exchange: Exchange): Promise<void> {
  const { indexes, leaderless, node, replications } = exchange.services;
  const indexers = indexes?.activeTasks().map((task) => shownIndexer(task, node.name)) ?? [];
  sendJson(exchange, 200, [
    ...(await replications.activeTasks()),
    ...(leaderless?.activeTasks() ?? []),
    ...indexers,
    ...switchTasks(exchange.services),
  ]);
}

function shownIndexer({ changesDone, changesTotal, database, startedAtMs }: IndexerTask, node: string): object {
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
export async function scheduler(exchange: Exchange): Promise<void> {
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
      (row) => name === undefined || memberOf(row, 'database') === name,
    );
    if (id === '') sendPage(exchange, 'docs', all);
    else sendOne(exchange, all, 'doc_id', id);
  } else {
    throw failure('not_found', 'missing');
  }
}

/** `POST /_scheduler/trial`. A password that the other server refuses is in the body: status 401 would be about the sender. */
export async function tryReplication(exchange: Exchange): Promise<void> {
  const { trial } = exchange.services.replications;
  if (trial === undefined || exchange.segments.slice(1).join('/') !== 'trial') throw failure('not_found', 'missing');
  sendJson(exchange, 200, await trial(await readJsonObject(exchange)));
}

/** Each multi-leader database has a job for each peer, so a few jobs that wait may stand among thousands. */
async function listedJobs({ query, services }: Exchange): Promise<readonly object[]> {
  const jobs = await services.replications.jobs();
  if (!flag(query, 'waiting')) return jobs;
  return jobs.filter((job) => memberOf(memberOf(job, 'info') as object, 'changes_pending') !== 0);
}

function sendPage(exchange: Exchange, name: 'jobs' | 'docs', all: readonly object[]): void {
  const states = exchange.query.get('states')?.split(',');
  const wanted = states === undefined ? all : all.filter((row) => states.includes(String(memberOf(row, 'state'))));
  const skip = count(exchange.query, 'skip') ?? 0;
  const page = wanted.slice(skip, skip + (count(exchange.query, 'limit') ?? listLengthDefault));
  sendJson(exchange, 200, { total_rows: wanted.length, offset: skip, [name]: page });
}

function sendOne(exchange: Exchange, all: readonly object[], key: string, value: string): void {
  const found = all.find((row) => memberOf(row, key) === value);
  if (found === undefined) throw failure('not_found', 'missing');
  sendJson(exchange, 200, found);
}

function memberOf(row: object, name: string): unknown {
  return (row as Readonly<Record<string, unknown>>)[name];
}
