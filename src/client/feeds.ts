/**
 * The client library's changes feeds and live queries (`changes` and `live` of `DatabaseClient`). A live feed reads a
 * batch, hands it to its loop, and reads on from the last sequence, at whichever node answers. It holds no connection
 * while the loop works.
 */

import { invalidCallError, isNodeFailure, undefinedIfNotFound } from './client-errors.ts';
import type { Call, Change, ChangesOptions, Doc, Query, Written } from './client-types.ts';
import type { DatabaseChangeSubscription, DatabaseChangeWatcher } from './database-change-watcher.ts';
import {
  type DatabaseNameAndCallExecutor,
  fetchRowsAsStream,
  findRemoteDocuments,
  isDesignDocumentId,
} from './document-lists.ts';
import { checkSelectorIsJson } from './json-checks.ts';
import { checkCallOptions, feedCallOptionNames } from './options.ts';
import type { AuthHeaderAcrossRetries } from './tokens.ts';
import { documentUrlPath } from './url-paths.ts';
import { abortableSleep, jitteredBackoffMs } from './waiting.ts';

const batchLengthMax = 262_144;
const batchRowsMax = 500;
const liveDocumentsMax = 1_000;
/** Behind a load balancer, a notification may come from a node that is ahead of the one that is read. */
const recheckMs = 1_000;

/** A change, or the end of an answer. */
type Row<Body> = Change<Body> | { readonly id?: undefined; readonly last_seq: string };

export async function* followRemoteChanges<Body>(
  target: DatabaseNameAndCallExecutor,
  watcher: DatabaseChangeWatcher,
  options: ChangesOptions,
): AsyncIterable<Change<Body>> {
  checkCallOptions(options, feedCallOptionNames);
  checkSelectorIsJson(options.selector);
  const { designs = !target.calls.options.strict, includeDocuments, live, signal } = options;
  let left = options.limit ?? Infinity;
  if (!(left >= 0)) throw invalidCallError('limit must be 0 or more.');
  const watch = live && watcher.watch(target.database, signal);
  try {
    const checkpoint = options.checkpoint === undefined ? undefined : await openCheckpoint(target, options);
    const from = { ...options, since: checkpoint?.since ?? options.since };
    const limit = designs ? options.limit : undefined;
    for await (const row of watch ? liveRows<Body>(target, watch, from) : currentRows<Body>(target, from, { limit })) {
      if (row.id !== undefined && (designs || !isDesignDocumentId(row.id))) {
        if (left-- === 0) return;
        const { doc, ...change } = row;
        yield { ...(includeDocuments ? row : change), document: row.deleted ? undefined : doc };
      }
      await checkpoint?.store(sequenceOf(row));
      if (left === 0 || signal?.aborted) return;
    }
  } catch (error) {
    if (!signal?.aborted) throw error;
  } finally {
    if (watch) watch.stop();
  }
}

export async function* followRemoteQuery<Body>(
  target: DatabaseNameAndCallExecutor,
  watcher: DatabaseChangeWatcher,
  query: Query<Body>,
  call: Call,
): AsyncIterable<readonly Doc<Body>[]> {
  const { limit = Infinity, selector = {} } = query;
  const found = findRemoteDocuments(target, { ...query, limit: Math.min(limit, liveDocumentsMax + 1) }, call);
  // Keeps the connection open from one result to the next.
  const watch = watcher.watch(target.database, call.signal);
  let lastRevisions: string | undefined;
  try {
    for (;;) {
      // The sequence is taken first, so a change during the query causes another one.
      let since = 'now';
      const { documents } = await retryOnNodeFailure(call, async () => {
        for await (const row of currentRows(target, { ...call, since: 'now' }, {})) since = sequenceOf(row);
        return found.page();
      });
      if (documents.length > liveDocumentsMax)
        throw invalidCallError(`A live query gives ${liveDocumentsMax} documents at most: set a limit.`);
      const revisions = JSON.stringify(documents.map(({ _id, _rev }) => [_id, _rev]));
      const touching = {
        $or: [{ _id: { $gt: '' }, ...(selector as object) }, { _id: { $in: documents.map(({ _id }) => _id) } }],
      };
      if (revisions !== lastRevisions) yield documents;
      lastRevisions = revisions;
      const later = { ...call, since, selector: touching, includeDocuments: false };
      for await (const { id } of liveRows(target, watch, later)) if (id !== undefined) break;
    }
  } catch (error) {
    if (!call.signal?.aborted) throw error;
  } finally {
    watch.stop();
  }
}

