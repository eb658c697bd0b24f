/**
 * The client library's changes feeds (`changes` of `DatabaseClient`), on which live queries build too. A live feed reads a
 * page of changes, hands it to its loop, and reads on from the last sequence, at whichever node answers. It holds no connection
 * while the loop works. Once it is up to date, its pages come from the batches of `_news`.
 */

import { invalidCallError, isNodeFailure, undefinedIfNotFound } from '../client-errors.ts';
import {
  type DatabaseNameAndCallExecutor,
  fetchRowsAsStream,
  isDesignDocumentId,
} from '../documents/document-lists.ts';
import { checkSelectorIsJson } from '../input/json-checks.ts';
import { checkCallOptions, feedCallOptionNames } from '../input/options.ts';
import type { AuthHeaderAcrossRetries } from '../requests/tokens.ts';
import { documentUrlPath } from '../requests/url-paths.ts';
import { abortableSleep, jitteredBackoffMs } from '../requests/waiting.ts';
import type { Call, Change, ChangesOptions, Query, Written } from '../types/client-types.ts';
import type { MergedBatches } from './batch-inbox.ts';
import type { DatabaseChangeSubscription, DatabaseChangeWatcher } from './database-change-watcher.ts';

const pageLengthMax = 262_144;
const pageRowsMax = 500;

interface PageEnd {
  readonly last_seq: string;
  /** The replica's number of purges, which leave no row. */
  readonly purges?: number | undefined;
}

/** A change, or the end of an answer. */
type Row<Body> = Change<Body> | (PageEnd & { readonly id?: undefined });

export interface ChangesPage<Body> extends PageEnd {
  readonly rows: readonly Change<Body>[];
  /** Absent if the feed has read the page by a request. */
  readonly batches?: MergedBatches<Body>;
}

export async function* followRemoteChanges<Body>(
  target: DatabaseNameAndCallExecutor,
  watcher: DatabaseChangeWatcher,
  options: ChangesOptions,
): AsyncIterable<Change<Body>> {
  checkCallOptions(options, feedCallOptionNames);
  checkSelectorIsJson(options.selector, target.calls.options);
  const { designs = !target.calls.options.strict, includeDocuments, live, selector, signal } = options;
  let left = options.limit ?? Infinity;
  if (!(left >= 0)) throw invalidCallError('limit must be 0 or more.');
  const { database, upgrader } = target;
  upgrader?.checkQuery({ selector } as Query<object>);
  const watch =
    live && watcher.watch({ database, format: 'changes', selector, include_docs: includeDocuments !== false }, signal);
  try {
    const checkpoint = options.checkpoint === undefined ? undefined : await openCheckpoint(target, options);
    const from = { ...options, since: checkpoint?.since ?? options.since };
    const limit = designs ? options.limit : undefined;
    for await (const row of watch ? liveRows<Body>(target, watch, from) : currentRows<Body>(target, from, { limit })) {
      if (row.id !== undefined && (designs || !isDesignDocumentId(row.id))) {
        if (left-- === 0) return;
        const whole = upgrader && row.doc ? { ...row, doc: upgrader.upgrade(row.doc) } : row;
        const { doc, ...change } = whole;
        yield { ...(includeDocuments ? whole : change), document: row.deleted ? undefined : doc };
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
  for (const feed = new LiveFeedReader<Body>(target, watch, options); ;) {
    const { last_seq, rows } = await feed.next(options.selector);
    yield* rows;
    yield { last_seq };
  }
}

/** The position of one live feed, and its way to the next page. */
export class LiveFeedReader<Body> {
  since: string | undefined;
  readonly #target: DatabaseNameAndCallExecutor;
  readonly #watch: DatabaseChangeSubscription;
  readonly #options: ChangesOptions;
  #limit = pageRowsMax;
  #isAtEnd = false;

  constructor(target: DatabaseNameAndCallExecutor, watch: DatabaseChangeSubscription, options: ChangesOptions) {
    this.#target = target;
    this.#watch = watch;
    this.#options = options;
    this.since = options.since;
  }

  /** Goes on from a sequence that was the end of the feed a moment ago. */
  moveTo(since: string): void {
    this.since = since;
    this.#isAtEnd = true;
  }

  /** Unlike the pages, this sequence is within the client's session. */
  moveToNow(): Promise<void> {
    return retryOnNodeFailure(this.#options, async () => {
      for await (const row of currentRows(this.#target, { ...this.#options, since: 'now' }, {}))
        this.moveTo(sequenceOf(row));
    });
  }

  /** Waits for the next page, which may be empty. @param selector for a request; batches have that of the subscription */
  async next(selector: object | undefined): Promise<ChangesPage<Body>> {
    const watch = this.#watch;
    const heartbeatMs = this.#target.calls.heartbeatMs(this.#options);
    const batches =
      this.#isAtEnd && watch.canNotify() && (await watch.waitForBatches<Body>(this.since!, 4 * heartbeatMs));
    if (batches) {
      this.since = batches.last_seq;
      return { ...batches, batches };
    }
    // With a heartbeat CouchDB would never end a quiet poll, and behind a proxy that holds answers back it would seem dead.
    const waiting = this.#isAtEnd &&
      !watch.canNotify() && { feed: 'longpoll', heartbeat: undefined, timeout: 2 * heartbeatMs };
    const limit = this.#limit;
    const rows: Change<Body>[] = [];
    let end: PageEnd | undefined;
    const read = async (login: AuthHeaderAcrossRetries) => {
      const from = { ...this.#options, ...(selector && { selector }), since: this.since, live: true };
      const parameters = { limit, purges: true, ...waiting };
      for await (const row of currentRows<Body>(this.#target, from, parameters, pageLengthMax, login)) {
        if (row.id === undefined) end = row;
        else rows.push(row);
        this.since = sequenceOf(row);
      }
    };
    await retryOnNodeFailure(this.#options, () => watch.read(read));
    this.#isAtEnd = end !== undefined && rows.length < limit;
    this.#limit = end ? Math.min(limit + 1, pageRowsMax) : Math.ceil(rows.length / 2);
    return { last_seq: this.since!, purges: end?.purges, rows };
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