/** The changes up to now, or as many as fill `lengthMax`. */
async function* currentRows<Body>(
  { calls, database }: DatabaseNameAndCallExecutor,
  { deadlineMs, includeDocuments = true, live = false, selector, signal, since = '0' }: ChangesOptions,
  parameters: object,
  lengthMax = Infinity,
  login?: AuthHeaderAcrossRetries,
): AsyncIterable<Row<Body>> {
  const query = {
    since,
    include_docs: includeDocuments,
    filter: selector && '_selector',
    heartbeat: calls.heartbeatMs({ deadlineMs }),
    ...parameters,
  };
  // A live feed gets the session's writes sooner or later, and must not wait for a node that is gone with one of them.
  const request = {
    database,
    path: '/_changes',
    query,
    body: selector && { selector },
    deadlineMs,
    signal,
    login,
    mayBeOld: live,
  };
  let lengthLeft = lengthMax;
  for await (const [row, length] of fetchRowsAsStream<Row<Body>>(calls, request)) {
    query.since = sequenceOf(row);
    yield row;
    lengthLeft -= length;
    if (lengthLeft < 0) return;
  }
}

async function* liveRows<Body>(
  target: DatabaseNameAndCallExecutor,
  watch: DatabaseChangeSubscription,
  options: ChangesOptions,
): AsyncIterable<Row<Body>> {
  const pollMs = 4 * target.calls.heartbeatMs(options);
  let { since } = options;
  let limit = batchRowsMax;
  for (let waitMs = pollMs; ; waitMs = watch.mayHaveChanged ? Math.min(recheckMs, pollMs) : pollMs) {
    // A waiting request with `now` would skip changes when it is repeated.
    const waiting = !watch.canNotify() && since !== 'now' && { feed: 'longpoll', timeout: pollMs };
    const batch: Row<Body>[] = [];
    const read = async (login: AuthHeaderAcrossRetries) => {
      const from = { ...options, since, live: true };
      for await (const row of currentRows<Body>(target, from, { limit, ...waiting }, batchLengthMax, login)) {
        batch.push(row);
        since = sequenceOf(row);
      }
    };
    await retryOnNodeFailure(options, () => watch.read(read));
    yield* batch;
    const isOverfull = batch.at(-1)?.id !== undefined;
    const isAtEnd = !isOverfull && batch.length <= limit;
    limit = isOverfull ? Math.ceil(batch.length / 2) : Math.min(limit + 1, batchRowsMax);
    if (isAtEnd && watch.canNotify()) await watch.waitForChange(waitMs);
  }
}

/** The position of a named feed, in a local document of its database. */
async function openCheckpoint({ calls, database }: DatabaseNameAndCallExecutor, options: ChangesOptions) {
  const { checkpoint, deadlineMs, live, signal } = options;
  const request = {
    database,
    path: `/${documentUrlPath(`_local/checkpoint-${checkpoint}`)}`,
    deadlineMs,
    mayBeOld: true,
  };
  const run = <Result>(work: () => Promise<Result>) => (live ? retryOnNodeFailure(options, work) : work());
  let stored = await run(() =>
    undefinedIfNotFound(calls.json<{ _rev: string; since: string }>({ ...request, signal })),
  );
  return {
    since: stored?.since,
    async store(since: string): Promise<void> {
      if (since === stored?.since) return;
      // A worker that is stopped during a change has finished that change, so its position is still stored.
      const writing = {
        ...request,
        method: 'PUT',
        body: { ...stored, since },
        signal: signal?.aborted ? undefined : signal,
      };
      const { rev } = await run(() => calls.json<Written>({ ...writing, write: 'idempotent' }));
      stored = { _rev: rev, since };
    },
  };
}

export async function retryOnNodeFailure<Result>({ signal }: Call, work: () => Promise<Result>): Promise<Result> {
  for (let round = 3; ; round++) {
    try {
      return await work();
    } catch (error) {
      if (!isNodeFailure(error)) throw error;
    }
    await abortableSleep(jitteredBackoffMs(round), signal);
  }
}

function sequenceOf(row: Row<unknown>): string {
  return row.id === undefined ? row.last_seq : row.seq;
}
